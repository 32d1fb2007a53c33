/** The held items of a cell, as commands need them. */
import { KIND_PART } from '../map/item.ts'
import type { Item } from '../map/item.ts'
import { keyOfCell } from './cells.ts'
import type { Letter } from './cells.ts'
import type { Draft } from './draft.ts'
import { ofThisLife, stateOf } from './format1/life.ts'
import { cellsWith } from './map-view.ts'
import type { MapView } from './map-view.ts'
import { isVisible } from './reading.ts'
import { MEMORY_MS, peersOf } from './tallies.ts'
import { countsOf, isTrace } from './trace.ts'

export const FIELD_LETTERS: readonly Letter[] = ['f', 'm']

/** The held items of a cell, without those of earlier lives of its key. */
export function itemsOf(draft: Draft, name: string): readonly Item[] {
  return ofThisLife(draft.siblings(name), stateOf(draft, keyOfCell(name), draft.wall).hidden)
}

/** A clock in doubt may be fast. So a trace counts even if it seems to have expired; otherwise a reset would be forgotten. */
export function visible(draft: Draft, name: string, items = itemsOf(draft, name)): Item[] {
  return items.filter(
    (item) => isVisible(item, draft.wall) || (draft.clockInDoubt && isTrace(item)),
  )
}

/**
 * The cells of a key, except the one with its end, from the place that a command has reached. `isWanted`: only those with such an
 * item, and those that are being changed.
 */
export function* cellsAfter(
  view: MapView,
  key: string,
  last: string | undefined,
  isWanted: (item: Item) => boolean = () => true,
): Generator<string> {
  if (last === undefined) yield key
  const after = last === key ? undefined : last
  for (const letter of FIELD_LETTERS) yield* cellsWith(view, { key, letter, after }, isWanted)
}

/** Whether an item has only lanes of this daemon. */
export function isPartOf(item: Item, peer: string): boolean {
  if (item.kind !== KIND_PART) return false
  const peers = peersOf(countsOf(item))
  return peers.size === 0 || (peers.size === 1 && peers.has(peer))
}

/** By the latest time that this daemon knows. With a slow clock, a trace would end at once for all others. */
export function endOfTrace({ latest }: Draft, items: readonly Item[]): number {
  return Math.floor(Math.max(latest, ...items.map(({ ms }) => ms))) + MEMORY_MS
}
