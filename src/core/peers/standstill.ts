/**
 * A full replica and its peer differ for as long as it is full. Once a pull and a search have found
 * nothing to repair, the two only compare digests until one of them changes (R19).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Digest } from '../anti-entropy/digest.ts'
import type { Replica } from '../map/replica.ts'

/** The backoff after a search that has left something open. */
const RETRY_MS_MIN = 60_000
const RETRY_MS_MAX = 60 * 60_000

/**
 * - `none`: no side is full, or this one has room again.
 * - `moving`: a side has changed since the last comparison.
 * - `due`: none has, and a search must show that no removal is missing.
 * - `reached`: a search has shown that.
 */
export type StandstillPhase = 'none' | 'moving' | 'due' | 'reached'

export class Standstill {
  phase: StandstillPhase = 'none'
  /** Names the two replicas at the last comparison, without what changes by expiry alone. */
  #states: string | undefined
  #searchAt = -Infinity
  #retryMs = RETRY_MS_MIN

  compared(theirs: Digest, { memory, context, bytes }: Replica, mono: number): void {
    const isFull = memory.leavesOut ? !memory.hasRoomForSkipped(bytes) : theirs.isFull === true
    const states = isFull
      ? [theirs.contextHash, theirs.settled, theirs.complete, context.dots, memory.leavesOut].join()
      : undefined
    if (isFull && states === this.#states) {
      this.phase = mono < this.#searchAt ? 'reached' : 'due'
      return
    }
    this.phase = isFull ? 'moving' : 'none'
    this.#states = states
    this.#searchAt = -Infinity
    this.#retryMs = RETRY_MS_MIN
  }

  /** The search after the last comparison has changed nothing. */
  searched(isConclusive: boolean, mono: number): void {
    this.#searchAt = isConclusive ? Infinity : mono + this.#retryMs
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX)
  }
}
