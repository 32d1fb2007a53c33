/** The durable store while it is open: what it syncs, what it inspects, and what it does when the disk fails. */
import assert from 'node:assert/strict'
import {
  readFileSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import FakeTimers from '@sinonjs/fake-timers'
import { openLevelStore } from '../../src/store/level-store.ts'
import type { Store } from '../../src/store/store.ts'
import { contentOf, isCode, put, undamaged } from '../contract/store-model.ts'
import { useWatchedDisk } from '../support/watched-disk.ts'

describe('an open level store', () => {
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

  it('syncs its directory after a change, until the clock of the disk would show another one', async () => {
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

  it('cannot be opened a second time through a link', async () => {
    symlinkSync('store', disk.at('link'))
    await assert.rejects(openLevelStore(disk.at('link')), isCode('DATA_DIR_LOCKED', 'this process'))
  })

  it('keeps 5 MiB of commits in one log, which makes writes in bulk fast', async () => {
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

  it('does not write a commit that waited behind a failed one', async () => {
    disk.fail(/^sync store/, 'ENOSPC')
    await Promise.all([
      assert.rejects(commit('a'), isCode('STORE_FAILED', 'the disk is full')),
      assert.rejects(commit('b'), isCode('STORE_FAILED', 'no writes after a failed one')),
    ])
    assert.deepEqual(await contentOf(store), [['a', 'v']])
  })

  it('says that it is closed, and not that it is damaged', async () => {
    await store.commit(
      put(...Array.from({ length: 2100 }, (_, i): [string, string] => [`${i}`, ''])),
      { sync: true },
    )
    const closeWhileLoading = async (): Promise<void> => {
      for await (const _slice of store.load(undamaged)) await store.close()
    }
    for (const use of [closeWhileLoading, inspect, () => commit('a')]) {
      await assert.rejects(use, isCode('STORE_FAILED', 'is closed'))
    }
  })

  it('has a size also while a merge removes files, but not if the disk fails', async () => {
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

  describe('that has had no commit since its opening', () => {
    const keys = Array.from({ length: 3000 }, (_, i) => String(1000 + i))

    beforeEach(async () => {
      await store.commit(put(...keys.map((key): [string, string] => [key, key])), { sync: true })
      await store.close()
      store = await openLevelStore(disk.at('store'))
    })

    it('stops a load when it is closed', async () => {
      await assert.rejects(
        async () => {
          for await (const _slice of store.load(undamaged)) await store.close()
        },
        isCode('STORE_FAILED', 'is closed'),
      )
    })

    it('reports a block that was damaged after the opening, and returns what follows it', async () => {
      const table = disk.at('store', files(/ldb$/).sort().at(-1)!)
      writeFileSync(table, readFileSync(table).fill(0xff, 0, 4), { flag: 'r+' })
      const damage: string[] = []
      const content = await contentOf(store, (what) => damage.push(what))
      assert.deepEqual(damage, ['the checksum of the block at 0 is wrong'])
      assert.deepEqual(content.at(-1), ['3999', '3999'])
    })
  })

  describe('that is inspected', () => {
    it('moves its latest commits into a table, and reads all files that LevelDB reads', async () => {
      await commit('a')
      assert.deepEqual(await inspect(), {
        bytes: bytesIn(files(/\.ldb$|^MANIFEST|^CURRENT/)),
        damage: [],
      })
    })

    it('reports a file that cannot be read, but not one that a merge has removed', async () => {
      disk.fail(/^readFile .*ldb/, 'EIO')
      assert.deepEqual((await inspect()).damage, [
        `${files(/ldb$/)[0]} cannot be read: EIO: i/o error`,
      ])
      disk.fail(/^readFile .*ldb/, 'ENOENT')
      assert.deepEqual((await inspect()).damage, [])
    })

    it('reports a table that became shorter, also if the list of tables is damaged', async () => {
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
})
