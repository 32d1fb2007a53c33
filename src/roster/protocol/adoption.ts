/**
 * The roster exchange between daemons whose admin keys may differ. A change of the admin key creates a new roster, the
 * *successor*, and a daemon *adopts* it by replacing its own. The *lineage* is the chain of signed key changes that
 * leads to a key. Lineages have a total order, and a daemon adopts only one that *outranks* its own. A *lost change* is
 * one that the old roster had and the successor lacks, such as a removal. The *recovery key* is an offline key that can
 * replace a stolen admin key, and a *certificate* is an admin key's signed statement of which key that is. A key's
 * *label* is its fingerprint.
 * Rules: docs/internals/admin-key.md#adoption
 */
import * as z from 'zod'
import { invariant } from '../../core/base/invariant.ts'
import type { PeerId } from '../../net/transport.ts'
import type { Channel } from './channel.ts'
import { exchangeRoster } from './exchange.ts'
import type { Exchanged } from './exchange.ts'
import type { RosterState } from '../files/files.ts'
import { REFUSALS_MAX } from '../records/limits.ts'
import { certifiedKeyOf, Endorsements, isCertified, Lineage } from '../records/lineage.ts'
import type { Certified } from '../records/lineage.ts'
import {
  changesLostTo,
  openChanges,
  ownRemoval,
  unsettledChanges,
} from '../records/lost-changes.ts'
import { parseRecord } from '../records/records.ts'
import type { LostChange } from '../records/records.ts'
import { Roster } from '../records/roster.ts'
import { keyFromText, labelOf, parseJson, Signed, verify } from '../records/signed.ts'
import { keptOutPeers } from '../files/standing.ts'
import { protocolViolationError } from '../../errors.ts'

/** `proof` is the record that lists the sender in its own roster. */
const Offer = z.object({ endorsements: Endorsements, proof: Signed.optional() })

export interface AdoptionHost {
  self: PeerId
  /** The roster in force, or undefined while the daemon has none. */
  roster(): Roster | undefined
  lostChanges(): LostChange[] | undefined
  /** Whether a member has said that this daemon was removed. */
  wasRemoved(): boolean
  /** Puts the successor in force at once, and saves it afterwards. */
  adopt(successor: Roster): void
  /** A peer has reported lost changes to this member. */
  onReport(changes: LostChange[], reporter: PeerId): void
  /** Called when this member refuses a peer that uses an earlier admin key and shows no record that lists it. */
  onStranger(peer: PeerId): void
}

/** A later admin key that a peer uses, and whose roster this daemon cannot adopt. */
export interface LaterKey {
  shownBy: PeerId
  /**
   * The removed daemon that has signed the change to this key (A16 removed-cannot-administer). If undefined, the key
   * was refused because its roster does not list this daemon.
   */
  removedSigner: PeerId | undefined
}

export class RosterExchanger {
  readonly #host: AdoptionHost
  /** A successor whose records have not all arrived. */
  #partialSuccessor: { lineage: Lineage; roster: Roster } | undefined
  /**
   * The latest key that could not be adopted. `own` is the label of the key that was in force then, and the entry
   * expires when that key is replaced.
   */
  #laterKey: (LaterKey & { own: string }) | undefined
  readonly #shownRecoveryKeys = new Map<string, Certified>()

  constructor(host: AdoptionHost) {
    this.#host = host
  }

  get laterKey(): LaterKey | undefined {
    return this.#laterKey?.own === this.#host.roster()?.label ? this.#laterKey : undefined
  }

  /**
   * For each recovery key, the highest-ranking lineage that a peer has shown since this daemon started. A recovery that
   * is made here is built to outrank that lineage, or the peer would not adopt it (A14 recovery-file-suffices).
   */
  get shownRecoveryKeys(): ReadonlyMap<string, Certified> {
    return this.#shownRecoveryKeys
  }

  /**
   * Runs `exchangeRoster`, and adopts the peer's successor if the rules allow that. The `revision` of the result refers
   * to the `roster` of the result.
   */
  async exchange(
    own: Roster,
    peer: PeerId,
    channel: Channel,
    since: number | 'no receipts',
  ): Promise<Exchanged & { roster: Roster }> {
    const result = await this.#exchangeAndAdopt(own, peer, channel, since)
    const roster = this.#host.roster()!
    const isListed = roster.lists(peer)
    if (result.lost.length > 0 && result.admin === roster.label && isListed && this.#isMember)
      this.#host.onReport(result.lost, peer)
    return result
  }

  get #isMember(): boolean {
    return this.#host.roster()!.membershipOf(this.#host.self) === 'member'
  }

  async #exchangeAndAdopt(
    own: Roster,
    peer: PeerId,
    channel: Channel,
    since: number | 'no receipts',
  ): Promise<Exchanged & { roster: Roster }> {
    const { self } = this.#host
    const run = async (roster: Roster, from: typeof since) => {
      const proof = since === 'no receipts' ? roster.membershipRecordOf(self) : undefined
      const report = (): LostChange[] => this.#openChangesIn(roster)
      return { ...(await exchangeRoster(roster, peer, channel, from, proof, report)), roster }
    }
    let result = await run(own, since)
    const { certificate } = result
    if (result.admin === own.label) await this.#noteCertificate(own.lineage, certificate)
    else if (result.origin === own.lineage.origin) {
      const successor = await this.#swapLineages(own, peer, channel, certificate)
      result = await run(successor?.roster ?? own, since === 'no receipts' ? since : 0)
      if (successor !== undefined) {
        const { standing } = result
        const removedSigner = removedSignerOf(own, successor.lineage, successor.roster)
        this.#adoptIfComplete(successor.roster, successor.lineage, peer)
        if (standing === 'removed' || standing === 'unlisted' || removedSigner !== undefined)
          this.#laterKey = { own: own.label, shownBy: peer, removedSigner }
        // Only `removed` is a removal. `unlisted` may mean that the successor's signer has never heard of this daemon.
        result.wasRemoved ||= standing === 'removed' && own.membershipOf(peer) === 'member'
        result.wasRemoved &&= removedSigner === undefined
        // If the successor was not adopted, the result reports the current revision of `own` as sent: the peer merges
        // no record of another admin key, so offering the records again would be useless.
        const revision = since === 'no receipts' ? 0 : own.revision
        return result.roster === this.#host.roster() ? result : { ...result, roster: own, revision }
      }
    }
    // A removal reported under another admin key is ignored, as a replaced key may have signed it (A7 old-key-void).
    if (result.admin !== own.label && own.lineage.length > 0) result.wasRemoved = false
    return result
  }

  /**
   * The lost changes to report in an exchange of `roster`. For a successor that is not adopted yet, these are the
   * changes that the adoption will lose, so reporting them needs no second exchange.
   */
  #openChangesIn(roster: Roster): LostChange[] {
    const host = this.#host
    const state = { roster: host.roster()!, lostChanges: host.lostChanges() }
    const known = withOwnRemoval(state, host.self, host.wasRemoved())
    if (roster === known.roster) return openChanges(known)
    if (
      roster !== this.#partialSuccessor?.roster ||
      roster.size < this.#partialSuccessor.lineage.records
    )
      return []
    return openChanges({ roster, lostChanges: changesLostTo(known, roster, this.#host.self) })
  }

  /**
   * Exchanges lineages with the peer. Returns the successor to fetch, if this daemon may adopt the peer's lineage.
   * Throws PROTOCOL_VIOLATION.
   */
  async #swapLineages(own: Roster, peer: PeerId, channel: Channel, certificate?: Signed) {
    const ownProof = own.membershipRecordOf(this.#host.self)
    channel.send({ endorsements: own.lineage.endorsements, proof: ownProof })
    const { endorsements, proof } = parseJson(Offer, await channel.receive(), 'lineage')
    const lineage = new Lineage(own.lineage.originKey, endorsements)
    if (lineage.origin !== own.lineage.origin) return undefined
    await this.#noteCertificate(lineage, certificate)
    if (!mayAdopt(own, lineage, peer)) {
      if (own.membershipOf(peer) === 'unlisted' && this.#isMember)
        await this.#noteRefusal(peer, lineage, proof)
      return undefined
    }
    await lineage.verify()
    if (this.#partialSuccessor === undefined || !isSame(this.#partialSuccessor.lineage, lineage))
      this.#partialSuccessor = { lineage, roster: new Roster(keyFromText(lineage.admin)) }
    return this.#partialSuccessor
  }

  /**
   * Remembers the peer's certificate and lineage in `shownRecoveryKeys`, so that a later recovery here can outrank
   * them. That is needless if the roster has a recovery key, and the peer's is another or its lineage ranks no higher.
   */
  async #noteCertificate(lineage: Lineage, shown: Signed | undefined): Promise<void> {
    const own = this.#host.roster()!
    const certificate = lineage.certificate ?? shown
    if (certificate === undefined || own.isOrWasLeaf(this.#host.self)) return
    const key = certifiedKeyOf(certificate)
    if (
      own.recoveryKey !== undefined &&
      (key !== own.recoveryKey || !lineage.outranks(own.lineage))
    )
      return
    // An honest peer may relay a certificate that a thief has signed, so an invalid one does not end the link.
    if (!(await isCertified({ lineage, certificate }))) return
    const before = this.#shownRecoveryKeys.get(key)?.lineage
    if (
      before === undefined ? this.#shownRecoveryKeys.size < REFUSALS_MAX : lineage.outranks(before)
    )
      this.#shownRecoveryKeys.set(key, { lineage, certificate })
  }

  /**
   * Notes a refused peer as a lost change if it proves that the roster of another admin key of this fleet listed it.
   * The operator can then let it in (A13 no-silent-lockout). Throws PROTOCOL_VIOLATION.
   */
  async #noteRefusal(peer: PeerId, lineage: Lineage, proof: Signed | undefined): Promise<void> {
    if (proof === undefined) return this.#host.onStranger(peer)
    await lineage.verify()
    await verify(keyFromText(lineage.admin), 'record', proof)
    const { statement } = parseRecord(proof)
    if ((statement?.type !== 'member' && statement?.type !== 'leaf') || statement.peer !== peer)
      throw protocolViolationError('a proof of another peer')
    const { name, ticket } = statement
    const role =
      statement.type === 'leaf'
        ? { isLeaf: true, ownMapBytes: statement.ownMapBytes }
        : { isLeaf: false }
    const from = labelOf(lineage.admin)
    this.#host.onReport(
      [{ kind: 'machine', peer, name, ticket, ...role, from, knownBy: name }],
      peer,
    )
  }

  /**
   * Adopts a successor once all its initial records have arrived (A6 atomic-adoption). `mayAdopt` is checked again,
   * because another exchange may have replaced the roster in force meanwhile. Throws PROTOCOL_VIOLATION.
   */
  #adoptIfComplete(successor: Roster, lineage: Lineage, peer: PeerId): void {
    const { self } = this.#host
    const own = this.#host.roster()!
    if (successor.size < lineage.records || !mayAdopt(own, lineage, peer)) return
    const isOfLineage = isSame(successor.lineage, lineage)
    // A refused successor stays in memory, so that a leaf does not fetch it again at each connection.
    if (isOfLineage && removedSignerOf(own, lineage, successor) !== undefined) return
    this.#partialSuccessor = undefined
    if (!isOfLineage) throw protocolViolationError('a roster of another lineage')
    const role = own.isOrWasLeaf(self) ? 'leaf' : 'member'
    if (successor.membershipOf(self) === role) this.#host.adopt(successor)
  }
}

function withOwnRemoval(
  { roster, lostChanges = [] }: Pick<RosterState, 'roster' | 'lostChanges'>,
  self: PeerId,
  wasRemoved: boolean,
) {
  return { roster, lostChanges: [...(wasRemoved ? ownRemoval(roster, self) : []), ...lostChanges] }
}

const isSame = (a: Lineage, b: Lineage): boolean => a.length === b.length && a.continues(b)

/**
 * Whether `offered` has the recovery key of `own` (A2 first-certificate) and outranks its lineage (A4 only-upward). A
 * lineage that diverges from that of `own` must also come from a member, unless the recovery key has signed the
 * divergence (A5 rivals-from-members). No signature is checked here.
 */
function mayAdopt(own: Roster, offered: Lineage, peer: PeerId): boolean {
  const { lineage, recoveryKey } = own
  if (recoveryKey !== undefined && offered.recoveryKey !== recoveryKey) return false
  if (!offered.outranks(lineage)) return false
  const isRecovery = recoveryKey !== undefined && !offered.hasSameRecovery(lineage)
  return offered.continues(lineage) || isRecovery || own.membershipOf(peer) === 'member'
}

/**
 * Finds a daemon that is removed in `own`, has since signed a key change with the admin key, and is still a member in
 * the successor (A16 removed-cannot-administer). While the successor is incomplete, the signer counts as a member.
 * Waiting is no option, because a daemon that the successor does not list is never sent the rest.
 */
function removedSignerOf(own: Roster, lineage: Lineage, successor: Roster): PeerId | undefined {
  if (!lineage.hasSameRecovery(own.lineage)) return undefined
  const isKept = (peer: PeerId): boolean =>
    successor.size < lineage.records || successor.membershipOf(peer) === 'member'
  return lineage
    .signersSince(own.lineage)
    .map((peer) => peer ?? successor.firstMember)
    .find((peer) => peer !== undefined && own.membershipOf(peer) === 'removed' && isKept(peer))
}

/** The state of the daemon `self` after it has adopted `successor` (A8 report-losses). */
export function stateAfterAdoption(
  state: RosterState,
  successor: Roster,
  self: PeerId,
): RosterState {
  const { roster } = state
  const { lineage } = successor
  invariant(lineage.outranks(roster.lineage), 'A4 only-upward', 'an adoption moves down')
  invariant(successor.size >= lineage.records, 'A6 atomic-adoption', 'records are missing')
  const isRecovery = lineage.recoveries > roster.lineage.recoveries
  const isRival = !isRecovery && !lineage.continues(roster.lineage)
  const known = withOwnRemoval(state, self, state.wasRemoved === true)
  const lostChanges = changesLostTo(known, successor, self)
  const keptOut = new Set(keptOutPeers(state))
  const unsettled = unsettledChanges({ roster: successor, lostChanges })
  const removed = unsettled.flatMap((one) =>
    one.kind === 'removal' &&
    successor.membershipOf(one.peer) !== 'unlisted' &&
    (roster.membershipOf(one.peer) === 'removed' || keptOut.has(one.peer))
      ? [one.peer]
      : [],
  )
  return {
    ...state,
    roster: successor,
    wasRemoved: undefined,
    lacksLineage: undefined,
    lostChanges,
    losses: isRival ? { rival: roster.label, removed: [], dropped: [] } : undefined,
    keptOut: lineage.hasSameRecovery(roster.lineage) ? [...new Set(removed)] : undefined,
  }
}
