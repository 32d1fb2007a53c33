/**
 * Whether this replica may say "absent".
 *
 * A replica is complete as of a moment in two cases. In a pull from a complete peer, the peer fixed its context at that
 * moment, and this replica's own context now covers it. Or the contexts of the two were found equal at that moment. The
 * latest such moment is stored: after a restart, and during a partition, a replica is complete as of then.
 *
 * A leaf is never more complete than its member, and cannot confirm a member that has synced before.
 * Otherwise a partitioned hub and its leaf would confirm each other for ever.
 *
 * In a new fleet no daemon is complete, so one *claims* to be: the one that knows no peer, or that is told to be the first.
 * If the disk of that daemon is replaced, it does so again, and is wrong. So it makes the claim only after it has tried
 * each known address once. It withdraws the claim when a peer has something that is missing here, until that has arrived.
 * The claim ends when a complete peer confirms it.
 *
 * Identical daemons have no first one. Each of them may claim when all have met (`daemon/members/formation.ts`), and only once.
 */
import type { ActorId } from '../dots/bytes.ts'
import type { Context } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Now } from '../now.ts'
import type { EngineOptions } from '../settings.ts'

/**
 * How far an answer about the map can be trusted. `absent` is not `deleted`: while `syncing`, a missing key may still
 * arrive. With `complete-as-of`, everything that the fleet knew at `asOf` is here, but later changes may be missing.
 */
export type Completeness =
  { state: 'complete' } | { state: 'complete-as-of'; asOf: number } | { state: 'syncing' }

/** The moment for which a peer vouches. Without `mono` it is no recent one. */
export interface Moment {
  wall: number
  mono?: number
}

interface Target {
  asOf: Moment
  missing: Map<ActorId, Intervals>
}

export class CompletenessTracker {
  /** As of when the replica is complete, wall-clock milliseconds; 0 for never. */
  asOf: number
  /** Alone by configuration: complete for as long as there never was a peer. */
  #alone: boolean
  /** No other member remains, so there is nobody to confirm it. */
  isLast = false
  /** Monotonic time of the latest confirmation in this run. */
  #confirmedAt: number | undefined
  #offered: (Target & { peer: string }) | undefined
  #target: Target | undefined
  #claim: 'none' | 'waits' | 'holds' | 'withdrawn'

  /** Whether each known address was tried once. */
  #isSearched: boolean
  /** A founder that knows of other members, or has lagged behind one, cannot vouch for the present. */
  #claimsAsOf: Moment | undefined

  constructor(
    options: Pick<EngineOptions, 'hasPeers' | 'first' | 'searches' | 'expectsFleet' | 'members'>,
    { completeAsOf, lossAt }: { completeAsOf: number; lossAt: number },
    isEmpty: boolean,
    { wall, mono }: Now,
  ) {
    const { hasPeers, first, searches, expectsFleet = false } = options
    const isNew = (completeAsOf === 0 || (isEmpty && !expectsFleet)) && lossAt === 0
    const begins = !hasPeers || ((first || expectsFleet) && isNew)
    const claims = begins && isNew
    this.asOf = claims ? 0 : completeAsOf
    const knowsMembers = options.members?.hasOthers === true
    this.#alone = begins && !knowsMembers
    if (claims && knowsMembers && !expectsFleet) {
      // Without a confirmation on disk, it vouches only for the time before the fleet had a member.
      const firstSeen = Array.from(options.members?.entries() ?? [], (entry) => entry.firstSeen)
      this.#claimsAsOf = {
        wall: completeAsOf || Math.max(1, Math.floor(Math.min(wall, ...firstSeen))),
      }
    }
    this.#claim = claims ? 'waits' : 'none'
    this.#isSearched = !hasPeers || searches !== true
    if (begins && !isNew) this.confirm({ wall, mono })
    if (this.mayAssumeComplete(() => false)) this.assumeComplete(wall, mono)
  }

  markPeerSearchDone(): void {
    this.#isSearched = true
  }

  /** Whether this replica may claim to be complete. After a withdrawal it needs all of some peer, or to be the last member. */
  mayAssumeComplete(hasAllOfSomePeer: () => boolean): boolean {
    if (!this.#isSearched) return false
    return (
      this.#claim === 'waits' ||
      (this.#claim === 'withdrawn' && (this.isLast || hasAllOfSomePeer()))
    )
  }

  assumeComplete(wall: number, mono: number): void {
    this.confirm(this.#claimsAsOf ?? { wall, mono })
    this.#claim = 'holds'
  }

  /** Call it when a peer has something that is missing here. */
  withdrawClaim(wall: number): void {
    if (this.#claim === 'none') return
    this.#claimsAsOf ??= { wall }
    this.#claim = 'withdrawn'
    this.asOf = 0
  }

  /** A complete peer has nothing more, so what it writes later withdraws no claim. */
  settleClaim(): void {
    if (this.#claim === 'holds') this.#claim = 'none'
  }

  /** The context has forgotten dots, so nothing that was confirmed or offered holds any more. */
  startOver(): void {
    this.asOf = 0
    this.#confirmedAt = this.#offered = this.#target = undefined
  }

  state(mono: number, freshMs: number): Completeness {
    if (this.asOf === 0) return { state: 'syncing' }
    const fresh = this.#confirmedAt !== undefined && mono - this.#confirmedAt <= freshMs
    return this.isAlone || fresh
      ? { state: 'complete' }
      : { state: 'complete-as-of', asOf: this.asOf }
  }

  /** Whether there is no other member that could confirm this replica. */
  get isAlone(): boolean {
    return this.#alone || this.isLast
  }

  get wasEverComplete(): boolean {
    return this.asOf > 0
  }

  peerSeen(): void {
    this.#alone = false
    this.isLast = false
  }

  /**
   * The machine was asleep, or its clock was set. The last confirmation is not from now, and must not be from a time in the
   * future.
   */
  timeMoved(wall: number): void {
    this.#confirmedAt = undefined
    this.asOf = Math.min(this.asOf, wall)
    for (const one of [this.#offered, this.#target]) {
      if (one !== undefined) one.asOf = { wall: Math.min(one.asOf.wall, wall) }
    }
  }

  confirm({ wall, mono }: Moment): void {
    this.asOf = Math.max(this.asOf, wall)
    if (mono !== undefined) this.#confirmedAt = Math.max(this.#confirmedAt ?? mono, mono)
    this.#claim = 'none'
  }

  /** The member of this leaf is not complete as of now. */
  markStale(): void {
    this.#confirmedAt = undefined
  }

  /** A pull from `peer` began: these are the dots of its fixed context that this replica lacks. */
  offer(peer: string, asOf: Moment, missing: Map<ActorId, Intervals>): void {
    this.#offered = { peer, asOf, missing }
  }

  /** The pull ended, and the peer is complete. When this replica covers what it offered, it is complete, too. */
  accept(peer: string): void {
    if (this.#offered?.peer !== peer) return
    this.#target = this.#offered
    this.#offered = undefined
  }

  /** True when the context has come to cover the target. */
  check(context: Context): boolean {
    const target = this.#target
    if (target === undefined) return false
    for (const [actor, missing] of target.missing) {
      const left = intervals.subtract(missing, context.get(actor))
      if (left.length > 0) {
        target.missing.set(actor, left)
        return false
      }
      target.missing.delete(actor)
    }
    this.#target = undefined
    this.confirm(target.asOf)
    return true
  }
}
