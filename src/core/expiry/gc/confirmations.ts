/**
 * Before expired keys are deleted, the members confirm that they have not extended the TTLs. The
 * collector keeps each member's latest confirmation, so members need not be online at the same time
 * (E6 confirm-before-collect).
 *
 * Confirmations are not persisted. A restart only delays collection.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { KeyIncarnation } from '../key-incarnation-index.ts'

/**
 * The result of syncing with one member in a GC round. This daemon received the member's TTL
 * extensions. The member received this daemon's changes up to `indexVersion`, a value of the local
 * `KeyIncarnationIndex.version`.
 */
export interface ExpiryConfirmation {
  indexVersion: number
  /** This daemon has received every write that the member made before this wall-clock time. */
  confirmedAt: number
  /**
   * Whether the member had the same member list as this daemon. Set to false when any member
   * leaves. If false, the member may know a writer that this daemon never asked about TTL
   * extensions. So the confirmation counts towards a quorum, but cannot prove that all members
   * agree to a deletion (E16 exact-confirmation).
   */
  hasSameMemberList: boolean
}

/**
 * Whether a member has confirmed that this key incarnation (one lifetime of a key) may be deleted.
 * The incarnation must not have changed since the member was asked. If the incarnation still has
 * values, its deadline must also have passed by `confirmedAt`.
 */
export function isExpiryConfirmed(
  { indexVersion, confirmedAt }: ExpiryConfirmation,
  incarnation: KeyIncarnation,
): boolean {
  return (
    incarnation.changedInVersion <= indexVersion &&
    (incarnation.valueCount === 0 || incarnation.deadline <= confirmedAt)
  )
}

export class ExpiryConfirmations {
  readonly #latest = new Map<string, ExpiryConfirmation>()

  latestFrom(peer: string): ExpiryConfirmation | undefined {
    return this.#latest.get(peer)
  }

  /** Returns the confirmations of these members, and discards all others. */
  retainMembers(members: ReadonlySet<string>): ExpiryConfirmation[] {
    for (const peer of this.#latest.keys()) if (!members.has(peer)) this.#latest.delete(peer)
    return [...this.#latest.values()]
  }

  add(peer: string, confirmation: ExpiryConfirmation): void {
    this.#latest.set(peer, confirmation)
  }

  /**
   * Records that a member has left since the confirmations were given, so they no longer show that
   * all members agree. The departing member may have passed a TTL extension to a member that had
   * already confirmed the key's expiry.
   */
  markMemberListChanged(): void {
    for (const confirmation of this.#latest.values()) confirmation.hasSameMemberList = false
  }
}
