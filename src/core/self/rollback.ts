/**
 * Detects a rolled-back store: the disk was reverted, or a backup or a copy replaced it. The store is intact, so
 * nothing inside shows it. But no mutation is sent before it is durable here (R6). So if a peer has a mutation of an
 * earlier run of this daemon that is missing here, this store had it once. Peers send back what they have. What no peer had
 * received is lost, so operators must be warned.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import { toBinary } from '../dots/bytes.ts'
import * as intervals from '../dots/intervals.ts'
import type { ContextPart } from '../dots/context.ts'

export interface RolledBack {
  /** Wall clock, milliseconds. */
  at: number
  /** How many own mutations were missing when it was noticed. */
  dots: number
}

export class RollbackDetector {
  readonly #ownHalf: string
  #found: RolledBack | undefined

  constructor(peerHash: Uint8Array) {
    this.#ownHalf = toBinary(peerHash)
  }

  get found(): RolledBack | undefined {
    return this.#found
  }

  /** Checks what a peer has and this replica lacks. True the first time that this shows an old copy. */
  detect(lacked: ContextPart, writing: ActorId | undefined, wall: number): boolean {
    if (this.#found !== undefined) return false
    let dots = 0
    for (const [actor, seen] of lacked) {
      if (actor.endsWith(this.#ownHalf) && actor !== writing) dots += intervals.count(seen)
    }
    if (dots > 0) this.#found = { at: wall, dots }
    return dots > 0
  }
}
