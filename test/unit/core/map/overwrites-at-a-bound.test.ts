/** A map without a byte of room takes writes that replace a value by one of the same size. */
import assert from 'node:assert/strict'
import type { Replica } from '../../../../src/core/map/replica.ts'
import { ExpiryFixture } from '../expiry/world.ts'

const MARGIN = 4_000
const BOUNDS = {
  memory({ bytes, memory }: Replica): void {
    const writes = bytes - memory.overcountBytes - MARGIN
    memory.set({ writes: Infinity, peers: Infinity }, { writes, peers: writes + MARGIN })
  },
  disk({ bytes, memory }: Replica): void {
    const exempt = { writes: bytes + MARGIN / 2, peers: bytes + MARGIN }
    memory.setDiskLimits({ writes: bytes, peers: bytes, forecast: bytes, exempt })
  },
}
const CREATE = ['SET s 1', 'INCR n', 'HSET h f 1', 'HINCRBY h c 1', 'ZADD z 1 m']
const UPDATE = ['SET s 2', 'INCRBY n 1000000', 'HSET h f 2', 'HINCRBY h c 1', 'ZADD z 2 m']

for (const [name, bind] of Object.entries(BOUNDS)) {
  describe(`a map at the bound of its ${name}`, () => {
    function fullWorld(): ExpiryFixture {
      const world = new ExpiryFixture(2)
      world.do(world.nodes[0], `SET ballast ${'v'.repeat(4 * MARGIN)}`, ...CREATE, 'SET text 5')
      world.do(world.nodes[1], 'INCR theirs')
      world.fleet.agree()
      return world
    }

    it('takes overwrites of every data type, also after a restart, and so does its peer', () => {
      const world = fullWorld()
      const [a, b] = world.nodes
      bind(b.live.replica)
      for (let run = 0; run < 2; run++) {
        bind(a.live.replica)
        world.do(a, ...UPDATE)
        assert.deepEqual(world.refusals(), [])
        world.fleet.agree()
        world.fleet.crash(a)
        world.fleet.restart(a)
      }
      assert.equal(world.shows(b, 'n'), '2000001')
    })

    it('takes its first increment of a number that exists', () => {
      const world = fullWorld()
      const [a] = world.nodes
      bind(a.live.replica)
      world.do(a, 'INCR theirs', 'INCR text', 'ZINCRBY z 1 m')
      assert.deepEqual(world.refusals(), [])
      assert.deepEqual([world.shows(a, 'theirs'), world.shows(a, 'text')], ['2', '6'])
    })

    it('refuses an increment that adds hundreds of digits', () => {
      const world = fullWorld()
      const [a] = world.nodes
      world.do(a, 'INCRBYFLOAT float 1e200')
      bind(a.live.replica)
      world.do(a, 'INCRBYFLOAT float 1e-200')
      assert.equal(world.refusals().length, 1)
    })

    it('refuses new keys, new elements and longer values', () => {
      const world = fullWorld()
      const [a] = world.nodes
      bind(a.live.replica)
      const growing = ['INCR new', 'HSET h g 1', 'ZADD z 1 n', 'APPEND s x', 'HSET h f 12']
      world.do(a, ...growing)
      assert.equal(world.refusals().length, growing.length)
    })
  })
}

describe('a map whose measured bound falls far below its size', () => {
  const BALLAST_BYTES = 200_000

  function worldAfterFall(): ExpiryFixture {
    const world = new ExpiryFixture(2)
    world.do(world.nodes[0], `SET ballast ${'v'.repeat(BALLAST_BYTES)}`, ...CREATE)
    world.fleet.agree()
    for (const node of world.nodes) {
      BOUNDS.memory(node.live.replica)
      fall(node.live.replica)
    }
    return world
  }

  function fall({ memory }: Replica): void {
    const writes = BALLAST_BYTES / 2
    memory.set({ writes: Infinity, peers: Infinity }, { writes, peers: writes + MARGIN })
  }

  /** Returns how many TTLs the first node takes until it refuses one. */
  function takeTtls(world: ExpiryFixture, keys: readonly string[]): number {
    const before = world.refusals().length
    for (const key of keys) world.do(world.nodes[0], `EXPIRE ${key} 3600`)
    return keys.length - (world.refusals().length - before)
  }

  it('takes overwrites and a TTL, and so does its peer', () => {
    const world = worldAfterFall()
    world.do(world.nodes[0], ...UPDATE, 'EXPIRE s 3600')
    assert.deepEqual(world.refusals(), [])
    world.fleet.agree()
  })

  it('takes overwrites and a TTL if the bound has fallen during a large commit', () => {
    const world = new ExpiryFixture(1)
    const [a] = world.nodes
    const { replica } = a.live
    const roomy = { writes: 2 * BALLAST_BYTES, peers: 2 * BALLAST_BYTES + MARGIN }
    replica.memory.set({ writes: Infinity, peers: Infinity }, roomy)
    world.do(a, ...CREATE)
    world.fleet.send(a, [['SET', 'ballast', 'v'.repeat(BALLAST_BYTES)]], () => undefined)
    assert.ok(replica.bytes < BALLAST_BYTES)
    fall(replica)
    world.fleet.pass(200)
    assert.ok(replica.bytes > BALLAST_BYTES)
    world.do(a, ...UPDATE, 'EXPIRE s 3600')
    assert.deepEqual(world.refusals(), [])
  })

  it('takes overwrites after a start beyond that bound', () => {
    const world = worldAfterFall()
    const [a] = world.nodes
    world.fleet.crash(a)
    world.fleet.restart(a)
    fall(a.live.replica)
    world.do(a, ...UPDATE)
    assert.deepEqual(world.refusals(), [])
  })

  it('grows by less than a hundredth, and by no more after a restart', () => {
    const world = new ExpiryFixture(1)
    const [a] = world.nodes
    const keys = Array.from({ length: 100 }, (_, at) => `k${at}`)
    world.do(a, ...keys.map((key) => `SET ${key} ${'v'.repeat(BALLAST_BYTES / keys.length)}`))
    const { bytes } = a.live.replica
    BOUNDS.memory(a.live.replica)
    fall(a.live.replica)
    assert.ok(takeTtls(world, keys) > 0)
    assert.ok(a.live.replica.bytes < 1.01 * bytes)
    world.fleet.crash(a)
    world.fleet.restart(a)
    fall(a.live.replica)
    assert.equal(takeTtls(world, keys.slice(-10)), 0)
  })
})

describe('a map whose heap is full, and whose size is mostly outside of the heap', () => {
  const HEAP_SHARE_BYTES = 1_000
  const keys = Array.from({ length: 200 }, (_, at) => `k${at}`)

  function worldWithValues(): ExpiryFixture {
    const world = new ExpiryFixture(2)
    world.do(world.nodes[0], ...CREATE, ...keys.map((key) => `SET ${key} ${'v'.repeat(10_000)}`))
    world.fleet.agree()
    return world
  }

  /** Sets the limits of a measurement that finds so many bytes free on the heap. */
  function measure({ bytes, memory }: Replica, freeBytes: number): void {
    const peers = bytes - memory.overcountBytes + freeBytes
    const limits = { writes: peers - HEAP_SHARE_BYTES, peers }
    memory.heapShareBytes = HEAP_SHARE_BYTES
    memory.set({ writes: Infinity, peers: Infinity }, limits, limits)
  }

  for (const [source, full] of [
    ['its clients', 0],
    ['a peer', 1],
  ] as const) {
    it(`takes TTLs of ${source} up to a share of the heap, not of its size`, () => {
      const world = worldWithValues()
      const { replica } = world.nodes[full].live
      const before = replica.bytes - replica.memory.overcountBytes
      measure(replica, 0)
      for (const key of keys) world.do(world.nodes[0], `EXPIRE ${key} 3600`)
      world.fleet.pass(10_000)
      const growth = replica.bytes - replica.memory.overcountBytes - before
      assert.ok(growth > 0 && growth < 4 * HEAP_SHARE_BYTES, `${growth} bytes`)
    })
  }

  it('takes overwrites but no TTL after deletes that have freed no heap', () => {
    const world = worldWithValues()
    const [a] = world.nodes
    measure(a.live.replica, 0)
    world.do(a, ...keys.slice(100).map((key) => `DEL ${key}`))
    measure(a.live.replica, -3 * HEAP_SHARE_BYTES)
    world.do(a, ...UPDATE)
    assert.deepEqual(world.refusals(), [])
    world.do(a, 'EXPIRE k0 3600')
    assert.equal(world.refusals().length, 1)
  })
})
