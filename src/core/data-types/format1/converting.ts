/**
 * Converts stored values between data format 1 (the legacy format) and data format 2.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { NEVER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { isTooLongForFormat1 } from '../../map/key-length.ts'
import type { Replica } from '../../map/replica.ts'
import { encodeSubkey, isExpiryRecordName, userKeyOf, parseSubkey } from '../keys/subkeys.ts'
import { BY_TAG, isPartTag } from '../../../api/data-types.ts'
import { subkeysAfter } from '../keys/subkey-items.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'
import { subkeyGenerations } from '../../expiry/expiring.ts'
import { generationOf } from '../../expiry/generation.ts'
import type { Generation } from '../../expiry/generation-index.ts'
import { isVisible } from '../read/reading.ts'
import { rewriteWithNewDot } from '../write/renewing.ts'
import { decodeItemCounts, isTombstone } from '../counter/item-counts.ts'
import { removeKeyTtl, liveGenerationsOfKey, writeTtlSubkey } from './expiry-writes.ts'
import { isHiddenByKeyTtl, keyTtlOf, keyTtlState } from '../keys/ttl-subkey.ts'
import type { Format1Progress } from '../write/progress.ts'

/**
 * Converts the values of a key whose TTL was set in data format 1 to data format 2. The first
 * EXPIRE or PERSIST of such a key must do this, because data format 2 cannot extend the old kind of
 * TTL (E14 generation-zero).
 */
export function convertFormat1Ttl(
  txn: WriteTransaction,
  key: string,
  deadline: number,
  progress: Format1Progress,
): void {
  const wall = (progress.convertsAt ??= txn.wall)
  const state = keyTtlState(txn, key, wall)
  const hasEnd = (keyTtlOf(txn, key)?.until ?? 0) !== 0
  const isTimed = (item: Item): boolean =>
    item.generation === undefined &&
    !item.isFixed &&
    (hasEnd || item.expiry !== 0) &&
    isVisible(item, wall) &&
    !isHiddenByKeyTtl(state, item) &&
    !isTombstone(item)
  if (state.isOver) return
  const hasSubkeys = subkeyGenerations(txn, key).some(
    ({ counts }) => (hasEnd ? counts.old : counts.timed) > 0,
  )
  for (const name of hasSubkeys ? subkeysAfter(txn, key, progress.converted, isTimed) : [key]) {
    txn.step.yieldIfFull()
    for (const item of txn.siblings(name).filter(isTimed)) {
      rewriteWithNewDot(txn, name, item, {
        expiry: 0,
        lifetime: { generation: generationOf(item), deadline },
      })
    }
    progress.converted = name
  }
  removeKeyTtl(txn, key)
}

/**
 * Returns a command that downgrades the whole map to data format 1 (E13 format-switch), and deletes
 * expired data. No peer has seen the data in format 2, so the rewrites cannot conflict with a
 * peer's writes. Clients must not write meanwhile.
 *
 * If data format 1 cannot represent some key, the command changes nothing and calls `onBlockingKey`
 * with that key.
 */
export function revertToFormat1Command(blocked: (key: string) => void): Command<void> {
  let generations: Generation[] | undefined
  let tombstones: Item[] | undefined
  let at = 0
  let last: string | undefined
  return (txn) => {
    const obstacle = generations === undefined ? findFormat2Key(txn.committed, txn.wall) : undefined
    if (obstacle !== undefined) return blocked(obstacle)
    generations ??= [...txn.committed.generations.all()]
    // Delete the counter reset tombstones whose keys exceed the older format's length limit. This
    // is safe, because no peer has seen the increments that were reset.
    tombstones ??= findLongNamedTombstones(txn.committed)
    for (; tombstones.length > 0; tombstones.pop()) {
      txn.step.yieldIfFull()
      const item = tombstones.at(-1)!
      if (txn.siblings(item.key).includes(item)) txn.mutate(item.key, [item])
    }
    for (; at < generations.length; at++) {
      const generation = generations[at]!
      const { key, deadline, name: records } = generation
      const isExpired = deadline <= txn.wall
      const isWanted = (item: Item): boolean =>
        generation.has(item) && (item.generation !== undefined || deadline !== NEVER)
      txn.step.yieldIfFull()
      const isString = generation.subkeys === undefined && !txn.siblings(key).some(hasShards)
      if (
        last === undefined &&
        !isString &&
        !isExpired &&
        deadline !== NEVER &&
        generation.values > 0
      ) {
        writeTtlSubkey(
          txn,
          key,
          { until: deadline, goesOn: [], over: liveGenerationsOfKey(txn, key).over },
          deadline,
        )
      }
      for (const name of subkeysAfter(txn, key, last, isWanted)) {
        if (last !== undefined) txn.step.yieldIfFull()
        for (const item of txn.siblings(name).filter(isWanted)) {
          if (isExpired) txn.mutate(name, [item])
          else revertItem(txn, item, deadline)
        }
        last = name
      }
      txn.mutate(records, txn.siblings(records))
      last = undefined
    }
  }
}

function findLongNamedTombstones(replica: Replica): Item[] {
  const found: Item[] = []
  for (const item of replica.fromKey(''))
    if (isTooLongForFormat1(item.key) && isTombstone(item)) found.push(item)
  return found
}

/**
 * Whether storing the item in data format 1 would exceed that format's key length limit. A counter
 * with a TTL must also leave room for the longer internal key that stores the TTL.
 */
function hasLongName(replica: Replica, item: Item): boolean {
  if (isExpiryRecordName(item.key) || isTombstone(item)) return false
  if (isTooLongForFormat1(item.key)) return true
  if (!item.hasCounts || !isTooLongForFormat1(encodeSubkey(userKeyOf(item.key), 't'))) return false
  return (replica.generations.of(item)?.deadline ?? NEVER) !== NEVER
}

/** Finds an unexpired key that data format 1 cannot represent. */
function findFormat2Key(replica: Replica, wall: number): string | undefined {
  for (const item of replica.fromKey('')) {
    const isNewType = item.generation !== undefined && needsFormat2(item)
    if (!isNewType && !hasLongName(replica, item)) continue
    if ((replica.generations.of(item)?.deadline ?? NEVER) > wall) return userKeyOf(item.key)
  }
  return undefined
}

function needsFormat2(item: Item): boolean {
  const tag = parseSubkey(item.key)?.tag
  if (isPartTag(tag) && BY_TAG[tag].format > 1) return true
  return (
    item.hasCounts &&
    [...decodeItemCounts(item).plus.values()].some(({ decimal }) => decimal !== undefined)
  )
}

function hasShards({ hasCounts }: Item): boolean {
  return hasCounts
}

function revertItem(txn: WriteTransaction, item: Item, deadline: number): void {
  const expiry = item.expiry || (deadline === NEVER ? 0 : deadline)
  const { kind, key: name } = item
  txn.mutate(name, [item], {
    kind,
    value: item.value(),
    expiry,
    counts: decodeItemCounts(item),
    stampAfter: item,
  })
}
