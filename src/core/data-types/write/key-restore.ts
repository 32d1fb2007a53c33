/**
 * Writes a key of an import or a backup: whole and with its TTL, and over an existing key only if
 * the request says so (K21 whole-key).
 *
 * A key that needs several commits has a marker until its last one, which says how many parts are
 * written. Each step reads it. So a step never recreates a key that has expired or was deleted, and
 * a later run continues where a crash has left off.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { COLLECTIONS } from '../../../api/data-types.ts'
import type { KindMutation } from '../../../api/data-types.ts'
import { isMergeable, RESTORE_ID_LENGTH } from '../../../api/key-restore.ts'
import type { KeyRestore, RestoredPart, SkipCause } from '../../../api/key-restore.ts'
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import { INCARNATION_BYTES } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import {
  expiryTimesByIncarnation,
  parseRedisInteger,
  readMergedValue,
  visibleKeyType,
} from '../read/reading.ts'
import { increment, incrementFloat } from '../types/counter.ts'
import { makeTypedWriteCommand } from '../types/registry.ts'
import { Yield } from './commit-work-limit.ts'
import { makeExpireCommand } from './key-writes.ts'
import { findMarkers, writeMarker } from './marker.ts'
import { makePutOrDeleteCommand } from './put-delete.ts'
import type { LocalMutation } from './put-delete.ts'
import type { Command, WriteTransaction } from './transaction.ts'

const NO_ID = '-'.repeat(RESTORE_ID_LENGTH)

/** The command returns true if the key has all the parts of the request. */
export function makeRestoreCommand(request: KeyRestore): Command<true | SkipCause> {
  const key = toBinaryString(request.key)
  const { existing, parts, id = NO_ID, offset = 0, more = false } = request
  const isMerge = existing === 'merge' && isMergeable(request.kind)
  const keeps = existing === 'keep' || existing === 'merge'
  let hasBegun = offset > 0
  let hasAdded = false
  let put: Command<unknown> | undefined
  let hasPut = false
  /** The removal of the old value has begun, so it is completed even if the new one expires. */
  let isClearing = false
  return (txn) => {
    txn.checkWritable()
    const marker = readMarker(txn, key)
    const mayContinue = hasBegun || keeps
    const done = mayContinue && marker?.id === id ? marker.done : 0
    const isExpired = hasExpired(request, txn.wall)
    let isNew = done === 0
    if (done === 0 || done < offset) {
      if (isExpired && !isClearing) return 'expired'
      if (hasBegun) return 'superseded'
      const mayExist = keeps && !hasPut
      const type = mayExist ? visibleKeyType(txn, key, txn.wall) : undefined
      if (type !== undefined) {
        if (marker !== undefined) return 'unfinished'
        if (!isMerge || type !== request.kind) return 'exists'
        isNew = false
      }
    }
    isClearing = isNew && existing !== 'extend'
    // A put replaces the key by itself, and may take several commits for that.
    const isOnePut = request.kind === 'register' && parts.length === 1 && !more && !hasBegun
    if (isOnePut) {
      put ??= makePutOrDeleteCommand(
        toPut(key, parts[0]!, existing === 'extend'),
        () => (hasPut = true),
      )
      put(txn)
      return true
    }
    txn.step.allowMultipleCommitsIfLarge(more || hasBegun ? Infinity : parts.length)
    // Also if the key is absent: a peer may extend the TTL of its expired items (E4 delete-includes-expired).
    if (isClearing) makePutOrDeleteCommand({ op: 'delete', key })(txn)
    isClearing = false
    if (done === 0 && isExpired) return 'expired'
    const from = done - offset
    const { next: written, added } = writeParts(txn, key, request, { from, isNew })
    hasBegun = true
    hasAdded ||= added > 0
    const isFinished = written >= parts.length
    if (isFinished && !more) removeRestoreMarkers(txn, key)
    else if (written > from) markUnfinished(txn, key, { id, done: offset + written })
    if (!isFinished) throw new Yield()
    return isMerge && !hasAdded ? 'exists' : true
  }
}

function hasExpired({ kind, parts, expiresAt, more }: KeyRestore, wall: number): boolean {
  const isOver = (deadline = Infinity): boolean => deadline <= wall
  if (kind !== 'register') return isOver(expiresAt)
  return more !== true && parts.every((part) => isOver(part.expiresAt))
}

/**
 * Writes parts from the index `from` on until the commit is full, and at least one. Returns the
 * index of the next, and how many it has added. `isNew`: the key can have no element of a client.
 */
function writeParts(
  txn: WriteTransaction,
  key: string,
  request: KeyRestore,
  { from, isNew }: { from: number; isNew: boolean },
): { next: number; added: number } {
  const { kind, parts, expiresAt } = request
  if (kind === 'counter') {
    putCounter(txn, key, parts[0]!.value!, expiresAt)
    return { next: 1, added: 1 }
  }
  let needsTtl = isNew && visibleKeyType(txn, key, txn.wall) === undefined
  let isClientsElement = false
  let [next, kept] = [from, 0]
  for (; next < parts.length; next++) {
    const part = parts[next]!
    if (next > from && part.beside !== true && txn.step.isFull(part.value?.length)) break
    if (kind === 'register') {
      makePutOrDeleteCommand(toPut(key, part, true))(txn)
      continue
    }
    const { add, name, tag } = COLLECTIONS[kind]
    if (!isNew && name !== undefined && part.beside !== true) {
      const subkey = encodeSubkey(key, tag, toBinaryString(part[name]!))
      isClientsElement = readMergedValue(txn, key, subkey, txn.wall) !== undefined
    }
    if (isClientsElement) {
      kept++
      continue
    }
    const write = { ...part, op: add, key: request.key, anySiblings: true }
    makeTypedWriteCommand(key, write as KindMutation)(txn)
    // As soon as the key exists: later elements inherit the TTL.
    if (needsTtl && expiresAt !== undefined) makeExpireCommand(key, expiresAt)(txn)
    needsTtl = false
  }
  return { next, added: next - from - kept }
}

function toPut(
  key: string,
  { value, expiresAt: expiry = 0, fixed }: RestoredPart,
  keepsOthers: boolean,
): LocalMutation {
  const observed = keepsOthers ? [] : undefined
  return {
    op: 'put',
    key,
    value: value!,
    expiry,
    isFixed: fixed === true,
    observed,
    anySiblings: true,
  }
}

/** If nothing were added to it, the string would not be a counter. */
function putCounter(txn: WriteTransaction, key: string, value: Uint8Array, expiry = 0): void {
  makePutOrDeleteCommand({ op: 'put', key, value, expiry })(txn)
  if (parseRedisInteger(value) === undefined) incrementFloat(txn, key, '0')
  else increment(txn, key, 0n)
}

interface RestoreMarker {
  id: string
  /** How many parts are written. */
  done: number
}

/** The value is the key's incarnation id, the restore's id, and `done` in decimal digits. */
function markUnfinished(txn: WriteTransaction, key: string, { id, done }: RestoreMarker): void {
  const [incarnation] = expiryTimesByIncarnation(txn, key, txn.wall).keys()
  if (incarnation === undefined) return
  writeMarker(txn, key, fromBinaryString(incarnation + id + done), findRestoreMarkers(txn, key))
}

/** A key that is recreated has a new incarnation id, so its old marker does not count. */
function readMarker(txn: WriteTransaction, key: string): RestoreMarker | undefined {
  for (const item of findRestoreMarkers(txn, key)) {
    const value = toBinaryString(item.value())
    const [incarnation, rest] = [value.slice(0, INCARNATION_BYTES), value.slice(INCARNATION_BYTES)]
    if (expiryTimesByIncarnation(txn, key, txn.wall).has(incarnation))
      return { id: rest.slice(0, RESTORE_ID_LENGTH), done: Number(rest.slice(RESTORE_ID_LENGTH)) }
  }
  return undefined
}

function removeRestoreMarkers(txn: WriteTransaction, key: string): void {
  const markers = findRestoreMarkers(txn, key)
  if (markers.length > 0) txn.replaceItems(key, markers)
}

/** The marker of a RENAME has at least two incarnation ids. */
function findRestoreMarkers(txn: WriteTransaction, key: string): Item[] {
  return findMarkers(txn, key).filter((item) => item.value().length < 2 * INCARNATION_BYTES)
}
