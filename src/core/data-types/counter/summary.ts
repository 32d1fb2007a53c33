/**
 * The running total of a counter with many items, so that reading or incrementing it does not
 * depend on how many daemons have ever counted (K22 exact-summary).
 *
 * The items that name a daemon's shards are that daemon's *share*. Shards of different daemons
 * never affect each other in a merge, so each share is classified by itself:
 * - `summed`: no live item repeats or covers a shard of another, and each repeats what the share's
 *   tombstones reset of it. Their values simply add up, and the summary keeps one total for each key incarnation.
 * - `cancelled`: it has only tombstones, which add nothing.
 * - `listed`: any other share, and the items without shards. Readers merge these items.
 *
 * A summary is derived from the stored items, and is neither stored nor sent.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import {
  compareDots,
  compareWinnerFirst,
  estimateItemBytes,
  KIND_COUNTER,
} from '../../items/item.ts'
import type { Dot, Item, Stamp } from '../../items/item.ts'
import { ItemSet } from '../../items/item-identity.ts'
import type { SiblingEdits } from '../../map/sibling-edits.ts'
import { negateDecimal, sumOfDecimals } from './decimals.ts'
import { counterStateOfItem, isTombstone, peersOfItem } from './item-state.ts'
import {
  counterFloatPart,
  counterValue,
  includesAllIncrements,
  mergeCounterStates,
  NO_SHARDS,
  resetsAffecting,
  shardTimesOf,
} from './shards.ts'
import type { CounterShards, ShardTimes } from './shards.ts'
import { SumItem } from './sum-item.ts'

/** The share of the items that have no shards. No daemon has this hash. */
const NO_PEER = ''
/** Each uncommitted item is compared with the uncommitted removals. Beyond this many, its share is listed instead. */
const COMPARED_REMOVALS_MAX = 64

/** A reference to a stored item. The item itself would keep its slab in memory. */
interface Entry extends Dot, Stamp {
  readonly isTombstone: boolean
}

/** The shards of several summed items of one daemon. After a removal the times are only bounds. */
interface ShardIndex extends ShardTimes {
  readonly ids: Set<string>
  /** What the share's tombstones have reset. */
  resets: CounterShards
}

interface Share {
  /** The oldest first. */
  entries: Entry[]
  kind: 'summed' | 'cancelled' | 'listed'
  /** Absent unless the share was summed with several items. */
  shards: ShardIndex | undefined
}

/** The running total of summed items. */
class Total {
  sum = 0n
  decimal = '0'
  floatCount = 0
  itemCount = 0
  itemBytes = 0

  update(item: Item, sign: 1 | -1): void {
    const state = mergeCounterStates([counterStateOfItem(item)])
    const decimal = counterFloatPart(state)
    this.sum += BigInt(sign) * counterValue(state)
    this.itemCount += sign
    this.itemBytes += sign * estimateItemBytes(item)
    if (decimal === undefined) return
    this.floatCount += sign
    this.decimal = sumOfDecimals([this.decimal, sign > 0 ? decimal : negateDecimal(decimal)])!
  }
}

/** The summed items of one key incarnation. */
interface Group {
  readonly total: Total
  /** The oldest first. */
  readonly entries: Entry[]
  /** The number of items that carry each deadline. */
  readonly deadlines: Map<number, number>
}

export class CounterSummary {
  /** The encoded size of the key's counter items. */
  encodedBytes = 0
  readonly #key: string
  readonly #findItem: (dot: Dot) => Item
  readonly #shares = new Map<string, Share>()
  readonly #listed = new Set<Share>()
  /** The shares that were listed by the current commit, and that `settle` classifies. */
  readonly #unclassified = new Set<Share>()
  readonly #groups = new Map<string, Group>()

  constructor(key: string, findItem: (dot: Dot) => Item) {
    this.#key = key
    this.#findItem = findItem
  }

  /** The number of items that every read must merge. */
  get listedCount(): number {
    return this.#entriesOf(this.#listed).size
  }

  get summedCount(): number {
    return [...this.#groups.values()].reduce((sum, { total }) => sum + total.itemCount, 0)
  }

  /** Call it for each item that the replica stores, and `settle` at the end of the commit. */
  insert(item: Item): void {
    this.encodedBytes += encodedCounterBytes(item)
    const { actor, counter, ms, tick } = item
    const entry = { actor, counter, ms, tick, isTombstone: isPureTombstone(item) }
    for (const peer of sharesOf(item)) {
      const share = this.#shares.get(peer)
      if (share === undefined) {
        const created: Share = { entries: [entry], kind: 'listed', shards: undefined }
        this.#shares.set(peer, created)
        this.#list(created)
        continue
      }
      if (share.shards !== undefined && isSummable(item) && isDisjoint(share.shards, item)) {
        addShards(share.shards, item)
        this.#addToGroup(item, entry)
      } else this.#list(share)
      insertSorted(share.entries, entry)
    }
  }

  remove(item: Item): void {
    this.encodedBytes -= encodedCounterBytes(item)
    for (const peer of sharesOf(item)) {
      const share = this.#shares.get(peer)!
      removeSorted(share.entries, item)
      const { shards } = share
      if (!isPureTombstone(item)) {
        if (share.kind === 'summed') this.#removeFromGroup(item)
        if (shards !== undefined) for (const id of shardIdsOf(item)) shards.ids.delete(id)
      } else if (shards !== undefined && share.entries.every(isLive)) shards.resets = NO_SHARDS
      if (share.kind === 'listed') this.#unclassified.add(share)
      if (share.entries.length > 0) continue
      this.#shares.delete(peer)
      this.#listed.delete(share)
      this.#unclassified.delete(share)
    }
  }

  settle(): void {
    for (const share of this.#unclassified) this.#classify(share)
    this.#unclassified.clear()
  }

  #list(share: Share): void {
    if (share.kind === 'summed')
      for (const entry of share.entries.filter(isLive)) this.#removeFromGroup(this.#findItem(entry))
    share.kind = 'listed'
    share.shards = undefined
    this.#listed.add(share)
    this.#unclassified.add(share)
  }

  #classify(share: Share): void {
    const live = share.entries.filter(isLive)
    const items = live.map(this.#findItem)
    if (items.length === 0) share.kind = 'cancelled'
    else if (items.every(isSummable)) {
      if (share.entries.length > 1) {
        const tombstones = share.entries.filter((entry) => entry.isTombstone).map(this.#findItem)
        const { minus } = mergeCounterStates(tombstones.map(counterStateOfItem))
        share.shards = indexShardsIfDisjoint(items, minus)
        if (share.shards === undefined) return
      }
      share.kind = 'summed'
      items.forEach((item, at) => this.#addToGroup(item, live[at]!))
    } else return
    this.#listed.delete(share)
  }

  #addToGroup(item: Item, entry: Entry): void {
    let group = this.#groups.get(item.incarnation!)
    if (group === undefined) {
      group = { total: new Total(), entries: [], deadlines: new Map() }
      this.#groups.set(item.incarnation!, group)
    }
    group.total.update(item, 1)
    group.deadlines.set(item.deadline(), (group.deadlines.get(item.deadline()) ?? 0) + 1)
    insertSorted(group.entries, entry)
  }

  #removeFromGroup(item: Item): void {
    const { total, entries, deadlines } = this.#groups.get(item.incarnation!)!
    total.update(item, -1)
    const others = deadlines.get(item.deadline())! - 1
    if (others === 0) deadlines.delete(item.deadline())
    else deadlines.set(item.deadline(), others)
    removeSorted(entries, item)
    if (entries.length === 0) this.#groups.delete(item.incarnation!)
  }

  /**
   * Returns few items that merge into the same value as all of the key's, the winner first: the
   * listed ones, and a `SumItem` for each key incarnation.
   *
   * @param peer a daemon whose share is listed in any case
   */
  condense(edits?: SiblingEdits, peer?: string): Item[] {
    const listed = new Set(this.#listed)
    const share = peer === undefined ? undefined : this.#shares.get(peer)
    if (share !== undefined) listed.add(share)
    const unsummed = new ItemSet()
    for (const item of edits?.removed ?? []) if (this.#isSummed(item)) unsummed.add(item)
    for (const item of edits?.added ?? []) {
      for (const one of sharesOf(item).map((hash) => this.#shares.get(hash)))
        if (one !== undefined && !isIndependentOf(one, item, edits!)) listed.add(one)
    }
    const items: Item[] = []
    for (const entry of this.#entriesOf(listed)) {
      const item = this.#findItem(entry)
      if (this.#isSummed(item)) unsummed.add(item)
      items.push(item)
    }
    const sums = this.#sumsWithout(unsummed)
    return (edits?.applyTo(items) ?? items).concat(sums).sort(compareWinnerFirst)
  }

  #isSummed(stored: Item): boolean {
    return this.#shares.get(sharesOf(stored)[0]!)!.kind === 'summed' && !isPureTombstone(stored)
  }

  /** Like `condense`, but leaves out the sums of other key incarnations. */
  condenseIncarnation(id: string): Item[] {
    const items = Array.from(this.#entriesOf(this.#listed), this.#findItem)
    const group = this.#groups.get(id)
    return group === undefined ? items : items.concat(this.#sumOf(id, group, []))
  }

  #sumsWithout(unsummed: Iterable<Item>): SumItem[] {
    const byIncarnation = new Map<string, Item[]>()
    for (const item of unsummed) byIncarnation.getOrInsert(item.incarnation!, []).push(item)
    return [...this.#groups].flatMap(([id, group]) =>
      this.#sumOf(id, group, byIncarnation.get(id) ?? []),
    )
  }

  #sumOf(incarnation: string, group: Group, without: Item[]): SumItem[] {
    const { entries, deadlines } = group
    let latest = entries.length - 1
    for (const item of without.sort(compareWinnerFirst))
      if (compareDots(item, entries[latest]!) === 0) latest--
    if (latest < 0) return []
    const total = Object.assign(new Total(), group.total)
    for (const item of without) total.update(item, -1)
    const { sum, itemCount, itemBytes } = total
    const decimal = total.floatCount > 0 ? total.decimal : undefined
    const fields = { incarnation, sum, decimal, itemCount, itemBytes, deadlines }
    return [new SumItem(this.#key, entries[latest]!, fields)]
  }

  /** An item that names several daemons is in several shares, but is returned once. */
  #entriesOf(shares: Iterable<Share>): Set<Entry> {
    const entries = new Set<Entry>()
    for (const share of shares) for (const entry of share.entries) entries.add(entry)
    return entries
  }

  /** The dots of the stored items in a daemon's share, the oldest first. */
  dotsOf(peer: string): readonly Dot[] {
    return this.#shares.get(peer)?.entries ?? []
  }

  /** The items in a daemon's share, the winner first. */
  itemsOf(peer: string, edits?: SiblingEdits): Item[] {
    const stored = this.dotsOf(peer).map(this.#findItem).reverse()
    return edits?.applyTo(stored, (item) => sharesOf(item).includes(peer)) ?? stored
  }

  /** An item with shards is replaced only by one of the same shares, or by a put. Undefined for any other item. */
  possibleSuccessorsOf(item: Item): Item[] | undefined {
    const peers = peersOfItem(item)
    return peers.length === 0
      ? undefined
      : [...peers, NO_PEER].flatMap((peer) => this.itemsOf(peer))
  }

  /**
   * The latest item of a summed share with several items, and the times of all its shards. That is
   * all that an increment needs. Undefined for any other share.
   */
  headOf(peer: string, edits?: SiblingEdits): { latest: Item; times: ShardTimes } | undefined {
    const share = this.#shares.get(peer)
    const head = share?.shards && share.entries.findLast(isLive)
    if (share?.shards === undefined || head === undefined) return undefined
    const added = [...(edits?.added ?? [])].filter((item) => sharesOf(item).includes(peer))
    const stored = this.#findItem(head)
    const candidates = edits?.removed.has(stored) === true ? added : [stored, ...added]
    const [latest] = candidates.sort(compareWinnerFirst)
    if (latest === undefined || added.length > 1) return undefined
    if (!added.every((item) => isIndependentOf(share, item, edits!))) return undefined
    const hasRollup = added.some((item) => timesOfItem(item).rollupAt > share.shards!.rollupAt)
    return hasRollup ? undefined : { latest, times: share.shards }
  }

  /** The dots of the latest counter items that add to the value, or that cancel another item. */
  latestDots(count: number): Dot[] {
    const listed = [...this.#listed].filter((share) => share !== this.#shares.get(NO_PEER))
    const entries = [...this.#groups.values()].flatMap((group) => group.entries.slice(-count))
    return [...entries, ...this.#entriesOf(listed)].sort(compareWinnerFirst).slice(0, count)
  }
}

export function encodedCounterBytes({ kind, envelopeBytes }: Item): number {
  return kind === KIND_COUNTER ? envelopeBytes : 0
}

/** The daemons in whose shares an item is. */
export function sharesOf(item: Item): readonly string[] {
  const peers = peersOfItem(item)
  return peers.length === 0 ? [NO_PEER] : peers
}

function isLive(entry: Entry): boolean {
  return !entry.isTombstone
}

function isSummable(item: Item): boolean {
  return (
    item.kind === KIND_COUNTER &&
    item.incarnation !== undefined &&
    item.expiry === 0 &&
    !isTombstone(item) &&
    peersOfItem(item).length === 1
  )
}

/** Whether an item only records one daemon's reset, and expires by itself. */
function isPureTombstone(item: Item): boolean {
  return (
    item.kind === KIND_COUNTER &&
    item.incarnation === undefined &&
    item.expiry !== 0 &&
    counterStateOfItem(item).plus.size === 0 &&
    peersOfItem(item).length === 1
  )
}

function shardIdsOf(item: Item): string[] {
  const { plus, minus } = counterStateOfItem(item)
  return [...plus.keys(), ...minus.keys()]
}

function timesOfItem(item: Item): ShardTimes {
  return shardTimesOf(mergeCounterStates([counterStateOfItem(item)]).plus)
}

function addShards(index: ShardIndex, item: Item): void {
  const { rollupAt, oldestMs } = timesOfItem(item)
  for (const id of shardIdsOf(item)) index.ids.add(id)
  index.rollupAt = Math.max(index.rollupAt, rollupAt)
  index.oldestMs = Math.min(index.oldestMs, oldestMs)
}

function indexShardsIfDisjoint(
  items: readonly Item[],
  resets: CounterShards,
): ShardIndex | undefined {
  const index = { ids: new Set<string>(), resets, rollupAt: 0, oldestMs: Infinity }
  for (const item of items) {
    if (!isDisjoint(index, item)) return undefined
    addShards(index, item)
  }
  // The next shard must not be older than a rollup that was reset.
  index.rollupAt = Math.max(index.rollupAt, shardTimesOf(resets).rollupAt)
  return index
}

/**
 * Whether an item has none of the indexed shards, except those in `freed`, no rollup of either side
 * covers a shard of the other, and the item needs no tombstone (K3 repeat-resets).
 */
function isDisjoint(index: ShardIndex, item: Item, freed?: ReadonlySet<string>): boolean {
  const { rollupAt, oldestMs } = timesOfItem(item)
  const { plus, minus } = counterStateOfItem(item)
  return (
    includesAllIncrements(minus, resetsAffecting(plus, index.resets)) &&
    oldestMs >= index.rollupAt &&
    rollupAt <= index.oldestMs &&
    shardIdsOf(item).every((id) => !index.ids.has(id) || freed?.has(id) === true)
  )
}

/** Whether the stored items of a share may stay in the sum beside an uncommitted item. */
function isIndependentOf({ shards }: Share, added: Item, { removed }: SiblingEdits): boolean {
  if (shards === undefined || !isSummable(added) || removed.size > COMPARED_REMOVALS_MAX)
    return false
  return isDisjoint(shards, added, new Set([...removed].flatMap(shardIdsOf)))
}

function positionOf(entries: readonly Entry[], entry: Dot & Stamp): number {
  let [low, high] = [0, entries.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareWinnerFirst(entries[middle]!, entry) > 0) low = middle + 1
    else high = middle
  }
  return low
}

function insertSorted(entries: Entry[], entry: Entry): void {
  entries.splice(positionOf(entries, entry), 0, entry)
}

function removeSorted(entries: Entry[], entry: Dot & Stamp): void {
  entries.splice(positionOf(entries, entry), 1)
}
