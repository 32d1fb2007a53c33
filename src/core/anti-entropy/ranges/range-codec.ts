/**
 * Wire encoding of range fingerprints and item lists. A malformed message decodes to `undefined`.
 */
import { fromBinaryString, sliceToBinary, toBinaryString } from '../../dots/bytes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { HASH_PREFIX_BYTES } from '../../items/item.ts'
import type { Dot } from '../../items/item.ts'
import { compareBounds } from '../../items/range-bound.ts'
import type { RangeBound } from '../../items/range-bound.ts'
import { ActorTable, decodeActors, decodeDots } from '../../dots/codec.ts'
import type { Bound as WireBound, Range as WireRange, Ranges } from '../../wire/messages.ts'
import { BRANCHES, FINGERPRINT_BYTES, RANGES_MAX } from './range-reconciliation.ts'
import type { ListedItem, Range, RangeSummary } from './range-reconciliation.ts'

export function encodeRangeSummaries(
  summaries: readonly RangeSummary[],
  session: number,
  clock: number,
): Ranges {
  const table = new ActorTable()
  const ranges = summaries.map((summary, index): WireRange => {
    const bounds = encodeBounds(summary, summaries[index - 1])
    const none = new Uint8Array(0)
    if (!summary.listed) {
      const fingerprint = fromBinaryString(summary.fingerprint)
      return {
        ...bounds,
        fingerprint,
        count: summary.count,
        listed: false,
        dots: none,
        hashes: none,
      }
    }
    const entries = summary.entries()
    const dots = table.encodeDots(entries.map((entry) => entry.dot))
    const hashes = fromBinaryString(entries.map((entry) => entry.hash).join(''))
    return { ...bounds, fingerprint: none, count: 0, listed: true, dots, hashes }
  })
  return { session, clock, actors: table.actors, ranges }
}

export function decodeRangeSummaries(wire: Ranges): RangeSummary[] | undefined {
  const actors = decodeActors(wire.actors)
  if (actors === undefined || wire.ranges.length > BRANCHES * (RANGES_MAX + 1)) return undefined
  const summaries: RangeSummary[] = []
  for (const range of wire.ranges) {
    const summary = decodeRange(range, summaries.at(-1), actors)
    if (summary === undefined) return undefined
    summaries.push(summary)
  }
  return summaries
}

function decodeRange(
  range: WireRange,
  previous: Range | undefined,
  actors: readonly ActorId[],
): RangeSummary | undefined {
  const lower = range.lower === undefined ? previous?.upper : decodeBound(range.lower)
  const upper = decodeBound(range.upper)
  if (lower === undefined || upper === undefined || compareBounds(lower, upper) > 0) {
    return undefined
  }
  if (!range.listed) {
    if (range.fingerprint.length !== FINGERPRINT_BYTES) return undefined
    const fingerprint = toBinaryString(range.fingerprint)
    return { lower, upper, listed: false, fingerprint, count: range.count }
  }
  const count = decodeDots(range.dots, actors)?.length
  if (count === undefined || range.hashes.length !== count * HASH_PREFIX_BYTES) return undefined
  const withHash = (dot: Dot, index: number): ListedItem => ({
    dot,
    hash: sliceToBinary(range.hashes, index * HASH_PREFIX_BYTES, HASH_PREFIX_BYTES),
  })
  const entries = (): ListedItem[] => decodeDots(range.dots, actors)!.map(withHash)
  return { lower, upper, listed: true, entries }
}

/**
 * Bounds dominate the size of a range, so omit a lower bound that equals the previous upper one.
 */
function encodeBounds(
  { lower, upper }: Range,
  previous: Range | undefined,
): Pick<WireRange, 'lower' | 'upper'> {
  const adjacent = previous !== undefined && compareBounds(previous.upper, lower) === 0
  const bounds = { upper: encodeBound(upper) }
  return adjacent ? bounds : { ...bounds, lower: encodeBound(lower) }
}

function encodeBound(bound: RangeBound): WireBound {
  return { ...bound, actor: fromBinaryString(bound.actor) }
}

function decodeBound(wire: WireBound | undefined): RangeBound | undefined {
  if (wire === undefined) return undefined
  const wellFormed =
    wire.space <= 2 &&
    Number.isSafeInteger(wire.ms) &&
    Number.isSafeInteger(wire.counter) &&
    (wire.actor.length === 0 || wire.actor.length === 16)
  return wellFormed ? { ...wire, actor: toBinaryString(wire.actor) } : undefined
}
