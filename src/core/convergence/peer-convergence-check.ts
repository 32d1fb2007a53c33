/**
 * The convergence check between one daemon and its linked peers.
 *
 * Under continuous writes no two digests are ever equal, so the check refers to the time T of the
 * request. Success guarantees two things for these daemons:
 * - Every daemon has every write that was acknowledged before T, or a write that supersedes it.
 * - No daemon stores an item that was removed before T.
 *
 * 1. *Gather phase.* This replica catches up with each peer, in an anti-entropy session that began
 *    after T (`anti-entropy/repair-session.ts`). It then has every change that any peer had at T,
 *    including removals, and fsyncs those changes.
 * 2. *Spread phase.* Only then is each peer asked (`convergeAsk`) to catch up with this replica, in
 *    a session that begins after that request. The peer confirms once it has all changes on disk,
 *    or responds with the reason for the failure.
 *
 * The check succeeds if all peers confirm, no link was lost or opened meanwhile, and no store has
 * an unrepaired loss. Any doubt fails it: the caller soon retries a false negative, but acts on a
 * false positive. A peer of an older version ignores the request, which counts as a failure.
 *
 * Every check has a timeout. The number of concurrent checks is limited, both for those that this
 * daemon starts and for those that each peer requests.
 */
import { syncBarrier } from '../commits/work.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type {
  ConvergenceResult,
  PeerConvergence,
  SyncStatus,
  SyncState,
} from '../contract/query-results.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import type { CatchUpChecks } from './catch-up-checks.ts'

/**
 * The maximum number of concurrent convergence checks. A check is cheap, because concurrent checks
 * use the same anti-entropy sessions.
 */
export const CHECKS_MAX = 64
/** The maximum number of pending catch-up checks per peer. Further requests get `busy`. */
const CATCH_UP_CHECKS_MAX = 64
/** The maximum timeout of a check. */
export const TIMEOUT_MS_MAX = 60_000
/**
 * The fraction of a check's timeout for the first phase, in which this replica fetches its peers'
 * changes. The rest is for the second phase, in which the peers fetch this replica's changes. The
 * second phase runs even if the first times out, to report which peers are behind.
 */
const GATHER_FRACTION = 0.5
/**
 * The fraction of a check's remaining time that a peer gets to catch up with this replica. The rest
 * is a margin in which the peer's response can arrive.
 */
export const PEER_TIMEOUT_FRACTION = 0.8

const WIRE_SYNC_STATES: ReadonlySet<string> = new Set<SyncState>([
  'has-all',
  'behind',
  'held-removals',
  'unsettled',
  'late',
  'link-lost',
  'loss',
  'store-failed',
  'busy',
  'diverged',
])

interface Dependencies {
  /**
   * The result of a convergence check on a read-only replica; undefined on a writable one. It is
   * `has-all` only if the replica has all of its upstream's changes, and nothing that the upstream
   * lacks (L8 reader-divergence).
   */
  readOnlySyncState(): SyncState | undefined
}

/** The results of one check for one peer. Each is undefined while it is pending. */
interface PeerProgress {
  peer: Peer
  /** Whether this replica has all changes of the peer. */
  here: SyncStatus | undefined
  /** Whether the peer has all changes of this replica. */
  there: SyncStatus | undefined
}

interface RunningCheck {
  id: number
  asOf: number
  startedAt: number
  /** Monotonic deadline of the first (gather) phase, in which this replica fetches from peers. */
  gatherDeadlineAt: number
  /** Monotonic time when the whole check times out. */
  deadlineAt: number
  peers: PeerProgress[]
  isInSpreadPhase: boolean
  hasStoreFailed: boolean
}

export class PeerConvergenceCheck {
  readonly #engine: EngineContext
  readonly #catchUpChecks: CatchUpChecks
  readonly #deps: Dependencies
  readonly #checks = new Map<number, RunningCheck>()

  constructor(engine: EngineContext, catchUpChecks: CatchUpChecks, deps: Dependencies) {
    this.#engine = engine
    this.#catchUpChecks = catchUpChecks
    this.#deps = deps
  }

  // The initiator side of a convergence check.

  startCheck(id: number, withinMs: number): void {
    const { mono, wall } = this.#engine.now()
    const within = Math.min(Math.max(withinMs, 0), TIMEOUT_MS_MAX)
    const check: RunningCheck = {
      id,
      asOf: wall,
      startedAt: mono,
      gatherDeadlineAt: mono + within * GATHER_FRACTION,
      deadlineAt: mono + within,
      peers: [],
      isInSpreadPhase: false,
      hasStoreFailed: false,
    }
    if (this.#checks.size >= CHECKS_MAX) return this.#emitResult(check, 'busy')
    this.#checks.set(id, check)
    for (const peer of this.#engine.peers.values()) {
      const progress: PeerProgress = { peer, here: undefined, there: undefined }
      check.peers.push(progress)
      this.#catchUpChecks.requestCheck(peer, check.gatherDeadlineAt, (outcome) => {
        progress.here = this.#syncStatusRelativeTo(peer, outcome)
        if (outcome === 'link-lost') progress.there = { standing: 'link-lost' }
        this.#queryPeersOrFinish(check)
      })
    }
    this.#queryPeersOrFinish(check)
  }

  #queryPeersOrFinish(check: RunningCheck): void {
    if (!this.#checks.has(check.id) || check.peers.some((progress) => progress.here === undefined))
      return
    if (check.isInSpreadPhase) return this.#finishIfAllResponded(check)
    check.isInSpreadPhase = true
    this.#afterFsync((committed) => {
      check.hasStoreFailed = !committed
      for (const [index, progress] of check.peers.entries())
        this.#askPeerToCatchUp(check, index, progress)
      this.#finishIfAllResponded(check)
    })
  }

  /**
   * Asks a peer to catch up with this replica. The peer is asked even if the check has already
   * failed, because the response tells the operator whether the peer is behind.
   */
  #askPeerToCatchUp(check: RunningCheck, index: number, progress: PeerProgress): void {
    if (progress.there !== undefined || this.#engine.peers.get(progress.peer.id) !== progress.peer)
      return
    if (progress.peer.hello === undefined) return
    const standing = this.#deps.readOnlySyncState()
    if (standing !== undefined) {
      // An upstream never pulls from a read-only replica, so do not ask it to catch up.
      progress.there = { standing }
      return
    }
    const left = Math.max(check.deadlineAt - this.#engine.now().mono, 0)
    const withinMs = Math.ceil(left * PEER_TIMEOUT_FRACTION)
    this.#engine.send(progress.peer, 'convergeAsk', {
      id: wireRequestId(check.id, index),
      withinMs,
    })
  }

  onResponse(peer: Peer, wire: LinkBodies['convergeAnswer']): void {
    for (const check of this.#checks.values()) {
      for (const [index, progress] of check.peers.entries()) {
        if (
          progress.peer !== peer ||
          wireRequestId(check.id, index) !== wire.id ||
          !check.isInSpreadPhase
        )
          continue
        progress.there ??= decodeSyncStatus(wire)
        return this.#finishIfAllResponded(check)
      }
    }
  }

  #finishIfAllResponded(check: RunningCheck): void {
    if (check.peers.every((progress) => progress.there !== undefined)) this.#finishCheck(check)
  }

  #finishCheck(check: RunningCheck): void {
    if (this.#checks.delete(check.id)) this.#emitResult(check)
  }

  #emitResult(check: RunningCheck, refusal?: 'busy'): void {
    const { mono } = this.#engine.now()
    const peers = check.peers.map((progress) => this.#buildPeerResult(progress))
    const reason = refusal ?? this.#failureReason(check)
    const all = peers.every(
      ({ here, there }) => here.standing === 'has-all' && there.standing === 'has-all',
    )
    const result: ConvergenceResult = {
      converged: all && reason === undefined,
      asOf: check.asOf,
      durationMs: Math.round(mono - check.startedAt),
      peers,
      ...(reason === undefined ? {} : { reason }),
    }
    this.#engine.emit({ type: 'convergence', id: check.id, result })
  }

  #failureReason(check: RunningCheck): ConvergenceResult['reason'] {
    if (check.hasStoreFailed) return 'store-failed'
    if (this.#engine.loss.isRecovering) return 'loss'
    const { peers } = this.#engine
    const linkedThen = new Set(check.peers.map((progress) => progress.peer))
    return [...peers.values()].every((peer) => linkedThen.has(peer))
      ? undefined
      : 'linked-meanwhile'
  }

  #buildPeerResult({ peer, here, there }: PeerProgress): PeerConvergence {
    const lost = this.#engine.peers.get(peer.id) !== peer
    const name = peer.hello?.name
    const unasked: SyncStatus = { standing: here === undefined ? 'not-asked' : 'no-answer' }
    return {
      peer: peer.id,
      ...(name === undefined ? {} : { name }),
      here: lost ? { standing: 'link-lost' } : (here ?? this.#syncStatusRelativeTo(peer, 'late')),
      there: lost ? { standing: 'link-lost' } : (there ?? unasked),
    }
  }

  // The responder side of a convergence check.

  onRequest(peer: Peer, { id, withinMs }: LinkBodies['convergeAsk']): void {
    if (peer.queuedChecks.length >= CATCH_UP_CHECKS_MAX)
      return this.#sendSyncStatus(peer, id, 'busy')
    const deadlineAt = this.#engine.now().mono + Math.min(withinMs, TIMEOUT_MS_MAX)
    this.#catchUpChecks.requestCheck(peer, deadlineAt, (outcome) => {
      if (outcome !== 'has-all') return this.#sendSyncStatus(peer, id, outcome)
      this.#afterFsync((committed) =>
        this.#sendSyncStatus(peer, id, committed ? outcome : 'store-failed'),
      )
    })
  }

  #sendSyncStatus(peer: Peer, id: number, syncState: SyncState): void {
    if (this.#engine.peers.get(peer.id) !== peer) return
    const {
      standing: why,
      missingMs = 0,
      ...rest
    } = this.#syncStatusRelativeTo(peer, this.#adjustForLossOrDivergence(syncState))
    const proven = why === 'has-all'
    this.#engine.send(peer, 'convergeAnswer', { id, proven, why, missingMs, ...rest })
  }

  /**
   * The sync state to report to a peer. Normally this is `catchUpState`. Local data loss or
   * divergence can override it.
   */
  #adjustForLossOrDivergence(catchUpState: SyncState): SyncState {
    const readOnlyState = this.#deps.readOnlySyncState()
    if (readOnlyState === 'diverged') return readOnlyState
    if (catchUpState !== 'has-all') return catchUpState
    return this.#engine.loss.isRecovering ? 'loss' : (readOnlyState ?? catchUpState)
  }

  onTick(): void {
    const { mono } = this.#engine.now()
    for (const check of this.#checks.values())
      if (check.deadlineAt <= mono) this.#finishCheck(check)
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const check of this.#checks.values()) deadline = Math.min(deadline, check.deadlineAt)
    return deadline
  }

  #syncStatusRelativeTo(peer: Peer, syncState: SyncState): SyncStatus {
    if (syncState === 'has-all') return { standing: syncState, lacking: 0 }
    const { mono } = this.#engine.now()
    const { context } = this.#engine.replica
    const lacking = peer.dotsBehind(context)
    const since = peer.lagStartTime(context)
    const silent = syncState === 'late' && peer.unansweredSince !== undefined
    const behind = syncState === 'late' && (lacking ?? 0) > 0
    return {
      standing: silent ? 'no-answer' : behind ? 'behind' : syncState,
      ...(lacking === undefined ? {} : { lacking }),
      ...(since === undefined ? {} : { missingMs: Math.round(mono - since) }),
    }
  }

  /** Calls `done` when the replica's current state is durable. */
  #afterFsync(done: (committed: boolean) => void): void {
    this.#engine.submit(syncBarrier(done))
  }
}

/** A 32-bit request id for the wire, distinct for each peer of a check. */
function wireRequestId(checkId: number, index: number): number {
  return (checkId * 65_537 + index) >>> 0
}

export function decodeSyncStatus(wire: LinkBodies['convergeAnswer']): SyncStatus {
  const standing = wire.proven ? 'has-all' : wire.why
  const known = WIRE_SYNC_STATES.has(standing) && (wire.proven || standing !== 'has-all')
  const reported = wire.lacking
  const lacking = wire.proven ? 0 : Number.isSafeInteger(reported) ? reported : undefined
  const missingMs = Number.isSafeInteger(wire.missingMs) ? wire.missingMs : 0
  return {
    standing: known ? (standing as SyncState) : 'other',
    ...(lacking === undefined ? {} : { lacking }),
    ...(lacking === undefined || lacking === 0 ? {} : { missingMs }),
  }
}
