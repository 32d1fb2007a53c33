/**
 * Local writes: limits, dots, timestamps, and the items that a put or a delete replaces.
 *
 * A put replaces exactly the held items of its key that its writer had seen: those that are held now, expired ones
 * included, or those that its version token names. A dot that is not held here is left alone: it may belong to any key,
 * and a write must change only its own.
 *
 * Rules: docs/internals/protocol.md#the-rules and docs/internals/data-types.md#the-rules
 */
import { tooManySiblings } from './refusal.ts'
import type { Refusal } from './refusal.ts'
import { toHex } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import type { Change } from './change.ts'
import { invariant } from '../invariant.ts'
import { parseCell } from '../data-types/cells/cells.ts'
import {
  compareDots,
  ITEM_BYTES,
  KEY_BYTES_MAX,
  makeRegister,
  newLifetime,
  nextStamp,
  sizeOf,
} from './item.ts'
import type { Dot, Format, Hash, Item, Stamp } from './item.ts'
import { countedLength, isLongName, longNameMessage } from './key-length.ts'
import { SUPERSEDES_MAX } from './delta.ts'
import type { Delta } from './delta.ts'

const NONE: readonly Dot[] = []
const NO_BYTES = new Uint8Array(0)

export interface LocalMutation {
  op: 'put' | 'delete'
  key: string
  /** Only for puts. */
  value?: Uint8Array
  /** Wall-clock milliseconds; 0 for none. */
  expiry?: number
  /** The items that the writer had seen, if they are not those that are held now. */
  observed?: readonly Dot[]
  /** For a key that is restored unchanged: `limits.siblings` does not apply. */
  anySiblings?: boolean
}

export interface LocalResult {
  /** Absent if a delete found nothing. */
  dot: Dot | undefined
  superseded: number
  /** Held dots of the key right after the mutation. */
  held: Dot[]
  /** What it removed, for those who wait until that has happened elsewhere. */
  removed: Dot[]
}

export interface WriteLimits {
  valueBytes: number
  siblings: number
}

/** The writer of this run: an actor, and the greatest counter that it has used. */
export interface Writer {
  actor: ActorId
  head: number
  /** Counter of its latest increment of a cell (K7). */
  counted?: Map<string, number>
}

/** Checks that do not read the map. */
export function refuseBySize(mutation: LocalMutation, limits: WriteLimits): Refusal | undefined {
  const { key, value } = mutation
  if (key.length === 0)
    return { code: 'EMPTY_KEY', message: 'the key is empty: give at least one byte' }
  if (isLongName(key) && countedLength(key) > KEY_BYTES_MAX) {
    const message = `the key has ${countedLength(key)} bytes, at most ${KEY_BYTES_MAX} are possible`
    return { code: 'KEY_TOO_LARGE', message }
  }
  if (parseCell(key) !== undefined) {
    const message =
      'keys with the prefix 00 ff are reserved for fields and members: use another key'
    return { code: 'RESERVED_KEY', message }
  }
  if (value !== undefined && value.length > limits.valueBytes) {
    const message = `the value has ${value.length} bytes, at most ${limits.valueBytes} are allowed here (limits.valueBytes)`
    return { code: 'VALUE_TOO_LARGE', message }
  }
  return undefined
}

/** Applies the mutations of one write atomically. Returns the deltas to broadcast when it is durable. */
export function applyWrite(
  change: Change,
  mutations: readonly LocalMutation[],
  writer: Writer,
  wallMs: number,
  hash: Hash,
  limits: WriteLimits,
): { results: LocalResult[]; deltas: Delta[] } | Refusal {
  const refusal =
    refuseByFormat(change, mutations) ??
    refuseByState(change, mutations, writer, limits) ??
    refuseByMemory(change, mutations)
  if (refusal !== undefined) return refusal
  const results: LocalResult[] = []
  const deltas: Delta[] = []
  for (const mutation of mutations) {
    const result = applyOne(change, mutation, writer, wallMs, hash, deltas)
    invariant(result.dot !== undefined || result.superseded === 0, 'R9', 'a removal without a dot')
    results.push(result)
  }
  return { results, deltas }
}

function refuseByFormat(change: Change, mutations: readonly LocalMutation[]): Refusal | undefined {
  if (change.format > 1 || !mutations.some(({ key }) => isLongName(key))) return undefined
  return { code: 'KEY_TOO_LARGE', message: longNameMessage(change.replica.whyFormat1()) }
}

function refuseByState(
  change: Change,
  mutations: readonly LocalMutation[],
  writer: Writer,
  limits: WriteLimits,
): Refusal | undefined {
  if (mutations.every(({ observed }) => observed === undefined)) return undefined
  const putsBefore = new Map<string, number>()
  for (const { op, key, observed, anySiblings } of mutations) {
    if (observed === undefined) continue
    // Such a dot would count as removed before it is used, and so would the item that gets it.
    if (observed.some((dot) => dot.actor === writer.actor && dot.counter > writer.head)) {
      const message = 'the version token names a write that was never made: read the key again'
      return { code: 'BAD_TOKEN', message }
    }
    const foreignDot = observed
      .map((dot) => change.held(dot.actor, dot.counter))
      .find((item) => item !== undefined && item.key !== key)
    if (foreignDot !== undefined) {
      const name = `${toHex(foreignDot.actor)}:${foreignDot.counter}`
      return {
        code: 'BAD_TOKEN',
        message: `the version token names ${name}, which belongs to another key`,
      }
    }
    if (op === 'delete' || anySiblings === true) continue
    const puts = putsBefore.get(key) ?? 0
    putsBefore.set(key, puts + 1)
    const siblings = change.siblings(key).filter((item) => !hasExpired(change, item))
    const gone = siblings.filter((item) => observed.some((dot) => compareDots(dot, item) === 0))
    if (siblings.length - gone.length + puts + 1 > limits.siblings) {
      return tooManySiblings(limits.siblings)
    }
  }
  return undefined
}

function hasExpired({ replica, wall }: Change, item: Item): boolean {
  return (replica.generations.of(item)?.deadline ?? Infinity) <= wall
}

/** Bytes of an envelope besides key and value, at least. So a value of the same length never counts as larger. */
const ENVELOPE_BYTES_MIN = 32

function refuseByMemory(change: Change, mutations: readonly LocalMutation[]): Refusal | undefined {
  let added = 0
  for (const { op, key, value = NO_BYTES } of mutations) {
    if (op === 'put') added += ITEM_BYTES + 2 * key.length + value.length + ENVELOPE_BYTES_MIN
  }
  if (added === 0) return undefined
  return change.replica.memory.refuse(change, added, () =>
    mutations
      .flatMap((mutation) => observedNow(change, mutation).held)
      .reduce((growth, item) => growth - sizeOf(item), added),
  )
}

function applyOne(
  change: Change,
  mutation: LocalMutation,
  writer: Writer,
  wallMs: number,
  hash: Hash,
  deltas: Delta[],
): LocalResult {
  const { held, isAll } = observedNow(change, mutation)
  const superseded: readonly Dot[] = held
  let dot: Dot | undefined
  let rest = superseded
  if (mutation.op === 'put') {
    dot = { actor: writer.actor, counter: ++writer.head }
    const item = makePut(mutation, change.format, dot, nextStamp(wallMs, held), hash)
    change.add(item)
    const fits = superseded.length <= SUPERSEDES_MAX
    const supersedes = fits ? superseded : superseded.slice(0, SUPERSEDES_MAX)
    deltas.push({ dot, item, supersedes, announcedBytes: 0 })
    rest = fits ? NONE : superseded.slice(SUPERSEDES_MAX)
  }
  for (let at = 0; at < rest.length; at += SUPERSEDES_MAX) {
    const removal = { actor: writer.actor, counter: ++writer.head }
    dot ??= removal
    change.see(removal.actor, removal.counter)
    for (const item of held) change.log(removal, item)
    const supersedes = rest.slice(at, at + SUPERSEDES_MAX)
    deltas.push({ dot: removal, supersedes, announcedBytes: 0 })
  }
  for (const item of held) {
    change.remove(item)
    if (mutation.op === 'delete') change.removedLocally.add(item)
  }
  // Nearly always nothing else is left, and another search would cost as much as the first one.
  const left = mutation.op === 'put' && dot !== undefined ? [dotOf(dot)] : []
  return {
    dot,
    superseded: superseded.length,
    held: isAll ? left : change.siblings(mutation.key).map(dotOf),
    removed: held.map(dotOf),
  }
}

/** Field by field: this runs for every write, and spread objects cost several times as much. */
function makePut(
  mutation: LocalMutation,
  format: Format,
  dot: Dot,
  stamp: Stamp,
  hash: Hash,
): Item {
  const { key, value = NO_BYTES, expiry = 0 } = mutation
  const { actor, counter } = dot
  const { ms, tick } = stamp
  if (expiry === 0 || format === 1)
    return makeRegister({ actor, counter, ms, tick, key, value, expiry }, hash)
  const lifetime = newLifetime(expiry)
  return makeRegister({ actor, counter, ms, tick, key, value, expiry: 0, lifetime }, hash)
}

function dotOf({ actor, counter }: Dot): Dot {
  return { actor, counter }
}

/** `isAll`: nothing of the key is left besides `held`. */
function observedNow(change: Change, mutation: LocalMutation): { held: Item[]; isAll: boolean } {
  if (mutation.observed === undefined) {
    const siblings = change.siblings(mutation.key)
    const held = siblings.filter((item) => item.field === '')
    return { held, isAll: held.length === siblings.length }
  }
  const held: Item[] = []
  for (const dot of distinct(mutation.observed)) {
    const item = change.held(dot.actor, dot.counter)
    if (item !== undefined) held.push(item)
  }
  return { held, isAll: false }
}

/** A token may come from any source, and may name a dot twice. */
function distinct(dots: readonly Dot[]): Iterable<Dot> {
  return new Map(dots.map((dot) => [`${dot.actor}${dot.counter}`, dot])).values()
}
