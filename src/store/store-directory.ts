/** A directory with the store of one map, which can be opened again and replaced. */
import { existsSync } from 'node:fs'
import { readdir, rename, rm } from 'node:fs/promises'
import path from 'node:path'
import { MEMTABLE_BYTES_MAX, planDisk } from './disk-plan.ts'
import { syncDirectory, writeFileAtomic } from './durable-files.ts'
import type { Epoch } from './epoch.ts'
import { openLevelStore } from './level-store.ts'
import type { StoreResourceShare } from './store-budget.ts'
import { isOnReadOnlyDisk, openReadOnlyStore } from './store-copy.ts'
import type { Store, StoreBatch } from './store.ts'
import { measureVolume } from './volume.ts'

export const STORE_DIRECTORY = 'store'
export const NEW_STORE_DIRECTORY = 'store.new'
const FIRST_START_FILE = 'first-start'

/**
 * The new name of a store that was replaced, by the reason. If the name is taken, it gets a number, because the earlier store may
 * have the only copy of a write. Only a damaged store replaces the earlier one: on a failing disk, repairs repeat without end.
 */
export type KeptAs = 'store.damaged' | 'store.local' | 'store.replaced'

export interface StoreDirectory {
  readonly path: string
  /** Whether the store still awaits its first commit. Otherwise an empty store is a lost one. */
  readonly isNew: boolean
  /** Durable when it resolves, so `isNew` outlasts a start that fails or loses power. */
  setAwaitsFirstCommit(awaitsFirstCommit: boolean): Promise<void>
  readonly epoch: Epoch
  /** The store that is open now. */
  readonly store: Store
  /**
   * Closes the store and opens it again. This is the way on after a failed commit. If it rejects, the store stays closed,
   * and the call may be repeated. Meanwhile the directory is not locked.
   */
  reopenStore(): Promise<Store>
  /**
   * Replaces the open store with a new one that has these batches. The old one is kept under another name. After a crash
   * one of them is there and intact. If the call rejects, the old store is still in its place, open or closed.
   */
  replaceStore(
    batches: Iterable<StoreBatch> | AsyncIterable<StoreBatch>,
    keptAs: KeptAs,
  ): Promise<Store>
  /**
   * Runs `write`, which may leave the store in data format 2. The file `format` never says less than the store has, so
   * a release of format 1 refuses what it would damage.
   */
  withDataFormatRecorded<T>(write: () => Promise<T>): Promise<T>
  close(): Promise<void>
}

/** Call it before writing any file that says that the directory was in use. */
export function writeFirstStartMarker(directory: string): Promise<void> {
  return writeFileAtomic(path.join(directory, FIRST_START_FILE), '', 0o600)
}

/** Opens the store of a directory. `takeShare`: see `StoreResourceBudget.allocateToStore`. */
export async function openStoreIn(
  at: string,
  takeShare?: () => StoreResourceShare,
): Promise<Store> {
  await finishStoreReplacement(at)
  return openLevelStore(path.join(at, STORE_DIRECTORY), takeShare?.())
}

/** For a start: if the directory has a store that cannot be written, opens it for reading. */
export async function openStoreIfReadOnly(at: string): Promise<Store | undefined> {
  const directory = path.join(at, STORE_DIRECTORY)
  return (await isOnReadOnlyDisk(directory)) ? openReadOnlyStore(directory) : undefined
}

/**
 * A new store is moved to its place only when it is complete. So if there is no store in that place, the new one is
 * complete. If there is one, the new one may not be.
 */
async function finishStoreReplacement(at: string): Promise<void> {
  const names = await readdir(at)
  if (!names.includes(NEW_STORE_DIRECTORY) || names.includes(STORE_DIRECTORY)) return
  await rename(path.join(at, NEW_STORE_DIRECTORY), path.join(at, STORE_DIRECTORY))
}

async function writeStore(
  at: string,
  batches: Iterable<StoreBatch> | AsyncIterable<StoreBatch>,
): Promise<void> {
  const store = await openLevelStore(at)
  try {
    const volume = await measureVolume(at)
    const { memtableBytes } = planDisk(volume, volume.freeBytes)
    for await (const batch of batches) {
      await store.commit(batch, { sync: true })
      // On a small disk, full memtables would leave a compaction that never fits (D1 disk-bound).
      const { space } = store
      if (memtableBytes === MEMTABLE_BYTES_MAX || (space?.unflushedBytes ?? 0) < memtableBytes)
        continue
      await space!.flush()
      await space!.settle()
    }
  } finally {
    await store.close()
  }
}

export class OpenStoreDirectory implements StoreDirectory {
  readonly path: string
  readonly epoch: Epoch
  readonly #open: () => Promise<Store>
  #store: Store
  #closed = false

  constructor(
    opened: Pick<StoreDirectory, 'path' | 'epoch' | 'store'>,
    open: () => Promise<Store>,
  ) {
    this.path = opened.path
    this.epoch = opened.epoch
    this.#store = opened.store
    this.#open = open
  }

  get isNew(): boolean {
    return existsSync(path.join(this.path, FIRST_START_FILE))
  }

  async setAwaitsFirstCommit(awaitsFirstCommit: boolean): Promise<void> {
    if (awaitsFirstCommit) return writeFirstStartMarker(this.path)
    if (!this.isNew || this.#store.readOnlyReason !== undefined) return
    await rm(path.join(this.path, FIRST_START_FILE))
    await syncDirectory(this.path)
  }

  protected get isClosed(): boolean {
    return this.#closed
  }

  get store(): Store {
    return this.#store
  }

  async reopenStore(): Promise<Store> {
    if (this.#closed) throw new TypeError('the data directory is closed')
    await this.#store.close()
    this.#store = await this.#open()
    return this.#store
  }

  async replaceStore(
    batches: Iterable<StoreBatch> | AsyncIterable<StoreBatch>,
    keptAs: KeptAs,
  ): Promise<Store> {
    if (this.#closed) throw new TypeError('the data directory is closed')
    const [place, fresh, kept] = [STORE_DIRECTORY, NEW_STORE_DIRECTORY, keptAs].map((name) =>
      path.join(this.path, name),
    ) as [string, string, string]
    await rm(fresh, { recursive: true, force: true })
    try {
      await writeStore(fresh, batches)
    } catch (error) {
      // On a full disk, an incomplete store would take space from the one that is in use.
      await rm(fresh, { recursive: true, force: true }).catch(() => undefined)
      throw error
    }
    await this.#store.close()
    if (keptAs === 'store.damaged') await rm(kept, { recursive: true, force: true })
    let aside = kept
    for (let number = 2; existsSync(aside); number++) aside = `${kept}.${number}`
    await rename(place, aside)
    await rename(fresh, place)
    await syncDirectory(this.path)
    this.#store = await this.#open()
    return this.#store
  }

  /** A named map has one format for good. */
  withDataFormatRecorded<T>(write: () => Promise<T>): Promise<T> {
    return write()
  }

  async close(): Promise<void> {
    this.#closed = true
    await this.#store.close()
  }
}
