/**
 * Before expired keys are deleted, the members confirm that they have not extended the TTLs. The
 * collector keeps each member's latest confirmation, so members need not be online at the same time
 * (E6 confirm-before-collect).
 *
 * Confirmations are not persisted. A restart only delays collection.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Generation } from '../generation-index.ts'

/**
 * What a garbage collection round established about one member. The member had all of the
 * collector's changes up to `version` of the `GenerationIndex`. The collector has everything that
 * the member wrote before `clock`.
 */
export interface Confirmation {
  version: number
  /** Wall-clock milliseconds. */
  clock: number
  /**
   * True if the member had the same member list as the collector, and nobody has left it since.
   * Otherwise the confirmation counts towards a quorum, but not unanimity (E16 exact-confirmation).
   */
  isExact: boolean
}

/**
 * Whether the confirmation proves that the member has not extended this generation's TTL without
 * the collector's knowledge.
 */
export function rulesOutUnseenTtlExtension(
  { version, clock }: Confirmation,
  generation: Generation,
): boolean {
  return (
    generation.changedAt <= version && (generation.values === 0 || generation.deadline <= clock)
  )
}

export class Confirmations {
  readonly #latest = new Map<string, Confirmation>()

  latestFrom(peer: string): Confirmation | undefined {
    return this.#latest.get(peer)
  }

  /** Returns the confirmations of these members, and discards all others. */
  retainMembers(members: ReadonlySet<string>): Confirmation[] {
    for (const peer of this.#latest.keys()) if (!members.has(peer)) this.#latest.delete(peer)
    return [...this.#latest.values()]
  }

  add(peer: string, confirmation: Confirmation): void {
    this.#latest.set(peer, confirmation)
  }

  /**
   * Marks all confirmations as inexact: a departing member may have handed a TTL extension to a
   * member that had already confirmed.
   */
  onMemberGone(): void {
    for (const confirmation of this.#latest.values()) confirmation.isExact = false
  }
}
