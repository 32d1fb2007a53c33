/**
 * The write commands of garbage collection.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { subkeysAfter } from '../../data-types/keys/subkey-items.ts'
import { isExpiryRecordName, parseSubkey } from '../../data-types/keys/subkeys.ts'
import { restoreTombstonesCommand } from '../../data-types/counter/forgetting.ts'
import type { Command, WriteTransaction } from '../../data-types/write/transaction.ts'
import { writeExpiryRecord } from '../../data-types/write/format2.ts'
import { expiresWithGeneration, generationOf, latestDeadline } from '../generation.ts'
import type { Generation } from '../generation-index.ts'
import type { Change } from '../../map/change.ts'
import type { Item } from '../../map/item.ts'

/**
 * Returns a command that deletes expired key generations (lifetimes of keys), and counts the
 * deleted items. It deletes a generation's values first. The expiry records, written by EXPIRE and
 * PERSIST, follow one GC round later: they must hide the values until those are gone everywhere.
 *
 * `indexVersion` is the version of the key generation index when the round began. A generation that
 * has changed since then is left for the next round.
 */
export function deleteGenerationsCommand(
  generations: readonly Generation[],
  version: number,
): Command<number> {
  let at = 0
  let count = 0
  /** Where to resume if the deletion of one large collection spans several commits. */
  let begun: { last: string; deadline: number } | undefined
  return (txn) => {
    txn.isCollecting = true
    for (; at < generations.length; at++, begun = undefined) {
      const generation = generations[at]!
      const { key, name, deadline } = generation
      txn.step.yieldIfFull()
      const isUnchanged =
        begun === undefined ? generation.changedAt <= version : deadline <= begun.deadline
      if (!isUnchanged || txn.changed(key, 'e').some((names) => names.has(name))) continue
      if (generation.values === 0 && begun === undefined) {
        count += deleteEachItem(txn, name, txn.siblings(name))
        continue
      }
      const isWanted = (item: Item): boolean => generation.has(item)
      const names =
        generation.subkeys === undefined ? [key] : subkeysAfter(txn, key, begun?.last, isWanted)
      for (const subkey of names) {
        if (begun !== undefined) txn.step.yieldIfFull()
        count += deleteEachItem(txn, subkey, txn.siblings(subkey).filter(isWanted))
        begun = { last: subkey, deadline }
      }
    }
    return count
  }
}

/** Returns a command that deletes those of the items that are still stored, and counts them. */
export function deleteItemsCommand(items: readonly Item[]): Command<number> {
  let at = 0
  let count = 0
  return (txn) => {
    for (; at < items.length; at++) {
      txn.step.yieldIfFull()
      const item = items[at]!
      if (txn.siblings(item.key).includes(item)) count += deleteEachItem(txn, item.key, [item])
    }
    return count
  }
}

/**
 * Deletes each item in a separate mutation, so that each removal takes one dot. A returning member
 * that finds far more removals than missed dots suspects data loss, and quarantines the removals
 * (E10 dot-per-collected-item).
 */
function deleteEachItem(txn: WriteTransaction, name: string, items: readonly Item[]): number {
  for (const item of items) txn.mutate(name, [item])
  return items.length
}

/**
 * A peer's change may remove expiry records (written by EXPIRE and PERSIST) or counter tombstones
 * that are still needed. Returns a command that writes them again, or undefined if there are none
 * (E9 keep-last-record, K19 keep-needed-tombstone).
 */
export function undoPrematureRemovalsCommand(change: Change): Command<void> | undefined {
  if (!change.subkeys.hasKinds) return undefined
  const commands = [rewriteExpiryRecordsCommand(change), restoreTombstonesCommand(change)].filter(
    (one) => one !== undefined,
  )
  if (commands.length === 0) return undefined
  return (txn) => {
    for (const command of commands) command(txn)
  }
}

/**
 * Anti-entropy can remove a key's last expiry record (written by EXPIRE or PERSIST) before the
 * key's values. The values would then reappear with their original TTL, so the returned command
 * rewrites the record in the same commit (E9 keep-last-record). Undefined if the change removes no
 * such record.
 */
function rewriteExpiryRecordsCommand(change: Change): Command<void> | undefined {
  const lost = new Map<string, Item[]>()
  for (const item of findPrematurelyRemovedExpiryRecords(change)) {
    lost.set(item.key, [...(lost.get(item.key) ?? []), item])
  }
  if (lost.size === 0) return undefined
  return (txn) => {
    for (const [name, records] of lost) {
      const { key, field: generation } = parseSubkey(name)!
      writeExpiryRecord(txn, key, { generation, deadline: latestDeadline(records) })
    }
  }
}

/**
 * Yields the expiry records (written by EXPIRE and PERSIST) that `change` removes too early: the
 * values that they apply to are still stored, and have no other record left.
 */
export function* findPrematurelyRemovedExpiryRecords(change: Change): Generator<Item> {
  for (const item of change.removed) {
    const { key: name } = item
    if (!isExpiryRecordName(name) || change.siblings(name).length > 0) continue
    const { key, field } = parseSubkey(name)!
    if (generationHasValues(change, key, field)) yield item
  }
}

function generationHasValues(change: Change, key: string, id: string): boolean {
  if (change.siblings(key).some((item) => expiresWithGeneration(item) && generationOf(item) === id))
    return true
  const all = [
    change.replica.generations.get(key, id)?.subkeys,
    change.subkeys.counts.of(key)?.get(id),
  ]
  return (
    all.reduce((sum, counts) => sum + (counts ? counts.parts + counts.old - counts.timed : 0), 0) >
    0
  )
}
