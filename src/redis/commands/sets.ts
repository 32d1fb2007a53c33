/** Sets. */
import { cellName } from '../../core/data-types/cells/cells.ts'
import { readCellOf } from '../../core/data-types/read/reading.ts'
import type { Draft } from '../../core/data-types/write/transaction.ts'
import { addMember, removeCell } from '../../core/data-types/write/writing.ts'
import type { Arguments } from './arguments.ts'
import { SYNTAX } from './arguments.ts'
import { choosing, entriesAt, randomEntries, removing, scanEntries, sizeAt } from './collections.ts'
import { ALL_KEYS, read, survey, write } from './command.ts'
import type { Commands, ReadCommand, Write, WriteCommand } from './command.ts'
import { storing as storingSet } from './copying.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import type { Look } from '../db/read-view.ts'
import { Failure, shaped } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { isKind, isThere } from '../db/values.ts'

function membersAt(look: Look, key: string): string[] {
  return Array.from(entriesAt(look, key, 'm'), ({ field }) => field)
}

function hasMember(look: Look, key: string, member: string): number {
  return readCellOf(look, key, cellName(key, 'm', member), look.wall) === undefined ? 0 : 1
}

/** Makes one set of several. */
type Combine = (sets: readonly Members[]) => Iterable<string>

/** A set that is read only as far as needed. */
interface Members extends Iterable<string> {
  readonly size: number
  has(member: string): boolean
}

function combined(combine: Combine, look: Look, keys: readonly string[]): string[] {
  const sets = keys.map((key): Members => {
    const size = sizeAt(look, key, 'm')
    return {
      size,
      has: (member) => size > 0 && hasMember(look, key, member) === 1,
      [Symbol.iterator]: () => membersAt(look, key).values(),
    }
  })
  return Array.from(combine(sets))
}

function combining(combine: Combine): ReadCommand {
  return read(-2, (look, args) => shaped('set', combined(combine, look, args.keys())), ALL_KEYS)
}

function storing(combine: Combine, event: string): WriteCommand {
  return write(
    -3,
    (args, notify) => {
      const [target, keys] = [args.target(1), args.keys(2)]
      let members: string[] | undefined
      let put: (draft: Draft) => void
      let wasThere = false
      return (draft) => {
        if (members === undefined) {
          members = combined(combine, draft, keys)
          wasThere = isThere(draft, target)
          put = storingSet(target, members)
        }
        put(draft)
        notify(members.length > 0 ? event : wasThere ? 'del' : undefined, target)
        return members.length
      }
    },
    ALL_KEYS,
  )
}

const inAll: Combine = (sets) => {
  const [smallest = [], ...others] = sets.toSorted((a, b) => a.size - b.size)
  return [...smallest].filter((member) => others.every((set) => set.has(member)))
}
const inFirstAlone: Combine = ([first = [], ...others]) =>
  [...first].filter((member) => !others.some((set) => set.has(member)))
const inAny: Combine = (sets) => new Set(sets.flatMap((set) => [...set]))

/** SINTERCARD. */
function countCommon(look: Look, args: Arguments): Reply {
  const count = args.integer(1, 'ERR numkeys should be greater than 0')
  if (count < 1) throw new Failure('ERR numkeys should be greater than 0')
  if (count > args.length - 2) {
    throw new Failure("ERR Number of keys can't be greater than number of args")
  }
  let limit = 0
  for (let at = 2 + count; at < args.length; at += 2) {
    if (args.word(at) !== 'LIMIT' || at + 1 === args.length) throw new Failure(SYNTAX)
    limit = args.integer(at + 1, "ERR LIMIT can't be negative")
    if (limit < 0) throw new Failure("ERR LIMIT can't be negative")
  }
  const { length } = combined(inAll, look, args.keys(2).slice(0, count))
  return limit === 0 ? length : Math.min(limit, length)
}

function smove(args: Arguments, notify: Notify): Write {
  const [from, to, member] = [args.target(1), args.target(2), args.text(3)]
  return (draft) => {
    if (!isThere(draft, from)) return 0
    for (const key of [from, to]) isKind(draft, key, 'set')
    if (hasMember(draft, from, member) === 0) return 0
    if (from === to) return 1
    // First, because it may have to be called again.
    const isNew = addMember(draft, to, member)
    removeCell(draft, from, 'm', member)
    notify('srem', from)
    if (!isThere(draft, from)) notify('del', from)
    notify(isNew ? 'sadd' : undefined, to)
    return 1
  }
}

const POSITIVE = 'ERR value is out of range, must be positive'

function spop(args: Arguments, notify: Notify): Write {
  if (args.length > 3) throw new Failure(SYNTAX)
  const key = args.target(1)
  const count = args.length === 3 ? args.integer(2, POSITIVE) : undefined
  if (count !== undefined && count < 0) throw new Failure(POSITIVE)
  return (draft) => {
    const chosen = randomEntries(draft, key, 'm', count ?? 1).map(({ field }) => field)
    for (const member of chosen) removeCell(draft, key, 'm', member)
    if (chosen.length > 0) notify('spop', key)
    if (chosen.length > 0 && !isThere(draft, key)) notify('del', key)
    const reply: Reply = count === undefined ? (chosen[0] ?? null) : shaped('set', chosen)
    return reply
  }
}

export const SETS: Commands = {
  sadd: write(-3, (args, notify) => {
    const key = args.target(1)
    const members = args.texts(2)
    let at = 0
    let added = 0
    return (draft) => {
      for (; at < members.length; at++) if (addMember(draft, key, members[at]!)) added++
      notify(added > 0 ? 'sadd' : undefined, key)
      return added
    }
  }),
  srem: removing('m', 'srem'),
  spop: write(-2, spop),
  smembers: read(2, (look, args) => shaped('set', membersAt(look, args.key(1)))),
  sismember: read(3, (look, args) => {
    const key = args.key(1)
    return isKind(look, key, 'set') ? hasMember(look, key, args.text(2)) : 0
  }),
  smismember: read(-3, (look, args) => {
    const key = args.key(1)
    const isSet = isKind(look, key, 'set')
    return args.texts(2).map((member) => (isSet ? hasMember(look, key, member) : 0))
  }),
  scard: read(2, (look, args) => sizeAt(look, args.key(1), 'm')),
  // oxlint-disable-next-line require-yield -- one page is one step
  sscan: survey(-3, function* (look, args, cursors) {
    return scanEntries(look, args, cursors, 'm', ({ field }) => [field])
  }),
  srandmember: choosing('m', (chosen) => chosen.map(({ field }) => field), 3),
  smove: write(4, smove, [1, 2, 1]),
  sinter: combining(inAll),
  sdiff: combining(inFirstAlone),
  sunion: combining(inAny),
  sinterstore: storing(inAll, 'sinterstore'),
  sdiffstore: storing(inFirstAlone, 'sdiffstore'),
  sunionstore: storing(inAny, 'sunionstore'),
  sintercard: read(-3, countCommon, [0, 0, 0]),
}
