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

const NO_BYTES = new Uint8Array(0)

export class IsolatedGroup {
  #roundId: string
  #members: ReadonlySet<string>
  /** This daemon's latest dot when the group was formed. Later writes were made in isolation. */
  #lastDotBeforeIsolation: Dot | undefined
  #isIsolated = true
  /** Monotonic time when each peer was last linked; Infinity while it is linked. */
  readonly #linkedAt = new Map<string, number>()
  /**
   * When any peer that was evicted from `#linkedAt` was last linked. It stands in for those peers,
   * which all count as outsiders.
   */
  #evictedPeersLinkedAt = -Infinity

  /** Initially this daemon is an isolated group by itself, since it has no links yet. */
  constructor(ownPeerId: string, roundId: string) {
    this.#roundId = roundId
    this.#members = new Set([ownPeerId])
  }

  onLinkUp(peer: string): void {
    this.#linkedAt.delete(peer)
    this.#linkedAt.set(peer, Infinity)
    if (!this.#members.has(peer)) this.#isIsolated = false
  }

  onLinkDown(peer: string, mono: number): void {
    this.#linkedAt.set(peer, mono)
    for (const [old, at] of this.#linkedAt) {
      if (this.#linkedAt.size <= MEMBERS_MAX) break
      if (at === Infinity) continue
      this.#evictedPeersLinkedAt = Math.max(this.#evictedPeersLinkedAt, at)
      this.#linkedAt.delete(old)
    }
  }

  /**
   * Forms a new isolated group from the participants of a GC round. The participants do this at
   * different times, but all after `roundArrivedAt`, when the round reached this daemon. So if this
   * daemon has been linked to an outsider since then, the group does not count as isolated.
   */
  setMembers(
    roundId: string,
    members: readonly string[],
    roundArrivedAt: number,
    lastDot: Dot | undefined,
  ): void {
    this.#roundId = roundId
    this.#members = new Set(members)
    this.#lastDotBeforeIsolation = lastDot
    const isOutside = ([peer, at]: [string, number]): boolean =>
      at >= roundArrivedAt && !this.#members.has(peer)
    this.#isIsolated =
      this.#evictedPeersLinkedAt < roundArrivedAt && ![...this.#linkedAt].some(isOutside)
  }

  /**
   * Describes this daemon's isolated group for its report in a GC round; all fields are empty if
   * the isolation has ended. Dots of `actor` above the counter `head` were created in isolation.
   * `head` is 0 if the actor started after the group was formed.
   */
  toParticipantFields(
    actor: string | undefined,
  ): Pick<Participant, 'fence' | 'fenceSize' | 'actor' | 'head'> {
    if (!this.#isIsolated) return { fence: NO_BYTES, fenceSize: 0, actor: NO_BYTES, head: 0 }
    return {
      fence: fromBinary(this.#roundId),
      fenceSize: this.#members.size,
      actor: fromBinary(actor ?? ''),
      head:
        this.#lastDotBeforeIsolation?.actor === actor
          ? (this.#lastDotBeforeIsolation?.counter ?? 0)
          : 0,
    }
  }
}
