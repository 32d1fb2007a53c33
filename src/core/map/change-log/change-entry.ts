/**
 * An entry of the change log: a binary string of the two states, then fields, each after its length. An empty field ends a
 * section. The sections are the added dots, with a field for each actor; keys; and, of cells that read as before, the new dots
 * and the old ones.
 *
 * Dots and keys each have the order of the writes. If a delete came before an added item, a fifth
 * section has the place of each key: the number of added dots before it. Releases up to 0.4.0
 * ignore that section.
 *
 * The very first field is the commit's entry in the log of superseded dots (`order/superseded-log.ts`). It looks like the dots of an
 * actor of zeros, of which releases up to 0.3.0 find no items.
 */
import { fromBinary, toBinary } from '../../dots/bytes.ts'
import { gather } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { decodeIntervals, encodeIntervals } from '../../dots/intervals.ts'
import { isMetadata } from '../../data-types/hooks/item-rules.ts'
import type { Item } from '../item.ts'
import type { CellMutation } from '../write-order.ts'
import type { Dots, Renewal } from './renewals.ts'

export const STATE_BYTES = 8
const LENGTH_BYTES = 3
/** An empty field, which ends a section. */
const SECTION = '\0'.repeat(LENGTH_BYTES)
const NO_ACTOR = '\0'.repeat(ACTOR_BYTES)

/** What a commit does to the map. */
export interface Changed {
  readonly added: ReadonlySet<Item>
  readonly removed: ReadonlySet<Item>
  readonly mutations: readonly CellMutation[]
  /** Cells that read as before. */
  readonly renewed?: ReadonlySet<string>
  readonly watermarks: { readonly logEntry: Uint8Array }
}

export function stateBefore(entry: string): string {
  return entry.slice(0, STATE_BYTES)
}

export function stateAfter(entry: string): string {
  return entry.slice(STATE_BYTES, 2 * STATE_BYTES)
}

export function encodeEntry(change: Changed, before: string, after: string): string {
  const { renewed } = change
  const start = before + after + joined([[NO_ACTOR + toBinary(change.watermarks.logEntry)]])
  const { added, gone } = changesOf(change)
  const renewalOf = (items: ReadonlySet<Item>): string[] =>
    renewed?.size ? fieldsFor([...items].filter(({ key }) => renewed.has(key))) : []
  const places = [...gone.values()].filter((place) => place < added.length)
  const sections = [
    fieldsFor(added),
    [...gone.keys()],
    renewalOf(change.added),
    renewalOf(change.removed),
    places.length === 0 ? [] : [places.map(lengthText).join('')],
  ]
  while (sections.at(-1)?.length === 0) sections.pop()
  return start + joined(sections)
}

/** The added items, and the keys that are gone with their places, in the order of the writes. */
function changesOf(change: Changed): { added: CellMutation[]; gone: Map<string, number> } {
  const { renewed } = change
  const names = new Set<string>()
  // A record goes only after its values, which changes nothing for readers.
  for (const item of change.removed) {
    if (!isMetadata(item) && renewed?.has(item.key) !== true) names.add(item.key)
  }
  if (names.size > 0) for (const { key } of change.added) names.delete(key)
  const added: CellMutation[] = []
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

/** How many added dots precede the key with this index. `places`: the field of the fifth section. */
export function placeOf(places: string, index: number): number {
  const at = index * LENGTH_BYTES
  return at < places.length ? lengthAt(places, at) : Infinity
}

function fieldsFor(items: readonly CellMutation[]): string[] {
  const ranges = rangesIn(items)
  // Nearly every commit has one.
  if (ranges.length === 1) {
    const { actor, from, to } = ranges[0]!
    return [actor + toBinary(encodeIntervals([from, to]))]
  }
  return Array.from(gather(ranges), ([actor, dots]) => actor + toBinary(encodeIntervals(dots)))
}

function joined(all: readonly (readonly string[])[]): string {
  const parts: string[] = []
  for (const [index, fields] of all.entries()) {
    if (index > 0) parts.push(SECTION)
    for (const field of fields) parts.push(lengthText(field.length), field)
  }
  return parts.join('')
}

/** The dots of a writer usually follow each other. */
function rangesIn(added: readonly CellMutation[]): DotRange[] {
  const ranges: DotRange[] = []
  let last: DotRange | undefined
  for (const { actor, counter } of added) {
    if (last?.actor === actor && last.to + 1 === counter) last.to = counter
    else ranges.push((last = { actor, from: counter, to: counter }))
  }
  return ranges
}

export function sectionsOf(entry: string): string[][] {
  const all: string[][] = [[]]
  for (const field of fieldsOf(entry)) {
    if (field === '') all.push([])
    else if (all.length > 1 || !field.startsWith(NO_ACTOR)) all.at(-1)!.push(field)
  }
  return all
}

/** The entry's part of the log of superseded dots. Undefined for an entry of a release that keeps no order. */
export function supersededOf(entry: string): Uint8Array | undefined {
  const [first] = fieldsOf(entry)
  return first?.startsWith(NO_ACTOR) === true ? fromBinary(first.slice(ACTOR_BYTES)) : undefined
}

export function renewalsOf(entry: string): Renewal[] {
  // Few entries have more than one section.
  if (!entry.includes(SECTION)) return []
  const [, , fresh, old] = sectionsOf(entry)
  return fresh === undefined || old === undefined || old.length === 0
    ? []
    : [{ entry, old: dotsOf(old), fresh: dotsOf(fresh) }]
}

export function dotsOf(fields: readonly string[]): Dots {
  return new Map(
    fields.map((field) => {
      const dots = decodeIntervals(fromBinary(field.slice(ACTOR_BYTES))) ?? []
      return [field.slice(0, ACTOR_BYTES), dots]
    }),
  )
}

function* fieldsOf(entry: string): Generator<string> {
  let at = 2 * STATE_BYTES
  while (at < entry.length) {
    const length = lengthAt(entry, at)
    at += LENGTH_BYTES
    yield entry.slice(at, (at += length))
  }
}

function lengthAt(text: string, at: number): number {
  return (text.charCodeAt(at) << 16) | (text.charCodeAt(at + 1) << 8) | text.charCodeAt(at + 2)
}

function lengthText(length: number): string {
  return String.fromCharCode(length >>> 16, (length >>> 8) & 255, length & 255)
}
