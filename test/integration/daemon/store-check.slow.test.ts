/** The store of a running daemon is checked, and written again from memory if it is damaged. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, readFile, rename, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pino } from 'pino'
import { defaultConfig } from '../../../src/config/config.ts'
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { loadEngine } from '../../../src/daemon/engine/load-engine.ts'
import { createDaemon } from '../../../src/daemon.ts'
import { deriveClusterIdentity, peerHash } from '../../../src/daemon/engine/cluster.ts'
import { createPacer, StoreChecker } from '../../../src/daemon/engine/store-check.ts'
import type { Transport } from '../../../src/net/transport.ts'
import { openDataDirectory } from '../../../src/store/data-dir.ts'
import type { DataDirectory } from '../../../src/store/data-dir.ts'
import type { Store } from '../../../src/store/store.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { until } from '../../harness/waits.ts'
import { writeTo } from '../../harness/writes.ts'

const KEYS = 300
const silent = pino({ level: 'silent' })
const alone = { neighbours: () => [] } as unknown as Transport

function options() {
  const { map, hash } = deriveClusterIdentity(undefined)
  return {
    settings: defaultConfig(),
    sizes: SIZES,
    hash,
    random: { bytes: (count: number) => randomBytes(count), float: () => Math.random() },
    map,
    peerHash: peerHash('alone'),
    peerId: 'alone',
    name: 'alone',
    release: '0.1.0',
    hasPeers: false,
    first: true,
  }
}

describe('store integrity:', () => {
  let directory: string
  let data: DataDirectory
  let driver: CoreDriver
  let log: CollectedLog

  async function open(): Promise<void> {
    data = await openDataDirectory(directory)
    const host = { data, options: options(), transport: alone, log: silent }
    const nothing = (): void => undefined
    const never = (): never => assert.fail('not expected')
    driver = new CoreDriver(
      { ...host, changed: nothing, onEngineReplaced: nothing, fatal: never },
      await loadEngine(data, host.options, silent),
    )
  }

  async function close(): Promise<void> {
    await driver.stop()
    await data.close()
  }

  function write(key: string): Promise<unknown> {
    return writeTo(driver, [{ op: 'put', key, value: randomBytes(200), expiry: 0 }])
  }

  function checker(changes: Partial<ConstructorParameters<typeof StoreChecker>[0]> = {}) {
    return new StoreChecker({
      store: () => data.store,
      hash: options().hash,
      rewrite: (damaged) => driver.rewriteStore(damaged),
      log: log.logger,
      intervalMs: 0,
      random: () => 0,
      ...changes,
    })
  }

  async function tables(): Promise<string[]> {
    const names = await readdir(path.join(directory, 'store'))
    return names.filter((name) => name.endsWith('.ldb'))
  }

  async function riddleTables(names?: string[]): Promise<void> {
    const store = path.join(directory, 'store')
    for (const name of names ?? (await tables())) {
      const bytes = await readFile(path.join(store, name))
      // The last kilobytes are the index, which is read only once.
      for (let at = 200; at < bytes.length - 2048; at += 1024) bytes[at]! ^= 0x10
      // In place: the running store has the file open.
      await writeFile(path.join(store, name), bytes, { flag: 'r+' })
    }
  }

  async function emptyLog(): Promise<void> {
    const store = path.join(directory, 'store')
    const logs = (await readdir(store)).filter((name) => name.endsWith('.log'))
    for (const name of logs) await truncate(path.join(store, name))
  }

  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'hearsay-check-'))
    log = new CollectedLog()
    await open()
    for (let i = 0; i < KEYS; i++) await write(`key-${i}`)
    // After opening the store again, the contents of the log are in a table.
    await close()
    await open()
  })

  afterEach(async () => {
    await close()
    await rm(directory, { recursive: true })
  })

  it('a check finds no damage in an intact store', async () => {
    const check = await checker().verify()
    assert.deepEqual(check.damage, [])
    assert.equal(check.rewritten, false)
    assert.ok(check.records > KEYS && check.bytes > KEYS * 200)
  })

  it('a damaged store is rewritten from memory, including concurrent commits', async () => {
    await riddleTables()
    const end = new AbortController()
    let written = 0
    const writer = (async () => {
      for (; !end.signal.aborted; written++) await write(`meanwhile-${written}`)
    })()
    const check = await checker().verify()
    assert.ok(check.damage.length > 0)
    assert.equal(check.rewritten, true)
    const line = log.take('error', /is written again from memory, and nothing is lost/)
    assert.deepEqual([line['code'], line['damage']], ['STORE_DAMAGED', check.damage])
    const seen = written
    await until('a write came after it', () => written > seen + 1)
    end.abort()
    await writer
    assert.deepEqual((await checker().verify()).damage, [])
    await close()
    await open()
    assert.equal(driver.lastDataLoss, undefined)
    assert.equal(driver.map.keys, KEYS + written)
  })

  it('a check finds damage to recent writes', async () => {
    for (let i = 0; i < KEYS; i++) await write(`lately-${i}`)
    const before = await tables()
    assert.deepEqual((await checker().verify()).damage, [])
    const [added] = (await tables()).filter((name) => !before.includes(name))
    assert.ok(added !== undefined, 'it is in a table')
    await riddleTables([added])
    assert.equal((await checker().verify()).rewritten, true)
  })

  it('a store with a truncated table is rewritten', async () => {
    for (const name of await tables()) await truncate(path.join(directory, 'store', name), 100)
    const check = await checker().verify()
    assert.match(check.damage.join(), /\.ldb: it has 100 bytes, and had/)
    assert.equal(check.rewritten, true)
    await write('afterwards')
    await close()
    await open()
    assert.equal(driver.map.keys, KEYS + 1)
  })

  it('a check finds damage to the LevelDB manifest', async () => {
    const store = path.join(directory, 'store')
    const manifest = (await readFile(path.join(store, 'CURRENT'), 'utf8')).trimEnd()
    const list = await readFile(path.join(store, manifest))
    list[10]! ^= 1
    await writeFile(path.join(store, manifest), list)
    const check = await checker().verify()
    assert.deepEqual(check.damage, [`${manifest}: the checksum of the record at 0 is wrong`])
    assert.equal(check.rewritten, true)
  })

  it('if rewriting a damaged store fails, the daemon logs an error and keeps using that store', async () => {
    await riddleTables()
    const check = await checker({ rewrite: () => Promise.reject(new Error('no space')) }).verify()
    assert.equal(check.rewritten, false)
    assert.equal(check.failure, 'no space')
    const line = log.take('error', /is damaged and could not be written again/)
    assert.deepEqual([line['code'], line['damage']], ['STORE_DAMAGED', check.damage])
    assert.equal((line['err'] as { message?: string }).message, 'no space')
    await write('still taken')
    assert.equal((await checker().verify()).rewritten, true)
  })

  it('a check fails with the cause while the disk is unavailable, and works once the disk is back', async () => {
    const [store, elsewhere] = [path.join(directory, 'store'), path.join(directory, 'elsewhere')]
    await rename(store, elsewhere)
    const refusal = { code: 'STORE_FAILED', message: /cannot be read: ENOENT.*Check the disk/ }
    await assert.rejects(checker().verify(), refusal)
    await rename(elsewhere, store)
    assert.deepEqual((await checker().verify()).damage, [])
  })

  it('if the store is reopened during a check, the check switches to the new store', async () => {
    const checks = checker()
    const verifying = checks.verify()
    await data.reopenStore()
    assert.deepEqual((await verifying).damage, [])
    assert.equal(checks.counters()['storeChecks'], 1)
  })

  it('a check is aborted when the daemon stops', async () => {
    const config = { ...defaultConfig(path.join(directory, 'other')), store: { scrubInterval: 1 } }
    const daemon = await createDaemon(config, { log: silent })
    assert.deepEqual((await daemon.verify()).damage, [])
    await Promise.all([assert.rejects(daemon.verify(), { code: 'STOPPING' }), daemon.stop()])
    await assert.rejects(daemon.verify(), { code: 'STOPPING' })
  })

  it('the scrubber runs in the background until it is stopped', async () => {
    await riddleTables()
    const checks = checker({ intervalMs: 10 })
    await until('a scrub has repaired the store', () => checks.counters()['storeRewrites'] === 1)
    await until('a scrub has found it whole', () => checks.latest?.damage.length === 0)
    await checks.stop()
    await assert.rejects(checks.verify(), { code: 'STOPPING' })
  })

  it('a failed scrub is logged and retried', async () => {
    let refusals = 1
    const store = (): Store => {
      if (refusals-- > 0) throw new Error('the disk is away')
      return data.store
    }
    const checks = checker({ intervalMs: 10, store })
    await until('it has checked the store', () => checks.latest !== undefined)
    await checks.stop()
    const { err } = log.take('error', /the store could not be checked/)
    assert.equal((err as { message?: string }).message, 'the disk is away')
    assert.equal(log.text(), '', 'it has complained about its end')
  })

  it('a scrub is rate-limited by an abortable pause', async () => {
    const end = new AbortController()
    const pause = createPacer(1000, end.signal)(900)
    assert.ok(pause !== undefined, 'no pause after 900 bytes, at 1,000 bytes a second')
    end.abort()
    await assert.rejects(pause, { name: 'AbortError' })
  })

  for (const [what, corrupt] of [
    ['damaged', () => riddleTables()],
    ['missing its latest commits', () => emptyLog()],
    ['gone', () => rm(path.join(directory, 'store'), { recursive: true })],
  ] as const) {
    it(`after a failed commit, the daemon rebuilds the store from memory if the store is ${what}`, async () => {
      await write('lately')
      const fail = (): Promise<void> => Promise.reject(new Error('the disk said no'))
      data.store.commit = fail satisfies Store['commit']
      await corrupt()
      await assert.rejects(write('in doubt'), { code: 'STORE_FAILED' })
      assert.equal(await driver.rewriteStore(data.store), false, 'two write it again')
      await until('the store is open again', () => driver.view.storeFailed === undefined)
      assert.equal(driver.lastDataLoss, undefined)
      assert.equal(driver.map.keys, KEYS + 1)
      await write('afterwards')
      await close()
      await open()
      assert.equal(driver.lastDataLoss, undefined)
      assert.equal(driver.map.keys, KEYS + 2)
    })
  }
})
