/**
 * The engine: the deterministic state machine of one replica. Events and the time go in, effects
 * come out. It has no I/O, clock, timer or randomness of its own, so the daemon and the simulator
 * run exactly the same code. docs/internals/protocol.md explains the protocol and the rules R1 to
 * R19.
 *
 * Group commit: only one commit runs at a time. If none is running, a write starts one at once.
 * Local writes, gossip and pull chunks that arrive during a commit are queued, and share the next
 * commit. The in-memory replica applies a commit when the store acknowledges it, so both always
 * have the same commits.
 *
 * Durability: local writes are fsynced before they become visible (R6 durable-before-visible).
 * Gossiped writes are already durable at their origin, so clients and watchers see them before the
 * local fsync. Peers see them only after that fsync (R18 sync-before-send).
 *
 * Backpressure: local writes are queued up to `limits.writeQueueBytes`, and rejected above that.
 * Gossip is queued up to `limits.inboxBytes`, and dropped and counted above that; anti-entropy
 * fetches it later. Pull chunks are limited by the credit that the pulling side grants.
 */
import { invariant } from '../base/invariant.ts'
import type { Now } from '../base/now.ts'
import { syncBarrier } from '../commits/work.ts'
import { EngineContext } from '../context/engine-context.ts'
import type { CoreEffect, CoreEvent } from '../contract/events.ts'
import type { DrainResult } from '../contract/query-results.ts'
import type { EngineOptions } from '../contract/settings.ts'
import { makeRewriteWithNewDotsCommand } from '../data-types/write/item-rewrite.ts'
import { makeUndoPrematureRemovalsCommand } from '../expiry/gc/write-commands.ts'
import type { PeerLinks } from '../links/peer-links.ts'
import { Change } from '../map/change.ts'
import type { ReplicaMeta } from '../map/records/record-layout.ts'
import { currentMapStateId } from '../map/records/records.ts'
import type { Replica } from '../map/replica.ts'
import { applyApprovedRemovals } from '../trust/approved-removals.ts'
import { createEngineComponents } from './components.ts'
import type { EngineComponents } from './components.ts'
import { EngineView } from './view.ts'

/**
 * The delay past the timer's due time that counts as a stall of this process. After a stall, the
 * peers' replies may still be unread, so all timeouts that wait for a peer restart.
 */
const STALL_MS_MIN = 1_000

export class Engine extends EngineView {
  readonly replica: Replica
  readonly #engine: EngineContext
  readonly #components: EngineComponents
  /**
   * The daemons that may write this map, including leaves. Undefined for the map `default`, and on
   * a read-only replica.
   */
  readonly #mapWriters: EngineOptions['members']
  /** The last result of `deadline`: the monotonic time for which the caller has set its timer. */
  #timerDueAt = Infinity
  #wasLastMember = false

  constructor(options: EngineOptions, replica: Replica, meta: ReplicaMeta, now: Now) {
    const engine = new EngineContext(options, replica, meta, now)
    replica.changes.startAtState(currentMapStateId(replica, meta, options.hash))
    const [latest] = replica.changes.supersededDotsNewestFirst()
    // A release that stores no removal credit keeps no account of unfinished pulls either.
    if (latest === undefined || replica.watermarks.state.removalCredit === Infinity)
      replica.unfinishedPulls.clear()
    replica.watermarks.initializeAtStartup({
      areStoredValid: latest !== undefined,
      hasLostData: meta.lossAt > 0,
      itemCount: replica.size,
      peerHash: engine.peerHash,
    })
    const components = createEngineComponents(engine, meta, (keys) => this.#notifyWatchers(keys))
    super(components, engine)
    this.replica = replica
    this.#engine = engine
    this.#components = components
    this.#mapWriters = engine.policy.isNamedMap ? options.members : undefined
    this.#updateMembers(now)
    components.writes.resumeUnfinishedDeletes()
  }

  get links(): PeerLinks {
    return this.#components.links
  }

  handle(event: CoreEvent, now: Now): CoreEffect[] {
    return this.handleAll([event], now)
  }

  /** Handles a batch of events in order, and returns their effects. Their writes share a commit. */
  handleAll(events: readonly CoreEvent[], now: Now): CoreEffect[] {
    const { clock, completeness } = this.#engine
    const { lifeCycle, links, convergence, sessions, reportGuard } = this.#components
    const lateMs = now.mono - Math.max(this.#engine.now().mono, this.#timerDueAt)
    this.#engine.setNow(now)
    if (lateMs >= STALL_MS_MIN) {
      links.restartTimeouts()
      reportGuard.postponeTimeouts(lateMs)
      completeness.onPaused(now.wall)
    }
    if (clock.detectJumpOrSuspend(now)) {
      completeness.onPaused(now.wall)
      completeness.markLastSyncOutdated(now.wall)
      convergence.staleness.invalidateSyncConfirmations()
      sessions.recordProcessStall()
    }
    for (const event of events) if (!links.readers.tryHandleEvent(event)) this.#dispatch(event, now)
    this.#updateMembers(now)
    lifeCycle.afterEvents(now)
    while (this.#engine.commits.mayBeginCommit) this.#beginCommit(now)
    return this.#engine.takeEffects()
  }

  /** Monotonic time when a `tick` is due. */
  deadline(): number {
    this.#timerDueAt = this.#components.lifeCycle.nextWakeupAt(this.#engine.now())
    return this.#timerDueAt
  }

  /**
   * Removes and returns the gossip payloads that are still buffered, so that the daemon can send
   * them before it exits.
   */
  unsent(): Uint8Array[] {
    return this.#components.broadcasts.takeUnsentPayloads()
  }

  #dispatch(event: CoreEvent, now: Now): void {
    const { completeness } = this.#engine
    const { lifeCycle, holdBack, links, writes, convergence, reader } = this.#components
    const { pulls } = links
    switch (event.type) {
      case 'tick':
        return lifeCycle.onTick(now)
      case 'write':
        pulls.recordClientRequest(now.mono)
        return writes.submitMutations(event.id, event.mutations, event.stream)
      case 'command':
        pulls.recordClientRequest(now.mono)
        return writes.submitCommand(event.id, event)
      case 'read':
        return pulls.recordClientRequest(now.mono)
      case 'committed':
        return this.#onCommitted(now)
      case 'commitFailed':
        return this.#onCommitFailed(event.message)
      case 'linkUp':
        return links.addLink(event.peer, event.dialled === true, event.role)
      case 'linkDown':
        return links.removeLink(event.peer, event.silentMs)
      case 'linkProgress':
        holdBack.recordPeerAlive(event.peer)
        return links.onTransferProgress(event.peer)
      case 'gossipSkipped':
        return links.onOutboundGossipDropped(event.peer)
      case 'linkSuspect':
        return links.setLinkSuspect(event.peer, event.isSuspect)
      case 'message':
        holdBack.recordPeerAlive(event.peer)
        return links.receiveMessage(event.peer, event.bytes)
      case 'gossip':
        return this.#onGossip(event)
      case 'follow':
        return holdBack.holdBackMessage(event.id, event.author, event.dot)
      case 'greet':
        return links.handshake.awaitHello(links.peers.get(event.peer), event.id)
      case 'repair':
        return this.#components.sessions.startManualRepair(event.peer, event.id)
      case 'converged':
        return convergence.peerCheck.startCheck(event.id, event.withinMs)
      case 'fleetConverged':
        return convergence.sharedFleetChecks.request(event.withinMs, (result) =>
          this.#engine.emit({ type: 'fleetConvergence', id: event.id, result }),
        )
      case 'readersConverged':
        return links.readers.converge.startCheck(
          event.id,
          event.withinMs,
          links.readers.listSyncStates(),
        )
      case 'resync':
        return this.#startResync(event.id, event.withinMs)
      case 'saved':
        return reader?.resync.onDivergedItemsSaved(event.file)
      case 'confirm':
        return convergence.confirmations.requestConfirmations(
          event.id,
          event.target,
          event.peers,
          event.withinMs,
        )
      case 'await':
        return convergence.confirmations.waitForWrite(event.id, event.target, event.withinMs)
      case 'session':
        return convergence.sessionWaits.request(event.id, event.position, event.withinMs)
      case 'fresh':
        return convergence.staleness.checkStaleness(event.id, event.staleMs, event.withinMs)
      case 'drain':
        return this.#startDrain(event)
      case 'removals':
        return this.#resolveHeldBackRemovals(event.decision)
      case 'found':
        return this.#bootstrapMap(event.id, event.isRepeated === true, now)
      case 'last':
        return this.#setIsLastMember(event.isLast)
      case 'searched':
        return completeness.markDiscoveryDone()
      case 'joining':
        return this.#discardUnusedMapIdentity()
    }
  }

  #onGossip({ author, deltas, bytes }: Extract<CoreEvent, { type: 'gossip' }>): void {
    const { links, broadcasts } = this.#components
    // Gossip from a leaf is dropped if the causal context has no room for its dots. Treat an
    // unknown author as a leaf: it may be one whose access was just revoked.
    const isFromLeaf =
      this.#mapWriters !== undefined && this.#mapWriters.get(author)?.isLeaf !== false
    const growth = isFromLeaf ? links.leafGuard.estimateContextGrowth(author, deltas) : 0
    if (growth === undefined) return
    links.recordGossipedDots(author, deltas)
    broadcasts.receive(author, deltas, bytes + growth)
  }

  /**
   * Collects the queued work into one `Change`, and asks the store to commit it. Reads see the
   * change only after `#onCommitted`.
   */
  #beginCommit(now: Now): void {
    this.replica.memory.onCommitBegun()
    const change = new Change(this.replica, now.wall)
    const { policy } = this.#engine
    const { writes, holdBack, metaWriter, reader, reportGuard } = this.#components
    reportGuard.onCommitBegun(change)
    const needsSync = this.#engine.commits.beginCommit(change, () => {
      holdBack.applyReadyWrites(change)
      // A peer deletes an expiry record or counter tombstone together with the data that it hides.
      // If only the first removal has arrived, that data would reappear here. So a read-only
      // replica postpones that removal, and a writable one rewrites the record or tombstone in the
      // same commit.
      reader?.earlyRemovals.deferPrematureRemovals(change)
      if (policy.isReadOnly) return undefined
      const rewriteCommand = makeUndoPrematureRemovalsCommand(change)
      return rewriteCommand && writes.prepareMaintenanceWrite(rewriteCommand)
    })
    const sync = this.#engine.unsynced.beginCommit(change, needsSync, now.mono)
    if (change.isEmpty) return this.#endCommit(true)
    this.#engine.emit({
      type: 'commit',
      batch: metaWriter.buildCommitBatch(change),
      sync,
    })
  }

  /**
   * Applies the stored change to the replica, responds to the writes, and notifies peers and
   * watchers.
   */
  #onCommitted(now: Now): void {
    const { currentChange: change } = this.#engine.commits
    if (change === undefined) return
    const { replica, completeness } = this.#engine
    const { lifeCycle, keyDeadlines, purge, reader } = this.#components
    this.#engine.unsynced.onCommitted()
    this.#engine.sender.flushIfFsynced()
    const keys = change.keysChanged(
      Math.min(keyDeadlines.expiriesNotifiedUntil, purge.expiriesNotifiedUntil),
    )
    for (const name of reader?.earlyRemovals.findKeysWhoseTtlIsRemoved(change) ?? []) keys.add(name)
    if (!this.#engine.policy.isReadOnly) this.#components.collector.detectLostTtlExtensions(change)
    change.apply()
    replica.changes.onCommitted()
    lifeCycle.onCommitted(change, now)
    this.#engine.count('commits', 1)
    this.#endCommit(true)
    if (keys.size > 0) this.#notifyWatchers(keys)
    completeness.markSyncedIfCaughtUp(replica.context)
    this.#components.convergence.confirmations.onCommitted()
    this.#components.convergence.sessionWaits.onCommitted()
  }

  #notifyWatchers(keys: ReadonlySet<string>): void {
    this.#engine.emit({ type: 'changed', keys, position: this.watchPosition })
  }

  /**
   * After a failed commit the state of the disk is unknown, so all writes are rejected until the
   * daemon has reopened the store.
   */
  #onCommitFailed(message: string): void {
    this.#engine.commits.storeFailure = message
    // No fsync will follow, so release the messages that wait for one: peers can then still pull
    // from memory (R18 sync-before-send). None of them wrongly confirms a write as stored here,
    // because a confirmation needs a successful commit.
    this.#engine.unsynced.reset()
    this.#engine.sender.flushIfFsynced()
    this.#components.writes.retireActor('a commit failed')
    this.#endCommit(false)
    this.#engine.commits.failWaiting()
    // No commit will make room for them, and the next engine does not know them. The queue refuses them now.
    this.#components.writes.resumePausedWrites()
  }

  #endCommit(committed: boolean): void {
    const { commits, unsynced } = this.#engine
    const isEarly = committed && unsynced.hasUnsyncedCommits && commits.needsSync
    invariant(!isEarly, 'R18 sync-before-send', 'work is acknowledged before its fsync')
    commits.endCommit(committed)
    if (committed) this.#components.holdBack.releaseReadyPubSubMessages()
    this.#components.broadcasts.publishIfDue()
  }

  #startDrain({ id, withinMs, leaves }: Extract<CoreEvent, { type: 'drain' }>): void {
    const { policy } = this.#engine
    const { members, convergence } = this.#components
    if (policy.isReadOnly) {
      const result: DrainResult = { outcome: 'stored', peers: [], unconfirmed: 0 }
      return this.#engine.emit({ type: 'drained', id, result })
    }
    // Send pending member list updates now, ahead of the drain request. A peer that answers the
    // request then already knows whether this daemon is leaving the fleet.
    members?.disableSendDelay()
    convergence.drain.startDrain(id, withinMs, leaves)
  }

  /**
   * Makes a read-only replica identical to its upstream again. A writable replica responds
   * `not-needed`: its anti-entropy runs in both directions, and so repairs any difference.
   */
  #startResync(id: number, withinMs: number): void {
    const { completeness } = this.#engine
    const { reader } = this.#components
    if (reader !== undefined) return reader.resync.start(id, withinMs)
    const counts = {
      itemsDropped: 0,
      itemsReceived: 0,
      isComplete: completeness.hasFinishedInitialSync,
    }
    this.#engine.emit({ type: 'resynced', id, result: { outcome: 'not-needed', ...counts } })
  }

  /**
   * Carries out an operator's decision about the removals that were held back (R13 removal-guard).
   */
  #resolveHeldBackRemovals(decision: 'approve' | 'refuse'): void {
    const { policy } = this.#engine
    const { reportGuard, writes } = this.#components
    if (decision === 'approve')
      return applyApprovedRemovals(reportGuard.approveQuarantinedRemovals(), (work) =>
        this.#engine.submit(work),
      )
    if (policy.isReadOnly) return
    const items = reportGuard
      .refuseRemovalsAndGetKeysToRewrite()
      .flatMap((heldBack) => heldBack.items)
    if (items.length > 0) writes.submitMaintenanceWrite(makeRewriteWithNewDotsCommand(items))
  }

  /**
   * Marks the first replica of a new map as fully synced, since there is no data to fetch
   * (N1 map-creation). A retried `map create` may mark a second member's replica too. That is safe:
   * the mark is withdrawn if a peer turns out to have data that this replica lacks.
   */
  #bootstrapMap(id: number, isRepeated: boolean, now: Now): void {
    const { completeness } = this.#engine
    const { links } = this.#components
    const mayAssumeSynced = this.replica.context.dots === 0 || links.isCaughtUpWithAllPeers()
    if (mayAssumeSynced && !completeness.hasFinishedInitialSync)
      completeness.foundMap(now, isRepeated)
    const respond = (committed: boolean): void => {
      const isComplete = committed && completeness.hasFinishedInitialSync
      this.#engine.emit({ type: 'founded', id, isComplete })
    }
    this.#engine.submit(syncBarrier(respond))
  }

  /** The last member waits for no peer to sync with, or to check its clock. */
  #updateMembers(now: Now): void {
    const { census, peers } = this.#engine
    if (census === undefined) return
    census.update(now, () => this.#components.members?.isComparing === true)
    const isLast = census.isLastMember(peers.size > 0)
    // Otherwise the event `last` decides, for a shell that keeps no member list.
    if (isLast || this.#wasLastMember) this.#setIsLastMember(isLast)
    this.#wasLastMember = isLast
  }

  #setIsLastMember(isLast: boolean): void {
    if (this.#engine.policy.followsUpstream) return
    this.#engine.completeness.isLastMember = isLast
    this.#engine.clock.isLastMember = isLast
    if (!isLast) return
    this.#components.collector.onLastMember()
    // No pull will bring the skipped items, or show that they are gone (R19 skip-when-full).
    const { memory, bytes } = this.replica
    if (this.#engine.peers.size === 0 && memory.hasRoomForSkippedItem(bytes))
      memory.skipped.allowRefetch(Infinity)
  }

  /**
   * Called just before an operator joins this daemon to a fleet. Without a shared network key, each
   * map has a random identity, and peers with different identities reject each other. So an empty
   * replica with no links discards its identity, and can then adopt the fleet's.
   */
  #discardUnusedMapIdentity(): void {
    const { links, identity } = this.#components
    if (this.replica.context.dots === 0 && links.peers.size === 0) identity?.discard()
  }
}
