/**
 * The roster in memory: a grow-only set (a CRDT) of records that the admin key has signed. Membership depends only on
 * the set, never on the order of arrival. A *member* holds every map, and a *leaf* only some. A machine joins with a
 * *ticket* at that ticket's *redeemer*, a member; a *handover* record names another redeemer. The roster also has the
 * latest *receipt* of each member: its signed statement of its addresses and of the removals that it has saved.
 * Rules: docs/internals/protocol.md#the-roster and docs/internals/admin-key.md
 */
import type { PrivateKey, PublicKey } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import type { PeerId } from '../../net/transport.ts'
import { PARENTS_MAX, ROSTER_BYTES_MAX } from './limits.ts'
import { certifiedKeyOf, Lineage } from './lineage.ts'
import { MapAccessTable } from './map-access-table.ts'
import { isNewer, parseReceipt, parseRecord } from './records.ts'
import type { RemovalReceipt, RosterRecord, Statement, StatementOf } from './records.ts'
import { hashOf, keyFingerprint, keyToText, sign, sizeOf, verify } from './signed.ts'
import type { Signed } from './signed.ts'
import { protocolViolationError } from '../../errors.ts'

export type MembershipState = 'member' | 'leaf' | 'removed' | 'unlisted'

export interface TicketState {
  invite: StatementOf<'invite' | 'inviteLeaf'> | undefined
  isRevoked: boolean
  usedBy: Set<PeerId>
  /** The peers in `usedBy` that have joined since the current admin key was made. */
  usedSinceChangeBy: Set<PeerId>
  /** The most uses that any invitation record of the ticket allows. A renewal may allow fewer than the original. */
  usesMax: number
  /** The member that redeems the ticket now. Undefined if release 0.4.0 issued the ticket and no handover followed. */
  redeemer: { peer: PeerId; epoch: number } | undefined
  /** The ticket's issuer, and every member that a handover has named. Each of them knows the ticket's secret. */
  redeemers: Set<PeerId>
}

interface Digests {
  /** The digest of the records, and that of the receipts. */
  both: [string, string]
  /** The name and digest of each bucket of receipts, so that one new receipt causes only its bucket to be sent. */
  buckets: string[]
}

const BUCKET_DIGEST_LENGTH = 11
/** A receipt's bucket is the last character of its peer id, which gives 58 buckets. */
const bucketOf = (peer: PeerId): string => peer.slice(-1)
const digestOf = (texts: string[]): string => hashOf(texts.sort().join())

const isMembershipStatement = (
  statement: Statement | undefined,
): statement is StatementOf<'member' | 'leaf'> =>
  statement?.type === 'member' || statement?.type === 'leaf'

export class Roster {
  readonly admin: PublicKey
  readonly label: string
  readonly maps = new MapAccessTable()
  /** Counts the changes of records and receipts. */
  revision = 0
  /**
   * A member sends the roster to its leaves when this count rises. It leaves out the changes that no leaf needs soon,
   * or each of a thousand joins would be sent to a thousand leaves.
   */
  revisionForLeaves = 0
  bytes = 0
  /** Called after each new record or receipt. */
  onChange: () => void = () => undefined
  /** The records by hash. Each record is inserted after its predecessors. */
  readonly #records = new Map<string, RosterRecord>()
  readonly #heads = new Set<string>()
  /** The length of the longest chain of predecessors of each record: its Lamport clock. */
  readonly #depths = new Map<string, number>()
  /** The names of the peers that some record lists as a member, and no record as a leaf. */
  readonly #names = new Map<PeerId, string>()
  /** The peers that a record lists as a leaf, also the removed ones. */
  readonly #leaves = new Set<PeerId>()
  /** For each peer, a record that lists it. The peer shows this record to prove its membership. */
  readonly #proofs = new Map<PeerId, Signed>()
  readonly #removed = new Set<PeerId>()
  /** The removed peers whose removal also revokes the ticket with which they joined. */
  readonly #distrusted = new Set<PeerId>()
  readonly #removals = new Map<string, StatementOf<'remove'>>()
  readonly #tickets = new Map<string, TicketState>()
  /**
   * For each peer and each ticket that it has used, the hashes of the records that list the peer with that ticket.
   * There can be several, because a member restored from a backup may list the peer again.
   */
  readonly #uses = new Map<PeerId, Map<string, string[]>>()
  readonly #lateJoins = new Set<PeerId>()
  readonly #dismissed = new Set<string>()
  readonly #retired = new Set<string>()
  readonly #receipts = new Map<PeerId, RemovalReceipt & { revision: number }>()
  /** The addresses that members had in the roster of the previous admin key. */
  readonly #formerAddresses = new Map<PeerId, string[]>()
  readonly #endorsements: Signed[] = []
  /** The certificates that name a recovery key, the offline key that can replace the admin key, in order of arrival. */
  readonly #certificates: Signed[] = []
  #lineage: Lineage | undefined
  #digests: (Digests & { revision: number }) | undefined

  /** The signatures in `stored` are not verified again, because they were verified on arrival. */
  constructor(admin: PublicKey, stored?: { records: Signed[]; receipts: Signed[] }) {
    this.admin = admin
    this.label = keyFingerprint(admin)
    for (const signed of stored?.records ?? []) this.#add(parseRecord(signed))
    for (const signed of stored?.receipts ?? []) this.#storeRemovalReceipt(parseReceipt(signed))
  }

  get lineage(): Lineage {
    return (this.#lineage ??= new Lineage(keyToText(this.admin), [...this.#endorsements]))
  }

  /**
   * The first certificate of a recovery key that this daemon has learnt. It is final, so that a thief of the admin key
   * cannot name another (A2 first-certificate). Unlike membership, the result can depend on the order of arrival.
   */
  get certificate(): Signed | undefined {
    return this.lineage.certificate ?? this.#certificates[0]
  }

  get recoveryKey(): string | undefined {
    return this.certificate && certifiedKeyOf(this.certificate)
  }

  /** Whether the admin key has certified another recovery key than the one that this daemon trusts. */
  get hasRivalRecoveryKey(): boolean {
    return this.#certificates.some(({ body }) => body !== this.certificate!.body)
  }

  /** A removal is permanent (F1 grow-only-roster), and only listed peers are members (F3 listed-only). */
  membershipOf(peer: PeerId): MembershipState {
    if (this.#removed.has(peer)) return 'removed'
    if (this.#leaves.has(peer)) return 'leaf'
    return this.#names.has(peer) ? 'member' : 'unlisted'
  }

  /** Whether the peer is a member or a leaf. */
  lists(peer: PeerId): boolean {
    return ['member', 'leaf'].includes(this.membershipOf(peer))
  }

  isOrWasLeaf(peer: PeerId): boolean {
    return this.#leaves.has(peer)
  }

  nameOf(peer: PeerId): string | undefined {
    return this.#names.get(peer) ?? this.maps.leaf(peer)?.name
  }

  members(): { peer: PeerId; name: string }[] {
    return [...this.#names].flatMap(([peer, name]) =>
      this.#removed.has(peer) ? [] : [{ peer, name }],
    )
  }

  memberAndLeafNodes(): { peer: PeerId; name: string }[] {
    return [...this.members(), ...this.maps.leafNodes().map(({ peer, name }) => ({ peer, name }))]
  }

  /** The removals, by the hash of their records. */
  get removals(): ReadonlyMap<string, StatementOf<'remove'>> {
    return this.#removals
  }

  get tickets(): ReadonlyMap<string, Readonly<TicketState>> {
    return this.#tickets
  }

  /** A ticket with which the peer has joined. */
  ticketOf(peer: PeerId): string | undefined {
    return [...(this.#uses.get(peer)?.keys() ?? [])].at(-1)
  }

  /**
   * The peers that have used a ticket which another machine has revoked without knowing of that use
   * (A12 withdrawals-survive).
   */
  get lateJoins(): ReadonlySet<PeerId> {
    return this.#lateJoins
  }

  /**
   * The peers that have used a ticket beyond its count, at members that were partitioned from each other. The uses with
   * the highest Lamport clocks are the surplus (F6 one-redeemer).
   */
  surplusJoins(): PeerId[] {
    return [...this.#tickets].flatMap(([ticket, { invite, usedBy, usesMax }]) => {
      if (invite === undefined || usedBy.size <= usesMax) return []
      const depthOf = (peer: PeerId): number => {
        const records = this.#uses.get(peer)!.get(ticket)!
        return Math.min(...records.map((hash) => this.#depths.get(hash)!))
      }
      return [...usedBy].sort((a, b) => depthOf(a) - depthOf(b) || (a < b ? -1 : 1)).slice(usesMax)
    })
  }

  /** Whether the peer was removed without `--keep-tickets`, which means that it may be stolen. */
  distrusts(peer: PeerId): boolean {
    return this.#distrusted.has(peer)
  }

  /** The ids of the changes that the roster has lost and that the operator has decided not to restore. */
  get dismissed(): ReadonlySet<string> {
    return this.#dismissed
  }

  /** The ids of the removals, revoked grants and dismissals whose records were pruned at a change of the admin key. */
  get retired(): ReadonlySet<string> {
    return this.#retired
  }

  /**
   * The first peer that a record has listed. After a change of the admin key this is the daemon that signed the change,
   * which release 0.7.0 records nowhere else.
   */
  get firstMember(): PeerId | undefined {
    return this.#proofs.keys().next().value
  }

  /**
   * A ticket also counts as revoked if one of its users was removed without `--keep-tickets`, because that machine may
   * still have the ticket.
   */
  isRevoked({ isRevoked, usedBy }: Readonly<TicketState>): boolean {
    return isRevoked || [...usedBy].some((peer) => this.#distrusted.has(peer))
  }

  /**
   * Whether the peer is a member and the ticket's redeemer. If no record names a redeemer, any member passes, and only
   * the one that has the secret can redeem (F6 one-redeemer).
   */
  mayRedeem(peer: PeerId, ticket: string): boolean {
    const redeemer = this.#tickets.get(ticket)?.redeemer?.peer ?? peer
    return peer === redeemer && this.membershipOf(peer) === 'member'
  }

  /**
   * The check that a joining daemon applies to the member that answered (F6 one-redeemer). A former redeemer passes
   * too, because a handover may have happened during the join.
   */
  isOrWasRedeemer(peer: PeerId, ticket: string): boolean {
    const wasRedeemer = this.#tickets.get(ticket)?.redeemers.has(peer) === true
    return this.mayRedeem(peer, ticket) || (wasRedeemer && this.membershipOf(peer) === 'member')
  }

  get size(): number {
    return this.#records.size
  }

  /** The receipts of members that have lost something by adopting an admin key. */
  receiptsWithLosses(): RemovalReceipt[] {
    return [...this.#receipts.values()].filter(({ losses }) => losses !== undefined)
  }

  removalReceiptOf(peer: PeerId): RemovalReceipt | undefined {
    return this.#receipts.get(peer)
  }

  addressesOf(member: PeerId): string[] {
    return this.removalReceiptOf(member)?.addresses ?? this.#formerAddresses.get(member) ?? []
  }

  /** Signs a record that follows all known ones. */
  async append(key: PrivateKey, statement: Statement): Promise<void> {
    const parents = [...this.#heads].slice(-PARENTS_MAX)
    this.#add(parseRecord(await sign(key, 'record', { ...statement, parents })))
  }

  /**
   * Merges a record that the admin key has signed (F2 admin-signs), but not before its predecessors
   * (F5 predecessors-first). Throws PROTOCOL_VIOLATION.
   */
  async mergeRecord(signed: Signed): Promise<void> {
    if (this.#records.has(hashOf(signed.body))) return
    await verify(this.admin, 'record', signed)
    const record = parseRecord(signed)
    if (!record.parents.every((parent) => this.#records.has(parent))) {
      throw protocolViolationError('a record before its predecessors')
    }
    if (this.bytes + sizeOf(signed) > ROSTER_BYTES_MAX.merge)
      throw protocolViolationError('too many records')
    this.#add(record)
  }

  membershipRecordOf(peer: PeerId): Signed | undefined {
    return this.#proofs.get(peer)
  }

  /**
   * Checks that the record lists the peer and has the admin key's signature, and returns the peer's role. The record is
   * not merged (F9 mutual-proof). Throws PROTOCOL_VIOLATION.
   */
  async verifyMembershipRecord(peer: PeerId, signed: Signed): Promise<'member' | 'leaf'> {
    await verify(this.admin, 'record', signed)
    const { statement } = parseRecord(signed)
    if (!isMembershipStatement(statement) || statement.peer !== peer) {
      throw protocolViolationError('a proof of another peer')
    }
    return statement.type
  }

  /** Takes a receipt that a member has signed for itself. Throws PROTOCOL_VIOLATION. */
  async mergeRemovalReceipt(signed: Signed): Promise<void> {
    const receipt = parseReceipt(signed)
    if (!this.#isNewerRemovalReceipt(receipt)) return
    const { publicKey } = peerIdFromString(receipt.peer)
    if (publicKey === undefined) throw protocolViolationError('a receipt without a key')
    await verify(publicKey, 'receipt', signed)
    this.#storeRemovalReceipt(receipt)
  }

  digests(): Digests {
    if (this.#digests?.revision !== this.revision) {
      const signatures = new Map<string, string[]>()
      for (const { peer, signed } of this.#receipts.values()) {
        const bucket = bucketOf(peer)
        const all = signatures.get(bucket) ?? []
        all.push(signed.signature)
        signatures.set(bucket, all)
      }
      const buckets = [...signatures].map(
        ([bucket, all]) => bucket + digestOf(all).slice(0, BUCKET_DIGEST_LENGTH),
      )
      const both: Digests['both'] = [digestOf([...this.#heads]), digestOf(buckets)]
      this.#digests = { revision: this.revision, both, buckets }
    }
    return this.#digests
  }

  /**
   * The hashes of the heads, and of older records at exponentially growing distances, as in the negotiation of
   * `git fetch`. The peer sends the records that these hashes do not cover.
   */
  headsAndSampledAncestors(): string[] {
    const all = [...this.#records.keys()]
    const older: string[] = []
    for (let back = 2; back <= all.length; back *= 2) older.push(all[all.length - back]!)
    return [...new Set([...this.#heads, ...older])].slice(-PARENTS_MAX)
  }

  /** The records that are neither in `hashes` nor ancestors of those. Each record comes after its predecessors. */
  recordsMissingFrom(hashes: readonly string[]): RosterRecord[] {
    const covered = this.hashesWithAncestors(hashes)
    return [...this.#records.values()].filter(({ hash }) => !covered.has(hash))
  }

  /** @param peerBucketDigests the peer's digests. The receipts of each bucket with an equal digest are left out. */
  removalReceiptsSince(revision: number, peerBucketDigests: readonly string[] = []): Signed[] {
    const same = new Set(
      this.digests()
        .buckets.filter((one) => peerBucketDigests.includes(one))
        .map((one) => one[0]),
    )
    return [...this.#receipts.values()]
      .filter((one) => one.revision > revision && !same.has(bucketOf(one.peer)))
      .map(({ signed }) => signed)
  }

  /** The hashes in `hashes` that this roster knows, and those of all their ancestors. */
  hashesWithAncestors(hashes: readonly string[]): Set<string> {
    const history = new Set<string>()
    for (const todo = [...hashes]; todo.length > 0;) {
      const record = this.#records.get(todo.pop()!)
      if (record === undefined || history.has(record.hash)) continue
      history.add(record.hash)
      todo.push(...record.parents)
    }
    return history
  }

  /** The removals that no other removal follows. */
  headsOfRemovalRecords(): string[] {
    const all = [...this.#removals.keys()]
    const earlier = this.hashesWithAncestors(
      all.flatMap((hash) => this.#records.get(hash)!.parents),
    )
    return all.filter((hash) => !earlier.has(hash)).slice(-PARENTS_MAX)
  }

  #add(record: RosterRecord): void {
    const { hash, parents, statement, signed } = record
    // Two exchanges may have verified this record concurrently.
    if (this.#records.has(hash)) return
    this.#records.set(hash, record)
    this.#depths.set(hash, 1 + Math.max(0, ...parents.map((one) => this.#depths.get(one) ?? 0)))
    this.bytes += sizeOf(signed)
    for (const parent of parents) this.#heads.delete(parent)
    this.#heads.add(hash)
    if (statement !== undefined) this.#apply(hash, statement)
    if (statement?.type === 'revoke') this.#noteLateJoins(hash, [statement.ticket])
    if (statement?.type === 'remove' && statement.keepsTicket !== true)
      this.#noteLateJoins(hash, [...(this.#uses.get(statement.peer)?.keys() ?? [])])
    if (isMembershipStatement(statement)) this.#proofs.set(statement.peer, signed)
    if (this.#affectsLeafNodes(statement)) this.revisionForLeaves++
    this.revision++
    this.onChange()
  }

  #apply(hash: string, statement: Statement): void {
    switch (statement.type) {
      case 'member': {
        const { peer, name, ticket, addresses } = statement
        if (addresses !== undefined) this.#formerAddresses.set(peer, addresses)
        if (ticket !== undefined) this.#noteUse(hash, peer, ticket)
        if (this.#leaves.has(peer)) return
        // Two machines with the admin key may have named the peer concurrently. The smaller name wins.
        if (name <= (this.#names.get(peer) ?? name)) this.#names.set(peer, name)
        return
      }
      case 'leaf': {
        const { peer, ticket } = statement
        if (ticket !== undefined) this.#noteUse(hash, peer, ticket)
        // If another machine has concurrently listed the peer as a member, the role with fewer rights wins.
        this.#leaves.add(peer)
        this.#names.delete(peer)
        this.#receipts.delete(peer)
        this.maps.apply(hash, statement)
        if (this.#removed.has(peer)) this.maps.removeLeafNode(peer)
        return
      }
      case 'remove':
        this.#removed.add(statement.peer)
        if (statement.keepsTicket !== true) this.#distrusted.add(statement.peer)
        this.#removals.set(hash, statement)
        this.#receipts.delete(statement.peer)
        this.maps.removeLeafNode(statement.peer)
        return
      case 'invite':
      case 'inviteLeaf': {
        const { ticket, inviter } = statement
        const state = this.#getOrCreateTicket(ticket)
        // The later expiry wins, because a ticket's original record may arrive after a member restored from a backup
        // has renewed the ticket.
        if (statement.expiresAt >= (state.invite?.expiresAt ?? 0)) state.invite = statement
        state.usesMax = Math.max(state.usesMax, statement.uses)
        if (inviter !== undefined)
          this.#reassignJoinTicketToMember({ ticket, peer: inviter, epoch: 0 })
        if (statement.type === 'inviteLeaf') this.maps.apply(hash, statement)
        return
      }
      case 'handover':
        return this.#reassignJoinTicketToMember(statement)
      case 'revoke':
        this.#getOrCreateTicket(statement.ticket).isRevoked = true
        return
      case 'dismiss':
        this.#dismissed.add(statement.change)
        return
      case 'retired':
        for (const id of statement.ids.match(/.{16}/g)!) this.#retired.add(id)
        return
      case 'endorsement':
        if (this.#endorsements.length + 1 !== this.size) return
        this.#endorsements.push(statement.endorsement)
        this.#lineage = undefined
        return
      case 'recovery':
        this.#certificates.push(statement.certificate)
        return
      case 'grant':
      case 'ungrant':
      case 'map':
      case 'drop':
      case 'resync':
        this.maps.apply(hash, statement)
    }
  }

  #noteUse(hash: string, peer: PeerId, ticket: string): void {
    const state = this.#getOrCreateTicket(ticket)
    const uses = this.#uses.get(peer) ?? new Map<string, string[]>()
    this.#uses.set(peer, uses.set(ticket, [...(uses.get(ticket) ?? []), hash]))
    if (state.usedBy.has(peer)) return
    // A record arrives after its predecessors, so a revocation that is already here was signed without knowing this
    // use.
    if (this.isRevoked(state)) this.#lateJoins.add(peer)
    state.usedBy.add(peer)
    if (this.size > this.lineage.records) state.usedSinceChangeBy.add(peer)
  }

  /** Adds to `lateJoins` the peers whose use of one of `tickets` is not an ancestor of the revoking record `hash`. */
  #noteLateJoins(hash: string, tickets: readonly string[]): void {
    // Usually the new record is the only head. Then every use is its ancestor, and the history need not be walked.
    if (this.#heads.size === 1 || tickets.length === 0) return
    const known = this.hashesWithAncestors([hash])
    for (const ticket of tickets)
      for (const peer of this.#tickets.get(ticket)!.usedBy)
        if (
          !this.#uses
            .get(peer)!
            .get(ticket)!
            .some((use) => known.has(use))
        )
          this.#lateJoins.add(peer)
  }

  /** The peer id breaks the tie of two concurrent handovers. */
  #reassignJoinTicketToMember({
    ticket,
    peer,
    epoch,
  }: Omit<StatementOf<'handover'>, 'type'>): void {
    const state = this.#getOrCreateTicket(ticket)
    state.redeemers.add(peer)
    const before = state.redeemer ?? { peer, epoch: -1 }
    if (epoch > before.epoch || (epoch === before.epoch && peer < before.peer))
      state.redeemer = { peer, epoch }
  }

  /**
   * Whether leaves need the record soon. They need no new ticket, and no record that adds another leaf unless a grant
   * lets that leaf write. They need a ticket's revocation at once: if a member is restored from an older backup, a leaf
   * may be the only daemon that can report it (A12 withdrawals-survive). A handover may be that member's renewal of
   * such a ticket, so they need it too.
   */
  #affectsLeafNodes(statement: Statement | undefined): boolean {
    if (statement?.type === 'leaf') return this.maps.hasWriteGrant(statement.name)
    return !['invite', 'inviteLeaf'].includes(statement?.type ?? '')
  }

  #getOrCreateTicket(id: string): TicketState {
    let state = this.#tickets.get(id)
    if (state === undefined) {
      state = {
        invite: undefined,
        isRevoked: false,
        usedBy: new Set(),
        usedSinceChangeBy: new Set(),
        usesMax: 0,
        redeemer: undefined,
        redeemers: new Set(),
      }
      this.#tickets.set(id, state)
    }
    return state
  }

  #isNewerRemovalReceipt(receipt: RemovalReceipt): boolean {
    const known = this.#receipts.get(receipt.peer)
    const isMember = this.membershipOf(receipt.peer) === 'member'
    return isMember && (known === undefined || isNewer(receipt, known))
  }

  #storeRemovalReceipt(receipt: RemovalReceipt): void {
    if (!this.#isNewerRemovalReceipt(receipt)) return
    this.#receipts.set(receipt.peer, { ...receipt, revision: ++this.revision })
    this.revisionForLeaves++
    this.onChange()
  }
}
