/**
 * The fleet that each release since 0.3.0 has left in `VERSION/fleet/`, with the features that it had: `hub/`, `member/` and
 * `leaf/`, the data directories; `backup/`, of the hub; and `fleet.json`.
 */
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { TestDaemon } from '../../harness/daemons.ts'
import { PROJECT_ROOT } from '../../harness/daemons.ts'
import { exported, values } from './stored.ts'

export const NAMED_MAP = 'orders'

/** The export of each map that a daemon holds. */
export type Exports = Record<string, string>

export interface RecordedDaemon {
  name: string
  peerId: string
  /** Tickets and rosters have addresses, so a test must listen where the recording did. */
  port: number
  exports: Exports
}

export interface RecordedFleet {
  recordedAt: number
  /** The hub has the admin key. The leaf has writes that it has not delivered. */
  daemons: RecordedDaemon[]
  /** Unused, by the name that each gives. They are valid for a year. */
  tickets: Record<string, string>
  hasValuesOnDisk: boolean
}

export const fleetPath = (version: string, ...parts: string[]): string =>
  path.join(PROJECT_ROOT, 'test/compat/released', version, 'fleet', ...parts)

export const recordedFleet = (version: string): RecordedFleet =>
  JSON.parse(readFileSync(fleetPath(version, 'fleet.json'), 'utf8')) as RecordedFleet

export async function exportsOf({ client }: TestDaemon, maps: readonly string[]): Promise<Exports> {
  const exports: Exports = {}
  for (const map of maps)
    exports[map] = await exported(map === 'default' ? client : client.map(map))
  return exports
}

/** Whether each expected map has the same keys, values and deadlines. */
export function hasValuesOf(held: Exports, expected: Exports): boolean {
  return Object.entries(expected).every(([map, text]) =>
    isDeepStrictEqual(values(held[map]!), values(text)),
  )
}
