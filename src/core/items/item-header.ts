/**
 * A fast decoder for the header of an encoded item: the fields that an `Item` keeps in memory. It
 * runs for every received or loaded item. The generated protobuf decoder, `Envelope.decode`, would
 * spend most of its time allocating subarrays.
 *
 * Invariant: both decoders throw on exactly the same inputs, so the value of an accepted item can
 * always be decoded later.
 */
import { reader } from 'protons-runtime'
import type { Reader } from 'protons-runtime'
import { sliceToBinary } from '../dots/bytes.ts'

/**
 * The fields of an encoded item (`Envelope` in `wire/messages.proto`), with only the lengths of
 * `field` and `value`. Absent byte fields default to empty, except `incarnation`.
 */
export class ItemHeader {
  actor = ''
  counter = 0
  kind = 0
  key = ''
  fieldBytes = 0
  ms = 0
  tick = 0
  expiry = 0
  valueBytes = 0
  hasCounterShards = false
  incarnation: string | undefined = undefined
  deadline = 0
  isFixed = false
}

/**
 * Decoded keys, actor ids and key incarnation ids are truncated to this length, so that a malformed
 * item cannot allocate a large string. Every valid one is shorter.
 */
const STRING_BYTES_MAX = 8192

export function decodeItemHeader(encodedItem: Uint8Array): ItemHeader {
  const header = new ItemHeader()
  const input = reader(encodedItem)
  while (input.pos < input.len) {
    const tag = input.uint32()
    const fieldNumber = tag >>> 3
    if (fieldNumber === 1) header.actor = readBinaryString(input, encodedItem)
    else if (fieldNumber === 2) header.counter = input.uint64Number()
    else if (fieldNumber === 3) header.kind = input.uint32()
    else if (fieldNumber === 4) header.key = readBinaryString(input, encodedItem)
    else if (fieldNumber === 5) header.fieldBytes = skipLengthDelimitedField(input)
    else if (fieldNumber === 6) header.ms = input.uint64Number()
    else if (fieldNumber === 7) header.tick = input.uint32()
    else if (fieldNumber === 8) header.expiry = input.uint64Number()
    else if (fieldNumber === 9) header.valueBytes = skipLengthDelimitedField(input)
    else if (fieldNumber === 10) header.hasCounterShards = skipLengthDelimitedField(input) >= 0
    else if (fieldNumber === 11) header.incarnation = readBinaryString(input, encodedItem)
    else if (fieldNumber === 12) header.deadline = input.uint64Number()
    else if (fieldNumber === 13) header.isFixed = input.bool()
    else input.skipType(tag & 7)
  }
  return header
}

/** Skips a length-delimited field, and returns its length. */
function skipLengthDelimitedField(input: Reader): number {
  const length = input.uint32()
  input.skip(length)
  return length
}

function readBinaryString(input: Reader, encodedItem: Uint8Array): string {
  const length = skipLengthDelimitedField(input)
  return sliceToBinary(encodedItem, input.pos - length, Math.min(length, STRING_BYTES_MAX))
}
