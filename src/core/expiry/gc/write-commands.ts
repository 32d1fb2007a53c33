/**
 * The write commands of garbage collection.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { iterateKeyAndSubkeys } from '../../data-types/keys/subkey-items.ts'
import { isExpiryRecordSubkey, parseSubkey } from '../../data-types/keys/subkeys.ts'
import { makeRestoreTombstonesCommand } from '../../data-types/counter/tombstone-commands.ts'
import type { Command, WriteTransaction } from '../../data-types/write/transaction.ts'
import { writeExpiryRecord } from '../../data-types/write/item-writes.ts'
import {
  expiresWithKeyIncarnation,
  keyIncarnationIdOf,
  latestDeadline,
} from '../../data-types/incarnations/key-incarnation.ts'
import type { KeyIncarnation } from '../../data-types/incarnations/key-incarnation-entry.ts'
import type { Change } from '../../map/change.ts'
import type { Item } from '../../items/item.ts'

/**
 * Returns a command that deletes expired key incarnations (lifetimes of keys), and counts the
 * deleted items.
 *
 * An incarnation's values are deleted first, and its expiry records (written by EXPIRE) one GC
 * round later. Values without their records would revert to their original TTL, and could reappear.
 *
 * `indexVersion` is the version of the key incarnation index when the round began. An incarnation
 * that has changed since then is left for the next round.
 */
export function makeDeleteKeyIncarnationsCommand(
  incarnations: readonly KeyIncarnation[],
  indexVersion: number,
): Command<number> {
  let at = 0
  let count = 0
  /** Where to resume if the deletion of one large collection spans several commits. */
  let resumePoint: { last: string; deadline: number } | undefined
  return (txn) => {
    txn.isCollecting = true
    for (; at < incarnations.length; at++, resumePoint = undefined) {
      const incarnation = incarnations[at]!
      const { key, name, deadline } = incarnation
      txn.step.yieldIfFull()
      const isUnchanged =
        resumePoint === undefined
          ? incarnation.changedInVersion <= indexVersion
          : deadline <= resumePoint.deadline
      if (!isUnchanged || txn.changed(key, 'e').some((names) => names.has(name))) continue
      if (incarnation.valueCount === 0 && resumePoint === undefined) {
        count += deleteEachItem(txn, name, txn.siblings(name))
        continue
      }
      const isWanted = (item: Item): boolean => incarnation.hasItem(item)
      const names =
        incarnation.subkeys === undefined
          ? [key]
          : iterateKeyAndSubkeys(txn, key, resumePoint?.last, isWanted)
      for (const internalKey of names) {
        if (resumePoint !== undefined) txn.step.yieldIfFull()
        count += deleteEachItem(txn, internalKey, txn.siblings(internalKey).filter(isWanted))
        resumePoint = { last: internalKey, deadline }
      }
    }
    return count
  }
}

/** Returns a command that deletes those of the items that are still stored, and counts them. */
export function makeDeleteItemsCommand(items: readonly Item[]): Command<number> {
  let at = 0
  let count = 0
  return (txn) => {
    for (; at < items.length; at++) {
      txn.step.yieldIfFull()
      const item = items[at]!
      if (txn.isStored(item)) count += deleteEachItem(txn, item.key, [item])
    }
    return count
  }
}

/**
 * Deletes each item in a separate mutation, so that each removal has its own dot. When a member
 * reconnects, it compares the number of removals with the number of dots that it missed. Far more
 * removals than dots look like data loss, and the member would refuse to apply them right away
 * (E10 dot-per-collected-item).
 */
function deleteEachItem(
  txn: WriteTransaction,
  internalKey: string,
  items: readonly Item[],
): number {
  for (const item of items) txn.replaceItems(internalKey, [item])
  return items.length
}

/**
 * Returns a command that restores the expiry records and counter tombstones that `change` removes
 * too early, or undefined if there are none. A peer deletes these items along with the data that
 * they hide, but the removals can arrive here in any order. If these items went first, that data
 * would become visible again (E9 keep-last-record, K19 keep-needed-tombstone).
 */
export function makeUndoPrematureRemovalsCommand(change: Change): Command<void> | undefined {
  if (!change.subkeys.hasNonStringItems) return undefined
  const commands = [
    makeRestoreExpiryRecordsCommand(change),
    makeRestoreTombstonesCommand(change),
  ].filter((one) => one !== undefined)
  if (commands.length === 0) return undefined
  return (txn) => {
    for (const command of commands) command(txn)
  }
}

/**
 * EXPIRE and PERSIST store a key's new TTL in a separate item, an expiry record. Anti-entropy can
 * remove the last such record while the key still has values. A key that was written without a TTL,
 * and expired through EXPIRE, would then reappear.
 *
 * Returns a command that restores such records in the same commit (E9 keep-last-record), or
 * undefined if there are none.
 */
function makeRestoreExpiryRecordsCommand(change: Change): Command<void> | undefined {
  const lost = new Map<string, Item[]>()
  for (const item of findExpiryRecordsRemovedTooEarly(change)) {
    lost.set(item.key, [...(lost.get(item.key) ?? []), item])
  }
  if (lost.size === 0) return undefined
  return (txn) => {
    for (const [name, records] of lost) {
      const { key, field: incarnation } = parseSubkey(name)!
      writeExpiryRecord(txn, key, { incarnation, deadline: latestDeadline(records) })
    }
  }
}

/**
 * Yields the expiry records that `change` removes too early. A removal is too early if the key
 * incarnation still has values, but no other expiry record.
 */
export function* findExpiryRecordsRemovedTooEarly(change: Change): Generator<Item> {
  for (const item of change.removed) {
    const { key: name } = item
    if (!isExpiryRecordSubkey(name) || change.siblings(name).length > 0) continue
    const { key, field } = parseSubkey(name)!
    if (keyIncarnationHasValues(change, key, field)) yield item
  }
}

function keyIncarnationHasValues(change: Change, key: string, id: string): boolean {
  if (
    change
      .condensedSiblings(key)
      .some((item) => expiresWithKeyIncarnation(item) && keyIncarnationIdOf(item) === id)
  )
    return true
  const all = [
    change.replica.incarnations.get(key, id)?.subkeys,
    change.subkeys.elementCountChanges.forKey(key)?.get(id),
  ]
  return (
    all.reduce(
      (sum, counts) =>
        sum + (counts ? counts.format2Count + counts.format1Count - counts.format1WithTtlCount : 0),
      0,
    ) > 0
  )
}
