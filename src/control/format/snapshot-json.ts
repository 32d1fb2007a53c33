/** The lines of a backup: {"keyBase64":K,"valueBase64":V}, a record of the store, or {"manifest":{…}}, the last line. */
import type { SnapshotPart } from '../../api/daemon.ts'
import { parseObject, requireBytesField } from './json.ts'

const base64 = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')

export function* formatSnapshotLines(part: SnapshotPart): Generator<string> {
  if ('manifest' in part) {
    yield `${JSON.stringify(part)}\n`
    return
  }
  for (const { key, value } of part.records) {
    yield `{"keyBase64":"${base64(key)}","valueBase64":"${base64(value)}"}\n`
  }
}

export function parseSnapshotLine(text: string): SnapshotPart {
  const object = parseObject(text)
  if ('manifest' in object) return object as unknown as SnapshotPart
  return {
    records: [{ key: requireBytesField(object, 'key'), value: requireBytesField(object, 'value') }],
  }
}
