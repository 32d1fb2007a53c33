/**
 * Converts a TTL of data format 1 when a client changes it.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Item } from '../../items/item.ts'
import { iterateKeyAndSubkeys } from '../keys/subkey-items.ts'
import type { Command } from '../write/transaction.ts'
import { keyIncarnationsWithElements } from '../incarnations/item-expiry.ts'
import { keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'
import { isVisible } from '../read/reading.ts'
import { rewriteWithNewDot } from '../write/item-rewrite.ts'
import { isTombstone } from '../counter/item-state.ts'
import { removeKeyTtl } from './removal.ts'
import { isHiddenByKeyTtl, keyTtlOf, keyTtlState } from './reading.ts'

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
