/**
 * The score in a cell of a sorted set. A register has it as text, after `>` or `<` if ZADD had GT or LT. Increments are decimal
 * shards of a counter.
 */
import { fromBinary, toBinary } from '../../dots/bytes.ts'
import { sumOfDecimals } from '../counter/decimals.ts'
import { decimalOf } from '../counter/shards.ts'
import { scoreOfText, scoreText } from '../../../api/data-types.ts'
import type { CellValue } from './reading.ts'

/** Which of concurrent scores stays. Without it, the latest does. */
export type Keep = 'greater' | 'less'

const MARKS = { greater: '>', less: '<' } as const

export function encodeScore(score: number, keep?: Keep): Uint8Array {
  return fromBinary(`${keep === undefined ? '' : MARKS[keep]}${scoreText(score)}`)
}

/** Concurrent registers apply in the order of their timestamps, as if one machine had taken them. Increments come on top (K13). */
export function scoreOf({ registers, counts }: CellValue): number {
  let base: number | undefined
  for (const register of registers.toReversed()) {
    const text = toBinary(register.value())
    const pick =
      text[0] === MARKS.greater ? Math.max : text[0] === MARKS.less ? Math.min : undefined
    const score = scoreOfText(pick === undefined ? text : text.slice(1)) ?? 0
    base = base === undefined || pick === undefined ? score : pick(base, score)
  }
  base ??= 0
  const increments = decimalOf(counts)
  if (increments === undefined || !Number.isFinite(base)) return base
  // Adding 0 turns -0 into 0.
  return Number(sumOfDecimals([String(base), increments])) + 0
}
