/**
 * What all components of one engine share: its options, its replica and the facts about it, the
 * linked peers, the time, and the ways out, which are effects, commits, messages and metrics.
 */
import { StagingMemory } from '../anti-entropy/staging.ts'
import type { Now } from '../base/now.ts'
import { CommitQueue } from '../commits/commit-queue.ts'
import { UnsyncedCommits } from '../commits/unsynced-commits.ts'
import { syncBarrier } from '../commits/work.ts'
import type { CommitWork } from '../commits/work.ts'
import type { CoreEffect } from '../contract/events.ts'
import { policyOf } from '../contract/policy.ts'
import type { MapPolicy } from '../contract/policy.ts'
import { overrideOptionsForReadOnly } from '../contract/settings.ts'
import type { CoreSettings, EngineOptions } from '../contract/settings.ts'
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { ReplicaMeta } from '../map/records/record-layout.ts'
import type { Replica } from '../map/replica.ts'
import { MemberCensus } from '../members/census.ts'
import type { Peer } from '../peers/peer.ts'
import { ClockMonitor } from '../self/clock.ts'
import { FleetTime } from '../self/fleet-time.ts'
import { CompletenessTracker } from '../self/completeness.ts'
import { DataLossTracker } from '../self/data-loss-tracker.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import { LinkSender } from './link-sender.ts'
import { LogRateLimiter } from './log-rate-limiter.ts'

export class EngineContext {
  readonly options: EngineOptions
  readonly settings: CoreSettings
  readonly policy: MapPolicy
  /** This daemon, as other members know it. */
  readonly self: { peer: string; name: string }
  /** The hash of this daemon's peer id, which is part of each of its actor ids. */
  readonly peerHash: string

  readonly replica: Replica
  readonly staging: StagingMemory
  readonly clock: ClockMonitor
  readonly fleetTime: FleetTime
  readonly completeness: CompletenessTracker
  readonly loss: DataLossTracker
  /** Absent if the engine has no member list. */
  readonly census: MemberCensus | undefined
  /** The linked peers by id. Only `PeerLinks` adds and removes them. */
  readonly peers = new Map<string, Peer>()

  readonly commits = new CommitQueue()
  readonly unsynced = new UnsyncedCommits((work) => this.submit(work))
  readonly sender = new LinkSender(this.unsynced, (effect) => this.emit(effect))
  /** Only a named map has one, because untrusted leaves can trigger its log messages at will. */
  readonly #logRateLimiter: LogRateLimiter | undefined
  readonly #counters = new Map<string, number>()
  #effects: CoreEffect[] = []
  #now: Now

  constructor(given: EngineOptions, replica: Replica, meta: ReplicaMeta, now: Now) {
    const policy = policyOf(given)
    const options = policy.followsUpstream ? overrideOptionsForReadOnly(given) : given
    this.options = options
    this.settings = options.settings
    this.policy = policy
    this.self = { peer: options.peerId, name: options.name }
    this.peerHash = toBinaryString(options.peerHash)
    this.#now = now

    this.replica = replica
    replica.memory.hasHardLimits = policy.isNamedMap
    const { spareGaps, exactIntervals, summaryBytes } = options.sizes
    if (spareGaps !== undefined) replica.memory.spareGaps = spareGaps
    if (summaryBytes !== undefined) replica.counters.summaryBytes = summaryBytes
    if (exactIntervals !== undefined) replica.storedContext.exactIntervalsMax = exactIntervals
    this.#logRateLimiter = policy.isNamedMap ? new LogRateLimiter(replica.memory) : undefined
    this.staging = new StagingMemory(replica.memory, options.sizes)
    this.clock = new ClockMonitor(this.settings.expiry.skew, options.hasPeers, now, meta.clock)
    const isLeaf = policy.isWritingLeaf || policy.followsUpstream
    this.fleetTime = new FleetTime(options.earliestWall, this.settings.expiry.skew, isLeaf)
    const isEmpty = replica.context.dots === 0
    this.completeness = new CompletenessTracker(options, meta, isEmpty, now, policy.isReadOnly)
    this.census = options.members && (options.census ?? new MemberCensus(options.members))
    this.loss = new DataLossTracker(meta.lossAt, {
      replica,
      peers: this.peers,
      hasPeers: () => (policy.isNamedMap ? options.members!.hasOthers : !this.isAlone()),
    })
  }

  now(): Now {
    return this.#now
  }

  /** Whether no other member is configured or left, so that waiting for one is futile. */
  isAlone(): boolean {
    return !this.options.hasPeers || this.completeness.isLastMember
  }

  /**
   * The id of a request that peers remember. It depends on the time too, because a process that was
   * restored from a snapshot draws the same random bytes again.
   */
  newRequestId(bytes: number): string {
    const { hash, random } = this.options
    const seed = `${toBinaryString(random.bytes(bytes))}${this.#now.wall}`
    return toBinaryString(hash(fromBinaryString(seed)).subarray(0, bytes))
  }

  isClockInDoubt(): boolean {
    return this.clock.state(this.#now).doubt
  }

  emit(effect: CoreEffect): void {
    if (this.#logRateLimiter?.shouldEmit(effect, this.#now.mono) !== false)
      this.#effects.push(effect)
  }

  /** Returns the encoded size of the message. */
  send<T extends LinkType>(peer: { id: string }, type: T, body: LinkBodies[T]): number {
    return this.sender.send(peer, type, body)
  }

  submit(work: CommitWork): void {
    this.commits.submit(work)
  }

  /**
   * Persists the replica's metadata, by an empty commit with an fsync. A crash must not lose the
   * data format or the GC high-water mark (E17 lost-extension-alarm): peers rely on both.
   */
  persistMeta(): void {
    this.submit(syncBarrier(() => undefined))
  }

  count(name: string, by: number): void {
    this.#counters.set(name, (this.#counters.get(name) ?? 0) + by)
  }

  /** Sets the time for the events that follow. */
  setNow(now: Now): void {
    this.#now = now
  }

  /** Returns the buffered effects, and clears the buffer. */
  takeEffects(): CoreEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  counters(): Record<string, number> {
    return Object.fromEntries(this.#counters)
  }
}
