/** How a daemon loads a store that is new, missing, damaged or of another fleet. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { newNetworkKey } from '../../../src/config/key-file.ts'
import {
  ITEM_RECORD,
  MAP_ID_RECORD,
  EMPTY_META,
} from '../../../src/core/map/records/record-layout.ts'
import type { EngineOptions } from '../../../src/core/contract/settings.ts'
import { deriveClusterIdentity } from '../../../src/daemon/engine/cluster.ts'
import type { Cluster } from '../../../src/daemon/engine/cluster.ts'
import { loadEngine } from '../../../src/daemon/engine/load-engine.ts'
import { processMemory } from '../../../src/memory/process-memory.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { dataWith, engineOptions } from '../../harness/driver.ts'
import { MemoryData } from '../../harness/memory-data.ts'
import { NOW } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'

function optionsOf({ map, hash, local }: Cluster): EngineOptions {
  return { ...engineOptions(), map, hash, keyless: local, hasPeers: false }
}

describe('the store loader', () => {
  const local = optionsOf(deriveClusterIdentity(undefined))
  const keyed = optionsOf(deriveClusterIdentity(newNetworkKey()))
  let log: CollectedLog
  useStoppedTime()
  beforeEach(() => (log = new CollectedLog()))
  afterEach(() => mock.reset())

  const load = (data: MemoryData, options = engineOptions()) =>
    loadEngine(data, options, log.logger)
  const cutPower = ({ disk }: MemoryData): void => disk.crash(disk.durable)

  it('durably records the cluster in a new store, so that another cluster cannot open it', async () => {
    const data = new MemoryData()
    await load(data, keyed)
    cutPower(data)
    await assert.rejects(load(data), {
      code: 'STORE_OF_OTHER_CLUSTER',
      message: /has the map of another fleet/,
    })
    assert.equal(log.text(), '')
  })

  it('generates an id for a new map only if the daemon has no network key and no peers', async () => {
    const metaOf = async (options: EngineOptions) =>
      (await load(new MemoryData(), options)).engine.meta
    const { identity, lossAt } = await metaOf(local)
    assert.deepEqual([identity?.length, lossAt], [16, EMPTY_META.lossAt])
    assert.equal((await metaOf(keyed)).identity, undefined)
    assert.equal((await metaOf({ ...local, hasPeers: true })).identity, undefined)
  })

  it('warns if a previously used data directory has no store', async () => {
    await load(Object.assign(new MemoryData(), { isNew: false }))
    assert.equal(
      log.take('warn', /was in use before, but its store is missing/)['code'],
      'STORE_MISSING',
    )
  })

  it("leaves an intact store unchanged, and releases the store's memory after loading", async () => {
    const data = await dataWith(['a', 'b'])
    let isFreed = false
    data.store.releaseMemory = () => turns().then(() => void (isFreed = true))
    const { engine, loss } = await load(data)
    assert.ok(isFreed)
    assert.deepEqual([engine.replica.keys, loss, data.kept, log.text()], [2, undefined, [], ''])
  })

  it('salvages the intact items of a damaged store, and records the loss', async () => {
    const data = await dataWith(['a', 'b', 'c'], local)
    const { identity } = (await load(data, local)).engine.meta
    data.lose(ITEM_RECORD)
    const { loss } = await load(data, local)
    assert.deepEqual(data.kept, ['store.damaged'])
    const { code, damage, itemsLost, itemsIntact } = log.take('error', /peers send back the rest/)
    assert.deepEqual([code, itemsLost, itemsIntact], ['STORE_DAMAGED', 1, 2])
    assert.deepEqual(loss, { at: NOW, items: 1, damage })
    const { replica, meta } = (await load(data, local)).engine
    assert.deepEqual([replica.keys, meta.lossAt, meta.identity], [2, NOW, identity])
  })

  it('refuses to repair a damaged store whose cluster id is lost', async () => {
    const data = await dataWith(['a'], keyed)
    data.lose(MAP_ID_RECORD)
    await assert.rejects(load(data), {
      code: 'STORE_DAMAGED',
      message: /nothing in it can be read with this network key/,
    })
    assert.deepEqual(data.kept, [])
  })

  it('saves the new cluster id when a standalone daemon with an empty store joins a cluster', async () => {
    const data = new MemoryData()
    await load(data, local)
    await load(data, keyed)
    log.take('info', /the empty store now belongs to the fleet/)
    cutPower(data)
    await assert.rejects(load(data, local), { code: 'STORE_OF_OTHER_CLUSTER' })
  })

  it('requires --adopt to join a cluster, even if data loss has emptied the standalone store', async () => {
    const data = await dataWith(['a'], local)
    data.lose(ITEM_RECORD)
    await assert.rejects(load(data, keyed), { code: 'STORE_OF_OTHER_CLUSTER', message: /--adopt/ })
    assert.equal(log.text(), '')
  })

  it('fails with MEMORY_FULL when the map does not fit into memory', async () => {
    const data = await dataWith(['a'])
    mock.method(processMemory, 'heapLimit', () => 1)
    mock.method(processMemory, 'collect', () => undefined)
    await assert.rejects(load(data), { code: 'MEMORY_FULL' })
  })
})
