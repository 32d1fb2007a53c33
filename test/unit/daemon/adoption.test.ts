/** A store that was created without a network key, and is opened with one. */
import assert from 'node:assert/strict'
import { mkdtemp, readdir, rename, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pino } from 'pino'
import { newNetworkKey } from '../../../src/config/key-file.ts'
import type { Engine } from '../../../src/core/engine/engine.ts'
import type { CoreEvent } from '../../../src/core/contract/events.ts'
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import type { LocalMutation } from '../../../src/core/data-types/write/put-delete.ts'
import { rehashStoreForNetworkKey } from '../../../src/daemon/engine/adoption.ts'
import { loadEngine } from '../../../src/daemon/engine/load-engine.ts'
import { deriveClusterIdentity, peerHash } from '../../../src/daemon/engine/cluster.ts'
import type { Cluster } from '../../../src/daemon/engine/cluster.ts'
import { openDataDirectory } from '../../../src/store/data-dir.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { binary, SETTINGS } from '../../harness/fleet.ts'
import { Seeded } from '../../harness/seeded.ts'

const LOG = pino({ level: 'silent' })
const NOW = { wall: 1, mono: 1 }

describe('moving a standalone daemon into a cluster:', () => {
  const local = deriveClusterIdentity(undefined)
  const keyed = deriveClusterIdentity(newNetworkKey())
  let directory: string

  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'hearsay-adoption-'))
  })

  afterEach(() => rm(directory, { recursive: true }))

  /** One run of a daemon, as far as the store takes part in it. */
  async function run(cluster: Cluster, mutations: LocalMutation[] = []): Promise<Engine> {
    const data = await openDataDirectory(directory)
    try {
      const options = {
        settings: SETTINGS,
        sizes: SIZES,
        hash: cluster.hash,
        random: new Seeded(1),
        map: cluster.map,
        peerHash: peerHash('a'),
        peerId: 'a',
        name: 'a',
        release: '0.2.0',
        hasPeers: false,
        first: false,
        keyless: cluster.local,
      }
      const { engine } = await loadEngine(data, options, LOG)
      const handle = async (event: CoreEvent): Promise<void> => {
        for (const effect of engine.handle(event, NOW)) {
          if (effect.type !== 'commit') continue
          await data.store.commit(effect.batch, { sync: true })
          await handle({ type: 'committed' })
        }
      }
      for (const mutation of mutations) {
        await handle({ type: 'write', id: 1, mutations: [mutation] })
      }
      return engine
    } finally {
      await data.close()
    }
  }

  it('an empty store is migrated automatically, and then rejects other clusters', async () => {
    const before = await run(local)
    assert.equal(before.meta.identity?.length, 16)
    assert.equal((await run(local)).meta.identity, before.meta.identity)
    const after = await run(keyed)
    assert.equal(after.meta.identity, undefined)
    await run(keyed)
    await assert.rejects(run(local), { code: 'STORE_OF_OTHER_CLUSTER' })
    await assert.rejects(run(deriveClusterIdentity(newNetworkKey())), {
      code: 'STORE_OF_OTHER_CLUSTER',
    })
  })

  it('the migration keeps the causal context of deleted keys', async () => {
    const key = binary('key')
    const put: LocalMutation = { op: 'put', key, value: new Uint8Array(1) }
    const before = await run(local, [put, { op: 'delete', key }])
    const after = await run(keyed)
    assert.equal(after.replica.context.dots, 2)
    assert.deepEqual([...after.replica.context], [...before.replica.context])
  })

  async function adopt(log: CollectedLog): Promise<void> {
    const data = await openDataDirectory(directory)
    try {
      await rehashStoreForNetworkKey(data, keyed, log.logger)
    } finally {
      await data.close()
    }
  }

  it('an explicit migration preserves the values, keeps a backup of the store, and is idempotent', async () => {
    const value = Buffer.from('value')
    const before = await run(local, [{ op: 'put', key: binary('key'), value }])
    const log = new CollectedLog()
    await adopt(log)
    assert.equal(log.take('info', /is being taken into the fleet/)['items'], 1)
    const line = log.take('info', /now belongs to the fleet/)
    assert.deepEqual([line['items'], line['kept']], [1, 'store.local'])
    for (const after of [await run(keyed), await run(keyed)]) {
      const [item] = after.replica.siblings(binary('key'))
      assert.deepEqual(item && Buffer.from(item.value()), value)
      assert.deepEqual([...after.replica.context], [...before.replica.context])
      assert.equal(after.meta.lossAt, 0)
    }
    await adopt(log)
    assert.equal(log.text(), '')
    await rm(path.join(directory, 'store'), { recursive: true })
    await rename(path.join(directory, 'store.local'), path.join(directory, 'store'))
    assert.equal((await run(local)).replica.size, 1)
  })

  it('a damaged store is not migrated, and stays unchanged', async () => {
    await run(local, [{ op: 'put', key: binary('key'), value: new Uint8Array(200) }])
    const data = await openDataDirectory(directory)
    for await (const records of data.store.load(assert.fail)) {
      const deletes = records.filter(({ value }) => value.length > 200).map(({ key }) => key)
      assert.equal(deletes.length, 1)
      await data.store.commit({ puts: [], deletes }, { sync: true })
    }
    await data.close()
    const refusal = { code: 'STORE_DAMAGED', message: /a damaged store cannot be adopted/ }
    await assert.rejects(adopt(new CollectedLog()), refusal)
    assert.ok(!(await readdir(directory)).includes('store.local'))
    assert.ok((await run(local)).meta.lossAt > 0, 'the damage is gone')
  })

  it('a store that holds data needs the --adopt flag', async () => {
    await run(local, [{ op: 'put', key: binary('key'), value: new Uint8Array(1) }])
    await assert.rejects(run(keyed), { code: 'STORE_OF_OTHER_CLUSTER', message: /--adopt/ })
    assert.equal((await run(local)).replica.size, 1)
  })
})
