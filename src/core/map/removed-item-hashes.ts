/**
 * What the store keeps of `recently-removed-cache.ts`: the dots and hashes of the latest items. So
 * a dot conflict is also detected after a restart (R14 dot-conflict). No removed value is stored.
 *
 * Each commit that caches items appends one record, and deletes those that it has outdated.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { evictOldest } from '../base/evict-oldest.ts'
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import { ACTOR_BYTES } from '../dots/dot.ts'
import { decodeAuxiliaryRecord, encodeAuxiliaryRecord } from './change-log/change-log.ts'
import { dotToKeyIncarnationId as encodeDot, HASH_PREFIX_BYTES, hashPrefix } from '../items/item.ts'
import type { Dot, Hash, Item } from '../items/item.ts'
import type { RawBatch, RawRecord } from './records/raw-batch.ts'

/** The record numbers, between those of the unfinished pulls and that of the watermarks. */
const FIRST_RECORD_NUMBER = 2 ** 32 - 2 ** 29
const RECORD_NUMBERS = 2 ** 28
/** So many take 44 kB in the store, and about 130 kB of memory after a restart. */
const ENTRIES_MAX = 1024
const DOT_BYTES = ACTOR_BYTES + 8
const ENTRY_BYTES = DOT_BYTES + HASH_PREFIX_BYTES
/** In place of a hash, it cancels the earlier entries of its dot. */
const CANCELLED = '\0'.repeat(HASH_PREFIX_BYTES)
const NO_BYTES = new Uint8Array(0)

interface StoredRecord {
  number: number
  entries: number
}

export class RemovedItemHashes {
  /** The hashes that earlier runs have stored, by encoded dot. */
  readonly #loaded = new Map<string, string>()
  /** The oldest comes first. */
  #records: readonly StoredRecord[] = []
  /** The records once the commit in progress is applied. */
  #pendingRecords = this.#records

  /** Whether an earlier run has removed another item with this dot. */
  differsFrom(dot: Dot, otherHashPrefix: string): boolean {
    if (this.#loaded.size === 0) return false
    return (this.#loaded.get(encodeDot(dot)) ?? otherHashPrefix) !== otherHashPrefix
  }

  delete(dot: Dot): void {
    if (this.#loaded.size > 0) this.#loaded.delete(encodeDot(dot))
  }

  /** @param restored the dots that have an item again, because it has won a conflict */
  addRecordsToBatch(
    { puts, deletes }: RawBatch,
    { removed, restored }: { removed: readonly Item[]; restored: readonly Dot[] },
    hash: Hash,
  ): void {
    this.#pendingRecords = this.#records
    if (removed.length + restored.length === 0) return
    const entries = [
      ...removed.slice(-ENTRIES_MAX).map((item) => encodeDot(item) + hashPrefix(item)),
      ...restored.map((dot) => encodeDot(dot) + CANCELLED),
    ]
    const body = entries.join('')
    const number = recordNumberAfter(this.#records.at(-1)?.number)
    puts.push(encodeAuxiliaryRecord(number, fromBinaryString(checksumOf(body, hash) + body)))
    let [first, count] = [this.#records.length, entries.length]
    while (first > 0 && count < ENTRIES_MAX) count += this.#records[--first]!.entries
    for (const outdated of this.#records.slice(0, first))
      deletes.push(encodeAuxiliaryRecord(outdated.number, NO_BYTES).key)
    this.#pendingRecords = [...this.#records.slice(first), { number, entries: entries.length }]
  }

  /** Only `Change.apply` may call this, after the commit. */
  onCommitted(): void {
    this.#records = this.#pendingRecords
  }

  /** Loads a record from the store. False if it is not one of these. */
  tryLoadRecord(record: RawRecord, hash: Hash): boolean {
    const last = FIRST_RECORD_NUMBER + RECORD_NUMBERS - 1
    const found = decodeAuxiliaryRecord(record, FIRST_RECORD_NUMBER, last)
    if (found === undefined) return false
    const text = toBinaryString(found.bytes)
    const body = text.slice(HASH_PREFIX_BYTES)
    const stored = { number: found.recordNumber, entries: Math.ceil(body.length / ENTRY_BYTES) }
    this.#records = this.#pendingRecords = [...this.#records, stored]
    // A wrong hash would bring a removed item back. The checksum is keyed like the hashes, so it
    // also fails in a store that was rehashed for another cluster.
    if (!text.startsWith(checksumOf(body, hash))) return true
    for (let at = 0; at < body.length; at += ENTRY_BYTES) {
      const dot = body.slice(at, at + DOT_BYTES)
      const itemHash = body.slice(at + DOT_BYTES, at + ENTRY_BYTES)
      this.#loaded.delete(dot)
      if (itemHash !== CANCELLED) this.#loaded.set(dot, itemHash)
      evictOldest(this.#loaded, ENTRIES_MAX)
    }
    return true
  }
}

function checksumOf(body: string, hash: Hash): string {
  return toBinaryString(hash(fromBinaryString(body)).subarray(0, HASH_PREFIX_BYTES))
}

function recordNumberAfter(number = FIRST_RECORD_NUMBER - 1): number {
  return FIRST_RECORD_NUMBER + ((number + 1 - FIRST_RECORD_NUMBER) % RECORD_NUMBERS)
}
