/**
 * An entry of the change log: a binary string of the two states, then fields, each after its length. An empty field ends a
 * section. The sections are the added dots, with a field for each actor; keys; and, of cells that read as before, the new dots
 * and the old ones.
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
  if (renewed === undefined || renewed.size === 0) {
    return start + joined(sections(change.added, change.removed))
  }
  const [added, fresh] = split(change.added, renewed)
  const [removed, old] = split(change.removed, renewed)
  const [dots, gone = []] = sections(added, removed)
  return start + joined([dots!, gone, fieldsFor(fresh), fieldsFor(old)])
}

/** The added dots, and the keys that are gone. The second section is absent if there are none. */
function sections(added: ReadonlySet<Item>, removed: ReadonlySet<Item>): string[][] {
  const dots = fieldsFor(added)
  if (removed.size === 0) return [dots]
  const gone = new Set<string>()
  // A record goes only after its values, which changes nothing for readers.
  for (const item of removed) if (!isMetadata(item)) gone.add(item.key)
  for (const { key } of added) gone.delete(key)
  return gone.size === 0 ? [dots] : [dots, [...gone]]
}

function split(items: ReadonlySet<Item>, renewed: ReadonlySet<string>): [Set<Item>, Set<Item>] {
  const parts: [Set<Item>, Set<Item>] = [new Set(), new Set()]
  for (const item of items) parts[renewed.has(item.key) ? 1 : 0].add(item)
  return parts
}

function fieldsFor(items: ReadonlySet<Item>): string[] {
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
function rangesIn(added: Changed['added']): DotRange[] {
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
  return fresh === undefined || old === undefined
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
    let length = 0
    for (let i = 0; i < LENGTH_BYTES; i++) length = length * 256 + entry.charCodeAt(at++)
    yield entry.slice(at, (at += length))
  }
}

function lengthText(length: number): string {
  return String.fromCharCode(length >>> 16, (length >>> 8) & 255, length & 255)
}
