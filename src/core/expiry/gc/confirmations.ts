/**
 * Before expired keys are deleted, the members confirm that they have not extended the TTLs. The
 * collector keeps each member's latest confirmation, so members need not be online at the same time
 * (E6 confirm-before-collect).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { KeyIncarnation } from '../../data-types/incarnations/key-incarnation-entry.ts'

/**
 * The result of syncing with one member of the map in a GC round. This daemon received the member's
 * TTL extensions, and the member received this daemon's changes up to the start of the round.
 */
export interface ExpiryConfirmation {
  /** The local `KeyIncarnationIndex.version` at that start. It means nothing after a restart. */
  indexVersion: number
  /** This daemon has received every write that the member made before this wall-clock time. */
  confirmedAt: number
  /**
   * The part that outlasts a restart: a time up to `confirmedAt`, such that the member has every
   * expiry record here whose timestamp or deadline is not later (E8 lasting-confirmation).
   */
  settledAt: number
}

/** What a member has confirmed of which nothing is known but this time. */
export function settledConfirmation(settledAt: number): ExpiryConfirmation {
  return { indexVersion: -1, confirmedAt: settledAt, settledAt }
}

/**
 * Whether a member has confirmed that this key incarnation (one lifetime of a key) may be deleted.
 * It must not have changed since the member was asked. It must also have expired by `confirmedAt`,
 * unless its values are gone and only its TTL records are left.
 */
export function isExpiryConfirmed(
  { indexVersion, confirmedAt, settledAt }: ExpiryConfirmation,
  incarnation: KeyIncarnation,
  garbageSince: number,
): boolean {
  return (
    garbageSince <= settledAt ||
    (incarnation.changedInVersion <= indexVersion &&
      (incarnation.valueCount === 0 || incarnation.deadline <= confirmedAt))
  )
}

/** Reduces a confirmation to what `other` confirms too. */
export function restrictConfirmation(own: ExpiryConfirmation, other: ExpiryConfirmation): void {
  own.indexVersion = Math.min(own.indexVersion, other.indexVersion)
  own.confirmedAt = Math.min(own.confirmedAt, other.confirmedAt)
  own.settledAt = Math.min(own.settledAt, other.settledAt)
}
