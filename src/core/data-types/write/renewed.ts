/**
 * Detects no-op rewrites: values that compaction or a TTL change rewrote under a new dot, without a
 * visible change. Watchers are not notified of them. A rewritten item keeps its contents and the
 * wall-clock part of its timestamp.
 */
import { toBinary } from '../../dots/bytes.ts'
import type { Item } from '../../map/item.ts'
import { isNonStringItem, isExpiryRecordName } from '../keys/subkeys.ts'
import { generationOf } from '../../expiry/generation.ts'
import { counterFloatPart } from '../counter/shards.ts'
import { hasValue, mergeSiblings } from '../read/reading.ts'
import type { MergedValue } from '../read/reading.ts'

/** The subset of `Change` that this module needs. */
interface Changing {
  readonly subkeys: { readonly hasKinds: boolean }
  readonly wall: number
  readonly replica: Pick<Changing, 'siblings'>
  readonly added: ReadonlySet<Item>
  readonly removed: ReadonlySet<Item>
  siblings(key: string): readonly Item[]
}

export function findKeysRewrittenWithSameValue(change: Changing): ReadonlySet<string> {
  const renewed = new Set<string>()
  if (!change.subkeys.hasKinds || change.removed.size === 0) return renewed
  const replaced = new Set<string>()
  for (const item of change.removed)
    if (isNonStringItem(item) && !isExpiryRecordName(item.key)) replaced.add(item.key)
  for (const { key } of change.added) {
    if (!replaced.delete(key)) continue
    const [before, after] = [change.replica.siblings(key), change.siblings(key)]
    if (hasValue(before, change.wall) !== hasValue(after, change.wall)) continue
    const isAlike = haveSameValue(
      mergeSiblings(before, change.wall),
      mergeSiblings(after, change.wall),
    )
    if (isAlike && isOfOneGeneration([...before, ...after])) renewed.add(key)
  }
  return renewed
}

/**
 * Whether all items belong to the same key generation (one lifetime of a key). Generations expire
 * separately, so comparing values across generations could mistake an expired value for a visible
 * one.
 */
function isOfOneGeneration(items: readonly Item[]): boolean {
  const named = items.filter(({ generation }) => generation !== undefined)
  return new Set(named.map(generationOf)).size <= 1
}

function haveSameValue(a: MergedValue | undefined, b: MergedValue | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  if (a.number !== b.number || a.registers.length !== b.registers.length) return false
  // `number` misses increments of a sorted set score, so compare the float increments too.
  if (counterFloatPart(a.counts) !== counterFloatPart(b.counts)) return false
  return a.registers.every((one, index) => isSameRegister(one, b.registers[index]!))
}

function isSameRegister(a: Item, b: Item): boolean {
  return a.ms === b.ms && toBinary(a.value()) === toBinary(b.value())
}
