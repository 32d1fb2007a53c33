/**
 * An export as the daemon sends it. A key with all its concurrent values can be longer than the longest string, so its line is
 * never held; only the last line is looked at, because it may say why the export could not continue.
 */
import { parseErrorJson } from './http.ts'
import { parseObject } from '../format/json.ts'

/** Every other line begins with a key, and none has a line feed inside. */
const FAILURE = Buffer.from('\n{"error":')

/** Passes the chunks on. If the last line is an error, it throws that instead. */
export async function* throwOnTrailingError(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  // Its first byte was given already: a line feed where a line has just ended.
  let rest = Buffer.from('\n')
  for await (const chunk of chunks) {
    rest = Buffer.concat([rest, chunk])
    const ready = lengthBeforeErrorLine(rest)
    if (ready > 1) yield rest.subarray(1, ready)
    rest = rest.subarray(ready - 1)
  }
  if (rest.indexOf(FAILURE) === 0) throw parseErrorJson(parseObject(rest.toString().trim()).error)
}

/** The end of the bytes that are certainly no part of an error line. */
function lengthBeforeErrorLine(buffered: Buffer): number {
  const found = buffered.indexOf(FAILURE)
  if (found !== -1) return found + 1
  const lineEnd = buffered.lastIndexOf('\n')
  const begun = lineEnd === -1 ? buffered : buffered.subarray(lineEnd)
  return FAILURE.indexOf(begun) === 0 ? lineEnd + 1 : buffered.length
}
