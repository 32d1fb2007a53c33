/**
 * Detects a rolled-back store: the disk was reverted, or the store was replaced by a backup or a
 * copy. Such a store is intact, so no local check can detect it. But no mutation is sent before it
 * is durable here (R6 durable-before-visible). So if a peer has a mutation from an earlier run of
 * this daemon that is missing here, the store has lost it. Peers send back what they have, but
 * changes that no peer had received are lost, so operators must be warned.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import { toBinaryString } from '../dots/bytes.ts'
import * as intervals from '../dots/intervals.ts'
import type { DotsByActor } from '../dots/context.ts'

export interface DetectedRollback {
  /** When the rollback was detected, in wall-clock milliseconds. */
  at: number
  /** How many of this daemon's mutations were missing at that time. */
  dots: number
}

export class RollbackDetector {
  readonly #peerHash: string
  readonly #lostRuns: Set<ActorId>
  readonly #wasEmptied: boolean
  #rollback: DetectedRollback | undefined

  /**
   * @param lostRuns gets the actors of which writes are missing
   * @param wasEmptied whether the daemon has dropped its earlier writes on purpose
   */
  constructor(peerHash: Uint8Array, lostRuns = new Set<ActorId>(), wasEmptied = false) {
    this.#wasEmptied = wasEmptied
    this.#lostRuns = lostRuns
    this.#peerHash = toBinaryString(peerHash)
  }

  get detectedRollback(): DetectedRollback | undefined {
    return this.#rollback
  }

  /**
   * Detects that the store was reverted to an earlier state. `missingDots` are dots that a peer has
   * and this replica lacks. They prove a rollback if an earlier run of this daemon wrote any of
   * them. Returns true only for the first detection.
   */
  detect(missingDots: DotsByActor, currentActor: ActorId | undefined, wall: number): boolean {
    const dots = this.noteLostRuns(missingDots, currentActor)
    if (dots === 0 || this.#wasEmptied || this.#rollback !== undefined) return false
    this.#rollback = { at: wall, dots }
    return true
  }

  /** Records the earlier runs of this daemon that have dots in `missingDots`, and counts those dots. */
  noteLostRuns(missingDots: DotsByActor, currentActor: ActorId | undefined): number {
    let dots = 0
    for (const [actor, seen] of missingDots) {
      if (!actor.endsWith(this.#peerHash) || actor === currentActor || seen.length === 0) continue
      this.#lostRuns.add(actor)
      dots += intervals.count(seen)
    }
    return dots
  }
}
