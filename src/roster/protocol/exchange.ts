/**
 * Two daemons bring their rosters up to date (F4 roster-first). Both run the same code: in each round both send one
 * message, and then read one. The exchange ends when the digests are equal, or when neither side had anything to send.
 *
 * Records are sent only to listed peers: *members*, and the *leaves* that hold only some maps. They are accepted from
 * anybody, so a new member can send its own listing to a member that was offline, and gets that member's records in the
 * next round. If neither daemon lists the other, each first shows the record that lists itself (F9 mutual-proof). A
 * member also shows that record to a removed daemon that does not list the member, because a daemon believes only a
 * member's word that it was removed.
 *
 * A *receipt* is a member's signed statement of its addresses and of the removals that it has saved. Leaves get
 * receipts for the addresses, but only members may send them. A *lost change* is what a new admin key's roster lacks.
 * Rules: docs/internals/protocol.md#the-roster and docs/internals/admin-key.md
 */
import * as z from 'zod'
import type { PeerId } from '../../net/transport.ts'
import type { Channel } from './channel.ts'
import { LOST_CHANGES_MAX, OFFER_BYTES_MAX, PARENTS_MAX, ROUNDS_MAX } from '../records/limits.ts'
import { Certificate } from '../records/lineage.ts'
import { LostChange } from '../records/records.ts'
import type { Roster, MembershipState } from '../records/roster.ts'
import { Hash, parseJson, Signed, sizeOf } from '../records/signed.ts'
import { protocolViolationError } from '../../errors.ts'

const Message = z.object({
  /** The fingerprint of the sender's admin key, which is its roster's `label`. */
  admin: z.string().max(64),
  /** The fingerprint of the fleet's first admin key. */
  origin: z.string().max(64),
  digests: z.tuple([Hash, Hash]),
  /** The receiver's membership according to the sender's roster. The field explains a refusal, and admits nobody. */
  you: z.enum(['member', 'leaf', 'removed', 'unlisted']),
  have: z.array(Hash).max(PARENTS_MAX).default([]),
  buckets: z.array(z.string().max(16)).max(64).default([]),
  records: z.array(Signed).default([]),
  receipts: z.array(Signed).default([]),
  /** The record that lists the sender. */
  proof: Signed.optional(),
  /**
   * The certificate of the offline key that can replace the admin key. An unlisted peer gets it instead of records,
   * because that peer may be a member restored from an older backup, and need the certificate to use that key
   * (A14 recovery-file-suffices).
   */
  certificate: Certificate.optional(),
  /**
   * The lost changes that await the operator's decision, sent only to members (A8 report-losses). The receiver skips a
   * kind of change that a later release has added.
   */
  lost: z.array(LostChange.optional().catch(undefined)).max(LOST_CHANGES_MAX.reported).optional(),
})
type Message = z.infer<typeof Message>
type RosterDelta = Pick<Message, 'records' | 'receipts' | 'proof'>

export interface Exchanged {
  /** The fingerprint of the peer's admin key. */
  admin: string
  origin: string
  /** This daemon's membership according to the peer's roster. */
  standing: MembershipState
  /**
   * Whether a member says that this daemon was removed. A removed daemon gets no records, so it never sees the record
   * of its removal.
   */
  wasRemoved: boolean
  /**
   * The peer, if it is listed, was offered all records and receipts up to this revision of the local roster. It is 0 if
   * receipts were left out and the digests still differ.
   */
  revision: number
  /** The lost changes that the peer has reported last. */
  lost: LostChange[]
  /** The certificate that the peer has shown. Its signature is not checked. */
  certificate: Signed | undefined
}

/** Throws PROTOCOL_VIOLATION. */
export function decodeMessage(bytes: Uint8Array): Message {
  return parseJson(Message, bytes, 'roster message')
}

/**
 * @param since the revision up to which the peer has the receipts. A handshake passes `no receipts`, because receipts
 *   do not decide who is admitted, and on a slow link they could outlast its deadline.
 * @param proof the record that lists this daemon
 * @param report returns this daemon's open lost changes, given the records that `roster` has at that moment
 */
export async function exchangeRoster(
  roster: Roster,
  peer: PeerId,
  channel: Channel,
  since: number | 'no receipts' = 0,
  proof?: Signed,
  report: () => LostChange[] = () => [],
): Promise<Exchanged> {
  /** The signatures of the records and receipts that the peer has received or sent in this exchange. */
  const signaturesPeerHas = new Set<string>()
  const withReceipts = since !== 'no receipts'
  let last: Message | undefined
  let isProven = false
  let deltasFromLeaf = 0
  let reported = '[]'
  let lost: LostChange[] = []
  let certificate: Signed | undefined
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const you = roster.membershipOf(peer)
    let delta: RosterDelta = { records: [], receipts: [] }
    if (last !== undefined && you !== 'removed' && (you !== 'unlisted' || isProven)) {
      delta = buildRosterDelta(
        roster,
        last,
        withReceipts && last.you !== 'leaf' ? since : Infinity,
        signaturesPeerHas,
      )
    } else if (round === 1 && last?.you === 'unlisted') delta.proof = proof
    const { revision, label: admin } = roster
    const { both: digests, buckets } = roster.digests()
    const summary = {
      digests,
      have: roster.headsAndSampledAncestors(),
      buckets: withReceipts ? buckets : [],
    }
    const changes = you === 'member' ? report().slice(0, LOST_CHANGES_MAX.reported) : []
    const isReportNew = reported !== (reported = JSON.stringify(changes))
    channel.send({
      admin,
      origin: roster.lineage.origin,
      you,
      ...summary,
      ...delta,
      ...(isReportNew && { lost: changes }),
      ...(round === 0 && you === 'unlisted' && { certificate: roster.certificate }),
    } satisfies Message)
    const theirs = decodeMessage(await channel.receive())
    lost = theirs.lost?.filter((one) => one !== undefined) ?? lost
    certificate ??= theirs.certificate
    const [sameRecords, sameReceipts] = digests.map((digest, at) => digest === theirs.digests[at])
    const coversReceipts = withReceipts || (sameRecords && sameReceipts)
    const result = {
      admin: theirs.admin,
      origin: theirs.origin,
      standing: theirs.you,
      wasRemoved: theirs.you === 'removed' && (await isMember(roster, peer, theirs)),
      revision: coversReceipts ? revision : 0,
      lost,
      certificate,
    }
    // Rosters of different admin keys cannot be merged. During a key change, each daemon admits the peer by its own
    // roster.
    if (theirs.admin !== admin) return result
    if (sameRecords && (sameReceipts || !withReceipts)) return result
    // Proofs keep the exchange going only if both sides have sent one.
    const hasProofs = delta.proof !== undefined && theirs.proof !== undefined
    if (round > 0 && isEmpty(delta) && isEmpty(theirs) && !hasProofs) return result
    if (hasProofs) {
      await roster.verifyMembershipRecord(peer, theirs.proof!)
      isProven = true
    }
    await mergeRosterDelta(roster, peer, theirs, signaturesPeerHas)
    // The number of a leaf's deltas is bounded: an honest leaf has no more to send than the merged roster holds, and
    // fills every message but the last.
    if (you === 'leaf' && !isEmpty(theirs) && ++deltasFromLeaf > roster.bytes / OFFER_BYTES_MAX + 2)
      break
    last = theirs
  }
  throw protocolViolationError('too many roster messages')
}

async function isMember(roster: Roster, peer: PeerId, { admin, proof }: Message): Promise<boolean> {
  const listed = roster.membershipOf(peer)
  const mayProve = listed === 'unlisted' && proof !== undefined && admin === roster.label
  return (mayProve ? await roster.verifyMembershipRecord(peer, proof) : listed) === 'member'
}

const isEmpty = ({ records, receipts }: RosterDelta): boolean =>
  records.length + receipts.length === 0

/** Records fill the message first, because the receiver accepts a receipt only from a member that it lists. */
function buildRosterDelta(
  roster: Roster,
  { have, buckets }: Message,
  sinceRevision: number,
  signaturesPeerHas: Set<string>,
): RosterDelta {
  let room = OFFER_BYTES_MAX
  const fitting = (all: Signed[]): Signed[] =>
    all.filter((signed) => {
      if (room <= 0 || signaturesPeerHas.has(signed.signature)) return false
      room -= sizeOf(signed)
      signaturesPeerHas.add(signed.signature)
      return true
    })
  const records = fitting(roster.recordsMissingFrom(have).map(({ signed }) => signed))
  return { records, receipts: fitting(roster.removalReceiptsSince(sinceRevision, buckets)) }
}

async function mergeRosterDelta(
  roster: Roster,
  peer: PeerId,
  { records, receipts }: RosterDelta,
  signaturesPeerHas: Set<string>,
): Promise<void> {
  for (const signed of records) await roster.mergeRecord(signed)
  if (roster.membershipOf(peer) !== 'member') return
  for (const signed of receipts) await roster.mergeRemovalReceipt(signed)
  for (const { signature } of [...records, ...receipts]) signaturesPeerHas.add(signature)
}
