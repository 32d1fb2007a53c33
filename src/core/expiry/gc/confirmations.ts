/**
 * Before expired keys are deleted, the members confirm that they have not extended the TTLs. The
 * collector keeps each member's latest confirmation, so members need not be online at the same time
 * (E6 confirm-before-collect).
 *
 * Confirmations are not persisted. A restart only delays collection.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { KeyIncarnation } from '../../data-types/incarnations/key-incarnation-entry.ts'

/**
 * The result of syncing with one member of the map in a GC round. This daemon received the member's
 * TTL extensions, and the member received this daemon's changes up to the start of the round.
 * `indexVersion` is the local `KeyIncarnationIndex.version` at that start.
 */
export interface ExpiryConfirmation {
  indexVersion: number
  /** This daemon has received every write that the member made before this wall-clock time. */
  confirmedAt: number
  /**
   * Whether the member had the same member list as this daemon. If not, it may know a member that
   * this daemon never asked, and that has extended a TTL. The confirmation then counts towards a
   * quorum, but not as proof that all members agree (E16 exact-confirmation). Also cleared by
   * `markMemberListChanged`.
   */
  hasSameMemberList: boolean
}

/**
 * Whether a member has confirmed that this key incarnation (one lifetime of a key) may be deleted.
 * It must not have changed since the member was asked. It must also have expired by `confirmedAt`,
 * unless its values are gone and only its TTL records are left.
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
   * Called when a member leaves: the confirmations so far no longer prove that all members agree.
   * Say B confirms an expiry, then A passes a TTL extension to B and leaves. A is no longer asked,
   * and B's confirmation predates the extension.
   */
  markMemberListChanged(): void {
    for (const confirmation of this.#latest.values()) confirmation.hasSameMemberList = false
  }
}
