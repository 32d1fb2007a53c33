/** What a daemon notices about itself: pauses and their cause, and how long peers have been in their state. */
import assert from 'node:assert/strict'
import { pino } from 'pino'
import { freeBytes, Health, storeAilment } from '../../src/daemon/health.ts'
import { LoopWatch } from '../../src/daemon/loop-watch.ts'
import { PeerWatch } from '../../src/daemon/peer-watch.ts'
import type { PeerStatus } from '../../src/daemon-api.ts'
import type { DataDirectory } from '../../src/store/data-dir.ts'
import { within } from '../support/daemons.ts'
import { peer } from '../support/status-fixture.ts'

/** Stops the event loop without using the processor, as a stopped process does. */
function sleep(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

/** Stops the event loop by using this much processor time. */
function work(ms: number): void {
  const before = process.cpuUsage()
  let spent = 0
  while (spent < ms * 1_000) {
    const { user, system } = process.cpuUsage(before)
    spent = user + system
  }
}

const turn = () => new Promise((resolve) => setTimeout(resolve, 5))

describe('the watch over the event loop', function () {
  this.timeout(120_000)
  let lines: { code?: string; ms?: number; cause?: string; processorMs?: number }[]
  let watch: LoopWatch

  beforeEach(() => {
    lines = []
    const note = (fields: object) => void lines.push(fields)
    watch = new LoopWatch({ debug: note, info: note, warn: note, error: note })
  })
  afterEach(() => watch.stop())

  it('reports a stall during which the process did not run', async () => {
    sleep(1_500)
    await turn()
    const { count, totalMs, last, recent } = watch.stalls()
    assert.equal(count, 1)
    assert.ok(last !== undefined && last.ms >= 1_000 && Math.abs(totalMs - last.ms) <= 1)
    assert.deepEqual(recent, { stalls: 1, stalledMs: last.ms })
    const now = performance.now.bind(performance)
    performance.now = () => now() + 24 * 3_600_000
    const later = watch.stalls()
    performance.now = now
    assert.deepEqual([later.count, later.recent], [1, { stalls: 0, stalledMs: 0 }], 'a day later')
    assert.equal(last.cause, 'not-scheduled')
    assert.equal(lines[0]?.code, 'EVENT_LOOP_STALLED')
    assert.equal(lines[0].cause, 'not-scheduled')
  })

  it('reports a stall during which it was busy, by its processor time', async () => {
    work(1_500)
    await turn()
    const [{ ms = 0, processorMs = 0, cause } = {}] = lines
    assert.ok(processorMs >= 1_400, `${processorMs} ms`)
    // If the machine gave this process less than half a processor, the cause was another one.
    assert.equal(cause, processorMs >= ms / 2 ? 'busy' : 'not-scheduled')
  })

  it('ignores stalls of less than a second', async () => {
    for (let i = 0; i < 5; i++) {
      sleep(100)
      await turn()
    }
    // Not even if other processes made these pauses longer.
    assert.ok(watch.stalls().totalMs === 0 || (watch.stalls().last?.ms ?? 0) >= 1_000)
  })
})

describe('the watch over peers', () => {
  const at = (changes: Partial<PeerStatus>): PeerStatus => ({ ...peer, ...changes })
  const behind = (dotsBehind: number) => at({ dotsBehind, lastDigest: { at: 0, agreed: false } })

  it('reports for how long changes have been missing, and for how long they have not become fewer', () => {
    const watch = new PeerWatch()
    const look = (one: PeerStatus, mono: number) => {
      watch.look([one], 1, mono)
      const { linkedMs, ...times } = watch.times(one, mono)
      assert.equal(linkedMs, mono)
      return times
    }
    assert.deepEqual(look(at({}), 0), {})
    assert.deepEqual(look(behind(10), 1_000), { behindMs: 0, stuckMs: 0, differsMs: 0 })
    assert.deepEqual(look(behind(10), 3_000), { behindMs: 2_000, stuckMs: 2_000, differsMs: 2_000 })
    assert.deepEqual(look(behind(4), 4_000), { behindMs: 3_000, stuckMs: 0, differsMs: 3_000 })
    // A larger number is not progress.
    assert.deepEqual(look(behind(40), 6_000), { behindMs: 5_000, stuckMs: 2_000, differsMs: 5_000 })
    assert.deepEqual(look(behind(0), 7_000), { differsMs: 6_000 })
    assert.deepEqual(look(behind(5), 8_000), { behindMs: 0, stuckMs: 0, differsMs: 7_000 })
    assert.deepEqual(look(at({}), 9_000), {})
  })

  it('begins again with a new link, and forgets peers that left', () => {
    const watch = new PeerWatch()
    watch.look([behind(1)], 1, 0)
    const again = { ...behind(1), connectedAt: peer.connectedAt + 1 }
    watch.look([again], 1, 5_000)
    assert.equal(watch.times(again, 6_000).behindMs, 1_000)
    watch.look([], 1, 7_000)
    assert.deepEqual(watch.times(again, 8_000), {})
  })

  it('reports for how long the map has not changed', () => {
    const watch = new PeerWatch()
    watch.look([], 5, 1_000)
    watch.look([], 5, 3_000)
    assert.equal(watch.quietMs(4_000), 3_000)
    watch.look([], 6, 5_000)
    assert.equal(watch.quietMs(5_500), 500)
  })
})

describe('the reason why a daemon cannot do its work', () => {
  it('is a store that failed or does not answer, but not a slow one', () => {
    assert.equal(storeAilment({}), undefined)
    assert.equal(storeAilment({ commitMs: 3_000 }), undefined)
    assert.equal(storeAilment({ failing: 'no space' }), 'the store has failed: no space')
    assert.match(storeAilment({ commitMs: 12_000 }) ?? '', /not finished a write for 12 seconds/)
  })

  it('is told also while the disk does not answer: its sizes are then the latest ones', async () => {
    const health = new Health({ log: pino({ level: 'silent' }), dots: () => 0 })
    try {
      const sizes: Promise<number>[] = [Promise.resolve(7), new Promise(() => undefined)]
      const store = { sizeBytes: () => sizes.shift() ?? assert.fail('it asks a disk that hangs') }
      const data = { path: '.', store } as unknown as DataDirectory
      const before = await health.disk(data)
      assert.equal(before.sizeBytes, 7)
      const later = Promise.all([health.disk(data), health.disk(data)])
      assert.deepEqual(await within('the sizes', later), [before, before])
    } finally {
      health.stop()
    }
  })

  it('knows the free space on a disk', async () => {
    assert.ok((await freeBytes('.')) > 0)
  })
})
