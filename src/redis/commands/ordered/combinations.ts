/** Unions, intersections and differences of sorted sets. A set counts as one whose scores are 1. */
import {
  encodeSubkey,
  compareByScoreThenField,
  visibleKeyType,
  readMergedValue,
} from '../../../core/data-types/index.ts'
import type { RankedElement } from '../../../core/data-types/index.ts'
import type { ReadView } from '../../db/read-view.ts'
import {
  iterateSetAsSortedSet,
  iterateElementsByRank,
  readRankRange,
  copySetMembersWithScoreOne,
} from '../../db/results.ts'
import { Failure } from '../../resp/reply.ts'
import { SYNTAX } from '../arguments.ts'
import type { Arguments } from '../arguments.ts'
import { collectionSizeAt } from '../collections.ts'
import { NO_KEYS, defineReadCommand, withNumkeysPosition, defineWriteCommand } from '../command.ts'
import type { Commands } from '../command.ts'
import { rankIndexOfKey } from './ranks.ts'
import { membersReply, parseScoreArgument, makeWriteThatStoresZset } from './scores.ts'

/** A key that is read only as far as needed. */
interface SetOperand {
  readonly size: number
  weight: number
  scoreOf(member: string): number | undefined
  members(): Iterable<RankedElement>
  /** All members at once. Later writes do not change the result. */
  snapshot(): Iterable<RankedElement>
}

function readSetOperand(view: ReadView, key: string): SetOperand {
  if (visibleKeyType(view, key, view.wall) === 'set') {
    return {
      size: collectionSizeAt(view, key, 'm'),
      weight: 1,
      scoreOf: (member) =>
        readMergedValue(view, key, encodeSubkey(key, 'm', member), view.wall) && 1,
      members: () => iterateSetAsSortedSet(view, key),
      snapshot: () => copySetMembersWithScoreOne(view, key),
    }
  }
  const ranks = rankIndexOfKey(view, key, 'zset')
  return {
    size: ranks.size,
    weight: 1,
    scoreOf: (member) => ranks.get(member)?.score,
    members: () => iterateElementsByRank(view, ranks),
    snapshot: () => readRankRange(view, ranks, 0, ranks.size),
  }
}

type Aggregate = (total: number, score: number) => number

/** Redis takes 0 for what is not a number: infinity times 0, or minus infinity. */
const nanToZero = (score: number): number => score || 0
const sum: Aggregate = (total, score) => nanToZero(total + score)
const AGGREGATES = new Map<string, Aggregate>([
  ['SUM', sum],
  ['MIN', (total, score) => (score < total ? score : total)],
  ['MAX', (total, score) => (score > total ? score : total)],
])

interface SetOperationArguments {
  inputs: readonly SetOperand[]
  aggregate: Aggregate
  /** 0 for none. */
  limit: number
}

/** Makes one result of the inputs. Later writes do not change it. */
type SetOperation = (combination: SetOperationArguments) => Iterable<RankedElement>

/** Redis adds in this order, too, and a sum of doubles depends on it. */
const sortBySize = (inputs: readonly SetOperand[]): SetOperand[] =>
  inputs.toSorted((a, b) => a.size - b.size)

function union({ inputs, aggregate }: SetOperationArguments): Iterable<RankedElement> {
  const others = sortBySize(inputs)
  const largest = others.pop()!
  const totals = new Map<string, number>()
  const totalWith = ({ field, score }: RankedElement, { weight }: SetOperand): number => {
    const [total, weighted] = [totals.get(field), nanToZero(score * weight)]
    return total === undefined ? weighted : aggregate(total, weighted)
  }
  for (const input of others) {
    for (const member of input.snapshot()) totals.set(member.field, totalWith(member, input))
  }
  // The largest input is the last term of each sum, so it is read only as the result is.
  function* generateUnion(members: Iterable<RankedElement>): Generator<RankedElement> {
    for (const member of members) {
      yield { field: member.field, score: totalWith(member, largest) }
      totals.delete(member.field)
    }
    for (const [field, score] of totals) yield { field, score }
  }
  return generateUnion(largest.snapshot())
}

function intersection({ inputs, aggregate, limit }: SetOperationArguments): RankedElement[] {
  const [smallest, ...others] = sortBySize(inputs) as [SetOperand, ...SetOperand[]]
  const found: RankedElement[] = []
  for (const { field, score } of smallest.members()) {
    let total = nanToZero(score * smallest.weight)
    const isInAll = others.every((input) => {
      const other = input.scoreOf(field)
      if (other !== undefined) total = aggregate(total, other * input.weight)
      return other !== undefined
    })
    if (isInAll && found.push({ field, score: total }) === limit) break
  }
  return found
}

function difference({ inputs: [first, ...others] }: SetOperationArguments): RankedElement[] {
  return [...first!.members()].filter(({ field }) =>
    others.every((input) => input.scoreOf(field) === undefined),
  )
}

type Option = 'WEIGHTS' | 'AGGREGATE' | 'WITHSCORES' | 'LIMIT'

interface SetOperationSpec {
  name: string
  combine: SetOperation
  /** The position of the number of keys. */
  countAt: number
  options: readonly Option[]
}

/** Parses the keys and the options, in any order, and combines. As in Redis, a key of a wrong type is reported before a wrong option. */
function evaluateSetOperation(
  view: ReadView,
  args: Arguments,
  { name, combine, countAt, options }: SetOperationSpec,
): { members: Iterable<RankedElement>; withScores: boolean } {
  const count = args.integer(countAt)
  if (count < 1) throw new Failure(`ERR at least 1 input key is needed for '${name}' command`)
  if (countAt + count >= args.length) throw new Failure(SYNTAX)
  const inputs = Array.from({ length: count }, (_, at) =>
    readSetOperand(view, args.key(countAt + 1 + at)),
  )
  let aggregate: Aggregate | undefined = sum
  let withScores = false
  let limit = 0
  for (let at = countAt + count + 1; at < args.length; at++) {
    const word = options.find((option) => option === args.upperCase(at))
    const left = args.length - at - 1
    if (word === 'WEIGHTS' && left >= count) {
      for (const input of inputs)
        input.weight = parseScoreArgument(args, ++at, 'ERR weight value is not a float')
    } else if (word === 'AGGREGATE' && left > 0) aggregate = AGGREGATES.get(args.upperCase(++at))
    else if (word === 'LIMIT' && left > 0)
      limit = args.integerAtLeast(++at, 0, "ERR LIMIT can't be negative")
    else if (word === 'WITHSCORES') withScores = true
    else throw new Failure(SYNTAX)
    if (aggregate === undefined) throw new Failure(SYNTAX)
  }
  return { members: combine({ inputs, aggregate, limit }), withScores }
}

/** The command that replies with the result, and the one that stores it. */
function defineSetOperationCommands(
  name: string,
  combine: SetOperation,
  options: readonly Option[],
): Commands {
  const replied: SetOperationSpec = {
    name,
    combine,
    countAt: 1,
    options: [...options, 'WITHSCORES'],
  }
  const stored: SetOperationSpec = { name: `${name}store`, combine, countAt: 2, options }
  const replying = defineReadCommand(
    -3,
    (view, args) => {
      const { members, withScores } = evaluateSetOperation(view, args, replied)
      return membersReply([...members].sort(compareByScoreThenField), withScores)
    },
    NO_KEYS,
  )
  const storing = defineWriteCommand(-4, (args, notify) =>
    makeWriteThatStoresZset(
      args.nonEmptyKey(1),
      (txn) => evaluateSetOperation(txn, args, stored).members,
      stored.name,
      notify,
    ),
  )
  return {
    [name]: withNumkeysPosition(1, replying),
    [stored.name]: withNumkeysPosition(2, storing),
  }
}

const COUNTED: SetOperationSpec = {
  name: 'zintercard',
  combine: intersection,
  countAt: 1,
  options: ['LIMIT'],
}

export const COMBINATIONS: Commands = {
  ...defineSetOperationCommands('zunion', union, ['WEIGHTS', 'AGGREGATE']),
  ...defineSetOperationCommands('zinter', intersection, ['WEIGHTS', 'AGGREGATE']),
  ...defineSetOperationCommands('zdiff', difference, []),
  zintercard: withNumkeysPosition(
    1,
    defineReadCommand(
      -3,
      (view, args) => [...evaluateSetOperation(view, args, COUNTED).members].length,
      NO_KEYS,
    ),
  ),
}
