/**
 * A fast path that locates the value in an encoded item. The full protobuf decoder allocates a
 * subarray for every field, which costs more than the rest of a read.
 *
 * Unusual varints and tags, which no release writes, fall back to the full decoder, so that both
 * paths agree.
 */

const VARINT = 0
const BYTES = 2
/** The protobuf wire type of each field of an encoded item (`Envelope`), by field number. */
// prettier-ignore
const WIRE_TYPES = [
  undefined, BYTES, VARINT, VARINT, BYTES, BYTES, VARINT, VARINT, VARINT, BYTES, BYTES, BYTES, VARINT, VARINT,
]
const VALUE_FIELD = 9
/** A bitmask of the field numbers that hold 64-bit integers. */
const WIDE_FIELDS = (1 << 2) | (1 << 6) | (1 << 8) | (1 << 12)
const WIDE_BYTES_MAX = 8
const NARROW_BYTES_MAX = 4

/**
 * Returns a view of the value in the encoded item at `bytes[start..end)`. Returns undefined if the
 * item has no value, or needs the full protobuf decoder.
 */
export function findItemValue(
  bytes: Uint8Array,
  start: number,
  end: number,
): Uint8Array | undefined {
  let valueStart = -1
  let valueEnd = -1
  let at = start
  while (at < end) {
    const tag = bytes[at++]!
    const field = tag >>> 3
    if (WIRE_TYPES[field] !== (tag & 7)) return undefined
    const first = at
    let length = 0
    do length |= (bytes[at]! & 0x7f) << (7 * (at - first))
    while (bytes[at++]! >= 0x80)
    const size = at - first
    const sizeMax = (WIDE_FIELDS >>> field) & 1 ? WIDE_BYTES_MAX : NARROW_BYTES_MAX
    if (size > sizeMax || (size > 1 && bytes[at - 1] === 0)) return undefined
    if ((tag & 7) === VARINT) continue
    if (field === VALUE_FIELD) {
      valueStart = at
      valueEnd = at + length
    }
    at += length
  }
  return at === end && valueStart >= 0 ? bytes.subarray(valueStart, valueEnd) : undefined
}
