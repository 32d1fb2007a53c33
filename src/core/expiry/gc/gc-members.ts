/**
 * Who must confirm an expiry before its key is deleted, who took part in the last GC round, and
 * what each member has confirmed so far. `collector.ts` runs the rounds.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { EngineContext } from '../../context/engine-context.ts'
import type { KeyIncarnation } from '../../data-types/incarnations/key-incarnation-entry.ts'
import { sameBytes } from '../../dots/bytes.ts'
import type { GcHistory } from '../../map/records/record-layout.ts'
import type { Participant } from '../../wire/messages.ts'
import { ExpiryConfirmations, isExpiryConfirmed } from './confirmations.ts'
import type { GcRoundAttendance } from './deletion-rules.ts'

export class GcMembers {
  readonly #engine: EngineContext
  readonly #history: GcHistory
  readonly #confirmations = new ExpiryConfirmations()
  /** The state at this daemon's last GC round: the absent members, and whether another skipped items. */
  #absentMembers = new Set<string>()
  #isOtherMemberSkipping = false

  constructor(engine: EngineContext, history: GcHistory) {
    this.#engine = engine
    this.#history = history
  }

  get isOtherMemberSkipping(): boolean {
    return this.#isOtherMemberSkipping
  }

  /** The absent members that have not confirmed the expiry of this key. */
  absentUnconfirmed(incarnation: KeyIncarnation): { peer: string; name: string }[] {
    const waitsFor = []
    for (const { isReachable, record } of this.#engine.options.members?.expected() ?? []) {
      const { peer, name } = record
      if (isReachable && !this.#absentMembers.has(peer)) continue
      const confirmation = this.#confirmations.latestFrom(peer)
      if (confirmation?.hasSameMemberList !== true || !isExpiryConfirmed(confirmation, incarnation))
        waitsFor.push({ peer, name })
    }
    return waitsFor
  }

  onMemberRemoved(): void {
    this.#confirmations.markMemberListChanged()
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
    return this.#engine.options.members?.expected().some(({ isReachable }) => !isReachable) === true
  }

  /**
   * The members that are asked to confirm a key's expiry before it is deleted, including this
   * daemon.
   */
  memberIds(): Set<string> {
    const { options, peers } = this.#engine
    const expected = options.members?.expected().map(({ record }) => record.peer) ?? []
    return new Set([options.peerId, ...expected, ...peers.keys()])
  }

  hashMemberIds(peers: ReadonlySet<string>): Uint8Array<ArrayBuffer> {
    const text = [...peers].sort().join('\n')
    return Uint8Array.from(this.#engine.options.hash(new TextEncoder().encode(text)).subarray(0, 8))
  }

  /**
   * Records a confirmation for each participant of a GC round: this daemon now has every TTL
   * extension that the participant made before `confirmedAt`. It covers only keys unchanged since
   * the round began, when `replica.incarnations` had the version `indexVersion`.
   */
  recordRoundAttendance(
    present: readonly Participant[],
    indexVersion: number,
  ): { attendance: GcRoundAttendance; hasAllMembers: boolean } {
    const ids = this.memberIds()
    const hash = this.hashMemberIds(ids)
    for (const { peer, clock, members } of present) {
      // Use the earlier of the member's clock and this daemon's (`present[0]`). A fast clock could
      // confirm an expiry too early and then be set back. The key would be live again, and its TTL
      // could still be extended (E16 exact-confirmation).
      const earlier = Math.min(clock, present[0]!.clock)
      this.#confirmations.add(peer, {
        indexVersion,
        confirmedAt: earlier,
        hasSameMemberList: sameBytes(members, hash),
      })
    }
    const presentIds = new Set(present.map(({ peer }) => peer))
    this.#absentMembers = new Set([...ids].filter((peer) => !presentIds.has(peer)))
    this.#isOtherMemberSkipping = present.slice(1).some(({ isSkipping }) => isSkipping === true)
    const members = ids.size === 1 && this.#mayHaveUnknownMembers() ? Infinity : ids.size
    const hasAllMembers =
      members === presentIds.size && present.every((one) => sameBytes(one.members, hash))
    return {
      attendance: {
        present,
        confirmations: this.#confirmations.retainMembers(ids),
        memberCount: members,
      },
      hasAllMembers,
    }
  }

  /**
   * Whether other members may exist although the member list has no other active member. This
   * happens if unreachable members were dropped from the list, or after a restore from a backup,
   * which has no member list.
   */
  #mayHaveUnknownMembers(): boolean {
    const { members, hasPeers } = this.#engine.options
    const others = [...members!.entries()].filter((entry) => entry !== members!.self)
    const haveLeft = others.every(({ record, isForgotten }) => record.isGone || isForgotten)
    if (members!.silent().length > 0) return true
    if (this.#engine.policy.isNamedMap) return !haveLeft
    if (this.#engine.completeness.isLastMember) return false
    if (others.length === 0 || !haveLeft) return this.#history.hadFleet || hasPeers
    this.setHadOtherMembers(false)
    return false
  }
}
