/**
 * The score of a sorted set member. A register stores the score as text, prefixed with `>` or `<`
 * if ZADD had GT or LT. Increments are stored as decimal counter shards.
 */
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import { sumOfDecimals } from '../counter/decimals.ts'
import { counterFloatPart } from '../counter/shards.ts'
import { parseScoreText, formatScore } from '../../../api/data-types.ts'
import type { MergedValue } from './reading.ts'

/**
 * The GT or LT option of ZADD: keep the greater or the lesser of two concurrent scores. If a write
 * has no policy (undefined), it overwrites any earlier score.
 */
export type ScorePolicy = 'greater' | 'less'

const POLICY_PREFIXES = { greater: '>', less: '<' } as const

export function encodeScore(score: number, policy?: ScorePolicy): Uint8Array {
  return fromBinaryString(
    `${policy === undefined ? '' : POLICY_PREFIXES[policy]}${formatScore(score)}`,
  )
}

/**
 * Computes a member's score from its concurrent writes. Replays the ZADDs in timestamp order, as a
 * single server would: a plain ZADD overwrites the score, GT can only raise it, and LT can only
 * lower it. Then adds the increments of ZINCRBY (K13 zadd-order).
 */
export function mergeScores({ registers, counts }: MergedValue): number {
  let base: number | undefined
  for (const register of registers.toReversed()) {
    const text = toBinaryString(register.value())
    const pick =
      text[0] === POLICY_PREFIXES.greater
        ? Math.max
        : text[0] === POLICY_PREFIXES.less
          ? Math.min
          : undefined
    const score = parseScoreText(pick === undefined ? text : text.slice(1)) ?? 0
    base = base === undefined || pick === undefined ? score : pick(base, score)
  }
  base ??= 0
  const increments = counterFloatPart(counts)
  if (increments === undefined || !Number.isFinite(base)) return base
  // Adding 0 turns -0 into 0.
  return Number(sumOfDecimals([String(base), increments])) + 0
}
