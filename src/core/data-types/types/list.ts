/**
 * Lists, for feeds and logs: one subkey for each element. Elements are sorted by their ids, which
 * have one of two layouts (sizes in bytes):
 *
 *     normal:  position (8), actor (16), dot counter (8)
 *     timed:   position (8), time (8), XOR of the actor's halves (8), dot counter (7)
 *
 * RPUSH takes the current time as the position, or the last element's position plus one if that is
 * greater. LPUSH does the same with negative positions. So concurrent pushes all survive, ordered
 * by time, and the elements of one push stay adjacent (K15 stable-position).
 *
 * A wrong clock can give an element a position far in the future. Later pushes must go beyond that
 * element, so their positions cannot reflect their times. They use the timed layout: all share one
 * position, and the time field orders them.
 *
 * A pop or a trim removes the elements that it observes, so two daemons can pop the same element
 * (K16 observed-pop).
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { sameBytes, toBinaryString } from '../../dots/bytes.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import type { MapView } from '../keys/map-view.ts'
import type { RankedElement, ReadonlyRankIndex } from '../keys/rank-indexes.ts'
import { normalizeRankRange, getRankIndex } from '../read/rank-access.ts'
import { mergedValueBytes, mergeSiblings } from '../read/reading.ts'
import type { MergedValue } from '../read/reading.ts'
import { createUnexpiredFilter } from '../incarnations/item-expiry.ts'
import { checkKeyType, makeRemoveByRankCommand } from '../write/key-writes.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'
import { checkValueSize, RefusedWrite } from '../write/refusals.ts'
import { removeItems, chooseKeyLifetime } from '../write/item-writes.ts'
import type { CollectionModule, TypedWriteHandlers, TypedWriteResult } from './module.ts'

export type ListEnd = 'left' | 'right'

/** Positions per millisecond. At a higher push rate, positions run ahead of the clock. */
const POSITIONS_PER_MS = 2n ** 16n
/**
 * The cap on the clock reading (ms) from which a position is computed. Even a clock that is far
 * ahead then yields at most position 2^62, which leaves the range up to 2^63 for later pushes.
 */
const POSITION_MS_MAX = 2 ** 46
/**
 * How far the position at the end of a list may be ahead of the local clock: 10 s. Beyond that, a
 * wrong clock is assumed, and pushes use the timed layout (see the top of this file).
 */
const POSITION_AHEAD_MAX = 10_000n * POSITIONS_PER_MS
/**
 * The length of an element id in the timed layout (see the top of this file). Ids in the normal
 * layout have 32 bytes, so the length identifies the layout.
 */
const TIMED_ID_BYTES = 31
const POSITION_ZERO = 2n ** 63n
const UINT64_MAX = 2n ** 64n - 1n

export const LIST: CollectionModule = {
  merged: mergedValueBytes,
  copyElement: (txn, key, _name, subkey) =>
    pushElements(txn, key, 'right', [mergedValueBytes(subkey)]),
}

export const LIST_OPERATIONS: TypedWriteHandlers<
  'lpush' | 'rpush' | 'lpop' | 'rpop' | 'ltrim' | 'lrem'
> = {
  lpush: (txn, key, { value }) => ({ size: pushElements(txn, key, 'left', [value]) }),
  rpush: (txn, key, { value }) => ({ size: pushElements(txn, key, 'right', [value]) }),
  lpop: (txn, key) => toPopResult(popElement(txn, key, 'left')),
  rpop: (txn, key) => toPopResult(popElement(txn, key, 'right')),
  ltrim: (_, key, { start, stop }) => withRemovedCount(makeTrimListCommand(key, start, stop)),
  lrem: (_, key, { value, count = 0, skip = 0 }) => {
    if (skip < 0) throw new RefusedWrite('BAD_ARGUMENT', 'skip must not be negative')
    return withRemovedCount(makeRemoveEqualCommand(key, value, count, skip))
  },
}

function toPopResult(element: Uint8Array | undefined): TypedWriteResult {
  return element === undefined ? { foundNothing: true } : { element }
}

function withRemovedCount(remove: Command<number>): Command<TypedWriteResult> {
  return (txn) => {
    const count = remove(txn)
    return { foundNothing: count === 0, count }
  }
}

/**
 * Returns a function that reads an element found in the rank index, until the key is written. It
 * looks up the key's TTL only once.
 */
export function createListReader(
  view: MapView,
  key: string,
  wallMs: number,
): (element: RankedElement) => MergedValue | undefined {
  const isUnexpired = createUnexpiredFilter(view, key, wallMs)
  return ({ field }) => {
    const items = view.condensedSiblings(encodeSubkey(key, 'list', field))
    return mergeSiblings(items.filter(isUnexpired), wallMs)
  }
}

/** The value of a list element found in the rank index. Undefined if it was removed since. */
export function listElementValue(
  view: MapView,
  key: string,
  element: RankedElement,
  wallMs: number,
): Uint8Array | undefined {
  const subkey = createListReader(view, key, wallMs)(element)
  return subkey && mergedValueBytes(subkey)
}

/** Returns a test of whether an element found in the rank index has this value, until the key is written. */
export function createListMatcher(
  view: MapView,
  key: string,
  value: Uint8Array,
  wallMs: number,
): (element: RankedElement) => boolean {
  const read = createListReader(view, key, wallMs)
  return (element) => sameBytes(mergedValueBytes(read(element)!), value)
}

/** LPUSH and RPUSH: pushes the values one after another. Returns the new length of the list. */
export function pushElements(
  txn: WriteTransaction,
  key: string,
  end: ListEnd,
  values: readonly Uint8Array[],
): number {
  const exists = checkKeyType(txn, key, ['list'])
  for (const value of values) checkValueSize(value, txn.limits)
  const ranks = exists ? getRankIndex(txn, key, 'list', txn.wall) : undefined
  const sizeBefore = ranks?.size ?? 0
  const { start, isTimed } = makeElementIdPrefix(txn, end, ranks && elementAtEnd(ranks, end)?.field)
  let lifetime = chooseKeyLifetime(txn, key, exists)
  for (const [at, value] of values.entries()) {
    // If the key is new, the first element has created it. The others must join that key
    // incarnation (one lifetime of a key), so that all share one TTL.
    if (at === 1 && !exists) lifetime = chooseKeyLifetime(txn, key, true)
    const counter = end === 'right' ? BigInt(txn.nextCounter) : UINT64_MAX - BigInt(txn.nextCounter)
    const elementId = start + encodeUint64(counter).slice(isTimed ? 1 : 0)
    txn.replaceItems(encodeSubkey(key, 'list', elementId), [], { value, lifetime })
  }
  return sizeBefore + values.length
}

function elementAtEnd(ranks: ReadonlyRankIndex, end: ListEnd): RankedElement | undefined {
  return ranks.at(end === 'left' ? 0 : ranks.size - 1)
}

/**
 * Builds the id prefix that the elements of one push share. `endElementId` is the element that is
 * currently at the pushed `end` of the list.
 *
 * Normally the prefix is a position (derived from the current time) and the actor.
 *
 * A wrong clock may have given the end element a position far in the future. Later pushes must
 * still go beyond that element, so they all share the next position. To order them, the prefix then
 * has a time field between the position and the actor (`isTimed`).
 */
function makeElementIdPrefix(
  { wall, actor }: WriteTransaction,
  end: ListEnd,
  endElementId: string | undefined,
): { start: string; isTimed: boolean } {
  const sign = end === 'right' ? 1n : -1n
  const encode = (distance: bigint): string => encodeUint64(POSITION_ZERO + sign * distance)
  const beyond = (name: string, at: number): bigint =>
    sign * (readUint64(name, at) - POSITION_ZERO) + 1n
  const byTime = BigInt(Math.min(Math.max(Math.floor(wall), 0), POSITION_MS_MAX)) * POSITIONS_PER_MS
  const next = (afterLast: bigint): string => encode(afterLast > byTime ? afterLast : byTime)
  const isAhead = (distance: bigint): boolean => distance > byTime + POSITION_AHEAD_MAX
  const position = endElementId === undefined ? 0n : beyond(endElementId, 0)
  if (!isAhead(position)) return { start: next(position) + actor, isTimed: false }
  const shortActor = encodeUint64(readUint64(actor, 0) ^ readUint64(actor, 8))
  const time = endElementId?.length === TIMED_ID_BYTES ? beyond(endElementId, 8) : undefined
  const place =
    time === undefined || isAhead(time)
      ? encode(position) + encode(byTime)
      : encode(position - 1n) + next(time)
  return { start: place + shortActor, isTimed: true }
}

/** Whether a list element was pushed on the left or on the right, derived from its id. */
export function pushSideOfElement(elementId: string): ListEnd {
  return readUint64(elementId, 0) < POSITION_ZERO ? 'left' : 'right'
}

function readUint64(bytes: string, start: number): bigint {
  let number = 0n
  for (let at = start; at < start + 8; at++) number = (number << 8n) | BigInt(bytes.charCodeAt(at))
  return number
}

/** Big-endian, as a binary string. */
function encodeUint64(number: bigint): string {
  const bytes = new Uint8Array(8)
  new DataView(bytes.buffer).setBigUint64(0, number)
  return toBinaryString(bytes)
}

/** LPOP and RPOP of one element. Undefined if there is none. */
export function popElement(
  txn: WriteTransaction,
  key: string,
  end: ListEnd,
): Uint8Array | undefined {
  if (!checkKeyType(txn, key, ['list'])) return undefined
  const element = elementAtEnd(getRankIndex(txn, key, 'list', txn.wall), end)!
  const value = listElementValue(txn, key, element, txn.wall)
  removeItems(txn, key, encodeSubkey(key, 'list', element.field))
  return value
}

/** LTRIM: keeps only the elements from index `start` to `stop`. Returns the number removed. */
export function makeTrimListCommand(key: string, start: number, stop: number): Command<number> {
  return makeRemoveByRankCommand(key, 'list', (ranks) => {
    const [first, end] = normalizeRankRange(ranks.size, start, stop)
    return ranks.slice(0, first).concat(ranks.slice(end, ranks.size))
  })
}

/**
 * LREM: removes the first `count` elements equal to `value`; the last ones if `count` is negative,
 * all if it is 0. It spares `skip` of them before it begins. Returns the number removed.
 */
export function makeRemoveEqualCommand(
  key: string,
  value: Uint8Array,
  count: number,
  skip = 0,
): Command<number> {
  return makeRemoveByRankCommand(key, 'list', (ranks, txn) => {
    const found: RankedElement[] = []
    const wanted = skip + (Math.abs(count) || Infinity)
    const isMatch = createListMatcher(txn, key, value, txn.wall)
    for (let at = 0; at < ranks.size && found.length < wanted; at++) {
      const element = ranks.at(count < 0 ? ranks.size - 1 - at : at)!
      if (isMatch(element)) found.push(element)
    }
    return found.slice(skip)
  })
}
