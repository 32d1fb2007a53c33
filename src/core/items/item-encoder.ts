/**
 * A fast encoder of new items. It runs for every write, where the generated protobuf encoder would
 * allocate some thirty objects and a buffer of its own.
 *
 * Invariant: it writes the same bytes as `Envelope.encode`.
 */
import { encodingLength } from 'uint8-varint'
import { allocPooledBytes } from '../../util/latin1.ts'
import { headLength, writeHead, writeNumber, writeString } from './item-head.ts'
import type { Head } from './item-head.ts'

/** The fields of `Envelope` in `wire/messages.proto` that this release writes. */
export interface ItemFields extends Head {
  ms: number
  tick: number
  expiry: number
  value: Uint8Array
  tallies: Uint8Array | undefined
  incarnation: string | undefined
  deadline: number
  isFixed: boolean
}

const MS_TAG = 6 << 3
const TICK_TAG = 7 << 3
const EXPIRY_TAG = 8 << 3
const VALUE_TAG = (9 << 3) | 2
const TALLIES_TAG = (10 << 3) | 2
const INCARNATION_TAG = (11 << 3) | 2
const DEADLINE_TAG = 12 << 3
const FIXED_TAG = 13 << 3

/** Larger items would leave much of a pool unused. */
const POOLED_BYTES_MAX = 1024

/** The result may share its buffer with other arrays. */
export function encodeItem(fields: ItemFields): Uint8Array {
  const { ms, tick, expiry, value, tallies, incarnation, deadline } = fields
  const fixed = fields.isFixed ? 1 : 0
  const length =
    headLength(fields) +
    numberLength(ms) +
    numberLength(tick) +
    numberLength(expiry) +
    delimitedLength(value) +
    delimitedLength(tallies) +
    delimitedLength(incarnation) +
    numberLength(deadline) +
    numberLength(fixed)
  const into = length <= POOLED_BYTES_MAX ? allocPooledBytes(length) : new Uint8Array(length)
  let at = writeHead(fields, into)
  at = writeUnlessZero(into, at, MS_TAG, ms)
  at = writeUnlessZero(into, at, TICK_TAG, tick)
  at = writeUnlessZero(into, at, EXPIRY_TAG, expiry)
  at = writeBytes(into, at, VALUE_TAG, value)
  if (tallies !== undefined) at = writeBytes(into, at, TALLIES_TAG, tallies)
  if (incarnation !== undefined) at = writeString(into, at, INCARNATION_TAG, incarnation)
  at = writeUnlessZero(into, at, DEADLINE_TAG, deadline)
  writeUnlessZero(into, at, FIXED_TAG, fixed)
  return into
}

function numberLength(value: number): number {
  return value === 0 ? 0 : 1 + encodingLength(value)
}

function delimitedLength(field: Uint8Array | string | undefined): number {
  return field === undefined ? 0 : 1 + encodingLength(field.length) + field.length
}

function writeUnlessZero(into: Uint8Array, from: number, tag: number, value: number): number {
  return value === 0 ? from : writeNumber(into, from, tag, value)
}

function writeBytes(into: Uint8Array, from: number, tag: number, bytes: Uint8Array): number {
  const at = writeNumber(into, from, tag, bytes.length)
  into.set(bytes, at)
  return at + bytes.length
}
