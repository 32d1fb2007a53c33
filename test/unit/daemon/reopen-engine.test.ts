/** How a daemon recovers after a failed commit. */
import assert from 'node:assert/strict'
import { storedKeysFrom } from '../../../src/core/data-types/keys/user-keys.ts'
import { ITEM_RECORD, MAP_ID_RECORD } from '../../../src/core/map/records/record-layout.ts'
import { makeRegister } from '../../harness/registers.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { loadEngine } from '../../../src/daemon/engine/load-engine.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { dataWith, Drivers, engineOptions } from '../../harness/driver.ts'
import type { MemoryData } from '../../harness/memory-data.ts'
import { until } from '../../harness/waits.ts'
import { writeTo } from '../../harness/writes.ts'

const OUTDATED = 'commits that were acknowledged are missing'

/** Resolves when the driver shows a key of another daemon. */
async function gossip(driver: CoreDriver, key: string): Promise<void> {
  const dot = { actor: key.padEnd(16, '.'), counter: 1 }
  const fields = { ...dot, ms: 1, tick: 0, key, value: new Uint8Array(0), expiry: 0 }
  const item = makeRegister(fields, engineOptions().hash)
  const deltas = [{ dot, item, supersedes: [], announcedBytes: 0 }]
  driver.handle({ type: 'gossip', author: 'b', deltas, bytes: 100 })
  await until('the key is shown', () => driver.map.siblings(key).length === 1)
}

describe('after a commit error, the daemon', () => {
  let log: CollectedLog
  let drivers: Drivers
  beforeEach(() => (drivers = new Drivers((log = new CollectedLog()).logger)))
  afterEach(() => drivers.end())

  /** The commit that fails deletes `a`, replaces `b` and adds `lost`. Afterwards memory and the store have the same map. */
  async function failOnce(
    reachesDisk: boolean,
    harm: (data: MemoryData) => void = () => undefined,
  ): Promise<MemoryData> {
    const data = await dataWith(['a', 'b'])
    const driver = await drivers.open({ data })
    const { view, map } = driver
    const commit = data.store.commit.bind(data.store)
    data.store.commit = async (...what) => {
      if (reachesDisk) await commit(...what)
      harm(data)
      throw new Error('no space left')
    }
    const failing = writeTo(driver, [
      { op: 'delete', key: 'a' },
      { op: 'put', key: 'b', value: Uint8Array.of(1) },
      { op: 'put', key: 'lost' },
    ])
    await assert.rejects(failing, { code: 'STORE_FAILED' })
    await until('the store is open again', () => driver.view !== view)
    assert.equal(driver.map, map, 'the map was loaded a second time')
    await writeTo(driver, [{ op: 'put', key: 'c' }])
    await driver.stop()
    const { engine, loss } = await loadEngine(data, engineOptions(), log.logger)
    assert.equal(loss, undefined)
    assert.deepEqual([...storedKeysFrom(engine.replica, '')], ['a', 'b', 'c'])
    assert.deepEqual(engine.replica.sum(undefined, undefined), map.sum(undefined, undefined))
    return data
  }

  it('keeps the existing store if nothing was written to disk', async () => {
    assert.deepEqual((await failOnce(false)).kept, [])
  })

  it('undoes the commit in place if the data was written despite the error', async () => {
    assert.deepEqual((await failOnce(true)).kept, [])
  })

  for (const reachesDisk of [false, true]) {
    it(`still persists the values that it received by gossip (error ${reachesDisk ? 'after' : 'before'} the disk write)`, async () => {
      const data = await dataWith(['a'])
      const driver = await drivers.open({ data })
      await writeTo(driver, [{ op: 'put', key: 'b' }])
      const { view } = driver
      const commit = data.store.commit.bind(data.store)
      data.store.commit = async (...what) => {
        if (reachesDisk) await commit(...what)
        throw new Error('no space left')
      }
      await gossip(driver, 'before')
      await assert.rejects(writeTo(driver, [{ op: 'delete', key: 'before' }]))
      await until('the store is open again', () => driver.view !== view)
      await gossip(driver, 'last')
      await driver.stop()
      const { engine, loss } = await loadEngine(data, engineOptions(), log.logger)
      assert.deepEqual([loss, data.kept], [undefined, []])
      assert.deepEqual([...storedKeysFrom(engine.replica, '')], ['a', 'b', 'before', 'last'])
    })

    for (const [what, harm, damage] of [
      [
        'its header record',
        (data: MemoryData) => data.lose(MAP_ID_RECORD),
        /the record of the map is missing/,
      ],
      ['an item', (data: MemoryData) => data.lose(ITEM_RECORD), /1 items are intact/],
      ['all its records', (data: MemoryData) => data.disk.restore(new Map()), new RegExp(OUTDATED)],
    ] as const) {
      it(`uses its in-memory map to rebuild a store that has lost ${what} (error ${reachesDisk ? 'after' : 'before'} the disk write)`, async () => {
        assert.deepEqual((await failOnce(reachesDisk, harm)).kept, ['store.damaged'])
        assert.match(String(log.take('error', /nothing is lost/)['damage']), damage)
      })
    }
  }
})

describe('a starting daemon', () => {
  it('loads a map that exceeds limits.memory, and logs a warning', async () => {
    const log = new CollectedLog()
    const drivers = new Drivers(log.logger)
    const options = engineOptions()
    const { settings } = options
    const limited = {
      ...options,
      settings: { ...settings, limits: { ...settings.limits, memory: 1 } },
    }
    try {
      await drivers.open({ data: await dataWith(['a']) })
      assert.equal(log.text(), '')
      const driver = await drivers.open({ data: await dataWith(['a']), options: limited })
      assert.equal(driver.map.keys, 1)
      assert.equal(log.take('warn', /larger than limits.memory allows/)['code'], 'MEMORY_FULL')
    } finally {
      await drivers.end()
    }
  })
})
