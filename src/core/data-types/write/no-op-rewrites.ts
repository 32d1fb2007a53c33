/**
 * Detects no-op rewrites: values that compaction or a TTL change rewrote under a new dot, without a
 * visible change. Watchers are not notified of them. A rewritten item keeps its contents and the
 * wall-clock part of its timestamp.
 */
import { toBinaryString } from '../../dots/bytes.ts'
import type { Item } from '../../items/item.ts'
import { isNonStringItem, isExpiryRecordSubkey } from '../keys/subkeys.ts'
import { counterFloatPart } from '../counter/shards.ts'
import { hasVisibleValue, isTombstone, mergeSiblings } from '../read/reading.ts'
import type { MergedValue } from '../read/reading.ts'

/** The subset of `Change` that this module needs. */
interface ChangeView {
  readonly subkeys: { readonly hasNonStringItems: boolean }
  readonly wall: number
  readonly replica: Pick<ChangeView, 'condensedSiblings'>
  readonly added: ReadonlySet<Item>
  readonly removed: ReadonlySet<Item>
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
    if (isEachIncarnationEqual(before, after, wall)) rewritten.add(key)
  }
  return rewritten
}

/**
 * Whether each key incarnation (one lifetime of a key) keeps its value. `mergeSiblings` ignores an
 * incarnation's TTL, so an expired value and an equal value in a new incarnation would otherwise
 * look like a no-op rewrite. A tombstone has no value, and applies to every incarnation.
 */
function isEachIncarnationEqual(
  before: readonly Item[],
  after: readonly Item[],
  wall: number,
): boolean {
  const idOf = (one: Item): string | undefined => (isTombstone(one) ? undefined : one.incarnation)
  const [old, now] = [Map.groupBy(before, idOf), Map.groupBy(after, idOf)]
  const ids = [...new Set([...old.keys(), ...now.keys()])].filter((id) => id !== undefined)
  const valueOf = (groups: typeof old, id: string): MergedValue | undefined =>
    mergeSiblings([...(groups.get(id) ?? []), ...(groups.get(undefined) ?? [])], wall)
  return (
    ids.length <= 1 || ids.every((id) => areMergedValuesEqual(valueOf(old, id), valueOf(now, id)))
  )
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
