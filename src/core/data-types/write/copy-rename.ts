/**
 * RENAME and COPY: moves or copies the contents of one key to another, over several commits if
 * necessary.
 *
 * Each element is read just before it is copied, and a move removes it in the same commit
 * (K17 write-before-remove). So a write to the source between commits is never lost: it either
 * stays there or moves with the rest.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { subkeyPrefix } from '../keys/subkeys.ts'
import { estimateElementCount } from '../keys/user-keys.ts'
import {
  mergedValueBytes,
  visibleElementsSorted,
  keyExpiryTime,
  visibleKeyType,
  readMergedValue,
} from '../read/reading.ts'
import { COLLECTIONS, isCollection } from '../../../api/data-types.ts'
import type { Collection, PartTag } from '../../../api/data-types.ts'
import { COLLECTION_MODULES } from '../types/registry.ts'
import { makeSetStringCommand } from '../types/string.ts'
import { makeExpireCommand, removeCollectionElement } from './key-writes.ts'
import { removeKey } from './item-writes.ts'
import {
  exemptRenameFromMemoryLimit,
  requireMemoryForCopyOrRename,
  withRelaxedMemoryLimit,
} from './memory-admission.ts'
import { ELEMENTS_PER_PAGE, take, Yield } from './commit-work-limit.ts'
import { decideOnce } from './transaction.ts'
import type { Command, WriteTransaction } from './transaction.ts'
import {
  isRenameUnfinished,
  markRenameUnfinished,
  removeMarkersOfUnfinishedRename,
} from './rename-marker.ts'

interface CopyOrRename {
  from: string
  to: string
  /** True for RENAME, which removes the source key; false for COPY. */
  isMove: boolean
}

export function makeCopyOrRenameCommand(request: CopyOrRename): Command<void> {
  const { from, to, isMove } = request
  const transfer = decideOnce<void>((start) => {
    const kind = visibleKeyType(start, from, start.wall)
    if (!isCollection(kind)) return copyOrRenameString(start, request)
    const copyElements = makeCopyOrMoveElementsCommand(start, request, kind)
    return (txn) => {
      copyElements(txn)
      if (isMove) removeMarkersOfUnfinishedRename(txn, from)
    }
  })
  const clearAndTransfer = decideOnce<void>((start) => {
    let mustClear = !(isMove && isRenameUnfinished(start, from, to))
    requireMemoryForCopyOrRename(start, request, mustClear)
    const mutationCount =
      estimateElementCount(start, from, start.wall) * (isMove ? 2 : 1) +
      (mustClear ? estimateElementCount(start, to) : 0)
    return (txn) => {
      txn.step.allowMultipleCommitsIfLarge(mutationCount)
      if (mustClear) removeKey(txn, to)
      mustClear = false
      transfer(txn)
    }
  })
  return withRelaxedMemoryLimit(clearAndTransfer)
}

function copyOrRenameString(txn: WriteTransaction, { from, to, isMove }: CopyOrRename): void {
  const string = readMergedValue(txn, from, from, txn.wall)
  if (string === undefined) return
  const expiry = keyExpiryTime(txn, from, txn.wall)
  const until = string.register?.isFixed === true && expiry !== 0 ? { fixed: expiry } : expiry
  makeSetStringCommand(to, mergedValueBytes(string), until)(txn)
  if (isMove) removeKey(txn, from)
}

function makeCopyOrMoveElementsCommand(
  start: WriteTransaction,
  { from, to, isMove }: CopyOrRename,
  kind: Collection,
): Command<void> {
  const { tag } = COLLECTIONS[kind]
  const until = keyExpiryTime(start, from, start.wall)
  // Determine the last element up front, so that the command terminates however fast other clients
  // add to the key.
  const last = lastFieldInByteOrder(start, from, tag)
  const setTtl = makeExpireCommand(to, until)
  let needsTtl = until !== 0
  let after: string | undefined
  return (txn) => {
    // Reading a page scans all of the transaction's changes, so pages of a fixed size would take
    // quadratic time. Doubling the size keeps the number of pages small.
    for (let size = ELEMENTS_PER_PAGE; ; size *= 2) {
      const page = take(visibleElementsSorted(txn, from, tag, txn.wall, after), size)
      for (const { field, value } of page) {
        if (field > last) return
        if (txn.step.isFull(value.register?.envelopeBytes)) {
          if (isMove) markRenameUnfinished(txn, from, to)
          throw new Yield()
        }
        const firstMutationIndex = txn.mutations.length
        COLLECTION_MODULES[kind].copyElement(txn, to, field, value)
        // Set the TTL once: later elements inherit it from the key.
        if (needsTtl) setTtl(txn)
        needsTtl = false
        if (isMove) {
          removeCollectionElement(txn, from, tag, field)
          exemptRenameFromMemoryLimit(txn, firstMutationIndex)
        }
        after = field
      }
      if (page.length < size) return
    }
  }
}

/** The name of the key's last element in byte order, whether it is visible or not. */
function lastFieldInByteOrder(txn: WriteTransaction, key: string, tag: PartTag): string {
  const { committed } = txn
  const prefix = subkeyPrefix(key, tag)
  const { first, count } = committed.ranksWith(prefix)
  let last = count > 0 ? committed.nameAtRank(first + count - 1)! : prefix
  for (const names of txn.changed(key, tag)) for (const name of names) if (name > last) last = name
  return last.slice(prefix.length)
}
