/** Constructs the parts of an engine, and wires them together. */
import { toBinary } from './dots/bytes.ts'
import { Broadcasts } from './gossip/broadcasts.ts'
import type { EngineHost } from './host.ts'
import type { Command } from './data-types/write/transaction.ts'
import { ExpiredArrivals } from './expiry/expired-arrivals.ts'
import { KeyDeadlines } from './expiry/key-deadlines.ts'
import { Compactor } from './data-types/compaction/compactor.ts'
import { completeIndexes } from './data-types/read/key-ends.ts'
import { LocalWrites } from './local-writes.ts'
import { Purge } from './map/purge.ts'
import { NO_HISTORY } from './map/records/record-layout.ts'
import type { Meta } from './map/records/record-layout.ts'
import type { Replica } from './map/replica.ts'
import { PeerLinks } from './peer-links.ts'
import { ClockMonitor } from './self/clock.ts'
import { CompletenessTracker } from './self/completeness.ts'
import { FormatSwitch } from './self/format.ts'
import { LossTracker } from './self/loss.ts'
import { MapIdentity } from './self/map-identity.ts'
import { OwnState } from './self/own-state.ts'
import type { EngineOptions } from './settings.ts'
import { Trust } from './trust/trust.ts'
import { barrier } from './work.ts'
import { HoldBack } from './order/hold-back.ts'
import { Staging } from './order/staging.ts'
import { Divergence } from './readers/divergence.ts'
import { EarlyRemovals } from './readers/early-removals.ts'
import { Resync } from './readers/resync.ts'
import { collectEveryMs } from './pace.ts'
import { ReportLimit } from './report-limit.ts'

export interface EngineParts {
  replica: Replica
  clock: ClockMonitor
  completeness: CompletenessTracker
  broadcasts: Broadcasts
  holdBack: HoldBack
  staging: Staging
  trust: Trust
  /** Absent if there is a network key, which already identifies the map. */
  identity: MapIdentity | undefined
  writes: LocalWrites
  format: FormatSwitch
  compactor: Compactor
  keyDeadlines: KeyDeadlines
  purge: Purge
  expiredArrivals: ExpiredArrivals
  links: PeerLinks
  loss: LossTracker
  own: OwnState
  /** Absent unless this replica is a reader. */
  reader: { divergence: Divergence; earlyRemovals: EarlyRemovals; resync: Resync } | undefined
}

export function connectParts(
  options: EngineOptions,
  replica: Replica,
  meta: Meta,
  host: EngineHost,
): EngineParts {
  const { settings, random, hasPeers } = options
  const { now, emit, submit, count, commits } = host
  replica.memory.isConfined = options.members?.hasHolders === true
  if (replica.memory.isConfined) host.reportLimit = new ReportLimit(replica.memory)
  completeIndexes(replica, now().wall)
  const shared = { now, emit, submit, count }
  const clock = new ClockMonitor(settings.expiry.skew, hasPeers, now(), meta.clock)
  const isEmpty = replica.context.dots === 0
  const completeness = new CompletenessTracker(options, meta, isEmpty, now())
  const staging = new Staging(replica.memory, options.sizes)
  const holdBack: HoldBack = new HoldBack({
    ...shared,
    settings,
    replica,
    staging,
    pull: (author) => links.pullMissing(author),
    countUnexplainedMutations: (mutations) => trust.countUnexplainedMutations(mutations),
  })
  const broadcasts = new Broadcasts({
    ...shared,
    settings,
    holdBack,
    mayPublish: () => links.mayGossip && !format.isProvisional,
    bufferBytes: () => replica.memory.bufferBytes,
    otherMembers: () => Math.max(links.peers.size, (options.members?.size ?? 0) - 1),
  })
  const wasComplete = (): boolean => completeness.wasEverComplete
  const trust = new Trust({ ...shared, replica, settings, wasComplete })
  const identity = options.keyless === true ? newIdentity() : undefined
  const writes = new LocalWrites({
    ...shared,
    options,
    replica,
    clockInDoubt: () => clock.state(now()).doubt,
    committedAt: () => own.meta.clock,
    storeFailed: () => commits.failure,
    submitFirst: (works) => commits.submitFirst(works),
    waitsForMemory: (bytes) => links.collector.mustWaitForMemory(bytes),
    broadcast: (deltas) => broadcasts.add(deltas),
  })
  // This needs an fsync: peers rely on the format and the garbage collection high-water mark that
  // this daemon has announced.
  const store = (): void => shared.submit(barrier(() => undefined))
  const format: FormatSwitch = new FormatSwitch(
    {
      ...shared,
      options,
      replica,
      store,
      peers: () => links.peers.values(),
      isComplete: wasComplete,
      isIdle: () => commits.idle,
      knowsMembers: () => links.members?.isSettled === true,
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
    submit: (command: Command<unknown>) => writes.internalWrite(command),
  }
  const compactor = new Compactor(compactorHost, now())
  const reader =
    options.role === 'reader'
      ? { divergence: new Divergence(shared), earlyRemovals: new EarlyRemovals(replica, submit) }
      : undefined
  const links: PeerLinks = new PeerLinks({
    ...shared,
    reader,
    identity,
    trust,
    options,
    replica,
    staging,
    recent: broadcasts.recent,
    unsynced: host.unsynced,
    format,
    collecting: {
      history,
      store,
      write: (command, done) => writes.internalWrite(command, done),
      release: () => writes.resume(),
      queuedBytes: () => writes.queuedBytes,
    },
    clock,
    completeness,
    writer: () => writes.writer,
    mayHaveWritten: () => writes.mayHaveWritten,
    complete: wasComplete,
    lossAt: () => loss.since,
    storeFailed: () => commits.failure !== undefined,
    isIdle: () => commits.idle,
    retireActor: (reason) => writes.retireActor(reason),
  })
  const loss = new LossTracker(meta.lossAt, {
    replica,
    peers: links.peers,
    hasPeers: () =>
      options.members?.hasHolders === true
        ? options.members.hasOthers
        : hasPeers && !completeness.isLast,
  })
  const stored = { replica, clock, completeness, loss, identity }
  const format2 = (): NonNullable<Meta['format2']> => ({
    ...history,
    isShared: !format.isProvisional,
  })
  const own: OwnState = new OwnState({ ...meta }, { ...shared, ...stored, options, format2 })
  return {
    ...stored,
    broadcasts,
    holdBack,
    staging,
    trust,
    writes,
    format,
    compactor,
    keyDeadlines: new KeyDeadlines(replica, now()),
    purge: new Purge(replica, settings.expiry, now(), () => collectEveryMs(options)),
    expiredArrivals: new ExpiredArrivals(toBinary(options.peerHash), count),
    links,
    own,
    reader: reader && { ...reader, resync: newResync(reader.divergence) },
  }

  function newResync(divergence: Divergence): Resync {
    const { peers, questions } = links
    const { proofs } = questions
    return new Resync({ ...shared, replica, completeness, divergence, peers, proofs })
  }

  function newIdentity(): MapIdentity {
    return new MapIdentity(meta.identity, {
      random,
      now,
      store: (done) => submit(barrier((committed) => committed && done())),
      changed: () => links.announceIdentity(),
    })
  }
}
