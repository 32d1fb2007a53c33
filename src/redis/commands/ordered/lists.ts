/** Lists, for feeds and logs. */
import {
  createListMatcher,
  createListReader,
  pushElements,
  normalizeRankRange,
  makeRemoveEqualCommand,
  makeTrimListCommand,
} from '../../../core/data-types/index.ts'
import type { ListEnd, RankedElement } from '../../../core/data-types/index.ts'
import type { ReadView } from '../../db/read-view.ts'
import { existsOrThrowIfWrongType, readValueBytes } from '../../db/values.ts'
import { readRankRange } from '../../db/results.ts'
import { aggregateReply, Failure, OK } from '../../resp/reply.ts'
import type { Reply } from '../../resp/reply.ts'
import { SYNTAX, wrongArityError } from '../arguments.ts'
import type { Arguments } from '../arguments.ts'
import { defineReadCommand, defineWriteCommand } from '../command.ts'
import type { Commands, WriteCommand } from '../command.ts'
import {
  notifyRemoval,
  parsePopCount,
  preparePop,
  defineMultiPopCommand,
  rankIndexOfKey,
} from './ranks.ts'
import type { PopEnd } from './ranks.ts'

const readListElement = (view: ReadView, key: string, part: RankedElement): Uint8Array =>
  readValueBytes(view, createListReader(view, key, view.wall)(part)!)

const HEAD: PopEnd<Uint8Array> = {
  kind: 'list',
  isLast: false,
  event: 'lpop',
  read: readListElement,
}
const TAIL: PopEnd<Uint8Array> = {
  kind: 'list',
  isLast: true,
  event: 'rpop',
  read: readListElement,
}

function defineListPushCommand(end: ListEnd, { needsKey = false } = {}): WriteCommand {
  return defineWriteCommand(-3, (args, notify) => {
    const key = args.nonEmptyKey(1)
    return (txn) => {
      if (needsKey && !existsOrThrowIfWrongType(txn, key, 'list')) return 0
      const length = pushElements(txn, key, end, args.all.slice(2))
      notify(end === 'left' ? 'lpush' : 'rpush', key)
      return length
    }
  })
}

function defineListPopCommand(end: PopEnd<Uint8Array>): WriteCommand {
  return defineWriteCommand(-2, (args, notify) => {
    if (args.length > 3) throw wrongArityError(end.event)
    const [key, count] = [args.nonEmptyKey(1), parsePopCount(args)]
    const take = preparePop(end, key, count ?? 1, notify)
    return (txn) => {
      const values = take(txn)
      if (count === undefined) return values[0] ?? null
      return values.length > 0 || existsOrThrowIfWrongType(txn, key, 'list')
        ? values
        : aggregateReply('none', [])
    }
  })
}

const ZERO_RANK =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"

function parseLposOptions(args: Arguments): { rank: number; count?: number; maxLength: number } {
  const options: ReturnType<typeof parseLposOptions> = { rank: 1, maxLength: 0 }
  for (let at = 3; at < args.length; at += 2) {
    const word = at + 1 < args.length ? args.upperCase(at) : ''
    if (word === 'RANK') options.rank = args.integer(at + 1)
    else if (word === 'COUNT')
      options.count = args.integerAtLeast(at + 1, 0, "ERR COUNT can't be negative")
    else if (word === 'MAXLEN')
      options.maxLength = args.integerAtLeast(at + 1, 0, "ERR MAXLEN can't be negative")
    else throw new Failure(SYNTAX)
    if (options.rank === 0) throw new Failure(ZERO_RANK)
  }
  return options
}

function lpos(view: ReadView, args: Arguments): Reply {
  const { rank, count, maxLength } = parseLposOptions(args)
  const key = args.key(1)
  const ranks = rankIndexOfKey(view, key, 'list')
  const wanted = (count ?? 1) || Infinity
  const searched = Math.min(ranks.size, maxLength || Infinity)
  const found: number[] = []
  const isMatch = createListMatcher(view, key, args.bytes(2), view.wall)
  for (let seen = 0, matches = 0; seen < searched && found.length < wanted; seen++) {
    const index = rank < 0 ? ranks.size - 1 - seen : seen
    if (isMatch(ranks.at(index)!) && ++matches >= Math.abs(rank)) found.push(index)
  }
  return count === undefined ? (found[0] ?? null) : found
}

export const LISTS: Commands = {
  lpush: defineListPushCommand('left'),
  rpush: defineListPushCommand('right'),
  lpushx: defineListPushCommand('left', { needsKey: true }),
  rpushx: defineListPushCommand('right', { needsKey: true }),
  lpop: defineListPopCommand(HEAD),
  rpop: defineListPopCommand(TAIL),
  lmpop: defineMultiPopCommand(new Map(Object.entries({ LEFT: HEAD, RIGHT: TAIL }))),
  llen: defineReadCommand(2, (view, args) => rankIndexOfKey(view, args.key(1), 'list').size),
  lpos: defineReadCommand(-3, lpos),
  lrange: defineReadCommand(4, (view, args) => {
    const [key, start, stop] = [args.key(1), args.integer(2), args.integer(3)]
    const ranks = rankIndexOfKey(view, key, 'list')
    const read = createListReader(view, key, view.wall)
    return readRankRange(view, ranks, ...normalizeRankRange(ranks.size, start, stop)).map((part) =>
      readValueBytes(view, read(part)!),
    )
  }),
  lindex: defineReadCommand(3, (view, args) => {
    const key = args.key(1)
    const ranks = rankIndexOfKey(view, key, 'list')
    // Redis looks at the number only if there is a list.
    if (ranks.size === 0) return null
    const index = args.integer(2)
    const rank = index < 0 ? ranks.size + index : index
    return rank >= 0 && rank < ranks.size ? readListElement(view, key, ranks.at(rank)!) : null
  }),
  ltrim: defineWriteCommand(4, (args, notify) => {
    const [key, start, stop] = [args.nonEmptyKey(1), args.integer(2), args.integer(3)]
    const trim = makeTrimListCommand(key, start, stop)
    let wasThere: boolean | undefined
    return (txn) => {
      wasThere ??= existsOrThrowIfWrongType(txn, key, 'list')
      trim(txn)
      if (wasThere) notifyRemoval(txn, notify, 'ltrim', key)
      return OK
    }
  }),
  lrem: defineWriteCommand(4, (args, notify) => {
    const [key, count] = [args.nonEmptyKey(1), args.integer(2)]
    const remove = makeRemoveEqualCommand(key, args.bytes(3), count)
    return (txn) => {
      const removed = remove(txn)
      if (removed > 0) notifyRemoval(txn, notify, 'lrem', key)
      return removed
    }
  }),
}
