/**
 * Keeps the `MemberLedger` in step with the links and the member list, stores it, and exchanges its
 * horizons with peers. A map stores and sends none of it until it has had a TTL.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { syncBarrier } from '../../commits/work.ts'
import type { EngineContext } from '../../context/engine-context.ts'
import { isExpiryRecordSubkey } from '../../data-types/keys/subkeys.ts'
import type { Change } from '../../map/change.ts'
import type { RawBatch } from '../../map/records/raw-batch.ts'
import { shortId } from '../../members/record.ts'
import type { Peer } from '../../peers/peer.ts'
import type { GcLedger } from '../../wire/messages.ts'
import { settledConfirmation } from './confirmations.ts'
import { horizonOf, KNOWS_NOTHING } from './horizons.ts'
import type { Horizon } from './horizons.ts'
import { ANY_NEIGHBOUR, EVERYBODY, MemberLedger } from './member-ledger.ts'
import { SureTime } from './sure-time.ts'
import { UpdateFreeze } from './update-freeze.ts'

/** A horizon can arrive before the record of its member. It is dropped if that takes longer. */
const STRANGER_MS = 10 * 60_000

export class LedgerKeeper {
  readonly ledger = new MemberLedger()
  readonly freeze: UpdateFreeze
  readonly sureTime: SureTime
  /** The earliest time of an expiry record that was added during the current round, and in the latest batch. */
  earliestRecordMs = Infinity
  #batchRecordMs = Infinity
  readonly #engine: EngineContext
  #isStored: boolean
  #memberListRevision: number | undefined = -1
  #haveLinksChanged = true
  /** The ledger's revision up to which each peer has got the closed horizons, and all of them. */
  readonly #sent = new WeakMap<Peer, { closed: number; all: number }>()
  readonly #strangerSince = new Map<string, number>()

  constructor(engine: EngineContext, latestCommitAt: number) {
    const { replica, options } = engine
    this.#engine = engine
    // A backup has the ledger of another time, or of another daemon.
    const loaded = replica.gcLedger.take()
    const stored = loaded?.restoredAt === options.restoredAt ? loaded : undefined
    this.#isStored = loaded !== undefined
    this.freeze = new UpdateFreeze(engine, stored, () => this.#persist())
    this.sureTime = new SureTime(engine, stored?.sureTime, latestCommitAt)
    this.ledger.load(stored?.horizons ?? [])
    if (stored === undefined && replica.context.dots > 0) this.ledger.raise(EVERYBODY, this.#now)
    if (!this.ledger.entries.has(ANY_NEIGHBOUR)) this.ledger.raise(ANY_NEIGHBOUR, KNOWS_NOTHING)
    this.ledger.setHorizonTimes(this.#latestMs)
    this.ledger.mergeMarks(stored?.marks ?? [], this.#latestMs)
  }

  idOf(peer: string): string {
    const { members, hash } = this.#engine.options
    return members?.get(peer)?.shortId ?? shortId(peer, hash)
  }

  get #wall(): number {
    const now = this.#engine.now()
    return this.#engine.fleetTime.ttlStart(now) ?? now.wall
  }

  /** A later time comes from a wrong clock. */
  get #latestMs(): number {
    return this.#wall + this.#engine.settings.expiry.skew
  }

  get #now(): Horizon {
    return horizonOf(this.#engine.replica, this.#wall, this.#engine.settings.expiry.skew)
  }

  /** The peer gets no data until the store knows of this link, which a crash would otherwise hide. */
  onLinkUp(peer: Peer): void {
    this.#haveLinksChanged = true
    const ids = [this.idOf(peer.id), ANY_NEIGHBOUR]
    const closed = ids.filter((id) => this.ledger.entries.get(id)?.isOpen !== true)
    for (const id of closed) this.ledger.open(id)
    if (this.#isStored && closed.length > 0)
      this.#engine.submit(syncBarrier(this.#engine.sender.holdMessagesTo(peer.id)))
  }

  /** The horizon stays open while a path seems to lead to the peer, and a report must cover what it has got here. */
  onLinkDown(peer: Peer): void {
    this.#haveLinksChanged = true
    const id = this.idOf(peer.id)
    if (this.ledger.entries.has(id)) this.ledger.raise(id, this.#now)
  }

  /** A new member inherits the ledger, which thus outlives any daemon. A leaf gets what it needs in its rounds. */
  onPeerHello(peer: Peer): void {
    const marks = this.#engine.policy.isWritingLeaf ? [] : this.ledger.marks
    if (this.#isStored && !peer.isLeaf) this.#send(peer, false, marks)
  }

  onMessage(peer: Peer, { horizons, marks }: GcLedger): void {
    const { ledger } = this
    const { members, peerId } = this.#engine.options
    const self = this.idOf(peerId)
    ledger.merge(horizons, (id) => id !== self && (!peer.isLeaf || !!members?.byShortId(id)))
    this.#correctFutureHorizons()
    // A false horizon only delays, but a false mark could free a key early.
    if (!peer.isLeaf) ledger.mergeMarks(marks, this.#latestMs)
    this.#isStored = true
  }

  /** The participants may pull before the commit in progress ends. */
  onRoundBegun(): void {
    this.earliestRecordMs = this.#engine.commits.isIdle ? Infinity : this.#batchRecordMs
  }

  /** Precedes the request to join a round, so that each member has the horizons when it takes over. */
  sendBeforeRequest(peer: Peer): void {
    if (!peer.isLeaf) this.#send(peer, false)
  }

  /** Precedes a report, so that the collector has the horizons of all who confirm. */
  sendBeforeReport(peer: Peer): void {
    this.#send(peer, true)
  }

  #send(peer: Peer, includesOpen: boolean, marks: GcLedger['marks'] = []): void {
    const { closed = 0, all = 0 } = this.#sent.get(peer) ?? {}
    const { revision } = this.ledger
    const horizons = this.ledger.horizonsSince(includesOpen ? all : closed, includesOpen)
    this.#sent.set(peer, { closed: revision, all: includesOpen ? revision : all })
    if (horizons.length + marks.length > 0) this.#engine.send(peer, 'gcLedger', { horizons, marks })
  }

  /** Brings the horizons up to date for a report, or for the decision of a round. */
  prepareForRound(): void {
    const now = this.#now
    this.followMembers()
    for (const peer of this.#engine.peers.keys()) this.ledger.raise(this.idOf(peer), now)
    // The collector may have forgotten an absent member, and then never supplies its horizon.
    const { options, policy } = this.#engine
    for (const { shortId: id } of policy.isWritingLeaf ? [] : (options.members?.expected() ?? []))
      if (!this.ledger.entries.has(id)) this.ledger.raise(id, now)
    this.#correctFutureHorizons()
  }

  /** A horizon from a fast clock becomes the present. That happens on arrival too, or peers would hand it round for ever. */
  #correctFutureHorizons(): void {
    const latestMs = this.#latestMs
    let now: Horizon | undefined
    for (const entry of this.ledger.entries.values()) {
      if (entry.horizon.ms > latestMs && entry.horizon.ms > (now ??= this.#now).ms)
        this.ledger.replace(entry, now)
    }
    this.ledger.setHorizonTimes(latestMs)
  }

  /**
   * Assumes that these members may know all that is here. That holds for those of which no participant
   * has reported, and for all beside a participant of the previous release, which reports on none.
   */
  assumeContactWith(members: readonly string[]): void {
    if (members.length === 0) return
    const now = this.#now
    for (const id of members) this.ledger.raise(id, now)
    this.ledger.setHorizonTimes(this.#latestMs)
  }

  /** `firstSeen`: a member that has confirmed nothing still cannot have extended what had expired before it joined. */
  onMemberGone(id: string, firstSeen: number): void {
    const { ledger } = this
    const joinedAt = this.#engine.policy.isNamedMap ? 0 : firstSeen
    ledger.restrictConfirmations(
      ledger.entries.get(id)?.confirmation ?? settledConfirmation(joinedAt),
    )
    ledger.entries.delete(id)
  }

  /** Opens and closes the horizons. It costs nothing unless the links or the member list have changed. */
  followMembers(): void {
    const { ledger } = this
    const { options, peers, policy } = this.#engine
    const { members } = options
    if (!this.#haveLinksChanged && members?.revision === this.#memberListRevision) return
    const isFirst = this.#memberListRevision === -1
    this.#haveLinksChanged = false
    this.#memberListRevision = members?.revision
    const expected = members?.expected() ?? []
    const open = new Set(Array.from(peers.keys(), (peer) => this.idOf(peer)))
    if (peers.size > 0) open.add(ANY_NEIGHBOUR)
    // A leaf passes data only to its own neighbours, and a map may have thousands of others.
    for (const one of policy.isWritingLeaf ? [] : expected)
      if (one.isReachable) open.add(one.shortId)
    const changed = [...ledger.entries].filter(([id, { isOpen }]) => isOpen !== open.has(id))
    const added = [...open].filter((id) => !ledger.entries.has(id))
    const now = changed.some(([, { isOpen }]) => isOpen) ? this.#now : undefined
    for (const id of added) ledger.open(id)
    for (const [id, entry] of changed) {
      if (entry.isOpen) ledger.close(entry, now!)
      else ledger.open(id)
    }
    this.#dropStrangers(new Set([...open, ...expected.map((one) => one.shortId)]), isFirst)
    ledger.setHorizonTimes(this.#latestMs)
    if (this.#isStored && changed.length + added.length > 0) this.#persist()
  }

  /** At the start, a stranger is a member whose departure the store has missed. */
  #dropStrangers(members: ReadonlySet<string>, isStart: boolean): void {
    const { mono } = this.#engine.now()
    const before = new Map(this.#strangerSince)
    this.#strangerSince.clear()
    for (const id of this.ledger.entries.keys()) {
      if (id === EVERYBODY || id === ANY_NEIGHBOUR || members.has(id)) continue
      const since = before.get(id) ?? mono
      const listed = this.#engine.options.members?.byShortId(id)
      if (isStart && listed !== undefined) this.onMemberGone(id, listed.firstSeen)
      else if (listed !== undefined || mono - since > STRANGER_MS) this.ledger.entries.delete(id)
      else this.#strangerSince.set(id, since)
    }
  }

  #persist(): void {
    this.#isStored = this.ledger.isDirty = true
    this.#engine.persistMeta()
  }

  /** Stores the ledger in the same commit as the items that change it. */
  addToBatch(change: Change, batch: RawBatch): void {
    const { ledger } = this
    const { replica, options } = this.#engine
    const latestMs = change.wall + options.settings.expiry.skew
    let recordMs = Infinity
    for (const item of change.added) {
      if (item.ms <= latestMs && ledger.creationTimes.observe(item)) ledger.isDirty = true
      if (item.incarnation !== undefined && isExpiryRecordSubkey(item.key))
        recordMs = Math.min(recordMs, item.ms, item.deadline())
    }
    if (recordMs < Infinity) ledger.unsettleFrom(recordMs)
    this.earliestRecordMs = Math.min(this.earliestRecordMs, recordMs)
    this.#batchRecordMs = recordMs
    if (this.sureTime.update()) ledger.isDirty = true
    if (!this.#isStored || !ledger.isDirty) return
    ledger.isDirty = false
    const [{ restoredAt }, sureTime] = [options, this.sureTime.stored]
    const stored = {
      horizons: ledger.storedEntries,
      marks: ledger.marks,
      ...this.freeze.stored,
      ...(restoredAt !== undefined && { restoredAt }),
      ...(sureTime !== undefined && { sureTime }),
    }
    batch.puts.push(replica.gcLedger.encode(stored, options.hash))
  }

  afterEvents(): void {
    this.followMembers()
    this.freeze.liftIfCaughtUp()
    if (
      !this.#isStored &&
      this.#engine.replica.incarnations.hasDeadlinesOrGarbage &&
      this.#engine.options.members !== undefined
    )
      this.#persist()
  }
}
