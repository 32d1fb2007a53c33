/**
 * Tracks which keys created by this daemon cannot have reached the absent members
 * (E7 collection-fence).
 *
 * A fence is the set of participants of a garbage collection round. It is intact until one of them
 * connects to a daemon outside the set. No outsider can know a key created inside an intact fence,
 * so collecting that key needs no confirmation from outside.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { fromBinary } from '../../dots/bytes.ts'
import type { Dot } from '../../dots/dot.ts'
import { MEMBERS_MAX } from '../../members/record.ts'
import type { Participant } from '../../wire/messages.ts'

const NONE = new Uint8Array(0)

export class Fence {
  #round: string
  #members: ReadonlySet<string>
  /** This daemon's latest dot when the fence was set. */
  #last: Dot | undefined
  #holds = true
  /** Monotonic time when each peer was last linked; Infinity while it is linked. */
  readonly #linkedAt = new Map<string, number>()
  /** The latest time among the entries that were evicted from `#linkedAt`. */
  #othersAt = -Infinity

  /** Initially the fence contains only this daemon, since it has no links yet. */
  constructor(self: string, round: string) {
    this.#round = round
    this.#members = new Set([self])
  }

  onLinkUp(peer: string): void {
    this.#linkedAt.delete(peer)
    this.#linkedAt.set(peer, Infinity)
    if (!this.#members.has(peer)) this.#holds = false
  }

  onLinkDown(peer: string, mono: number): void {
    this.#linkedAt.set(peer, mono)
    for (const [old, at] of this.#linkedAt) {
      if (this.#linkedAt.size <= MEMBERS_MAX) break
      if (at === Infinity) continue
      this.#othersAt = Math.max(this.#othersAt, at)
      this.#linkedAt.delete(old)
    }
  }

  /**
   * Starts a new fence: the set `members`, which is intact until one of them connects to an
   * outsider. It is broken at once if this daemon was connected to an outsider at or after `since`.
   * `since` is when the round reached this daemon, before any participant set the fence.
   */
  set(round: string, members: readonly string[], since: number, last: Dot | undefined): void {
    this.#round = round
    this.#members = new Set(members)
    this.#last = last
    const isOutside = ([peer, at]: [string, number]): boolean =>
      at >= since && !this.#members.has(peer)
    this.#holds = this.#othersAt < since && ![...this.#linkedAt].some(isOutside)
  }

  /**
   * Returns the fence's state for this daemon's report in a collection round. Dots of `actor` above
   * `head` were created after the fence was set; `head` is 0 if the actor started later.
   */
  report(actor: string | undefined): Pick<Participant, 'fence' | 'fenceSize' | 'actor' | 'head'> {
    if (!this.#holds) return { fence: NONE, fenceSize: 0, actor: NONE, head: 0 }
    return {
      fence: fromBinary(this.#round),
      fenceSize: this.#members.size,
      actor: fromBinary(actor ?? ''),
      head: this.#last?.actor === actor ? (this.#last?.counter ?? 0) : 0,
    }
  }
}
