/**
 * The convergence check between one daemon and its linked peers.
 *
 * Under continuous writes no two digests are ever equal, so the check refers to the time T of the
 * request. Success means: every mutation that one of these daemons acknowledged before T has
 * reached all of them (each has its item or a later one), and none of them has an item that one of
 * them had removed before T.
 *
 * 1. *Gather phase.* This replica catches up with each peer, in an anti-entropy session that began
 *    after T (`anti-entropy/session.ts`). It then has every change that any of them had at T,
 *    including removals. A synced commit makes that durable.
 * 2. *Spread phase.* Only then is each peer asked (`convergeAsk`) to catch up with this replica, in
 *    a session that begins after that request. The peer confirms once it has all changes on disk,
 *    or responds with the reason for the failure.
 *
 * The check succeeds if all peers confirm, no link was lost or opened meanwhile, and no store has
 * an unrepaired loss. Any doubt fails it: the caller soon retries a false negative, but acts on a
 * false positive. A peer of an older version ignores the request, which counts as a failure.
 *
 * Limits: concurrent requests from operators and from each peer, and the timeout of each.
 */
import type { Convergence, PeerConvergence, Side, SyncState } from '../answers.ts'
import type { CoreEffect } from '../events.ts'
import type { Peer } from '../peers/peer.ts'
import type { Proofs } from '../peers/proofs.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../now.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import { syncBarrier } from '../work.ts'
import type { Work } from '../work.ts'

/**
 * The maximum number of concurrent convergence checks. A check is cheap, because concurrent checks
 * use the same anti-entropy sessions.
 */
export const QUERIES_MAX = 64
/** The maximum number of pending catch-up checks per peer. Further requests get `busy`. */
const PROOFS_MAX = 64
/** The maximum timeout of a check. */
export const WITHIN_MS_MAX = 60_000
/**
 * The fraction of a check's timeout in which this replica must catch up with its peers. If that
 * times out, the peers are still queried, to learn which of them are behind.
 */
const GATHER_FRACTION = 0.5
/**
 * The fraction of a check's remaining time that a peer gets to catch up with this replica. The rest
 * is a margin in which the peer's response can arrive.
 */
export const ANSWER_PART = 0.8

const STANDINGS: ReadonlySet<string> = new Set<SyncState>([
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

export interface ConvergeHost {
  replica: Replica
  peers: ReadonlyMap<string, Peer>
  proofs: Proofs
  now(): Now
  /** Whether the store has lost records, and is still recovering them from peers. */
  hasLoss(): boolean
  /**
   * On a read-only replica, `has-all` if it is identical to its upstream, or else the reason why
   * not. That is stricter than having all of the upstream's changes (L8 reader-divergence).
   * Undefined on writable replicas.
   */
  standingOfReader(): SyncState | undefined
  emit(effect: CoreEffect): void
  submit(work: Work): void
  send<T extends LinkType>(peer: Peer, type: T, body: LinkBodies[T]): void
}

/** The results of one check for one peer. Each is undefined while it is pending. */
interface Row {
  peer: Peer
  /** Whether this replica has all changes of the peer. */
  here: Side | undefined
  /** Whether the peer has all changes of this replica. */
  there: Side | undefined
}

interface Query {
  id: number
  asOf: number
  startedAt: number
  /** Monotonic time by which this replica must have caught up with its peers. */
  gatherBy: number
  /** Monotonic time when the whole check times out. */
  by: number
  rows: Row[]
  spreading: boolean
  storeFailed: boolean
}

export class Converge {
  readonly #host: ConvergeHost
  readonly #queries = new Map<number, Query>()

  constructor(host: ConvergeHost) {
    this.#host = host
  }

  // Checks that this daemon starts.

  startCheck(id: number, withinMs: number): void {
    const { mono, wall } = this.#host.now()
    const within = Math.min(Math.max(withinMs, 0), WITHIN_MS_MAX)
    const query: Query = {
      id,
      asOf: wall,
      startedAt: mono,
      gatherBy: mono + within * GATHER_FRACTION,
      by: mono + within,
      rows: [],
      spreading: false,
      storeFailed: false,
    }
    if (this.#queries.size >= QUERIES_MAX) return this.#emitResult(query, 'busy')
    this.#queries.set(id, query)
    for (const peer of this.#host.peers.values()) {
      const row: Row = { peer, here: undefined, there: undefined }
      query.rows.push(row)
      this.#host.proofs.requestSyncCheck(peer, query.gatherBy, (outcome) => {
        row.here = this.#localSyncStatus(peer, outcome)
        if (outcome === 'link-lost') row.there = { standing: 'link-lost' }
        this.#advance(query)
      })
    }
    this.#advance(query)
  }

  #advance(query: Query): void {
    if (!this.#queries.has(query.id) || query.rows.some((row) => row.here === undefined)) return
    if (query.spreading) return this.#endIfAnswered(query)
    query.spreading = true
    this.#afterSyncedCommit((committed) => {
      query.storeFailed = !committed
      for (const [index, row] of query.rows.entries()) this.#queryPeer(query, index, row)
      this.#endIfAnswered(query)
    })
  }

  /**
   * Asks a peer to catch up with this replica. The request is sent even if this replica has failed
   * to catch up itself, so that the result names the peers that are behind.
   */
  #queryPeer(query: Query, index: number, row: Row): void {
    if (row.there !== undefined || this.#host.peers.get(row.peer.id) !== row.peer) return
    if (row.peer.hello === undefined) return
    const standing = this.#host.standingOfReader()
    if (standing !== undefined) {
      // An upstream never pulls from a read-only replica, so do not ask it to catch up.
      row.there = { standing }
      return
    }
    const left = Math.max(query.by - this.#host.now().mono, 0)
    const withinMs = Math.ceil(left * ANSWER_PART)
    this.#host.send(row.peer, 'convergeAsk', { id: wireRequestId(query.id, index), withinMs })
  }

  onResponse(peer: Peer, wire: LinkBodies['convergeAnswer']): void {
    for (const query of this.#queries.values()) {
      for (const [index, row] of query.rows.entries()) {
        if (row.peer !== peer || wireRequestId(query.id, index) !== wire.id || !query.spreading)
          continue
        row.there ??= decodeSyncStatus(wire)
        return this.#endIfAnswered(query)
      }
    }
  }

  #endIfAnswered(query: Query): void {
    if (query.rows.every((row) => row.there !== undefined)) this.#end(query)
  }

  #end(query: Query): void {
    if (this.#queries.delete(query.id)) this.#emitResult(query)
  }

  #emitResult(query: Query, refusal?: 'busy'): void {
    const { mono } = this.#host.now()
    const peers = query.rows.map((row) => this.#resultFor(row))
    const reason = refusal ?? this.#failureReason(query)
    const all = peers.every(
      ({ here, there }) => here.standing === 'has-all' && there.standing === 'has-all',
    )
    const result: Convergence = {
      converged: all && reason === undefined,
      asOf: query.asOf,
      durationMs: Math.round(mono - query.startedAt),
      peers,
      ...(reason === undefined ? {} : { reason }),
    }
    this.#host.emit({ type: 'convergence', id: query.id, result })
  }

  #failureReason(query: Query): Convergence['reason'] {
    if (query.storeFailed) return 'store-failed'
    if (this.#host.hasLoss()) return 'loss'
    const { peers } = this.#host
    const linkedThen = new Set(query.rows.map((row) => row.peer))
    return [...peers.values()].every((peer) => linkedThen.has(peer))
      ? undefined
      : 'linked-meanwhile'
  }

  #resultFor({ peer, here, there }: Row): PeerConvergence {
    const lost = this.#host.peers.get(peer.id) !== peer
    const name = peer.hello?.name
    const unasked: Side = { standing: here === undefined ? 'not-asked' : 'no-answer' }
    return {
      peer: peer.id,
      ...(name === undefined ? {} : { name }),
      here: lost ? { standing: 'link-lost' } : (here ?? this.#localSyncStatus(peer, 'late')),
      there: lost ? { standing: 'link-lost' } : (there ?? unasked),
    }
  }

  // Checks that peers start.

  onRequest(peer: Peer, { id, withinMs }: LinkBodies['convergeAsk']): void {
    if (peer.proofs.length >= PROOFS_MAX) return this.#reply(peer, id, 'busy')
    const by = this.#host.now().mono + Math.min(withinMs, WITHIN_MS_MAX)
    this.#host.proofs.requestSyncCheck(peer, by, (outcome) => {
      if (outcome !== 'has-all') return this.#reply(peer, id, outcome)
      this.#afterSyncedCommit((committed) =>
        this.#reply(peer, id, committed ? outcome : 'store-failed'),
      )
    })
  }

  #reply(peer: Peer, id: number, standing: SyncState): void {
    if (this.#host.peers.get(peer.id) !== peer) return
    const {
      standing: why,
      missingMs = 0,
      ...rest
    } = this.#localSyncStatus(peer, this.#adjustForDivergenceOrLoss(standing))
    const proven = why === 'has-all'
    this.#host.send(peer, 'convergeAnswer', { id, proven, why, missingMs, ...rest })
  }

  /** Overrides the state reported to a peer if this replica has diverged or lost records. */
  #adjustForDivergenceOrLoss(standing: SyncState): SyncState {
    const readerStanding = this.#host.standingOfReader()
    if (readerStanding === 'diverged') return readerStanding
    if (standing !== 'has-all') return standing
    return this.#host.hasLoss() ? 'loss' : (readerStanding ?? standing)
  }

  onTick(): void {
    const { mono } = this.#host.now()
    for (const query of this.#queries.values()) if (query.by <= mono) this.#end(query)
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const query of this.#queries.values()) deadline = Math.min(deadline, query.by)
    return deadline
  }

  #localSyncStatus(peer: Peer, standing: SyncState): Side {
    if (standing === 'has-all') return { standing, lacking: 0 }
    const { mono } = this.#host.now()
    const { context } = this.#host.replica
    const lacking = peer.dotsBehind(context)
    const since = peer.behindSince(context)
    const silent = standing === 'late' && peer.unansweredSince !== undefined
    const behind = standing === 'late' && (lacking ?? 0) > 0
    return {
      standing: silent ? 'no-answer' : behind ? 'behind' : standing,
      ...(lacking === undefined ? {} : { lacking }),
      ...(since === undefined ? {} : { missingMs: Math.round(mono - since) }),
    }
  }

  /** Calls `done` when the replica's current state is durable. */
  #afterSyncedCommit(done: (committed: boolean) => void): void {
    this.#host.submit(syncBarrier(done))
  }
}

/** A 32-bit request id for the wire, distinct for each peer of a check. */
function wireRequestId(query: number, index: number): number {
  return (query * 65_537 + index) >>> 0
}

export function decodeSyncStatus(wire: LinkBodies['convergeAnswer']): Side {
  const standing = wire.proven ? 'has-all' : wire.why
  const known = STANDINGS.has(standing) && (wire.proven || standing !== 'has-all')
  const reported = wire.lacking
  const lacking = wire.proven ? 0 : Number.isSafeInteger(reported) ? reported : undefined
  const missingMs = Number.isSafeInteger(wire.missingMs) ? wire.missingMs : 0
  return {
    standing: known ? (standing as SyncState) : 'other',
    ...(lacking === undefined ? {} : { lacking }),
    ...(lacking === undefined || lacking === 0 ? {} : { missingMs }),
  }
}
