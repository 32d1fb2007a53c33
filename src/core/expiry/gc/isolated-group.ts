/**
 * Lets daemons that are cut off from other members collect their own new keys
 * (E7 collection-fence).
 *
 * If members miss a GC round, the round's participants form a group. The group is isolated as long
 * as no participant has a link to an outsider. A key created during the isolation cannot reach an
 * outsider, so no outsider can extend its TTL. Once such a key expires, the group may delete it
 * without asking the absent members.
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
   * The latest link time among the peers that were evicted from `#linkedAt`. Any of those peers may
   * have been outside `#members`. Wrongly claiming isolation could delete live keys, so assume that
   * an outsider was linked until this time.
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
   * Starts a new group of `members`, the participants of a GC round.
   *
   * Each participant starts the group when it hears of it, some time after `roundArrivedAt`. So
   * another participant may already count its writes as isolated while this daemon still relays
   * them to an outsider. The group is therefore isolated only if no outsider has been linked since
   * `roundArrivedAt`.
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
   * Describes this group for a GC report; all fields are empty if it is no longer isolated. `fence`
   * is the group's id. `head` is the last counter that `actor` used before the isolation, or 0 if
   * it had used none.
   */
  describeForGcReport(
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
