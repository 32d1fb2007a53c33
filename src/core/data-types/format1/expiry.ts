/**
 * The TTL of a counter, hash or set in format 1: when the key expires, and which cells are of an earlier generation. It never
 * affects an item of format 2.
 *
 * A key that has expired can be written again while its cells have not expired yet. Nobody may remove them then: in a partition,
 * another daemon may have made the TTL of the key longer, and the removal would reach it later. They are hidden instead.
 *
 * For this, each generation has a name: the last four digits of the moment at which its cells expire. The cell with the end of the
 * key says which generations are over, as far as any of their cells may be left. If concurrent writes have left several of these
 * cells, a generation goes on if one of them says so, and the key expires with the one that ends last.
 *
 * The value of such a cell is `until;goes on;over`: when the key expires, and two lists of moments at which cells of a generation
 * expire. Empty parts at the end are left out. Its own expiry is that of the cells, so it is in no list.
 */
import type { Item } from '../../map/item.ts'
import { cellName } from '../cells/cells.ts'
import type { MapView } from '../cells/map-view.ts'
import { isTombstone } from '../counter/item-counts.ts'

const NAMES = 10_000
/** How many earlier generations a key keeps. What several daemons know of them together must fit into the text of its TTL. */
export const GENERATIONS_MAX = 64
/** The longest text of a TTL. Peers may send anything: a longer or malformed text is a TTL that never ends. */
const TEXT_BYTES_MAX = 4_096
const TEXT = /^(\d{1,16})?(?:;([\d,]*))?(?:;([\d,]*))?$/
const NONE: ReadonlySet<number> = new Set()
const WITHOUT_TTL = { isOver: false, hidden: NONE }
/** The latest expiry that can be encoded, whatever name its generation gets. */
export const EXPIRY_MAX = Number.MAX_SAFE_INTEGER - NAMES

/** The latest moment at which cells of each generation expire, wall-clock milliseconds. */
export interface Generations {
  goesOn: readonly number[]
  over: readonly number[]
}

export interface KeyTtl extends Generations {
  /** When the key expires, wall-clock milliseconds; 0 for never. Absent if no command has said so in this generation. */
  until?: number
}

/**
 * When the key expires, and the cell that says so. Of several that did not know of each other, the latest: nobody's fields and
 * members may expire with somebody else's TTL. Absent if no command has set or removed the TTL of this key.
 */
export function keyTtlOf(view: MapView, key: string): { item: Item; until: number } | undefined {
  return view.hasKinds ? latestIn(view.siblings(cellName(key, 't'))) : undefined
}

function latestIn(ends: readonly Item[]): { item: Item; until: number } | undefined {
  let latest: { item: Item; until: number } | undefined
  for (const item of ends) {
    const { until } = decodeKeyTtl(item)
    if (until === undefined) continue
    if (latest === undefined || (until || Infinity) > (latest.until || Infinity)) {
      latest = { item, until }
    }
  }
  return latest
}

/** The moments at which one of the TTLs of a key ends, and so may hide a generation. */
export function ttlEndsOf(view: MapView, key: string): number[] {
  const ends = view.hasKinds ? view.siblings(cellName(key, 't')) : []
  return ends.map((item) => decodeKeyTtl(item).until ?? 0)
}

export function isOver(view: MapView, key: string, wallMs: number): boolean {
  return keyTtlState(view, key, wallMs).isOver
}

/** Whether the key has expired, and the names of its earlier generations. */
interface TtlState {
  isOver: boolean
  hidden: ReadonlySet<number>
}

/** Whether the TTL of its key hides an item of format 1. A tombstone stays: what it says is true in every generation. */
export function isHiddenBy({ isOver: hasEnded, hidden }: TtlState, item: Item): boolean {
  return (hasEnded || isInGenerations(item, hidden)) && !isTombstone(item)
}

export function keyTtlState(view: MapView, key: string, wallMs: number): TtlState {
  if (!view.hasKinds) return WITHOUT_TTL
  const ends = view.siblings(cellName(key, 't'))
  if (ends.length === 0) return WITHOUT_TTL
  const { until = 0 } = latestIn(ends) ?? {}
  const { over } = generationsIn(ends, wallMs)
  const hidden = over.length === 0 ? NONE : namesOf(over)
  return { isOver: until !== 0 && until <= wallMs, hidden }
}

/** The generations of a key that may have cells that have not expired. One goes on while any of the ends says so. */
export function generationsIn(ends: readonly Item[], wallMs: number): Generations {
  const goesOn: number[] = []
  const over: number[] = []
  for (const end of ends.map(decodeKeyTtl)) {
    const { until = 0 } = end
    const isPast = until !== 0 && until <= wallMs
    ;(isPast ? over : goesOn).push(...end.goesOn)
    over.push(...end.over)
  }
  const isLeft = (expiry: number): boolean => expiry > wallMs
  const names = namesOf(goesOn)
  return {
    goesOn: latestOfEach(goesOn.filter(isLeft)),
    over: latestOfEach(over.filter((one) => isLeft(one) && !names.has(nameOf(one)))),
  }
}

/** Until when another daemon may have one of these ends, or one that they replaced; 0 if there was none with an expiry. */
export function lastMoment(ends: readonly Item[]): number {
  const moments = ends.flatMap((item) => {
    const { goesOn, over } = decodeKeyTtl(item)
    return [item.expiry, ...goesOn, ...over]
  })
  return Math.max(0, ...moments)
}

/** Items of one cell, without those of earlier generations. A tombstone stays: what it says is true in every generation. */
export function ofThisGeneration(
  items: readonly Item[],
  hidden: ReadonlySet<number>,
): readonly Item[] {
  if (hidden.size === 0 || items.length === 0) return items
  return items.filter((item) => !isInGenerations(item, hidden) || isTombstone(item))
}

/** Whether an item belongs to one of these generations. */
export function isInGenerations({ expiry }: Item, names: ReadonlySet<number>): boolean {
  return isExpiryOfGenerations(expiry, names)
}

export function isExpiryOfGenerations(expiry: number, names: ReadonlySet<number>): boolean {
  return names.size > 0 && expiry !== 0 && names.has(nameOf(expiry))
}

export function namesOf(expiries: readonly number[]): ReadonlySet<number> {
  return new Set(expiries.map(nameOf))
}

function nameOf(expiry: number): number {
  return expiry % NAMES
}

/** The first moment from this one on that has the name of the given generation, or of none of the others. */
export function momentFor(
  earliest: number,
  keyTtl: number | undefined,
  over: readonly number[],
): number {
  if (keyTtl !== undefined) return earliest + ((nameOf(keyTtl) - nameOf(earliest) + NAMES) % NAMES)
  const names = namesOf(over)
  for (let moment = earliest; moment < earliest + NAMES; moment++) {
    if (!names.has(nameOf(moment))) return moment
  }
  return earliest
}

function latestOfEach(expiries: readonly number[]): number[] {
  const latest = new Map<number, number>()
  for (const one of expiries) latest.set(nameOf(one), Math.max(one, latest.get(nameOf(one)) ?? 0))
  return [...latest.values()]
}

/** The value of a TTL cell. `expiry` is that of its item, with which the cells of the generation expire; 0 for never. */
export function encodeKeyTtl({ until, goesOn, over }: KeyTtl, expiry: number): Uint8Array {
  const others = latestOfEach(goesOn).filter(
    (one) => expiry === 0 || nameOf(one) !== nameOf(expiry),
  )
  const end = until === undefined ? '' : Math.floor(until)
  const text = [end, others.join(), latestOfEach(over).join()].join(';').replace(/;+$/, '')
  return new TextEncoder().encode(text)
}

function decodeKeyTtl(item: Item): KeyTtl {
  const value = item.value()
  const text = value.length > TEXT_BYTES_MAX ? null : TEXT.exec(String.fromCharCode(...value))
  const [, until, goesOn, over] = text ?? ['', '0']
  const generations = { goesOn: numbersIn(goesOn), over: numbersIn(over) }
  if (until === undefined) return generations
  if (item.expiry !== 0) generations.goesOn.push(item.expiry)
  return { ...generations, until: Number(until) }
}

function numbersIn(list = ''): number[] {
  if (list === '') return []
  return list.split(',').map(Number).filter(Number.isSafeInteger)
}
