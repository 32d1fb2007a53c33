/** What the collections share: their entries, scans, and random choices. */
import { BY_TAG } from '../../api/data-types.ts'
import type { PartTag } from '../../api/data-types.ts'
import { entriesInOrder, removeCell } from '../../core/data-types/index.ts'
import type { Arguments } from './arguments.ts'
import { NOT_AN_INTEGER, SYNTAX } from './arguments.ts'
import { read, write } from './command.ts'
import type { ReadCommand, WriteCommand } from './command.ts'
import { sizeIn } from '../db/read-view.ts'
import type { ReadView } from '../db/read-view.ts'
import type { Cursors } from '../db/cursors.ts'
import { globOf } from '../resp/glob.ts'
import { Failure } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { ENTRY_BYTES, sampleEntries } from '../db/sampling.ts'
import type { Entry } from '../db/sampling.ts'
import { isKind, isThere } from '../db/values.ts'

export type { Entry }

/** Heap of an entry in a reply: of its name alone, and with a value. */
export const NAME_BYTES = 64
const PAIR_BYTES = 250

const replyBytesOf = (tag: PartTag): number =>
  BY_TAG[tag].value === undefined ? NAME_BYTES : PAIR_BYTES

/** None if the key does not exist. Throws WRONGTYPE for a key of another type. */
export function* entriesAt(
  view: ReadView,
  key: string,
  tag: PartTag,
  bytes = replyBytesOf(tag),
): Generator<Entry> {
  if (!isKind(view, key, BY_TAG[tag].kind)) return
  for (const entry of entriesInOrder(view, key, tag, view.wall)) {
    view.budget.reserve(bytes)
    yield entry
  }
}

export function namesAt(view: ReadView, key: string, tag: PartTag): string[] {
  return Array.from(entriesAt(view, key, tag, NAME_BYTES), ({ field }) => field)
}

export function sizeAt(view: ReadView, key: string, tag: PartTag): number {
  return isKind(view, key, BY_TAG[tag].kind) ? sizeIn(view, key, tag) : 0
}

/** HDEL and SREM. */
export function removing(tag: PartTag, event: string): WriteCommand {
  return write(-3, (args, notify) => {
    const key = args.target(1)
    const fields = args.texts(2)
    return (txn) => {
      // Only for WRONGTYPE: a key that has expired here may have been extended elsewhere.
      isKind(txn, key, BY_TAG[tag].kind)
      let removed = 0
      for (const field of fields) if (removeCell(txn, key, tag, field)) removed++
      if (removed > 0) notify(event, key)
      if (removed > 0 && !isThere(txn, key)) notify('del', key)
      return removed
    }
  })
}

export interface ScanOptions {
  count: number
  matches: (text: string) => boolean
  pattern: string
  type: string | undefined
}

export function scanOptions(args: Arguments, from: number, { hasType = false } = {}): ScanOptions {
  const options: ScanOptions = { count: 10, matches: () => true, pattern: '', type: undefined }
  for (let at = from; at < args.length; at += 2) {
    const word = args.word(at)
    if (at + 1 >= args.length) throw new Failure(SYNTAX)
    if (word === 'COUNT') {
      options.count = args.integer(at + 1)
      if (options.count < 1) throw new Failure(SYNTAX)
    } else if (word === 'MATCH') {
      options.pattern = args.text(at + 1)
      options.matches = globOf(options.pattern)
    } else if (word === 'TYPE' && hasType) options.type = args.text(at + 1).toLowerCase()
    else throw new Failure(SYNTAX)
  }
  return options
}

/** A number that Redis accepts as a cursor. */
export function cursorAt(args: Arguments, at: number): string {
  const cursor = args.text(at)
  if (!/^\d{1,20}$/.test(cursor)) throw new Failure('ERR invalid cursor')
  return String(BigInt(cursor))
}

/** HSCAN, SSCAN and ZSCAN. */
export function scanEntries(
  view: ReadView,
  args: Arguments,
  cursors: Cursors,
  tag: PartTag,
  show: (entry: Entry) => Reply[],
): Reply {
  const key = args.key(1)
  const of = `${tag}${key}`
  const cursor = cursorAt(args, 2)
  const { count, matches } = scanOptions(args, 3)
  if (!isKind(view, key, BY_TAG[tag].kind)) return ['0', []]
  const after = cursors.after(cursor, of)
  const found: Reply[] = []
  let seen = 0
  for (const entry of entriesInOrder(view, key, tag, view.wall, after)) {
    if (matches(entry.field)) {
      view.budget.reserve(replyBytesOf(tag))
      found.push(...show(entry))
    }
    if (++seen >= count) return [cursors.add(of, entry.field), found]
  }
  return ['0', found]
}

export const COUNT_OUT_OF_RANGE = 'ERR value is out of range'

/** HRANDFIELD and SRANDMEMBER: one entry; some different ones; or, with a negative count, some that may repeat. */
export function choosing(
  tag: PartTag,
  show: (chosen: Entry[], args: Arguments) => Reply,
  countsMax: number,
): ReadCommand {
  return read(-2, (view, args) => {
    if (args.length === 2) {
      const [one] = randomEntries(view, args.key(1), tag, 1)
      return one?.field ?? null
    }
    const count = args.integer(2, NOT_AN_INTEGER)
    if (args.length > countsMax) throw new Failure(SYNTAX)
    if (Math.abs(count) > Number.MAX_SAFE_INTEGER / 2) throw new Failure(COUNT_OUT_OF_RANGE)
    return show(randomEntries(view, args.key(1), tag, count), args)
  })
}

/** Different ones; with a negative count, ones that may repeat. Throws WRONGTYPE for a key of another type. */
export function randomEntries(view: ReadView, key: string, tag: PartTag, count: number): Entry[] {
  if (!isKind(view, key, BY_TAG[tag].kind)) return []
  if (-count > DRAWN_MAX) throw new Failure(COUNT_OUT_OF_RANGE)
  const most = count < 0 ? -count : Math.min(count, view.committed.cellCounts.of(key)?.[tag] ?? 0)
  view.budget.reserve(most * replyBytesOf(tag))
  const sample = sampleEntries(view, key, tag, { count: Math.abs(count), mayRepeat: count < 0 })
  if (sample !== undefined) return sample
  const entries = Array.from(entriesAt(view, key, tag), (entry) => {
    view.budget.reserve(ENTRY_BYTES)
    return entry
  })
  return count >= 0 ? chosenOf(entries, count) : drawnOf(entries, -count)
}

/** Some different ones at random. Changes the array. */
export function chosenOf<T>(all: T[], count: number): T[] {
  const wanted = Math.min(count, all.length)
  for (let at = 0; at < wanted; at++) {
    const other = at + Math.floor(Math.random() * (all.length - at))
    const one = all[at]!
    all[at] = all[other]!
    all[other] = one
  }
  return all.slice(0, wanted)
}

/** As many as one answer may have. The client chooses the count, and a large one costs it nothing. */
export const DRAWN_MAX = 1_000_000

function drawnOf<T>(all: readonly T[], count: number): T[] {
  return Array.from({ length: count }, () => all[Math.floor(Math.random() * all.length)]!)
}
