/** What sorted sets and lists share: ranks, pops, and writes that take several commits. */
import {
  decideOnce,
  encodeSubkey,
  removeItems,
  visibleKeyType,
  getRankIndex,
  STEP_MUTATIONS_MAX,
} from '../../../core/data-types/index.ts'
import type {
  RankedElement,
  ReadonlyRankIndex,
  WriteTransaction,
} from '../../../core/data-types/index.ts'
import { COLLECTIONS } from '../../../api/data-types.ts'
import type { ReadView } from '../../db/read-view.ts'
import { existsOrThrowIfWrongType, keyExists } from '../../db/values.ts'
import { readRankRange } from '../../db/results.ts'
import type { Notify } from '../../pubsub/keyspace-events.ts'
import { aggregateReply, Failure } from '../../resp/reply.ts'
import type { Reply } from '../../resp/reply.ts'
import { SYNTAX } from '../arguments.ts'
import type { Arguments } from '../arguments.ts'
import { NO_KEYS, withNumkeysPosition, defineWriteCommand } from '../command.ts'
import type { WriteCommand } from '../command.ts'

type OrderedType = 'zset' | 'list'

/** A command with no more elements than this is atomic, however full the commit is that it shares with others. */
const STEP = STEP_MUTATIONS_MAX

/** A larger pop asks after this many elements whether its step is full. */
const SHORT_STEP = 25

const EMPTY: ReadonlyRankIndex = {
  size: 0,
  at: () => undefined,
  get: () => undefined,
  rankOf: () => undefined,
  countWhile: () => 0,
  slice: () => [],
}

/** Empty if the key does not exist. Throws WRONGTYPE for a key of another type. */
export function rankIndexOfKey(view: ReadView, key: string, kind: OrderedType): ReadonlyRankIndex {
  return existsOrThrowIfWrongType(view, key, kind)
    ? getRankIndex(view, key, COLLECTIONS[kind].tag, view.wall)
    : EMPTY
}

/** Publishes the event of a removal, and `del` if that took the last element. */
export function notifyRemoval(txn: ReadView, notify: Notify, event: string, key: string): void {
  notify(event, key)
  if (!keyExists(txn, key)) notify('del', key)
}

/** One end of a sorted set or a list. */
export interface PopEnd<T> {
  kind: OrderedType
  isLast: boolean
  event: string
  /** What the client gets for an element. */
  read: (view: ReadView, key: string, part: RankedElement) => T
}

/** Pops up to `count` elements. Each step takes what is at the end then, so two clients of one daemon never get the same element. */
export function preparePop<T>(
  { kind, isLast, event, read }: PopEnd<T>,
  key: string,
  count: number,
  notify: Notify,
): (txn: WriteTransaction) => T[] {
  const popped: T[] = []
  let isLarge = false
  return (txn) => {
    // An error in a later step would lose what was taken.
    while (popped.length === 0 || visibleKeyType(txn, key, txn.wall) === kind) {
      const ranks = rankIndexOfKey(txn, key, kind)
      const { size } = ranks
      const left = Math.min(count - popped.length, size)
      isLarge ||= left > STEP
      txn.step.allowMultipleCommitsIfLarge(popped.length + left)
      const some = isLarge ? Math.min(left, SHORT_STEP) : left
      const first = isLast ? size - some : 0
      const parts = readRankRange(txn, ranks, first, first + some)
      for (const part of isLast ? parts.reverse() : parts) {
        popped.push(read(txn, key, part))
        removeItems(txn, key, encodeSubkey(key, COLLECTIONS[kind].tag, part.field))
      }
      if (popped.length === count || some === size) break
      txn.step.yieldIfFull()
    }
    if (popped.length > 0) notifyRemoval(txn, notify, event, key)
    return popped
  }
}

/** The optional count of a pop. */
export function parsePopCount(args: Arguments): number | undefined {
  return args.length > 2
    ? args.integerAtLeast(2, 0, 'ERR value is out of range, must be positive')
    : undefined
}

/** ZMPOP and LMPOP: from the first key that exists. `ends` has them by their words. */
export function defineMultiPopCommand(ends: ReadonlyMap<string, PopEnd<Reply>>): WriteCommand {
  const command = defineWriteCommand(
    -4,
    (args, notify) => {
      const endAt = 2 + args.integerAtLeast(1, 1, 'ERR numkeys should be greater than 0')
      const end = endAt < args.length ? ends.get(args.upperCase(endAt)) : undefined
      if (end === undefined) throw new Failure(SYNTAX)
      const hasCount = endAt + 2 < args.length && args.upperCase(endAt + 1) === 'COUNT'
      const count = hasCount
        ? args.integerAtLeast(endAt + 2, 1, 'ERR count should be greater than 0')
        : 1
      if (args.length !== endAt + (hasCount ? 3 : 1)) throw new Failure(SYNTAX)
      return decideOnce<Reply>((start) => {
        let at = 2
        while (at < endAt && !existsOrThrowIfWrongType(start, args.key(at), end.kind)) at++
        if (at === endAt) return aggregateReply('none', [])
        const pop = preparePop(end, args.key(at), count, notify)
        return (txn) => [args.bytes(at), pop(txn)]
      })
    },
    NO_KEYS,
  )
  return withNumkeysPosition(1, command)
}
