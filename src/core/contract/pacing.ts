/**
 * The intervals of a map's periodic work. A cluster member may host a thousand maps for its leaf
 * daemons, and repeats that work for every map. To limit the cost, maps with leaves use longer
 * intervals (N5 leaf-pacing).
 *
 * Rules: docs/internals/maps.md#writers
 */
import type { EngineOptions } from './settings.ts'

type PacingOptions = Pick<EngineOptions, 'settings' | 'members'>

/**
 * How much less often digest comparisons and GC rounds run in a map that leaf daemons write. This
 * saves work on a member that hosts many such maps. The configured interval is multiplied by
 * `factor`, up to `msMax`, and is never shortened.
 */
const COMPARISON_SLOWDOWN = { factor: 12, msMax: 60_000 }
const GC_SLOWDOWN = { factor: 5, msMax: 10 * 60_000 }

/** The interval between digest comparisons with the same peer. */
export function comparisonIntervalMs(options: PacingOptions): number {
  return lengthenIntervalIfMapHasLeaves(
    options,
    options.settings.repair.interval,
    COMPARISON_SLOWDOWN,
  )
}

/** The interval between periodic rounds of garbage collection. */
export function gcIntervalMs(options: PacingOptions): number {
  return lengthenIntervalIfMapHasLeaves(options, options.settings.expiry.purgeInterval, GC_SLOWDOWN)
}

function lengthenIntervalIfMapHasLeaves(
  { members }: PacingOptions,
  intervalMs: number,
  { factor, msMax }: typeof COMPARISON_SLOWDOWN,
): number {
  return members?.hasLeaves === true
    ? Math.max(intervalMs, Math.min(factor * intervalMs, msMax))
    : intervalMs
}
