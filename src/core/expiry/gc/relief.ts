/**
 * Frees memory on a full daemon (E11). Local writes wait for a round. If that frees too little, this daemon evicts. It also
 * evicts while it skips values of peers, so that a hub without writes of its own does not stay full.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { toBinary } from '../../dots/bytes.ts'
import { boundAt } from '../../map/replica.ts'
import type { ClockMonitor } from '../../self/clock.ts'
import type { EngineOptions } from '../../settings.ts'
import { deleting, deletingItems } from './deleting.ts'
import { fixedToEvict, generationsToEvict } from './eviction.ts'
import type { Mark } from './mark.ts'
import { TombstoneLimit } from './tombstone-limit.ts'
import type { TombstoneLimitHost } from './tombstone-limit.ts'
import { RELIEF_SHARE } from './verdict.ts'

/** How long writes wait for a round. */
const WRITES_WAIT_MS = 5_000
/** After an attempt that has freed nothing, writes are refused at once for `expiry.purgeInterval`, and at least for this long. */
const FUTILE_MS_MIN = 2_000
/** Members that one line of the log names. */
const NAMED_MAX = 20

export interface ReliefHost extends TombstoneLimitHost {
  options: EngineOptions
  clock: ClockMonitor
  /** Writes that waited for memory may resume. */
  release(): void
  /** Of the local writes that wait. */
  queuedBytes(): number
}

/** Whose expired generations may be evicted. */
export type Reach = 'none' | 'own' | 'all'

export class Relief {
  readonly #host: ReliefHost
  readonly #mark: Mark
  readonly tombstones: TombstoneLimit
  /** Monotonic times: until when the writes wait, if any do; and before which none is made to wait. */
  #waitsUntil: number | undefined
  #futileUntil = -Infinity
  /** Monotonic time before which `evictForPeers` does not try again. */
  #retryForPeersAt = -Infinity
  #isEvicting = false

  constructor(host: ReliefHost, mark: Mark) {
    this.#host = host
    this.#mark = mark
    this.tombstones = new TombstoneLimit(host)
  }

  get isWaiting(): boolean {
    return this.#waitsUntil !== undefined
  }

  deadline(): number {
    return this.#isEvicting ? Infinity : (this.#waitsUntil ?? Infinity)
  }

  /** Whether a write of this size should wait, because it would be refused and there may be garbage to free. */
  holds(bytes: number): boolean {
    const { replica } = this.#host
    const { mono, wall } = this.#host.now()
    if (!this.#lacksRoom(bytes) || mono < this.#futileUntil) return false
    const hasFixed =
      replica.hasFixed && replica.rank(boundAt(1, wall + 1)) > replica.rank(boundAt(1, 0))
    if (!hasFixed && replica.tombstones.items + replica.generations.garbage(wall).items === 0)
      return false
    this.#waitsUntil ??= mono + WRITES_WAIT_MS
    return true
  }

  /** Evicts if values of peers are skipped, and no round is due whose end would do so. */
  evictForPeers(reach: Reach): void {
    const { mono } = this.#host.now()
    if (mono < this.#retryForPeersAt || !this.#isStarved()) return
    this.#retryForPeersAt = mono + this.#futileMs()
    this.finish(reach, { deleted: 0, mayEvictGenerations: false })
  }

  /** The wait for a round is over. Evicts if that is still needed, and lets the writes go on. */
  finish(
    reach: Reach,
    { deleted, mayEvictGenerations } = { deleted: 0, mayEvictGenerations: true },
  ): void {
    if (this.#isEvicting) return
    if (!this.#isStarved()) return this.#release(false)
    this.#isEvicting = true
    const stages = [this.#evictFixed.bind(this)]
    if (mayEvictGenerations) stages.push(this.#evictGenerations.bind(this))
    stages.push(
      (_, done) => this.tombstones.forget(this.#excess(), 'own', done),
      this.#evictResets.bind(this),
    )
    const next = (count: number): void => {
      const stage = this.#isStarved() ? stages.shift() : undefined
      if (stage !== undefined) return stage(reach, (more) => next(count + more))
      this.#isEvicting = false
      this.#release(count === 0)
    }
    next(deleted)
  }

  /** Whether the writes that wait would be refused; without any, whether values of peers are skipped. */
  #isStarved(): boolean {
    if (this.isWaiting) return this.#lacksRoom(this.#host.queuedBytes())
    return this.#host.replica.memory.leavesOut && this.#excess() > 0
  }

  /** A request of many small parts takes more memory than its size says. The latest refusal shows how much. */
  #lacksRoom(requestBytes: number): boolean {
    const { bytes, memory } = this.#host.replica
    const reserve = Math.min(memory.refusedBytes, (RELIEF_SHARE / 2) * memory.capacity)
    return bytes + Math.max(requestBytes, reserve) > memory.capacity
  }

  /** Bytes to free. */
  #excess(): number {
    const { bytes, memory } = this.#host.replica
    return bytes + this.#host.queuedBytes() - (1 - RELIEF_SHARE) * memory.capacity
  }

  #creatorFor(reach: Reach): string | undefined {
    return reach === 'own' ? toBinary(this.#host.options.peerHash) : undefined
  }

  /** By a clock that is trusted, these are only deleted a little early. */
  #evictFixed(reach: Reach, done: (count: number) => void): void {
    const now = this.#host.now()
    const { doubt } = this.#host.clock.state(now)
    if (doubt && reach === 'none') return done(0)
    const creator = doubt ? this.#creatorFor(reach) : undefined
    const items = fixedToEvict(this.#host.replica, now.wall, this.#excess(), creator)
    if (items.length === 0) return done(0)
    this.#host.write(deletingItems(items), (count = 0) => {
      if (doubt && count > 0) this.#report(count, [])
      done(count)
    })
  }

  #evictGenerations(reach: Reach, done: (count: number) => void): void {
    const { replica } = this.#host
    if (reach === 'none') return done(0)
    const evicted = generationsToEvict(
      replica,
      this.#host.now().wall,
      this.#excess(),
      this.#creatorFor(reach),
    )
    if (evicted.length === 0) return done(0)
    const keys = evicted.filter(({ values }) => values > 0).length
    const absent = replica.memory.waitsFor()
    this.#mark.cover(evicted)
    this.#host.write(deleting(evicted, replica.generations.version), (count = 0) => {
      if (keys > 0 && count > 0) this.#report(keys, absent)
      done(count)
    })
  }

  /** The last resort, and only if it helps (K18). */
  #evictResets(_reach: Reach, done: (count: number) => void): void {
    const { tombstones, memory } = this.#host.replica
    if (tombstones.bytes < RELIEF_SHARE * memory.capacity) return done(0)
    this.tombstones.forget(this.#excess(), 'all', done)
  }

  #report(count: number, absent: readonly string[]): void {
    this.#host.count('expiredEvicted', count)
    this.#host.emit({
      type: 'log',
      level: 'warn',
      message:
        'memory is full, so expired keys were deleted without the absent members. If one of them has extended a TTL, it logs EXTENSION_LOST',
      fields: { code: 'EXPIRED_EVICTED', count, absent: absent.slice(0, NAMED_MAX) },
    })
  }

  #release(isFutile: boolean): void {
    if (this.#waitsUntil === undefined) return
    this.#waitsUntil = undefined
    if (isFutile) this.#futileUntil = this.#host.now().mono + this.#futileMs()
    this.#host.release()
  }

  #futileMs(): number {
    return Math.max(this.#host.options.settings.expiry.purgeInterval, FUTILE_MS_MIN)
  }
}
