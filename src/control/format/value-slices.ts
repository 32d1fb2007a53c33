/** JSON with a large value, encoded one slice at a time. So a reader that stops costs a slice, and no copy of the value. */
import { isUtf8 } from 'node:buffer'
import { CONTROL_CHARACTER } from './json.ts'
import { CHUNK_BYTES, READ_AHEAD_BYTES } from './limits.ts'

/** A multiple of three, so that only the last slice has the padding of base64. */
const SLICE_BYTES = 3 * Math.ceil(READ_AHEAD_BYTES / 3)
/** It cannot occur within a JSON string, where quotes are escaped. */
const EMPTY_VALUE = '"value":""'

/** The text of `format(value)` in pieces. `format` gives JSON in which the value is the only field named `value`. */
export function formatInSlices(
  value: Uint8Array,
  format: (value: Uint8Array) => string,
): Iterable<string> {
  if (value.length <= CHUNK_BYTES) return [format(value)]
  const [before = '', after] = format(new Uint8Array()).split(EMPTY_VALUE)
  if (after === undefined) return [before]
  return slices(before, Buffer.from(value.buffer, value.byteOffset, value.length), after)
}

function* slices(before: string, value: Buffer, after: string): Generator<string> {
  const asText = isText(value)
  let opening = `${before}"${asText ? 'value' : 'valueBase64'}":"`
  for (let start = 0, end = 0; start < value.length; start = end) {
    end = start + SLICE_BYTES
    if (asText) while (isContinuationByte(value[end])) end++
    const slice = asText
      ? JSON.stringify(value.toString('utf8', start, end)).slice(1, -1)
      : value.toString('base64', start, end)
    yield opening + slice + (end < value.length ? '' : `"${after}`)
    opening = ''
  }
}

function isContinuationByte(byte = 0): boolean {
  return (byte & 0xc0) === 0x80
}

/** All readers of a value share one look at the whole of it. Stored bytes never change. */
const examined = new WeakMap<ArrayBufferLike, { start: number; length: number; isText: boolean }>()

/** Whether `formatBytesField` would write these bytes as text. */
function isText(value: Buffer): boolean {
  const { buffer, byteOffset: start, length } = value
  const known = examined.get(buffer)
  if (known?.start === start && known.length === length) return known.isText
  let isValid = isUtf8(value)
  for (let at = 0; isValid && at < length; at += SLICE_BYTES)
    isValid = !CONTROL_CHARACTER.test(value.toString('latin1', at, at + SLICE_BYTES))
  examined.set(buffer, { start, length, isText: isValid })
  return isValid
}
