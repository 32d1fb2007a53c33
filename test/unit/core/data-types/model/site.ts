/** A daemon without an engine: the real map, a disk that has what was synced, and a clock that may be wrong. */
import type { Intervals } from '../../../../../src/core/dots/intervals.ts'
import type { Delta } from '../../../../../src/core/map/delta.ts'
import { WriteTransaction } from '../../../../../src/core/data-types/write/transaction.ts'
import {
  readMergedValue,
  createCommittedView,
} from '../../../../../src/core/data-types/read/reading.ts'
import { mergeScores } from '../../../../../src/core/data-types/read/scores.ts'
import { TOMBSTONE_RETENTION_MS } from '../../../../../src/core/data-types/counter/shards.ts'
import { compactInternalKey } from '../../../../../src/core/data-types/write/compaction.ts'
import {
  makeEvictTombstonesCommand,
  makeRestoreTombstonesCommand,
  makeSweepTombstonesCommand,
} from '../../../../../src/core/data-types/counter/tombstone-commands.ts'
import { Change } from '../../../../../src/core/map/change.ts'
import { compareDots, decodeItem, dotToLookupKey } from '../../../../../src/core/items/item.ts'
import type { Item } from '../../../../../src/core/items/item.ts'
import { Replica } from '../../../../../src/core/map/replica.ts'
import type { WriterState } from '../../../../../src/core/dots/writer.ts'
import { isSummaryExact } from '../../../../harness/checks/exact-summary.ts'
import type { MapView } from '../../../../../src/core/data-types/keys/map-view.ts'
import { CheckFailure } from '../../../../harness/checks/check-failure.ts'
import { quickHash } from '../../../../harness/quick-hash.ts'
import { nameOf, SCORE } from './places.ts'
import type { Place } from './places.ts'

/** A thousandth of the time for which a reset is remembered: one step of the world. */
export const UNIT = TOMBSTONE_RETENTION_MS / 1000
export const GRACE = 40 * UNIT
const LIMITS = { valueBytes: 100, siblings: 64 }

/** The world, as a daemon knows it. */
export interface Surroundings {
  readonly now: number
  /** Small values make counters have summaries, and shares of several items. */
  readonly counterSizes: { summaryBytes: number; shardsPerItem: () => number }
  /** A number that no run of a daemon had. */
  nextRun(): number
  /** What a daemon is about to remove without a replacement, including the rest of an expired key. */
  removed(site: Site, items: readonly Item[]): void
  /** What a daemon has on its disk, and sends to all. */
  committed(site: Site, deltas: Delta[]): void
}

interface Image {
  at: number
  items: Item[]
  context: Map<string, Intervals>
}

export class Site {
  replica = new Replica(quickHash)
  writer: WriterState
  /** What is certainly on its disk. */
  synced: Image
  readonly images: Image[] = []
  skew = 0
  peer: string
  /** The store has it, even if the clock was set back since. */
  #committedAt = 0
  readonly #world: Surroundings

  constructor(slot: number, world: Surroundings) {
    this.#world = world
    this.#configureReplica()
    this.peer = `peer ${slot}..`
    this.writer = this.#begin()
    this.synced = this.image()
  }

  #configureReplica(): void {
    this.replica.counters.summaryBytes = this.#world.counterSizes.summaryBytes
  }

  /** Checks the summaries of the keys of `items`, with the changes of `view` (K22). */
  #checkSummaries(
    view: Pick<MapView, 'siblings' | 'condensedSiblings'>,
    items: readonly Item[],
  ): void {
    for (const name of new Set(items.map(({ key }) => key))) {
      if (this.replica.counters.get(name) === undefined) continue
      if (!isSummaryExact(view.condensedSiblings(name), view.siblings(name)))
        throw new CheckFailure('summary', 'a counter differs from the merge of its items')
    }
  }

  #apply(change: Change): void {
    const changed = [...change.added, ...change.removed]
    this.#checkSummaries(change, changed)
    change.apply()
    this.#checkSummaries(this.replica, changed)
  }

  /** A new run: a new actor (R7). */
  #begin(): WriterState {
    const run = String(this.#world.nextRun()).padStart(8, '0')
    return { actor: `${run}${this.peer}`, head: 0 }
  }

  get now(): number {
    return this.#world.now
  }

  get wall(): number {
    return this.now + this.skew
  }

  image(): Image {
    const items = Array.from(this.replica.fromDot('', 0), copyOf)
    return { at: this.now, items, context: new Map(this.replica.context) }
  }

  save(): void {
    this.synced = this.image()
  }

  /** Continues from an image with a new actor. */
  load({ items, context }: Image): void {
    this.replica = new Replica(quickHash)
    this.#configureReplica()
    for (const [actor, seen] of context) this.replica.context.add(actor, seen)
    this.replica.load(items.map(copyOf).toSorted(compareDots))
    this.save()
    this.writer = this.#begin()
  }

  /** One commit: first durable, then sent (R6), all in one message. */
  write<T>(
    run: (txn: WriteTransaction) => T,
    isWhole = true,
    change = new Change(this.replica, this.wall),
  ): T {
    const shardsPerItem = this.#world.counterSizes.shardsPerItem()
    const txn = new WriteTransaction({
      change,
      writer: this.writer,
      wall: this.wall,
      clockInDoubt: this.skew !== 0,
      latestWall: Math.max(this.wall, this.#committedAt),
      hash: quickHash,
      limits: LIMITS,
      isWhole,
      shardsPerItemMax: shardsPerItem,
    })
    if (this.skew === 0) this.#committedAt = this.wall
    const result = run(txn)
    this.#checkSummaries(
      txn,
      txn.mutations.flatMap(({ item, gone }) => item ?? gone),
    )
    const { deltas } = txn.apply()
    const bare = new Set(
      deltas.flatMap(({ item, supersedes }) => (item ? [] : supersedes.map(dotToLookupKey))),
    )
    this.#world.removed(
      this,
      [...change.removed].filter((item) => bare.has(dotToLookupKey(item))),
    )
    this.#apply(change)
    if (deltas.length > 0) {
      this.save()
      this.#world.committed(this, deltas)
    }
    return result
  }

  change(run: (change: Change) => void): void {
    const change = new Change(this.replica, this.wall)
    run(change)
    const kept = makeRestoreTombstonesCommand(change)
    if (kept === undefined) this.#apply(change)
    else this.write(kept, true, change)
  }

  /** As when its memory is short. */
  forgetResets(): void {
    this.write(makeEvictTombstonesCommand(Infinity, 'own', () => false))
  }

  /** Also what the other one has removed: a dot may be covered here before its removal is applied. */
  hasAllOf(other: Site): boolean {
    const isGone = (item: Item): boolean =>
      other.replica.context.covers(item.actor, item.counter) &&
      other.replica.held(item.actor, item.counter) === undefined
    const items = [...this.replica.fromDot('', 0)]
    return this.replica.context.includes(other.replica.context) && !items.some(isGone)
  }

  names(): string[] {
    return [...new Set(Array.from(this.replica.fromKey(''), ({ key }) => key))]
  }

  purge(): void {
    if (this.skew !== 0) return
    const { now } = this
    this.change((change) => {
      for (const item of this.replica.fromDot('', 0)) {
        if (item.expiry !== 0 && item.expiry + GRACE < now) change.removeAndCacheItem(item)
      }
    })
  }

  tidy(sites: readonly Site[]): void {
    this.write(makeSweepTombstonesCommand((peer) => sites.every((site) => site.peer !== peer)))
    this.write((txn) => {
      for (const name of this.names()) compactInternalKey(txn, name)
    })
  }

  /** What a reader sees at a place: the number, or, for a member, that it exists. */
  value(place: Place): string | undefined {
    const subkey = readMergedValue(
      createCommittedView(this.replica),
      place.key,
      nameOf(place),
      this.wall,
    )
    if (subkey === undefined) return undefined
    if (place === SCORE) return String(mergeScores(subkey))
    if (subkey.number !== undefined) return String(subkey.number)
    return Buffer.from(subkey.register?.value() ?? []).toString()
  }

  state(): string {
    const items = Array.from(
      this.replica.fromKey(''),
      (item) => `${item.key}=${dotToLookupKey(item)}`,
    )
    return items.sort().join(';')
  }
}

/** Each replica needs its own items, because it releases the memory of an item that it removes. */
export function copyOf(item: Item): Item {
  return decodeItem(item.envelope.slice(), quickHash)!
}
