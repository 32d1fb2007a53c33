/**
 * A store that was damaged at the start, and that the disk had no room to write again. The daemon
 * serves the intact records from memory, and takes no write until the repair has succeeded
 * (D6 readable-is-served). The damaged store stays as it is, so a restart finds the same records.
 *
 * Rules: docs/internals/store.md#the-disk
 */
import { HearsayError } from '../../errors.ts'
import { freeBytesForStores, planDisk } from '../../store/disk-plan.ts'
import { isDiskFullError } from '../../store/level-errors.ts'
import type { StoreDirectory } from '../../store/store-directory.ts'
import { measureVolume } from '../../store/volume.ts'
import { formatByteSize } from '../../text/quantities.ts'

export class DeferredRepair {
  readonly #data: StoreDirectory
  readonly #rewrite: () => Promise<void>
  /** An attempt that fails fills the disk for a moment, so the next one waits for this much free space. */
  #neededBytes = 0

  /** @param rewrite writes the store again from memory */
  constructor(data: StoreDirectory, rewrite: () => Promise<void>) {
    this.#data = data
    this.#rewrite = rewrite
  }

  /** Why writes are refused, and the ways out. */
  get reason(): string {
    return (
      `it is damaged, and its repair needs ${formatByteSize(this.#neededBytes)} of free space for a second copy. ` +
      'Free that much or enlarge the volume, and the repair follows by itself. ' +
      `Or run "hearsay backup" with the --map of this store to another disk, stop the daemon, delete ${this.#data.path}/store, and run "hearsay restore", here or on a larger disk`
    )
  }

  /** Resolves with false if the disk lacks the room. */
  async tryNow(): Promise<boolean> {
    const { path } = this.#data
    const isRetry = this.#neededBytes > 0
    if (isRetry && freeBytesForStores(await measureVolume(path)) < this.#neededBytes) return false
    try {
      await this.#rewrite()
      return true
    } catch (error) {
      if (!isDiskFullError(error)) throw error
      const volume = await measureVolume(path)
      const copyBytes = Math.max(await this.#data.store.sizeBytes(), freeBytesForStores(volume))
      this.#neededBytes = copyBytes + planDisk(volume, copyBytes).workingBytes
      return false
    }
  }

  /** Throws STORE_FAILED if the disk lacks the room. */
  async run(): Promise<void> {
    if (!(await this.tryNow())) throw new HearsayError('STORE_FAILED', this.reason)
  }
}
