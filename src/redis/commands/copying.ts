/** Everything that a key has, in the place of what another one had: RENAME, COPY, SUNIONSTORE and similar commands. */
import { BY_TAG, COLLECTIONS, isCollection, PART_TAGS } from '../../api/data-types.ts'
import type { PartTag } from '../../api/data-types.ts'
import {
  cellName,
  cellPrefix,
  entriesInOrder,
  growthOf,
  hasFixedTtl,
  isTombstone,
  kindOf,
  MODULES,
  RANKED_BYTES,
  removeCell,
  removeKey,
  Replacement,
  setExpiry,
  setString,
  STEP_MUTATIONS_MAX,
} from '../../core/data-types/index.ts'
import type { WriteTransaction } from '../../core/data-types/index.ts'
import { ITEM_BYTES, sizeOf } from '../../core/map/item.ts'
import type { Arguments } from './arguments.ts'
import { SYNTAX } from './arguments.ts'
import { write } from './command.ts'
import type { Commands, Write } from './command.ts'
import { coreKey } from '../db/databases.ts'
import type { Entry } from '../db/sampling.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import { Failure, OK } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { bytesAt, endOf, isThere } from '../db/values.ts'

/** Called again if it yields. */
type Step = (txn: WriteTransaction) => void

/** Parts that are read at a time. */
const PAGE = 256
/** A moved item has a new dot and timestamp, whose encoding can be longer. */
const MOVE_GROWTH_MAX = 32
/** At most what a stored member takes in memory, besides its name. */
const PART_BYTES = ITEM_BYTES + 100

/**
 * A command that has passed `needRoomAhead` must not stop half done because the map is full. So its later steps may take back what
 * it has freed, and use the reserve for writes of peers. That is the reserve at its start: its own garbage lowers the limits.
 */
function finishing<T>(step: (txn: WriteTransaction) => T): (txn: WriteTransaction) => T {
  let capacity: number | undefined
  let total = 0
  return (txn) => {
    const mark = txn.mutations.length
    try {
      return step(txn)
    } finally {
      const { memory, bytes } = txn.committed
      const growth = growthOf(txn.mutations.slice(mark))
      total += growth
      if (capacity === undefined) capacity = memory.capacityForPeers
      else if (total <= 0 || bytes + growth <= capacity) txn.budget.exemptFromMemoryLimit(growth)
    }
  }
}

/**
 * Each field or member is read when its turn comes, and a RENAME takes it away in the same commit. So nothing is lost that others
 * write to the old key between the commits: it stays there, or moves with the rest.
 */
function transferring(from: string, to: string, takesAway: boolean): Step {
  let isEmpty = false
  let cells: Step | undefined
  let hasRoom = false
  return finishing((txn) => {
    if (!hasRoom) needRoom(txn, from, to, takesAway)
    hasRoom = true
    if (!isEmpty) removeKey(txn, to)
    isEmpty = true
    cells ??= transferringCells(txn, from, to, takesAway)
    if (cells !== undefined) return cells(txn)
    const value = bytesAt(txn, from)
    if (value === null) return
    const end = endOf(txn, from)
    setString(txn, to, value, hasFixedTtl(txn, from, txn.wall) ? { fixed: end } : end, {})
    if (takesAway) removeKey(txn, from)
  })
}

/** Refuses a collection that would not fit, before either key is changed. */
function needRoom(txn: WriteTransaction, from: string, to: string, takesAway: boolean): void {
  const kind = kindOf(txn, from, txn.wall)
  if (!isCollection(kind)) return
  const { committed } = txn
  const count = committed.cellCounts.of(from)?.[COLLECTIONS[kind].tag] ?? 0
  // An item has its name twice: as text, and in its envelope.
  const names = 2 * count * (to.length - from.length)
  if (!txn.step.isAtomic)
    txn.budget.needRoom(
      names + (takesAway ? 0 : committed.bytes),
      () => names + (takesAway ? 0 : memoryOf(txn, from)) - memoryOf(txn, to),
    )
}

/** Linear, so it is asked only where the memory may be short. */
function memoryOf(txn: WriteTransaction, key: string): number {
  let bytes = memoryOfCell(txn, key)
  for (const tag of PART_TAGS) {
    for (const name of txn.cells(key, tag)) bytes += memoryOfCell(txn, name, indexBytesOf(tag))
  }
  return bytes
}

function memoryOfCell(txn: WriteTransaction, name: string, indexBytes = 0): number {
  let bytes = 0
  for (const item of txn.siblings(name)) if (!isTombstone(item)) bytes += sizeOf(item) + indexBytes
  return bytes
}

function indexBytesOf(tag: PartTag): number {
  return BY_TAG[tag].order === undefined ? 0 : RANKED_BYTES
}

/** Undefined if the key has none. */
function transferringCells(
  start: WriteTransaction,
  from: string,
  to: string,
  takesAway: boolean,
): Step | undefined {
  const kind = kindOf(start, from, start.wall)
  if (!isCollection(kind)) return undefined
  const { tag } = COLLECTIONS[kind]
  const until = endOf(start, from)
  // So it ends, however fast others add to the key.
  const last = lastField(start, from, tag)
  const isLarge = (start.committed.cellCounts.of(from)?.[tag] ?? 0) > STEP_MUTATIONS_MAX
  const progress = {}
  let hasEnd = until === 0
  let after: string | undefined
  const transfer = (txn: WriteTransaction, { field, value }: Entry): void => {
    const mark = txn.mutations.length
    MODULES[kind].copy(txn, to, field, value)
    // The others get the expiry that the key has by then.
    if (!hasEnd) setExpiry(txn, to, until, progress)
    hasEnd = true
    if (!takesAway) return
    removeCell(txn, from, tag, field)
    txn.budget.exemptFromMemoryLimit(Math.min(MOVE_GROWTH_MAX, growthOf(txn.mutations.slice(mark))))
  }
  return (txn) => {
    if (isLarge) txn.step.shorten()
    // Pages grow, because each one looks at all that the transaction has changed.
    for (let size = PAGE; ; size *= 2) {
      const page = take(entriesInOrder(txn, from, tag, txn.wall, after), size)
      for (const entry of page) {
        if (entry.field > last) return
        txn.step.yieldIfFull()
        transfer(txn, entry)
        after = entry.field
      }
      if (page.length < size) return
    }
  }
}

/** It may be hidden. */
function lastField(txn: WriteTransaction, key: string, tag: PartTag): string {
  const { committed } = txn
  const prefix = cellPrefix(key, tag)
  const { first, count } = committed.ranksWith(prefix)
  let last = count > 0 ? committed.nameAtRank(first + count - 1)! : prefix
  for (const names of txn.changed(key, tag)) for (const name of names) if (name > last) last = name
  return last.slice(prefix.length)
}

/** The next ones. The rest can still be read. */
function take<T>(from: Iterator<T>, count: number): T[] {
  const taken: T[] = []
  while (taken.length < count) {
    const next = from.next()
    if (next.done === true) break
    taken.push(next.value)
  }
  return taken
}

/** The members of a new set or sorted set. */
export interface Result<T> {
  /** Called once, before the first write. What it gives may be read in later commits, so it must not depend on the map. */
  read: (txn: WriteTransaction) => Iterable<T>
  tag: PartTag
  name: (part: T) => string
  value?: (part: T) => Uint8Array
}

/** Replaces a key by a result, and replies with its size. A small one replaces a small key in one commit. */
export function storing<T>(key: string, result: Result<T>, event: string, notify: Notify): Write {
  let replacement: Replacement | undefined
  let rest: Iterator<T>
  let page: T[] = []
  let at = 0
  let size = 0
  let wasThere = false
  return finishing((txn) => {
    if (replacement === undefined) {
      txn.step.yieldIfFull()
      const { parts, names } = readIfRoom(txn, key, result)
      rest = parts[Symbol.iterator]()
      page = take(rest, STEP_MUTATIONS_MAX + 1)
      wasThere = isThere(txn, key)
      const isLarge = page.length > STEP_MUTATIONS_MAX
      replacement = new Replacement(txn, { key, tag: result.tag, isLarge }, names)
    }
    replacement.begin(txn)
    for (; page.length > 0; page = take(rest, PAGE), at = 0) {
      for (; at < page.length; at++, size++) {
        replacement.put(txn, result.name(page[at]!), result.value?.(page[at]!))
      }
    }
    replacement.end(txn)
    notify(size > 0 ? event : wasThere ? 'del' : undefined, key)
    return size
  })
}

/** Refuses a result that would not fit, before the key is changed. It is read at once, with `names`, only where memory may be short. */
function readIfRoom<T>(
  txn: WriteTransaction,
  key: string,
  result: Result<T>,
): { parts: Iterable<T>; names: Set<string> | undefined } {
  let parts = result.read(txn)
  let names: Set<string> | undefined
  const { bytes, size } = txn.committed
  // An item has its name twice: as text, and in its envelope.
  const each = PART_BYTES + indexBytesOf(result.tag) + 2 * key.length
  if (!txn.step.isAtomic)
    txn.budget.needRoom(bytes + size * each, () => {
      const all = [...parts]
      parts = all
      names = new Set(all.map(result.name))
      let needed = 0
      for (const name of names) {
        needed += each + 2 * name.length
        // The members of a set stay until its sorted set is whole.
        if (result.tag !== 'm') needed += memoryOfCell(txn, cellName(key, 'm', name))
      }
      return needed - memoryOf(txn, key)
    })
  return { parts, names }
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
