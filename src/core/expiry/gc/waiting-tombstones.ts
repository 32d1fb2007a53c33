/**
 * A tombstone for the increments of another daemon does not expire, because that daemon may be away
 * (K26 tombstone-waits). This module ends the wait: the daemon that counted confirms its tombstones,
 * and one member deletes those of daemons that have left.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { Now } from '../../base/now.ts'
import type { EngineContext } from '../../context/engine-context.ts'
import {
  isWaitingTombstone,
  peersOfItem,
  WAITING_TOMBSTONES_FROM,
} from '../../data-types/counter/item-state.ts'
import {
  makeConfirmTombstonesCommand,
  makeSweepTombstonesCommand,
} from '../../data-types/counter/tombstone-commands.ts'
import { hasOnlyCounterShardsOf } from '../../data-types/keys/subkey-items.ts'
import { toBinaryString } from '../../dots/bytes.ts'
import { rangeBoundAtTime } from '../../items/range-bound.ts'
import type { Change } from '../../map/change.ts'
import type { LocalWrites } from '../../writes/local-writes.ts'
import type { GcMembers } from './gc-members.ts'
import { turnDelayMs } from './turns.ts'

/** A counter that is reset again and again then costs one confirmation in this time. */
const CONFIRM_DELAY_MS = 1_000
/** With more keys than this to confirm, a sweep finds them. */
const QUEUE_KEYS_MAX = 10_000
const SWEEP_INTERVAL_MS = 10 * 60_000

export class WaitingTombstones {
  readonly #engine: EngineContext
  readonly #writes: LocalWrites
  readonly #members: GcMembers
  readonly #queue = new Set<string>()
  /** Monotonic times. */
  #confirmAt = Infinity
  #sweepAt: number

  constructor(engine: EngineContext, writes: LocalWrites, members: GcMembers) {
    this.#engine = engine
    this.#writes = writes
    this.#members = members
    this.#sweepAt = engine.now().mono + CONFIRM_DELAY_MS
  }

  /** The absent member, if any, for which the oldest tombstone waits. */
  holdingUpOldest(): ReturnType<GcMembers['absent']> {
    const { replica, options } = this.#engine
    const [oldest] = replica.fromBound(rangeBoundAtTime(1, WAITING_TOMBSTONES_FROM))
    if (oldest === undefined || options.peerHashOf === undefined) return []
    const [owner] = peersOfItem(oldest)
    const hashOf = (peer: string): string => toBinaryString(options.peerHashOf!(peer))
    return this.#members.absent().filter(({ record }) => hashOf(record.peer) === owner)
  }

  nextWakeupAt(): number {
    const hasAny = this.#engine.replica.waitingTombstones.items > 0
    return hasAny ? Math.min(this.#confirmAt, this.#sweepAt) : Infinity
  }

  onCommitted(change: Change, { mono }: Now): void {
    if (this.#engine.replica.waitingTombstones.items === 0) return
    const dueAt = mono + CONFIRM_DELAY_MS
    for (const item of change.added) {
      if (!isWaitingTombstone(item) || !hasOnlyCounterShardsOf(item, this.#engine.peerHash))
        continue
      this.#confirmAt = Math.min(this.#confirmAt, dueAt)
      if (this.#queue.size < QUEUE_KEYS_MAX) this.#queue.add(item.key)
      else this.#sweepAt = Math.min(this.#sweepAt, dueAt)
    }
  }

  afterEvents({ mono }: Now): void {
    if (mono < this.nextWakeupAt()) return
    const keys = [...this.#queue]
    this.#queue.clear()
    this.#confirmAt = Infinity
    if (mono < this.#sweepAt)
      return this.#writes.submitMaintenanceWrite(makeConfirmTombstonesCommand(keys))
    this.#sweepAt = mono + SWEEP_INTERVAL_MS
    const isSenior = turnDelayMs(this.#engine.options.members, 1) === 0
    const hasLeft = isSenior ? this.#members.createHasLeftTest() : () => false
    this.#writes.submitMaintenanceWrite(makeSweepTombstonesCommand(hasLeft))
  }
}
