/** How large the map may become, and when garbage is collected. The memory is simulated. */
import type { Item } from '../../../src/core/items/item.ts'
import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import { MemoryLimiter } from '../../../src/core/memory/memory-limiter.ts'
import type { MapSizeLimits } from '../../../src/core/memory/memory-limiter.ts'
import { TRANSIT_COPIES } from '../../../src/core/memory/request-memory.ts'
import type { RequestMemoryBudget } from '../../../src/core/memory/request-memory.ts'
import type { Cache } from '../../../src/memory/cache-budget.ts'
import { MemoryBudget } from '../../../src/memory/memory-budget.ts'
import type { MemoryShare } from '../../../src/memory/memory-budget.ts'
import { memoryLimit } from '../../../src/memory/memory-monitor.ts'
import { LoadGuard } from '../../../src/memory/load-guard.ts'
import type { GcKind, ProcessMemory } from '../../../src/memory/process-memory.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

const KEY_BYTES = 10
const MIB = 1024 * 1024

class Memory implements ProcessMemory {
  limit = 10_000
  live = 1_000
  garbage = 0
  young = 0
  /** Dead buffers, which V8 counts until the collection after the one that found them. */
  unswept = 0
  machine = 1_000_000
  collections = 0
  report: ((collections: GcKind[]) => void) | undefined

  heapLimit = () => this.limit
  heapUsed = () => this.live + this.garbage
  youngUsed = () => this.young
  youngSize = () => this.young
  external = () => 500 + this.unswept
  /** What clients take that the limits do not count. */
  sockets = 0
  footprint = () => this.heapUsed() + this.external() + this.sockets
  machineMemory = () => this.machine
  collect = (collection: GcKind = 'full') => {
    this.unswept = 0
    if (collection === 'young') return
    this.collections++
    this.garbage = 0
  }
  onCollections = (report: Memory['report']) => {
    this.report = report
    return () => void (this.report = undefined)
  }
}

const mapOf = (bytes: number) => ({
  bytes,
  memory: new MemoryLimiter(),
  compact: (): void => {},
  spill: (): void => {},
  spillableBytes: 0,
  diskBytes: 0,
})

describe('the memory monitor', () => {
  let memory: Memory
  let map: ReturnType<typeof mapOf>
  let budget: MemoryBudget
  let watch: MemoryShare
  let requests: RequestMemoryBudget

  beforeEach(() => {
    memory = new Memory()
    map = mapOf(2_000)
  })
  afterEach(() => watch.stop())
  const time = useStoppedTime()

  function start(limit?: number): void {
    budget = new MemoryBudget(limit, memory)
    watch = budget.registerMap({ replica: () => map })
    requests = map.memory.requests
  }

  const boundOf = (from: keyof MapSizeLimits, of = map): number =>
    Math.round(from === 'writes' ? of.memory.capacity : of.memory.capacityForPeers)

  /** Adds keys, which are on the heap, until the monitor refuses them. Calls `each` before every one. */
  function fill(from: keyof MapSizeLimits, each = (): void => {}): void {
    while (map.bytes + KEY_BYTES <= boundOf(from)) {
      each()
      map.bytes += KEY_BYTES
      memory.live += KEY_BYTES
      memory.report?.(['full'])
    }
  }

  /** A cache on the heap. It is garbage once it is dropped. */
  function addCache(bytes: number, dropped: number[]): Cache {
    const cache = {
      footprint: { heap: bytes, external: 0 },
      drop() {
        dropped.push(bytes)
        memory.live -= bytes
        memory.garbage += bytes
        budget.caches.release(cache)
      },
    }
    memory.live += bytes
    budget.caches.use(cache)
    memory.report?.(['full'])
    return cache
  }

  it('lets caches yield to a growing map, the least recently used first', () => {
    start()
    const [bound, dropped] = [boundOf('writes'), [] as number[]]
    const used = addCache(1_000, dropped)
    addCache(1_500, dropped)
    budget.caches.use(used)
    assert.deepEqual([boundOf('writes'), dropped], [bound, []])
    while (map.bytes < bound) {
      map.bytes += KEY_BYTES
      memory.live += KEY_BYTES
      watch.onCommitted()
      assert.ok(map.bytes + budget.caches.footprint.heap <= bound + KEY_BYTES)
    }
    memory.report?.(['full'])
    assert.deepEqual([boundOf('writes'), dropped], [bound, [1_500, 1_000]])
    assert.equal(budget.caches.makeRoom([]), false)
  })

  it('collects again if the garbage that a collection has left would refuse writes', () => {
    start()
    const bound = boundOf('writes')
    memory.garbage = bound
    memory.report?.(['full'])
    assert.deepEqual([boundOf('writes'), memory.collections], [bound, 1])
  })

  it('drops caches before it refuses a request for the memory of the machine', () => {
    start()
    const dropped: number[] = []
    const free = requests.ledger.probeFreeMemory().onMachine!(0)
    addCache(1_000, dropped)
    assert.deepEqual([requests.fitsOnMachine(free - 1_000), dropped], [true, []])
    assert.deepEqual([requests.fitsOnMachine(free), dropped], [true, [1_000]])
  })

  // `fatal`: the memory in use at which V8 aborts, or the kernel kills the process.
  // `least`: the share of that which writes may use. A machine this small keeps half in reserve.
  for (const { resource, boundBy, limit, machine, fatal, least } of [
    {
      resource: 'V8 heap',
      boundBy: 'heap',
      limit: 9_000,
      machine: 1_000_000,
      fatal: 8_500,
      least: 0.7,
    },
    {
      resource: 'configured memory (limits.memory)',
      boundBy: 'limits.memory',
      limit: 3_500,
      machine: 1_000_000,
      fatal: 4_000,
      least: 0.7,
    },
    {
      resource: 'physical memory',
      boundBy: 'machine',
      limit: undefined,
      machine: 4_200,
      fatal: 4_200,
      least: 0.45,
    },
  ]) {
    it(`rejects local writes first, then replicated ones, as ${resource} runs low`, () => {
      memory.machine = machine
      start(limit)
      const used = (): number => memory.live + memory.external()
      assert.equal(watch.room().nearlyFull, false)
      fill('writes')
      const refusedAt = used()
      assert.ok(refusedAt > fatal * least, `memory is wasted: writes are refused at ${refusedAt}`)
      assert.ok(refusedAt <= (limit ?? Infinity), `${refusedAt} is above the setting`)
      assert.equal(watch.room().boundBy, boundBy)
      fill('peers')
      assert.ok(used() > refusedAt, 'a full daemon takes nothing from its peers')
      assert.ok(used() < fatal, `the process has died at ${used()}`)
      assert.equal(memory.collections, 0, 'it has collected garbage without need')
    })
  }

  it('caps an additional keyspace (named map) at its configured size, and keeps memory in reserve for the default keyspace (N4)', () => {
    start()
    let size = 1_000
    const named = mapOf(0)
    const share = budget.registerMap({ replica: () => named, bytesMax: () => size })
    assert.deepEqual([share.room().mapBytesMax, share.room().boundBy], [1_000, 'size'])
    assert.ok(boundOf('peers', named) > 1_000, 'concurrent writes would never converge')
    size = 1_000_000
    time.tick(1_000)
    named.bytes = boundOf('writes', named)
    memory.live += named.bytes
    memory.report?.(['full'])
    assert.deepEqual([share.room().nearlyFull, share.room().boundBy], [true, 'heap'])
    assert.equal(watch.room().nearlyFull, false)
    share.stop()
  })

  it('keeps a bounded reserve for `default` beside thirty named maps that have overshot together', () => {
    start()
    const shares = Array.from({ length: 30 }, () => {
      const named = mapOf(0)
      return { named, share: budget.registerMap({ replica: () => named, bytesMax: () => MIB }) }
    })
    const before = map.bytes
    const each = (1.05 * (boundOf('writes') - before)) / shares.length
    for (const { named } of shares) named.bytes = each
    memory.live += each * shares.length
    memory.report?.(['full'])
    assert.equal(boundOf('writes'), Math.round(before + memory.limit / 32))
    fill('writes')
    assert.ok(map.bytes > before && map.bytes <= before + memory.limit / 32)
    assert.ok(shares.every(({ named }) => boundOf('peers', named) < named.bytes))
    for (const { share } of shares) share.stop()
  })

  it('leaves room for `default` beside a named map that expiry records have filled', () => {
    start()
    const named = mapOf(0)
    const share = budget.registerMap({ replica: () => named, bytesMax: () => 1_000_000 })
    named.bytes = named.memory.capacityForExemptItems('peers')
    memory.live += named.bytes
    memory.report?.(['full'])
    assert.ok(boundOf('writes') > map.bytes)
    share.stop()
  })

  it('lets a map that expiry records have filled pass the check at the next start', () => {
    start()
    memory.live += map.memory.capacityForExemptItems('peers') - map.bytes
    assert.ok(memory.live > 0.64 * memory.limit)
    assert.doesNotThrow(() => new LoadGuard('/data', memory).check())
  })

  it('does not fetch a skipped value again only because its own arrival had lowered the limit', () => {
    Object.assign(memory, { limit: 1024 * MIB, machine: 1024 * MIB, live: 30 * MIB })
    start(64 * MIB)
    const item = { actor: 'a', counter: 1, key: 'k', envelopeBytes: 15 * MIB } as Item
    memory.live += 30 * MIB
    memory.report?.(['full'])
    map.memory.admitOrSkipItem(map, item, () => [])
    memory.live -= 30 * MIB
    time.tick(1_000)
    assert.equal(map.memory.skipped.has(item), true)
  })

  it('registers a thousand small maps in less than quadratic time', () => {
    start()
    let visits = 0
    const shares = Array.from({ length: 1_000 }, () => {
      const named = mapOf(0)
      const replica = (): typeof named => {
        visits++
        return named
      }
      return budget.registerMap({ replica, bytesMax: () => 100 })
    })
    assert.ok(visits < 10_000, `${visits} visits`)
    assert.equal(shares.at(-1)!.room().mapBytesMax, 100)
    for (const share of shares) share.stop()
  })

  it('derives the limit from live memory, and ignores garbage', () => {
    start()
    const room = (): number => watch.room().mapBytesMax
    const before = room()
    memory.live += 3_000
    time.tick(1_000)
    memory.report?.(['young'])
    assert.equal(room(), before, 'it may be garbage')
    memory.report?.(['young', 'full'])
    assert.equal(room(), before - 3_000, 'it is in use')
    memory.live -= 1_000
    time.tick(1_000)
    assert.equal(room(), before - 2_000, 'some is free again')
  })

  it('has room again after one large delete, although no commit follows it', () => {
    start()
    fill('writes')
    const holes = 1_000
    map.bytes -= holes
    map.compact = () => void (memory.live -= holes)
    memory.report?.(['full'])
    assert.ok(boundOf('writes') < map.bytes + KEY_BYTES)
    watch.onWriteRefused()
    assert.ok(boundOf('writes') >= map.bytes + holes)
  })

  it('does not count dead buffers that V8 has yet to free', () => {
    start(5_000)
    const before = watch.room().mapBytesMax
    memory.unswept = 3_000
    memory.report?.(['full'])
    assert.equal(watch.room().mapBytesMax, before)
  })

  it('excludes the temporary memory of running requests when it measures the heap', () => {
    start()
    const before = watch.room().mapBytesMax
    const footprint = { heap: 3_000, external: 0 }
    requests.hold(footprint)
    memory.live += 3_500
    memory.report?.(['full'])
    assert.equal(watch.room().mapBytesMax, before - 500)
    requests.release(footprint)
    for (let n = 0; n < 3; n++) memory.report?.(['full'])
    assert.equal(watch.room().mapBytesMax, before - 3_500, 'it has stayed')
  })

  it('defaults to a limit of 75% of physical memory, and to a smaller share on small machines', () => {
    const limitOn = (machineMiB: number): number => {
      memory.machine = machineMiB * MIB
      return memoryLimit(undefined, memory) / MIB
    }
    assert.deepEqual([256, 512, 1024, 8192].map(limitOn), [128, 320, 768, 6144])
  })

  it('frees what the unfinished commit of a closed map has reserved', () => {
    memory.limit = memory.machine = 1_000 * MIB
    start()
    const named = mapOf(0)
    const share = budget.registerMap({ replica: () => named, bytesMax: () => MIB })
    const free = requests.freeHeap
    named.memory.reserveUntilCommitEnds({ heap: 10 * MIB, external: 0 })
    map.memory.releaseCommitReservations()
    assert.equal(requests.freeHeap, free - 10 * MIB)
    share.stop()
    assert.equal(requests.freeHeap, free)
  })

  it('gives the requests of all maps one budget', () => {
    memory.limit = memory.machine = 1_000 * MIB
    start()
    const named = mapOf(0)
    const share = budget.registerMap({ replica: () => named, bytesMax: () => MIB })
    const large = { heap: 0.75 * requests.freeHeap, external: 0 }
    assert.equal(named.memory.requests.fits(large), true)
    requests.hold(large)
    assert.equal(named.memory.requests.fits(large), false)
    memory.report?.(['full'])
    budget.applyMapSizeLimits()
    assert.equal(named.memory.requests.fits(large), false, 'after a measurement')
    requests.release(large)
    assert.equal(named.memory.requests.fits(large), true)
    share.stop()
  })

  describe('on a machine of 256 MiB', () => {
    const large = { heap: 0, external: 20 * MIB }

    beforeEach(() => {
      Object.assign(memory, { limit: 256 * MIB, machine: 256 * MIB, live: 30 * MIB })
      start()
    })

    it('refuses large requests, large values and growth while clients take the memory', () => {
      const isOpen = (): boolean[] => [
        requests.fits(large),
        requests.transitShortfall(4 * MIB, TRANSIT_COPIES.local) <= 0,
        !watch.room().nearlyFull,
      ]
      assert.deepEqual(isOpen(), [true, true, true])
      memory.sockets = 146 * MIB
      memory.report?.(['full'])
      assert.deepEqual(isOpen(), [false, false, false])
      assert.equal(requests.fits({ heap: 1_000, external: 1_000 }), true)
      memory.sockets = 0
      time.tick(1_000)
      assert.deepEqual(isOpen(), [true, true, true])
    })

    it('collects garbage before it refuses, but not for each refusal', () => {
      memory.garbage = 146 * MIB
      assert.equal(requests.fits(large), true)
      memory.sockets = 146 * MIB
      for (let request = 0; request < 100; request++) assert.equal(requests.fits(large), false)
      assert.equal(memory.collections, 2)
    })

    it('collects garbage that nears the end of the memory, without a request', () => {
      memory.garbage = 190 * MIB
      time.tick(1_000)
      assert.equal(memory.garbage, 0)
    })

    it("fetches a peer's large value again when the clients have given its room back", () => {
      const item = { actor: 'a', counter: 1, key: 'k', envelopeBytes: 14 * MIB } as Item
      memory.sockets = 80 * MIB
      assert.equal(
        map.memory.admitOrSkipItem(map, item, () => []),
        false,
      )
      time.tick(5_000)
      assert.equal(map.memory.skipped.has(item), true)
      memory.sockets = 0
      time.tick(1_000)
      assert.equal(map.memory.skipped.has(item), false)
    })
  })

  it('accepts writes at once although startup has left the heap full of garbage', () => {
    memory.garbage = 6_000
    start()
    assert.ok(boundOf('writes') > 2 * map.bytes)
  })

  it('reports "nearly full" shortly before the first write is rejected', () => {
    start()
    const warnings: boolean[] = []
    fill('writes', () => warnings.push(watch.room().nearlyFull))
    const share = warnings.indexOf(true) / warnings.length
    assert.ok(share > 0.8 && share < 0.98, `it warns after ${share} of the writes`)
    assert.ok(warnings.at(-1))
  })

  it('reports "nearly full" while replicated values are being skipped', () => {
    start()
    Object.defineProperty(map.memory, 'isSkippingItems', { value: true })
    assert.ok(watch.room().nearlyFull)
  })

  it('keeps reporting "nearly full" for a limited time after a write is rejected', () => {
    start()
    watch.onWriteRefused()
    time.tick(30_000)
    assert.ok(watch.room().nearlyFull)
    time.tick(5 * 60_000)
    assert.ok(!watch.room().nearlyFull)
  })

  it('rarely forces a V8 GC while writes are being rejected, but forces a GC after a mass delete', () => {
    start()
    for (let second = 0; second < 600; second++) {
      watch.onWriteRefused()
      time.tick(1_000)
    }
    const { collections } = memory
    assert.ok(collections > 1 && collections <= 20, `${collections} collections in ten minutes`)
    watch.onWriteRefused()
    const before = memory.collections
    map.bytes /= 2
    watch.onWriteRefused()
    assert.equal(memory.collections, before + 1, 'after half of the keys were deleted')
  })

  it('has room again as soon as the requests have ended that a collection counted', async () => {
    memory.live = memory.garbage = 20 * MIB
    memory.limit = memory.machine = 4096 * MIB
    start(64 * MIB)
    const pipeline = { heap: 4 * MIB, external: 0 }
    const begin = (): void => {
      requests.hold(pipeline)
      memory.live += pipeline.heap
      watch.onWriteRefused()
    }
    const end = async (): Promise<void> => {
      requests.release(pipeline)
      memory.live -= pipeline.heap
      memory.garbage += pipeline.heap
      await setImmediate()
    }
    begin()
    const before = boundOf('writes')
    await end()
    assert.equal(boundOf('writes'), before + pipeline.heap)
    const { collections } = memory
    begin()
    await end()
    assert.equal(memory.collections, collections, 'only once a minute')
  })

  it('collects garbage once after 20 idle seconds', () => {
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

  it('skips the idle collection if it would take long and free little', () => {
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

describe('the memory check at startup', () => {
  it('counts only live objects, without forcing a GC for each loaded record', () => {
    const memory = new Memory()
    const guard = new LoadGuard('/data', memory)
    for (let record = 0; record < 6_900; record++) {
      memory.live += 1
      memory.garbage += 1
      guard.check()
      assert.ok(memory.heapUsed() < 0.9 * memory.limit, 'garbage fills the heap')
    }
    assert.ok(memory.collections < 20, `${memory.collections} collections`)
  })

  it('counts young-generation objects, and the bytes that the caller is about to allocate', () => {
    const memory = Object.assign(new Memory(), { limit: 100, live: 50 })
    const guard = new LoadGuard('/data', memory)
    guard.check(20)
    assert.throws(() => guard.check(40), { code: 'MEMORY_FULL' })
    memory.young = 45
    assert.throws(() => guard.check(), { code: 'MEMORY_FULL' })
  })

  it('rejects a map that takes 80 % of the heap, and suggests doubling the heap', () => {
    const memory = Object.assign(new Memory(), { limit: 100 * 2 ** 20, live: 80 * 2 ** 20 })
    assert.throws(() => new LoadGuard('/data', memory).check(), {
      code: 'MEMORY_FULL',
      message: /map in \/data does not fit .*\(100 MiB of heap\).*--max-old-space-size=200\. /,
    })
  })
})
