/** The summaries of a replica's large counters (`summary.ts`), by internal key. */
import type { ActorId } from '../../dots/bytes.ts'
import { KIND_COUNTER } from '../../items/item.ts'
import type { Dot, Item } from '../../items/item.ts'
import { parseSubkey } from '../keys/subkeys.ts'
import { CounterSummary, encodedCounterBytes } from './summary.ts'

/**
 * A counter gets a summary when its encoded items reach this size, which is that of about 20 daemons
 * or 50 starts, and loses it below half of that. A smaller one is not worth the memory.
 */
const SUMMARY_BYTES = 2048
/** The measured memory of an empty summary, and what it takes for each encoded byte of its items. */
const SUMMARY_MEMORY_BYTES = 1500
const MEMORY_PER_ENCODED_BYTE = 2.5

interface StoredItems {
  findSiblings(internalKey: string): readonly Item[]
  held(actor: ActorId, counter: number): Item | undefined
}

export class CounterSummaryIndex {
  summaryBytes = SUMMARY_BYTES
  readonly #stored: StoredItems
  readonly #summaries = new Map<string, CounterSummary>()
  /** The keys that the current commit has changed, and that have or may need a summary. */
  readonly #changedKeys = new Set<string>()
  #encodedBytes = 0

  constructor(stored: StoredItems) {
    this.#stored = stored
  }

  get memoryBytes(): number {
    const ofItems = Math.ceil(this.#encodedBytes * MEMORY_PER_ENCODED_BYTE)
    return this.#summaries.size * SUMMARY_MEMORY_BYTES + ofItems
  }

  get(internalKey: string): CounterSummary | undefined {
    // Even a lookup in an empty Map would hash the string.
    return this.#summaries.size === 0 ? undefined : this.#summaries.get(internalKey)
  }

  /** The internal keys that have a summary. */
  keys(): Iterable<string> {
    return this.#summaries.keys()
  }

  /** Call it after the replica has stored the item. */
  insert(item: Item, hasSiblings: boolean): void {
    const summary = this.get(item.key)
    if (summary !== undefined) {
      summary.insert(item)
      this.#encodedBytes += encodedCounterBytes(item)
    } else if (item.kind !== KIND_COUNTER) return
    else if (!hasSiblings && item.envelopeBytes < this.summaryBytes) return
    this.#changedKeys.add(item.key)
  }

  remove(item: Item): void {
    const summary = this.get(item.key)
    if (summary === undefined) return
    summary.remove(item)
    this.#encodedBytes -= encodedCounterBytes(item)
    this.#changedKeys.add(item.key)
  }

  /** Creates, updates or drops the summaries of the changed keys. Call it at the end of a commit or a load. */
  settle(): void {
    if (this.#changedKeys.size === 0) return
    for (const key of this.#changedKeys) {
      const summary = this.#summaries.get(key) ?? this.#createIfLarge(key)
      if (summary === undefined) continue
      summary.settle()
      if (2 * summary.encodedBytes >= this.summaryBytes) continue
      this.#summaries.delete(key)
      this.#encodedBytes -= summary.encodedBytes
    }
    this.#changedKeys.clear()
  }

  #createIfLarge(key: string): CounterSummary | undefined {
    // The TTL of data format 1 has tombstones whose mere presence matters.
    if (parseSubkey(key)?.tag === 't') return undefined
    const items = this.#stored.findSiblings(key)
    const bytes = items.reduce((sum, item) => sum + encodedCounterBytes(item), 0)
    if (bytes < this.summaryBytes) return undefined
    const findItem = ({ actor, counter }: Dot): Item => this.#stored.held(actor, counter)!
    const summary = new CounterSummary(key, findItem)
    for (const item of items.toReversed()) summary.insert(item)
    this.#summaries.set(key, summary)
    this.#encodedBytes += summary.encodedBytes
    return summary
  }
}
