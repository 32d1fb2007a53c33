/**
 * Tracks which keys created by this daemon cannot have reached the absent members
 * (E7 collection-fence).
 *
 * The participants of a GC round form an isolated group, which lasts until one of them connects to
 * a daemon outside the group. No outsider can know a key that was created in isolation. So no
 * outsider can have extended that key's TTL, and the group can collect the key by itself.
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
  /** This daemon's latest dot when the group was formed. Later writes were made in isolation. */
  #last: Dot | undefined
  #holds = true
  /** Monotonic time when each peer was last linked; Infinity while it is linked. */
  readonly #linkedAt = new Map<string, number>()
  /**
   * When any peer that was evicted from `#linkedAt` was last linked. It stands in for those peers,
   * which all count as outsiders.
   */
  #othersAt = -Infinity

  /** Initially this daemon is an isolated group by itself, since it has no links yet. */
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
   * Forms a new isolated group from the participants of a GC round. The participants do this at
   * different times, but all after `roundArrivedAt`, when the round reached this daemon. So if this
   * daemon has been linked to an outsider since then, the group does not count as isolated.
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
   * Describes this daemon's isolated group for its report in a GC round; all fields are empty if
   * the isolation has ended. Dots of `actor` above the counter `head` were created in isolation.
   * `head` is 0 if the actor started after the group was formed.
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
