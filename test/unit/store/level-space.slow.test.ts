/** How a store gives space back, and opens on a disk without room for its next compaction. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdirSync, rmSync, statfsSync, statSync, truncateSync, utimesSync } from 'node:fs'
import path from 'node:path'
import { openLevelStore } from '../../../src/store/level-store.ts'
import type { Store } from '../../../src/store/store.ts'
import { skipBecause, useFleet } from '../../harness/daemons.ts'
import { fill, smallDisk } from '../../harness/small-disk.ts'

const MiB = 1024 * 1024
const RECORDS_PER_MIB = 16

const keys = (from: number, to: number): Buffer[] =>
  Array.from({ length: to - from }, (_, at) => Buffer.from(String(from + at).padStart(6, '0')))

function put(store: Store, some: Buffer[]): Promise<void> {
  const puts = some.map((key) => ({ key, value: randomBytes(MiB / RECORDS_PER_MIB) }))
  return store.commit({ puts, deletes: [] }, { sync: true })
}

async function countRecords(store: Store): Promise<number> {
  let count = 0
  for await (const { length } of store.load((what) => assert.fail(what))) count += length
  return count
}

describe('the space of a store', () => {
  const fleet = useFleet()
  let directory: string

  async function open(at = path.join(fleet().dir, 'store')): Promise<Store> {
    const store = await openLevelStore((directory = at))
    fleet().onClose(() => store.close())
    return store
  }

  const tables = (): string[] => readdirSync(directory).filter((name) => name.endsWith('.ldb'))

  it('shrinks by a manual compaction, which leaves the tables alone that have nothing to free', async () => {
    const store = await open()
    await put(store, keys(0, 640))
    await store.commit({ puts: [], deletes: keys(0, 160) }, { sync: true })
    assert.equal(await store.space!.compact({ thorough: false }), true)
    assert.ok((await store.sizeBytes()) < 31 * MiB)
    await store.space!.settle()
    await store.space!.compact({ thorough: false })
    const before = tables()
    await store.space!.compact({ thorough: false })
    assert.ok(before.filter((name) => !tables().includes(name)).length <= 1)
    assert.equal(await countRecords(store), 480)
  })

  it('counts a memtable that becomes a table while the store is measured', async () => {
    const store = await open()
    for (let round = 0; round < 3; round++) {
      await put(store, keys(300 * round, 300 * round + 299))
      // This write finds the memtable full, and so begins its flush.
      await put(store, keys(300 * round + 299, 300 * round + 300))
      const measuring = store.space!.settledBytes()
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500)
      assert.ok((await measuring) >= (300 * (round + 1) * MiB) / RECORDS_PER_MIB)
    }
  })

  it('needs a thorough compaction for what was compacted while a reader kept it', async () => {
    const store = await open()
    await put(store, keys(0, 128))
    // The second one takes the tables to level 2, below which no flush goes.
    for (let count = 0; count < 2; count++) await store.space!.compact({ thorough: false })
    const reader = store.load((what) => assert.fail(what))[Symbol.asyncIterator]()
    await reader.next()
    await store.commit({ puts: [], deletes: keys(0, 112) }, { sync: true })
    assert.equal(await store.space!.compact({ thorough: false }), false)
    // LevelDB's own compactions do not wait for readers. This manual compaction stands in for them.
    Object.defineProperty(store, 'isBeingRead', { value: false })
    await store.space!.compact({ thorough: false })
    await reader.return?.()
    await store.space!.compact({ thorough: false })
    assert.ok((await store.space!.settledBytes()) > 4 * MiB)
    await store.space!.compact({ thorough: true })
    assert.ok((await store.space!.settledBytes()) < 1.1 * MiB)
    await store.close()
    assert.equal(await countRecords(await open()), 16)
  })

  it('ends an interrupted load with an error, and reports no damage', async () => {
    const store = await open()
    await put(store, keys(0, 64))
    await assert.rejects(
      async () => {
        for await (const _records of store.load((what) => assert.fail(what)))
          await store.space!.interruptReaders()
      },
      { code: 'STORE_FAILED', message: /no space/ },
    )
    assert.equal(store.space!.isBeingRead, false)
    assert.equal(await countRecords(store), 64)
  })

  it('is not taken by a compaction that does not fit, nor kept by the tables that one has left', async function () {
    const disk = smallDisk(fleet())
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const at = path.join(disk.dir, 'store')
    // Each opening makes a table of level 0, and the fourth begins a compaction.
    for (let run = 0; run < 3; run++) {
      const store = await open(at)
      await put(store, keys(64 * run, 64 * run + (run < 2 ? 64 : 1)))
      await store.close()
    }
    const filler = path.join(disk.dir, 'filler')
    fill(filler)
    truncateSync(filler, statSync(filler).size - 3 * MiB)
    const orphan = path.join(at, '999999.ldb')
    fill(orphan)
    utimesSync(orphan, 1, 1)

    for (let start = 0; start < 2; start++) {
      const store = await open(at)
      await store.releaseMemory()
      const { bavail, bsize } = statfsSync(at)
      assert.ok(bavail * bsize > 2 * MiB, `${bavail} blocks are free`)
      assert.equal(await countRecords(store), 129)
      await assert.rejects(put(store, keys(0, 1)), { code: 'STORE_FAILED' })
      await store.close()
    }
    rmSync(filler)
    const store = await open(at)
    await put(store, keys(200, 201))
    assert.equal(await countRecords(store), 130)
  })
})
