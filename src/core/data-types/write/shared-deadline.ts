/**
 * Extends the incarnations of a collection or counter that would expire before the rest of it
 * (E20 one-deadline).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { peerHashOfActor } from '../../dots/dot.ts'
import {
  expiryRecordSubkey,
  keyIncarnationIdOf,
  keyIncarnationIdToDot,
  latestDeadline,
} from '../incarnations/key-incarnation.ts'
import type { MapView } from '../keys/map-view.ts'
import { isDeleteMarker } from '../keys/unfinished-deletes.ts'
import { hasFormat1Ttl } from '../old-ttl/reading.ts'
import { expiryTimesByIncarnation, hasFixedTtl, visibleKeyType } from '../read/reading.ts'
import { writeExpiryRecord } from './item-writes.ts'
import type { Command } from './transaction.ts'

/**
 * Returns the key's deadline, and the earlier deadlines of its other live incarnations, by id.
 * Concurrent strings are alternatives, not parts of one value, so each keeps its own.
 */
export function findEarlyIncarnations(
  view: MapView,
  key: string,
  wallMs: number,
): { deadline: number; early: Map<string, number> } {
  const type = visibleKeyType(view, key, wallMs)
  const hasParts = type !== undefined && type !== 'string'
  const early = hasParts ? expiryTimesByIncarnation(view, key, wallMs) : new Map<string, number>()
  let [latestId, deadline] = ['', 0]
  for (const [id, own] of early) if (own > deadline) [latestId, deadline] = [id, own]
  for (const [id, own] of early) if (own === deadline) early.delete(id)
  if (early.size === 0) return { deadline, early }
  const strings = view.condensedSiblings(key)
  if (hasFixedTtl(view, key, wallMs) || hasFormat1Ttl(view, key) || strings.some(isDeleteMarker))
    early.clear()
  const writtenAt = lastWrittenAt(view, key, latestId)
  for (const [id, own] of early) {
    // By a faster clock this incarnation has already expired, and the latest one is its successor.
    const isOver = own <= writtenAt
    // An item of data format 1 that has an expiry of its own ignores the record.
    const isExtended = latestDeadline(view.siblings(expiryRecordSubkey(key, id))) >= deadline
    if (isOver || isExtended) early.delete(id)
  }
  return { deadline, early }
}

/** Whether the write that began a live incarnation has not arrived. It may have replaced the others. */
export function lacksFirstWrite(view: MapView, key: string, wallMs: number): boolean {
  return Array.from(expiryTimesByIncarnation(view, key, wallMs).keys(), keyIncarnationIdToDot).some(
    ({ actor, counter }) => counter > 0 && !view.committed.context.covers(actor, counter),
  )
}

function lastWrittenAt(view: MapView, key: string, id: string): number {
  const strings = view.condensedSiblings(key).filter((item) => keyIncarnationIdOf(item) === id)
  const elements = view.committed.incarnations.get(key, id)?.subkeys
  return Math.max(elements?.lastWrittenAt ?? 0, ...strings.map(({ ms }) => ms))
}

/** The hash of the daemon that began an incarnation. */
export function creatorOf(incarnation: string): string {
  return peerHashOfActor(keyIncarnationIdToDot(incarnation).actor)
}

/** Returns a command that extends those early incarnations that `creator` began before a time by its clock. */
export function makeShareDeadlineCommand(
  keys: readonly string[],
  creator: string,
  createdBefore: number,
): Command<void> {
  let at = 0
  return (txn) => {
    for (; at < keys.length; at++) {
      txn.step.yieldIfFull()
      const key = keys[at]!
      if (lacksFirstWrite(txn, key, txn.wall)) continue
      const { deadline, early } = findEarlyIncarnations(txn, key, txn.wall)
      for (const [incarnation, own] of early) {
        if (own <= txn.committed.gcLedger.frozenUntil || creatorOf(incarnation) !== creator)
          continue
        const { actor, counter } = keyIncarnationIdToDot(incarnation)
        const first = txn.committed.held(actor, counter)
        if ((first?.ms ?? lastWrittenAt(txn, key, incarnation)) >= createdBefore) continue
        txn.budget.requireRoomForExpiryRecord()
        writeExpiryRecord(txn, key, { incarnation, deadline })
      }
    }
  }
}
