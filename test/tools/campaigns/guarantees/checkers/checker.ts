/** What a checker is, and the questions to a history that several of them ask. */
import type { Event, History, Replica, WriteId } from '../history.ts'
import { findDeleted, findMissing, positionIn } from '../model.ts'

/** Counts one check of a case. `problem` is what the daemon of the event did wrong, if anything. */
export type Report = (
  kind: string,
  event: { daemon: string; map?: string; start: number },
  problem: string | undefined | false,
) => void

export interface Checker {
  /** A run fails if one of these was never checked. */
  cases: readonly string[]
  check(history: History, report: Report): void
}

export function readsOf(history: History, { daemon, map }: Replica): readonly Event<'read'>[] {
  return history.of('read', { daemon, map })
}

/** The latest write of each writer that was acknowledged before a moment. */
export function acknowledgedBefore(history: History, map: string, moment: number): WriteId[] {
  const writes = history.of('write', { map }).filter((w) => w.isAcknowledged && w.end <= moment)
  return latestOfEach(writes.map(({ daemon, n }) => ({ writer: daemon, n })))
}

export function latestOfEach(writes: readonly WriteId[]): WriteId[] {
  const latest = new Map<string, number>()
  for (const { writer, n } of writes) latest.set(writer, Math.max(n, latest.get(writer) ?? 0))
  return Array.from(latest, ([writer, n]) => ({ writer, n }))
}

export function lastSent(history: History, { daemon, map }: Replica, moment: number): number {
  const writes = history.of('write', { daemon, map })
  return writes.reduce((last, { n, start }) => (start <= moment ? Math.max(last, n) : last), 0)
}

/** What a read lacks of these writes, and of the earlier ones of their writers. */
export function findLack(
  history: History,
  { view, order, map, end }: Event<'read'>,
  writes: readonly WriteId[],
): string | undefined {
  for (const { writer, n } of writes) {
    // Out of order, the delete of a later write can be visible without the rest of that write.
    const latest =
      order === 'kept' ? positionIn(view, writer) : lastSent(history, { daemon: writer, map }, end)
    const lack = findMissing(view, writer, n, latest) ?? findDeleted(view, writer, n)
    if (lack !== undefined) return lack
  }
  return undefined
}

export function isLost(history: History, daemon: string): boolean {
  return history.of('loss', { daemon }).length > 0
}

/** "Another daemon that crashes can lack what it showed in its last 200 ms" (consistency.md). */
export function wasKilled(history: History, daemon: string, from: number, to: number): boolean {
  const kills = history.of('outage', { daemon, cause: 'kill' })
  return kills.some(({ start, end }) => start <= to && end >= from)
}
