/**
 * Wire encoding of dots and intervals. A message lists each actor once in a table, and dots refer
 * to actors by index.
 */
import { fromBinaryString, toBinaryString } from './bytes.ts'
import type { ActorId } from './bytes.ts'
import { decodeIntervals, encodeIntervals, fromRanges } from './intervals.ts'
import type { Intervals, Range } from './intervals.ts'
import { ACTOR_BYTES, isValidCounter } from './dot.ts'
import type { Dot } from './dot.ts'
import type { DotsByActor } from './context.ts'
import { Arena } from '../wire/arena.ts'
import type { ActorIntervals } from '../wire/messages.ts'
import { packNumbers, unpackNumbers } from '../wire/numbers.ts'

type Bytes = Uint8Array<ArrayBuffer>

/** Maximum number of dots in one list of a message. A longer list is malformed. */
export const DOTS_MAX = 131_072

/** The actors of a message that is being encoded. Dots refer to them by index. */
export class ActorTable {
  readonly actors: Bytes[] = []
  readonly arena = new Arena()
  readonly #indexes = new Map<ActorId, number>()

  indexOfActor(actor: ActorId): number {
    let index = this.#indexes.get(actor)
    if (index === undefined) {
      index = this.actors.length
      this.#indexes.set(actor, index)
      this.actors.push(fromBinaryString(actor))
    }
    return index
  }

  encodeDots(dots: readonly Dot[]): Bytes {
    const numbers = new Array<number>(2 * dots.length)
    let at = 0
    for (const dot of dots) {
      numbers[at++] = this.indexOfActor(dot.actor)
      numbers[at++] = dot.counter
    }
    return packNumbers(numbers, this.arena)
  }
}

export function decodeActors(actors: readonly Uint8Array[]): ActorId[] | undefined {
  if (actors.some((actor) => actor.length !== ACTOR_BYTES)) return undefined
  return actors.map(toBinaryString)
}

/**
 * Decodes a list of dots from a protobuf field, using the actor table of its message. Returns an
 * empty list if the field is absent, and undefined if the bytes are malformed.
 */
export function decodeDots(
  bytes: Uint8Array | undefined,
  actors: readonly ActorId[],
): Dot[] | undefined {
  if (bytes === undefined) return []
  const numbers = unpackNumbers(bytes, 2 * DOTS_MAX)
  if (numbers === undefined || numbers.length % 2 !== 0) return undefined
  const dots = new Array<Dot>(numbers.length / 2)
  for (let i = 0; i < dots.length; i++) {
    const actor = actors[numbers[2 * i]!]
    const counter = numbers[2 * i + 1]!
    if (actor === undefined || !isValidCounter(counter)) return undefined
    dots[i] = { actor, counter }
  }
  return dots
}

/** An inclusive range of one actor's counters. */
export interface DotRange extends Range {
  actor: ActorId
}

/**
 * Groups unordered ranges into intervals by actor. Sorts once, because adding ranges one by one
 * would copy a long interval list each time.
 */
export function groupRangesByActor(ranges: Iterable<DotRange>): Map<ActorId, Intervals> {
  const byActor = new Map<ActorId, DotRange[]>()
  for (const range of ranges) {
    const list = byActor.get(range.actor)
    if (list === undefined) byActor.set(range.actor, [range])
    else list.push(range)
  }
  return new Map(Array.from(byActor, ([actor, list]) => [actor, fromRanges(list)]))
}

export function dotToRange({ actor, counter }: Dot): DotRange {
  return { actor, from: counter, to: counter }
}

export function encodeRanges(ranges: readonly DotRange[], table: ActorTable): Bytes {
  return packNumbers(
    ranges.flatMap(({ actor, from, to }) => [table.indexOfActor(actor), from, to - from]),
  )
}

export function decodeRanges(
  bytes: Uint8Array,
  actors: readonly ActorId[],
): DotRange[] | undefined {
  const numbers = unpackNumbers(bytes, 3 * DOTS_MAX)
  if (numbers === undefined || numbers.length % 3 !== 0) return undefined
  const ranges: DotRange[] = []
  for (let i = 0; i < numbers.length; i += 3) {
    const actor = actors[numbers[i]!]
    const from = numbers[i + 1]!
    const to = from + numbers[i + 2]!
    if (actor === undefined || !isValidCounter(from) || !isValidCounter(to)) return undefined
    ranges.push({ actor, from, to })
  }
  return ranges
}

export function encodeContext(dots: DotsByActor): ActorIntervals[] {
  return [...dots].map(([actor, intervals]) => ({
    actor: fromBinaryString(actor),
    intervals: encodeIntervals(intervals),
  }))
}

export function decodeContext(
  entries: readonly ActorIntervals[],
): Map<ActorId, Intervals> | undefined {
  const context = new Map<ActorId, Intervals>()
  for (const { actor, intervals } of entries) {
    const decoded = decodeIntervals(intervals)
    if (actor.length !== ACTOR_BYTES || decoded === undefined) return undefined
    context.set(toBinaryString(actor), decoded)
  }
  return context
}
