/**
 * What the stores of all named maps may take together: memory for memtables, file descriptors, and
 * I/O threads (`io-threads.ts`).
 *
 * LevelDB fixes the size of a memtable when a store is opened, and knows no other store. So the
 * budget counts what each store has written, and flushes memtables itself, like RocksDB's write
 * buffer manager: one that has outgrown its map's share, and the largest while all together are
 * near the limit. Above the limit, commits stall until a flush has made room.
 */
import { daemonCaps, NAMED_MEMTABLES_BYTES_MAX } from '../core/memory/memory-shares.ts'
import { HearsayError } from '../errors.ts'
import { lastIoAt, queueIo, queuePriorityIo } from './io-threads.ts'
import type { IoQueue } from './io-threads.ts'
import { LEVEL_OPTIONS } from './level-open.ts'
import { FILES_PER_STORE, FILES_RESERVED, openFilesLimit } from './open-files.ts'

const KiB = 1024

/** Flushing begins at this share of the total, so that commits seldom stall. */
const FLUSH_SHARE = 3 / 4
/** One memtable may take this share of its map's size, between these bounds. */
const MAP_SHARE = 1 / 16
const MEMTABLE_BYTES = { least: 64 * KiB, most: LEVEL_OPTIONS.writeBufferSize }

/** The part of the budget that one open store has. */
export interface StoreResourceShare {
  /** For LevelDB's own flush. */
  readonly writeBufferBytes: number
  readonly io: IoQueue
  /** Runs the write of a batch that takes `bytes` of the memtable. `flush` empties that. */
  commit(write: () => Promise<void>, bytes: number, flush: () => Promise<void>): Promise<void>
  /** See `Store.progressAt`. */
  progressAt(): number
  /** The most that the memtable holds between two flushes. */
  memtableBytesMax(): number
  /** The store is closed. */
  release(): void
}

/** The share of `default`, and of a store outside a daemon: LevelDB's own limits, and no queue. */
export const UNSHARED: StoreResourceShare = {
  writeBufferBytes: MEMTABLE_BYTES.most,
  io: (task) => task(),
  commit: (write) => write(),
  progressAt: () => 0,
  memtableBytesMax: () => MEMTABLE_BYTES.most,
  release: () => undefined,
}

interface Memtable {
  /** Written since the last flush began. */
  bytes: number
  bytesMax(): number
  flush(): Promise<void>
}

export class StoreResourceBudget {
  readonly #bytesMax: number
  readonly #filesMax: number
  readonly #memtables = new Set<Memtable>()
  /** The memtables above their own limit, in the order in which they got there. */
  readonly #outgrown = new Set<Memtable>()
  /** Of all memtables, with the one that is being flushed. */
  #bytes = 0
  /** The flush in progress. One at a time, because LevelDB has one background thread. */
  #flushing: Promise<void> | undefined

  /** @param memoryBytes how much memory the daemon may use */
  constructor(memoryBytes: number, filesMax = openFilesLimit()) {
    this.#bytesMax = daemonCaps(memoryBytes).namedMemtables
    this.#filesMax = filesMax
  }

  /**
   * For a store that is about to be opened. Throws STORE_FAILED if it would leave too few files.
   */
  allocateToStore(mapBytesMax: () => number): StoreResourceShare {
    if (FILES_RESERVED + FILES_PER_STORE * (this.#memtables.size + 1) > this.#filesMax) {
      const message = `the limit of ${this.#filesMax} open files leaves no room for another map: raise it (LimitNOFILE, or ulimit -n), and restart the daemon`
      throw new HearsayError('STORE_FAILED', message)
    }
    const { least, most } = MEMTABLE_BYTES
    const bytesMax = (): number => Math.min(Math.max(MAP_SHARE * mapBytesMax(), least), most)
    const memtable: Memtable = { bytes: 0, bytesMax, flush: () => Promise.resolve() }
    this.#memtables.add(memtable)
    /** When the latest commit left the queue; undefined while it waits there. */
    let dequeuedAt: number | undefined = 0
    return {
      writeBufferBytes: NAMED_MEMTABLES_BYTES_MAX,
      io: queueIo,
      commit: (write, bytes, flush) => {
        memtable.flush = flush
        dequeuedAt = undefined
        const timedWrite = (): Promise<void> => {
          dequeuedAt = performance.now()
          return write()
        }
        return this.#writeWithinMemtableBudget(memtable, timedWrite, bytes)
      },
      progressAt: () => dequeuedAt ?? lastIoAt(),
      memtableBytesMax: bytesMax,
      release: () => {
        this.#memtables.delete(memtable)
        this.#bytes -= this.#resetMemtableSize(memtable)
      },
    }
  }

  async #writeWithinMemtableBudget(
    memtable: Memtable,
    write: () => Promise<void>,
    bytes: number,
  ): Promise<void> {
    while (this.#flushing !== undefined && this.#bytes > this.#bytesMax) await this.#flushing
    await queueIo(write)
    memtable.bytes += bytes
    this.#bytes += bytes
    if (memtable.bytes > memtable.bytesMax()) this.#outgrown.add(memtable)
    this.#flushIfDue()
  }

  #flushIfDue(): void {
    if (this.#flushing !== undefined) return
    const [memtable] =
      this.#bytes > FLUSH_SHARE * this.#bytesMax ? [this.#largestMemtable()] : this.#outgrown
    if (memtable === undefined) return
    const bytes = this.#resetMemtableSize(memtable)
    this.#flushing = queuePriorityIo(() => memtable.flush())
      // A store that cannot flush fails its next commit, and is then opened again.
      .catch(() => undefined)
      .then(() => {
        this.#bytes -= bytes
        this.#flushing = undefined
        this.#flushIfDue()
      })
  }

  #largestMemtable(): Memtable {
    return [...this.#memtables].reduce((most, one) => (one.bytes > most.bytes ? one : most))
  }

  /** Returns what the memtable had. */
  #resetMemtableSize(memtable: Memtable): number {
    const { bytes } = memtable
    memtable.bytes = 0
    this.#outgrown.delete(memtable)
    return bytes
  }
}
