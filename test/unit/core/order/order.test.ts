/** The order of writes, rule by rule, in small simulated fleets under the oracle. */
import assert from 'node:assert/strict'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { WATERMARK_ENTRIES_MAX } from '../../../../src/core/map/watermarks/watermarks.ts'
import { ORDER_WAIT_MS } from '../../../../src/core/contract/settings.ts'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { del, MINUTE_MS, OrderCluster, put } from '../../../harness/order-cluster.ts'

describe('causal write order:', () => {
  it('if gossip loses a write, a replica holds back the next write and pulls the lost write immediately', () => {
    const world = new OrderCluster()
    const { a, b } = world
    world.lose(a, put('data'))
    world.do(a, put('pointer'))
    assert.deepEqual(world.keys(b), [])
    assert.equal(world.order(b).waitingWrites, 1)
    world.shows(b, ['data', 'pointer'], 500)
    assert.deepEqual([world.oracle.commits.notKept, world.order(b).waitingBytes], [0, 0])
  })

  it('the rename of a large value stays atomic if the writer crashes before sending the value', () => {
    const world = new OrderCluster({ faults: { linkDelay: [100, 100] } })
    const { a, b } = world
    world.do(a, put('tmp', 20_000))
    world.shows(b, ['tmp'])
    world.do(a, put('live', 20_000), del('tmp'))
    world.crash(a, a.disk.batches)
    world.pass(5 * MINUTE_MS)
    assert.deepEqual(world.keys(b), ['tmp'])
    world.restart(a)
    world.shows(b, ['live'])
    assert.equal(world.oracle.commits.notKept, 0)
  })

  it("if a writer's crash loses a write, a peer hides the next write and logs a warning", () => {
    const world = new OrderCluster()
    const { a, b } = world
    world.lose(a, put('data'))
    world.do(a, put('pointer'))
    world.crash(a, a.disk.batches)
    world.pass(5 * MINUTE_MS)
    assert.deepEqual(world.keys(b), [])
    assert.deepEqual(world.logged(b), ['WRITES_INCOMPLETE'])
    assert.deepEqual([world.order(b).state, world.order(b).waitingBytes], ['kept', 0])
  })

  it("a replica keeps a writer's writes in order across a long partition", () => {
    const world = new OrderCluster()
    const { a, b } = world
    world.lose(a, put('data'))
    world.do(a, put('pointer'))
    world.partition(a, b)
    world.pass(3 * ORDER_WAIT_MS)
    world.connect(a, b)
    world.shows(b, ['data', 'pointer'])
    assert.equal(world.oracle.commits.notKept, 0)
  })

  it("a daemon's writes stay in order across a restart of that daemon", () => {
    const world = new OrderCluster({ nodes: 3, topology: (x, y) => x.index === 1 || y.index === 1 })
    const { a, b, c } = world
    world.lose(a, put('before'))
    world.crash(a, a.disk.batches)
    world.restart(a)
    world.shows(b, ['before'])
    world.do(a, put('later'))
    world.shows(c, ['before', 'later'])
    assert.equal(world.oracle.commits.notKept, 0)
  })

  it('a delete waits for the overwrite that it removes, and so does the rest of its write (O2)', () => {
    const world = new OrderCluster({ nodes: 3 })
    const { a, b, c } = world
    world.do(a, put('order'))
    world.partition(a, c)
    world.partition(b, c)
    world.do(a, put('order'))
    world.do(b, del('order'), put('shipped'))
    world.gossipsLatest(b, c)
    assert.deepEqual([world.keys(c), world.order(c).waitingWrites], [['order'], 1])
    world.connect(b, c)
    world.shows(c, ['shipped'])
  })

  it("the first write after a restart waits for the previous run's last write (O3)", () => {
    const world = new OrderCluster({ nodes: 3 })
    const { a, b, c } = world
    world.partition(a, c)
    world.partition(b, c)
    world.do(a, put('before'))
    world.crash(a, a.disk.batches)
    world.restart(a)
    world.pass(3_000)
    world.do(a, put('later'))
    world.gossipsLatest(a, c)
    assert.deepEqual([world.keys(c), world.order(c).waitingWrites], [[], 1])
    world.connect(b, c)
    world.shows(c, ['before', 'later'])
  })

  it('range reconciliation takes no single key of a write that is later than its pull (O7)', () => {
    const world = new OrderCluster({ faults: { linkDelay: [100, 100] } })
    const { a, b } = world
    world.do(a, put('x'))
    world.shows(b, ['x'])
    world.partition(a, b)
    world.do(a, del('x'))
    world.restartWithoutLogs(a)
    world.faults.gossipLoss = 1
    const old = b.live.replica.siblings('x')[0]!
    let hasWritten = false
    world.observers.push({
      after: (node, event) => {
        const message = event.type === 'message' && decodeLinkMessage(event.bytes)
        const isAsked = node === a && typeof message === 'object' && message.type === 'rangesAsk'
        if (isAsked && !hasWritten) world.schedule(0, () => world.write(a, [put('x'), put('y')]))
        hasWritten ||= isAsked
        const hasNewX = b.live.replica.siblings('x').some(({ actor }) => actor !== old.actor)
        assert.equal(hasNewX, world.keys(b).includes('y'))
      },
    })
    world.connect(a, b)
    world.shows(b, ['x', 'y'])
  })

  it('a replica applies missed deletes and puts atomically, even if their writer has restarted since', () => {
    const world = new OrderCluster()
    const { a, b } = world
    world.do(a, put('x'))
    world.partition(a, b)
    world.do(a, del('x'))
    world.do(a, put('y'))
    world.crash(a, a.disk.batches)
    world.restart(a)
    world.connect(a, b)
    world.shows(b, ['y'])
    assert.equal(world.oracle.commits.notKept, 0)
  })

  it('a replica suspends the guarantee while it applies a large pull of deletes in several commits', () => {
    const world = new OrderCluster({ sizes: { ...SIZES, atomic: { items: 4, bytes: 1e6 } } })
    const { a, b } = world
    const keys = Array.from({ length: 20 }, (_, at) => `k${at}`)
    world.do(a, ...keys.map((key) => put(key)))
    world.partition(a, b)
    world.do(a, ...keys.map(del))
    world.crash(a, a.disk.batches)
    world.restart(a)
    world.connect(a, b)
    world.shows(b, [])
    world.returnsToOrder(b, 100)
    assert.ok(world.oracle.commits.notKept >= 3)
    assert.equal(b.live.counters()['repairKeysByRangeStep'], 0)
  })

  it('a replica restores the guarantee only after all keys arrive, even if a key is overwritten mid-pull', () => {
    const sizes = { ...SIZES, atomic: { items: 2, bytes: 50_000 } }
    const world = new OrderCluster(
      { sizes },
      ({ settings }) => (settings.repair.windowBytes = 40_000),
    )
    const { a, b } = world
    world.faults.bandwidth = 80_000
    const keys = [1, 2, 3, 4, 5, 6, 7, 8].map((n) => `large${n}`)
    world.do(a, ...keys.map((key) => put(key, 30_000)))
    assert.ok(world.until(() => world.keys(b).length > 0, MINUTE_MS))
    world.lose(a, put('large8'))
    world.returnsToOrder(b)
    assert.deepEqual(world.keys(b), keys)
  })

  it('the last member gives up on a missing write after two minutes, although nothing else wakes it', () => {
    const world = new OrderCluster({}, ({ settings }) => (settings.order = { wait: 0 }))
    const { a, b } = world
    world.lose(a, put('data'))
    world.do(a, put('pointer'))
    world.crash(a, a.disk.batches)
    world.pass(MINUTE_MS)
    world.roster.remove(a)
    world.pass(MINUTE_MS / 2)
    assert.equal(world.order(b).state, 'catching-up')
    world.pass(MINUTE_MS / 2 + 1_000)
    assert.equal(world.order(b).state, 'kept')
  })

  it('a replica at its memory limit applies an atomic put and delete that needs no extra memory', () => {
    const world = new OrderCluster()
    const { a, b } = world
    world.do(a, put('old', 10_000))
    b.live.replica.memory.set({ writes: 0, peers: 0 })
    world.do(a, put('new', 10_000), del('old'))
    assert.deepEqual([world.keys(b), world.order(b).state], [['new'], 'kept'])
    world.do(a, put('more'))
    assert.deepEqual([world.keys(b), world.order(b).state], [['new'], 'catching-up'])
    world.do(a, del('new'))
    assert.deepEqual(world.keys(b), [], 'deletes still arrive')
  })

  it('the hold-back queue stays within its memory limit without losing writes', () => {
    const world = new OrderCluster({
      sizes: { ...SIZES, atomic: { items: 1_000, bytes: 200_000 } },
    })
    const { a, b } = world
    world.settings.repair.gapDelay = 5_000
    world.lose(a, put('first'))
    for (let at = 0; at < 15; at++) {
      world.do(a, put(`k${at}`, 10_000))
      assert.ok(world.order(b).waitingBytes <= 100_000)
    }
    assert.ok(world.until(() => world.keys(b).length === 16, MINUTE_MS))
  })

  it("a named map stages by the daemon's memory if that is less than its size allows", () => {
    const world = new OrderCluster({
      sizes: { ...SIZES, atomic: { items: 1_000, bytes: 200_000 } },
    })
    const { a, b } = world
    Object.assign(b.live.replica.memory, { hasHardLimits: true, heapShareBytes: 25_000 })
    world.settings.repair.gapDelay = 5_000
    world.lose(a, put('first'))
    for (let at = 0; at < 15; at++) {
      world.do(a, put(`k${at}`, 10_000))
      assert.ok(world.order(b).waitingBytes <= 25_000)
    }
    assert.ok(world.until(() => world.keys(b).length === 16, MINUTE_MS))
  })

  it('a full replica does not keep the writes that it has skipped in the hold-back queue', () => {
    const world = new OrderCluster()
    const { a, b } = world
    b.live.replica.memory.set({ writes: 0, peers: 0 })
    for (let at = 0; at < 15; at++) world.do(a, put(`k${at}`, 1_000))
    assert.deepEqual([world.keys(b), world.order(b).waitingBytes], [[], 0])
    b.live.replica.memory.set({ writes: Infinity, peers: Infinity })
    const isWhole = (): boolean => world.keys(b).length === 15 && world.order(b).state === 'kept'
    assert.ok(world.until(isWhole, MINUTE_MS))
  })

  it("a Pub/Sub message waits for its author's preceding write, and is dropped if that write is lost", () => {
    const world = new OrderCluster()
    const { a, b } = world
    const follow = (): number => {
      const dot = a.live.replica.watermarks.lastDot!
      return world.ask(b, (id) => ({ type: 'follow', id, author: a.id, dot }))
    }
    world.lose(a, put('x'))
    const first = follow()
    assert.ok(world.until(() => world.awaited(first) === 0, 500))
    assert.deepEqual(world.keys(b), ['x'])
    world.lose(a, put('y'))
    const second = follow()
    world.crash(a)
    world.pass(5 * MINUTE_MS)
    assert.equal(world.awaited(second), 1)
  })

  it('a replica does not claim the guarantee while a write from an older release is missing', () => {
    const world = new OrderCluster({ nodes: 3 }, ({ a }) => (a.gossipsWithoutOrder = true))
    const { a, b } = world
    world.lose(a, put('data'))
    world.do(a, put('pointer'))
    world.crash(a, a.disk.batches)
    world.pass(30_000)
    assert.deepEqual([world.keys(b), world.order(b).state], [['pointer'], 'catching-up'])
    a.gossipsWithoutOrder = false
    world.restartWithoutLogs(a)
    world.shows(b, ['data', 'pointer'])
    world.returnsToOrder(b)
  })

  it('a pull in several parts includes recent writes, because any part may show their effect', () => {
    const sizes = { ...SIZES, actorsInline: 0, actorsPerPull: 1 }
    const world = new OrderCluster({ nodes: 3, sizes }, ({ settings }) => {
      settings.repair.pullDelay = 2 * MINUTE_MS
    })
    const { a, b, c } = world
    b.pullsInParts = true
    world.partition(a, b)
    world.lose(a, put('old'))
    world.shows(c, ['old'], 5 * MINUTE_MS)
    world.lose(c, put('recent'))
    assert.ok(world.until(() => world.keys(b).length > 0, 5 * MINUTE_MS))
    assert.ok(world.until(() => b.live.links.peers.get(c.id)!.session === undefined, MINUTE_MS))
    assert.deepEqual(world.keys(b), ['old', 'recent'])
  })

  it('the guarantee holds on a new member even if the fleet has had more writer ids than a replica can track', () => {
    const world = new OrderCluster()
    const { a, b } = world
    world.crash(b)
    for (let run = 0; run < WATERMARK_ENTRIES_MAX + 10; run++) {
      world.do(a, put(`k${run}`))
      world.crash(a, a.disk.batches)
      world.restart(a)
    }
    world.replaceDisk(b, undefined)
    world.restart(b)
    assert.ok(world.until(() => world.keys(b).length === WATERMARK_ENTRIES_MAX + 10, MINUTE_MS))
    world.returnsToOrder(b, 5_000)
    const { notKept } = world.oracle.commits
    world.lose(a, del('k0'))
    world.do(a, put('last'))
    assert.ok(world.until(() => world.keys(b).includes('last'), 1_000))
    assert.equal(world.oracle.commits.notKept, notKept)
  })
})
