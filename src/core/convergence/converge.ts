/**
 * "Has the fleet converged?", asked to one daemon, about itself and its linked peers.
 *
 * During continuous writes no two digests are ever equal. So the answer is about a moment T, when the question was asked.
 * Yes means: every mutation that one of these daemons acknowledged before T has reached all of them (each has its item or a
 * later one), and none of them has an item that was removed at one of them before T.
 *
 * 1. *Gather.* For each peer, this replica proves that it has everything that the peer has, in a session that began after T
 * (`anti-entropy/session.ts`). After that it has everything that any of them had at T, removals as well. A synced commit makes
 * this durable.
 * 2. *Spread.* Only then each peer is asked (`convergeAsk`) to prove the same about this replica, in a session that begins
 * after the question. It answers when its own proof is durable: yes, or the reason why not.
 *
 * The answer is yes if all say yes, if no link was lost or opened meanwhile, and if no store has an unrepaired loss. In any
 * doubt the answer is no. The question will soon be asked again: a wrong no costs a second, a wrong yes costs trust. A peer
 * of an earlier version ignores the question, which counts as no.
 *
 * Limits: questions of operators and of each peer at a time, and the time that each may take.
 */
import type { Convergence, PeerConvergence, Side, Standing } from '../answers.ts'
import type { CoreEffect } from '../events.ts'
import type { Peer } from '../peers/peer.ts'
import type { Proofs } from '../peers/proofs.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../now.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import { barrier } from '../work.ts'
import type { Work } from '../work.ts'

/** Questions of operators at a time. Many are cheap, because questions of the same moment share their sessions. */
export const QUERIES_MAX = 64
/** Questions of one peer that may wait for a session. For more, this daemon replies that it is busy. */
const PROOFS_MAX = 64
/** Nobody waits longer for one answer. */
export const WITHIN_MS_MAX = 60_000
/** Share of the allowed time. After it gathering has failed, and the peers are asked in order to know which are behind. */
const GATHER_PART = 0.5
/** A peer's share of the time that is left after gathering. The rest is for the way back. */
export const ANSWER_PART = 0.8

const STANDINGS: ReadonlySet<string> = new Set<Standing>([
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
  /** Whether records were lost that are not all back yet. */
  hasLoss(): boolean
  /** On a reader, whether it also equals the member of which it has all (L8). Undefined on other daemons. */
  standingOfReader(): Standing | undefined
  emit(effect: CoreEffect): void
  submit(work: Work): void
  send<T extends LinkType>(peer: Peer, type: T, body: LinkBodies[T]): void
}

interface Row {
  peer: Peer
  here: Side | undefined
  there: Side | undefined
}

interface Query {
  id: number
  asOf: number
  startedAt: number
  /** Monotonic times when gathering must be done, and when everything must be. */
  gatherBy: number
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

  // The question.

  ask(id: number, withinMs: number): void {
    const { mono, wall } = this.#host.now()
    const within = Math.min(Math.max(withinMs, 0), WITHIN_MS_MAX)
    const query: Query = {
      id,
      asOf: wall,
      startedAt: mono,
      gatherBy: mono + within * GATHER_PART,
      by: mono + within,
      rows: [],
      spreading: false,
      storeFailed: false,
    }
    if (this.#queries.size >= QUERIES_MAX) return this.#answer(query, 'busy')
    this.#queries.set(id, query)
    for (const peer of this.#host.peers.values()) {
      const row: Row = { peer, here: undefined, there: undefined }
      query.rows.push(row)
      this.#host.proofs.want(peer, query.gatherBy, (outcome) => {
        row.here = this.#side(peer, outcome)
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
      for (const [index, row] of query.rows.entries()) this.#askPeer(query, index, row)
      this.#endIfAnswered(query)
    })
  }

  /** A peer is asked even if gathering failed, to learn which peers are behind. */
  #askPeer(query: Query, index: number, row: Row): void {
    if (row.there !== undefined || this.#host.peers.get(row.peer.id) !== row.peer) return
    if (row.peer.hello === undefined) return
    const standing = this.#host.standingOfReader()
    if (standing !== undefined) {
      // A member takes nothing from a reader, so it is not asked.
      row.there = { standing }
      return
    }
    const left = Math.max(query.by - this.#host.now().mono, 0)
    const withinMs = Math.ceil(left * ANSWER_PART)
    this.#host.send(row.peer, 'convergeAsk', { id: wireId(query.id, index), withinMs })
  }

  onAnswer(peer: Peer, wire: LinkBodies['convergeAnswer']): void {
    for (const query of this.#queries.values()) {
      for (const [index, row] of query.rows.entries()) {
        if (row.peer !== peer || wireId(query.id, index) !== wire.id || !query.spreading) continue
        row.there ??= sideOf(wire)
        return this.#endIfAnswered(query)
      }
    }
  }

  #endIfAnswered(query: Query): void {
    if (query.rows.every((row) => row.there !== undefined)) this.#end(query)
  }

  #end(query: Query): void {
    if (this.#queries.delete(query.id)) this.#answer(query)
  }

  #answer(query: Query, refusal?: 'busy'): void {
    const { mono } = this.#host.now()
    const peers = query.rows.map((row) => this.#resultFor(row))
    const reason = refusal ?? this.#reasonForNo(query)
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

  #reasonForNo(query: Query): Convergence['reason'] {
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
      here: lost ? { standing: 'link-lost' } : (here ?? this.#side(peer, 'late')),
      there: lost ? { standing: 'link-lost' } : (there ?? unasked),
    }
  }

  // The answer to a peer.

  onAsk(peer: Peer, { id, withinMs }: LinkBodies['convergeAsk']): void {
    if (peer.proofs.length >= PROOFS_MAX) return this.#reply(peer, id, 'busy')
    const by = this.#host.now().mono + Math.min(withinMs, WITHIN_MS_MAX)
    this.#host.proofs.want(peer, by, (outcome) => {
      if (outcome !== 'has-all') return this.#reply(peer, id, outcome)
      this.#afterSyncedCommit((committed) =>
        this.#reply(peer, id, committed ? outcome : 'store-failed'),
      )
    })
  }

  #reply(peer: Peer, id: number, standing: Standing): void {
    if (this.#host.peers.get(peer.id) !== peer) return
    const { standing: why, missingMs = 0, ...rest } = this.#side(peer, this.#qualified(standing))
    const proven = why === 'has-all'
    this.#host.send(peer, 'convergeAnswer', { id, proven, why, missingMs, ...rest })
  }

  /** The result of a proof, unless something else is wrong with this replica. */
  #qualified(standing: Standing): Standing {
    const ofReader = this.#host.standingOfReader()
    if (ofReader === 'diverged') return ofReader
    if (standing !== 'has-all') return standing
    return this.#host.hasLoss() ? 'loss' : (ofReader ?? standing)
  }

  tick(): void {
    const { mono } = this.#host.now()
    for (const query of this.#queries.values()) if (query.by <= mono) this.#end(query)
  }

  deadline(): number {
    let deadline = Infinity
    for (const query of this.#queries.values()) deadline = Math.min(deadline, query.by)
    return deadline
  }

  #side(peer: Peer, standing: Standing): Side {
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

  /** Calls back when everything that this replica has now would survive a power loss. */
  #afterSyncedCommit(done: (committed: boolean) => void): void {
    this.#host.submit(barrier(done))
  }
}

/** Numbers in messages have 32 bits, and each peer is asked with a number of its own. */
function wireId(query: number, index: number): number {
  return (query * 65_537 + index) >>> 0
}

export function sideOf(wire: LinkBodies['convergeAnswer']): Side {
  const standing = wire.proven ? 'has-all' : wire.why
  const known = STANDINGS.has(standing) && (wire.proven || standing !== 'has-all')
  const reported = wire.lacking
  const lacking = wire.proven ? 0 : Number.isSafeInteger(reported) ? reported : undefined
  const missingMs = Number.isSafeInteger(wire.missingMs) ? wire.missingMs : 0
  return {
    standing: known ? (standing as Standing) : 'other',
    ...(lacking === undefined ? {} : { lacking }),
    ...(lacking === undefined || lacking === 0 ? {} : { missingMs }),
  }
}
