/**
 * What the asker does with a key as the answerer sees it.
 *
 * It removes a sibling of its own only if the answerer knows it (`isDead`) and does not hold it, and only in a batch after
 * which it covers every dot of `held`. So the removals of a key and its remaining values are applied together (R5). If an
 * item was left out because of its size, or refused as malformed, the values that it replaces stay.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { isReplaced } from '../data-types/hooks/item-rules.ts'
import type { Change } from '../map/change.ts'
import { winsDotConflict } from '../map/dropped.ts'
import { compareDots, dotText, hashPrefix } from '../map/item.ts'
import type { Dot, Item } from '../map/item.ts'
import type { KeyState } from './key-state.ts'

export type BareVerdict = 'ask' | 'hold' | 'heard' | 'confirmed'

/** What the asker itself knows, which is checked before something is removed. */
export interface KeyStateJudge {
  /** Whether the answerer knows this sibling. If it knows it and does not hold it, the sibling was removed. */
  isDead(dot: Dot): boolean
  /**
   * Whether these may be removed although only a context shows it (R13). `vouched`: whether the answerer itself knows it.
   * `ask`: not because of what the answerer has said so far.
   */
  mayGo(items: readonly Item[], vouched: (item: Item) => boolean): BareVerdict
  /** Whether the answerer is still receiving changes from its other peers. */
  catchingUp: boolean
  /** Whether an item has expired by the answerer's clock. */
  hasExpired(item: Item): boolean
}

export interface Applied {
  itemsAdded: number
  itemsRemoved: number
  /** Skipped because memory is short. The items that they replace stay, too (R5). */
  itemsLeftOut: number
  /** Dots of `held` that are still uncovered, because their items did not arrive. */
  missing: Dot[]
  /** Pairs of items with the same dot: the one that is kept from now on, and the other one (R14). */
  conflicts: { kept: Item; lost: Item }[]
  /** Removals of the key are held back. */
  heldBack: boolean
  /** The peer must be asked about removals of the key. */
  toAsk: boolean
  /** Items that stay until they have expired by this replica's own clock. */
  leftToExpire: Item[]
}

/** Applies what the answerer says about one key to `change`. */
export function applyKeyState(change: Change, state: KeyState, judge: KeyStateJudge): Applied {
  const applied: Applied = {
    itemsAdded: 0,
    itemsRemoved: 0,
    itemsLeftOut: 0,
    missing: [],
    conflicts: [],
    heldBack: false,
    toAsk: false,
    leftToExpire: [],
  }
  for (const item of state.items) applyItem(change, item, state, applied)
  applied.missing = state.held.filter((dot) => !change.covers(dot.actor, dot.counter))
  if (applied.missing.length > 0 || state.key === '') return applied
  const siblings = change.siblings(state.key)
  const others = without(siblings, state.held)
  const gone = others.filter((own) => judge.isDead(own) && !change.replica.kept.has(own))
  if (gone.length === 0) return applied
  const shown = siblings.filter((item) => !others.includes(item))
  removeGone(change, gone, { state, shown, judge, applied })
  return applied
}

/** The items whose dots are not among `dots`. */
function without(items: readonly Item[], dots: readonly Dot[]): Item[] {
  const [only] = dots
  // Nearly always there is one, and a new replica asks about every key.
  if (dots.length === 1) return items.filter((item) => compareDots(item, only!) !== 0)
  const texts = new Set(dots.map(dotText))
  return items.filter((item) => !texts.has(dotText(item)))
}

interface KeyComparison {
  state: KeyState
  /** Items that both hold now. */
  shown: readonly Item[]
  judge: KeyStateJudge
  applied: Applied
}

/**
 * If the answerer's removal log has the delete that removed an item, that is certain. If the answerer shows a later value,
 * that has replaced the item, as far as anybody can see: perhaps through others that are gone everywhere. For all other
 * items there is only the answerer's context.
 *
 * But not if they have expired there: then the answerer has purged them, and a purge is no delete. It means nothing for a
 * replica whose clock is earlier. If it counted as a removal, a replica with a slow clock would see very many removals
 * without proof (R13), and clocks that run ahead together would delete expiring items everywhere (R12). So each replica
 * removes them by its own clock.
 */
function removeGone(change: Change, gone: readonly Item[], comparison: KeyComparison): void {
  const { state, shown, judge, applied } = comparison
  const mutations = new Map(state.logged.map((one) => [dotText(one.removed), one.mutation]))
  for (const mutation of mutations.values()) change.noteDelete(mutation, state.key)
  const bare: Item[] = []
  for (const own of gone) {
    const mutation = mutations.get(dotText(own))
    if (mutation === undefined && !isReplaced(own, shown)) {
      const left = judge.hasExpired(own) ? applied.leftToExpire : bare
      left.push(own)
      continue
    }
    applied.itemsRemoved++
    if (mutation === undefined) dropOnHearsay(change, own)
    else {
      change.remove(own)
      change.logRemoval(mutation, own)
    }
  }
  if (bare.length === 0) return
  // The answerer shows an item that is removed here. It does not know of that yet, and may not know the replacement of
  // these either (R5).
  const empties = state.held.length > 0 && change.siblings(state.key).length === bare.length
  applied.toAsk = empties && judge.catchingUp
  if (applied.toAsk) return
  const own = new Set(state.removed.map(dotText))
  for (const dot of state.hearsay) own.delete(dotText(dot))
  const verdict = judge.mayGo(bare, (item) => own.has(dotText(item)))
  applied.heldBack = verdict === 'hold'
  applied.toAsk = verdict === 'ask'
  if (verdict === 'hold' || verdict === 'ask') return
  applied.itemsRemoved += bare.length
  for (const item of bare) {
    if (verdict === 'heard') dropOnHearsay(change, item)
    else change.drop(item)
  }
}

/** Removes an item, and records that only the answerer's context shows the removal. */
function dropOnHearsay(change: Change, item: Item): void {
  change.drop(item)
  change.addHearsay(item.actor, [item.counter, item.counter])
}

function applyItem(change: Change, item: Item, { held }: KeyState, applied: Applied): void {
  if (!change.covers(item.actor, item.counter)) {
    const replaced = (): Item[] => without(change.siblings(item.key), held)
    if (!change.admits(item, replaced)) {
      applied.itemsLeftOut++
      return
    }
    change.add(item)
    applied.itemsAdded++
    return
  }
  // Of two contents of one dot, every replica keeps the same. What is dead here stays dead, unless it was another content.
  const own = change.held(item.actor, item.counter)
  if (own === undefined) return resolveDroppedConflict(change, item, applied)
  if (hashPrefix(own) >= hashPrefix(item) || change.isBeyondCeiling(item)) return
  change.replace(own, item)
  applied.conflicts.push({ kept: item, lost: own })
  applied.itemsAdded++
}

/** A dot that is dead here arrives with another content than the removed one. One of the two is held from now on (R14). */
function resolveDroppedConflict(change: Change, item: Item, applied: Applied): void {
  const dropped = change.replica.dropped.withOtherContent(item, hashPrefix(item))
  if (dropped === undefined || change.isBeyondCeiling(item)) return
  const [kept, lost] = winsDotConflict(dropped, hashPrefix(item))
    ? [dropped, item]
    : [item, dropped]
  change.readmit(kept)
  applied.conflicts.push({ kept, lost })
  applied.itemsAdded++
}
