/** A daemon whose store failed once and was opened again, and a peer that knew it before. */
import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers/promises'
import { storedKeysFrom } from '../../../src/core/data-types/keys/user-keys.ts'
import { REOPEN_MIN_MS } from '../../../src/daemon/engine/core-driver.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { HearsayError } from '../../../src/errors.ts'
import { liveNetwork } from '../../harness/sim-transport.ts'
import type { Transport } from '../../../src/net/transport.ts'
import type { DataDirectory } from '../../../src/store/data-dir.ts'
import type { Store } from '../../../src/store/store.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { within } from '../../harness/daemons.ts'
import { Drivers } from '../../harness/driver.ts'
import { binary } from '../../harness/fleet.ts'
import { until } from '../../harness/waits.ts'
import { writeTo } from '../../harness/writes.ts'

/** Longer than any test runs. */
const NEVER_MS = 3_600_000
/** Much longer than connecting takes, and much shorter than the time for which a peer that broke the protocol is blocked. */
const BACK_MS_MAX = 20_000

/** A data directory whose next commit fails. */
class Failing implements DataDirectory {
  readonly #data: DataDirectory
  failNext = false
  /** How often the store cannot be opened again. */
  refusals = 0
  /** Called when the map has been read from the store, right before it is used. */
  wasRead = (): void => undefined

  constructor(data: DataDirectory) {
    this.#data = data
  }

  get path(): string {
    return this.#data.path
  }

  get isNew(): boolean {
    return this.#data.isNew
  }

  setAwaitsFirstCommit(isNew: boolean): Promise<void> {
    return this.#data.setAwaitsFirstCommit(isNew)
  }

  get identity(): DataDirectory['identity'] {
    return this.#data.identity
  }

  get epoch(): DataDirectory['epoch'] {
    return this.#data.epoch
  }

  get store(): Store {
    const { store } = this.#data
    const fails = this.failNext
    this.failNext = false
    const failure = new HearsayError('STORE_FAILED', 'the disk failed')
    return {
      load: (damaged) => store.load(damaged),
      inspect: (...args) => store.inspect(...args),
      releaseMemory: () => store.releaseMemory().then(() => this.wasRead()),
      sizeBytes: () => store.sizeBytes(),
      close: () => store.close(),
      commit: (...args) => (fails ? Promise.reject(failure) : store.commit(...args)),
    }
  }

  withDataFormatRecorded<T>(write: () => Promise<T>): Promise<T> {
    return write()
  }

  reopenStore(): Promise<Store> {
    if (this.refusals-- > 0) return Promise.reject(new Error('the disk is still away'))
    return this.#data.reopenStore()
  }

  replaceStore(...args: Parameters<DataDirectory['replaceStore']>): Promise<Store> {
    return this.#data.replaceStore(...args)
  }

  close(): Promise<void> {
    return this.#data.close()
  }
}

describe('after a failed commit,', () => {
  const log = new CollectedLog()
  const drivers = new Drivers(log.logger)

  afterEach(() => drivers.end())

  async function daemon(
    peerId: string,
    transport: Transport,
  ): Promise<{ driver: CoreDriver; data: Failing }> {
    const data = new Failing(await drivers.dataDirectory())
    return { driver: await drivers.start(peerId, transport, data), data }
  }

  it('a daemon resumes replication with its peers at once', async () => {
    const network = liveNetwork()
    const a = await daemon('a', network.transport('a'))
    const b = await daemon('b', network.transport('b', { bootstrap: ['/memory/a'] }))
    const greeted = (): boolean =>
      a.driver.peers().get('b')?.hello !== undefined &&
      b.driver.peers().get('a')?.hello !== undefined
    await until('the greeting', greeted)

    const [{ dot } = {}] = await writeTo(a.driver, [{ op: 'put', key: binary('asked about') }])
    assert.ok(dot)
    // There are not so many peers, so this waits until the store is opened again.
    const target = { dots: [dot], gone: [] }
    const question = { type: 'confirm', target, peers: 5, withinMs: BACK_MS_MAX } as const
    const unanswered = assert.rejects(a.driver.submitQuery(question), { code: 'STORE_FAILED' })

    const before = a.driver.view
    a.data.failNext = true
    await assert.rejects(writeTo(a.driver, [{ op: 'put', key: binary('lost') }]))
    await until('the reopened store', () => a.driver.view !== before)
    await unanswered
    await writeTo(a.driver, [{ op: 'put', key: binary('key') }])

    const arrived = (): boolean => b.driver.map.siblings(binary('key')).length === 1
    await until('the next write on the peer', arrived, { waitMs: BACK_MS_MAX })
    assert.equal(a.driver.view.counters()['protocolViolations'] ?? 0, 0)
    assert.equal(b.driver.view.counters()['protocolViolations'] ?? 0, 0)
  })

  it('a daemon retries opening its store until it succeeds, and logs each attempt', async () => {
    const { driver, data } = await daemon('a', liveNetwork().transport('a'))
    await writeTo(driver, [{ op: 'put', key: binary('before') }])
    const before = driver.view
    data.failNext = true
    data.refusals = 2
    const lost = { code: 'STORE_FAILED', message: /the disk failed/ }
    await assert.rejects(writeTo(driver, [{ op: 'put', key: binary('lost') }]), lost)
    assert.match(before.storeFailed ?? '', /the disk failed/)
    await until('the reopened store', () => driver.view !== before, { onFailure: () => log.text() })
    assert.equal(driver.view.storeFailed, undefined)
    assert.ok(driver.view.missedSince(before.watchPosition), 'watches cannot go on')
    await writeTo(driver, [{ op: 'put', key: binary('after') }])
    assert.deepEqual([...storedKeysFrom(driver.map, '')], ['after', 'before'])
    const reason = (line: Record<string, unknown>): unknown =>
      (line['err'] as { message?: string } | undefined)?.message
    assert.equal(reason(log.take('error', /the store failed; opening it again/)), 'the disk failed')
    for (let times = 0; times < 2; times++) {
      const line = log.take('error', /the store cannot be opened yet/)
      assert.equal(reason(line), 'the disk is still away')
    }
    assert.ok(!log.has(/the store cannot be opened yet/), log.text())
    assert.equal(log.take('info', /the store is open again/)['items'], 1)
  })

  it('a daemon can be stopped during the backoff, and makes a last attempt to open its store', async () => {
    const { driver, data } = await daemon('a', liveNetwork().transport('a'))
    await writeTo(driver, [{ op: 'put', key: binary('before') }])
    const { setTimeout: real } = timers
    let pauses = 0
    const never: typeof real = (ms, value, options) => {
      if (ms === REOPEN_MIN_MS) pauses++
      return real(ms === REOPEN_MIN_MS ? NEVER_MS : ms, value, options)
    }
    timers.setTimeout = never
    syncBuiltinESMExports()
    try {
      data.failNext = true
      await assert.rejects(writeTo(driver, [{ op: 'put', key: binary('lost') }]))
      assert.equal(pauses, 1, 'it does not wait')
      await within('the end of the daemon', driver.stop())
      assert.equal(driver.view.storeFailed, undefined, 'the store was not opened again')
    } finally {
      timers.setTimeout = real
      syncBuiltinESMExports()
    }
  })

  it('a write that arrives while the store is being reopened is executed afterwards', async () => {
    const { driver, data } = await daemon('a', liveNetwork().transport('a'))
    const before = driver.view
    const write = new Promise<unknown>((resolve) => {
      data.wasRead = () => resolve(writeTo(driver, [{ op: 'put', key: binary('waited') }]))
    })
    data.failNext = true
    await assert.rejects(writeTo(driver, [{ op: 'put', key: binary('lost') }]))
    await until('the reopened store', () => driver.view !== before)
    await write
    assert.equal(driver.map.keys, 1)
    assert.equal(driver.map.siblings(binary('waited')).length, 1)
  })
})
