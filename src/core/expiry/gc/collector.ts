/**
 * Garbage collection of expired keys. Any member may have extended a key's TTL, so the collector
 * first has the members confirm the expiry, in a GC round (`round.ts`). This module schedules the
 * rounds, determines who must take part, and deletes what a round allows (`deletion-rules.ts`).
 *
 * Expired values are hidden at once, so none of this changes what clients read. Any member can be
 * the collector. Normally the last collector starts the next round, because the others back off
 * longer. The collector remembers each member's confirmation (`confirmations.ts`), so members can
 * confirm in different rounds.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { ECHO_ID_BYTES } from '../../convergence/echo.ts'
import { sameBytes, toBinary } from '../../dots/bytes.ts'
import type { Dot } from '../../dots/dot.ts'
import type { Dispatched, Part } from '../../life-cycle.ts'
import type { Change } from '../../map/change.ts'
import type { RoundHistory } from '../../map/records/record-layout.ts'
import { boundAt } from '../../map/replica.ts'
import { gcIntervalMs } from '../../pace.ts'
import type { Peer } from '../../peers/peer.ts'
import type { MapPolicy } from '../../policy.ts'
import type { LinkMessage } from '../../wire/link.ts'
import type { Participant } from '../../wire/messages.ts'
import type { Garbage } from '../generation-index.ts'
import { generationCreatorDot } from '../generation.ts'
import { Confirmations, rulesOutUnseenTtlExtension } from './confirmations.ts'
import { deleteGenerationsCommand } from './deleting.ts'
import { Evictor } from './eviction.ts'
import type { EvictionScope, EvictorHost } from './eviction.ts'
import { Fence } from './fence.ts'
import { LostExtensions } from './lost-extensions.ts'
import { HighWaterMark } from './mark.ts'
import { MemberWatcher } from './member-changes.ts'
import { Rounds } from './round.ts'
import type { RoundsHost } from './round.ts'
import {
  computeFence,
  GARBAGE_SHARE,
  selectDeletable,
  withoutSlowClocks,
  findGarbage,
} from './verdict.ts'
import type { Attendance, Candidate } from './verdict.ts'

/** The minimum pause between two GC rounds. A daemon without peers uses the shorter one below. */
const PAUSE_MS = 1_000
const PAUSE_ALONE_MS = 50
/** A map counts as full at this fraction of its capacity. */
const FULL_SHARE = 0.95
/**
 * Expired data slows down the commands on its key. A GC round starts early once one key has
 * `HOT_KEY_EXPIRED_VALUES` expired strings and collections, or one expired collection with
 * `HOT_KEY_EXPIRED_ELEMENTS` elements.
 */
const HOT_KEY_ITEMS = 8
const HOT_KEY_SUBKEYS = 1_000
/**
 * An `IsolatedGroup` is identified by the GC round that formed it. A daemon without peers is a
 * group by itself without any round, and uses this placeholder id.
 */
const NO_ROUND = '\0'.repeat(ECHO_ID_BYTES)

export interface CollectorHost
  extends EvictorHost, Pick<RoundsHost, 'peers' | 'proofs' | 'submit' | 'send'> {
  policy: MapPolicy
  /** The latest dot of this run's actor. */
  lastDot(): Dot | undefined
  /** Requests a commit, which persists the garbage collector's state. */
  store(): void
}

export interface GarbageState extends Garbage {
  /**
   * The absent members whose confirmation is still missing for the oldest expired key. Empty if
   * there is no garbage.
   */
  waitsFor: { peer: string; name: string }[]
}

export class Collector implements Part {
  readonly history: RoundHistory
  readonly #host: CollectorHost
  readonly #rounds: Rounds
  readonly #fence: Fence
  readonly #lostExtensions: LostExtensions
  readonly #mark: HighWaterMark
  readonly #evictor: Evictor
  readonly #confirmations = new Confirmations()
  readonly #members: MemberWatcher | undefined
  #isRunning = false
  /** Whether another daemon began a GC round while this daemon's round was running. */
  #overlapsOtherRound = false
  /**
   * When to check next whether a periodic GC round is needed; undefined while there is no garbage
   * and no key has a TTL. This and the following times are monotonic.
   */
  #nextRoundAt: number | undefined
  /** The earliest time at which a GC round may start ahead of schedule. */
  #pauseUntil = -Infinity
  /**
   * Before this time, a GC round starts ahead of schedule only if writes are waiting for memory.
   */
  #earlyRoundAt = -Infinity
  #wantsEarlyRound = false
  /**
   * When to run an extra GC round because a member has reconnected; Infinity if none is planned.
   */
  #returnRoundAt = Infinity
  #lastReturnRoundAt = -Infinity
  /**
   * The state at the last GC round: the bytes of garbage left, the revision of the member list, and
   * the absent members.
   */
  #leftBytes = 0
  #revision = -1
  #absent: ReadonlySet<string> = new Set()
  /** The count of clock jumps, and this daemon's latest dot at the last jump. */
  #lastClockJump: { jumps: number; last: Dot | undefined } = { jumps: 0, last: undefined }

  constructor(host: CollectorHost, history: RoundHistory) {
    const { options, replica } = host
    this.#host = host
    this.history = history
    // A backup lacks the TTL extensions made after it was taken, so a restored daemon may delete
    // keys that are still live on its peers. Record the time of the restore, so that the peers log
    // such deletions (E17 lost-extension-alarm).
    history.forcedAt = Math.max(history.forcedAt, options.restoredAt ?? 0)
    replica.memory.waitsFor = () =>
      this.state(host.now().wall).waitsFor.map(({ peer, name }) => name || peer)
    this.#fence = new Fence(options.peerId, NO_ROUND)
    this.#lostExtensions = new LostExtensions(host)
    this.#mark = new HighWaterMark({ ...host, store: () => this.#persistGcHistory() }, history)
    this.#evictor = new Evictor(
      { ...host, isTentative: () => this.areRemovalsTentative },
      this.#mark,
    )
    this.#members = options.members && new MemberWatcher(options.members)
    this.#rounds = new Rounds({
      ...host,
      self: () => this.#buildOwnReport(),
      isSkippingItems: () => replica.memory.isSkippingOnlyValues,
      idleMs: (peer) => this.#minRoundIntervalMs([peer]),
      onOtherRound: () => this.#deferToOtherCollector(),
      onFence: (round, members, since) => {
        if (members.includes(options.peerId)) this.#fence.set(round, members, since, host.lastDot())
      },
    })
  }

  state(wall: number): GarbageState {
    const { generations } = this.#host.replica
    const oldest = generations.allGarbage(wall).next().value
    const waitsFor = []
    for (const { isReachable, record } of this.#host.options.members?.expected() ?? []) {
      const { peer, name } = record
      if (oldest === undefined || (isReachable && !this.#absent.has(peer))) continue
      const confirmation = this.#confirmations.latestFrom(peer)
      if (confirmation?.isExact !== true || !rulesOutUnseenTtlExtension(confirmation, oldest))
        waitsFor.push({ peer, name })
    }
    return { ...generations.garbage(wall), waitsFor }
  }

  /**
   * Whether this daemon has or expects peers, but none has confirmed its clock yet. Until one does,
   * the deletion of expired items is tentative: it is undone if the clock proves to be ahead
   * (E19 tentative-removal).
   */
  get areRemovalsTentative(): boolean {
    const { clock, options, policy } = this.#host
    if (clock.isConfirmed || policy.followsMember) return false
    return options.hasPeers || this.history.hadFleet || this.#memberIds().size > 1
  }

  onLinkUp({ id }: Peer): void {
    this.#fence.onLinkUp(id)
  }

  onPeerHello(peer: Peer): void {
    this.#setHadOtherMembers(true)
    this.#mark.sendTo(peer)
  }

  onLinkDown(peer: Peer): void {
    this.#fence.onLinkDown(peer.id, this.#host.now().mono)
    const { peers, options } = this.#host
    if (peers.size === 0)
      this.#fence.set(NO_ROUND, [options.peerId], Infinity, this.#host.lastDot())
    this.#rounds.onLinkDown(peer)
  }

  /** Dispatches a message. Returns `unknown` if its type does not belong to garbage collection. */
  onMessage(peer: Peer, { type, body }: LinkMessage): Dispatched {
    if (type === 'roundAsk') return this.#rounds.onRequest(peer, body) ? 'done' : 'malformed'
    if (type === 'roundReport') this.#rounds.onReport(peer, body)
    else if (type === 'roundFence')
      this.#rounds.propagateFence(toBinary(body.round), body.members, peer)
    else if (type !== 'roundHistory') return 'unknown'
    else if (Number.isSafeInteger(body.forcedAt)) this.#mark.merge(body.forcedAt, peer)
    else return 'malformed'
    return 'done'
  }

  #setHadOtherMembers(hadFleet: boolean): void {
    if (this.history.hadFleet === hadFleet) return
    this.history.hadFleet = hadFleet
    this.#persistGcHistory()
  }

  #persistGcHistory(): void {
    if (this.#host.replica.format > 1) this.#host.store()
  }

  /**
   * Logs the keys that `change` removes although their TTL was extended. Call it before the change
   * is applied.
   */
  beforeApply(change: Change): void {
    this.#lostExtensions.check(change, this.#mark.ms)
  }

  /**
   * Requests a GC round ahead of schedule if garbage grows fast, or if one key has enough garbage
   * to slow its commands down.
   */
  onCommitted(change: Change): void {
    const { replica } = this.#host
    const { generations, memory } = replica
    if (!generations.expires || this.#wantsEarlyRound || this.#isRunning) return
    const { bytes } = generations.garbage(change.wall)
    if (bytes === 0) return
    this.#wantsEarlyRound = bytes - this.#leftBytes > GARBAGE_SHARE * memory.capacity
    const actor = this.#host.lastDot()?.actor
    for (const item of change.added) {
      if (this.#wantsEarlyRound || item.actor !== actor) continue
      this.#wantsEarlyRound = this.#hasTooManyExpiredItems(generations.of(item)?.key, change.wall)
    }
  }

  #hasTooManyExpiredItems(key: string | undefined, wall: number): boolean {
    if (key === undefined) return false
    const { replica } = this.#host
    const strings = replica.isAlone({ key }) ? [] : replica.siblings(key)
    const expired = strings.filter(
      (item) => (replica.generations.of(item)?.deadline ?? Infinity) <= wall,
    )
    const collections = replica.generations
      .withSubkeys(key)
      .filter(({ deadline }) => deadline <= wall)
    return (
      expired.length + collections.length >= HOT_KEY_ITEMS ||
      collections.some(({ values }) => values >= HOT_KEY_SUBKEYS)
    )
  }

  /**
   * Whether a write of this size must wait until garbage is freed. If so, requests a GC round
   * (E11 collect-then-evict).
   */
  mustWaitForMemory(bytes: number): boolean {
    const waits = this.#evictor.shouldDelayWrite(bytes)
    this.#wantsEarlyRound ||= waits
    return waits
  }

  nextWakeupAt(): number {
    const next = Math.min(
      this.#nextRoundAt ?? Infinity,
      this.#earlyRoundDeadline(),
      this.#returnRoundAt,
    )
    return Math.min(
      this.#isRunning ? Infinity : next,
      this.#evictor.nextWakeupAt(),
      this.#rounds.nextWakeupAt(),
    )
  }

  #earlyRoundDeadline(): number {
    if (!this.#wantsEarlyRound) return Infinity
    return this.#evictor.hasWaitingWrites ? this.#pauseUntil : this.#earlyRoundAt
  }

  /** Starts a GC round if one is due, and otherwise evicts if memory is short. */
  afterEvents(): void {
    const { replica, clock, options } = this.#host
    const { mono, wall } = this.#host.now()
    this.#rounds.onTick()
    if (clock.jumps !== this.#lastClockJump.jumps)
      this.#lastClockJump = { jumps: clock.jumps, last: this.#host.lastDot() }
    this.#handleMemberChanges()
    this.#evictor.tombstones.afterEvents()
    // A daemon runs no GC rounds during its initial sync, so it can free memory only by eviction.
    if (mono >= this.#evictor.nextWakeupAt() || !this.#host.isComplete()) this.#evictWithoutRound()
    if (this.#isRunning) return
    const interval = gcIntervalMs(options)
    if (!replica.generations.expires) {
      this.#nextRoundAt = undefined
      this.#returnRoundAt = Infinity
      this.#wantsEarlyRound = false
      return this.#evictWithoutRound()
    }
    // If members are absent, run the first GC round soon. It establishes that they are cut off, so
    // keys created afterwards can be collected without asking them (`isolated-group.ts`).
    this.#nextRoundAt ??=
      mono +
      (this.#isAnyMemberUnreachable() ? Math.min(interval, PAUSE_MS) : interval) *
        (0.5 + options.random.float() / 2)
    const isScheduled = mono >= Math.min(this.#nextRoundAt, this.#earlyRoundDeadline())
    if (!isScheduled && mono < this.#returnRoundAt) return
    if (this.#returnRoundAt < Infinity && mono >= this.#returnRoundAt) {
      this.#returnRoundAt = Infinity
      this.#lastReturnRoundAt = mono
    }
    this.#wantsEarlyRound = false
    this.#nextRoundAt = mono + interval
    // After a membership change, run a GC round even without garbage. The round establishes which
    // members are cut off, and those need not confirm the expiry of keys created afterwards
    // (`isolated-group.ts`).
    const isDue =
      findGarbage(replica, wall).next().done !== true ||
      this.#revision !== options.members?.revision
    if (isDue && options.members !== undefined && this.#host.isComplete())
      this.#beginRound(!isScheduled)
    else this.#evictWithoutRound()
  }

  #handleMemberChanges(): void {
    const changes = this.#members?.takeChanges()
    if (changes === undefined) return
    const { replica, options, peers } = this.#host
    const { mono, wall } = this.#host.now()
    if (changes.hasLost) this.#confirmations.onMemberGone()
    // A member that was dropped from the list may return with TTL extensions for keys that were
    // collected meanwhile. Raise the mark over all current values, so that such a loss is logged
    // (`forced-gc-mark.ts`). A leaf leaves this to the members, because it takes old departures for
    // new ones after each restart.
    if (changes.hasForgotten && replica.format > 1 && !this.#host.policy.isWritingLeaf) {
      // Cover the newest stored value too: a fast clock may have given it a future timestamp.
      const held = replica.rank(boundAt(1, 0))
      this.#mark.raise(Math.max(wall, held === 0 ? 0 : replica.atRank(held - 1)!.ms))
    }
    if (changes.returned.length === 0 || options.metered === true) return
    if (replica.generations.garbage(wall).items === 0) return
    // A member has reconnected, and can now confirm which keys have expired. Only the daemon that
    // runs a GC round learns this, and that daemon may go offline. So the member's neighbours, and
    // all daemons with inbound connections, each run a round of their own
    // (E6 confirm-before-collect).
    const isVisited =
      changes.returned.some((peer) => peers.has(peer)) ||
      [...peers.values()].some(({ dialled }) => !dialled)
    if (!isVisited || this.#returnRoundAt < Infinity) return
    const soon = mono + PAUSE_MS * (0.5 + options.random.float())
    this.#returnRoundAt = Math.max(
      soon,
      this.#lastReturnRoundAt + options.settings.expiry.purgeInterval,
    )
  }

  #isAnyMemberUnreachable(): boolean {
    return this.#host.options.members?.expected().some(({ isReachable }) => !isReachable) === true
  }

  /**
   * Evicts garbage without consulting the members, if local writes wait for memory or values from
   * peers do not fit.
   */
  #evictWithoutRound(): void {
    if (this.#evictor.hasWaitingWrites) this.#evictor.evictAndResume(this.#evictionScope())
    else if (this.#host.replica.memory.isSkippingItems)
      this.#evictor.makeRoomForPeerItems(this.#evictionScope())
  }

  #evictionScope(): EvictionScope {
    const { clock, peers, options } = this.#host
    // Evict nothing if the linked peers disagree with the local clock: they are more likely right.
    if (peers.size > 0 && !clock.isConfirmed) return 'none'
    return this.#memberIds().size === 1 ? 'all' : (options.settings.expiry.evict ?? 'own')
  }

  /** Backs off because another daemon is running GC rounds. This daemon takes over if they stop. */
  #deferToOtherCollector(): void {
    const { options, replica } = this.#host
    const { mono, wall } = this.#host.now()
    const interval = Math.max(gcIntervalMs(options), this.#minRoundIntervalMs())
    this.#nextRoundAt = mono + interval * (2 + options.random.float())
    this.#overlapsOtherRound ||= this.#isRunning
    this.#pauseUntil = this.#earlyRoundAt = mono + PAUSE_MS
    if (!this.#isAnyMemberUnreachable()) this.#returnRoundAt = Infinity
    this.#leftBytes = replica.generations.garbage(wall).bytes
    this.#revision = options.members?.revision ?? -1
    this.#absent = new Set()
  }

  /**
   * The minimum interval between GC rounds: the longest anti-entropy interval among the metered
   * links to `peers`, or 0 if none is metered.
   */
  #minRoundIntervalMs(peers: Iterable<Peer> = this.#host.peers.values()): number {
    const { metered, settings } = this.#host.options
    const ofPeers = Array.from(peers, ({ idleMs }) => idleMs)
    return Math.max(metered === true ? settings.repair.interval : 0, ...ofPeers)
  }

  #buildOwnReport(): Participant {
    const { options, replica } = this.#host
    const { capacity, isSkippingItems } = replica.memory
    const isFull =
      isSkippingItems || this.#evictor.hasWaitingWrites || replica.bytes >= FULL_SHARE * capacity
    return {
      peer: options.peerId,
      clock: Math.max(0, Math.floor(this.#host.now().wall)),
      members: this.#hashMemberIds(this.#memberIds()),
      ...this.#fence.report(this.#host.lastDot()?.actor),
      capacity: Math.floor(Math.min(Math.max(0, capacity), Number.MAX_SAFE_INTEGER)),
      isFull,
      idleMs: this.#minRoundIntervalMs(),
    }
  }

  /**
   * The members that are asked to confirm a key's expiry before it is deleted, including this
   * daemon.
   */
  #memberIds(): Set<string> {
    const { options, peers } = this.#host
    const expected = options.members?.expected().map(({ record }) => record.peer) ?? []
    return new Set([options.peerId, ...expected, ...peers.keys()])
  }

  #hashMemberIds(peers: ReadonlySet<string>): Uint8Array<ArrayBuffer> {
    const text = [...peers].sort().join('\n')
    return Uint8Array.from(this.#host.options.hash(new TextEncoder().encode(text)).subarray(0, 8))
  }

  #beginRound(sparesMetered: boolean): void {
    const { replica, options, clock } = this.#host
    const id = toBinary(options.random.bytes(ECHO_ID_BYTES))
    const { version } = replica.generations
    const { jumps } = clock
    this.#isRunning = true
    this.#revision = options.members?.revision ?? -1
    this.#rounds.begin(id, sparesMetered, (participants) => {
      const present = withoutSlowClocks(participants, options.settings.expiry.skew)
      const idleMs = Math.max(0, ...participants.map((one) => one.idleMs))
      if (present[0]?.peer !== options.peerId || clock.jumps !== jumps)
        return this.#endRound(0, idleMs, false)
      const { attendance, isEveryone } = this.#recordConfirmations(present, version)
      if (!isEveryone && computeFence(present) === undefined)
        this.#rounds.propagateFence(
          id,
          present.map(({ peer }) => peer),
        )
      const candidates = this.#findGcCandidates(version, present, isEveryone)
      const { safe, forced } = selectDeletable(candidates, attendance, options.settings.expiry)
      if (safe.length + forced.length === 0) return this.#endRound(0, idleMs, isEveryone)
      this.#mark.raiseToCover(forced)
      this.#host.write(deleteGenerationsCommand([...safe, ...forced], version), (count) =>
        this.#endRound(count ?? 0, idleMs, isEveryone),
      )
    })
  }

  /**
   * Records, for each participant of a GC round, the time up to which the collector has seen all
   * its TTL extensions. `indexVersion` is the version of the key generation index when the round
   * began.
   */
  #recordConfirmations(
    present: readonly Participant[],
    version: number,
  ): { attendance: Attendance; isEveryone: boolean } {
    this.#handleMemberChanges()
    const ids = this.#memberIds()
    const hash = this.#hashMemberIds(ids)
    for (const { peer, clock, members } of present) {
      // A member confirms only expiries that have passed by both its own clock and the collector's.
      // A fast clock may be corrected later, which makes an expired key visible again
      // (E16 exact-confirmation).
      const earlier = Math.min(clock, present[0]!.clock)
      this.#confirmations.add(peer, { version, clock: earlier, isExact: sameBytes(members, hash) })
    }
    const isHere = new Set(present.map(({ peer }) => peer))
    this.#absent = new Set([...ids].filter((peer) => !isHere.has(peer)))
    const members = ids.size === 1 && this.#mayHaveUnknownMembers() ? Infinity : ids.size
    const isEveryone =
      members === isHere.size && present.every((one) => sameBytes(one.members, hash))
    return {
      attendance: { present, confirmations: this.#confirmations.retainMembers(ids), members },
      isEveryone,
    }
  }

  /**
   * Whether other members may exist although this daemon expects none: it was restored from a
   * backup, or the others became unreachable without leaving.
   */
  #mayHaveUnknownMembers(): boolean {
    const { members, hasPeers } = this.#host.options
    const others = [...members!.entries()].filter((entry) => entry !== members!.self)
    const haveLeft = others.every(({ record, isForgotten }) => record.isGone || isForgotten)
    if (members!.silent().length > 0) return true
    if (this.#host.policy.isNamedMap) return !haveLeft
    if (others.length === 0 || !haveLeft) return this.history.hadFleet || hasPeers
    this.#setHadOtherMembers(false)
    return false
  }

  /**
   * The garbage that this GC round may delete. A key that was written after the round began is left
   * out, because the participants may not have seen that write.
   */
  #findGcCandidates(
    version: number,
    present: readonly Participant[],
    isEveryone: boolean,
  ): Candidate[] {
    const { replica, clock } = this.#host
    const now = this.#host.now()

    // If the clock may be wrong and no peer can check it, keys may only seem expired. Then collect
    // only keys that this daemon created after the last clock jump: their deadlines were computed
    // from the same clock, so its error cancels out.
    const doubts =
      present.length === 1 && clock.state(now).doubt && !(isEveryone && present[0]!.isFull)
    return [...findGarbage(replica, now.wall)].filter(
      ({ generation: { id, values, changedAt } }) =>
        changedAt <= version &&
        (values === 0 || !doubts || this.#isAfterClockJump(generationCreatorDot(id))),
    )
  }

  #isAfterClockJump({ actor, counter }: Dot): boolean {
    const { last } = this.#lastClockJump
    return (
      actor === this.#host.lastDot()?.actor && (actor !== last?.actor || counter > last.counter)
    )
  }

  #endRound(deleted: number, idleMs: number, isEveryone: boolean): void {
    const { options, replica, peers } = this.#host
    const { mono, wall } = this.#host.now()
    const { purgeInterval } = options.settings.expiry
    this.#host.count('collectionRounds', 1)
    this.#host.count('itemsCollected', deleted)
    this.#isRunning = false
    this.#leftBytes = replica.generations.garbage(wall).bytes
    // If another daemon ran a GC round at the same time, add jitter. Rounds in lockstep would keep
    // replacing each other's `IsolatedGroup`.
    const delay = this.#overlapsOtherRound ? options.random.float() : 0
    this.#overlapsOtherRound = false
    this.#nextRoundAt = mono + Math.max(gcIntervalMs(options), idleMs) * (1 + delay)
    // Back off after a GC round that freed nothing: an immediate retry would free nothing either.
    const pauseMs = peers.size === 0 ? PAUSE_ALONE_MS : PAUSE_MS
    this.#pauseUntil = mono + pauseMs
    this.#earlyRoundAt =
      mono +
      (deleted === 0 && this.#leftBytes > 0 ? Math.max(purgeInterval, 2 * PAUSE_MS) : pauseMs)
    // Evicting an expired key can lose a TTL extension made on another member. If all members took
    // part in this GC round, avoid that risk: the next round can ask them all again.
    if (this.#evictor.hasWaitingWrites || peers.size > 0)
      this.#evictor.evictAndResume(this.#evictionScope(), {
        deleted,
        mayEvictGenerations: !isEveryone,
      })
  }
}
