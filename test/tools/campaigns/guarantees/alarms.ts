/** The reports of loss or damage. No disk is lost or damaged here, so each of them is false. */
import type { Status } from '../../../../src/api/daemon.ts'

const ERROR_LEVEL = 50
/** Alarms at any level. */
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

export function alarmsInLog(log: string): string[] {
  return (log.match(/^\{"level":[456]0,.*\}$/gm) ?? []).filter((line) => {
    const { level, code = '' } = JSON.parse(line) as { level: number; code?: string }
    return level >= ERROR_LEVEL || CODES.has(code)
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
