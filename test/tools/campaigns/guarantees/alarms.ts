/** The reports of loss or damage. No daemon runs on a damaged disk here, so each of them is false. */
import type { Status } from '../../../../src/api/daemon.ts'
import type { History } from './history.ts'

const [WARN_LEVEL, ERROR_LEVEL] = [40, 50]
/** Warnings that are alarms. */
const CODES = new Set([
  'DIVERGED',
  'DOT_CONFLICT',
  'DUPLICATE_IDENTITY',
  'EXTENSION_LOST',
  'ORDER_BROKEN',
  'PROTOCOL_VIOLATION',
  'RANGE_DOUBTED',
  'REMOVALS_HELD',
  'RESYNC_DROPS',
  'STORE_DAMAGED',
  'STORE_MISSING',
  'STORE_ROLLED_BACK',
])

/** All daemons of a fleet share a secret at any time. */
const REFUSED_KEY = 'another network key'

export interface Log {
  name: string
  log: string
}

/** Adds the alarms that the history does not have yet. */
export function readLogs(history: History, logs: readonly Log[]): void {
  for (const { name, log } of logs) {
    const known = history.of('alarms', { daemon: name }).flatMap(({ alarms }) => alarms)
    const alarms = alarmsInLog(log).filter((line) => !known.includes(line))
    history.add('alarms', { daemon: name, source: 'log', alarms })
  }
}

export function alarmsInLog(log: string): string[] {
  return (log.match(/^\{"level":[3-6]0,.*\}$/gm) ?? []).filter((line) => {
    const { level, code = '' } = JSON.parse(line) as { level: number; code?: string }
    return (
      level >= ERROR_LEVEL || (level >= WARN_LEVEL && CODES.has(code)) || line.includes(REFUSED_KEY)
    )
  })
}

export function alarmsInStatus({ store, doubts, map }: Status): string[] {
  const signs = {
    'a failing store': store.failing,
    'lost records': store.loss,
    'a rolled-back store': store.rolledBack,
    'held removals': doubts.removalsHeld,
    'doubted actors': doubts.actorsDoubted,
    divergence: map?.divergence,
    'diverged readers': map?.readers?.diverged.length,
  }
  return Object.entries(signs).flatMap(([name, sign]) => (sign ? [name] : []))
}
