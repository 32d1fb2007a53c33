/** Constructs and wires the engine's components, and sets the order of their life-cycle hooks. */
import { Questions } from './convergence/questions.ts'
import { toBinary } from './dots/bytes.ts'
import { Broadcasts } from './gossip/broadcasts.ts'
import type { EngineHost } from './host.ts'
import type { Command } from './data-types/write/transaction.ts'
import { ExpiredArrivals } from './expiry/expired-arrivals.ts'
import { Collector } from './expiry/gc/collector.ts'
import { KeyDeadlines } from './expiry/key-deadlines.ts'
import { Compactor } from './data-types/compaction/compactor.ts'
import { updateKeyIndexes } from './data-types/read/key-ends.ts'
import { LifeCycle } from './life-cycle.ts'
import { LocalWrites } from './local-writes.ts'
import { Purge } from './map/purge.ts'
import { NO_HISTORY } from './map/records/record-layout.ts'
import type { Meta } from './map/records/record-layout.ts'
import type { Replica } from './map/replica.ts'
import { MemberGossip } from './members/member-gossip.ts'
import type { Now } from './now.ts'
import { PeerLinks } from './peer-links.ts'
import { LinkSender } from './peers/link-sender.ts'
import { NeighbourTracker } from './peers/neighbours.ts'
import type { Peer } from './peers/peer.ts'
import { Schedule } from './peers/schedule.ts'
import { Sessions } from './peers/sessions.ts'
import { policyOf } from './policy.ts'
import type { MapPolicy } from './policy.ts'
import { ClockMonitor } from './self/clock.ts'
import { CompletenessTracker } from './self/completeness.ts'
import { FormatSwitch } from './self/format.ts'
import { LossTracker } from './self/loss.ts'
import { MapIdentity } from './self/map-identity.ts'
import { OwnState } from './self/own-state.ts'
import { readerOptions } from './settings.ts'
import type { EngineOptions } from './settings.ts'
import { Trust } from './trust/trust.ts'
import { syncBarrier } from './work.ts'
import { HoldBack } from './order/hold-back.ts'
import { OrderKeeper } from './order/order-keeper.ts'
import { Staging } from './order/staging.ts'
import { Divergence } from './readers/divergence.ts'
import { EarlyRemovals } from './readers/early-removals.ts'
import { Resync } from './readers/resync.ts'
import { gcIntervalMs } from './pace.ts'
import { ReportLimit } from './report-limit.ts'

export interface EngineParts {
  policy: MapPolicy
  lifeCycle: LifeCycle
  replica: Replica
  clock: ClockMonitor
  completeness: CompletenessTracker
  broadcasts: Broadcasts
  holdBack: HoldBack
  staging: Staging
  trust: Trust
  /**
   * The id that tells this map from unrelated ones. Absent if the fleet has a network key (its
   * shared secret), whose cluster id serves that purpose.
   */
  identity: MapIdentity | undefined
  writes: LocalWrites
  format: FormatSwitch
  keyDeadlines: KeyDeadlines
  purge: Purge
  expiredArrivals: ExpiredArrivals
  sender: LinkSender
  links: PeerLinks
  sessions: Sessions
  neighbours: NeighbourTracker
  questions: Questions
  order: OrderKeeper
  collector: Collector
  /** Absent if the engine was started without a member list. */
  members: MemberGossip | undefined
  loss: LossTracker
  own: OwnState
  /** Absent unless this replica is a read-only leaf. */
  reader: { divergence: Divergence; earlyRemovals: EarlyRemovals; resync: Resync } | undefined
}

export function assembleEngineParts(
  given: EngineOptions,
  replica: Replica,
  meta: Meta,
  host: EngineHost,
  notifyWatchers: (keys: ReadonlySet<string>) => void,
): EngineParts {
  const policy = policyOf(given)
  const options = policy.followsMember ? readerOptions(given) : given
  const { settings, random, hasPeers } = options
  const { now, emit, submit, count, commits } = host
  replica.memory.isConfined = policy.isNamedMap
  if (policy.isNamedMap) host.reportLimit = new ReportLimit(replica.memory)
  updateKeyIndexes(replica, now().wall)
  const lifeCycle = new LifeCycle()
  const peers = new Map<string, Peer>()
  const sender = new LinkSender(host.unsynced, emit)
  const shared = { options, policy, replica, peers, now, emit, submit, count, send: sender.send }

  // Components that track the replica's own status, and apply local and gossiped writes.
  const clock = new ClockMonitor(settings.expiry.skew, hasPeers, now(), meta.clock)
  const isEmpty = replica.context.dots === 0
  const completeness = new CompletenessTracker(options, meta, isEmpty, now())
  const staging = new Staging(replica.memory, options.sizes)
  const holdBack: HoldBack = new HoldBack({
    ...shared,
    settings,
    staging,
    pull: (author) => schedule.pullMissingWrites(author),
    countUnexplainedMutations: (mutations) => trust.countUnexplainedMutations(mutations),
  })
  const broadcasts = new Broadcasts({
    ...shared,
    settings,
    holdBack,
    mayPublish: () => links.mayGossip && !format.isProvisional,
    bufferBytes: () => replica.memory.bufferBytes,
    otherMembers: () => Math.max(peers.size, (options.members?.size ?? 0) - 1),
  })
  const wasComplete = (): boolean => completeness.wasEverComplete
  const trust = new Trust({ ...shared, settings, wasComplete })
  const clockInDoubt = (): boolean => clock.state(now()).doubt
  const identity = options.keyless === true ? newIdentity() : undefined
  const writes = new LocalWrites({
    ...shared,
    clockInDoubt,
    committedAt: () => own.meta.clock,
    storeFailed: () => commits.failure,
    submitFirst: (works) => commits.submitFirst(works),
    waitsForMemory: (bytes) => collector.mustWaitForMemory(bytes),
    broadcast: (deltas) => broadcasts.add(deltas),
  })
  // Persists the metadata with an fsync. Once this daemon has announced its data format or its
  // garbage collection high-water mark, peers rely on that value.
  const store = (): void => shared.submit(syncBarrier(() => undefined))
  const format: FormatSwitch = new FormatSwitch(
    {
      ...shared,
      store,
      peers: () => peers.values(),
      isComplete: wasComplete,
      isIdle: () => commits.idle,
      knowsMembers: () => members?.isMemberListSynced === true,
      switched: () => links.announceFormat(),
      runExclusively: (command, done) => writes.runExclusively(command, done),
    },
    meta,
  )
  const { hadFleet, forcedAt } = meta.format2 ?? NO_HISTORY
  const history = { hadFleet, forcedAt }
  const compactorHost = {
    replica,
    random,
    peer: toBinary(options.peerHash),
    submit: (command: Command<unknown>) => writes.submitInternal(command),
  }
  const compactor = new Compactor(compactorHost, now())

  // Links, and the protocols that run on them.
  const readerState = policy.followsMember
    ? { divergence: new Divergence(shared), earlyRemovals: new EarlyRemovals(replica, submit) }
    : undefined
  const questions = new Questions({
    ...shared,
    self: { peer: options.peerId, name: options.name },
    randomBytes: (length) => random.bytes(length),
    hasLoss: () => loss.detectedAt > 0,
    standingOfReader: () => readerState?.divergence.syncState,
    isNew: () => !wasComplete() && !writes.mayHaveWritten,
    compare: (peer) => {
      if (peer.hello !== undefined && peer.session === undefined) sessions.startComparison(peer)
    },
  })
  const { proofs } = questions
  const schedule = new Schedule(peers, replica.context, options, now)
  const order = new OrderKeeper({ ...shared, isAlone: () => !hasPeers || completeness.isLast })
  const neighbours = new NeighbourTracker(shared)
  const sessionsHost = {
    ...shared,
    reader: readerState,
    trust,
    staging,
    clock,
    completeness,
    writer: () => writes.writer,
    complete: wasComplete,
    lossAt: () => loss.detectedAt,
    storeFailed: () => commits.failure !== undefined,
    retireActor: (reason: string) => writes.retireActor(reason),
  }
  const sessions: Sessions = new Sessions(sessionsHost, {
    ...shared,
    schedule,
    order,
    proofs,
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
    recent: broadcasts.recent,
    isIdle: () => commits.idle,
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
    resync: new Resync({ ...shared, ...readerState, completeness, proofs }),
  }

  // Expiry and garbage collection.
  const collector: Collector = new Collector(
    {
      ...shared,
      clock,
      proofs,
      store,
      isComplete: wasComplete,
      lastDot: () => writes.writer && { actor: writes.writer.actor, counter: writes.writer.head },
      write: (command, done) => writes.submitInternal(command, done),
      release: () => writes.resume(),
      queuedBytes: () => writes.queuedBytes,
    },
    history,
  )
  const keyDeadlines = new KeyDeadlines(replica, now(), notifyWatchers)
  const purge = new Purge(replica, settings.expiry, now(), {
    submit,
    clockInDoubt,
    changed: notifyWatchers,
    mono: () => now().mono,
    everyMs: () => gcIntervalMs(options),
    keeps: (item) => compactor.keeps(item, now()),
    purgeTime: (at) => clock.purgeTime(at),
    isTentative: () => collector.areRemovalsTentative,
  })
  const expiredArrivals = new ExpiredArrivals(toBinary(options.peerHash), count, wasComplete)

  // Tracking of lost records, and the metadata record that is stored with every commit.
  const loss: LossTracker = new LossTracker(meta.lossAt, {
    replica,
    peers,
    hasPeers: () =>
      policy.isNamedMap ? options.members!.hasOthers : hasPeers && !completeness.isLast,
  })
  const stored = { replica, clock, completeness, loss, identity }
  const format2 = (): NonNullable<Meta['format2']> => ({
    ...history,
    isShared: !format.isProvisional,
  })
  const own: OwnState = new OwnState({ ...meta }, { ...shared, ...stored, format2 })

  // Every hook is called in this order, which is also the order of the work in a commit.
  lifeCycle.register([
    broadcasts,
    holdBack,
    host.unsynced,
    trust,
    links,
    links.readers,
    links.pulls,
    reader?.earlyRemovals,
    reader?.resync,
    compactor,
    keyDeadlines,
    purge,
    { afterEvents: assumeCompleteIfAllowed },
    members,
    questions,
    format,
    collector,
    expiredArrivals,
    sessions,
    order,
    neighbours,
    own,
  ])
  return {
    ...stored,
    policy,
    lifeCycle,
    broadcasts,
    holdBack,
    staging,
    trust,
    writes,
    format,
    keyDeadlines,
    purge,
    expiredArrivals,
    sender,
    links,
    sessions,
    neighbours,
    questions,
    order,
    collector,
    members,
    own,
    reader,
  }

  function assumeCompleteIfAllowed({ wall, mono }: Now): void {
    const mayClaim = completeness.mayAssumeComplete(() => links.isCaughtUpWithAnyPeer())
    if (mayClaim && !links.isCatchingUp()) completeness.assumeComplete(wall, mono)
  }

  function newIdentity(): MapIdentity {
    return new MapIdentity(meta.identity, {
      random,
      now,
      store: (done) => submit(syncBarrier((committed) => committed && done())),
      changed: () => links.announceIdentity(),
    })
  }
}
