/**
 * Checks whether the linked read-only leaves have all changes of this daemon. Unlike the
 * convergence check between peers, it does not pull from them first, because a read-only leaf has
 * no writes of its own.
 *
 * Rules: docs/internals/maps.md#readers
 */
import type { EngineContext } from '../context/engine-context.ts'
import type { ReaderSyncState, ReaderState } from '../contract/query-results.ts'
import {
  PEER_TIMEOUT_FRACTION,
  CHECKS_MAX,
  decodeSyncStatus,
  TIMEOUT_MS_MAX,
} from '../convergence/peer-convergence-check.ts'
import type { LinkBodies } from '../wire/link.ts'

interface Query {
  id: number
  /** The deadline, in monotonic time. */
  by: number
  rows: ReaderSyncState[]
  /** The entries of `rows` whose read-only leaf has not responded yet, by peer id. */
  open: Map<string, ReaderSyncState>
}

export class ReaderConvergenceCheck {
  readonly #engine: EngineContext
  readonly #queries = new Set<Query>()

  constructor(engine: EngineContext) {
    this.#engine = engine
  }

  startCheck(requestId: number, withinMs: number, readers: readonly ReaderState[]): void {
    const within = Math.min(Math.max(withinMs, 0), TIMEOUT_MS_MAX)
    const standing = this.#queries.size < CHECKS_MAX ? 'no-answer' : 'not-asked'
    const rows = readers.map(({ peer, name }): ReaderSyncState => ({ peer, name, standing }))
    const open = new Map(standing === 'not-asked' ? [] : rows.map((row) => [row.peer, row]))
    const query = { id: requestId, by: this.#engine.now().mono + within, rows, open }
    if (open.size === 0) return this.#finishQuery(query)
    this.#queries.add(query)
    const request = { id: requestId >>> 0, withinMs: Math.ceil(within * PEER_TIMEOUT_FRACTION) }
    for (const peer of open.keys()) this.#engine.send({ id: peer }, 'convergeAsk', request)
  }

  onResponse(peer: string, wire: LinkBodies['convergeAnswer']): void {
    for (const query of this.#queries) {
      if (query.id >>> 0 === wire.id) this.#recordSyncStatus(query, peer, decodeSyncStatus(wire))
    }
  }

  onLinkDown(peer: string): void {
    for (const query of this.#queries)
      this.#recordSyncStatus(query, peer, { standing: 'link-lost' })
  }

  onTick(): void {
    const { mono } = this.#engine.now()
    for (const query of this.#queries) if (query.by <= mono) this.#finishQuery(query)
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const { by } of this.#queries) deadline = Math.min(deadline, by)
    return deadline
  }

  #recordSyncStatus(
    query: Query,
    readerId: string,
    status: Omit<ReaderSyncState, 'peer' | 'name'>,
  ): void {
    const row = query.open.get(readerId)
    if (row === undefined) return
    Object.assign(row, status)
    query.open.delete(readerId)
    if (query.open.size === 0) this.#finishQuery(query)
  }

  #finishQuery(query: Query): void {
    this.#queries.delete(query)
    const converged = query.rows.every(({ standing }) => standing === 'has-all')
    const result = { converged, readers: query.rows }
    this.#engine.emit({ type: 'readerConvergence', id: query.id, result })
  }
}
