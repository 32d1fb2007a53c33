/**
 * Put and delete for a key that is, or may be, more than a plain string.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { Change } from '../../map/change.ts'
import { compareDots, KIND_REGISTER } from '../../map/item.ts'
import type { Dot } from '../../map/item.ts'
import { tooManySiblings } from '../../map/refusal.ts'
import type { LocalMutation, LocalResult } from '../../map/writes.ts'
import { cellName } from '../cells/cells.ts'
import { removeOrphanTtl } from '../format1/expiry-writes.ts'
import { RefusedWrite, Unfinished } from './transaction.ts'
import type { Command, WriteTransaction } from './transaction.ts'
import { unexpired, unexpiredIn } from '../../expiry/expiring.ts'
import { isOver } from '../format1/expiry.ts'
import * as format1 from '../format1/writing.ts'
import { countsOf, entriesOf, isVisible, kindOf } from '../read/reading.ts'
import { isCounted, together } from '../counter/shards.ts'
import { PART_TAGS } from '../table.ts'
import { replaceString, setString } from '../types/string.ts'
import { clearCell, removeKey } from './key-writes.ts'
import type { Progress } from './key-writes.ts'

const NO_BYTES = new Uint8Array(0)

/** Whether one of the keys has counts, fields, members or its own expiry. In a map without any of these, one look is enough. */
export function needsTransaction(change: Change, mutations: readonly LocalMutation[]): boolean {
  return change.hasKinds && mutations.some(({ key }) => !isPlain(change, key))
}

function isPlain(change: Change, key: string): boolean {
  if (change.siblings(key).some(({ hasCounts }) => hasCounts)) return false
  if (change.siblings(cellName(key, 't')).length > 0) return false
  return PART_TAGS.every((tag) => !isHeld(change, change.cells(key, tag)))
}

function isHeld(change: Change, names: Iterable<string>): boolean {
  for (const name of names) if (change.siblings(name).length > 0) return true
  return false
}

/** Of a write that may have had more to do than one commit takes. */
export interface TransactionResult extends LocalResult {
  /** Of all its mutations. */
  dots: Dot[]
}

interface Begun extends Progress {
  /** Whether a delete found only what had expired. It removes that (E4), but its answer is that nothing was there. */
  foundNothing?: boolean
  dots: Dot[]
  removed: Dot[]
}

export function writesAsCommand(mutations: readonly LocalMutation[]): Command<TransactionResult[]> {
  const results: TransactionResult[] = []
  let begun: Begun = { dots: [], removed: [] }
  return (txn) => {
    while (results.length < mutations.length) {
      results.push(writeOne(txn, mutations[results.length]!, begun))
      begun = { dots: [], removed: [] }
    }
    return results
  }
}

function writeOne(txn: WriteTransaction, mutation: LocalMutation, begun: Begun): TransactionResult {
  const { op, key, value = NO_BYTES, expiry = 0 } = mutation
  const before = txn.mark()
  const keep = (): void => {
    const { dots, removed } = txn.since(before)
    for (const dot of dots) begun.dots.push(dot)
    for (const dot of removed) begun.removed.push(dot)
  }
  let written: Dot | undefined
  try {
    if (mutation.observed !== undefined) written = writeObserved(txn, mutation, mutation.observed)
    else if (op === 'put') written = setString(txn, key, value, expiry, begun)
    else {
      begun.foundNothing ??= txn.format > 1 && kindOf(txn, key, txn.wall) === undefined
      removeKey(txn, key)
    }
  } catch (error) {
    if (error instanceof Unfinished) keep()
    throw error
  }
  keep()
  const { dots, removed } = begun
  const held = txn.siblings(key).map(dotOf)
  if (begun.foundNothing === true) return { dot: undefined, superseded: 0, held, removed, dots }
  const dot = written ?? dots.at(-1)
  return { dot, superseded: removed.length, held, removed, dots }
}

/**
 * A write with a version token, to a key that is a plain string now and was counted before. What was reset of that goes on in the new
 * value (K1).
 */
function writeObserved(
  txn: WriteTransaction,
  mutation: LocalMutation,
  observed: readonly Dot[],
): Dot | undefined {
  const { op, key, value = NO_BYTES, expiry = 0, anySiblings = false } = mutation
  if (!isOnlyString(txn, key)) {
    const message =
      'a version token works only for plain strings, and this key has a counter or a collection'
    throw new RefusedWrite('WRONG_KIND', message)
  }
  const held = txn.format === 1 ? format1.itemsOf(txn, key) : txn.siblings(key)
  const gone = held.filter((item) => observed.some((dot) => compareDots(dot, item) === 0))
  if (op === 'delete') {
    if (txn.format > 1) clearCell(txn, key, key, gone)
    // What an expired key has left may be alive elsewhere (K9).
    else if (gone.length > 0 && !isOver(txn, key, txn.wall)) format1.clearCell(txn, key, gone)
    removeOrphanTtl(txn, key)
    return undefined
  }
  const isUnexpired = unexpired(txn, key, txn.wall)
  const kept = held.filter(
    (item) => item.kind === KIND_REGISTER && !gone.includes(item) && isUnexpired(item),
  )
  if (kept.length >= txn.siblingsMax && !anySiblings) {
    const { code, message } = tooManySiblings(txn.siblingsMax)
    throw new RefusedWrite(code, message)
  }
  return replaceString(txn, key, value, expiry, gone)
}

function isOnlyString(txn: WriteTransaction, key: string): boolean {
  for (const tag of PART_TAGS) {
    if (entriesOf(txn, key, tag, txn.wall).next().done !== true) return false
  }
  const visible = unexpiredIn(txn, key, key, txn.wall).filter((item) => isVisible(item, txn.wall))
  return !isCounted(together(visible.map(countsOf)))
}

function dotOf({ actor, counter }: Dot): Dot {
  return { actor, counter }
}
