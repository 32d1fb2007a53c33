/**
 * Writes that wait for memory (E11). They wait for a round. If that frees too little, this daemon evicts.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { toBinary } from '../../dots/bytes.ts'
import type { CoreEffect } from '../../events.ts'
import type { Command } from '../../data-types/write/transaction.ts'
import type { Replica } from '../../map/replica.ts'
import type { Now } from '../../now.ts'
import type { EngineOptions } from '../../settings.ts'
import { deleting } from './deleting.ts'
import { generationsToEvict } from './eviction.ts'
import type { Mark } from './mark.ts'
import { RELIEF_SHARE } from './verdict.ts'

/** How long writes wait for a round. */
const WRITES_WAIT_MS = 5_000
/** After an attempt that has freed nothing, writes are refused at once for `expiry.purgeInterval`, and at least for this long. */
const FUTILE_MS_MIN = 2_000
/** Members that one line of the log names. */
const NAMED_MAX = 20

export interface ReliefHost {
  options: EngineOptions
  replica: Replica
  now(): Now
  emit(effect: CoreEffect): void
  count(name: string, by: number): void
  /** `done` gets undefined if the command was refused. */
  write(command: Command<number>, done: (count: number | undefined) => void): void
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
  /** Monotonic times: until when the writes wait, if any do; and before which none is made to wait. */
  #waitsUntil: number | undefined
  #futileUntil = -Infinity
  #isEvicting = false

  constructor(host: ReliefHost, mark: Mark) {
    this.#host = host
    this.#mark = mark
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
    if (replica.bytes + bytes <= replica.memory.capacity || mono < this.#futileUntil) return false
    if (replica.generations.garbage(wall).items === 0) return false
    this.#waitsUntil ??= mono + WRITES_WAIT_MS
    return true
  }

  /** The wait for a round is over. Evicts if that is still needed, and lets the writes go on. `freed`: items, by that round. */
  finish(reach: Reach, freed: number): void {
    if (this.#isEvicting) return
    const { replica } = this.#host
    const { capacity, leavesOut } = replica.memory
    const wanted = replica.bytes + this.#host.queuedBytes()
    const isStarved = this.isWaiting ? wanted > capacity : leavesOut
    if (!isStarved) return this.#release(false)
    this.#isEvicting = true
    this.#evictGenerations(reach, wanted - (1 - RELIEF_SHARE) * capacity, (count) => {
      this.#isEvicting = false
      this.#release(freed + count === 0)
    })
  }

  #evictGenerations(reach: Reach, bytes: number, done: (count: number) => void): void {
    const { replica, options } = this.#host
    if (reach === 'none') return done(0)
    const creator = reach === 'own' ? toBinary(options.peerHash) : undefined
    const evicted = generationsToEvict(replica, this.#host.now().wall, bytes, creator)
    if (evicted.length === 0) return done(0)
    const keys = evicted.filter(({ values }) => values > 0).length
    const absent = replica.memory.waitsFor()
    this.#mark.cover(evicted)
    this.#host.write(deleting(evicted, replica.generations.version), (count = 0) => {
      if (keys > 0 && count > 0) this.#report(keys, absent)
      done(count)
    })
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
    const { purgeInterval } = this.#host.options.settings.expiry
    if (isFutile) this.#futileUntil = this.#host.now().mono + Math.max(purgeInterval, FUTILE_MS_MIN)
    this.#host.release()
  }
}
