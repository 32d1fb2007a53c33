/**
 * The file `reserve` in the data directory: disk space that a start on a full disk gets back.
 *
 * LevelDB cannot open a store without writing: it turns its logs into tables, and deletes them only
 * then. So the reserve follows the largest log that a store may have. One store after another can
 * use the same space. It never shrinks, so it costs a flash disk one write.
 *
 * A released reserve is a sparse file, which keeps its size for the time when there is room again.
 */
import { randomBytes } from 'node:crypto'
import { constants, open, stat, truncate } from 'node:fs/promises'
import type { FileHandle } from 'node:fs/promises'
import path from 'node:path'
import { RESERVE_SHARE_MAX } from './disk-plan.ts'
import { syncDirectory } from './durable-files.ts'
import { measureVolume } from './volume.ts'

const RESERVE_FILE = 'reserve'
/** Room for a manifest and the state files. The reserve also grows in steps of this size. */
const STEP_BYTES = 256 * 1024
/** Opening a store leaves a table and a longer manifest behind, each in blocks of its own. */
const BYTES_PER_NAMED_MAP = 8 * 1024
const RETRY_MS = 10_000
/** The unit of `Stats.blocks`. */
const BLOCK_BYTES = 512

/** Call it before the data directory is opened. Never throws: the opening reports what is wrong. */
export async function releaseReserveIfDiskFull(data: string): Promise<void> {
  const file = path.join(data, RESERVE_FILE)
  try {
    const [{ size }, { freeBytes }] = [await stat(file), await measureVolume(data)]
    if (freeBytes >= size) return
    await truncate(file, 0)
    await truncate(file, size)
  } catch {}
}

export class DiskReserve {
  /** How much free space the reserve has taken since the start. */
  takenBytes = 0
  readonly #data: string
  /** The size that was last asked for and provided. */
  #bytes = 0
  #growing: Promise<void> | undefined
  #isLent = false
  /** Monotonic time before which nothing is tried. */
  #retryAt = -Infinity

  constructor(data: string) {
    this.#data = data
  }

  /**
   * Makes the reserve large enough for logs of this size, as far as there is room. Never rejects.
   */
  ensureCapacity(writeAheadLogBytes: number, namedMaps = 0): Promise<void> {
    const needed = writeAheadLogBytes + namedMaps * BYTES_PER_NAMED_MAP
    const bytes = STEP_BYTES * (1 + Math.round(needed / STEP_BYTES))
    if (bytes > this.#bytes && !this.#isLent && performance.now() >= this.#retryAt) {
      this.#growing ??= this.#grow(bytes)
        .catch(() => void (this.#retryAt = performance.now() + RETRY_MS))
        .finally(() => (this.#growing = undefined))
    }
    return this.waitForPendingWrite()
  }

  /** What the file has on the disk. It is 0 while the reserve is released. */
  async allocatedBytes(): Promise<number> {
    const found = await stat(path.join(this.#data, RESERVE_FILE)).catch(() => undefined)
    return (found?.blocks ?? 0) * BLOCK_BYTES
  }

  /** Runs a task that opens stores one after another. On a full disk it gets the space of the reserve. */
  async lend(task: () => Promise<void>): Promise<void> {
    this.#isLent = true
    try {
      await this.waitForPendingWrite()
      await releaseReserveIfDiskFull(this.#data)
      await task()
    } finally {
      this.#isLent = false
      this.#bytes = 0
    }
  }

  /** Resolves when nothing is being written. */
  async waitForPendingWrite(): Promise<void> {
    await this.#growing
  }

  async #grow(bytes: number): Promise<void> {
    const { totalBytes } = await measureVolume(this.#data)
    const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_NOFOLLOW
    const file = await open(path.join(this.#data, RESERVE_FILE), flags, 0o600)
    try {
      const takenBytes = await allocate(
        file,
        Math.min(bytes, Math.max(RESERVE_SHARE_MAX * totalBytes, STEP_BYTES)),
      )
      this.takenBytes += takenBytes
      await file.sync()
    } finally {
      await file.close()
    }
    await syncDirectory(this.#data)
    this.#bytes = bytes
  }
}

/** Returns how much it has added. Node has no fallocate. The bytes are random, because a file system may compress. */
async function allocate(file: FileHandle, bytes: number): Promise<number> {
  const { size, blocks } = await file.stat()
  const allocated = Math.min(size, blocks * BLOCK_BYTES)
  for (let at = allocated; at < Math.max(size, bytes);) {
    const chunk = randomBytes(Math.min(STEP_BYTES, Math.ceil(Math.max(size, bytes) - at)))
    at += (await file.write(chunk, 0, chunk.length, at)).bytesWritten
  }
  return Math.max(size, bytes) - allocated
}
