/** Judges the cost of a command at two sizes. */
import type { Usage } from './probe.ts'
import type { Row } from './rows.ts'

/** For a logarithm, cache misses and noise. */
const GROWTH_MAX = 4
const STALL_MS_MAX = 50
/** A command of seconds meets a garbage collection. It still works in steps if no stall exceeds this share of it. */
const STALL_SHARE_MAX = 1 / 10
/** The pause of a garbage collection does not grow with the command. */
const COLLECTION_MS_MAX = 150
/** Less is noise. */
const CPU_MS_MIN = 0.1

/** @param ratio of the two sizes */
export function cliffOf(
  cost: Row['cost'],
  ratio: number,
  small: Usage,
  large: Usage,
): string | undefined {
  const mayGrow = cost === 'flat' || cost === 'session' ? 1 : ratio
  if (large.cpuMs > GROWTH_MAX * mayGrow * Math.max(small.cpuMs, CPU_MS_MIN)) return 'CLIFF'
  const collectionMs = Math.min(STALL_SHARE_MAX * large.cpuMs, COLLECTION_MS_MAX)
  return cost !== 'linear' && large.stallMs > Math.max(STALL_MS_MAX, collectionMs)
    ? 'STALL'
    : undefined
}
