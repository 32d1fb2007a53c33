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
 * `field` and `value`. Absent byte fields default to empty, except `generation`.
 */
export class EnvelopeHead {
  actor = ''
  counter = 0
  kind = 0
  key = ''
  fieldBytes = 0
  ms = 0
  tick = 0
  expiry = 0
  valueBytes = 0
  hasTallies = false
  generation: string | undefined = undefined
  deadline = 0
  isFixed = false
}

/**
 * Decoded keys, actor ids and key generation ids are truncated to this length, so that a malformed
 * item cannot allocate a large string. Every valid one is shorter.
 */
const NAME_BYTES_READ = 8192

export function readHead(envelope: Uint8Array): EnvelopeHead {
  const head = new EnvelopeHead()
  const input = reader(envelope)
  while (input.pos < input.len) {
    const tag = input.uint32()
    const number = tag >>> 3
    if (number === 1) head.actor = readName(input, envelope)
    else if (number === 2) head.counter = input.uint64Number()
    else if (number === 3) head.kind = input.uint32()
    else if (number === 4) head.key = readName(input, envelope)
    else if (number === 5) head.fieldBytes = skipBytes(input)
    else if (number === 6) head.ms = input.uint64Number()
    else if (number === 7) head.tick = input.uint32()
    else if (number === 8) head.expiry = input.uint64Number()
    else if (number === 9) head.valueBytes = skipBytes(input)
    else if (number === 10) head.hasTallies = skipBytes(input) >= 0
    else if (number === 11) head.generation = readName(input, envelope)
    else if (number === 12) head.deadline = input.uint64Number()
    else if (number === 13) head.isFixed = input.bool()
    else input.skipType(tag & 7)
  }
  return head
}

/** Skips a length-delimited field, and returns its length. */
function skipBytes(input: Reader): number {
  const length = input.uint32()
  input.skip(length)
  return length
}

function readName(input: Reader, envelope: Uint8Array): string {
  const length = skipBytes(input)
  return sliceToBinary(envelope, input.pos - length, Math.min(length, NAME_BYTES_READ))
}
