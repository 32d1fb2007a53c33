/**
 * Two daemons bring their rosters up to date (F4). Both run the same code: in each round both send one message, and then
 * read one. It ends when their digests are equal, or when neither had anything to send.
 *
 * Records go only to members and leaves, but are taken from anybody. So a new member proves itself to a member that was away, and
 * gets its answer in the next round. If neither lists the other, each first shows the record that lists itself (F9).
 * A member also shows that to a removed daemon that does not know it, which would not believe a stranger.
 *
 * Receipts go to leaves too, which find the members by them. They are taken only from members.
 */
import * as z from 'zod'
import type { PeerId } from '../net/transport.ts'
import type { Channel } from './channel.ts'
import { LOST_CHANGES_MAX, OFFER_BYTES_MAX, PARENTS_MAX, ROUNDS_MAX } from './limits.ts'
import { Certificate } from './lineage.ts'
import { LostChange } from './records.ts'
import type { Roster, MembershipState } from './roster.ts'
import { Hash, parseJson, Signed, sizeOf, protocolViolationError } from './signed.ts'

const Message = z.object({
  /** Label of the admin key. */
  admin: z.string().max(64),
  /** Label of the first key of its lineage. Releases up to 0.6.0, which cannot adopt, send none. */
  origin: z.string().max(64).optional(),
  digests: z.tuple([Hash, Hash]),
  /** What the roster of the sender says of the receiver. It only explains a refusal. */
  you: z.enum(['member', 'leaf', 'removed', 'unlisted']),
  have: z.array(Hash).max(PARENTS_MAX).default([]),
  buckets: z.array(z.string().max(16)).max(64).default([]),
  records: z.array(Signed).default([]),
  receipts: z.array(Signed).default([]),
  /** The record that lists the sender. Version 0.3.0 ignores it. */
  proof: Signed.optional(),
  /** The certificate of the recovery key, for a peer that gets no records: it may be a restored hub (A14 recovery-file-suffices). */
  certificate: Certificate.optional(),
  /** The open lost changes of the sender, for a member (A8 report-losses). A kind of a later release is skipped. */
  lost: z.array(LostChange.optional().catch(undefined)).max(LOST_CHANGES_MAX.reported).optional(),
})
type Message = z.infer<typeof Message>
type RosterDelta = Pick<Message, 'records' | 'receipts' | 'proof'>

export interface Exchanged {
  /** The label of the peer's admin key. */
  admin: string
  origin: string | undefined
  /** What the peer says of this daemon. */
  standing: MembershipState
  /** Whether a member says that this daemon was removed. A removed daemon gets no records, so it has only that word. */
  wasRemoved: boolean
  /** The peer was offered everything up to this revision, if it is a member or a leaf. */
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
 * @param since the peer has the receipts up to this revision. `no receipts` is for a handshake: they do not decide who is
 *   admitted, and on a slow link they could outlast it.
 * @param proof the record that lists this daemon
 * @param report the open lost changes of this daemon, by the records that `roster` has at the call
 */
export async function exchangeRoster(
  roster: Roster,
  peer: PeerId,
  channel: Channel,
  since: number | 'no receipts' = 0,
  proof?: Signed,
  report: () => LostChange[] = () => [],
): Promise<Exchanged> {
  /** Signatures of what the peer has got or sent. */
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
    const isWhole = withReceipts || (sameRecords && sameReceipts)
    const result = {
      admin: theirs.admin,
      origin: theirs.origin,
      standing: theirs.you,
      wasRemoved: theirs.you === 'removed' && (await isMember(roster, peer, theirs)),
      revision: isWhole ? revision : 0,
      lost,
      certificate,
    }
    // While a fleet moves to a new admin key, each side admits by its own roster.
    if (theirs.admin !== admin) return result
    if (sameRecords && (sameReceipts || !withReceipts)) return result
    // A single proof does not prolong the exchange: its receiver may be of 0.3.0, and end here.
    const hasProofs = delta.proof !== undefined && theirs.proof !== undefined
    if (round > 0 && isEmpty(delta) && isEmpty(theirs) && !hasProofs) return result
    if (hasProofs) {
      await roster.verifyMembershipRecord(peer, theirs.proof!)
      isProven = true
    }
    await mergeRosterDelta(roster, peer, theirs, signaturesPeerHas)
    // A leaf has no more to offer than the roster that results, and fills each message but the last.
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

/** Records first: a receipt is taken only from a known member. */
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
