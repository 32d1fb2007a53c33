/** `export --prefix` with a daemon of 0.3.0 or older, which exports only the whole map. */
import { KEY_BYTES_MAX } from '../../api/limits.ts'

const LINE_FEED = 0x0a

/** Each line begins with its key. */
const LINE_KEY = /^\{"key(Base64)?":("(?:[^"\\]|\\.)*")/
/** Holds the longest key, with each byte escaped as \u0000. */
const HEAD_BYTES = 6 * KEY_BYTES_MAX + 32

/** A line can be longer than a string, so only its beginning is held. */
export async function* filterLinesByKeyPrefix(
  chunks: AsyncIterable<Uint8Array>,
  prefix: Uint8Array,
): AsyncGenerator<Uint8Array> {
  let head: Uint8Array = new Uint8Array(0)
  /** Undefined until the key of the current line is known. */
  let isWanted: boolean | undefined
  for await (const chunk of chunks) {
    const wanted: Uint8Array[] = []
    for (let at = 0; at < chunk.length;) {
      const end = chunk.indexOf(LINE_FEED, at) + 1
      let part = chunk.subarray(at, (at = end === 0 ? chunk.length : end))
      if (isWanted === undefined) {
        part = head = Buffer.concat([head, part])
        if (end === 0 && head.length < HEAD_BYTES) continue
        isWanted = Buffer.compare(parseLineKey(head).subarray(0, prefix.length), prefix) === 0
        head = new Uint8Array(0)
      }
      if (isWanted) wanted.push(part)
      if (end !== 0) isWanted = undefined
    }
    if (wanted.length > 0) yield Buffer.concat(wanted)
  }
}

function parseLineKey(head: Uint8Array): Buffer {
  const [, base64, json = '""'] =
    LINE_KEY.exec(Buffer.from(head.subarray(0, HEAD_BYTES)).toString()) ?? []
  return Buffer.from(JSON.parse(json) as string, base64 === undefined ? 'utf8' : 'base64')
}
