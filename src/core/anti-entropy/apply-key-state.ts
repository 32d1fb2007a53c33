/**
 * Merges the responder's state of one key into the initiator's replica.
 *
 * A local sibling is removed only if both conditions hold:
 * - The responder has seen the sibling, and no longer stores it.
 * - This replica has seen every value that the responder stores for the key.
 *
 * The second condition keeps an old value until its replacement has arrived
 * (R5 atomic-replacement). The replacement may be missing because it did not fit into the message,
 * or was malformed.
 *
 * A state with `shares` says nothing about the other items of its key (K24 share-state).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { createSupersededTest, soleCountingPeerOf } from '../data-types/hooks/item-rules.ts'
import type { Change } from '../map/change.ts'
import { removedItemWinsDotConflict } from '../map/recently-removed-cache.ts'
import { compareDots, dotToLookupKey, hashPrefix, KIND_REGISTER } from '../items/item.ts'
import type { Dot, Item } from '../items/item.ts'
import { findItemsByDots } from '../map/delta.ts'
import type { UnfinishedPull } from '../map/unfinished-pulls.ts'
import type { KeyState } from './key-state.ts'

/**
 * What to do with items that the responder has seen but no longer stores:
 * - `ask`: keep them until the responder has been queried about their key.
 * - `hold`: keep them, because the mass-deletion guard blocks the removal.
 * - `heard`: remove them, and record that only a peer's report supports the removal.
 * - `confirmed`: remove them.
 */
export type MassDeletionVerdict = 'ask' | 'hold' | 'heard' | 'confirmed'

/** The checks that the initiator makes before it removes a sibling. */
export interface RemovalChecks {
  /**
   * Whether the responder has removed this item, as opposed to never having seen it. Called only
   * for local items that the responder does not store.
   */
  isDead(item: Item, state: KeyState): boolean
  /**
   * Whether the responder's context is known to be corrupt, so that it removes nothing. Its items then
   * wait if they would stand beside a value that they may have replaced (R15 far-range).
   */
  isPeerCorrupt?: boolean
  /**
   * Decides whether to remove `items`, which the responder reports as removed without naming a
   * delete or a newer value. A faulty responder may simply have lost them (R13 removal-guard).
   * `isFirstHand` is false if the responder itself knows of the removal only from a peer's report.
   */
  checkMassDeletionGuard(
    items: readonly Item[],
    isFirstHand: (item: Item) => boolean,
  ): MassDeletionVerdict
  /** Whether the responder may still lack the replacements of dots that it takes for dead. */
  isPeerCatchingUp: boolean
  /** Whether the responder may have purged an item as expired. */
  mayHavePurged(item: Item): boolean
  /** The pulls that record the message with the key. */
  pulls?: readonly UnfinishedPull[]
}

export interface KeyMergeResult {
  itemsAdded: number
  itemsRemoved: number
  /**
   * Items skipped for lack of memory. The items that they supersede stay (R5 atomic-replacement).
   */
  itemsSkipped: number
  /** Items whose dots were taken as dead, because what replaced them has been here. */
  itemsReplaced: number
  /** Dots that the responder stores for the key, but whose items did not arrive. */
  missingDots: Dot[]
  /**
   * Dot conflicts: two different items with the same dot, as winner and loser (R14 dot-conflict).
   * A loser that was removed before a restart is gone.
   */
  conflicts: { kept: Item; lost: Item | undefined }[]
  /** Whether the mass-deletion guard blocked the removal of any value (R13 removal-guard). */
  hasHeldBackRemovals: boolean
  /** Whether removals of this key were postponed until the peer has been queried about the key. */
  needsPeerQuery: boolean
  /**
   * Local items that the responder no longer stores, and may have purged as expired. This
   * replica keeps them until they expire by the local clock.
   */
  expiredAtPeer: Item[]
}

/** Applies the responder's state of one key to `change`. */
export function applyKeyState(
  change: Change,
  state: KeyState,
  checks: RemovalChecks,
): KeyMergeResult {
  const result: KeyMergeResult = {
    itemsAdded: 0,
    itemsRemoved: 0,
    itemsSkipped: 0,
    itemsReplaced: 0,
    missingDots: [],
    conflicts: [],
    hasHeldBackRemovals: false,
    needsPeerQuery: false,
    expiredAtPeer: [],
  }
  // Most keys do not need this list.
  let unheld: Item[] | undefined
  const findReplaced = (): Item[] => (unheld ??= findUnheldSiblings(change, state))
  const mustWait =
    (checks.isPeerCorrupt === true && findReplaced().length > 0) ||
    (state.held.length > 1 && skipSiblingsUnlessAllFit(change, state, findReplaced, result))
  for (const item of mustWait ? [] : state.items) {
    const isUnseen = !change.covers(item.actor, item.counter)
    if (isUnseen && change.takeIfReplaced(item, checks.pulls)) result.itemsReplaced++
    else applyItem(change, item, findReplaced, result)
  }
  result.missingDots = state.held.filter((dot) => !change.covers(dot.actor, dot.counter))
  if (state.shares !== undefined || (result.missingDots.length > 0 && state.held.length > 1))
    for (const pull of checks.pulls ?? []) for (const dot of state.held) pull.exclude(dot)
  if (result.missingDots.length > 0 || state.key === '') return result
  const removedAtPeer = findUnheldSiblings(change, state).filter(
    (own) => checks.isDead(own, state) && !change.replica.kept.has(own),
  )
  if (removedAtPeer.length === 0) return result
  const commonSiblings = findItemsByDots(change, state.held).filter(({ key }) => key === state.key)
  removeMissingSiblings(change, removedAtPeer, { state, commonSiblings, checks, result })
  return result
}

/**
 * A full replica takes concurrent values together, or none. With only some, it could not tell which older values they have
 * replaced, be those here already or still to arrive. Returns whether it has skipped them.
 */
function skipSiblingsUnlessAllFit(
  change: Change,
  { held, items }: KeyState,
  findReplaced: () => Item[],
  result: KeyMergeResult,
): boolean {
  const { memory } = change.replica
  const isUnseen = ({ actor, counter }: Dot): boolean => !change.covers(actor, counter)
  const unseen = items.filter(isUnseen)
  if (unseen.length === 0 || unseen.some(({ kind }) => kind !== KIND_REGISTER)) return false
  const sent = new Set(unseen.map(dotToLookupKey))
  const omitted = held.filter(
    (dot) => memory.skipped.has(dot) && isUnseen(dot) && !sent.has(dotToLookupKey(dot)),
  )
  if (unseen.length === 1 && omitted.length === 0) return false
  if (memory.admitOrSkipSiblings(change, unseen, findReplaced(), omitted)) return false
  result.itemsSkipped += unseen.length
  return true
}

/** The local siblings that a state covers, but does not list. */
function findUnheldSiblings(change: Change, { key, held, shares }: KeyState): Item[] {
  if (shares === undefined) return excludeDots(change.siblings(key), held)
  // An item that this commit adds is left to a later state: a search of those would be quadratic.
  const summary = change.replica.counters.get(key)
  const stored = summary
    ? [...shares].flatMap((peer) => summary.itemsOf(peer))
    : change.replica.siblings(key)
  const isCovered = (item: Item): boolean => shares.has(soleCountingPeerOf(item) ?? '')
  return excludeDots(stored, held).filter((item) => !change.removed.has(item) && isCovered(item))
}

/** The items whose dots are not among `dots`. */
function excludeDots(items: readonly Item[], dots: readonly Dot[]): Item[] {
  const [only] = dots
  // Fast path: a key nearly always has one dot, and an initial sync runs this for every key.
  if (dots.length === 1) return items.filter((item) => compareDots(item, only!) !== 0)
  const excluded = new Set(dots.map(dotToLookupKey))
  return items.filter((item) => !excluded.has(dotToLookupKey(item)))
}

interface KeyComparison {
  state: KeyState
  /** The siblings that both replicas store now. */
  commonSiblings: readonly Item[]
  checks: RemovalChecks
  result: KeyMergeResult
}

/**
 * Removes the local siblings that the responder no longer stores. There are three cases:
 * - The responder names the delete, or stores a value that supersedes the sibling, directly or
 *   transitively. The sibling is removed at once.
 * - The responder may have purged the sibling as expired. It stays, because each replica purges by
 *   its own clock. Peers with fast clocks must not delete items everywhere (R12 deferred-purge), and
 *   ordinary expiry must not look like a mass deletion.
 * - Nothing explains the removal. The mass-deletion guard decides (R13 removal-guard).
 */
function removeMissingSiblings(
  change: Change,
  removedAtPeer: readonly Item[],
  comparison: KeyComparison,
): void {
  const { state, commonSiblings, checks, result } = comparison
  const mutations = new Map(state.logged.map((one) => [dotToLookupKey(one.removed), one.mutation]))
  for (const mutation of mutations.values()) change.recordPeerDelete(mutation, state.key)
  const inferred: Item[] = []
  const isSuperseded = createSupersededTest(commonSiblings)
  for (const own of removedAtPeer) {
    const mutation = mutations.get(dotToLookupKey(own))
    if (mutation === undefined && !isSuperseded(own)) {
      const left = checks.mayHavePurged(own) ? result.expiredAtPeer : inferred
      left.push(own)
      continue
    }
    result.itemsRemoved++
    if (mutation === undefined) dropItemOnPeerReport(change, own)
    else {
      change.remove(own)
      change.logRemoval(mutation, own)
      // A full replica may not get the dot of the delete. Once its log has dropped the entry, all
      // that it has is this report.
      if (change.replica.memory.isSkippingItems && !change.covers(mutation.actor, mutation.counter))
        change.secondHandRemovals.addRange(own.actor, own.counter, own.counter)
    }
  }
  if (inferred.length === 0) return
  // If this replica has removed all of the responder's values, removing its own too empties the
  // key. A responder that is still catching up may simply lack the newest value. So keep the local
  // values, and query the responder again later (R5 atomic-replacement).
  const wouldEmptyKey =
    state.held.length > 0 && change.siblings(state.key).length === inferred.length
  result.needsPeerQuery = wouldEmptyKey && checks.isPeerCatchingUp
  if (result.needsPeerQuery) return
  const own = new Set(state.removed.map(dotToLookupKey))
  for (const dot of state.hearsay) own.delete(dotToLookupKey(dot))
  const verdict = checks.checkMassDeletionGuard(inferred, (item) => own.has(dotToLookupKey(item)))
  result.hasHeldBackRemovals = verdict === 'hold'
  result.needsPeerQuery = verdict === 'ask'
  if (verdict === 'hold' || verdict === 'ask') return
  result.itemsRemoved += inferred.length
  for (const item of inferred) {
    if (verdict === 'heard') dropItemOnPeerReport(change, item)
    else change.removeAndCacheItem(item)
  }
}

/** Removes an item, and records that its removal is known only from a peer's report. */
function dropItemOnPeerReport(change: Change, item: Item): void {
  change.removeAndCacheItem(item)
  change.secondHandRemovals.addRange(item.actor, item.counter, item.counter)
}

function applyItem(
  change: Change,
  item: Item,
  findReplaced: () => Item[],
  result: KeyMergeResult,
): void {
  if (!change.covers(item.actor, item.counter)) {
    if (!change.hasMemoryForItem(item, findReplaced)) {
      result.itemsSkipped++
      return
    }
    change.add(item)
    result.itemsAdded++
    return
  }
  // The dot is already known. If it was issued twice, for different items, every replica keeps the
  // item with the greater hash. Otherwise nothing changes, and a removed item stays removed.
  const own = change.findItemByDot(item.actor, item.counter)
  if (own === undefined) return resolveConflictWithRemovedItem(change, item, result)
  if (hashPrefix(own) >= hashPrefix(item) || change.exceedsHardLimit(item)) return
  change.resolveDotConflict(own, item)
  result.conflicts.push({ kept: item, lost: own })
  result.itemsAdded++
}

/**
 * Resolves a dot conflict between `item` and a recently removed item, if there is one. Stores the
 * winner, even if that brings the removed item back (R14 dot-conflict).
 */
function resolveConflictWithRemovedItem(change: Change, item: Item, result: KeyMergeResult): void {
  const { dropped } = change.replica
  if (!dropped.hasConflict(item, hashPrefix(item)) || change.exceedsHardLimit(item)) return
  const removedItem = dropped.findConflictingItem(item, hashPrefix(item))
  const [kept, lost] =
    removedItem !== undefined && removedItemWinsDotConflict(removedItem, hashPrefix(item))
      ? [removedItem, item]
      : [item, removedItem]
  change.insertDotConflictWinner(kept)
  result.conflicts.push({ kept, lost })
  result.itemsAdded++
}
