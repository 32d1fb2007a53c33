/**
 * Garbage collection of expired keys. Any member may have extended a key's TTL, so the collector
 * first has the members confirm the expiry, in a GC round (`round.ts`). This module schedules the
 * rounds, and deletes what a round allows (`garbage-selector.ts`). `gc-members.ts` determines who
 * must take part.
 *
 * Expired values are hidden at once, so none of this changes what clients read. Any member can be
 * the collector. A member that joins another's round postpones its own, so the collector rarely
 * changes. The collector remembers each member's confirmation, and what it can know
 * (`member-ledger.ts`), so members can confirm in different rounds.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Now } from '../../base/now.ts'
import type { EngineContext } from '../../context/engine-context.ts'
import type { DispatchOutcome } from '../../context/life-cycle.ts'
import { gcIntervalMs } from '../../contract/pacing.ts'
import type { CatchUpChecks } from '../../convergence/catch-up-checks.ts'
import { ECHO_ID_BYTES } from '../../convergence/echo.ts'
import type { GarbageSize } from '../../data-types/incarnations/key-incarnation-index.ts'
import type { KeyIncarnation } from '../../data-types/incarnations/key-incarnation-entry.ts'
import { userKeyOf } from '../../data-types/keys/subkeys.ts'
import { toBinaryString } from '../../dots/bytes.ts'
import type { Change } from '../../map/change.ts'
import type { GcHistory } from '../../map/records/record-layout.ts'
import { rangeBoundAtTime } from '../../items/range-bound.ts'
import type { Peer } from '../../peers/peer.ts'
import type { LinkMessage } from '../../wire/link.ts'
import type { Participant } from '../../wire/messages.ts'
import type { LocalWrites } from '../../writes/local-writes.ts'
import {
  GARBAGE_HIGH_FRACTION,
  medianClockOf,
  withoutSlowClocks,
  FRACTION_TO_FREE,
  findGarbage,
  isLeftToWriters,
} from './deletion-rules.ts'
import { GarbageEvictor } from './eviction.ts'
import { ForcedGcHighWaterMark } from './forced-gc-mark.ts'
import { GarbageSelector } from './garbage-selector.ts'
import { GcMembers } from './gc-members.ts'
import { LedgerKeeper } from './ledger-keeper.ts'
import { LostTtlExtensionDetector } from './lost-ttl-extensions.ts'
import { MemberWatcher } from './member-changes.ts'
import { ReconnectRound } from './reconnect-round.ts'
import { GcRoundProtocol } from './round.ts'
import { turnDelayMs } from './turns.ts'
import { WaitingTombstones } from './waiting-tombstones.ts'
import { makeDeleteKeyIncarnationsCommand } from './write-commands.ts'

/** The minimum pause between two GC rounds. A daemon without peers uses the shorter one below. */
const ROUND_PAUSE_MS = 1_000
const ROUND_PAUSE_ALONE_MS = 50
/** For how many intervals, and up to one more, a participant leaves the next GC round to its collector. */
const TAKEOVER_INTERVALS = 2
/** The GC rounds in which a member that has returned gets to confirm. The first can come before it has caught up. */
const ATTEMPTS = 3
/** How long GC rounds pause while the same garbage waits for the same members. */
const STALEMATE_MS = 10 * 60_000
/** A map counts as full at this fraction of its capacity. */
const FULL_FRACTION = 0.95
/**
 * A key that repeatedly expires and is recreated piles up expired values, which slow down its
 * commands until they are garbage collected. So a GC round starts early if one key has piled up
 * this many values, or if the key holds an expired collection with this many elements.
 */
const HOT_KEY_EXPIRED_VALUES = 8
const HOT_KEY_EXPIRED_ELEMENTS = 1_000

export interface GarbageState extends GarbageSize {
  /** The absent members that hold up the oldest expired key, or the oldest tombstone. */
  waitsFor: { peer: string; name: string }[]
}

export class GarbageCollector {
  readonly history: GcHistory
  readonly ledgerKeeper: LedgerKeeper
  readonly #engine: EngineContext
  readonly #writes: LocalWrites
  readonly #rounds: GcRoundProtocol
  readonly #waitingTombstones: WaitingTombstones
  readonly #lostExtensions: LostTtlExtensionDetector
  readonly #forcedGcMark: ForcedGcHighWaterMark
  readonly #evictor: GarbageEvictor
  readonly #members: GcMembers
  readonly #selector: GarbageSelector
  readonly #memberWatcher: MemberWatcher | undefined
  readonly #reconnectRound: ReconnectRound
  #isRoundRunning = false
  /** Whether another daemon began a GC round while this daemon's round was running. */
  #overlapsOtherRound = false
  /** The median of the clocks in this daemon's last GC round, if one of them was slow. */
  #majorityClock: number | undefined
  /** How many GC rounds may still free nothing before this daemon leaves them to another. */
  #attemptsLeft = 0
  /** After a GC round in which everything waited for unreachable members: its garbage, and when to ask again anyway. */
  #stalemate: { version: number; items: number; until: number } | undefined
  /**
   * When to check next whether a periodic GC round is needed; undefined while there is no garbage
   * and no key has a TTL. This and the following times are monotonic.
   */
  #periodicRoundAt: number | undefined
  /** The earliest time at which a GC round may start ahead of schedule. */
  #pauseUntil = -Infinity
  /** Before this time, a GC round starts ahead of schedule only if writes are waiting for memory. */
  #onDemandBackoffUntil = -Infinity
  #wantsOnDemandRound = false
  /** The state at the last GC round: the bytes of garbage left, and the revision of the member list. */
  #garbageLeftBytes = 0
  #memberListRevision = -1

  constructor(
    engine: EngineContext,
    writes: LocalWrites,
    catchUpChecks: CatchUpChecks,
    history: GcHistory,
    latestCommitAt: number,
  ) {
    const { options, replica } = engine
    this.#engine = engine
    this.#writes = writes
    this.history = history
    // A backup lacks later TTL extensions, so a restored daemon may delete keys that are still live
    // on its peers. Raise the `ForcedGcHighWaterMark`, stored in `forcedAt`, to the time of the
    // restore, so that the peers log such losses (E17 lost-extension-alarm).
    history.forcedAt = Math.max(history.forcedAt, options.restoredAt ?? 0)
    // A refusal advises to remove them, which can lose writes, so that must be worth it.
    replica.memory.membersBlockingGc = () => {
      const { bytes, waitsFor } = this.garbageState(engine.now().wall)
      if (bytes < FRACTION_TO_FREE * (replica.bytes - replica.diskBytes)) return []
      return waitsFor.map(({ peer, name }) => name || peer)
    }
    this.ledgerKeeper = new LedgerKeeper(engine, latestCommitAt)
    this.#members = new GcMembers(engine, history, this.ledgerKeeper)
    this.#selector = new GarbageSelector(engine, writes, this.ledgerKeeper)
    this.#waitingTombstones = new WaitingTombstones(engine, writes, this.#members)
    this.#lostExtensions = new LostTtlExtensionDetector(engine)
    this.#forcedGcMark = new ForcedGcHighWaterMark(engine, history)
    this.#evictor = new GarbageEvictor(engine, writes, {
      isAwaitingPeerClockCheck: () => this.isAwaitingPeerClockCheck,
      members: this.#members,
    })
    this.#memberWatcher = options.members && new MemberWatcher(options.members)
    this.#reconnectRound = new ReconnectRound(engine)
    this.#rounds = new GcRoundProtocol(engine, catchUpChecks, {
      describeSelfAsParticipant: () => this.#describeSelfAsParticipant(),
      minRoundIntervalMs: (peer) => this.#minRoundIntervalMs([peer]),
      onJoinedRemoteRound: () => this.#deferToOtherCollector(),
      ledgerKeeper: this.ledgerKeeper,
    })
  }

  garbageState(wall: number): GarbageState {
    const { replica } = this.#engine
    const oldest = replica.incarnations.iterateGarbage(wall).next().value
    const forKey = oldest === undefined ? [] : this.#members.holdingUp(oldest)
    const absent = new Set([...forKey, ...this.#waitingTombstones.holdingUpOldest()])
    const expired = replica.incarnations.garbageSize(wall)
    const tombstones = replica.waitingTombstones
    return {
      items: expired.items + tombstones.items,
      bytes: expired.bytes + tombstones.bytes,
      waitsFor: Array.from(absent, ({ record: { peer, name } }) => ({ peer, name })),
    }
  }

  /**
   * Whether this daemon has or expects peers, but none has confirmed its clock yet. Until one does,
   * the deletion of expired items is tentative: it is undone if the clock proves to be ahead
   * (E19 tentative-removal).
   */
  get isAwaitingPeerClockCheck(): boolean {
    const { clock, options, policy } = this.#engine
    if (clock.isConfirmedByPeers || policy.followsUpstream) return false
    return options.hasPeers || this.history.hadFleet || this.#members.memberIds().size > 1
  }

  onLinkUp(peer: Peer): void {
    this.ledgerKeeper.onLinkUp(peer)
  }

  onLinkDown(peer: Peer): void {
    this.ledgerKeeper.onLinkDown(peer)
    this.#rounds.onLinkDown(peer)
  }

  onPeerHello(peer: Peer): void {
    this.ledgerKeeper.onPeerHello(peer)
    this.#members.setHadOtherMembers(true)
    this.#forcedGcMark.sendTo(peer)
  }

  /** The last member of a named map may still have writing leaves. */
  onLastMember(): void {
    if (!this.#engine.policy.isNamedMap) this.#members.setHadOtherMembers(false)
  }

  onMessage(peer: Peer, { type, body }: LinkMessage): DispatchOutcome {
    if (type === 'roundAsk')
      return this.#rounds.handleJoinRequest(peer, body) ? 'done' : 'malformed'
    if (type === 'roundReport') this.#rounds.handleParticipantReport(peer, body)
    else if (type === 'gcLedger') this.ledgerKeeper.onMessage(peer, body)
    else if (type !== 'roundHistory') return 'unknown'
    else if (Number.isSafeInteger(body.forcedAt)) this.#forcedGcMark.raiseTo(body.forcedAt, peer)
    else return 'malformed'
    return 'done'
  }

  /** Call it before the change is applied. */
  detectLostTtlExtensions(change: Change): void {
    this.#lostExtensions.logLostTtlExtensions(change, this.history.forcedAt)
  }

  /**
   * Requests a GC round ahead of schedule if garbage grows fast, or if one key has enough garbage
   * to slow its commands down.
   */
  onCommitted(change: Change, now: Now): void {
    this.#waitingTombstones.onCommitted(change, now)
    const { replica } = this.#engine
    const { incarnations, memory } = replica
    if (!incarnations.hasDeadlinesOrGarbage || this.#wantsOnDemandRound || this.#isRoundRunning)
      return
    const { bytes } = incarnations.garbageSize(change.wall)
    if (bytes === 0) return
    if (bytes - this.#garbageLeftBytes > GARBAGE_HIGH_FRACTION * memory.forecastCapacity) {
      const turnAt = this.#engine.now().mono + turnDelayMs(this.#engine.options.members)
      this.#onDemandBackoffUntil = Math.max(this.#onDemandBackoffUntil, turnAt)
      this.#wantsOnDemandRound = true
    }
    const actor = this.#writes.lastDot?.actor
    for (const item of change.added) {
      if (this.#wantsOnDemandRound || item.actor !== actor) continue
      this.#wantsOnDemandRound = this.#hasTooManyExpiredItems(
        item.incarnation === undefined ? incarnations.of(item)?.key : userKeyOf(item.key),
        change.wall,
      )
    }
  }

  #hasTooManyExpiredItems(key: string | undefined, wall: number): boolean {
    if (key === undefined) return false
    const { replica } = this.#engine
    const strings = replica.isAlone({ key }) ? [] : replica.condensedSiblings(key)
    const expired = strings.filter((item) => replica.incarnations.deadlineOf(item) <= wall)
    const collections = replica.incarnations
      .listWithElements(key)
      .filter(({ deadline }) => deadline <= wall)
    return (
      expired.length + collections.length >= HOT_KEY_EXPIRED_VALUES ||
      collections.some(({ valueCount: values }) => values >= HOT_KEY_EXPIRED_ELEMENTS)
    )
  }

  /**
   * Whether a write of this size must wait until garbage is freed. If so, requests a GC round
   * (E11 collect-then-evict).
   */
  mustWaitForMemory(bytes: number): boolean {
    const waits = this.#evictor.shouldDelayWrite(bytes)
    this.#wantsOnDemandRound ||= waits
    return waits
  }

  nextWakeupAt(): number {
    const next = Math.min(
      this.#periodicRoundAt ?? Infinity,
      this.#nextOnDemandGcAt(),
      this.#reconnectRound.dueAt,
    )
    return Math.min(
      this.#isRoundRunning ? Infinity : next,
      this.#evictor.nextWakeupAt(),
      this.#waitingTombstones.nextWakeupAt(),
      this.#rounds.nextWakeupAt(),
    )
  }

  #nextOnDemandGcAt(): number {
    if (!this.#wantsOnDemandRound) return Infinity
    return this.#evictor.hasWaitingWrites ? this.#pauseUntil : this.#onDemandBackoffUntil
  }

  /** Starts a GC round if one is due, and otherwise evicts if memory is short. */
  afterEvents(): void {
    const { replica, options } = this.#engine
    const { mono, wall } = this.#engine.now()
    this.#rounds.onTick()
    this.#selector.afterEvents()
    this.#handleMemberChanges()
    this.ledgerKeeper.afterEvents()
    this.#waitingTombstones.afterEvents(this.#engine.now())
    this.#evictor.tombstoneEvictor.afterEvents()
    // Evict when writes have waited too long for a GC round, or during the initial sync, when none runs.
    if (mono >= this.#evictor.nextWakeupAt() || !this.#engine.completeness.hasFinishedInitialSync)
      this.#evictIfMemoryIsShort()
    if (this.#isRoundRunning) return
    const interval = gcIntervalMs(options)
    if (!replica.incarnations.hasDeadlinesOrGarbage) {
      this.#periodicRoundAt = undefined
      this.#reconnectRound.cancel()
      this.#wantsOnDemandRound = false
      return this.#evictIfMemoryIsShort()
    }
    // If members are unreachable, the first GC round runs soon, to settle their horizons.
    this.#periodicRoundAt ??=
      mono +
      turnDelayMs(options.members) +
      (this.#members.isAnyMemberUnreachable() ? Math.min(interval, ROUND_PAUSE_MS) : interval) *
        (0.5 + options.random.float() / 2)
    const isScheduled = mono >= Math.min(this.#periodicRoundAt, this.#nextOnDemandGcAt())
    if (!this.#reconnectRound.takeTurn(mono) && !isScheduled) return
    this.#wantsOnDemandRound = false
    this.#periodicRoundAt = mono + interval
    // After a membership change a GC round runs even without garbage, so that the horizons spread.
    const isDue =
      (!this.#isStalemate() && this.#hasOwnGarbage(wall)) ||
      this.#memberListRevision !== options.members?.revision
    // Otherwise each commit would ask again, and scan the garbage that must stay for now.
    if (!isDue) this.#garbageLeftBytes = replica.incarnations.garbageSize(wall).bytes
    const mayRun = options.members !== undefined || this.#members.memberIds().size === 1
    if (
      isDue &&
      mayRun &&
      !this.#engine.policy.isReadOnly &&
      this.#engine.completeness.hasFinishedInitialSync
    )
      this.#startGcRound(!isScheduled)
    else this.#evictIfMemoryIsShort()
  }

  /** A stalemate ends when a key expires, or when a key with a TTL is written. */
  #isStalemate(): boolean {
    const [{ incarnations }, { mono, wall }] = [this.#engine.replica, this.#engine.now()]
    if (this.#stalemate === undefined || this.#evictor.hasWaitingWrites) return false
    const { version, items, until } = this.#stalemate
    const isUnchanged = version === incarnations.version
    return mono < until && isUnchanged && items === incarnations.garbageSize(wall).items
  }

  #hasOwnGarbage(wall: number): boolean {
    const isOwn = this.#createOwnGarbageFilter()
    const garbage = findGarbage(this.#engine.replica, wall, this.#members.isOtherMemberSkipping)
    for (const incarnation of garbage) if (isOwn(incarnation)) return true
    return false
  }

  /**
   * Returns a filter for the garbage that is a reason for this daemon to write. While a member skips
   * items, that excludes the expiry records of other reachable members: one that still has the values
   * would rewrite its record after each deletion, for ever (E9 keep-last-record).
   */
  #createOwnGarbageFilter(): (incarnation: KeyIncarnation) => boolean {
    const { replica, options, peers } = this.#engine
    const { members, peerHashOf } = options
    const isAnySkipping = this.#members.isOtherMemberSkipping || replica.memory.isSkippingItems
    if (!isAnySkipping || peerHashOf === undefined) return () => true
    const reachable = members?.expected().filter(({ isReachable }) => isReachable) ?? []
    const others = [...reachable.map(({ record }) => record.peer), ...peers.keys()]
    const peerHashes = new Set(others.map((peer) => toBinaryString(peerHashOf(peer))))
    const { wall } = this.#engine.now()
    return (incarnation) => !isLeftToWriters(replica, incarnation, wall, peerHashes)
  }

  #handleMemberChanges(): void {
    const changes = this.#memberWatcher?.takeChanges()
    if (changes === undefined) return
    this.#stalemate = undefined
    const { replica, options, peers } = this.#engine
    const { mono, wall } = this.#engine.now()
    for (const one of changes.removed) this.ledgerKeeper.onMemberGone(one.shortId, one.firstSeen)
    this.#members.forgetAbsences(changes.reconnectedPeers)
    // A forgotten member may return with a TTL extension for a key that GC has deleted without it.
    // Raise `#forcedGcMark`, so that the member logs the loss (E17 lost-extension-alarm). A writing
    // leaf skips this: it stores no member list, and would forget the same members on each restart.
    if (changes.hasForgottenMember && !this.#engine.policy.isWritingLeaf) {
      // The mark must cover the timestamp of every stored value. That normally means now, but a
      // fast clock may have given the newest value a timestamp in the future.
      const itemCount = replica.rank(rangeBoundAtTime(1, 0))
      this.#forcedGcMark.raiseTo(
        Math.max(wall, itemCount === 0 ? 0 : replica.atRank(itemCount - 1)!.ms),
      )
    }
    if (changes.reconnectedPeers.length === 0 || options.metered === true) return
    if (replica.incarnations.garbageSize(wall).items === 0) return
    // A member has reconnected, so get its confirmation before it goes offline again. That is up to
    // its neighbours, and to the daemons with an inbound connection, which probably stay online
    // (E6 confirm-before-collect).
    const shouldRunOwnRound =
      changes.reconnectedPeers.some((peer) => peers.has(peer)) ||
      [...peers.values()].some(({ dialled }) => !dialled)
    if (!shouldRunOwnRound || this.#reconnectRound.dueAt < Infinity) return
    this.#attemptsLeft = ATTEMPTS
    this.#reconnectRound.plan(mono)
  }

  /** Evicts if local writes wait for memory, or if values from peers do not fit. */
  #evictIfMemoryIsShort(): void {
    if (this.#evictor.hasWaitingWrites) this.#evictor.evictThenResumeWrites()
    else if (this.#engine.replica.memory.isSkippingItems) this.#evictor.makeRoomForPeerItems()
  }

  /** Backs off because another daemon is running GC rounds. This daemon takes over if they stop. */
  #deferToOtherCollector(): void {
    const { options, replica } = this.#engine
    const { mono, wall } = this.#engine.now()
    const interval = Math.max(gcIntervalMs(options), this.#minRoundIntervalMs())
    const turnMs = turnDelayMs(options.members)
    // The other collector lacks the confirmations that absent members have given to this one.
    if (this.#attemptsLeft === 0 || !this.#members.hasConfirmationOfAbsentMember())
      this.#periodicRoundAt =
        mono + turnMs + interval * (TAKEOVER_INTERVALS + options.random.float())
    this.#overlapsOtherRound ||= this.#isRoundRunning
    this.#pauseUntil = mono + ROUND_PAUSE_MS
    this.#onDemandBackoffUntil = this.#pauseUntil + turnMs
    if (this.#members.isAnyMemberUnreachable()) this.#reconnectRound.onJoinedRemoteRound()
    else this.#reconnectRound.cancel()
    this.#garbageLeftBytes = replica.incarnations.garbageSize(wall).bytes
    this.#memberListRevision = options.members?.revision ?? -1
    this.#members.forgetAbsences()
  }

  /**
   * The minimum interval between GC rounds, which saves traffic on metered (pay-per-byte) links. It
   * is the longest anti-entropy interval of any metered daemon, among this daemon and `peers`. 0 if
   * none is metered.
   */
  #minRoundIntervalMs(peers: Iterable<Peer> = this.#engine.peers.values()): number {
    const { metered, settings } = this.#engine.options
    const ofPeers = Array.from(peers, ({ requestedIntervalMs: idleMs }) => idleMs)
    return Math.max(metered === true ? settings.repair.interval : 0, ...ofPeers)
  }

  #describeSelfAsParticipant(): Participant {
    const { options, replica } = this.#engine
    const { forecastCapacity: capacity, isSkippingItems } = replica.memory
    const isFull =
      isSkippingItems || this.#evictor.hasWaitingWrites || replica.bytes >= FULL_FRACTION * capacity
    const { promisedUntil } = this.ledgerKeeper.freeze
    this.ledgerKeeper.prepareForRound()
    return {
      peer: options.peerId,
      clock: Math.max(0, Math.floor(this.#engine.now().wall)),
      ...this.#members.describeMembers(),
      ...(promisedUntil > 0 && { promisedUntil }),
      capacity: Math.floor(Math.min(Math.max(0, capacity), Number.MAX_SAFE_INTEGER)),
      isFull,
      ...(isSkippingItems && { isSkipping: true }),
      idleMs: this.#minRoundIntervalMs(),
    }
  }

  #startGcRound(maySkipMeteredLinks: boolean): void {
    const { replica, options, clock } = this.#engine
    const id = this.#engine.newRequestId(ECHO_ID_BYTES)
    const { version } = replica.incarnations
    const { jumpCount: jumps } = clock
    const began = this.#engine.now()
    const { items } = replica.incarnations.garbageSize(began.wall)
    this.#isRoundRunning = true
    this.#memberListRevision = options.members?.revision ?? -1
    this.ledgerKeeper.onRoundBegun()
    const stalemate = (this.#stalemate = { version, items, until: -Infinity })
    const finish = (reported: Participant[]): void => {
      const participants = [...new Map(reported.map((one) => [one.peer, one])).values()]
      const { skew } = options.settings.expiry
      const median = medianClockOf(participants)
      const isSlow = (one: Participant): boolean => one.clock < median - skew
      const idleMs = Math.max(0, ...participants.map((one) => one.idleMs))
      this.#majorityClock = participants.some(isSlow) ? median : undefined
      if (participants[0]?.peer !== options.peerId || clock.jumpCount !== jumps)
        return this.#finishGcRound(0, idleMs)
      if (isSlow(participants[0])) return this.#finishGcRound(0, idleMs, true)
      const present = withoutSlowClocks(participants, skew)
      this.#handleMemberChanges()
      this.ledgerKeeper.prepareForRound()
      const witnesses = this.#members.recordRound(present, version)
      const { isOtherMemberSkipping } = this.#members
      const selected = this.#selector.select(version, present, witnesses, isOtherMemberSkipping)
      const isComplete = this.#members.absent().every(({ isReachable }) => !isReachable)
      const judged = replica.incarnations.garbageSize(this.#selector.judgedUntil)
      const mustAllWait = selected.length === 0 && judged.items >= items
      if (mustAllWait && isComplete && this.#members.isAnyMemberUnreachable())
        stalemate.until = began.mono + STALEMATE_MS
      // The records of others go along with other garbage, because their writers run no round while
      // this daemon does.
      if (!selected.some(this.#createOwnGarbageFilter())) return this.#finishGcRound(0, idleMs)
      this.#writes.submitMaintenanceWrite(
        makeDeleteKeyIncarnationsCommand(selected, version),
        (count) => this.#finishGcRound(count ?? 0, idleMs),
      )
    }
    const majorityClock = this.#majorityClock
    this.#rounds.startRound({ id, sparesMetered: maySkipMeteredLinks, majorityClock, finish })
  }

  #finishGcRound(deleted: number, idleMs: number, isClockSlow = false): void {
    const { options, replica, peers } = this.#engine
    const { mono, wall } = this.#engine.now()
    const { purgeInterval } = options.settings.expiry
    this.#engine.count('collectionRounds', 1)
    this.#engine.count('itemsCollected', deleted)
    this.#isRoundRunning = false
    this.#attemptsLeft = Math.max(0, this.#attemptsLeft - 1, deleted > 0 ? 1 : 0)
    this.#garbageLeftBytes = replica.incarnations.garbageSize(wall).bytes
    // Jitter after overlapping GC rounds lets one of the collectors win.
    const jitter = this.#overlapsOtherRound ? options.random.float() : 0
    this.#overlapsOtherRound = false
    // A collector with skipped items or a slow clock cannot delete everything, so it lets another take over.
    const yields =
      isClockSlow ||
      (replica.memory.isSkippingItems && peers.size > 0 && !this.#members.isOtherMemberSkipping)
    const delay = yields ? TAKEOVER_INTERVALS + 1 : jitter
    this.#periodicRoundAt = mono + Math.max(gcIntervalMs(options), idleMs) * (1 + delay)
    // Always pause between GC rounds. If this round freed none of the garbage, back off for longer:
    // an immediate retry would fail too.
    const pauseMs = peers.size === 0 ? ROUND_PAUSE_ALONE_MS : ROUND_PAUSE_MS
    this.#pauseUntil = mono + pauseMs
    this.#onDemandBackoffUntil =
      mono +
      (deleted === 0 && this.#garbageLeftBytes > 0
        ? Math.max(purgeInterval, 2 * ROUND_PAUSE_MS)
        : pauseMs)
    if (this.#evictor.hasWaitingWrites || peers.size > 0)
      this.#evictor.evictThenResumeWrites(deleted)
  }
}
