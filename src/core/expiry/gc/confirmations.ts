/**
 * What each member has confirmed in the rounds of this daemon, so that members need not be online together (E6).
 *
 * Confirmations are in memory only. A restart just delays the collection.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Generation } from '../generation-index.ts'

/** The member had everything up to a version of the generation index, and the collector has all that it wrote before `clock`. */
export interface Confirmation {
  version: number
  /** Wall-clock milliseconds. */
  clock: number
  /** The member knew the same members as the collector, and none has gone since. Otherwise it counts only for a quorum (E16). */
  isExact: boolean
}

/** Whether the member cannot have an extension of this generation that the collector lacks. */
export function covers({ version, clock }: Confirmation, generation: Generation): boolean {
  return (
    generation.changedAt <= version && (generation.values === 0 || generation.deadline <= clock)
  )
}

export class Confirmations {
  readonly #latest = new Map<string, Confirmation>()

  of(peer: string): Confirmation | undefined {
    return this.#latest.get(peer)
  }

  /** The confirmations of these members. All others are dropped. */
  among(members: ReadonlySet<string>): Confirmation[] {
    for (const peer of this.#latest.keys()) if (!members.has(peer)) this.#latest.delete(peer)
    return [...this.#latest.values()]
  }

  add(peer: string, confirmation: Confirmation): void {
    this.#latest.set(peer, confirmation)
  }

  /** A member that goes may have handed an extension to a member that had already confirmed. */
  memberGone(): void {
    for (const confirmation of this.#latest.values()) confirmation.isExact = false
  }
}
