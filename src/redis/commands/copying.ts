/** Everything that a key has, in the place of what another one had: RENAME, COPY, SUNIONSTORE and similar commands. */
import { COLLECTIONS, isCollection, PART_TAGS } from '../../core/data-types/table.ts'
import type { PartTag } from '../../core/data-types/table.ts'
import {
  addMember,
  cellName,
  cellPrefix,
  entriesInOrder,
  isTombstone,
  kindOf,
  MODULES,
  readCellOf,
  removeCell,
  removeKey,
  setExpiry,
  setString,
  STEP_MUTATIONS_MAX,
  Unfinished,
} from '../../core/data-types/index.ts'
import type { WriteTransaction } from '../../core/data-types/index.ts'
import { sizeOf } from '../../core/map/item.ts'
import type { Arguments } from './arguments.ts'
import { SYNTAX } from './arguments.ts'
import { write } from './command.ts'
import type { Commands, Write } from './command.ts'
import { coreKey } from '../db/databases.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import { Failure, OK } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { bytesAt, endOf, isThere } from '../db/values.ts'

/** Called again if it throws `Unfinished`. */
type Step = (txn: WriteTransaction) => void

/** Names that are read at a time. */
const PAGE = 500
/** A moved item has a new dot and timestamp, whose encoding can be longer. */
const MOVE_GROWTH_MAX = 32

/** Deletes a key once: what is put in its place must stay when the command is called again. */
function emptying(key: string): Step {
  let isEmpty = false
  return (txn) => {
    if (!isEmpty) removeKey(txn, key)
    isEmpty = true
  }
}

/**
 * Each field or member is read when its turn comes, and a RENAME takes it away in the same commit. So nothing is lost that others
 * write to the old key between the commits: it stays there, or moves with the rest.
 */
function transferring(from: string, to: string, takesAway: boolean): Step {
  const empty = emptying(to)
  let cells: Step | undefined
  let hasRoom = false
  return (txn) => {
    if (!hasRoom) needRoom(txn, from, to, takesAway)
    hasRoom = true
    empty(txn)
    cells ??= transferringCells(txn, from, to, takesAway)
    if (cells !== undefined) return cells(txn)
    const value = bytesAt(txn, from)
    if (value === null) return
    setString(txn, to, value, endOf(txn, from), {})
    if (takesAway) removeKey(txn, from)
  }
}

/** Refuses a collection that would not fit, before either key is changed. */
function needRoom(txn: WriteTransaction, from: string, to: string, takesAway: boolean): void {
  const kind = kindOf(txn, from, txn.wall)
  if (!isCollection(kind)) return
  const { committed } = txn
  const count = committed.cellCounts.of(from)?.[COLLECTIONS[kind].tag] ?? 0
  // An item has its name twice: as text, and in its envelope.
  const names = 2 * count * (to.length - from.length)
  txn.needRoomAhead(
    names + (takesAway ? 0 : committed.bytes),
    () => names + (takesAway ? 0 : memoryOf(txn, from)) - memoryOf(txn, to),
  )
}

/** Linear, so it is asked only where the memory may be short. */
function memoryOf(txn: WriteTransaction, key: string): number {
  let bytes = 0
  const add = (name: string): void => {
    for (const item of txn.siblings(name)) if (!isTombstone(item)) bytes += sizeOf(item)
  }
  add(key)
  for (const tag of PART_TAGS) for (const name of txn.cells(key, tag)) add(name)
  return bytes
}

/** Undefined if the key has none. */
function transferringCells(
  txn: WriteTransaction,
  from: string,
  to: string,
  takesAway: boolean,
): Step | undefined {
  const kind = kindOf(txn, from, txn.wall)
  if (!isCollection(kind)) return undefined
  const { tag } = COLLECTIONS[kind]
  const until = endOf(txn, from)
  const progress = {}
  let hasEnd = until === 0
  return inPages(txn, from, tag, (now, field) => {
    const value = readCellOf(now, from, cellName(from, tag, field), now.wall)
    if (value === undefined) return
    const mark = now.mark()
    MODULES[kind].copy(now, to, field, value)
    // The others get the expiry that the key has by then.
    if (!hasEnd) setExpiry(now, to, until, progress)
    hasEnd = true
    if (!takesAway) return
    removeCell(now, from, tag, field)
    now.excuseGrowth(mark, MOVE_GROWTH_MAX)
  })
}

/** For the parts of a key up to the one that is the last now. So it ends, however fast others add to the key. */
function inPages(
  start: WriteTransaction,
  key: string,
  tag: PartTag,
  put: (txn: WriteTransaction, field: string) => void,
): Step {
  const last = lastField(start, key, tag)
  const isLarge = (start.committed.cellCounts.of(key)?.[tag] ?? 0) > STEP_MUTATIONS_MAX
  let after: string | undefined
  let page: Step = () => undefined
  return (txn) => {
    if (isLarge) txn.shortenSteps()
    for (;;) {
      page(txn)
      const fields: string[] = []
      for (const { field } of entriesInOrder(txn, key, tag, txn.wall, after)) {
        if (field > last || fields.push(field) === PAGE) break
      }
      if (fields.length === 0) return
      after = fields.at(-1)
      page = putting(fields, put)
    }
  }
}

/** It may be hidden. */
function lastField(txn: WriteTransaction, key: string, tag: PartTag): string {
  const { committed } = txn
  const prefix = cellPrefix(key, tag)
  const held = committed.nameAtRank(committed.rankOfName(`${prefix}\u0100`) - 1)
  let last = held?.startsWith(prefix) ? held : prefix
  for (const names of txn.changed(key, tag)) for (const name of names) if (name > last) last = name
  return last.slice(prefix.length)
}

function putting(
  fields: readonly string[],
  put: (txn: WriteTransaction, field: string) => void,
): Step {
  let at = 0
  return (txn) => {
    for (; at < fields.length; at++) {
      if (txn.isFull) throw new Unfinished()
      put(txn, fields[at]!)
    }
  }
}

/** Replaces a key by a set. */
export function storing(key: string, members: readonly string[]): Step {
  const put = putting(members, (txn, member) => addMember(txn, key, member))
  const empty = emptying(key)
  return (txn) => {
    empty(txn)
    if (members.length > STEP_MUTATIONS_MAX) txn.shortenSteps()
    put(txn)
  }
}

function renaming(args: Arguments, notify: Notify, isRenamed: Reply, needsNew: boolean): Write {
  const [from, to] = [args.target(1), args.target(2)]
  let transfer: Step | undefined
  return (txn) => {
    if (transfer === undefined) {
      if (!isThere(txn, from)) throw new Failure('ERR no such key')
      if (needsNew && isThere(txn, to)) return 0
      if (from === to) return isRenamed
      transfer = transferring(from, to, true)
    }
    transfer(txn)
    notify('rename_from', from)
    notify('rename_to', to)
    return isRenamed
  }
}

/** The options of COPY. The caller says which numbers are databases. */
export function copyOptions(
  args: Arguments,
  databaseAt: (at: number) => number,
): { database: number; replaces: boolean } {
  let { database } = args
  let replaces = false
  for (let at = 3; at < args.length; at++) {
    const word = args.word(at)
    if (word === 'REPLACE') replaces = true
    else if (word === 'DB' && at + 1 < args.length) database = databaseAt(++at)
    else throw new Failure(SYNTAX)
  }
  return { database, replaces }
}

function copying(args: Arguments, notify: Notify): Write {
  const { database, replaces } = copyOptions(args, (at) => args.databaseAt(at))
  args.target(2)
  const [from, to] = [args.target(1), coreKey(database, args.text(2))]
  if (from === to) throw new Failure('ERR source and destination objects are the same')
  let transfer: Step | undefined
  return (txn) => {
    if (transfer === undefined) {
      if (!isThere(txn, from) || (!replaces && isThere(txn, to))) return 0
      transfer = transferring(from, to, false)
    }
    transfer(txn)
    notify('copy_to', to)
    return 1
  }
}

const BOTH = [1, 2, 1] as const

export const COPYING: Commands = {
  rename: write(3, (args, notify) => renaming(args, notify, OK, false), BOTH),
  renamenx: write(3, (args, notify) => renaming(args, notify, 1, true), BOTH),
  copy: write(-3, copying, BOTH),
}
