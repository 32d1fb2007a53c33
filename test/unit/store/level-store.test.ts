/** The durable store while it is open: what it syncs, what it inspects, and what it does when the disk fails. */
import assert from 'node:assert/strict'
import {
  cpSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import FakeTimers from '@sinonjs/fake-timers'
import { openLevelStore } from '../../../src/store/level-store.ts'
import type { Store } from '../../../src/store/store.ts'
import { contentOf, isCode, put, undamaged } from '../../integration/contract/store-model.ts'
import { useWatchedDisk } from '../../harness/watched-disk.ts'

describe('a LevelDB store', () => {
  let store: Store
  afterEach(() => store.close())
  const disk = useWatchedDisk()
  beforeEach(async () => {
    store = await openLevelStore(disk.at('store'))
  })

  const commit = (key: string): Promise<void> => store.commit(put([key, 'v']), { sync: true })
  const files = (pattern: RegExp): string[] =>
    disk.names('store').filter((name) => pattern.test(name))
  const bytesIn = (names: string[]): number =>
    names.reduce((sum, name) => sum + statSync(disk.at('store', name)).size, 0)

  async function inspect(): Promise<{ bytes: number; damage: string[] }> {
    const found = { bytes: 0, damage: [] as string[] }
    for await (const bytes of store.inspect((what) => found.damage.push(what))) found.bytes += bytes
    return found
  }

  async function growTo(bytes: number): Promise<void> {
    writeFileSync(disk.at('store/ballast'), '')
    truncateSync(disk.at('store/ballast'), bytes - (await store.sizeBytes()))
  }

  it('skips the directory fsync on commit only if the mtime proves that the directory is unchanged', async () => {
    const clock = FakeTimers.install({ toFake: ['Date'] })
    try {
      for (const [changedAt, now, syncs] of [
        [1000, 1050, true],
        [1000, 1051, true],
        [1000, 1052, false],
        [2000, 3000, true],
      ] as const) {
        utimesSync(disk.at('store'), 0, new Date(changedAt))
        clock.setSystemTime(now)
        await commit('a')
        assert.deepEqual(disk.steps(/^sync store/), syncs ? ['sync store'] : [], `at ${now}`)
      }
    } finally {
      clock.uninstall()
    }
  })

  it('cannot be opened a second time through a symlink', async () => {
    symlinkSync('store', disk.at('link'))
    await assert.rejects(openLevelStore(disk.at('link')), isCode('DATA_DIR_LOCKED', 'this process'))
  })

  it('keeps 5 MiB of commits in one log, for fast bulk writes', async () => {
    const logs = files(/\.log$/)
    await store.commit(put(['large', 'v'.repeat(5 * 1024 * 1024)]), { sync: true })
    assert.ok(bytesIn(logs) > 5 * 1024 * 1024, 'the commit was acknowledged before it was written')
    await commit('a')
    assert.deepEqual(files(/\.log$/), logs)
  })

  it('writes nothing for an empty batch', async () => {
    await store.commit(put(), { sync: true })
    assert.equal(bytesIn(files(/\.log$/)), 0, 'bytes in the log')
  })

  it('does not write a commit that was queued behind a failed one', async () => {
    disk.fail(/^sync store/, 'ENOSPC')
    await Promise.all([
      assert.rejects(commit('a'), isCode('STORE_FAILED', 'the disk is full')),
      assert.rejects(commit('b'), isCode('STORE_FAILED', 'no writes after a failed one')),
    ])
    assert.deepEqual(await contentOf(store), [['a', 'v']])
  })

  it('reports use after close as closed, not as damaged', async () => {
    await store.commit(
      put(...Array.from({ length: 2100 }, (_, i): [string, string] => [`${i}`, ''])),
      { sync: true },
    )
    const closeWhileLoading = async (): Promise<void> => {
      for await (const _slice of store.load(undamaged)) await store.close()
    }
    for (const use of [
      closeWhileLoading,
      inspect,
      () => store.releaseMemory(),
      () => commit('a'),
    ]) {
      await assert.rejects(use, isCode('STORE_FAILED', 'is closed'))
    }
  })

  it('reports its size while a compaction removes files, but fails on an I/O error', async () => {
    disk.fail(/^stat store\/CURRENT/, 'ENOENT')
    assert.equal(await store.sizeBytes(), bytesIn(files(/^(?!CURRENT)/)))
    disk.fail(/^stat store\/CURRENT/, 'EIO')
    await assert.rejects(store.sizeBytes(), { code: 'EIO' })
  })

  it('can be created again if the disk was full at the first attempt', async () => {
    disk.fail(/^level put/, 'ENOSPC')
    await assert.rejects(
      openLevelStore(disk.at('other')),
      isCode('STORE_FAILED', 'the disk is full'),
    )
    await (await openLevelStore(disk.at('other'))).close()
  })

  describe('during an integrity check', () => {
    it('flushes its memtable, and reads every table, the manifest and CURRENT', async () => {
      await commit('a')
      assert.deepEqual(await inspect(), {
        bytes: bytesIn(files(/\.ldb$|^MANIFEST|^CURRENT/)),
        damage: [],
      })
    })

    it('reports an unreadable file, but not one that a compaction has removed', async () => {
      disk.fail(/^readFile .*ldb/, 'EIO')
      assert.deepEqual((await inspect()).damage, [
        `${files(/ldb$/)[0]} cannot be read: EIO: i/o error`,
      ])
      disk.fail(/^readFile .*ldb/, 'ENOENT')
      assert.deepEqual((await inspect()).damage, [])
    })

    it('reports a truncated table, also if the manifest is corrupt', async () => {
      const [table = '', list = ''] = files(/ldb$|^MANIFEST/)
      const size = bytesIn([table])
      truncateSync(disk.at('store', table), 10)
      assert.deepEqual((await inspect()).damage, [`${table}: it has 10 bytes, and had ${size}`])
      writeFileSync(disk.at('store', list), readFileSync(disk.at('store', list)).fill(0, 0, 4))
      assert.deepEqual((await inspect()).damage, [
        `${list}: the checksum of the record at 0 is wrong`,
        `${table}: its footer is damaged`,
      ])
    })
  })

  describe('and its memory use:', () => {
    const LARGE = 8 * 1024 * 1024

    it('only a large store is reopened to free memory, and it still accepts commits', async () => {
      await commit('a')
      await growTo(LARGE - 1)
      disk.steps(/./)
      await store.releaseMemory()
      assert.deepEqual(disk.steps(/^level/), [])
      await growTo(LARGE)
      await store.releaseMemory()
      assert.deepEqual(disk.steps(/^level/), ['level close store', 'level open store'])
      await commit('b')
    })

    it('a full scan returns every record once, even if the store is reopened midway to free memory', async () => {
      const value = 'v'.repeat(256 * 1024)
      const keys = Array.from({ length: 300 }, (_, n) => String(1000 + n))
      await store.commit(put(...keys.map((key): [string, string] => [key, value])), { sync: true })
      await growTo(20 * LARGE)
      for (const isExclusive of [false, true]) {
        disk.steps(/./)
        const found: string[] = []
        for await (const slice of store.load(undamaged, { isExclusive })) {
          found.push(...slice.map(({ key }) => Buffer.from(key).toString()))
        }
        assert.deepEqual(found, keys)
        assert.equal(disk.steps(/^level open/).length, isExclusive ? 1 : 0)
      }
    })

    it('if reopening to free memory fails, the store reports why', async () => {
      await growTo(LARGE)
      disk.fail(/^level open/, 'ENOSPC')
      await assert.rejects(store.releaseMemory(), isCode('STORE_FAILED', 'the disk is full'))
    })

    it('reopening to free memory fails if the files were replaced while the store was closed', async () => {
      await (await openLevelStore(disk.at('other'))).close()
      await commit('a')
      await growTo(LARGE)
      disk.before(/^level open/, () => {
        rmSync(disk.at('store'), { recursive: true })
        cpSync(disk.at('other'), disk.at('store'), { recursive: true })
      })
      await assert.rejects(store.releaseMemory(), isCode('DATA_DIR_LOCKED', 'has changed it'))
    })
  })
})
