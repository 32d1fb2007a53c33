/**
 * Put and delete, with or without a version token (the dots of the values that the client read).
 *
 * With a token, the write supersedes only the items that the token lists. Without a token, the
 * write supersedes all items of the key, including expired ones.
 *
 * A token may list a dot for which this replica stores no item. Such a dot is ignored: the replica
 * cannot check which key the dot belongs to, and a write must never affect another key.
 *
 * Rules: docs/internals/protocol.md#the-rules and docs/internals/data-types.md#the-rules
 */
import { toHex } from '../../dots/bytes.ts'
import { createUnexpiredFilter, unexpiredSiblings } from '../incarnations/item-expiry.ts'
import { compareDots, KIND_REGISTER } from '../../items/item.ts'
import type { Dot, Item } from '../../items/item.ts'
import { includesItem } from '../../items/item-identity.ts'
import { userKeyOf } from '../keys/subkeys.ts'
import { hasLiveIncrements, mergeCounterStates } from '../counter/shards.ts'
import { removeOrphanTtl } from '../old-ttl/removal.ts'
import { counterStateOfItem, visibleElements, isVisible, visibleKeyType } from '../read/reading.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import { makeSetStringCommand, replaceString } from '../types/string.ts'
import type { StringTtl } from '../types/string.ts'
import { removeItems, removeKey } from './item-writes.ts'
import type { Command, WriteTransaction } from './transaction.ts'
import { RefusedWrite } from './refusals.ts'

const NO_BYTES = new Uint8Array(0)

export interface LocalMutation {
  op: 'put' | 'delete'
  key: string
  /** The value of a put. */
  value?: Uint8Array
  /** When the value expires, in wall-clock milliseconds; 0 for never. */
  expiry?: number
  /** Whether `expiry` is a fixed TTL, which no later command can change. */
  isFixed?: boolean
  /**
   * The dots of the values that the client has read, which this write supersedes. If absent, the
   * write supersedes all stored values of the key.
   */
  observed?: readonly Dot[] | undefined
  /** Allows more concurrent values than `limits.siblings`, so that an import can restore all. */
  anySiblings?: boolean
}

/**
 * `onWritten` gets the dot of a put's value. `foundNothing`: a delete found nothing visible, although
 * it may have removed expired items (E4 delete-includes-expired).
 */
export function makePutOrDeleteCommand(
  mutation: LocalMutation,
  onWritten?: (dot: Dot) => void,
): Command<{ foundNothing: boolean }> {
  const { op, key, value = NO_BYTES, observed } = mutation
  const put = op === 'put' && makeSetStringCommand(key, value, requestedExpiry(mutation), onWritten)
  let foundNothing: boolean | undefined
  return (txn) => {
    if (observed !== undefined) writeWithVersionToken(txn, mutation, observed, onWritten)
    else if (txn.siblings(key).some(isFromNewerRelease) && isPlainStringOrMissing(txn, key)) {
      const known = txn.siblings(key).filter((item) => !isFromNewerRelease(item))
      writeWithVersionToken(txn, { ...mutation, anySiblings: true }, known, onWritten)
    } else if (put) put(txn)
    else {
      foundNothing ??= visibleKeyType(txn, key, txn.wall) === undefined
      removeKey(txn, key)
    }
    return { foundNothing: foundNothing === true }
  }
}

function requestedExpiry({ expiry = 0, isFixed = false }: LocalMutation): StringTtl {
  return isFixed && expiry !== 0 ? { fixed: expiry } : expiry
}

/**
 * Whether a newer release wrote the item: `Item.field` is reserved for future data types (a hash
 * field is part of the subkey instead). A put or a delete keeps such an item, unless the client's
 * version token lists the item.
 */
function isFromNewerRelease({ field }: Item): boolean {
  return field !== ''
}

/**
 * Replaces or deletes only the values that the client has read. `observed` holds their dots, taken
 * from the client's version token. If the key was a counter before, the record of its reset is
 * kept, so that the cancelled increments cannot reappear (K1 observed-reset).
 */
function writeWithVersionToken(
  txn: WriteTransaction,
  mutation: LocalMutation,
  observed: readonly Dot[],
  onWritten: ((dot: Dot) => void) | undefined,
): void {
  const { op, key, value = NO_BYTES, anySiblings = false } = mutation
  checkVersionToken(txn, key, observed)
  const stored = txn.siblings(key)
  const superseded = stored.filter((item) => observed.some((dot) => compareDots(dot, item) === 0))
  if (op === 'delete') {
    removeItems(txn, key, key, superseded)
    return removeOrphanTtl(txn, key)
  }
  const isUnexpired = createUnexpiredFilter(txn, key, txn.wall)
  const kept = stored.filter(
    (item) => item.kind === KIND_REGISTER && !includesItem(superseded, item) && isUnexpired(item),
  )
  if (kept.length >= txn.limits.siblings && !anySiblings) {
    const message = `the key would have more than ${txn.limits.siblings} concurrent values: read them all, and write the right one without a version token, which replaces all`
    throw new RefusedWrite('TOO_MANY_SIBLINGS', message)
  }
  const dot = replaceString(txn, key, value, requestedExpiry(mutation), superseded)
  onWritten?.(dot)
}

function checkVersionToken(txn: WriteTransaction, key: string, observed: readonly Dot[]): void {
  if (!isPlainStringOrMissing(txn, key)) {
    const message =
      'a version token works only for plain strings, and this key has a counter or a collection'
    throw new RefusedWrite('WRONG_KIND', message)
  }
  for (const dot of observed) {
    const { actor, counter } = dot
    if (actor === txn.actor && counter >= txn.nextCounter) {
      const message = 'the version token names a write that was never made: read the key again'
      throw new RefusedWrite('BAD_TOKEN', message)
    }
    const name = txn.findItemByDot(dot)?.key
    if (name !== undefined && userKeyOf(name) !== key) {
      const message = `the version token names ${toHex(actor)}:${counter}, which belongs to another key`
      throw new RefusedWrite('BAD_TOKEN', message)
    }
  }
}

function isPlainStringOrMissing(txn: WriteTransaction, key: string): boolean {
  if (!txn.hasKinds) return true
  for (const tag of PART_TAGS) {
    if (visibleElements(txn, key, tag, txn.wall).next().done !== true) return false
  }
  const visible = unexpiredSiblings(txn, key, key, txn.wall).filter((item) =>
    isVisible(item, txn.wall),
  )
  return !hasLiveIncrements(mergeCounterStates(visible.map(counterStateOfItem)))
}
