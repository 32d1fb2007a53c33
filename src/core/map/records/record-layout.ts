/**
 * How a replica is laid out in its store.
 *
 * | key                          | value                                                         |
 * |------------------------------|---------------------------------------------------------------|
 * | `c` actor (16)               | intervals of that actor in the context                        |
 * | `h` actor (16)               | intervals of its dots that are dead by hearsay (`hearsay-dots.ts`) |
 * | `i` actor (16) counter (8)   | item hash (16), envelope                                      |
 * | `m`                          | its own hash (16), count and sum of all stored item hashes,   |
 * |                              | sum of the context, completeness, clock; in format 2 also `Format2` |
 * | `v`                          | map id (16)                                                   |
 * | `c` identity (16)            | nothing: the identity of a map without a key                  |
 * | `h` zeros (12) number (4)    | an entry of the change log (`change-log.ts`)                  |
 * | `h` zeros (12) 2^31 + n (4)  | tentative removals (`tentative-log.ts`)                       |
 * | `h` zeros (12) ones (4)      | the watermarks (`order/watermarks.ts`)                        |
 *
 * Every batch has `m`. So if a store lost, kept or changed a record by itself, it does not agree with its own sums. This
 * must be noticed: if an item is missing while its dot is in the context, it looks exactly like a removed one (R8). And if
 * the context has or lacks a wrong dot, the replica never accepts that change, or takes an old one for new.
 *
 * The identity (`map-identity.ts`) looks like the context of an actor without dots, because version 0.1.0 ignores that. It
 * would take a record of an unknown kind for damage. The identity is in no sum.
 *
 * Hearsay is in no sum either. If a record of it is lost, this replica becomes a false witness, which matters only if
 * another replica is damaged, too.
 *
 * Therefore a damaged store gives another kind of replica: the intact items, and exactly their dots as its context. It
 * calls nothing "removed", so all its answers are right, and peers send back the rest.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { fromBinary, sameBytes, toBinary } from '../../dots/bytes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { decodeIntervals } from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import { packNumbers, unpackNumbers } from '../../wire/numbers.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { decodeItem, lane, setLane } from '../item.ts'
import type { Format, Hash, Item } from '../item.ts'
import type { RawRecord } from './raw-batch.ts'
import { pooledBytes } from '../../../latin1.ts'

/** The first byte of a key: the kind of its record. */
export const CONTEXT = 0x63
export const HEARSAY = 0x68
export const ITEM = 0x69
export const META = 0x6d
export const MAP = 0x76
export const HASH_BYTES = 16
export const MAP_BYTES = 16
/** How many numbers the meta record has, by format: the format, count, two sums of four lanes, completeness, clock, loss. Format 2 adds five. */
const META_NUMBERS = [undefined, 13, 18]

/** What a daemon remembers of the rounds of garbage collection (`expiry/gc/collector.ts`). */
export interface RoundHistory {
  /** The daemon has had a peer, and has not seen all other members leave. */
  hadFleet: boolean
  /** The mark of `expiry/gc/mark.ts`. */
  forcedAt: number
}

export const NO_HISTORY: RoundHistory = {
  hadFleet: false,
  forcedAt: 0,
}

interface Format2 extends RoundHistory {
  /** Whether a peer may have seen data of format 2 (`self/format.ts`). */
  isShared: boolean
}

/** What a replica knows besides its items and context. Milliseconds of wall clock; 0 for never. */
export interface Meta {
  completeAsOf: number
  /** Wall clock at the latest commit. If the clock is earlier at the start, it has jumped back. */
  clock: number
  /** When lost records were found, if peers have not sent them back yet. */
  lossAt: number
  /** For a map without a network key: a binary string of 16 bytes; absent while it has none. */
  identity?: string
  /** Absent in format 1. */
  format2?: Format2
}

/** For a replica that has seen nothing. */
export const NO_META: Meta = { completeAsOf: 0, clock: 0, lossAt: 0 }

export type Sum = [number, number, number, number]

/** Sums over all records of a store. */
export interface Sums {
  count: number
  items: Sum
  /** The sum in `Context.hash`. */
  context: Sum
}

/** The content of one record, for readers of a copy of a store without its network key. */
export type RecordContent =
  { actor: ActorId; seen: Intervals } | { item: Item } | 'neither' | 'unreadable'

/** The hash of an item is the stored one, unchecked. */
export function contentOf({ key, value }: RawRecord): RecordContent {
  if (key[0] === CONTEXT) {
    const seen = decodeIntervals(value)
    return seen === undefined ? 'unreadable' : { actor: toBinary(key.subarray(1)), seen }
  }
  if (key[0] !== ITEM) return 'neither'
  const item = itemIn(value, () => value.subarray(0, HASH_BYTES))
  return item === undefined ? 'unreadable' : { item }
}

export function itemIn(value: Uint8Array, hash: Hash): Item | undefined {
  return decodeItem(value.subarray(HASH_BYTES), hash)
}

export function formatOf({ format2 }: Meta): Format {
  return format2 === undefined ? 1 : 2
}

export function encodeMeta(meta: Meta, { count, items, context }: Sums, hash: Hash): Uint8Array {
  const unsigned = [...items, ...context].map((value) => value >>> 0)
  const { format2: more } = meta
  const numbers = packNumbers([
    formatOf(meta),
    count,
    ...unsigned,
    meta.completeAsOf,
    meta.clock,
    meta.lossAt,
    // The third and fourth are the number and size of a quorum in 0.3.0, which passes the mark on only with a number.
    ...(more ? [+more.isShared, +more.hadFleet, Math.sign(more.forcedAt), 0, more.forcedAt] : []),
  ])
  const bytes = new Uint8Array(HASH_BYTES + numbers.length)
  bytes.set(hash(numbers))
  bytes.set(numbers, HASH_BYTES)
  return bytes
}

export function decodeMeta(bytes: Uint8Array, hash: Hash): { meta: Meta; sums: Sums } | undefined {
  const packed = bytes.subarray(HASH_BYTES)
  if (!sameBytes(hash(packed), bytes.subarray(0, HASH_BYTES))) return undefined
  const numbers = unpackNumbers(packed, META_NUMBERS.at(-1)!)
  if (numbers === undefined || numbers.length !== META_NUMBERS[numbers[0] ?? 0]) return undefined
  const at = (index: number): number => numbers[index]!
  const sum = (index: number): Sum => [
    at(index) | 0,
    at(index + 1) | 0,
    at(index + 2) | 0,
    at(index + 3) | 0,
  ]
  const meta: Meta = { completeAsOf: at(10), clock: at(11), lossAt: at(12) }
  if (at(0) === 2) meta.format2 = { isShared: at(13) > 0, hadFleet: at(14) > 0, forcedAt: at(17) }
  return { sums: { count: at(1), items: sum(2), context: sum(6) }, meta }
}

export function actorKey(kind: number, actor: ActorId): Uint8Array {
  const key = new Uint8Array(1 + ACTOR_BYTES)
  key[0] = kind
  key.set(fromBinary(actor), 1)
  return key
}

/** Written in place, like `itemValue`: this runs for every item that is committed. */
export function itemKey({ actor, counter }: Item): Uint8Array {
  const key = new Uint8Array(1 + ACTOR_BYTES + 8)
  key[0] = ITEM
  for (let i = 0; i < ACTOR_BYTES; i++) key[1 + i] = actor.charCodeAt(i)
  setLane(key, 1 + ACTOR_BYTES, Math.floor(counter / 2 ** 32))
  setLane(key, 5 + ACTOR_BYTES, counter)
  return key
}

export function itemValue(item: Item): Uint8Array {
  const value = pooledBytes(HASH_BYTES + item.envelopeBytes)
  writeItemValue(item, value, 0)
  return value
}

export function writeItemValue(item: Item, into: Uint8Array, at: number): void {
  setLane(into, at, item.lane0)
  setLane(into, at + 4, item.lane1)
  setLane(into, at + 8, item.lane2)
  setLane(into, at + 12, item.lane3)
  into.set(item.envelope, at + HASH_BYTES)
}

/** Compared in place, like `hasKey`: this runs for every item at the start. */
export function hasHash(item: Item, value: Uint8Array): boolean {
  return (
    lane(value, 0) === item.lane0 &&
    lane(value, 4) === item.lane1 &&
    lane(value, 8) === item.lane2 &&
    lane(value, 12) === item.lane3
  )
}

export function hasKey(item: Item, key: Uint8Array): boolean {
  if (key.length !== 1 + ACTOR_BYTES + 8) return false
  for (let i = 0; i < ACTOR_BYTES; i++) {
    if (key[1 + i] !== item.actor.charCodeAt(i)) return false
  }
  const high = lane(key, 1 + ACTOR_BYTES) >>> 0
  return high * 2 ** 32 + (lane(key, 5 + ACTOR_BYTES) >>> 0) === item.counter
}

export function isIdentity({ key, value }: RawRecord): boolean {
  return key[0] === CONTEXT && value.length === 0
}

export function addItem(sum: Sum, item: Item, sign: 1 | -1): void {
  addLanes(sum, [item.lane0, item.lane1, item.lane2, item.lane3], sign)
}

export function addLanes(sum: Sum, by: Sum, sign: 1 | -1): void {
  sum[0] = (sum[0] + sign * by[0]) | 0
  sum[1] = (sum[1] + sign * by[1]) | 0
  sum[2] = (sum[2] + sign * by[2]) | 0
  sum[3] = (sum[3] + sign * by[3]) | 0
}

export function sumOf(hash: Uint8Array): Sum {
  return [lane(hash, 0), lane(hash, 4), lane(hash, 8), lane(hash, 12)]
}
