/**
 * The disk of a simulated node. Batches are atomic and ordered, and a crash removes any number of the latest ones that were
 * not synced: the weakest form of the promises in `src/store/store.ts`. It can also do what no store promises to survive:
 * lose or change records, be replaced by an older copy, lose everything.
 */
import { toBinaryString, fromBinaryString } from '../../src/core/dots/bytes.ts'
import { isChangeLogRecord } from '../../src/core/map/change-log/change-log.ts'
import type { RawBatch, RawRecord } from '../../src/core/map/records/raw-batch.ts'
import type { Seeded } from './seeded.ts'

/** What a disk had at some moment. */
export type DiskImage = ReadonlyMap<string, Uint8Array>

export class SimDisk {
  #records = new Map<string, Uint8Array>()
  /** Batches that a crash may remove, the oldest first. */
  #unsynced: RawBatch[] = []
  /** Batches that no crash removes. */
  durable = 0
  /** The disk is full: commits fail. */
  full = false

  /** All batches, numbered from 1. */
  get batches(): number {
    return this.durable + this.#unsynced.length
  }

  write(batch: RawBatch): void {
    this.#unsynced.push(batch)
  }

  sync(): void {
    for (const batch of this.#unsynced) this.#take(batch)
    this.durable = this.batches
    this.#unsynced = []
  }

  /** Loses all batches after number `kept`. */
  crash(kept: number): void {
    this.#unsynced = this.#unsynced.slice(0, kept - this.durable)
    this.sync()
  }

  /** In ascending order of keys. Includes unsynced data, because a process can read what it wrote. */
  records(): RawRecord[] {
    return Array.from(this.image(), ([key, value]) => ({ key, value }))
      .sort((a, b) => (a.key < b.key ? -1 : 1))
      .map(({ key, value }) => ({ key: fromBinaryString(key), value }))
  }

  image(): DiskImage {
    if (this.#unsynced.length === 0) return new Map(this.#records)
    const copy = new SimDisk()
    copy.#records = new Map(this.#records)
    for (const batch of this.#unsynced) copy.#take(batch)
    return copy.#records
  }

  // Damage; only while no process uses the disk.

  /** Restores a copy, an older one or that of another disk. Counts as a batch. */
  restore(image: DiskImage): void {
    this.#records = new Map(image)
    this.#unsynced = []
    this.durable++
  }

  /** Loses one record, or flips one bit of it, and says which. Undefined if there is none. */
  damage(random: Seeded, how: 'lose' | 'flip', prefix?: number): string | undefined {
    const keys = [...this.#records.keys()]
      .filter((key) => prefix === undefined || key.charCodeAt(0) === prefix)
      .sort()
    if (keys.length === 0) return undefined
    const key = random.pick(keys)
    const value = this.#records.get(key)!.slice()
    // The core has no checksum of its logs and watermarks. It relies on that of the store, which drops the record.
    const isDropped = value.length === 0 || isChangeLogRecord({ key: fromBinaryString(key), value })
    if (how === 'lose' || isDropped) this.#records.delete(key)
    else {
      value[random.int(0, value.length - 1)]! ^= 1 << random.int(0, 7)
      this.#records.set(key, value)
    }
    return key
  }

  #take({ puts, deletes }: RawBatch): void {
    for (const key of deletes) this.#records.delete(toBinaryString(key))
    for (const { key, value } of puts) this.#records.set(toBinaryString(key), value)
  }
}
