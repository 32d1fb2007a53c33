/**
 * How often a map does its regular work. A member may hold a thousand maps with a leaf each, so these do it less often (N5).
 *
 * Rules: docs/internals/maps.md#writers
 */
import type { EngineOptions } from './settings.ts'

type Paced = Pick<EngineOptions, 'settings' | 'members'>

/** With the default settings the factors give exactly the limits. A longer setting stays as it is. */
const COMPARE = { factor: 12, msMax: 60_000 }
const COLLECT = { factor: 20, msMax: 10 * 60_000 }

/** The time between two comparisons with the same peer. */
export function compareEveryMs(options: Paced): number {
  return slowed(options, options.settings.repair.interval, COMPARE)
}

/** The time between two regular rounds of garbage collection. */
export function collectEveryMs(options: Paced): number {
  return slowed(options, options.settings.expiry.purgeInterval, COLLECT)
}

function slowed({ members }: Paced, ms: number, { factor, msMax }: typeof COMPARE): number {
  return members?.hasLeaves === true ? Math.max(ms, Math.min(factor * ms, msMax)) : ms
}
