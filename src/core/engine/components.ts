/** Constructs and wires the engine's components, and sets the order of their life-cycle hooks. */
import type { Now } from '../base/now.ts'
import { syncBarrier } from '../commits/work.ts'
import type { EngineContext } from '../context/engine-context.ts'
import { ComponentLifeCycle } from '../context/life-cycle.ts'
import type { CatchUpChecks } from '../convergence/catch-up-checks.ts'
import { ConvergenceProtocols } from '../convergence/convergence-protocols.ts'
import { updateKeyIndexes } from '../data-types/read/key-expiry.ts'
import { ExpiredOnArrivalStats } from '../expiry/expired-on-arrival-stats.ts'
import { ExpiryPurger } from '../expiry/expiry-purger.ts'
import { GarbageCollector } from '../expiry/gc/collector.ts'
import { KeyDeadlines } from '../expiry/key-deadlines.ts'
import { SharedDeadlines } from '../expiry/shared-deadlines.ts'
import { GossipBroadcaster } from '../gossip/broadcaster.ts'
import { MemberGossip } from '../gossip/member-gossip.ts'
import { NeighbourTracker } from '../gossip/neighbours.ts'
import { DigestPush } from '../links/digest-push.ts'
import { PeerLinks } from '../links/peer-links.ts'
import { AntiEntropySchedule } from '../links/schedule.ts'
import { RepairSessions } from '../links/repair-sessions.ts'
import { EMPTY_HISTORY, historyOfFormat1 } from '../map/records/record-layout.ts'
import type { ReplicaMeta } from '../map/records/record-layout.ts'
import { HoldBackQueue } from '../order/hold-back.ts'
import { WriteOrderMonitor } from '../order/write-order-monitor.ts'
import { DeferredRemovals } from '../readers/deferred-removals.ts'
import { DivergenceDetector } from '../readers/divergence.ts'
import { ReaderResync } from '../readers/resync.ts'
import { MapIdentity } from '../self/map-identity.ts'
import { PeerReportGuard } from '../trust/peer-report-guard.ts'
import { CompactionScheduler } from '../writes/compaction-scheduler.ts'
import { LocalWrites } from '../writes/local-writes.ts'
import { ReplicaMetaWriter } from './replica-meta-writer.ts'

export interface EngineComponents {
  lifeCycle: ComponentLifeCycle
  broadcasts: GossipBroadcaster
  holdBack: HoldBackQueue
  reportGuard: PeerReportGuard
  /**
   * The map's unique id, which keeps unrelated maps from syncing with each other. Undefined if the
   * fleet uses a key file, because the cluster id in that file serves the same purpose.
   */
  identity: MapIdentity | undefined
  writes: LocalWrites
  keyDeadlines: KeyDeadlines
  purge: ExpiryPurger
  expiredArrivals: ExpiredOnArrivalStats
  links: PeerLinks
  sessions: RepairSessions
  neighbours: NeighbourTracker
  convergence: ConvergenceProtocols
  order: WriteOrderMonitor
  collector: GarbageCollector
  /** Absent if the engine was started without a member list. */
  members: MemberGossip | undefined
  metaWriter: ReplicaMetaWriter
  /** Absent unless this replica is a read-only leaf. */
  reader: ReturnType<typeof createReader> | undefined
}

export function createEngineComponents(
  engine: EngineContext,
  meta: ReplicaMeta,
  notifyWatchers: (keys: ReadonlySet<string>) => void,
): EngineComponents {
  const { options, replica, completeness } = engine
  updateKeyIndexes(replica, engine.now().wall)
  const lifeCycle = new ComponentLifeCycle()

  // Local and gossiped writes. A callback is a back edge: it reaches a component further down.
  const reportGuard = new PeerReportGuard(engine)
  const schedule = new AntiEntropySchedule(engine)
  const holdBack = new HoldBackQueue(engine, {
    pullMissingWrites: (author) => schedule.pullMissingWrites(author),
  })
  const neighbours: NeighbourTracker = new NeighbourTracker(engine, {
    nonce: () => links.handshake.nonce,
    onNeighbourLostLink: () => members?.onNeighbourLostLink(),
  })
  const broadcasts = new GossipBroadcaster(engine, holdBack, {
    mayPublish: () => links.mayGossip,
    originToName: () => neighbours.originToName(),
  })
  const identity = options.keyless === true ? createMapIdentity() : undefined
  const writes = new LocalWrites(engine, {
    latestCommitAt: () => metaWriter.currentMeta.clock,
    mustWaitForMemory: (bytes) => collector.mustWaitForMemory(bytes),
    broadcast: (deltas) => broadcasts.add(deltas),
  })
  const members = options.members && new MemberGossip(engine, options.members)
  const compactor = new CompactionScheduler(engine, writes)

  // Links, and the protocols that run on them.
  const convergence: ConvergenceProtocols = new ConvergenceProtocols(engine, {
    writes,
    nonce: () => links.handshake.nonce,
    readOnlySyncState: () => reader?.divergence.syncState,
    compare: (peer) => {
      if (peer.hello !== undefined && peer.session === undefined) sessions.startDigestExchange(peer)
    },
  })
  const { catchUpChecks } = convergence
  const reader = engine.policy.followsUpstream ? createReader(engine, catchUpChecks) : undefined
  const order = new WriteOrderMonitor(engine)
  const linked = { writes, trust: reportGuard, reader, schedule }
  const digestPush = new DigestPush(engine, {
    buildDigest: (clock, peer) => sessions.buildDigest(clock, peer),
    unmeteredReaders: () => links.readers.unmetered,
  })
  const sessions: RepairSessions = new RepairSessions(engine, {
    ...linked,
    digestPush,
    order,
    catchUpChecks,
    completeness: () => links.completeness(engine.now()),
  })
  const links: PeerLinks = new PeerLinks(engine, {
    ...linked,
    lifeCycle,
    sessions,
    neighbours,
    identity,
    recentDots: broadcasts.recentDots,
    sessionWaits: convergence.sessionWaits,
  })

  // Expiry and garbage collection.
  const { hadFleet, forcedAt } =
    meta.history ?? historyOfFormat1(Array.from(replica.context, ([actor]) => actor))
  // A damaged store may have lost the flag.
  const history = { hadFleet: hadFleet || (meta.lossAt > 0 && options.hasPeers), forcedAt }
  const collector: GarbageCollector = new GarbageCollector(
    engine,
    writes,
    catchUpChecks,
    history,
    meta.clock,
  )
  const keyDeadlines = new KeyDeadlines(replica, engine.now(), notifyWatchers)
  const purge = new ExpiryPurger(engine, {
    onKeysChanged: notifyWatchers,
    mustKeepItem: (item, dueAt) => compactor.shouldDeferPurge(item, dueAt, engine.now()),
    arePurgesTentative: () => collector.isAwaitingPeerClockCheck,
  })
  const expiredArrivals = new ExpiredOnArrivalStats(engine)

  const metaWriter: ReplicaMetaWriter = new ReplicaMetaWriter(
    engine,
    { ...meta },
    {
      identity,
      addGcLedger: (change, batch) => collector.ledgerKeeper.addToBatch(change, batch),
      history: () => {
        const { founderAsOf } = completeness
        return { ...EMPTY_HISTORY, ...history, ...(founderAsOf !== undefined && { founderAsOf }) }
      },
    },
  )

  // Components are called in this order. Work that they submit enters a commit in the same order.
  lifeCycle.register([
    broadcasts,
    holdBack,
    engine.unsynced,
    reportGuard,
    links,
    links.readers,
    links.pulls,
    reader?.earlyRemovals,
    reader?.resync,
    compactor,
    engine.policy.isReadOnly ? undefined : new SharedDeadlines(engine, writes, catchUpChecks),
    keyDeadlines,
    purge,
    { afterEvents: assumeFullySyncedIfAllowed },
    engine.census,
    members,
    convergence,
    collector,
    expiredArrivals,
    sessions,
    digestPush,
    order,
    neighbours,
    metaWriter,
  ])
  return {
    identity,
    lifeCycle,
    broadcasts,
    holdBack,
    reportGuard,
    writes,
    keyDeadlines,
    purge,
    expiredArrivals,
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
    const mayAssumeSynced = completeness.mayAssumeFullySynced(() => links.hasCaughtUpAsFounder())
    if (mayAssumeSynced && !links.isCatchingUp()) completeness.assumeFullySynced(wall, mono)
  }

  function createMapIdentity(): MapIdentity {
    return new MapIdentity(meta.identity, {
      random: options.random,
      now: () => engine.now(),
      persistIdentity: (done) => engine.submit(syncBarrier((committed) => committed && done())),
      onIdentityPersisted: () => links.announceMapIdentity(),
    })
  }
}

function createReader(
  engine: EngineContext,
  catchUpChecks: CatchUpChecks,
): { divergence: DivergenceDetector; earlyRemovals: DeferredRemovals; resync: ReaderResync } {
  const divergence = new DivergenceDetector(engine)
  const resync = new ReaderResync(engine, divergence, catchUpChecks)
  return { divergence, earlyRemovals: new DeferredRemovals(engine), resync }
}
