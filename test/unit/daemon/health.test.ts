/** Self-monitoring of a daemon: event loop stalls and their cause, and the lag of its peers. */
import assert from 'node:assert/strict'
import files from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { mock } from 'node:test'
import { storeProblem } from '../../../src/api/map-health.ts'
import { freeSpace, HealthMonitor } from '../../../src/daemon/health/health-monitor.ts'
import { PeerMonitor } from '../../../src/daemon/health/peer-monitor.ts'
import type { PeerStatus } from '../../../src/api/daemon.ts'
import { peer } from '../../harness/status-fixture.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { MemoryData } from '../../harness/memory-data.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { soon } from '../../harness/turns.ts'
import { EventLoopMonitor } from '../../../src/daemon/health/event-loop-monitor.ts'

describe('the health of a daemon', () => {
  const time = useStoppedTime()
  /** The watch looks so often. A stall is the time by which a look is late. */
  const POLL_MS = 400
  let log: CollectedLog
  let health: HealthMonitor
  let loop: EventLoopMonitor
  let usedMs: number

  beforeEach(() => {
    usedMs = 5_000
    mock.method(process, 'cpuUsage', () => ({ user: 750 * usedMs, system: 250 * usedMs }))
    log = new CollectedLog()
    loop = new EventLoopMonitor(log.logger)
    health = new HealthMonitor({ loop, dots: () => 0 })
  })
  afterEach(() => {
    mock.reset()
    syncBuiltinESMExports()
  })

  function stall(ms: number, cpuTimeMs = 0): void {
    usedMs += cpuTimeMs
    time.stall(POLL_MS + ms)
  }

  for (const [cause, cpuTimeMs, words] of [
    ['busy', 500, /it was busy/],
    ['not-scheduled', 499, /got no CPU time/],
  ] as const) {
    it(`classifies a stall as "${cause}" if the process ran for ${cpuTimeMs} of its 1,000 ms`, () => {
      // Earlier work does not count.
      stall(0, 300)
      stall(1_000, cpuTimeMs)
      assert.deepEqual(health.runtimeStats().eventLoop, {
        stalls: 1,
        stalledMs: 1_000,
        recent: { stalls: 1, stalledMs: 1_000 },
        last: { at: Date.now(), ms: 1_000, cause },
      })
      const line = log.take('warn', words)
      assert.deepEqual(line, { ...line, code: 'EVENT_LOOP_STALLED', ms: 1_000, cause, cpuTimeMs })
    })
  }

  it('ignores stalls of less than a second', () => {
    for (let i = 0; i < 5; i++) stall(999)
    assert.deepEqual(health.runtimeStats().eventLoop, {
      stalls: 0,
      stalledMs: 0,
      recent: { stalls: 0, stalledMs: 0 },
    })
    assert.equal(log.text(), '')
  })

  it('reports a stall as recent for ten minutes, and keeps it in the counters', () => {
    stall(1_500)
    stall(2_000)
    loop.stop()
    assert.equal(time.timers(), 0, 'it goes on after its end')
    for (const [ms, stalls, stalledMs] of [
      [0, 2, 3_500],
      [600_000, 1, 2_000],
      [1, 0, 0],
    ] as const) {
      time.tick(ms)
      assert.deepEqual(health.runtimeStats().eventLoop.recent, { stalls, stalledMs })
    }
    assert.deepEqual(health.counters(), { eventLoopStalls: 2, eventLoopStalledSeconds: 3.5 })
  })

  it('reports the uptime, the time since the last change, and the age of a connection', () => {
    time.tick(100)
    health.samplePeerStatuses([peer])
    time.tick(20)
    assert.deepEqual(health.samplePeerStatuses([peer]), [{ ...peer, linkedMs: 20 }])
    const { upMs, quietMs } = health.runtimeStats()
    assert.deepEqual({ upMs, quietMs }, { upMs: 120, quietMs: 20 })
  })

  it('reports disk usage, and falls back to cached values after a timeout of one second', async () => {
    mock.method(files, 'statfs', () => Promise.resolve({ bavail: 3, bsize: 512 }))
    syncBuiltinESMExports()
    loop.stop()
    const answers: Promise<number>[] = [Promise.resolve(7), new Promise(() => undefined)]
    const data = new MemoryData()
    data.store.sizeBytes = () => answers.shift() ?? assert.fail('it asks a disk that hangs')
    const sizes = { sizeBytes: 7, freeBytes: 1_536 }
    assert.deepEqual(await soon(health.diskSizes(data)), sizes)
    assert.equal(time.timers(), 0, 'a timer is left')
    const later = [health.diskSizes(data), health.diskSizes(data)]
    await time.pass(999)
    assert.equal(await soon(Promise.race(later)), 'waits')
    await time.pass(1)
    assert.deepEqual(await soon(Promise.all(later)), [sizes, sizes])
  })
})

describe('the peer monitor', () => {
  const at = (changes: Partial<PeerStatus>): PeerStatus => ({ ...peer, ...changes })
  const behind = (dotsBehind: number) => at({ dotsBehind, lastDigest: { at: 0, agreed: false } })

  it('reports how long changes have been missing, and how long there has been no progress', () => {
    const watch = new PeerMonitor()
    const observe = (one: PeerStatus, mono: number) => {
      watch.observe([one], 1, mono)
      const { linkedMs, ...times } = watch.peerStateDurations(one, mono)
      assert.equal(linkedMs, mono)
      return times
    }
    assert.deepEqual(observe(at({}), 0), {})
    assert.deepEqual(observe(behind(10), 1_000), { behindMs: 0, stuckMs: 0, differsMs: 0 })
    assert.deepEqual(observe(behind(10), 3_000), {
      behindMs: 2_000,
      stuckMs: 2_000,
      differsMs: 2_000,
    })
    assert.deepEqual(observe(behind(4), 4_000), { behindMs: 3_000, stuckMs: 0, differsMs: 3_000 })
    // A larger number is not progress.
    assert.deepEqual(observe(behind(40), 6_000), {
      behindMs: 5_000,
      stuckMs: 2_000,
      differsMs: 5_000,
    })
    assert.deepEqual(observe(behind(0), 7_000), { differsMs: 6_000 })
    assert.deepEqual(observe(behind(5), 8_000), { behindMs: 0, stuckMs: 0, differsMs: 7_000 })
    assert.deepEqual(observe(at({}), 9_000), {})
  })

  it('counts any received change as progress, even if the backlog grows', () => {
    const watch = new PeerMonitor()
    for (const [second, dots] of [10, 500, 400].entries())
      watch.observe([behind(dots)], 1, second * 1_000)
    assert.equal(watch.peerStateDurations(peer, 2_000).stuckMs, 0)
  })

  const compared = (mono: number, dotsSeen: number, dotsAhead: number) =>
    at({ dotsSeen, dotsAhead, lastDigest: { at: mono, agreed: false } })

  it('reports the age of the oldest change that a peer was missing at the last digest comparison', () => {
    const watch = new PeerMonitor()
    const lagOf = (one: PeerStatus, second: number) => {
      watch.observe([one], 100, second * 1_000)
      const { aheadMs, aheadStuckMs } = watch.peerStateDurations(one, second * 1_000)
      return [aheadMs, aheadStuckMs]
    }
    watch.observe([], 39, 0)
    watch.observe([], 89, 40_000)
    watch.observe([], 100, 90_000)
    assert.deepEqual(lagOf(compared(100, 39, 61), 100), [60_000, 0])
    assert.deepEqual(lagOf(compared(100, 39, 61), 105), [60_000, 0])
    assert.deepEqual(lagOf(compared(110, 39, 61), 110), [70_000, 10_000])
    assert.deepEqual(lagOf(compared(120, 89, 11), 120), [30_000, 0])
    assert.deepEqual(lagOf(compared(130, 100, 0), 130), [undefined, undefined])
  })

  it('estimates lags of up to several hours without overstating them, and ignores changes in flight', () => {
    const watch = new PeerMonitor()
    const end = 20_000
    for (let second = 0; second < end; second++) watch.observe([], second, second * 1_000)
    const lagOf = (lacks: number) => {
      watch.observe([compared(lacks, end - lacks, lacks)], end, end * 1_000)
      return watch.peerStateDurations(peer, end * 1_000).aheadMs! / 1_000
    }
    assert.equal(lagOf(1), 0)
    for (const lacks of [60, 3_600, 18_000]) {
      assert.ok(lagOf(lacks) < lacks && lagOf(lacks) > lacks * 0.85, String(lagOf(lacks)))
    }
  })

  for (const [end, waiting] of [
    ['incoming', behind(5)],
    ['outgoing', { ...compared(0, 1, 5), unansweredMs: 22_000 }],
  ] as const) {
    it(`counts consecutive connections on which ${end} replication stalled`, () => {
      const watch = new PeerMonitor()
      const stalls = (connectedAt: number, one: PeerStatus) => {
        for (const mono of [0, 22_000])
          watch.observe([{ ...one, connectedAt }], 6, connectedAt + mono)
        return watch.peerStateDurations(one, connectedAt + 22_000).stalledLinks
      }
      assert.deepEqual([stalls(0, waiting), stalls(30_000, waiting)], [1, 2])
      watch.observe([], 6, 55_000)
      assert.equal(stalls(60_000, waiting), 3)
      assert.deepEqual([stalls(90_000, peer), stalls(120_000, waiting)], [undefined, 1])
      watch.observe([], 6, 145_000)
      assert.equal(stalls(86_400_000, waiting), 1)
    })
  }

  it('resets its timers on a new connection, and forgets peers that left', () => {
    const watch = new PeerMonitor()
    watch.observe([behind(1)], 1, 0)
    const again = { ...behind(1), connectedAt: peer.connectedAt + 1 }
    watch.observe([again], 1, 5_000)
    assert.equal(watch.peerStateDurations(again, 6_000).behindMs, 1_000)
    watch.observe([], 1, 7_000)
    assert.deepEqual(watch.peerStateDurations(again, 8_000), {})
  })

  it('reports for how long the map has not changed', () => {
    const watch = new PeerMonitor()
    watch.observe([], 5, 1_000)
    watch.observe([], 5, 3_000)
    assert.equal(watch.msSinceMapChanged(4_000), 3_000)
    watch.observe([], 6, 5_000)
    assert.equal(watch.msSinceMapChanged(5_500), 500)
  })
})

describe('the health check of the store', () => {
  it('reports a failed or hung store, but not a slow one', () => {
    assert.equal(storeProblem({}), undefined)
    assert.equal(storeProblem({ commitMs: 9_999 }), undefined)
    assert.equal(storeProblem({ failing: 'no space' }), 'the store has failed: no space')
    assert.match(storeProblem({ commitMs: 10_000 }) ?? '', /not finished a write for 10 seconds/)
  })

  it('reads the free space of a disk', async () => {
    assert.ok((await freeSpace('.')).freeBytes > 0)
  })
})
