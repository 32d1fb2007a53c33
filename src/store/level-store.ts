/**
 * The durable store: LevelDB, by way of classic-level. `level-records.ts` has the format on disk.
 *
 * ## What is durable when (seen with strace; the test of it is `store-level.slow.test.ts`)
 *
 * LevelDB writes a batch to its log as one record. For a synced write it calls fdatasync on that log before it reports
 * success. Tables and the manifest are synced before the log that they replace is removed. But a synced write syncs only
 * the *current* log. Unsynced batches before it may be in the previous log, which is never synced. And if pages are not
 * synced, a later one may reach the disk without an earlier one, and recovery skips the gap. Either breaks a guarantee
 * of the port. Therefore **every commit is synced**, even if its caller does not need it. This costs up to a fifth of the
 * speed of batches of 1,000 (on an idle machine, classic-level alone).
 *
 * LevelDB does not sync the *name* of a new log before it acknowledges what is in it. On ext4, XFS and btrfs the fdatasync
 * of the file does that too, but POSIX promises it only for a sync of the directory. So if the directory has changed after
 * a commit, it is synced as well before the commit is acknowledged: once or twice in 16 MiB.
 *
 * After a failed commit LevelDB may continue behind an incomplete record. This store does not (guarantee 4).
 *
 * ## Damage
 *
 * Records with a wrong checksum and blocks that LevelDB cannot read are reported and skipped. A store that was
 * salvaged (`level-salvage.ts`), or one with a damaged table, accepts no commit (guarantee 5).
 *
 * LevelDB keeps the sequence number and type of a record outside of the record's own checksum. So a damaged table may
 * silently lack records, and the caller of `load` must count them.
 *
 * While the store is open, it reads tables through the page cache, so `load` notices damage on the disk. But it reads the
 * latest commits from memory, until `inspect` moves them into a table and their log is removed. It reads its lists again
 * only when it is opened, but `inspect` reads them, too. Tables that are in no list do not belong to the store, and do not
 * count as damage (`level-manifest.ts`).
 *
 * Tables are read through a memory mapping. If the disk cannot read a part of one, a signal kills the process. So every
 * file is first read as plain bytes (`plain-read.ts`): at opening, which then refuses the store, and by `inspect`.
 *
 * ## Locks
 *
 * The fcntl lock of LevelDB on `LOCK` keeps other processes out, and ends with its own. It does not keep this process out:
 * a second opening through another path would succeed, and a refused one removes the lock when it closes its file. So open
 * directories are also listed here, and nothing else in this process opens `LOCK`. The lock works only if the file system
 * supports it, so use local disks.
 */
import { statSync } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import path from 'node:path'
import type { ChainedBatch } from 'classic-level'
import { HearsayError } from '../errors.ts'
import { makeDirectory, syncDirectory, unlessMissing } from './durable-files.ts'
import {
  storeClosedError,
  commitFailedError,
  storeDamagedError,
  storeFailedError,
  storeLockedError,
  readerInterruptedError,
  openFailedError,
  innermostErrorText,
  isDiskFullError,
} from './level-errors.ts'
import type { Level } from './level-open.ts'
import {
  commitMarkerKey,
  checksum,
  CRC_BYTES,
  CRC_RESIDUE,
  readFirstTwoKeys,
  addRecordKeyPrefix,
  withChecksum,
  stripChecksum,
} from './level-records.ts'
import {
  findStoreCorruption,
  discardUnfinishedStore,
  openAndDetectLostCommits,
} from './level-salvage.ts'
import type { Opened } from './level-salvage.ts'
import {
  assertWritable,
  BEHIND_RECORDS,
  isCompactionDue,
  listedTableSizes,
  metadataBytes,
  removeOrphanTables,
  removePreviousLog,
  compactionSteps,
  tableBytes,
  topLevelBytes,
  waitForCompactions,
} from './level-space.ts'
import { scanFilesForDamage } from './plain-read.ts'
import { UNSHARED } from './store-budget.ts'
import type { StoreResourceShare } from './store-budget.ts'
import type { KeyRange, LoadOptions, Store, StoreBatch, StoreRecord, StoreSpace } from './store.ts'
import { measureVolume } from './volume.ts'

interface Prepared {
  batch: ChainedBatch<Level, Uint8Array, Uint8Array>
  /** What it takes in the memtable. */
  bytes: number
}

const KiB = 1024
const MiB = 1024 * KiB

/** What one compaction writes at most, also with the large tables of releases up to 0.7.0. */
const COMPACTION_BYTES_MAX = 400 * MiB

/** The most records in one slice of `load`. */
const LOAD_SLICE_RECORDS_MAX = 1024
/** A slice ends with the record that exceeds this. It is the fastest of the sizes from 256 KiB to 16 MiB. */
const LOAD_SLICE_BYTES_MAX = 256 * KiB

/** Opening a store again takes some milliseconds. It is not worth it for less memory than this. */
const RELEASE_BYTES_MIN = 8 * MiB
/** An exclusive load releases memory after about 64 MiB. Otherwise all tables would be mapped beside the whole map. */
const RELEASE_SLICES = 256

/**
 * The clock of a file system may advance in steps of up to 10 ms. If there are two changes within one step, the time does
 * not show the second.
 */
const TICK_MS = 50

/**
 * What an entry of the memtable takes besides its key and value: checksum, tag and skip list node.
 */
const ENTRY_BYTES = 40

/** A large store has thousands of tables. Beyond this many files, their sizes come from LevelDB. */
const STATS_MAX = 16

/** Directories that are open in this process, by device and inode. LevelDB's own lock does not cover this. */
const openDirectories = new Set<string>()

/**
 * Opens the store in `directory`, and creates the directory if it is missing. If lists or files are damaged, the store is
 * rebuilt from what the tables and logs still have, and `load` reports the damage. The store
 * releases `share` when it is closed.
 */
export function openLevelStore(directory: string, share = UNSHARED): Promise<Store> {
  return open(directory, share).catch((error: unknown) => {
    share.release()
    throw error
  })
}

async function open(directory: string, share: StoreResourceShare): Promise<Store> {
  const identity = await prepareDirectory(directory)
  if (openDirectories.has(identity))
    throw storeLockedError(directory, `this process (${process.pid})`)
  openDirectories.add(identity)
  try {
    await discardUnfinishedStore(directory)
    const damage = await findStoreCorruption(directory)
    const opened = await retryWithoutOrphans(directory, () =>
      share.io(() => openAndDetectLostCommits(directory, share.writeBufferBytes)),
    )
    opened.damage.push(...damage)
    if (opened.damage.length === 0) await removePreviousLog(directory)
    const store = new LevelStore(directory, opened, share, () => openDirectories.delete(identity))
    await store.awaitCompactionThatMayNotFit()
    return store
  } catch (error) {
    openDirectories.delete(identity)
    throw error instanceof HearsayError ? error : openFailedError(directory, error)
  }
}

/** An opening that fails for lack of space has had the lock, so no other process is using the store. */
async function retryWithoutOrphans<T>(directory: string, open: () => Promise<T>): Promise<T> {
  const startedAt = Date.now()
  try {
    return await open()
  } catch (error) {
    if (!isDiskFullError(error)) throw error
    if (!(await removeOrphanTables(directory, startedAt).catch(() => false))) throw error
    return open()
  }
}

/** Creates the directory if it is missing. Returns an identity that is the same for every path to it. */
async function prepareDirectory(directory: string): Promise<string> {
  try {
    await makeDirectory(path.resolve(directory), 0o700)
    const { dev, ino } = await stat(directory, { bigint: true })
    return `${dev}:${ino}`
  } catch (error) {
    throw new HearsayError(
      'DATA_DIR_UNUSABLE',
      `${directory} cannot be used as a directory: ${String(error)}`,
      { cause: error },
    )
  }
}

class LevelStore implements Store, StoreSpace {
  readonly #directory: string
  readonly #level: Level
  readonly #damage: readonly string[]
  readonly #share: StoreResourceShare
  readonly #release: () => void
  /** Number of the latest commit that was given to LevelDB. */
  #head: number
  /** Settles when every commit that was requested so far has settled. Never rejects. */
  #tail: Promise<void> = Promise.resolve()
  /** Since the store was opened. */
  #committedBytes = 0
  unflushedBytes = 0
  isDamaged = false
  /** The iterators of the loads in progress. */
  readonly #readers = new Set<{ close(): Promise<void> }>()
  #interruptions = 0
  #inspections = 0
  /** Set while `reopen` has LevelDB closed. It never rejects. */
  #reopening: Promise<void> | undefined
  #failure: HearsayError | undefined
  /** When the directory had last changed before its names were synced. Undefined if there may be a later change. */
  #syncedDirectoryMtime: number | undefined
  #closing: Promise<void> | undefined

  constructor(
    directory: string,
    { level, head, damage }: Opened,
    share: StoreResourceShare,
    release: () => void,
  ) {
    this.#directory = directory
    this.#level = level
    this.#head = head
    this.#damage = damage
    this.#share = share
    this.#release = release
    if (damage.length > 0) this.#failure = storeDamagedError(directory, damage.join('; '))
  }

  async *load(
    onDamage: (what: string) => void,
    { isExclusive = false, ...range }: LoadOptions = {},
  ): AsyncIterable<StoreRecord[]> {
    while (this.#reopening !== undefined) await this.#reopening
    this.#assertOpen()
    for (const what of this.#damage) onDamage(what)
    // Opening a damaged store again may begin a compaction that aborts the process.
    const slicesMax = isExclusive && this.#failure === undefined ? RELEASE_SLICES : Infinity
    const interruptions = this.#interruptions
    const assertReadable = (): void => {
      this.#assertOpen()
      if (this.#interruptions !== interruptions) throw readerInterruptedError(this.#directory)
    }
    let last: Uint8Array | undefined
    for (;;) {
      let slices = 0
      try {
        for await (const entries of this.#read(LOAD_SLICE_RECORDS_MAX, range, last)) {
          last = entries.at(-1)?.[0]
          yield this.#filterIntactRecords(entries, onDamage)
          if (++slices === slicesMax) break
        }
      } catch (error) {
        assertReadable()
        onDamage(innermostErrorText(error))
        yield* this.#loadRemainingRecordsSingly(range, last, onDamage)
        assertReadable()
        return
      }
      // An iterator that was closed may end as if it had no more records.
      assertReadable()
      if (slices < slicesMax) return
      await this.releaseMemory()
    }
  }

  /**
   * LevelDB continues behind a block that it cannot read, and reports the error only at the end, instead of the last slice.
   * So that slice is read again, record by record, until the error comes again.
   */
  async *#loadRemainingRecordsSingly(
    range: KeyRange,
    last: Uint8Array | undefined,
    onDamage: (what: string) => void,
  ): AsyncIterable<StoreRecord[]> {
    try {
      for await (const entries of this.#read(1, range, last))
        yield this.#filterIntactRecords(entries, onDamage)
    } catch {
      this.#assertOpen()
    }
  }

  /** Entries of a range after the key `after`, in slices of at most `records`. */
  async *#read(
    records: number,
    { from = new Uint8Array(0), before }: KeyRange,
    after?: Uint8Array,
  ): AsyncIterable<[Uint8Array, Uint8Array][]> {
    const iterator = this.#level.iterator({
      ...(after === undefined ? { gte: addRecordKeyPrefix(from) } : { gt: after }),
      ...(before !== undefined && { lt: addRecordKeyPrefix(before) }),
      fillCache: false,
      highWaterMarkBytes: LOAD_SLICE_BYTES_MAX,
    })
    this.#readers.add(iterator)
    let next = iterator.nextv(records)
    try {
      for (;;) {
        const entries = await next
        if (entries.length === 0) return
        // Another thread reads the next slice while the caller uses this one.
        next = iterator.nextv(records)
        next.catch(() => undefined)
        yield entries
      }
    } finally {
      this.#readers.delete(iterator)
      await iterator.close()
    }
  }

  #filterIntactRecords(
    entries: [Uint8Array, Uint8Array][],
    report: (what: string) => void,
  ): StoreRecord[] {
    const records: StoreRecord[] = []
    for (const [key, sealed] of entries) {
      if (sealed.length >= CRC_BYTES && checksum(key, sealed) === CRC_RESIDUE) {
        records.push(stripChecksum(key, sealed))
      } else {
        const name = Buffer.from(key.subarray(1, 33)).toString('hex')
        report(`the checksum of record ${name} is wrong`)
      }
    }
    return records
  }

  /** Compacts a range without records: LevelDB begins every compaction by flushing its memtable. */
  readonly #flush = (): Promise<void> => this.#compact(BEHIND_RECORDS, BEHIND_RECORDS)

  async #compact(from: Uint8Array, to: Uint8Array): Promise<void> {
    while (this.#reopening !== undefined) await this.#reopening
    this.unflushedBytes = 0
    return this.#level.compactRange(from, to)
  }

  get hasRunOutOfSpace(): boolean {
    return this.#failure !== undefined && isDiskFullError(this.#failure)
  }

  get space(): StoreSpace | undefined {
    const isUsable = this.#failure === undefined && this.#closing === undefined
    return isUsable && this.#level.status === 'open' ? this : undefined
  }

  async settledBytes(): Promise<number> {
    // The memtables have what the logs have. One that is flushed meanwhile would count nowhere.
    const memtables = (): number =>
      Number(this.#level.getProperty('leveldb.approximate-memory-usage'))
    for (;;) {
      const before = memtables()
      const bytes = await tableBytes(this.#level)
      const after = memtables()
      if (after >= before) return bytes + after
    }
  }

  metadataBytes(): Promise<number> {
    return metadataBytes(this.#directory)
  }

  async reopen(): Promise<void> {
    // With an empty log, the opening writes only a manifest.
    await this.flush()
    await this.#inTurn(async () => {
      if (this.isBeingRead || this.#inspections > 0) return
      const reopening = this.#closeAndOpen((open) => open())
      this.#reopening = reopening.catch(() => undefined).then(() => (this.#reopening = undefined))
      await reopening
    })
  }

  topLevelBytes(): number {
    return topLevelBytes(this.#level)
  }

  get isBeingRead(): boolean {
    return this.#readers.size > 0
  }

  async interruptReaders(): Promise<void> {
    const readers = [...this.#readers]
    this.#readers.clear()
    this.#interruptions++
    await Promise.all(readers.map((iterator) => iterator.close()))
  }

  flush(): Promise<void> {
    return this.#share.io(this.#flush)
  }

  async settle(): Promise<void> {
    const check = (): Promise<void> => this.#inTurn(() => assertWritable(this.#level))
    await waitForCompactions(this.#level, check)
    await check()
  }

  async compact({ thorough }: { thorough: boolean }): Promise<boolean> {
    await this.flush()
    for (const { from, to, firstKeys } of await compactionSteps(this.#directory)) {
      if (this.isBeingRead) return false
      if (thorough) for (const key of firstKeys) await this.#inTurn(() => this.#writeAgain(key))
      await this.#share.io(() => this.#compact(from, to))
    }
    await this.#inTurn(() => assertWritable(this.#level))
    return true
  }

  /** LevelDB rewrites a table of its lowest level only if a newer table has a key in its range. */
  async #writeAgain(key: Uint8Array): Promise<void> {
    const value = await this.#level.get(key, { fillCache: false })
    if (value === undefined) await this.#level.del(key, { sync: true })
    else await this.#level.put(key, value, { sync: true })
  }

  /** Runs a write that changes no record between two commits. If it fails, so does the store (guarantee 4). */
  #inTurn(write: () => Promise<void>): Promise<void> {
    this.#assertOpen()
    const turn = this.#tail.then(async () => {
      if (this.#failure !== undefined) throw this.#failure
      await this.#share.io(write).catch((error: unknown) => this.#fail(error))
    })
    this.#tail = turn.catch(() => undefined)
    return turn
  }

  #fail(error: unknown): never {
    this.#failure = commitFailedError(this.#directory, error)
    throw this.#failure
  }

  /**
   * LevelDB resumes a compaction when it is opened. One that does not fit takes all free space, which
   * the rest of a start needs. So this waits until it has failed, and has given that space back.
   */
  async awaitCompactionThatMayNotFit(): Promise<void> {
    try {
      if (this.#failure !== undefined || !isCompactionDue(this.#level)) return
      const { freeBytes } = await measureVolume(this.#directory)
      if (freeBytes < Math.min(await this.settledBytes(), COMPACTION_BYTES_MAX)) await this.settle()
    } catch (error) {
      // The store can be read, and is opened again for its first commit. No memtable was flushed since
      // the opening. So a table that did not fit has ended the compaction, and the manifest is whole.
      if (isDiskFullError(error) && innermostErrorText(error).includes('.ldb'))
        await removeOrphanTables(this.#directory).catch(() => undefined)
    }
  }

  async *inspect(reportDamage: (what: string) => void): AsyncIterable<number> {
    this.#assertOpen()
    const report = (what: string): void => {
      this.isDamaged = true
      reportDamage(what)
    }
    this.#inspections++
    try {
      await this.#share.io(this.#flush)
      yield* scanFilesForDamage(this.#directory, {
        unreadable: report,
        damaged: (name, fault) => report(`${name}: ${fault}`),
      })
    } finally {
      this.#inspections--
    }
  }

  /**
   * LevelDB keeps tables mapped after reading them, until it is closed. With a large map that is a third of the memory, for
   * data that is never read again. So the store is closed and opened again.
   */
  async releaseMemory(): Promise<void> {
    this.#assertOpen()
    // A compaction that has failed for lack of space would begin again.
    if (isDiskFullError(this.#failure) || (await this.sizeBytes()) < RELEASE_BYTES_MIN) return
    await this.#closeAndOpen((open) => this.#share.io(open))
    await this.awaitCompactionThatMayNotFit()
  }

  /** The lock is free for a moment, so changes by another process must be noticed. */
  async #closeAndOpen(queue: (open: () => Promise<void>) => Promise<void>): Promise<void> {
    try {
      await this.#level.close()
      await queue(() => this.#level.open())
    } catch (error) {
      throw openFailedError(this.#directory, error)
    }
    const [marker] = await readFirstTwoKeys(this.#level)
    if (marker === undefined || Buffer.compare(marker, commitMarkerKey(this.#head)) !== 0) {
      throw storeLockedError(
        this.#directory,
        'another process, which has changed it in the meantime',
      )
    }
    await removePreviousLog(this.#directory)
  }

  /** Always synced: see the beginning of this file. */
  commit(batch: StoreBatch, { flush = false }: { sync: boolean; flush?: boolean }): Promise<void> {
    const turn = this.#enqueue(batch, flush)
    this.#tail = turn.catch(() => undefined)
    return turn
  }

  async #enqueue(batch: StoreBatch, flush: boolean): Promise<void> {
    this.#assertOpen()
    const empty = batch.puts.length === 0 && batch.deletes.length === 0
    // LevelDB copies the batch here, so the caller may use its buffers again when `commit` returns.
    const prepared = empty || this.#failure !== undefined ? undefined : this.#prepareBatch(batch)
    await this.#tail
    if (this.#failure !== undefined) {
      await prepared?.batch.close()
      throw storeFailedError(this.#directory, this.#failure)
    }
    if (prepared === undefined) return
    this.#committedBytes += prepared.bytes
    const write = async (): Promise<void> => {
      // LevelDB begins a new log by itself when its memtable is full.
      if (this.unflushedBytes > this.#share.writeBufferBytes) this.unflushedBytes = 0
      await prepared.batch.write({ sync: true })
      this.unflushedBytes += prepared.bytes
      await this.#syncDirectoryIfChanged()
      // The batch is durable. A store that cannot flush fails its next commit.
      if (flush) await this.#flush().catch(() => undefined)
    }
    try {
      await this.#share.commit(write, prepared.bytes, this.#flush)
    } catch (error) {
      this.#fail(error)
    }
  }

  async #syncDirectoryIfChanged(): Promise<void> {
    const { mtimeMs } = statSync(this.#directory)
    if (mtimeMs === this.#syncedDirectoryMtime) return
    await syncDirectory(this.#directory)
    this.#syncedDirectoryMtime = Math.abs(Date.now() - mtimeMs) > TICK_MS ? mtimeMs : undefined
  }

  #prepareBatch({ puts, deletes }: StoreBatch): Prepared {
    const batch = this.#level.batch()
    let bytes = 0
    for (const key of deletes) {
      batch.del(addRecordKeyPrefix(key))
      bytes += key.length
    }
    for (const { key, value } of puts) {
      const ours = addRecordKeyPrefix(key)
      batch.put(ours, withChecksum(ours, value))
      bytes += key.length + value.length
    }
    batch.del(commitMarkerKey(this.#head))
    this.#head++
    const marker = commitMarkerKey(this.#head)
    batch.put(marker, withChecksum(marker, new Uint8Array(0)))
    return { batch, bytes: bytes + ENTRY_BYTES * batch.length }
  }

  /** A flush that fails on a full disk leaves two logs. */
  get logBytesMax(): number {
    return Math.min(this.#committedBytes, 2 * this.#share.memtableBytesMax())
  }

  get progressAt(): number {
    return this.#share.progressAt()
  }

  async sizeBytes(): Promise<number> {
    let bytes = 0
    const names = await readdir(this.#directory)
    const isLarge = names.length > STATS_MAX && this.#level.status === 'open'
    const listed = isLarge ? listedTableSizes(this.#level) : undefined
    for (const name of names) {
      // A compaction may remove files at any moment.
      bytes +=
        listed?.get(name) ??
        (await unlessMissing(stat(path.join(this.#directory, name))))?.size ??
        0
    }
    return bytes
  }

  close(): Promise<void> {
    this.#closing ??= this.#tail
      .then(() => this.#level.close())
      .finally(() => {
        this.#share.release()
        this.#release()
      })
    return this.#closing
  }

  #assertOpen(): void {
    if (this.#closing !== undefined) throw storeClosedError(this.#directory)
  }
}
