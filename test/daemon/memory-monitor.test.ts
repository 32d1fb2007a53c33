/** How large the map may become, and when garbage is collected. The memory is simulated. */
import assert from 'node:assert/strict'
import type { MemoryBounds } from '../../src/core/map/memory-bound.ts'
import { RequestMemory } from '../../src/core/map/request-memory.ts'
import { LoadGuard, MemoryMonitor } from '../../src/daemon/memory/memory-monitor.ts'
import type { Collection, ProcessMemory } from '../../src/daemon/memory/process-memory.ts'
import { useStoppedTime } from '../support/stopped-time.ts'

class Memory implements ProcessMemory {
  limit = 10_000
  live = 1_000
  garbage = 0
  young = 0
  machine = 1_000_000
  collections = 0
  report: ((collections: Collection[]) => void) | undefined

  heapLimit = () => this.limit
  heapUsed = () => this.live + this.garbage
  youngSize = () => this.young
  external = () => 500
  machineMemory = () => this.machine
  collect = () => {
    this.collections++
    this.garbage = 0
  }
  onCollections = (report: Memory['report']) => {
    this.report = report
    return () => void (this.report = undefined)
  }
}

describe('the watch over the memory', () => {
  let memory: Memory
  let map: { bytes: number; leavesOut: boolean; bounds?: MemoryBounds }
  let watch: MemoryMonitor
  let requests: RequestMemory

  beforeEach(() => {
    memory = new Memory()
    requests = new RequestMemory()
    map = { bytes: 2_000, leavesOut: false }
  })
  afterEach(() => watch.stop())
  const time = useStoppedTime()

  function start(limit?: number): void {
    const bounds = ({ writes, peers }: MemoryBounds): void => {
      map.bounds = { writes: Math.round(writes), peers: Math.round(peers) }
    }
    watch = new MemoryMonitor(
      {
        limit,
        mapBytes: () => map.bytes,
        leavesOut: () => map.leavesOut,
        bounds,
        requests: () => requests,
      },
      memory,
    )
  }

  // The map may grow by what is free: of 70 % of the heap, or of the limit. For peers it is 76 %.
  for (const { boundBy, limit, machine, ...bounds } of [
    { boundBy: 'heap', limit: 7_500, machine: 1_000_000, writes: 8_000, peers: 8_600 },
    { boundBy: 'limits.memory', limit: 3_500, machine: 1_000_000, writes: 4_000, peers: 4_300 },
    { boundBy: 'machine', limit: undefined, machine: 2_800, writes: 2_600, peers: 2_780 },
  ]) {
    it(`gives the map the room that "${boundBy}" leaves, and peers a little more`, () => {
      memory.machine = machine
      start(limit)
      assert.deepEqual(map.bounds, bounds)
      assert.deepEqual(watch.room(), {
        mapBytes: 2_000,
        mapBytesMax: bounds.writes,
        nearlyFull: false,
        boundBy,
      })
      assert.equal(memory.collections, 0, 'it has collected garbage without need')
    })
  }

  it('lowers the limit only after a full collection, and raises it within a second', () => {
    start()
    memory.live += 3_000
    time.tick(1_000)
    memory.report?.(['young'])
    assert.equal(map.bounds?.writes, 8_000, 'it may be garbage')
    memory.report?.(['young', 'full'])
    assert.equal(map.bounds.writes, 5_000, 'it is in use')
    memory.live -= 1_000
    time.tick(1_000)
    assert.equal(map.bounds.writes, 6_000, 'some is free again')
  })

  it('lowers no limit for what requests held during a collection', () => {
    start()
    const footprint = { heap: 3_000, external: 0 }
    requests.hold(footprint)
    memory.live += 3_500
    memory.report?.(['full'])
    assert.equal(map.bounds?.writes, 7_500)
    requests.release(footprint)
    for (let n = 0; n < 3; n++) memory.report?.(['full'])
    assert.equal(map.bounds.writes, 4_500, 'it has stayed')
  })

  it('collects the garbage of the start if that leaves no room', () => {
    memory.garbage = 6_000
    start()
    assert.deepEqual(map.bounds, { writes: 8_000, peers: 8_600 })
  })

  it('says "nearly full" from 95 % on, and while values of peers are left out', () => {
    start()
    for (const [bytes, leavesOut, nearlyFull] of [
      [7_599, false, false],
      [7_600, false, true],
      [0, true, true],
    ] as const) {
      map = { bytes, leavesOut }
      assert.equal(watch.room().nearlyFull, nearlyFull, JSON.stringify(map))
    }
  })

  it('says "nearly full" for a minute after a refused write', () => {
    start()
    watch.full()
    time.tick(59_999)
    assert.ok(watch.room().nearlyFull)
    time.tick(1)
    assert.ok(!watch.room().nearlyFull)
  })

  it('collects for refused writes once a minute, or when the map has lost more than 5 %', () => {
    start()
    for (const [ms, bytes, collections] of [
      [0, 2_000, 1],
      [59_999, 2_000, 1],
      [1, 2_000, 2],
      [0, 1_900, 2],
      [0, 1_899, 3],
    ] as const) {
      time.tick(ms)
      map.bytes = bytes
      watch.full()
      assert.equal(memory.collections, collections, `${ms} ms later, with ${bytes} bytes`)
    }
  })

  it('collects once when the daemon has rested for 20 seconds', () => {
    memory.young = memory.live / 4
    start()
    time.tick(10_000)
    memory.report?.(['young'])
    time.tick(19_000)
    assert.equal(memory.collections, 0, 'too early')
    time.tick(1_000)
    assert.equal(memory.collections, 1, 'at rest')
    memory.report?.(['full'])
    time.tick(60_000)
    assert.equal(memory.collections, 1, 'its own collection is no work')
  })

  it('does not collect at rest if that would take long and free little', () => {
    memory.young = memory.live / 4 - 1
    start()
    time.tick(60_000)
    assert.equal(memory.collections, 0)
  })

  it('leaves no timer and no observer', () => {
    start()
    watch.stop()
    assert.deepEqual([time.timers(), memory.report], [0, undefined])
  })
})

describe('the guard of the memory while a store is read', () => {
  it('collects from 80 % of the heap on, but only if 3 % were added since the last time', () => {
    const memory = new Memory()
    const guard = new LoadGuard('/data', memory)
    for (const [live, garbage, collections] of [
      [1_000, 6_999, 0],
      [1_000, 7_000, 1],
      [1_000, 6_999, 1],
      [7_900, 100, 2],
      [7_900, 299, 2],
      [7_900, 300, 3],
    ]) {
      Object.assign(memory, { live, garbage })
      guard.check()
      assert.equal(memory.collections, collections, `${live} in use, ${garbage} of garbage`)
    }
  })

  it('refuses a map that takes 80 % of the heap, and says how to double the heap', () => {
    const memory = Object.assign(new Memory(), { limit: 100 * 2 ** 20, live: 80 * 2 ** 20 })
    assert.throws(() => new LoadGuard('/data', memory).check(), {
      code: 'MEMORY_FULL',
      message: /map in \/data does not fit .*\(100 MiB of heap\).*--max-old-space-size=200\. /,
    })
  })
})
