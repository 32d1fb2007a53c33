/**
 * Each member's latest confirmation in this daemon's rounds, so that members need not be online at
 * the same time (E6 confirm-before-collect).
 *
 * Confirmations are not persisted. A restart only delays collection.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Generation } from '../generation-index.ts'

/**
 * A member's confirmation in a collection round: the member had all changes up to `version` of the
 * generation index, and the collector has everything that the member wrote before `clock`.
 */
export interface Confirmation {
  version: number
  /** Wall-clock milliseconds. */
  clock: number
  /**
   * Whether the member expected the same members as the collector, and none has gone since.
   * Otherwise the confirmation counts only towards a quorum (E16 exact-confirmation).
   */
  isExact: boolean
}

/**
 * Whether the confirmation rules out a TTL extension of this generation that the collector lacks.
 */
export function confirmsGeneration(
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
