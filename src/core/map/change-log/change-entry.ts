/**
 * Encoding of a change log entry, which describes one commit. An entry is a binary string: the
 * map's state ids (hashes) before and after the commit, followed by length-prefixed fields. An
 * empty field ends a section. The sections are:
 *
 * 1. the added dots, one field per actor;
 * 2. the keys that lost values and gained none;
 * 3. the new dots of items that were rewritten without a visible change (no-op rewrites);
 * 4. the old dots of those items;
 * 5. only if a delete preceded an added item: for each key, the number of added dots before it.
 *
 * Dots and keys are each in write order, and section 5 interleaves them. Releases up to 0.4.0
 * ignore that section.
 *
 * The very first field lists the dots that the commit superseded (`order/superseded-log.ts`). For
 * compatibility it is encoded like the added dots of an actor whose id is all zeros: releases up to
 * 0.3.0 find no items for that actor, and so ignore the field.
 */
import { fromBinary, toBinary } from '../../dots/bytes.ts'
import { groupRangesByActor } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { decodeIntervals, encodeIntervals } from '../../dots/intervals.ts'
import { isMetadata } from '../../data-types/hooks/item-rules.ts'
import type { Item } from '../item.ts'
import type { KeyMutation } from '../write-order.ts'
import type { Dots, Renewal } from './renewals.ts'

export const STATE_BYTES = 8
const LENGTH_BYTES = 3
/** An empty field, which ends a section. */
const SECTION = '\0'.repeat(LENGTH_BYTES)
const NO_ACTOR = '\0'.repeat(ACTOR_BYTES)

/** The parts of a `Change` that a log entry records. */
export interface Changed {
  readonly added: ReadonlySet<Item>
  readonly removed: ReadonlySet<Item>
  readonly mutations: readonly KeyMutation[]
  /** The internal keys whose items were rewritten without a visible change. */
  readonly renewed?: ReadonlySet<string>
  readonly watermarks: { readonly logEntry: Uint8Array }
}

export function stateIdBefore(entry: string): string {
  return entry.slice(0, STATE_BYTES)
}

export function stateIdAfter(entry: string): string {
  return entry.slice(STATE_BYTES, 2 * STATE_BYTES)
}

export function encodeEntry(change: Changed, before: string, after: string): string {
  const { renewed } = change
  const start = before + after + encodeSections([[NO_ACTOR + toBinary(change.watermarks.logEntry)]])
  const { added, gone } = listChangesInWriteOrder(change)
  const renewalOf = (items: ReadonlySet<Item>): string[] =>
    renewed?.size ? encodeDotFields([...items].filter(({ key }) => renewed.has(key))) : []
  const places = [...gone.values()].filter((place) => place < added.length)
  const sections = [
    encodeDotFields(added),
    [...gone.keys()],
    renewalOf(change.added),
    renewalOf(change.removed),
    places.length === 0 ? [] : [places.map(encodeLength).join('')],
  ]
  while (sections.at(-1)?.length === 0) sections.pop()
  return start + encodeSections(sections)
}

/**
 * Lists a commit's added items and deleted keys, both in write order. Each deleted key maps to the
 * number of items that the commit added before the delete.
 */
function listChangesInWriteOrder(change: Changed): {
  added: KeyMutation[]
  gone: Map<string, number>
} {
  const { renewed } = change
  const names = new Set<string>()
  // Removing an expiry record (the item that EXPIRE writes) is invisible to clients, because the
  // values that it applied to were deleted earlier. So such a removal is not logged.
  for (const item of change.removed) {
    if (!isMetadata(item) && renewed?.has(item.key) !== true) names.add(item.key)
  }
  if (names.size > 0) for (const { key } of change.added) names.delete(key)
  const added: KeyMutation[] = []
  const gone = new Map<string, number>()
  for (const mutation of change.mutations) {
    const { key, ms } = mutation
    if (names.has(key)) {
      gone.delete(key)
      gone.set(key, added.length)
    } else if (ms !== undefined && renewed?.has(key) !== true) added.push(mutation)
  }
  for (const key of names) if (!gone.has(key)) gone.set(key, added.length)
  return { added, gone }
}

/**
 * How many items a commit added before its delete number `deleteIndex`. Infinity if the delete came
 * after all of them. `encodedCounts` is the last section of the commit's log entry.
 */
export function positionOfDelete(places: string, index: number): number {
  const at = index * LENGTH_BYTES
  return at < places.length ? decodeLength(places, at) : Infinity
}

function encodeDotFields(items: readonly KeyMutation[]): string[] {
  const ranges = coalesceDots(items)
  // Fast path: nearly every commit has a single range.
  if (ranges.length === 1) {
    const { actor, from, to } = ranges[0]!
    return [actor + toBinary(encodeIntervals([from, to]))]
  }
  return Array.from(
    groupRangesByActor(ranges),
    ([actor, dots]) => actor + toBinary(encodeIntervals(dots)),
  )
}

function encodeSections(all: readonly (readonly string[])[]): string {
  const parts: string[] = []
  for (const [index, fields] of all.entries()) {
    if (index > 0) parts.push(SECTION)
    for (const field of fields) parts.push(encodeLength(field.length), field)
  }
  return parts.join('')
}

/** Coalesces dots into ranges. A writer's dots are usually consecutive. */
function coalesceDots(added: readonly KeyMutation[]): DotRange[] {
  const ranges: DotRange[] = []
  let last: DotRange | undefined
  for (const { actor, counter } of added) {
    if (last?.actor === actor && last.to + 1 === counter) last.to = counter
    else ranges.push((last = { actor, from: counter, to: counter }))
  }
  return ranges
}

export function parseEntrySections(entry: string): string[][] {
  const all: string[][] = [[]]
  for (const field of splitEntryFields(entry)) {
    if (field === '') all.push([])
    else if (all.length > 1 || !field.startsWith(NO_ACTOR)) all.at(-1)!.push(field)
  }
  return all
}

/**
 * Extracts the dots that a commit superseded, still encoded (`order/superseded-log.ts`). Undefined
 * if the entry is from a release without write ordering.
 */
export function extractSupersededDots(entry: string): Uint8Array | undefined {
  const [first] = splitEntryFields(entry)
  return first?.startsWith(NO_ACTOR) === true ? fromBinary(first.slice(ACTOR_BYTES)) : undefined
}

export function parseSameValueRewrites(entry: string): Renewal[] {
  // An entry without a section separator has only added dots, and so no rewrites.
  if (!entry.includes(SECTION)) return []
  const [, , fresh, old] = parseEntrySections(entry)
  return fresh === undefined || old === undefined || old.length === 0
    ? []
    : [{ entry, old: decodeDotFields(old), fresh: decodeDotFields(fresh) }]
}

export function decodeDotFields(fields: readonly string[]): Dots {
  return new Map(
    fields.map((field) => {
      const dots = decodeIntervals(fromBinary(field.slice(ACTOR_BYTES))) ?? []
      return [field.slice(0, ACTOR_BYTES), dots]
    }),
  )
}

function* splitEntryFields(entry: string): Generator<string> {
  let at = 2 * STATE_BYTES
  while (at < entry.length) {
    const length = decodeLength(entry, at)
    at += LENGTH_BYTES
    yield entry.slice(at, (at += length))
  }
}

function decodeLength(text: string, at: number): number {
  return (text.charCodeAt(at) << 16) | (text.charCodeAt(at + 1) << 8) | text.charCodeAt(at + 2)
}

function encodeLength(length: number): string {
  return String.fromCharCode(length >>> 16, (length >>> 8) & 255, length & 255)
}
