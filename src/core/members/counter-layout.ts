/**
 * Decides whether this daemon may split its share of a counter into several items
 * (K23 bounded-increment). Every release reads such items correctly, but those up to 0.8.0 are slow
 * with many siblings. So the layout waits until all expected members have said that they are not.
 *
 * The member list of a named map is empty after a start, so the last answer is stored.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { MemberList } from './member-list.ts'

export class CounterLayout {
  readonly #members: MemberList | undefined
  #maySplit: boolean
  #revision = -1

  constructor(members: MemberList | undefined, stored: boolean) {
    this.#members = members
    this.#maySplit = stored
  }

  get maySplitShares(): boolean {
    const members = this.#members
    if (members === undefined || members.revision === this.#revision) return this.#maySplit
    this.#revision = members.revision
    const waiting = members.expected().filter(({ record }) => !record.sumsCounters)
    // Version 0 is the placeholder of a writer whose own record has not arrived.
    const isUnknown = members.hasHolders && waiting.every(({ record }) => record.version === 0)
    return (this.#maySplit = waiting.length === 0 || (isUnknown && this.#maySplit))
  }
}
