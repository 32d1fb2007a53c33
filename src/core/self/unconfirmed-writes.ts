/**
 * Counts the changes of this daemon that no member is known to have. Only a comparison confirms them, so the count is an
 * upper bound. The number of confirmed ones is stored with the watermarks, by the next commit.
 */
import type { ActorId } from '../dots/bytes.ts'
import { countDots } from '../dots/context.ts'
import type { DotsByActor } from '../dots/context.ts'
import { peerHashOfActor } from '../dots/dot.ts'
import * as intervals from '../dots/intervals.ts'
import type { Replica } from '../map/replica.ts'

export class UnconfirmedWrites {
  readonly #replica: Replica
  /** The actors of this daemon, one for each run that has written. */
  readonly #runs = new Set<ActorId>()

  constructor(replica: Replica, peerHash: string) {
    this.#replica = replica
    for (const [actor] of replica.context)
      if (peerHashOfActor(actor) === peerHash) this.#runs.add(actor)
  }

  onCommitted(): void {
    const { lastRun } = this.#replica.watermarks.state
    if (lastRun !== undefined) this.#runs.add(lastRun)
  }

  /** All changes that this daemon has made. */
  get written(): number {
    let dots = 0
    for (const run of this.#runs) dots += intervals.count(this.#replica.context.get(run))
    return dots
  }

  get count(): number {
    return Math.max(0, this.written - this.#replica.watermarks.confirmedWrites)
  }

  /**
   * Records that a member has the first `written` changes, except `lacked`.
   * @param isOnlyPeer if true, the count may rise again, as after that member was restored from a backup
   */
  confirm(written: number, lacked: DotsByActor, isOnlyPeer: boolean): void {
    const { watermarks } = this.#replica
    const own = new Map([...lacked].filter(([actor]) => this.#runs.has(actor)))
    const known = isOnlyPeer ? 0 : watermarks.confirmedWrites
    watermarks.confirmedWrites = Math.max(known, written - countDots(own))
  }
}
