/** A store check on an in-memory store: its report, rate limit, retries and cancellation. */
import assert from 'node:assert/strict'
import { ITEM_RECORD } from '../../../src/core/map/records/record-layout.ts'
import { StoreChecker } from '../../../src/daemon/engine/store-check.ts'
import type { StoreCheckHost } from '../../../src/daemon/engine/store-check.ts'
import { HearsayError } from '../../../src/errors.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { dataWith } from '../../harness/driver.ts'
import { hash } from '../../harness/fleet.ts'
import { MemoryData } from '../../harness/memory-data.ts'
import { HOUR_MS, NOW } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { soon } from '../../harness/turns.ts'

const MiB = 1024 * 1024

describe('the store checker', () => {
  const time = useStoppedTime()
  let data: MemoryData
  let log: CollectedLog

  beforeEach(async () => {
    data = await dataWith(['a', 'b'])
    log = new CollectedLog()
  })

  function start(changes: Partial<StoreCheckHost> = {}): StoreChecker {
    const rewrite = () => Promise.resolve(true)
    return new StoreChecker({
      store: () => data.store,
      hash,
      rewrite,
      log: log.logger,
      intervalMs: 0,
      random: () => 0,
      ...changes,
    })
  }

  it('reports records, bytes and duration, and yields to the event loop', async () => {
    const checker = start()
    assert.equal(time.timers(), 0, 'a scrub waits although it is turned off')
    let hasWorked = false
    setImmediate(() => (hasWorked = true))
    const checking = checker.verify()
    time.tick(7)
    const records = data.disk.records()
    const bytes = Buffer.concat(records.flatMap(({ key, value }) => [key, value])).length
    assert.deepEqual(await checking, {
      at: NOW + 7,
      durationMs: 7,
      records: records.length,
      bytes,
      damage: [],
      rewritten: false,
    })
    assert.ok(hasWorked)
  })

  it('runs one check soon after startup from a snapshot, even if periodic scrubbing is off', async () => {
    data.lose(ITEM_RECORD)
    const checker = start({ isUnchecked: true })
    await time.pass(15_000)
    while (checker.latest === undefined) await soon(time.pass(1))
    assert.ok(checker.latest.rewritten)
    assert.equal(time.timers(), 0)
  })

  it('treats a store without any records as damaged, and rewrites the store', async () => {
    data = new MemoryData()
    const checker = start()
    const { damage, rewritten } = await checker.verify()
    assert.deepEqual([damage, rewritten], [['it is empty'], true])
    assert.deepEqual(log.take('error', /nothing is lost/)['damage'], damage)
    assert.deepEqual(checker.counters(), {
      storeChecks: 1,
      storeChecksDamaged: 1,
      storeRewrites: 1,
    })
  })

  it('loads no records from damaged files, because that may crash the process', async () => {
    data.store.inspect = async function* (damaged) {
      damaged('a short table')
      yield 1
    }
    const { records, damage } = await start().verify()
    assert.deepEqual({ records, damage }, { records: 0, damage: ['a short table'] })
  })

  it('reports no damage if the damaged store was replaced by an intact one during the check', async () => {
    data.lose(ITEM_RECORD)
    const rewrite = async (): Promise<boolean> => {
      data = await dataWith(['a'])
      return false
    }
    const { damage, rewritten } = await start({ rewrite }).verify()
    assert.deepEqual([damage, rewritten, log.text()], [[], false, ''])
  })

  for (const [what, error, message] of [
    [
      'an I/O error',
      Object.assign(new Error('EIO'), { code: 'EIO' }),
      'the store cannot be read: EIO. Check the disk',
    ],
    ['a closed store', new HearsayError('STORE_FAILED', 'it is closed'), 'it is closed'],
    ['an unexpected exception', new TypeError('a mistake'), 'a mistake'],
  ] as const) {
    it(`retries for a second when a read fails because of ${what}, then reports the error`, async () => {
      data.store.inspect = () => assert.fail(error)
      const answer = start()
        .verify()
        .catch((thrown: Error) => thrown.message)
      await time.pass(500)
      await time.pass(499)
      assert.equal(await soon(answer), 'waits')
      await time.pass(1)
      assert.equal(await soon(answer), message)
    })
  }

  for (const step of ['inspect', 'load'] as const) {
    it(`stops ${step === 'inspect' ? 'checking files' : 'loading records'} on shutdown, and closes its iterator before stop() resolves`, async () => {
      const checker = start()
      const events: string[] = []
      async function* read<T>(piece: T): AsyncGenerator<T> {
        try {
          void checker.stop().then(() => events.push('stopped'))
          yield piece
          events.push('read further')
        } finally {
          await new Promise(setImmediate)
          events.push('let go')
        }
      }
      data.store.inspect = async function* () {
        yield 1
        if (step === 'inspect') yield* read(1)
      }
      data.store.load = () => read([])
      await assert.rejects(checker.verify(), { code: 'STOPPING' })
      await time.pass(0)
      assert.deepEqual(events, ['let go', 'stopped'])
    })
  }

  async function assertNextCheckAfter(checker: StoreChecker, ms: number): Promise<void> {
    const before = checker.latest
    await time.pass(ms - 1)
    assert.equal(checker.latest, before, `a check has ended before ${ms} ms`)
    await time.pass(1)
    assert.notEqual(checker.latest, before, `no check has ended after ${ms} ms`)
  }

  it('scrubs once in each interval, and sooner after damage that it could not repair', async () => {
    const rewrite = () => Promise.reject(new Error('no space'))
    const checker = start({ intervalMs: 24 * HOUR_MS, random: () => 0.5, rewrite })
    // At the start the whole store was read.
    await assertNextCheckAfter(checker, 18 * HOUR_MS)
    data.lose(ITEM_RECORD)
    await assertNextCheckAfter(checker, 24 * HOUR_MS)
    const { damage, rewritten, failure } = checker.latest!
    const line = log.take('error', /could not be written again/)
    assert.deepEqual(
      [line['code'], line['damage'], rewritten, failure],
      ['STORE_DAMAGED', damage, false, 'no space'],
    )
    await assertNextCheckAfter(checker, HOUR_MS / 6)
    data = await dataWith(['a'])
    await assertNextCheckAfter(checker, HOUR_MS / 6)
    await assertNextCheckAfter(checker, 24 * HOUR_MS)
  })

  for (const [title, sizeBytes, mibMs] of [
    ['at 4 MiB a second', MiB, 250],
    ['a large store faster, to finish within half of the scrub interval', 18_000 * MiB, 100],
  ] as const) {
    it(`scrubs ${title}`, async () => {
      let loadedAt = 0
      data.store.sizeBytes = () => Promise.resolve(sizeBytes)
      data.store.inspect = async function* () {
        yield MiB
      }
      data.store.load = async function* () {
        loadedAt = Date.now()
        yield [{ key: new Uint8Array(1), value: new Uint8Array(MiB - 1) }]
      }
      const checker = start({ intervalMs: HOUR_MS })
      await time.pass(HOUR_MS / 2)
      await time.pass(mibMs)
      assert.equal(loadedAt, Date.now(), 'the pause after the files has another length')
      await assertNextCheckAfter(checker, mibMs)
    })
  }

  it('logs nothing about a scrub that shutdown aborts', async () => {
    data.store.inspect = async function* () {
      yield MiB
    }
    const checker = start({ intervalMs: HOUR_MS })
    await time.pass(HOUR_MS / 2)
    await checker.stop()
    assert.deepEqual([checker.latest, log.text(), time.timers()], [undefined, '', 0])
  })
})
