/** Sets. */
import {
  addMember,
  encodeSubkey,
  visibleElementsSorted,
  readMergedValue,
  removeCollectionElement,
} from '../../core/data-types/index.ts'
import type { NewCollection } from '../../core/data-types/index.ts'
import type { Arguments } from './arguments.ts'
import { SYNTAX } from './arguments.ts'
import {
  defineRandomElementCommand,
  defineRemoveElementsCommand,
  scanEntries,
  collectionSizeAt,
} from './collections.ts'
import {
  ALL_KEYS,
  NO_KEYS,
  defineReadCommand,
  defineScanCommand,
  withNumkeysPosition,
  defineWriteCommand,
} from './command.ts'
import type { Commands, ReadCommand, Write, WriteCommand } from './command.ts'
import { makeWriteThatStoresResult } from './copying.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import type { ReadView } from '../db/read-view.ts'
import { Failure, aggregateReply } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { existsOrThrowIfWrongType, keyExists } from '../db/values.ts'
import {
  collectMembers,
  readElementNames,
  randomEntries,
  snapshotOfMembers,
} from '../db/results.ts'

function sismemberReply(view: ReadView, key: string, member: string): number {
  return readMergedValue(view, key, encodeSubkey(key, 'm', member), view.wall) === undefined ? 0 : 1
}

/** Makes one set of several. Later writes do not change the result. */
type SetOperation = (view: ReadView, sets: readonly LazySet[]) => Iterable<string>

/** A set that is read only as far as needed. */
interface LazySet extends Iterable<string> {
  readonly size: number
  has(member: string): boolean
  snapshot(): Iterable<string>
}

function readSetsLazily(view: ReadView, keys: readonly string[]): LazySet[] {
  return keys.map((key) => {
    const size = collectionSizeAt(view, key, 'm')
    return {
      size,
      has: (member) => size > 0 && sismemberReply(view, key, member) === 1,
      snapshot: () => (size === 0 ? [] : snapshotOfMembers(view, key)),
      *[Symbol.iterator]() {
        for (const { field } of visibleElementsSorted(view, key, 'm', view.wall)) yield field
      },
    }
  })
}

function defineSetOperationCommand(combine: SetOperation): ReadCommand {
  return defineReadCommand(
    -2,
    (view, args) => aggregateReply('set', [...combine(view, readSetsLazily(view, args.keys()))]),
    ALL_KEYS,
  )
}

function defineSetStoreCommand(combine: SetOperation, event: string): WriteCommand {
  return defineWriteCommand(
    -3,
    (args, notify) => {
      const [target, keys] = [args.nonEmptyKey(1), args.keys(2)]
      const result: NewCollection<string> = {
        read: (txn) => combine(txn, readSetsLazily(txn, keys)),
        tag: 'm',
        name: (member) => member,
      }
      return makeWriteThatStoresResult(target, result, event, notify)
    },
    ALL_KEYS,
  )
}

function* intersectSets(sets: readonly LazySet[]): Generator<string> {
  const [smallest = [], ...others] = sets.toSorted((a, b) => a.size - b.size)
  for (const member of smallest) if (others.every((set) => set.has(member))) yield member
}

function* subtractSets([first, ...others]: readonly LazySet[]): Generator<string> {
  for (const member of first!) if (!others.some((set) => set.has(member))) yield member
}

function* uniteSets(sets: readonly Iterable<string>[]): Generator<string> {
  const seen = new Set<string>()
  for (const set of sets) {
    for (const member of set) if (seen.size < seen.add(member).size) yield member
  }
}

const intersection: SetOperation = (view, sets) => collectMembers(view, intersectSets(sets))
const difference: SetOperation = (view, sets) => collectMembers(view, subtractSets(sets))
const union: SetOperation = (_view, sets) => uniteSets(sets.map((set) => set.snapshot()))

/** SINTERCARD. */
function sintercard(view: ReadView, args: Arguments): Reply {
  const count = args.integer(1, 'ERR numkeys should be greater than 0')
  if (count < 1) throw new Failure('ERR numkeys should be greater than 0')
  if (count > args.length - 2) {
    throw new Failure("ERR Number of keys can't be greater than number of args")
  }
  let limit = 0
  for (let at = 2 + count; at < args.length; at += 2) {
    if (args.upperCase(at) !== 'LIMIT' || at + 1 === args.length) throw new Failure(SYNTAX)
    limit = args.integer(at + 1, "ERR LIMIT can't be negative")
    if (limit < 0) throw new Failure("ERR LIMIT can't be negative")
  }
  let common = 0
  for (const _ of intersectSets(readSetsLazily(view, args.keys(2).slice(0, count))))
    if (++common === limit) break
  return common
}

function smove(args: Arguments, notify: Notify): Write {
  const [from, to, member] = [args.nonEmptyKey(1), args.nonEmptyKey(2), args.text(3)]
  return (txn) => {
    if (!keyExists(txn, from)) return 0
    for (const key of [from, to]) existsOrThrowIfWrongType(txn, key, 'set')
    if (sismemberReply(txn, from, member) === 0) return 0
    if (from === to) return 1
    // First, because it may have to be called again.
    const isNew = addMember(txn, to, member)
    removeCollectionElement(txn, from, 'm', member)
    notify('srem', from)
    if (!keyExists(txn, from)) notify('del', from)
    notify(isNew ? 'sadd' : undefined, to)
    return 1
  }
}

const POSITIVE = 'ERR value is out of range, must be positive'

function spop(args: Arguments, notify: Notify): Write {
  if (args.length > 3) throw new Failure(SYNTAX)
  const key = args.nonEmptyKey(1)
  const count = args.length === 3 ? args.integer(2, POSITIVE) : undefined
  if (count !== undefined && count < 0) throw new Failure(POSITIVE)
  return (txn) => {
    const chosen = randomEntries(txn, key, 'm', count ?? 1).map(({ field }) => field)
    for (const member of chosen) removeCollectionElement(txn, key, 'm', member)
    if (chosen.length > 0) notify('spop', key)
    if (chosen.length > 0 && !keyExists(txn, key)) notify('del', key)
    const reply: Reply = count === undefined ? (chosen[0] ?? null) : aggregateReply('set', chosen)
    return reply
  }
}

export const SETS: Commands = {
  sadd: defineWriteCommand(-3, (args, notify) => {
    const key = args.nonEmptyKey(1)
    const members = args.texts(2)
    let at = 0
    let added = 0
    return (txn) => {
      for (; at < members.length; at++) if (addMember(txn, key, members[at]!)) added++
      notify(added > 0 ? 'sadd' : undefined, key)
      return added
    }
  }),
  srem: defineRemoveElementsCommand('m', 'srem'),
  spop: defineWriteCommand(-2, spop),
  smembers: defineReadCommand(2, (view, args) =>
    aggregateReply('set', readElementNames(view, args.key(1), 'm')),
  ),
  sismember: defineReadCommand(3, (view, args) => {
    const key = args.key(1)
    return existsOrThrowIfWrongType(view, key, 'set') ? sismemberReply(view, key, args.text(2)) : 0
  }),
  smismember: defineReadCommand(-3, (view, args) => {
    const key = args.key(1)
    const isSet = existsOrThrowIfWrongType(view, key, 'set')
    return args.texts(2).map((member) => (isSet ? sismemberReply(view, key, member) : 0))
  }),
  scard: defineReadCommand(2, (view, args) => collectionSizeAt(view, args.key(1), 'm')),
  // oxlint-disable-next-line require-yield -- one page is one step
  sscan: defineScanCommand(-3, function* (view, args, cursors) {
    return scanEntries(view, args, cursors, 'm', ({ field }) => [field])
  }),
  srandmember: defineRandomElementCommand('m', (chosen) => chosen.map(({ field }) => field), 3),
  smove: defineWriteCommand(4, smove, [1, 2, 1]),
  sinter: defineSetOperationCommand(intersection),
  sdiff: defineSetOperationCommand(difference),
  sunion: defineSetOperationCommand(union),
  sinterstore: defineSetStoreCommand(intersection, 'sinterstore'),
  sdiffstore: defineSetStoreCommand(difference, 'sdiffstore'),
  sunionstore: defineSetStoreCommand(union, 'sunionstore'),
  sintercard: withNumkeysPosition(1, defineReadCommand(-3, sintercard, NO_KEYS)),
}
