/**
 * Detects no-op rewrites: values that compaction or a TTL change rewrote under a new dot, without a
 * visible change. Watchers are not notified of them. A rewritten item keeps its contents and the
 * wall-clock part of its timestamp.
 */
import { toBinaryString } from '../../dots/bytes.ts'
import type { Item } from '../../items/item.ts'
import { isNonStringItem, isExpiryRecordSubkey } from '../keys/subkeys.ts'
import { keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'
import { counterFloatPart } from '../counter/shards.ts'
import { hasVisibleValue, isTombstone, mergeSiblings } from '../read/reading.ts'
import type { MergedValue } from '../read/reading.ts'

/** The subset of `Change` that this module needs. */
interface ChangeView {
  readonly subkeys: { readonly hasNonStringItems: boolean }
  readonly wall: number
  readonly replica: Pick<ChangeView, 'siblings' | 'condensedSiblings'>
  readonly added: ReadonlySet<Item>
  readonly removed: ReadonlySet<Item>
  siblings(key: string): readonly Item[]
  condensedSiblings(key: string): readonly Item[]
  findOverwritingItem(removed: Item): Item | undefined
}

export function findKeysRewrittenWithSameValue(change: ChangeView): ReadonlySet<string> {
  const rewritten = new Set<string>()
  if (!change.subkeys.hasNonStringItems || change.removed.size === 0) return rewritten
  const [replaced, { wall }] = [new Map<string, Item>(), change]
  for (const item of change.removed)
    if (isNonStringItem(item) && !isExpiryRecordSubkey(item.key)) replaced.set(item.key, item)
  for (const { key } of change.added) {
    const removed = replaced.get(key)
    if (removed === undefined) continue
    replaced.delete(key)
    const successor = change.findOverwritingItem(removed)
    const before = successor ? [removed] : change.replica.condensedSiblings(key)
    const after = successor ? [successor] : change.condensedSiblings(key)
    if (hasVisibleValue(before, wall) !== hasVisibleValue(after, wall)) continue
    if (!areMergedValuesEqual(mergeSiblings(before, wall), mergeSiblings(after, wall))) continue
    const isSame =
      isSingleKeyIncarnation([...before, ...after]) ||
      contentsOf(change.replica.siblings(key)) === contentsOf(change.siblings(key))
    if (isSame) rewritten.add(key)
  }
  return rewritten
}

/**
 * Whether all values belong to the same key incarnation (one lifetime of a key). `mergeSiblings`
 * ignores an incarnation's TTL, so an expired value and an equal value in a new incarnation would
 * look like a no-op rewrite. A tombstone has no value.
 */
function isSingleKeyIncarnation(items: readonly Item[]): boolean {
  const withIncarnation = items.filter((one) => one.incarnation !== undefined && !isTombstone(one))
  return new Set(withIncarnation.map(keyIncarnationIdOf)).size <= 1
}

/** Equal for two sets of siblings that differ only in the dots and expiries of their tombstones. */
function contentsOf(items: readonly Item[]): string {
  const nameOf = (one: Item): unknown[] =>
    isTombstone(one) ? [one.incarnation, toBinaryString(one.value())] : [one.actor, one.counter]
  return String(items.map((one) => JSON.stringify(nameOf(one))).sort())
}

function areMergedValuesEqual(a: MergedValue | undefined, b: MergedValue | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  if (a.number !== b.number || a.registers.length !== b.registers.length) return false
  // ZADD GT stores a score as text such as `>5`. That is not numeric, so `number` stays undefined
  // after a ZINCRBY. Compare the sums of the float increments to detect such a change.
  if (counterFloatPart(a.counts) !== counterFloatPart(b.counts)) return false
  return a.registers.every((one, index) => hasSameTimestampAndValue(one, b.registers[index]!))
}

function hasSameTimestampAndValue(a: Item, b: Item): boolean {
  return a.ms === b.ms && toBinaryString(a.value()) === toBinaryString(b.value())
}
