/** A data directory on a simulated disk. Each change takes a turn of the event loop, and a test can make it wait. */
import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import type { DataDirectory } from '../../src/store/data-dir.ts'
import type { Store } from '../../src/store/store.ts'
import { Seeded } from './seeded.ts'
import { openSimDisk } from './sim-disk-store.ts'
import { SimDisk } from './sim-disk.ts'

export class MemoryData implements DataDirectory {
  path = '/nowhere/data'
  isNew = true
  isClosed = false
  epoch = { id: new Uint8Array(8), endsAtCrash: (): boolean => true, keep: () => Promise.resolve() }
  disk = new SimDisk()
  store = this.#open()
  /** The names under which replaced stores were kept. */
  readonly kept: string[] = []
  #held = Promise.resolve()

  get identity(): never {
    return assert.fail('a data directory in memory has no identity')
  }

  /** The disk does not answer until the test calls the returned function. */
  hold(): () => void {
    let release = (): void => undefined
    this.#held = new Promise((resolve) => (release = resolve))
    return release
  }

  /** Loses one record. `record-layout.ts` has the kinds. */
  lose(kind: number): void {
    this.disk.sync()
    assert.ok(this.disk.damage(new Seeded(1), 'lose', kind), 'the store has no such record')
  }

  setAwaitsFirstCommit(isNew: boolean): Promise<void> {
    this.isNew = isNew
    return Promise.resolve()
  }

  withDataFormatRecorded<T>(write: () => Promise<T>): Promise<T> {
    return write()
  }

  async reopenStore(): Promise<Store> {
    await this.#answer()
    await this.store.close()
    if (this.disk.full) throw new Error('no space left')
    return (this.store = this.#open())
  }

  async replaceStore(
    ...[batches, keptAs]: Parameters<DataDirectory['replaceStore']>
  ): Promise<Store> {
    await this.#answer()
    const disk = new SimDisk()
    for await (const batch of batches) disk.write(batch)
    disk.sync()
    this.disk = disk
    this.kept.push(keptAs)
    return (this.store = this.#open())
  }

  async close(): Promise<void> {
    await this.store.close()
    await setImmediate()
    this.isClosed = true
  }

  #open(): Store {
    const store = openSimDisk(this.disk)
    const commit = store.commit.bind(store)
    store.commit = (...what) => this.#answer().then(() => commit(...what))
    return store
  }

  async #answer(): Promise<void> {
    await setImmediate()
    await this.#held
  }
}
