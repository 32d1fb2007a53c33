/**
 * How a write in the making differs from the committed map: in its keys, and in the sizes of its collections. Each change is read
 * once, so a transaction that counts after each of its writes takes linear time.
 */
import {
  visibleKeyType,
  userKeyOf,
  readMergedValue,
  createCommittedView,
} from '../../core/data-types/index.ts'
import type { MapView, WriteTransaction } from '../../core/data-types/index.ts'
import type { PartTag } from '../../api/data-types.ts'
import { RangeIndex } from '../../core/items/range-index.ts'
import { belongsToDatabase } from './databases.ts'

/** Sums the keys or subkeys that are visible only in the transaction (1) or only in the committed map (-1). */
class VisibleCountDelta {
  sum = 0
  readonly #byName = new Map<string, number>()

  recordVisibility(name: string, isVisible: boolean, wasVisible: boolean): void {
    const difference = Number(isVisible) - Number(wasVisible)
    this.sum += difference - (this.#byName.get(name) ?? 0)
    this.#byName.set(name, difference)
  }
}

/** The keys of one database that a write has added or removed. */
export class UncommittedKeys {
  readonly #txn: WriteTransaction
  readonly #database: number
  readonly #differences = new VisibleCountDelta()
  /** Keys that the committed map does not show. */
  readonly #added = new RangeIndex<{ key: string }>({
    compare: (a, b) => (a.key === b.key ? 0 : a.key < b.key ? -1 : 1),
  })
  readonly #isAdded = new Set<string>()
  #mark: number | undefined

  constructor(txn: WriteTransaction, database: number) {
    this.#txn = txn
    this.#database = database
  }

  /** How many more keys are visible. */
  get keyCountDelta(): number {
    this.#applyNewMutations()
    return this.#differences.sum
  }

  /** The added keys in their order. Some may have been deleted again. */
  *addedKeysFrom(startKey: string): Generator<string, undefined> {
    this.#applyNewMutations()
    for (const { key } of this.#added.from((one) => (one.key < startKey ? -1 : 1))) yield key
    return undefined
  }

  #applyNewMutations(): void {
    const txn = this.#txn
    const names =
      this.#mark === undefined
        ? txn.namesChanged()
        : txn.mutations.slice(this.#mark).map(({ name }) => name)
    const before = createCommittedView(txn.committed)
    for (const key of new Set(Array.from(names, userKeyOf))) {
      if (!belongsToDatabase(this.#database, key)) continue
      const wasThere = visibleKeyType(before, key, txn.wall) !== undefined
      this.#differences.recordVisibility(
        key,
        visibleKeyType(txn, key, txn.wall) !== undefined,
        wasThere,
      )
      if (wasThere || this.#isAdded.has(key)) continue
      this.#isAdded.add(key)
      this.#added.insert({ key })
    }
    this.#mark = txn.mutations.length
  }
}

interface ElementCountState {
  differences: VisibleCountDelta
  /** How much of each log is in them. */
  read: Map<readonly string[], number>
}

/** What `elementCountDelta` has counted: by view, then by tag and key. */
const ELEMENT_COUNT_STATES = new WeakMap<MapView, Map<string, ElementCountState>>()

/** How many more elements a collection shows than the committed one, if no TTL hides or shows any. */
export function elementCountDelta(view: MapView, key: string, tag: PartTag, wall: number): number {
  const logs = view.logs(key, tag)
  if (logs.length === 0) return 0
  const all = ELEMENT_COUNT_STATES.get(view) ?? new Map<string, ElementCountState>()
  const parts = all.get(tag + key) ?? { differences: new VisibleCountDelta(), read: new Map() }
  ELEMENT_COUNT_STATES.set(view, all.set(tag + key, parts))
  const before = createCommittedView(view.committed)
  for (const log of logs) {
    for (const name of log.slice(parts.read.get(log))) {
      const shows = (one: MapView): boolean => readMergedValue(one, key, name, wall) !== undefined
      parts.differences.recordVisibility(name, shows(view), shows(before))
    }
    parts.read.set(log, log.length)
  }
  return parts.differences.sum
}
