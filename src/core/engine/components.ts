/** Constructs and wires the engine's components, and sets the order of their life-cycle hooks. */
import { ConvergenceProtocols } from '../convergence/convergence-protocols.ts'
import { toBinaryString } from '../dots/bytes.ts'
import { GossipBroadcaster } from '../gossip/broadcaster.ts'
import type { EngineHost } from '../context/host.ts'
import type { Command } from '../data-types/write/transaction.ts'
import { ExpiredOnArrivalStats } from '../expiry/expired-on-arrival-stats.ts'
import { GarbageCollector } from '../expiry/gc/collector.ts'
import { KeyDeadlines } from '../expiry/key-deadlines.ts'
import { CompactionScheduler } from '../writes/compaction-scheduler.ts'
import { updateKeyIndexes } from '../data-types/read/key-expiry.ts'
import { ComponentLifeCycle } from '../context/life-cycle.ts'
import { LocalWrites } from '../writes/local-writes.ts'
import { ExpiryPurger } from '../expiry/expiry-purger.ts'
import { EMPTY_GC_HISTORY } from '../map/records/record-layout.ts'
import type { ReplicaMeta } from '../map/records/record-layout.ts'
import type { Replica } from '../map/replica.ts'
import { MemberGossip } from '../gossip/member-gossip.ts'
import type { Now } from '../base/now.ts'
import { PeerLinks } from '../links/peer-links.ts'
import { LinkSender } from '../context/link-sender.ts'
import { NeighbourTracker } from '../gossip/neighbours.ts'
import type { Peer } from '../peers/peer.ts'
import { AntiEntropySchedule } from '../links/schedule.ts'
import { AntiEntropySessions } from '../links/sessions.ts'
import { policyOf } from '../contract/policy.ts'
import type { MapPolicy } from '../contract/policy.ts'
import { ClockMonitor } from '../self/clock.ts'
import { CompletenessTracker } from '../self/completeness.ts'
import { DataFormatSwitch } from '../links/format-switch.ts'
import { DataLossTracker } from '../self/data-loss-tracker.ts'
import { MapIdentity } from '../self/map-identity.ts'
import { ReplicaMetaWriter } from './replica-meta-writer.ts'
import { overrideOptionsForReadOnly } from '../contract/settings.ts'
import type { EngineOptions } from '../contract/settings.ts'
import { PeerReportGuard } from '../trust/peer-report-guard.ts'
import { syncBarrier } from '../commits/work.ts'
import { HoldBackQueue } from '../order/hold-back.ts'
import { WriteOrderMonitor } from '../order/write-order-monitor.ts'
import { StagingMemory } from '../anti-entropy/staging.ts'
import { DivergenceDetector } from '../readers/divergence.ts'
import { DeferredRemovals } from '../readers/deferred-removals.ts'
import { ReaderResync } from '../readers/resync.ts'
import { gcIntervalMs } from '../contract/pacing.ts'
import { LogRateLimiter } from '../context/log-rate-limiter.ts'

export interface EngineComponents {
  policy: MapPolicy
  lifeCycle: ComponentLifeCycle
  replica: Replica
  clock: ClockMonitor
  completeness: CompletenessTracker
  broadcasts: GossipBroadcaster
  holdBack: HoldBackQueue
  staging: StagingMemory
  reportGuard: PeerReportGuard
  /**
   * The map's unique id, which keeps unrelated maps from syncing with each other. Undefined if the
   * fleet uses a key file, because the cluster id in that file serves the same purpose.
   */
  identity: MapIdentity | undefined
  writes: LocalWrites
  format: DataFormatSwitch
  keyDeadlines: KeyDeadlines
  purge: ExpiryPurger
  expiredArrivals: ExpiredOnArrivalStats
  sender: LinkSender
  links: PeerLinks
  sessions: AntiEntropySessions
  neighbours: NeighbourTracker
  convergence: ConvergenceProtocols
  order: WriteOrderMonitor
  collector: GarbageCollector
  /** Absent if the engine was started without a member list. */
  members: MemberGossip | undefined
  loss: DataLossTracker
  metaWriter: ReplicaMetaWriter
  /** Absent unless this replica is a read-only leaf. */
  reader:
    | { divergence: DivergenceDetector; earlyRemovals: DeferredRemovals; resync: ReaderResync }
    | undefined
}

export function createEngineComponents(
  givenOptions: EngineOptions,
  replica: Replica,
  meta: ReplicaMeta,
  host: EngineHost,
  notifyWatchers: (keys: ReadonlySet<string>) => void,
): EngineComponents {
  const policy = policyOf(givenOptions)
  const options = policy.followsUpstream ? overrideOptionsForReadOnly(givenOptions) : givenOptions
  const { settings, random, hasPeers } = options
  const { now, emit, submit, count, commits } = host
  replica.memory.hasHardLimits = policy.isNamedMap
  if (policy.isNamedMap) host.logRateLimiter = new LogRateLimiter(replica.memory)
  updateKeyIndexes(replica, now().wall)
  const lifeCycle = new ComponentLifeCycle()
  const peers = new Map<string, Peer>()
  const sender = new LinkSender(host.unsynced, emit)
  const shared = { options, policy, replica, peers, now, emit, submit, count, send: sender.send }

  // Components that track the replica's own status, and apply local and gossiped writes.
  const clock = new ClockMonitor(settings.expiry.skew, hasPeers, now(), meta.clock)
  const isEmpty = replica.context.dots === 0
  const completeness = new CompletenessTracker(options, meta, isEmpty, now())
  const staging = new StagingMemory(replica.memory, options.sizes)
  const holdBack: HoldBackQueue = new HoldBackQueue({
    ...shared,
    settings,
    staging,
    pullMissingWrites: (author) => schedule.pullMissingWrites(author),
    adjustMassDeletionLimit: (mutations) => reportGuard.adjustMassDeletionLimit(mutations),
  })
  const broadcasts = new GossipBroadcaster({
    ...shared,
    settings,
    holdBack,
    mayPublish: () => links.mayGossip && !format.mayUndoUpgrade,
    mapBufferBytesMax: () => replica.memory.bufferBytesMax,
    otherMemberCount: () => Math.max(peers.size, (options.members?.size ?? 0) - 1),
  })
  const wasComplete = (): boolean => completeness.hasFinishedInitialSync
  const reportGuard = new PeerReportGuard({
    ...shared,
    settings,
    hasFinishedInitialSync: wasComplete,
  })
  const clockInDoubt = (): boolean => clock.state(now()).doubt
  const identity = options.keyless === true ? createMapIdentity() : undefined
  const writes = new LocalWrites({
    ...shared,
    clockInDoubt,
    latestCommitAt: () => metaWriter.currentMeta.clock,
    storeFailure: () => commits.storeFailure,
    submitFirst: (works) => commits.submitFirst(works),
    mustWaitForMemory: (bytes) => collector.mustWaitForMemory(bytes),
    broadcast: (deltas) => broadcasts.add(deltas),
  })
  // Persists the replica's metadata, by an empty commit with an fsync. A crash must not lose the
  // data format or the GC high-water mark (E17 lost-extension-alarm): peers rely on both.
  const store = (): void => shared.submit(syncBarrier(() => undefined))
  const format: DataFormatSwitch = new DataFormatSwitch(
    {
      ...shared,
      persistFormat: store,
      peers: () => peers.values(),
      hasFinishedInitialSync: wasComplete,
      isIdle: () => commits.isIdle,
      hasPeerMemberLists: () => members?.isMemberListSynced === true,
      onUpgraded: () => links.announceDataFormat(),
      runExclusively: (command, done) => writes.runExclusively(command, done),
    },
    meta,
  )
  const { hadFleet, forcedAt } = meta.format2 ?? EMPTY_GC_HISTORY
  const history = { hadFleet, forcedAt }
  const compactorHost = {
    replica,
    random,
    peer: toBinaryString(options.peerHash),
    submit: (command: Command<unknown>) => writes.submitMaintenanceWrite(command),
  }
  const compactor = new CompactionScheduler(compactorHost, now())

  // Links, and the protocols that run on them.
  const readerState = policy.followsUpstream
    ? {
        divergence: new DivergenceDetector(shared),
        earlyRemovals: new DeferredRemovals(replica, submit),
      }
    : undefined
  const convergence = new ConvergenceProtocols({
    ...shared,
    self: { peer: options.peerId, name: options.name },
    memberList: options.members,
    randomBytes: (length) => random.bytes(length),
    hasLoss: () => loss.detectedAt > 0,
    readOnlySyncState: () => readerState?.divergence.syncState,
    isNew: () => !wasComplete() && !writes.mayHaveWritten,
    compare: (peer) => {
      if (peer.hello !== undefined && peer.session === undefined) sessions.startDigestExchange(peer)
    },
  })
  const { catchUpChecks } = convergence
  const schedule = new AntiEntropySchedule(peers, replica.context, options, now)
  const order = new WriteOrderMonitor({
    ...shared,
    isAlone: () => !hasPeers || completeness.isLastMember,
  })
  const neighbours = new NeighbourTracker(shared)
  const sessionsHost = {
    ...shared,
    reader: readerState,
    trust: reportGuard,
    staging,
    clock,
    completeness,
    writer: () => writes.writerState,
    complete: wasComplete,
    lossAt: () => loss.detectedAt,
    storeFailed: () => commits.storeFailure !== undefined,
    retireActor: (reason: string) => writes.retireActor(reason),
  }
  const sessions: AntiEntropySessions = new AntiEntropySessions(sessionsHost, {
    ...shared,
    schedule,
    order,
    catchUpChecks,
    completeness: () => links.completeness(now()),
  })
  const links: PeerLinks = new PeerLinks({
    ...sessionsHost,
    lifeCycle,
    sender,
    schedule,
    sessions,
    neighbours,
    identity,
    format,
    recentDots: broadcasts.recentDots,
    isIdle: () => commits.isIdle,
  })
  const members =
    options.members &&
    new MemberGossip(options.members, {
      ...shared,
      hash: options.hash,
      isNew: () => !wasComplete(),
    })
  const reader = readerState && {
    ...readerState,
    resync: new ReaderResync({ ...shared, ...readerState, completeness, catchUpChecks }),
  }

  // Expiry and garbage collection.
  const collector: GarbageCollector = new GarbageCollector(
    {
      ...shared,
      clock,
      catchUpChecks,
      persistGcState: store,
      isComplete: wasComplete,
      lastDot: () =>
        writes.writerState && { actor: writes.writerState.actor, counter: writes.writerState.head },
      submitCommand: (command, done) => writes.submitMaintenanceWrite(command, done),
      resumeWrites: () => writes.resumePausedWrites(),
      queuedBytes: () => writes.queuedBytes,
    },
    history,
  )
  const keyDeadlines = new KeyDeadlines(replica, now(), notifyWatchers)
  const purge = new ExpiryPurger(replica, settings.expiry, now(), {
    submit,
    clockInDoubt,
    onKeysChanged: notifyWatchers,
    mono: () => now().mono,
    relaxedIntervalMs: () => gcIntervalMs(options),
    mustKeepItem: (item) => compactor.shouldDeferPurge(item, now()),
    wallTimeForPurging: (at) => clock.wallTimeForPurging(at),
    arePurgesTentative: () => collector.isAwaitingPeerClockCheck,
  })
  const expiredArrivals = new ExpiredOnArrivalStats(
    toBinaryString(options.peerHash),
    count,
    wasComplete,
  )

  // Recovery from data loss in the store, and the replica's metadata, which commits persist.
  const loss: DataLossTracker = new DataLossTracker(meta.lossAt, {
    replica,
    peers,
    hasPeers: () =>
      policy.isNamedMap ? options.members!.hasOthers : hasPeers && !completeness.isLastMember,
  })
  const stored = { replica, clock, completeness, loss, identity }
  const format2 = (): NonNullable<ReplicaMeta['format2']> => ({
    ...history,
    isShared: !format.mayUndoUpgrade,
  })
  const metaWriter: ReplicaMetaWriter = new ReplicaMetaWriter(
    { ...meta },
    { ...shared, ...stored, format2 },
  )

  // Components are called in this order. Work that they submit enters a commit in the same order.
  lifeCycle.register([
    broadcasts,
    holdBack,
    host.unsynced,
    reportGuard,
    links,
    links.readers,
    links.pulls,
    reader?.earlyRemovals,
    reader?.resync,
    compactor,
    keyDeadlines,
    purge,
    { afterEvents: assumeFullySyncedIfAllowed },
    members,
    convergence,
    format,
    collector,
    expiredArrivals,
    sessions,
    order,
    neighbours,
    metaWriter,
  ])
  return {
    ...stored,
    policy,
    lifeCycle,
    broadcasts,
    holdBack,
    staging,
    reportGuard,
    writes,
    format,
    keyDeadlines,
    purge,
    expiredArrivals,
    sender,
    links,
    sessions,
    neighbours,
    convergence,
    order,
    collector,
    members,
    metaWriter,
    reader,
  }

  function assumeFullySyncedIfAllowed({ wall, mono }: Now): void {
    const mayAssumeSynced = completeness.mayAssumeFullySynced(() => links.isCaughtUpWithAnyPeer())
    if (mayAssumeSynced && !links.isCatchingUp()) completeness.assumeFullySynced(wall, mono)
  }

  function createMapIdentity(): MapIdentity {
    return new MapIdentity(meta.identity, {
      random,
      now,
      persistIdentity: (done) => submit(syncBarrier((committed) => committed && done())),
      onIdentityPersisted: () => links.announceMapIdentity(),
    })
  }
}
