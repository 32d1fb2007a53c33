/** The simulated disk as a store, so that the contract suite can check its promises. */
import {
  storeClosedError,
  commitFailedError,
  storeFailedError,
  storeLockedError,
} from '../../src/store/level-errors.ts'
import type { HearsayError } from '../../src/errors.ts'
import type { KeyRange, Store, StoreBatch, StoreRecord } from '../../src/store/store.ts'
import type { SimDisk } from './sim-disk.ts'

const NAME = 'simulated'
const LOAD_SLICE_RECORDS_MAX = 1024
/** A slice ends with the record that exceeds this, so it may be longer by one record. */
const LOAD_SLICE_BYTES_MAX = 256 * 1024

const held = new WeakSet<SimDisk>()

export function openSimDisk(disk: SimDisk): Store {
  if (held.has(disk)) throw storeLockedError(NAME, 'another store of this process')
  held.add(disk)
  return new SimDiskStore(disk)
}

class SimDiskStore implements Store {
  readonly #disk: SimDisk
  #tail: Promise<void> = Promise.resolve()
  #failure: HearsayError | undefined
  #closing: Promise<void> | undefined

  constructor(disk: SimDisk) {
    this.#disk = disk
  }

  async *load(_damaged?: unknown, { from, before }: KeyRange = {}): AsyncIterable<StoreRecord[]> {
    this.#refuseClosed()
    const isInRange = ({ key }: StoreRecord): boolean =>
      (from === undefined || Buffer.compare(key, from) >= 0) &&
      (before === undefined || Buffer.compare(key, before) < 0)
    for (const slice of slicesOf(this.#disk.records().filter(isInRange))) {
      this.#refuseClosed()
      yield slice
    }
  }

  async *inspect(): AsyncIterable<number> {
    for await (const slice of this.load()) yield slice.length
  }

  async releaseMemory(): Promise<void> {
    this.#refuseClosed()
  }

  commit(batch: StoreBatch, { sync }: { sync: boolean }): Promise<void> {
    if (this.#closing !== undefined) return Promise.reject(storeClosedError(NAME))
    const copy = copyOf(batch)
    const turn = this.#tail.then(() => this.#write(copy, sync))
    this.#tail = turn.catch(() => undefined)
    return turn
  }

  #write(batch: StoreBatch, sync: boolean): void {
    if (this.#failure !== undefined) throw storeFailedError(NAME, this.#failure)
    if (this.#disk.full) {
      this.#failure = commitFailedError(NAME, new Error('no space left'))
      throw this.#failure
    }
    this.#disk.write(batch)
    if (sync) this.#disk.sync()
  }

  sizeBytes(): Promise<number> {
    return Promise.resolve(0)
  }

  close(): Promise<void> {
    this.#closing ??= this.#tail.then(() => {
      held.delete(this.#disk)
    })
    return this.#closing
  }

  #refuseClosed(): void {
    if (this.#closing !== undefined) throw storeClosedError(NAME)
  }
}

/** Records in slices of the size that the port promises. */
function* slicesOf(records: Iterable<StoreRecord>): Generator<StoreRecord[]> {
  let slice: StoreRecord[] = []
  let bytes = 0
  for (const record of records) {
    slice.push(record)
    bytes += record.key.length + record.value.length
    if (slice.length < LOAD_SLICE_RECORDS_MAX && bytes <= LOAD_SLICE_BYTES_MAX) continue
    yield slice
    slice = []
    bytes = 0
  }
  if (slice.length > 0) yield slice
}

/** The caller may change the bytes of a batch when `commit` has returned. */
function copyOf({ puts, deletes }: StoreBatch): StoreBatch {
  // The constructor copies the bytes; `slice` of a Buffer would share them.
  return {
    puts: puts.map(({ key, value }) => ({
      key: new Uint8Array(key),
      value: new Uint8Array(value),
    })),
    deletes: deletes.map((key) => new Uint8Array(key)),
  }
}
