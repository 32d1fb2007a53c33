/**
 * Tracks whether this daemon is cut off from the members that missed a GC round, and since which
 * write (E7 collection-fence).
 *
 * The participants of a GC round form an isolated group. The group lasts until a participant
 * connects to a daemon outside the group. No outsider can know a key that was created during that
 * time, so no outsider can have extended its TTL. Once such a key expires, the group may delete it
 * without asking any outsider.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { fromBinaryString } from '../../dots/bytes.ts'
import type { Dot } from '../../dots/dot.ts'
import { MEMBERS_MAX } from '../../members/record.ts'
import type { Participant } from '../../wire/messages.ts'

const NO_BYTES = new Uint8Array(0)

export class IsolatedGroup {
  #roundId: string
  #members: ReadonlySet<string>
  /**
   * This daemon's latest dot when the isolation began. While the isolation lasts, no daemon outside
   * `#members` can have seen a later dot.
   */
  #lastDotBeforeIsolation: Dot | undefined
  #isIsolated = true
  /** Monotonic time when each peer was last linked; Infinity while it is linked. */
  readonly #linkedAt = new Map<string, number>()
  /**
   * The latest time among the entries that were evicted from `#linkedAt`. Their peer ids are lost,
   * so assume that a daemon outside the group was linked at this time.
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
   * Forms a new isolated group from the participants of a GC round. Each participant calls this at
   * a different time after `roundArrivedAt`, when the round reached this daemon. A link to a
   * non-participant may have leaked their new writes. So if this daemon has had such a link since
   * `roundArrivedAt`, the group does not count as isolated.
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
   * Returns the fields of this daemon's GC report that say which of its writes the absent members
   * cannot have seen. Those are the dots of `actor` above the returned `head`. If the actor is
   * newer than the isolation, `head` is 0. If the isolation has ended, all fields are empty.
   */
  toParticipantFields(
    actor: string | undefined,
  ): Pick<Participant, 'fence' | 'fenceSize' | 'actor' | 'head'> {
    if (!this.#isIsolated) return { fence: NO_BYTES, fenceSize: 0, actor: NO_BYTES, head: 0 }
    return {
      fence: fromBinaryString(this.#roundId),
      fenceSize: this.#members.size,
      actor: fromBinaryString(actor ?? ''),
      head:
        this.#lastDotBeforeIsolation?.actor === actor
          ? (this.#lastDotBeforeIsolation?.counter ?? 0)
          : 0,
    }
  }
}
