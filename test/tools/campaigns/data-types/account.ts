/**
 * What clients wrote to counters, hashes and sets, and what they were told. It knows no daemon from inside: the token of an
 * answer names the write, and the writes that it replaced.
 *
 * - A string, a field or a member is there if it was acknowledged, and no acknowledged write replaced it.
 * - A counter is the number that was put last, and every acknowledged increment that no reset had seen. Whoever has seen an
 *   increment has seen all earlier ones of that daemon.
 * - A write without an answer may have happened or not.
 */
import { toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { parseToken } from '../../../../src/daemon/data/token.ts'
import { toDotView } from '../../../../src/daemon/data/entry-reader.ts'
import type { DotView, Operation, Written } from '../../../../src/api/daemon.ts'
import { HearsayError } from '../../../../src/errors.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'

const PEER_DIGITS = 16
/** Errors that do not show whether the request was done. */
const UNANSWERED: readonly string[] = ['DAEMON_FAILED', 'TIMEOUT']

interface Attempt {
  operation: Operation
  /** The counter, string, field or member; a whole hash or set for a delete of it. */
  place: string
  /** In the order in which everything here happened. */
  sentAt: number
  failedAt: number | undefined
  dot: DotView | undefined
  gone: readonly DotView[]
  told: string | undefined
}

type Increment = Extract<Operation, { by?: bigint }>

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

function placeOf(operation: Operation): string {
  const key = text(operation.key)
  if ('field' in operation) return `${key}/${text(operation.field)}`
  return 'member' in operation ? `${key}/${text(operation.member)}` : key
}

function isIncrement(operation: Operation): operation is Increment {
  return operation.op === 'incr' || operation.op === 'hincr'
}

/** Whether a write puts a value, and which. */
function valueOf(operation: Operation): string | undefined {
  if (operation.op === 'sadd') return ''
  return 'value' in operation ? text(operation.value) : undefined
}

export class Account {
  readonly #attempts: Attempt[] = []
  /** Runs of daemons, each named by its actor, in their order. */
  readonly #runs = new Map<string, number>()
  #moment = 0
  acknowledged = 0
  unanswered = 0

  /** One write of several operations: all are done or none. False if the daemon did not answer. */
  async send({ client }: TestDaemon, operations: readonly Operation[]): Promise<boolean> {
    const sentAt = ++this.#moment
    const attempts = operations.map((operation): Attempt => {
      const place = placeOf(operation)
      const nothing = { failedAt: undefined, dot: undefined, gone: [], told: undefined }
      return { operation, place, sentAt, ...nothing }
    })
    try {
      const written = await client.batch(operations)
      this.#attempts.push(...attempts)
      for (const [index, attempt] of attempts.entries()) this.#note(attempt, written[index]!)
      this.acknowledged += attempts.length
      return true
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error
      // Nobody was there to take it.
      if (error.code === 'NO_DAEMON') return false
      if (!UNANSWERED.includes(error.code)) throw error
      this.#attempts.push(...attempts)
      const failedAt = ++this.#moment
      for (const attempt of attempts) attempt.failedAt = failedAt
      this.unanswered += attempts.length
      return false
    }
  }

  #note(attempt: Attempt, { dot, token, value }: Written): void {
    const { gone } = parseToken(toBinaryString(attempt.operation.key), token)
    attempt.dot = dot
    attempt.gone = gone.map(toDotView)
    attempt.told = value
    if (dot !== undefined && !this.#runs.has(dot.actor)) this.#runs.set(dot.actor, this.#runs.size)
  }

  /** What a counter may be: one number, unless writes were not answered. Absent if a reset was not: nobody knows what it saw. */
  counter(place: string): Set<string | undefined> | undefined {
    const attempts = this.#attempts.filter((one) => one.place === place)
    const isReset = ({ operation }: Attempt): boolean => !isIncrement(operation)
    if (attempts.some((one) => isReset(one) && one.failedAt !== undefined)) return undefined
    const seen = new Map<string, DotView>()
    for (const { gone } of attempts.filter(isReset)) {
      for (const dot of gone) {
        const latest = seen.get(peerOf(dot))
        if (latest === undefined || this.#isLater(dot, latest)) seen.set(peerOf(dot), dot)
      }
    }
    const isLeft = ({ dot }: Attempt): boolean => {
      const latest = dot && seen.get(peerOf(dot))
      return dot !== undefined && (latest === undefined || this.#isLater(dot, latest))
    }
    const increments = attempts.filter(({ operation }) => isIncrement(operation))
    const left = increments.filter(isLeft)
    const maybe = increments.filter(({ failedAt }) => failedAt !== undefined)
    const puts = this.#left(attempts.filter(({ operation }) => valueOf(operation) !== undefined))
    const bases = puts.map(({ operation }) => BigInt(valueOf(operation)!))
    const sums = computeChecksums(left, maybe)
    const values = new Set<string | undefined>()
    for (const base of bases.length > 0 ? bases : [0n]) {
      for (const sum of sums) values.add(String(base + sum))
    }
    if (bases.length === 0 && left.length === 0) values.add(undefined)
    return values
  }

  /** What a daemon told of a counter that only grows: each answer includes all that this daemon had counted before. */
  answersThatForget(place: string): string[] {
    const latest = new Map<string, { dot: DotView; value: bigint }>()
    const wrong: string[] = []
    const answered = this.#attempts.filter((one) => one.place === place && one.dot !== undefined)
    answered.sort((a, b) => (this.#isLater(a.dot!, b.dot!) ? 1 : -1))
    for (const { dot, told, operation } of answered) {
      const before = latest.get(peerOf(dot!))?.value ?? 0n
      const value = BigInt(told!)
      if (value - byOf(operation) < before) {
        wrong.push(`${place} was ${before}, and ${value} after ${byOf(operation)} more`)
      }
      latest.set(peerOf(dot!), { dot: dot!, value })
    }
    return wrong
  }

  /** The values of a field, or of a member, that must be there, and those that may be. */
  values(place: string): { must: Set<string>; may: Set<string> } {
    const [key] = place.split('/')
    const all = this.#attempts.filter((one) => one.place === place || one.place === key)
    const puts = all.filter(({ operation }) => valueOf(operation) !== undefined)
    const left = this.#left(puts)
    const unanswered = all.filter(({ failedAt }) => failedAt !== undefined)
    const mayBeSeen = ({ sentAt }: Attempt): boolean =>
      unanswered.some(({ failedAt }) => failedAt! > sentAt)
    const shown = (attempts: Attempt[]): Set<string> =>
      new Set(attempts.map(({ operation }) => valueOf(operation)!))
    const unsure = puts.filter(({ failedAt }) => failedAt !== undefined)
    return {
      must: shown(left.filter((one) => !mayBeSeen(one))),
      may: shown([...left, ...unsure]),
    }
  }

  /** Those that were acknowledged, and that no acknowledged write replaced. */
  #left(puts: readonly Attempt[]): Attempt[] {
    const places = new Set(puts.flatMap(({ place }) => [place, place.split('/')[0]!]))
    const gone = new Set(
      this.#attempts
        .filter(({ place }) => places.has(place))
        .flatMap((one) => one.gone.map(nameOf)),
    )
    return puts.filter(({ dot }) => dot !== undefined && !gone.has(nameOf(dot)))
  }

  /** For two writes of one daemon. */
  #isLater(a: DotView, b: DotView): boolean {
    if (a.actor === b.actor) return a.counter > b.counter
    return this.#runs.get(a.actor)! > this.#runs.get(b.actor)!
  }
}

function peerOf({ actor }: DotView): string {
  return actor.slice(-PEER_DIGITS)
}

function nameOf({ actor, counter }: DotView): string {
  return `${actor}:${counter}`
}

function byOf(operation: Operation): bigint {
  return isIncrement(operation) ? (operation.by ?? 1n) : 0n
}

/** With each choice of those that may have happened. */
function computeChecksums(certain: readonly Attempt[], maybe: readonly Attempt[]): Set<bigint> {
  const sum = certain.reduce((all, { operation }) => all + byOf(operation), 0n)
  let sums = new Set([sum])
  for (const { operation } of maybe) {
    sums = new Set([...sums, ...Array.from(sums, (one) => one + byOf(operation))])
  }
  return sums
}
