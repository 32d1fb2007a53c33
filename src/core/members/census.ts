/**
 * The upkeep of a member list, and the two answers to "is anybody else there?" that follow from it.
 * The engine runs it for every map. Like the list, it survives a restart of the engine.
 *
 * Rules: docs/internals/protocol.md#who-else-is-there
 */
import type { Now } from '../base/now.ts'
import { hasDeparted } from './member-entry.ts'
import type { MemberEntry } from './member-entry.ts'
import type { MemberList } from './member-list.ts'

/** What only the shell knows of the fleet of `default`. After a change, it calls `invalidate`. */
export interface FleetFacts {
  /** By the allow list and the roster. */
  mayConnect(peer: string): boolean
  /** Whether the peer was removed from the roster. */
  isRemoved(peer: string): boolean
  rosterMembers(): Iterable<{ peer: string; name: string }>
  /** Whether the store is from the backup of a fleet, of which no member is known yet. */
  awaitsRestoredFleet(): boolean
  /** Whether bootstrap addresses are configured, and all lead to this daemon. */
  bootstrapLeadsOnlyHere(): boolean
}

export interface AbsentMember {
  peer: string
  name?: string
  release?: string
  lastSeen?: number
}

export class MemberCensus {
  readonly list: MemberList
  /** A named map has none: the roster decides who is on its list. */
  readonly #facts: FleetFacts | undefined
  /** Whether the list had others after the latest `update`. Undefined until `begin`. */
  #hadOthers: boolean | undefined
  /** Whether all other members have gone since `begin`. */
  #isSurvivor = false
  #isLast = false
  #countedRevision = -1
  #isUpkeepDue = true
  #timeout = { revision: -1, at: Infinity }
  #timedOut: string[] = []

  constructor(list: MemberList, facts?: FleetFacts) {
    this.list = list
    this.#facts = facts
    if (facts === undefined) this.begin()
  }

  /** Called when the facts can be trusted. Until then `update` does nothing. */
  begin(): void {
    // The last other member may be removed before the first upkeep.
    this.#hadOthers = this.#hasOthers()
  }

  /** Makes the next `update` read the facts again. */
  invalidate(): void {
    this.#isUpkeepDue = true
  }

  /** Monotonic time when the next member times out. */
  nextWakeupAt(): number {
    const { revision } = this.list
    if (this.#hadOthers !== undefined && this.#timeout.revision !== revision)
      this.#timeout = { revision, at: this.list.nextTimeoutAt() }
    return this.#timeout.at
  }

  /**
   * Called after every batch of events, so it costs nothing unless something is due or changed.
   *
   * No member is dropped while the list `isComparing` with a peer's. The peer takes the records in
   * this daemon's digest for known, and would not send them again.
   */
  update(now: Now, isComparing: () => boolean = () => false): void {
    if (this.#hadOthers === undefined) return
    const isDue = this.#isUpkeepDue || now.mono >= this.nextWakeupAt()
    if (!isDue && this.list.revision === this.#countedRevision) return
    if (isDue) this.#retireRemoved(now)
    this.#isSurvivor = !this.#hasOthers() && (this.#isSurvivor || this.#hadOthers)
    if (isDue) this.#expire(now)
    this.#isUpkeepDue = isDue && isComparing()
    if (isDue && !this.#isUpkeepDue) this.list.dropOverdue(now)
    // After the expiry: a member that was forgotten only here makes no survivor when it times out.
    this.#hadOthers = this.#hasOthers()
    this.#isLast = this.#facts === undefined ? !this.expectsMembers() : this.#isWholeFleet()
    this.#countedRevision = this.list.revision
  }

  /**
   * Whether another member may have data, or take this daemon's. Only an operator or the member
   * itself ends that, never silence. A leaf always expects one, and nobody expects a leaf.
   */
  expectsMembers(): boolean {
    const { self } = this.list
    if (self.isLeaf === true || this.#facts?.awaitsRestoredFleet() === true) return true
    for (const entry of this.list.entries()) {
      if (entry !== self && entry.isLeaf !== true && this.#mayReturn(entry)) return true
    }
    return this.longAbsent().length > 0
  }

  /**
   * Whether this daemon is the only member, and not just partitioned from the others, as of the
   * latest `update`. A link of `default` disproves that. One of a named map may lead to a leaf.
   */
  isLastMember(hasLinks: boolean): boolean {
    return this.#isLast && !(hasLinks && this.#facts !== undefined)
  }

  /** The members that are not listed, although nobody has said that they are gone. */
  longAbsent(): AbsentMember[] {
    const absent = new Map<string, AbsentMember>()
    for (const { peer, name } of this.#facts?.rosterMembers() ?? []) {
      if (this.list.get(peer) === undefined) absent.set(peer, { peer, name })
    }
    for (const { record, lastSeen } of this.list.silent()) {
      const { peer, name, release } = record
      const about = { ...(name !== '' && { name }), ...(release !== undefined && { release }) }
      absent.set(peer, { peer, ...about, lastSeen: Math.round(lastSeen) })
    }
    return [...absent.values()].filter(({ peer }) => this.#facts?.mayConnect(peer) !== false)
  }

  /** The members of `default` that have timed out since the last call. */
  takeTimedOut(): string[] {
    return this.#timedOut.splice(0)
  }

  #expire(now: Now): void {
    const timedOut = this.list.expire(now)
    if (this.#facts !== undefined) this.#timedOut.push(...timedOut)
  }

  /**
   * Nothing waits for a removed member. It would refute its retirement through a daemon that has
   * not heard of the removal, so it is retired only when no path leads to it.
   */
  #retireRemoved(now: Now): void {
    for (const { record } of [...this.list.entries(), ...this.list.silent()]) {
      const isSettled = record.isGone || this.list.get(record.peer)?.isReachable === true
      if (!isSettled && this.#facts?.isRemoved(record.peer) === true)
        this.list.retire(record.peer, now)
    }
  }

  /** After a restart others may have returned, so then the bootstrap addresses must lead only here. */
  #isWholeFleet(): boolean {
    return !this.#hasOthers() && (this.#isSurvivor || this.#facts!.bootstrapLeadsOnlyHere())
  }

  #hasOthers(): boolean {
    return this.expectsMembers() || this.list.hasOthers
  }

  #mayReturn(entry: MemberEntry): boolean {
    return !hasDeparted(entry) && this.#facts?.mayConnect(entry.record.peer) !== false
  }
}
