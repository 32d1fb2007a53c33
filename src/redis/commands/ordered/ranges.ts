/** Ranges of sorted sets: by rank, by score and by name. Each is found as two ranks, in O(log n). */
import { normalizeRankRange, makeRemoveByRankCommand } from '../../../core/data-types/index.ts'
import type { RankedElement, ReadonlyRankIndex } from '../../../core/data-types/index.ts'
import { parseScoreText } from '../../../api/data-types.ts'
import type { ReadView } from '../../db/read-view.ts'
import { readRankRange } from '../../db/results.ts'
import { Failure } from '../../resp/reply.ts'
import { SYNTAX } from '../arguments.ts'
import type { Arguments } from '../arguments.ts'
import { defineReadCommand, defineWriteCommand } from '../command.ts'
import type { Commands, ReadCommand, WriteCommand } from '../command.ts'
import { notifyRemoval, rankIndexOfKey } from './ranks.ts'
import { membersReply, makeWriteThatStoresZset } from './scores.ts'

type RangeType = 'rank' | 'score' | 'lex'
/** Finds the ranks of a range, as `slice` takes them. */
type Range = (ranks: ReadonlyRankIndex) => [start: number, end: number]
/** Whether a member comes before a bound. */
type Bound = (member: RankedElement) => boolean

function parseScoreBound(text: string, isUpper: boolean): Bound {
  const isOpen = text.startsWith('(')
  // As `strtod` reads it.
  const bound = parseScoreText(text.slice(isOpen ? 1 : 0).trimStart() || '0')
  if (bound === undefined) throw new Failure('ERR min or max is not a float')
  return isOpen === isUpper ? ({ score }) => score < bound : ({ score }) => score <= bound
}

/** As in Redis, the result is only defined if all members have the same score. */
function parseLexBound(text: string, isUpper: boolean): Bound {
  if (text === '-' || text === '+') return () => text === '+'
  const isOpen = text.startsWith('(')
  if (!isOpen && !text.startsWith('['))
    throw new Failure('ERR min or max not valid string range item')
  const bound = text.slice(1)
  return isOpen === isUpper ? ({ field }) => field < bound : ({ field }) => field <= bound
}

/** The two words from `at` on. In reverse, ranks count from the greatest score, and the upper bound comes first. */
function parseRangeAt(args: Arguments, at: number, by: RangeType, isReverse = false): Range {
  if (by === 'rank') {
    const [start, stop] = [args.integer(at), args.integer(at + 1)]
    return ({ size }) => {
      const [first, end] = normalizeRankRange(size, start, stop)
      return isReverse ? [size - end, size - first] : [first, end]
    }
  }
  const boundOf = by === 'score' ? parseScoreBound : parseLexBound
  const lower = boundOf(args.text(isReverse ? at + 1 : at), false)
  const upper = boundOf(args.text(isReverse ? at : at + 1), true)
  return (ranks) => {
    const start = ranks.countWhile(lower)
    return [start, Math.max(start, ranks.countWhile(upper))]
  }
}

/** What the name of a command fixes. The rest is left to its options. */
interface RangeCommandSpec {
  by?: RangeType
  isReverse?: boolean
  stores?: boolean
}

interface Query {
  withScores: boolean
  members: (view: ReadView) => RankedElement[]
}

function parseRangeQuery(
  args: Arguments,
  { by, isReverse, stores = false }: RangeCommandSpec,
): Query {
  const keyAt = stores ? 2 : 1
  let withScores = false
  let [offset, limit] = [0, -1]
  for (let at = keyAt + 3; at < args.length; at++) {
    const word = args.upperCase(at)
    if (word === 'WITHSCORES' && !stores) withScores = true
    else if (word === 'LIMIT' && at + 2 < args.length) {
      offset = args.integer(++at)
      limit = args.integer(++at)
    } else if (word === 'REV' && isReverse === undefined) isReverse = true
    else if (word === 'BYSCORE' && by === undefined) by = 'score'
    else if (word === 'BYLEX' && by === undefined) by = 'lex'
    else throw new Failure(SYNTAX)
  }
  by ??= 'rank'
  if (by === 'rank' && limit !== -1) {
    throw new Failure(
      `${SYNTAX}, LIMIT is only supported in combination with either BYSCORE or BYLEX`,
    )
  }
  if (by === 'lex' && withScores) {
    throw new Failure(`${SYNTAX}, WITHSCORES not supported in combination with BYLEX`)
  }
  const range = parseRangeAt(args, keyAt + 1, by, isReverse)
  const skipped = by === 'rank' ? 0 : offset
  const members = (view: ReadView): RankedElement[] => {
    const ranks = rankIndexOfKey(view, args.key(keyAt), 'zset')
    const [start, end] = range(ranks)
    const count = Math.min(end - start - skipped, limit < 0 ? Infinity : limit)
    if (skipped < 0 || count <= 0) return []
    const first = isReverse === true ? end - skipped - count : start + skipped
    const found = readRankRange(view, ranks, first, first + count)
    return isReverse === true ? found.reverse() : found
  }
  return { withScores, members }
}

function defineZrangeCommand(form: RangeCommandSpec): ReadCommand {
  return defineReadCommand(-4, (view, args) => {
    const { members, withScores } = parseRangeQuery(args, form)
    return membersReply(members(view), withScores)
  })
}

function defineZcountCommand(by: RangeType): ReadCommand {
  return defineReadCommand(4, (view, args) => {
    const range = parseRangeAt(args, 2, by)
    const [start, end] = range(rankIndexOfKey(view, args.key(1), 'zset'))
    return end - start
  })
}

function defineZremrangeCommand(by: RangeType): WriteCommand {
  return defineWriteCommand(4, (args, notify) => {
    const [key, range] = [args.nonEmptyKey(1), parseRangeAt(args, 2, by)]
    const remove = makeRemoveByRankCommand(key, 'score', (ranks) => ranks.slice(...range(ranks)))
    return (txn) => {
      const removed = remove(txn)
      if (removed > 0) notifyRemoval(txn, notify, `zremrangeby${by}`, key)
      return removed
    }
  })
}

export const RANGES: Commands = {
  zrange: defineZrangeCommand({}),
  zrevrange: defineZrangeCommand({ by: 'rank', isReverse: true }),
  zrangebyscore: defineZrangeCommand({ by: 'score', isReverse: false }),
  zrevrangebyscore: defineZrangeCommand({ by: 'score', isReverse: true }),
  zrangebylex: defineZrangeCommand({ by: 'lex', isReverse: false }),
  zrevrangebylex: defineZrangeCommand({ by: 'lex', isReverse: true }),
  zrangestore: defineWriteCommand(
    -5,
    (args, notify) =>
      makeWriteThatStoresZset(
        args.nonEmptyKey(1),
        parseRangeQuery(args, { stores: true }).members,
        'zrangestore',
        notify,
      ),
    [1, 2, 1],
  ),
  zcount: defineZcountCommand('score'),
  zlexcount: defineZcountCommand('lex'),
  zremrangebyrank: defineZremrangeCommand('rank'),
  zremrangebyscore: defineZremrangeCommand('score'),
  zremrangebylex: defineZremrangeCommand('lex'),
}
