/**
 * Checks whether the linked read-only leaves have all changes of this daemon. Unlike the
 * convergence check between peers, it does not pull from them first, because a read-only leaf has
 * no writes of its own.
 *
 * Rules: docs/internals/maps.md#readers
 */
import type { ReaderSyncState } from '../answers.ts'
import {
  ANSWER_PART,
  QUERIES_MAX,
  decodeSyncStatus,
  WITHIN_MS_MAX,
} from '../convergence/converge.ts'
import type { CoreEffect } from '../events.ts'
import type { Now } from '../now.ts'
import type { ReaderState } from '../status.ts'
import type { LinkBodies } from '../wire/link.ts'

interface ReaderConvergeHost {
  now(): Now
  send(peer: { id: string }, type: 'convergeAsk', body: LinkBodies['convergeAsk']): void
  emit(effect: CoreEffect): void
}

interface Query {
  id: number
  /** The deadline, in monotonic time. */
  by: number
  rows: ReaderSyncState[]
  /** The entries of `rows` whose read-only leaf has not responded yet, by peer id. */
  open: Map<string, ReaderSyncState>
}

export class ReaderConvergenceCheck {
  readonly #host: ReaderConvergeHost
  readonly #queries = new Set<Query>()

  constructor(host: ReaderConvergeHost) {
    this.#host = host
  }

  ask(id: number, withinMs: number, readers: readonly ReaderState[]): void {
    const within = Math.min(Math.max(withinMs, 0), WITHIN_MS_MAX)
    const standing = this.#queries.size < QUERIES_MAX ? 'no-answer' : 'not-asked'
    const rows = readers.map(({ peer, name }): ReaderSyncState => ({ peer, name, standing }))
    const open = new Map(standing === 'not-asked' ? [] : rows.map((row) => [row.peer, row]))
    const query = { id, by: this.#host.now().mono + within, rows, open }
    if (open.size === 0) return this.#end(query)
    this.#queries.add(query)
    const ask = { id: id >>> 0, withinMs: Math.ceil(within * ANSWER_PART) }
    for (const peer of open.keys()) this.#host.send({ id: peer }, 'convergeAsk', ask)
  }

  onAnswer(peer: string, wire: LinkBodies['convergeAnswer']): void {
    for (const query of this.#queries) {
      if (query.id >>> 0 === wire.id) this.#recordReaderResult(query, peer, decodeSyncStatus(wire))
    }
  }

  onLinkDown(peer: string): void {
    for (const query of this.#queries)
      this.#recordReaderResult(query, peer, { standing: 'link-lost' })
  }

  onTick(): void {
    const { mono } = this.#host.now()
    for (const query of this.#queries) if (query.by <= mono) this.#end(query)
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const { by } of this.#queries) deadline = Math.min(deadline, by)
    return deadline
  }

  #recordReaderResult(
    query: Query,
    peer: string,
    side: Omit<ReaderSyncState, 'peer' | 'name'>,
  ): void {
    const row = query.open.get(peer)
    if (row === undefined) return
    Object.assign(row, side)
    query.open.delete(peer)
    if (query.open.size === 0) this.#end(query)
  }

  #end(query: Query): void {
    this.#queries.delete(query)
    const converged = query.rows.every(({ standing }) => standing === 'has-all')
    const result = { converged, readers: query.rows }
    this.#host.emit({ type: 'readerConvergence', id: query.id, result })
  }
}
