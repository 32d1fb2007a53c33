/** The timers, retries and shutdown of the engine's driver, on an in-memory store. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { ITEM_RECORD } from '../../../src/core/map/records/record-layout.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { processMemory } from '../../../src/memory/process-memory.ts'
import type { Engine } from '../../../src/core/engine/engine.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { dataWith, Drivers, engineOptions } from '../../harness/driver.ts'
import { SETTINGS } from '../../harness/fleet.ts'
import { MemoryData } from '../../harness/memory-data.ts'
import { NOW } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { soon } from '../../harness/turns.ts'
import { liveNetwork } from '../../harness/sim-transport.ts'
import { writeTo } from '../../harness/writes.ts'

const put = (driver: CoreDriver, key: string, expiry = 0) =>
  writeTo(driver, [{ op: 'put', key, expiry }])

describe('the engine driver (fake clock)', () => {
  const drivers = new Drivers()
  afterEach(() => {
    mock.reset()
    return drivers.end()
  })
  const time = useStoppedTime()

  it('emits a change at the moment when a key expires, also after a restart', async () => {
    const data = new MemoryData()
    const told: [string, number][] = []
    const changed = (keys: Iterable<string>) => void told.push([[...keys].join(), Date.now() - NOW])
    // Longer than one timer waits.
    const settings = { ...SETTINGS, expiry: { ...SETTINGS.expiry, purgeInterval: 3_600_000 } }
    const host = { data, changed, options: { ...engineOptions(), settings } }
    const driver = await drivers.open(host)
    await Promise.all([put(driver, 'a', NOW + 500), put(driver, 'b', NOW + 150_000)])
    await time.pass(1_000)
    await driver.stop()
    await drivers.open(host)
    await time.pass(150_000)
    assert.deepEqual(told, [
      ['a,b', 0],
      ['a', 500],
      ['b', 150_000],
    ])
  })

  for (const enabled of [true, false]) {
    it(`${enabled ? 'publishes' : 'does not publish'} the queued changes on shutdown if gossip is ${enabled ? 'on' : 'off'}`, async () => {
      const transport = liveNetwork().transport('a')
      let published = ''
      transport.publish = (bytes) => void (published += Buffer.from(bytes).toString())
      const settings = { ...SETTINGS, gossip: { ...SETTINGS.gossip, enabled } }
      const driver = await drivers.open({ transport, options: { ...engineOptions(), settings } })
      driver.handle({ type: 'linkUp', peer: 'b' })
      const keys = Array.from({ length: 30 }, (_, i) => `key ${i}.`)
      for (const key of keys) await put(driver, key)
      await driver.stop()
      assert.deepEqual(
        keys.filter((key) => published.includes(key)),
        enabled ? keys : [],
      )
    })
  }

  it('flushes the conflict log on shutdown', async () => {
    const { path: directory } = await drivers.dataDirectory()
    const driver = await drivers.open({
      data: Object.assign(new MemoryData(), { path: directory }),
    })
    await put(driver, 'k')
    const [item] = driver.map.siblings('k')
    const twin = { type: 'twin', peer: 'b', kept: item, lost: item }
    mock.method(driver.view as Engine, 'handleAll', () => [twin], { times: 1 })
    driver.handle({ type: 'tick' })
    await driver.stop()
    assert.match(readFileSync(path.join(directory, 'conflicts.jsonl'), 'utf8'), /"key":"k"/)
  })

  it('commits pending writes on shutdown, rejects new ones, and leaves no timer', async () => {
    const data = new MemoryData()
    const driver = await drivers.open({ data })
    await put(driver, 'a', NOW + 900)
    const release = data.hold()
    const first = put(driver, 'b', NOW + 500)
    await time.pass(0)
    const second = put(driver, 'c')
    const stopped = driver.stop()
    const late = assert.rejects(put(driver, 'late'), { code: 'STOPPING' })
    const meanwhile = await soon(stopped)
    release()
    await Promise.all([first, second, stopped, late])
    assert.deepEqual(
      { meanwhile, keys: driver.map.keys, timers: time.timers() },
      { meanwhile: 'waits', keys: 3, timers: 0 },
    )
  })

  it('stops also if its last commit fails', async () => {
    const data = new MemoryData()
    const driver = await drivers.open({ data })
    data.disk.full = true
    await Promise.all([assert.rejects(put(driver, 'a'), { code: 'STORE_FAILED' }), driver.stop()])
  })

  it('rewrites a damaged store only once, and finishes the rewrite before it stops', async () => {
    const data = new MemoryData()
    const driver = await drivers.open({ data })
    const rewritten = Promise.all([
      driver.rewriteStore(data.store),
      driver.rewriteStore(data.store),
    ])
    await driver.stop()
    assert.deepEqual(data.kept, ['store.damaged'])
    assert.deepEqual(await rewritten, [true, false])
  })

  it('retries opening a failed store with exponential backoff, up to 30 seconds', async () => {
    const data = await dataWith(['a', 'b'])
    data.lose(ITEM_RECORD)
    const log = new CollectedLog()
    const reread = mock.fn()
    const driver = await drivers.open({ data, onEngineReplaced: reread, log: log.logger })
    data.disk.full = true
    await assert.rejects(put(driver, 'c'), { code: 'STORE_FAILED' })
    const { err } = log.take('error', /the store failed/)
    assert.ok((err as Error).message.startsWith(driver.view.storeFailed!), driver.view.storeFailed)
    assert.equal(await driver.rewriteStore(data.store), false, 'two write it again')
    for (const ms of [250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000]) {
      await time.pass(ms - 1)
      assert.ok(!log.has(/cannot be opened yet/), `an attempt before ${ms} ms`)
      await time.pass(1)
      log.take('error', /cannot be opened yet/)
    }
    data.disk.full = false
    await driver.stop()
    log.take('info', /the store is open again/)
    assert.equal(reread.mock.callCount(), 1, 'watchers do not learn of the new map')
    assert.equal(driver.lastDataLoss?.items, 1, 'it has forgotten the loss of the start')
    assert.equal(time.timers(), 0, 'a timer is left')
  })

  it('reports "nearly full" after a write fails with MEMORY_FULL, but not after other errors', async () => {
    mock.method(processMemory, 'heapUsed', () => 0)
    mock.method(processMemory, 'heapLimit', () => 10_000)
    mock.method(processMemory, 'collect', () => undefined)
    const driver = await drivers.open()
    await assert.rejects(put(driver, 'k'.repeat(2_000)), { code: 'KEY_TOO_LARGE' })
    assert.ok(!driver.memoryUsage.nearlyFull)
    await assert.rejects(
      writeTo(driver, [{ op: 'put', key: 'k', value: new Uint8Array(10_000) }]),
      {
        code: 'MEMORY_FULL',
      },
    )
    assert.ok(driver.memoryUsage.nearlyFull)
  })
})
