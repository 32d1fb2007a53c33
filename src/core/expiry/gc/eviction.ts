/**
 * Frees memory at the memory limit (E11 collect-then-evict). Local writes wait for a round of
 * garbage collection. If that frees too little, the daemon evicts expired keys without asking the
 * other members. It also evicts when values from peers do not fit, so that a hub without local
 * writes does not stay full.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Command } from '../../data-types/write/transaction.ts'
import { toBinary } from '../../dots/bytes.ts'
import { peerHashOfActor } from '../../dots/dot.ts'
import { estimateItemBytes } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { boundAt } from '../../map/replica.ts'
import type { Replica } from '../../map/replica.ts'
import type { ClockMonitor } from '../../self/clock.ts'
import type { EngineOptions } from '../../settings.ts'
import type { Generation } from '../generation-index.ts'
import { generationCreatorDot } from '../generation.ts'
import { deleteGenerationsCommand, deleteItemsCommand } from './deleting.ts'
import type { HighWaterMark } from './mark.ts'
import { TombstoneLimit } from './tombstone-limit.ts'
import type { TombstoneLimitHost } from './tombstone-limit.ts'
import { FREED_SHARE, findGarbage } from './verdict.ts'

/** How long writes that do not fit wait for garbage collection, before eviction starts. */
const WRITES_WAIT_MS = 5_000
/**
 * Minimum backoff after an eviction that freed nothing; `expiry.purgeInterval` applies if longer.
 * During the backoff, writes that do not fit are rejected at once.
 */
const BACKOFF_MS_MIN = 2_000
/** The maximum number of members that one log line lists. */
const NAMED_MAX = 20

export interface EvictorHost extends TombstoneLimitHost {
  options: EngineOptions
  clock: ClockMonitor
  /** Resumes the writes that waited for memory. */
  release(): void
  /** The total size of the queued local writes. */
  queuedBytes(): number
}

interface Host extends EvictorHost {
  /**
   * Whether evictions must stay revocable, because no peer has confirmed the local clock by which
   * the items have expired (E19 tentative-removal).
   */
  isTentative(): boolean
}

/** Whose expired keys may be evicted: nobody's, those that this daemon created, or everyone's. */
export type EvictionScope = 'none' | 'own' | 'all'

export class Evictor {
  readonly #host: Host
  readonly #mark: HighWaterMark
  readonly tombstones: TombstoneLimit
  /** The monotonic deadline of the writes that wait for memory; undefined if there are none. */
  #waitsUntil: number | undefined
  /** Monotonic time until which writes are rejected without waiting. */
  #backoffUntil = -Infinity
  /** Monotonic time before which `makeRoomForPeerItems` does not try again. */
  #retryForPeersAt = -Infinity
  #isEvicting = false

  constructor(host: Host, mark: HighWaterMark) {
    this.#host = host
    this.#mark = mark
    this.tombstones = new TombstoneLimit(host)
  }

  get hasWaitingWrites(): boolean {
    return this.#waitsUntil !== undefined
  }

  nextWakeupAt(): number {
    return this.#isEvicting ? Infinity : (this.#waitsUntil ?? Infinity)
  }

  /**
   * Whether a write of this size should wait, because it does not fit and there may be garbage to
   * free.
   */
  shouldDelayWrite(bytes: number): boolean {
    const { replica } = this.#host
    const { mono, wall } = this.#host.now()
    if (!this.#lacksRoom(bytes) || mono < this.#backoffUntil) return false
    const hasFixed =
      replica.hasFixed && replica.rank(boundAt(1, wall + 1)) > replica.rank(boundAt(1, 0))
    if (!hasFixed && replica.tombstones.items + replica.generations.garbage(wall).items === 0)
      return false
    this.#waitsUntil ??= mono + WRITES_WAIT_MS
    return true
  }

  /**
   * Makes room for values from peers that were skipped for lack of memory. Evicts only counter
   * tombstones, and expired strings whose TTL cannot be extended.
   */
  makeRoomForPeerItems(scope: EvictionScope): void {
    if (this.#host.now().mono < this.#retryForPeersAt) return
    this.evictAndResume(scope, { deleted: 0, mayEvictGenerations: false })
  }

  /**
   * Evicts if memory is still short, and then resumes the writes that waited for garbage
   * collection.
   */
  evictAndResume(
    scope: EvictionScope,
    { deleted, mayEvictGenerations } = { deleted: 0, mayEvictGenerations: true },
  ): void {
    if (this.#isEvicting) return
    if (!this.#needsMemory()) return this.#resumeWrites(false)
    this.#isEvicting = true
    const stages = scope === 'none' ? [] : [this.#evictFixedTtlItems.bind(this)]
    if (mayEvictGenerations) stages.push(this.#evictGenerations.bind(this))
    stages.push(
      (_, done) => this.tombstones.evictTombstones(this.#bytesToFree(), 'own', done),
      this.#evictAnyTombstones.bind(this),
    )
    const next = (count: number): void => {
      const stage = this.#needsMemory() ? stages.shift() : undefined
      if (stage !== undefined) return stage(scope, (more) => next(count + more))
      this.#isEvicting = false
      this.#resumeWrites(count === 0)
    }
    next(deleted)
  }

  /**
   * Whether more memory must be freed: for the waiting local writes if there are any, and otherwise
   * for values from peers that are being skipped.
   */
  #needsMemory(): boolean {
    if (this.hasWaitingWrites) return this.#lacksRoom(this.#host.queuedBytes())
    return this.#host.replica.memory.isSkippingItems && this.#bytesToFree() > 0
  }

  /**
   * Whether a write request would exceed the memory limit. The request's size is too low an
   * estimate if it has many small elements. So the memory that the last rejected write needed is a
   * lower bound, up to a cap.
   */
  #lacksRoom(requestBytes: number): boolean {
    const { bytes, memory } = this.#host.replica
    const reserve = Math.min(memory.refusedBytes, (FREED_SHARE / 2) * memory.capacity)
    return bytes + Math.max(requestBytes, reserve) > memory.capacity
  }

  #bytesToFree(): number {
    const { bytes, memory } = this.#host.replica
    return bytes + this.#host.queuedBytes() - (1 - FREED_SHARE) * memory.capacity
  }

  #creatorFilterFor(scope: EvictionScope): string | undefined {
    return scope === 'own' ? toBinary(this.#host.options.peerHash) : undefined
  }

  /**
   * Evicts expired strings with a fixed (non-extendable) TTL. If the clock is trusted, they would
   * soon be deleted anyway, so the eviction is not logged.
   */
  #evictFixedTtlItems(scope: EvictionScope, done: (count: number) => void): void {
    const now = this.#host.now()
    const { doubt } = this.#host.clock.state(now)
    const creator = doubt ? this.#creatorFilterFor(scope) : undefined
    const items = selectFixedTtlToEvict(this.#host.replica, now.wall, this.#bytesToFree(), creator)
    if (items.length === 0) return done(0)
    this.#evict(deleteItemsCommand(items), items.at(-1)!.expiry, (count = 0) => {
      if (doubt && count > 0) this.#logEviction(count, [])
      done(count)
    })
  }

  #evictGenerations(scope: EvictionScope, done: (count: number) => void): void {
    const { replica } = this.#host
    if (scope === 'none') return done(0)
    const evicted = selectGenerationsToEvict(
      replica,
      this.#host.now().wall,
      this.#bytesToFree(),
      this.#creatorFilterFor(scope),
    )
    if (evicted.length === 0) return done(0)
    const keys = evicted.filter(({ values }) => values > 0).length
    const absent = replica.memory.waitsFor()
    this.#mark.raiseToCover(evicted)
    const latest = evicted.reduce((ms, { deadline }) => Math.max(ms, deadline), 0)
    // The latest deadline can be in the future: the record that EXPIRE wrote is garbage as soon as
    // the key's values are gone.
    const expiredBy = Math.min(latest, this.#host.now().wall)
    this.#evict(
      deleteGenerationsCommand(evicted, replica.generations.version),
      expiredBy,
      (count = 0) => {
        if (keys > 0 && count > 0) this.#logEviction(keys, absent)
        done(count)
      },
    )
  }

  /**
   * Submits an eviction command. If no peer has confirmed the local clock, the commit records
   * `expiredBy`, the wall-clock time by which all its items had expired. The eviction can then be
   * revoked if a peer's clock has not reached that time.
   */
  #evict(deletes: Command<number>, expiredBy: number, done: (count?: number) => void): void {
    const isTentative = this.#host.isTentative()
    this.#host.write((txn) => {
      if (isTentative) txn.tentativeExpiry = expiredBy
      return deletes(txn)
    }, done)
  }

  /**
   * The last resort: also evicts the tombstones that cancel other daemons' counter increments. Does
   * nothing if tombstones take only a small part of the memory (K18 tombstone-limit).
   */
  #evictAnyTombstones(_scope: EvictionScope, done: (count: number) => void): void {
    const { tombstones, memory } = this.#host.replica
    if (tombstones.bytes < FREED_SHARE * memory.capacity) return done(0)
    this.tombstones.evictTombstones(this.#bytesToFree(), 'all', done)
  }

  #logEviction(count: number, absent: readonly string[]): void {
    this.#host.count('expiredEvicted', count)
    this.#host.emit({
      type: 'log',
      level: 'warn',
      message:
        'memory is full, so expired keys were deleted without the absent members. If one of them has extended a TTL, it logs EXTENSION_LOST',
      fields: { code: 'EXPIRED_EVICTED', count, absent: absent.slice(0, NAMED_MAX) },
    })
  }

  #resumeWrites(hasFreedNothing: boolean): void {
    const { purgeInterval } = this.#host.options.settings.expiry
    const retryAt = this.#host.now().mono + Math.max(purgeInterval, BACKOFF_MS_MIN)
    if (hasFreedNothing && this.#needsMemory()) this.#retryForPeersAt = retryAt
    if (this.#waitsUntil === undefined) return
    this.#waitsUntil = undefined
    if (hasFreedNothing) this.#backoffUntil = retryAt
    this.#host.release()
  }
}

/**
 * Selects about `bytes` of expired key generations (lifetimes of keys), or all if there are fewer.
 * The most recently written go first: an unreachable member is least likely to have seen them and
 * extended their TTL. `creator` restricts the selection to the keys that one daemon created.
 */
function selectGenerationsToEvict(
  replica: Replica,
  wall: number,
  bytes: number,
  creator: string | undefined,
): Generation[] {
  const garbage = Array.from(findGarbage(replica, wall), ({ generation }) => generation)
    .filter(
      ({ id }) =>
        creator === undefined || peerHashOfActor(generationCreatorDot(id).actor) === creator,
    )
    .map((generation) => ({ generation, writtenAt: replica.generations.writtenAt(generation) }))
    .sort((a, b) => b.writtenAt - a.writtenAt)
    .map(({ generation }) => generation)
  let count = 0
  for (let left = bytes; left > 0 && count < garbage.length; count++) left -= garbage[count]!.bytes
  return garbage.slice(0, count)
}

/**
 * Selects about `bytes` of strings whose fixed TTL has expired. A fixed TTL cannot be extended, so
 * the oldest go first (E18 fixed-ttl).
 */
function selectFixedTtlToEvict(
  replica: Replica,
  wall: number,
  bytes: number,
  creator: string | undefined,
): Item[] {
  const items: Item[] = []
  let left = bytes
  for (const item of replica.hasFixed ? replica.fromBound(boundAt(1, 0)) : []) {
    if (left <= 0 || item.expiry > wall) break
    if (!item.isFixed || (creator !== undefined && peerHashOfActor(item.actor) !== creator))
      continue
    items.push(item)
    left -= estimateItemBytes(item)
  }
  return items
}
