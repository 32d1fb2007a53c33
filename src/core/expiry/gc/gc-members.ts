/**
 * Who must confirm an expiry before its key is deleted, who took part in the last GC round, and
 * what each member has confirmed so far. `collector.ts` runs the rounds.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { EngineContext } from '../../context/engine-context.ts'
import type { KeyIncarnation } from '../../data-types/incarnations/key-incarnation-entry.ts'
import { sameBytes, toBinaryString } from '../../dots/bytes.ts'
import type { GcHistory } from '../../map/records/record-layout.ts'
import type { Participant } from '../../wire/messages.ts'
import { hasDeparted } from '../../members/member-entry.ts'
import type { MemberEntry } from '../../members/member-entry.ts'
import { createHoldsUpTest } from './deletion-rules.ts'
import type { Witness } from './deletion-rules.ts'
import { decodeHorizon, encodeHorizon, KNOWS_NOTHING, mergeHorizons } from './horizons.ts'
import type { LedgerKeeper } from './ledger-keeper.ts'
import { ANY_NEIGHBOUR, EVERYBODY } from './member-ledger.ts'

export class GcMembers {
  readonly #engine: EngineContext
  readonly #history: GcHistory
  readonly #keeper: LedgerKeeper
  /** The state at this daemon's last GC round: the absent members, and whether another skipped items. */
  #absentMembers = new Set<string>()
  #isOtherMemberSkipping = false

  constructor(engine: EngineContext, history: GcHistory, keeper: LedgerKeeper) {
    this.#engine = engine
    this.#history = history
    this.#keeper = keeper
  }

  get isOtherMemberSkipping(): boolean {
    return this.#isOtherMemberSkipping
  }

  /** The members that no path reaches, or that have missed this daemon's last round. */
  absent(): Readonly<MemberEntry>[] {
    return this.#expected.filter(
      ({ isReachable, record }) => !isReachable || this.#absentMembers.has(record.peer),
    )
  }

  hasConfirmationOfAbsentMember(): boolean {
    return this.absent().some(({ shortId }) => this.#witness(shortId).confirmation !== undefined)
  }

  /** The absent members for which this garbage waits. A daemon that is alone also waits for forgotten ones. */
  holdingUp(incarnation: KeyIncarnation): Pick<MemberEntry, 'record'>[] {
    const { creationTimes } = this.#keeper.ledger
    const holdsUp = createHoldsUpTest(this.#engine.replica, creationTimes, incarnation)
    if (this.memberIds().size === 1 && holdsUp(this.#witness(ANY_NEIGHBOUR)))
      return this.#engine.options.members?.silent() ?? []
    return this.absent().filter(({ shortId }) => holdsUp(this.#witness(shortId)))
  }

  get #expected(): Readonly<MemberEntry>[] {
    return this.#engine.options.members?.expected() ?? []
  }

  #witness(id: string): Witness {
    const { ledger } = this.#keeper
    return { confirmation: ledger.entries.get(id)?.confirmation, horizon: ledger.horizonOf(id) }
  }

  /** An absence from this daemon's last round is stale when the member reconnects, or another daemon runs the rounds. */
  forgetAbsences(peers: Iterable<string> = this.#absentMembers): void {
    for (const peer of peers) this.#absentMembers.delete(peer)
  }

  setHadOtherMembers(hadFleet: boolean): void {
    if (this.#history.hadFleet === hadFleet) return
    this.#history.hadFleet = hadFleet
    this.#engine.persistMeta()
  }

  isAnyMemberUnreachable(): boolean {
    return this.#expected.some(({ isReachable }) => !isReachable)
  }

  /**
   * The members that are asked to confirm a key's expiry before it is deleted, including this
   * daemon.
   */
  memberIds(): Set<string> {
    const { options, peers } = this.#engine
    const expected = this.#expected.map(({ record }) => record.peer)
    return new Set([options.peerId, ...expected, ...peers.keys()])
  }

  /** Returns whether the daemon with a peer hash is no member any more. */
  createHasLeftTest(): (peerHash: string) => boolean {
    const { options, completeness } = this.#engine
    const ids = this.memberIds()
    const isUnknown =
      !completeness.hasFinishedInitialSync || (ids.size === 1 && this.#expectsUnknownMembers)
    if (isUnknown || options.peerHashOf === undefined) return () => false
    const hashes = new Set(Array.from(ids, (peer) => toBinaryString(options.peerHashOf!(peer))))
    return (peerHash) => !hashes.has(peerHash)
  }

  /** Tells the collector whom this daemon expects, so that it can judge a list that differs from its own. */
  describeMembers(): Required<Pick<Participant, 'members' | 'reachable' | 'absent'>> {
    const [ids, reachable] = [this.memberIds(), this.memberIds()]
    let absent = KNOWS_NOTHING
    for (const { isReachable, record, shortId } of this.#expected) {
      if (isReachable || this.#engine.peers.has(record.peer)) continue
      reachable.delete(record.peer)
      absent = mergeHorizons(absent, this.#keeper.ledger.horizonOf(shortId))
    }
    return {
      members: this.#hashMemberIds(ids),
      reachable: this.#hashMemberIds(reachable),
      absent: encodeHorizon(absent),
    }
  }

  #hashMemberIds(peers: ReadonlySet<string>): Uint8Array<ArrayBuffer> {
    const text = [...peers].sort().join('\n')
    return Uint8Array.from(this.#engine.options.hash(new TextEncoder().encode(text)).subarray(0, 8))
  }

  /**
   * Records a confirmation for each participant of a GC round: this daemon now has every TTL
   * extension that the participant made before `confirmedAt`. It covers only keys unchanged since
   * the round began, when `replica.incarnations` had the version `indexVersion`. Returns the
   * witnesses, those that have confirmed least first.
   */
  recordRound(present: readonly Participant[], indexVersion: number): Witness[] {
    const keeper = this.#keeper
    const { ledger } = keeper
    const [self, ...others] = present as [Participant, ...Participant[]]
    const absent = this.memberIds()
    const own = this.describeMembers()
    const witnesses: Witness[] = []
    absent.delete(self.peer)
    if (others.some(({ reachable }) => reachable === undefined))
      keeper.assumeContactWith([EVERYBODY])
    if (
      absent.size === 0 &&
      (self.isFull ? this.#expectsUnknownMembers : this.#mayHaveUnknownMembers())
    )
      witnesses.push(this.#witness(ANY_NEIGHBOUR))
    for (const one of others) {
      // A fast clock could confirm an expiry too early and then be set back. The key would be live
      // again, and its TTL could still be extended (E16 exact-confirmation).
      const confirmedAt = Math.min(one.clock, self.clock)
      const settledAt = Math.min(confirmedAt, keeper.earliestRecordMs - 1)
      if (sameBytes(one.members, own.members)) {
        const entry = ledger.raise(keeper.idOf(one.peer), KNOWS_NOTHING)
        entry.confirmation = { indexVersion, confirmedAt, settledAt }
      } else if (one.reachable !== undefined && sameBytes(one.reachable, own.reachable)) {
        // It expects other absent members, so its word counts only for what they cannot know.
        witnesses.push({ confirmation: undefined, horizon: decodeHorizon(one.absent) })
      } else continue
      absent.delete(one.peer)
    }
    const ids = Array.from(absent, (peer) => keeper.idOf(peer))
    keeper.assumeContactWith(ids.filter((id) => !ledger.entries.has(id)))
    this.#absentMembers = absent
    this.#isOtherMemberSkipping = others.some(({ isSkipping }) => isSkipping === true)
    const timeOf = ({ confirmation }: Witness): number => confirmation?.confirmedAt ?? 0
    return [...witnesses, ...ids.map((id) => this.#witness(id))].sort(
      (a, b) => timeOf(a) - timeOf(b),
    )
  }

  /** If only the store tells of a fleet, no member can be named or removed, so nothing waits for one for ever. */
  get #expectsUnknownMembers(): boolean {
    const { members, hasPeers } = this.#engine.options
    return this.#mayHaveUnknownMembers() && (hasPeers || (members?.silent().length ?? 0) > 0)
  }

  /**
   * Whether other members may exist although the member list has no other active member. This
   * happens if unreachable members were dropped from the list, or after a restore from a backup,
   * which has no member list.
   */
  #mayHaveUnknownMembers(): boolean {
    const { members, hasPeers } = this.#engine.options
    if (members === undefined) return this.#history.hadFleet || hasPeers
    const others = [...members.entries()].filter((entry) => entry !== members.self)
    const haveLeft = others.every(
      (entry) => entry.record.isGone || entry.isForgotten || hasDeparted(entry),
    )
    if (members.silent().length > 0) return true
    if (this.#engine.policy.isNamedMap) return !haveLeft
    if (this.#engine.completeness.isLastMember) return false
    if (others.length === 0 || !haveLeft) return this.#history.hadFleet || hasPeers
    this.setHadOtherMembers(false)
    return false
  }
}
