/** The stores of named maps under one budget, with real LevelDB. */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { mock } from 'node:test'
import { StoreWriter } from '../../../src/daemon/engine/store-writer.ts'
import type { StoreWriterHost } from '../../../src/daemon/engine/store-writer.ts'
import { queueIo } from '../../../src/store/io-threads.ts'
import { openLevelStore } from '../../../src/store/level-store.ts'
import { FILES_PER_STORE, FILES_RESERVED } from '../../../src/store/open-files.ts'
import { StoreResourceBudget } from '../../../src/store/store-budget.ts'
import type { StoreResourceShare } from '../../../src/store/store-budget.ts'
import type { Store } from '../../../src/store/store.ts'
import { turns } from '../../harness/turns.ts'
import { until } from '../../harness/waits.ts'

const KiB = 1024
const MiB = 1024 * KiB

describe('the shared LevelDB resource budget', () => {
  let directory = ''
  const stores: Store[] = []
  beforeEach(() => void (directory = mkdtempSync(path.join(tmpdir(), 'hearsay-budget-'))))
  afterEach(async () => {
    await Promise.all(stores.splice(0).map((store) => store.close()))
    rmSync(directory, { recursive: true })
  })

  async function open(name: string, share?: StoreResourceShare): Promise<Store> {
    const store = await openLevelStore(path.join(directory, name), share)
    stores.push(store)
    return store
  }

  const put = (store: Store, key: number, bytes: number): Promise<void> =>
    store.commit(
      { puts: [{ key: Uint8Array.of(key), value: new Uint8Array(bytes) }], deletes: [] },
      { sync: true },
    )

  /** A memtable holds what its log holds. */
  function logBytes(...names: string[]): number {
    const sizes = names.flatMap((name) =>
      readdirSync(path.join(directory, name))
        .filter((file) => file.endsWith('.log'))
        .map((file) => statSync(path.join(directory, name, file), { throwIfNoEntry: false })),
    )
    return sizes.reduce((sum, found) => sum + (found?.size ?? 0), 0)
  }

  it('caps the total size of all memtables, and loses no record', async () => {
    const budget = new StoreResourceBudget(8 * MiB)
    const names = ['a', 'b', 'c', 'd']
    for (const name of names)
      await open(
        name,
        budget.allocateToStore(() => 64 * MiB),
      )
    await Promise.all(
      stores.map(async (store) => {
        for (let key = 0; key < 8; key++) await put(store, key, 128 * KiB)
      }),
    )
    await until('the memtables are flushed', () => logBytes(...names) < MiB)
    for (const store of stores) {
      let records = 0
      for await (const slice of store.load(assert.fail)) records += slice.length
      assert.equal(records, 8)
    }
  })

  it('raises the memtable limit of an open store when the size limit of its map grows', async () => {
    let size = MiB
    const store = await open(
      'a',
      new StoreResourceBudget(Infinity).allocateToStore(() => size),
    )
    await put(store, 0, 128 * KiB)
    await until('the memtable is flushed', () => logBytes('a') === 0)
    size = 64 * MiB
    for (let key = 0; key < 8; key++) await put(store, key, 128 * KiB)
    await store.close()
    assert.ok(logBytes('a') > MiB, 'it was flushed as in a small map')
  })

  it('stalls commits while the memtables exceed the budget, until a flush succeeds or fails', async () => {
    const budget = new StoreResourceBudget(8 * MiB)
    const [full, other] = [
      budget.allocateToStore(() => 64 * MiB),
      budget.allocateToStore(() => 64 * MiB),
    ]
    const disk = new EventEmitter()
    let writes = 0
    const write = (): Promise<void> => Promise.resolve(void writes++)
    await full.commit(write, 2 * MiB, async () => void (await once(disk, 'flushed')))
    const stalled = other.commit(write, 1, () => assert.fail('it is not the largest'))
    await turns()
    const writesMeanwhile = writes
    disk.emit('error', new Error('no space left on device'))
    await stalled
    assert.deepEqual([writesMeanwhile, writes], [1, 2])
  })

  it('sends the commits of named maps through one I/O queue, which the default map bypasses', async () => {
    const unshared = await open('default')
    const named = await open(
      'named',
      new StoreResourceBudget(Infinity).allocateToStore(() => MiB),
    )
    const disk = new EventEmitter()
    const synced = once(disk, 'synced')
    const others = Array.from({ length: 1024 }, () => queueIo(() => synced))
    const queued = put(named, 0, 1)
    try {
      await put(unshared, 0, 1)
      assert.equal(logBytes('named'), 0)
    } finally {
      disk.emit('synced')
    }
    await Promise.all([queued, ...others])
  })

  it('restarts the disk-stall timer of a queued commit whenever the I/O queue advances', async () => {
    const store = await open(
      'named',
      new StoreResourceBudget(Infinity).allocateToStore(() => MiB),
    )
    const data = {
      store,
      withDataFormatRecorded: <T>(write: () => Promise<T>) => write(),
    }
    const done = new EventEmitter()
    const writer = new StoreWriter({
      memory: { transitShortfall: () => 0 },
      data: data as StoreWriterHost['data'],
      committed: () => done.emit('committed'),
      failed: (error) => done.emit('error', error),
    })
    const disk = new EventEmitter()
    const [first, rest] = [once(disk, 'first'), once(disk, 'rest')]
    const others = Array.from({ length: 1025 }, (_, n) => queueIo(() => (n === 0 ? first : rest)))
    let now = performance.now()
    const clock = mock.method(performance, 'now', () => now)
    try {
      writer.commit({ puts: [], deletes: [Uint8Array.of(1)] }, true)
      await turns()
      now += 60_000
      assert.equal(writer.commitStalledMs, 60_000)
      disk.emit('first')
      await turns()
      now += 7
      assert.equal(writer.commitStalledMs, 7)
    } finally {
      clock.mock.restore()
      disk.emit('first')
      disk.emit('rest')
      await Promise.all([once(done, 'committed'), ...others])
    }
  })

  it('rejects a store that would exhaust the file descriptors, until another is closed', async () => {
    const budget = new StoreResourceBudget(Infinity, FILES_RESERVED + FILES_PER_STORE)
    const share = (): StoreResourceShare => budget.allocateToStore(() => MiB)
    await assert.rejects(openLevelStore('/proc/nowhere', share()), { code: 'DATA_DIR_UNUSABLE' })
    const store = await open('a', share())
    assert.throws(share, { code: 'STORE_FAILED', message: /open files/ })
    await store.close()
    await open('b', share())
  })
})
