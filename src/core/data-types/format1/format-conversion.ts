/**
 * Converts stored values between data format 1 (the legacy format) and data format 2.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { NEVER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { includesItem } from '../../items/item-identity.ts'
import { isKeyTooLongForDataFormat1 } from '../../items/key-length.ts'
import type { Replica } from '../../map/replica.ts'
import { encodeSubkey, isExpiryRecordSubkey, userKeyOf, parseSubkey } from '../keys/subkeys.ts'
import { BY_TAG, isPartTag } from '../../../api/data-types.ts'
import { iterateKeyAndSubkeys } from '../keys/subkey-items.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'
import { keyIncarnationsWithElements } from '../incarnations/item-expiry.ts'
import { keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'
import type { KeyIncarnation } from '../incarnations/key-incarnation-entry.ts'
import { isVisible } from '../read/reading.ts'
import { rewriteWithNewDot } from '../write/item-rewrite.ts'
import { counterStateOfItem, isTombstone } from '../counter/item-state.ts'
import { removeKeyTtl, readKeyIncarnations, writeKeyTtl } from './expiry-writes.ts'
import { isHiddenByKeyTtl, keyTtlOf, keyTtlState } from '../keys/ttl-subkey.ts'

/**
 * Replaces a key's format 1 TTL with `deadline`, by rewriting its items in data format 2. The first
 * EXPIRE or PERSIST of such a key must do this, because format 2's expiry records cannot extend a
 * format 1 TTL (E14 incarnation-zero).
 *
 * Every step checks expiry against `wall`, so that no item expires in the middle of the conversion.
 */
export function makeTtlUpgradeCommand(key: string, deadline: number, wall: number): Command<void> {
  let cursor: string | undefined
  return (txn) => {
    const ttlState = keyTtlState(txn, key, wall)
    const hasDeadline = (keyTtlOf(txn, key)?.until ?? 0) !== 0
    const shouldConvert = (item: Item): boolean =>
      item.incarnation === undefined &&
      !item.isFixed &&
      (hasDeadline || item.expiry !== 0) &&
      isVisible(item, wall) &&
      !isHiddenByKeyTtl(ttlState, item) &&
      !isTombstone(item)
    if (ttlState.isExpired) return
    const hasSubkeys = keyIncarnationsWithElements(txn, key).some(
      ({ counts }) => (hasDeadline ? counts.format1Count : counts.format1WithTtlCount) > 0,
    )
    for (const name of hasSubkeys ? iterateKeyAndSubkeys(txn, key, cursor, shouldConvert) : [key]) {
      // RENAME and a restore give a new key its TTL right after its first element, and cannot resume there.
      if (hasSubkeys) txn.step.yieldIfFull()
      for (const item of txn.condensedSiblings(name).filter(shouldConvert).reverse()) {
        rewriteWithNewDot(txn, name, item, {
          expiry: 0,
          lifetime: { incarnation: keyIncarnationIdOf(item), deadline },
        })
      }
      cursor = name
    }
    removeKeyTtl(txn, key)
  }
}

/**
 * Returns a command that downgrades the whole map to data format 1 (E13 format-switch), and deletes
 * expired data.
 *
 * Use it only if this daemon upgraded while alone, and has not synced in format 2 with any peer.
 * The rewrites then cannot conflict with a peer's writes. Clients must not write meanwhile.
 *
 * If data format 1 cannot represent some key, the command changes nothing and calls `onBlockingKey`
 * with that key.
 */
export function makeFormatDowngradeCommand(onBlockingKey: (key: string) => void): Command<void> {
  let incarnations: KeyIncarnation[] | undefined
  let tombstones: Item[] | undefined
  let at = 0
  let cursor: string | undefined
  return (txn) => {
    const blockingKey =
      incarnations === undefined ? findKeyBlockingDowngrade(txn.committed, txn.wall) : undefined
    if (blockingKey !== undefined) return onBlockingKey(blockingKey)
    incarnations ??= [...txn.committed.incarnations.all()]
    // Delete the counter tombstones whose keys are too long for format 1. A tombstone stops peers
    // from bringing back a deleted counter. But no peer has these keys, because this daemon has
    // never synced in format 2.
    tombstones ??= findTombstonesOverKeyLimit(txn.committed)
    for (; tombstones.length > 0; tombstones.pop()) {
      txn.step.yieldIfFull()
      const item = tombstones.at(-1)!
      if (includesItem(txn.siblings(item.key), item)) txn.replaceItems(item.key, [item])
    }
    for (; at < incarnations.length; at++) {
      const incarnation = incarnations[at]!
      const { key, deadline, name: records } = incarnation
      const isExpired = deadline <= txn.wall
      const isWanted = (item: Item): boolean =>
        incarnation.hasItem(item) && (item.incarnation !== undefined || deadline !== NEVER)
      txn.step.yieldIfFull()
      const isString = incarnation.subkeys === undefined && !txn.siblings(key).some(isCounterItem)
      if (
        cursor === undefined &&
        !isString &&
        !isExpired &&
        deadline !== NEVER &&
        incarnation.valueCount > 0
      ) {
        writeKeyTtl(
          txn,
          key,
          { until: deadline, live: [], ended: readKeyIncarnations(txn, key).ended },
          deadline,
        )
      }
      for (const name of iterateKeyAndSubkeys(txn, key, cursor, isWanted)) {
        if (cursor !== undefined) txn.step.yieldIfFull()
        for (const item of txn.siblings(name).filter(isWanted)) {
          if (isExpired) txn.replaceItems(name, [item])
          else downgradeItemFormat(txn, item, deadline)
        }
        cursor = name
      }
      txn.replaceItems(records, txn.siblings(records))
      cursor = undefined
    }
  }
}

function findTombstonesOverKeyLimit(replica: Replica): Item[] {
  const found: Item[] = []
  for (const item of replica.fromKey(''))
    if (isKeyTooLongForDataFormat1(item.key) && isTombstone(item)) found.push(item)
  return found
}

/**
 * Whether storing the item in data format 1 would exceed that format's key length limit. A counter
 * with a TTL must also leave room for the longer internal key that stores the TTL.
 */
function isKeyTooLongToDowngrade(replica: Replica, item: Item): boolean {
  if (isExpiryRecordSubkey(item.key) || isTombstone(item)) return false
  if (isKeyTooLongForDataFormat1(item.key)) return true
  if (!item.hasCounts || !isKeyTooLongForDataFormat1(encodeSubkey(userKeyOf(item.key), 't')))
    return false
  return replica.incarnations.deadlineOf(item) !== NEVER
}

/** Finds an unexpired key that data format 1 cannot represent. */
function findKeyBlockingDowngrade(replica: Replica, wall: number): string | undefined {
  for (const item of replica.fromKey('')) {
    const isNewType = item.incarnation !== undefined && isTypeUnsupportedInFormat1(item)
    if (!isNewType && !isKeyTooLongToDowngrade(replica, item)) continue
    if (replica.incarnations.deadlineOf(item) > wall) return userKeyOf(item.key)
  }
  return undefined
}

function isTypeUnsupportedInFormat1(item: Item): boolean {
  const tag = parseSubkey(item.key)?.tag
  if (isPartTag(tag) && BY_TAG[tag].format > 1) return true
  return (
    item.hasCounts &&
    [...counterStateOfItem(item).plus.values()].some(({ decimal }) => decimal !== undefined)
  )
}

function isCounterItem({ hasCounts }: Item): boolean {
  return hasCounts
}

function downgradeItemFormat(txn: WriteTransaction, item: Item, deadline: number): void {
  const expiry = item.expiry || (deadline === NEVER ? 0 : deadline)
  const { kind, key: name } = item
  txn.replaceItems(name, [item], {
    kind,
    value: item.value(),
    expiry,
    counts: counterStateOfItem(item),
    stampAfter: item,
  })
}
