/**
 * The intervals of a map's periodic work. A cluster member may serve a thousand maps, each to one
 * leaf daemon. So maps that have leaves use longer intervals (N5 leaf-pacing).
 *
 * Rules: docs/internals/maps.md#writers
 */
import type { EngineOptions } from './settings.ts'

type Paced = Pick<EngineOptions, 'settings' | 'members'>

/**
 * In a map that leaf daemons write, a configured interval is multiplied by `factor`, but not beyond
 * `msMax`. An interval that is configured above `msMax` stays as it is.
 */
const COMPARE = { factor: 12, msMax: 60_000 }
const COLLECT = { factor: 20, msMax: 10 * 60_000 }

/** The interval between digest comparisons with the same peer. */
export function comparisonIntervalMs(options: Paced): number {
  return scaleInterval(options, options.settings.repair.interval, COMPARE)
}

/** The interval between periodic rounds of garbage collection. */
export function gcIntervalMs(options: Paced): number {
  return scaleInterval(options, options.settings.expiry.purgeInterval, COLLECT)
}

function scaleInterval({ members }: Paced, ms: number, { factor, msMax }: typeof COMPARE): number {
  return members?.hasLeaves === true ? Math.max(ms, Math.min(factor * ms, msMax)) : ms
}
