/** Nothing is deleted because time has passed or memory is short, and waiting is cheap (E7, E8, E21, K26). */
import assert from 'node:assert/strict'
import type { SimNode } from '../../../harness/fleet.ts'
import { ExpiryFixture, HOUR_MS, ROUNDS_MS } from './world.ts'

const DAY_MS = 24 * HOUR_MS

const expired = (world: ExpiryFixture, node: SimNode): number =>
  node.live.garbage(world.fleet.now(node).wall).items

function restart({ fleet }: ExpiryFixture, node: SimNode): void {
  fleet.crash(node)
  fleet.restart(node)
  fleet.pass(2_000)
}

function leave({ fleet }: ExpiryFixture, node: SimNode): void {
  fleet.roster.lists.of(node).describe({ isGone: true })
  fleet.dispatch(node, { type: 'tick' })
  fleet.pass(500)
  fleet.crash(node)
}

function sleep({ fleet }: ExpiryFixture, ms: number): void {
  fleet.suspend(ms)
  fleet.pass(15 * 60_000)
}

/** A counter whose first item is gone, so that only a mark can tell when it was created. */
function count(world: ExpiryFixture, node: SimNode, key: string, seconds: number): void {
  world.do(node, `INCR ${key}`, `EXPIRE ${key} ${seconds}`)
  world.do(node, `INCR ${key}`)
}

describe('a member that is silent', () => {
  it('keeps what it has renewed or added to, for a year and against a full majority', () => {
    const world = new ExpiryFixture(3)
    const [a, b, away] = world.nodes
    world.do(a, 'SET renewed v EX 100', 'HSET h f 1 g 2', 'EXPIRE h 100')
    world.fleet.split([away])
    world.do(away, 'PERSIST renewed', 'HSET h i 3', 'PERSIST h')
    sleep(world, 365 * DAY_MS)
    for (const node of [a, b]) world.limit(node, 0)
    world.do(a, 'SET more v')
    world.fleet.pass(ROUNDS_MS)
    assert.deepEqual([world.refusals(), world.waitsFor(a)], [['MEMORY_FULL'], [away.id]])
    for (const node of [a, b]) world.limit(node, 100_000)
    world.fleet.heal()
    world.fleet.agree()
    assert.deepEqual([world.shows(a, 'renewed'), world.shows(b, 'h')], ['v', 'f1,g2,i3'])
  })

  it('holds up nothing new, although the others restart and pods come and go', () => {
    const world = new ExpiryFixture(8, {}, 3)
    const { fleet } = world
    const [a, b, dead] = world.nodes
    world.do(a, 'SET known v EX 100')
    fleet.crash(dead)
    fleet.pass(ROUNDS_MS)
    for (const [turn, pod] of fleet.nodes.slice(3).entries()) {
      fleet.restart(pod)
      fleet.pass(3_000)
      for (const node of [a, b, pod]) count(world, node, `n${turn}.${node.id}`, 30)
      leave(world, pod)
      restart(world, turn % 2 === 0 ? a : b)
    }
    fleet.pass(30_000 + ROUNDS_MS)
    assert.deepEqual(
      [a, b].map((node) => node.live.replica.size),
      [1, 1],
    )
  })

  it('holds up nothing new when every daemon that has met it is gone', () => {
    const world = new ExpiryFixture(3, {}, 2)
    const [a, dead, successor] = world.nodes
    world.do(a, 'SET known v EX 100')
    world.fleet.crash(dead)
    world.fleet.pass(ROUNDS_MS)
    count(world, a, 'n', 60)
    world.fleet.restart(successor)
    world.fleet.pass(3_000)
    leave(world, a)
    world.fleet.pass(100_000 + ROUNDS_MS)
    assert.deepEqual([successor.live.replica.size, world.waitsFor(successor)], [1, [dead.id]])
  })

  it('is named by a daemon that has forgotten it, has no other peer, and so keeps its keys', () => {
    const world = new ExpiryFixture(2, { forgetAfterMs: HOUR_MS })
    const [a, dead] = world.nodes
    world.do(a, 'SET known v EX 100')
    world.fleet.crash(dead)
    sleep(world, 2 * HOUR_MS)
    world.fleet.pass(2 * HOUR_MS)
    assert.deepEqual([a.live.replica.size, world.waitsFor(a)], [1, [dead.id]])
    world.forget(dead)
    world.fleet.pass(ROUNDS_MS)
    assert.equal(a.live.replica.size, 0)
  })

  it('causes few rounds while the same keys wait for it', () => {
    const world = new ExpiryFixture(3)
    const [a, b, dead] = world.nodes
    world.do(a, 'SET known v EX 100')
    world.fleet.crash(dead)
    world.fleet.pass(HOUR_MS)
    const rounds = [a, b].map(({ live }) => live.counters()['collectionRounds'] ?? 0)
    assert.ok(rounds[0]! + rounds[1]! < 20, rounds.join())
  })

  it('frees its own readings while it is offline, also those of earlier runs', () => {
    const world = new ExpiryFixture(2)
    const [hub, device] = world.nodes
    world.do(device, 'SET delivered v EX 100')
    world.fleet.crash(hub)
    world.fleet.pass(ROUNDS_MS)
    for (let run = 0; run < 4; run++) {
      world.do(device, `SET r${run} v EX 60`)
      count(world, device, `n${run}`, 60)
      restart(world, device)
    }
    world.fleet.pass(4 * ROUNDS_MS)
    assert.equal(device.live.replica.size, 1)
  })

  it('keeps its undelivered readings through two starts with a fast clock', () => {
    const world = new ExpiryFixture(2)
    const [hub, device] = world.nodes
    world.fleet.crash(hub)
    world.fleet.pass(ROUNDS_MS)
    world.do(device, 'SET reading v EX 9000')
    device.wallAhead = DAY_MS
    for (const key of ['a', 'b']) {
      restart(world, device)
      world.do(device, `SET ${key} v`)
      world.fleet.pass(4 * ROUNDS_MS)
    }
    assert.equal(device.live.replica.size, 3)
  })

  for (const end of ['leaves', 'restarts'] as const) {
    it(`keeps a key that it got from a courier, which then ${end}`, () => {
      const world = new ExpiryFixture(3)
      const { fleet } = world
      const [hub, courier, away] = world.nodes
      world.do(hub, 'SET other v EX 9000')
      fleet.split([away])
      fleet.pass(ROUNDS_MS)
      world.do(hub, 'SET k v EX 60')
      fleet.partition(hub, courier)
      fleet.connect(courier, away)
      assert.ok(fleet.until(() => world.shows(away, 'k') === 'v', ROUNDS_MS))
      if (end === 'restarts') fleet.crash(courier)
      fleet.partition(courier, away)
      world.do(away, 'PERSIST k')
      if (end === 'restarts') fleet.restart(courier)
      fleet.connect(hub, courier)
      fleet.pass(300)
      if (end === 'leaves') leave(world, courier)
      fleet.pass(HOUR_MS)
      fleet.connect(hub, away)
      fleet.agree()
      assert.equal(world.shows(hub, 'k'), 'v')
    })
  }

  it('keeps a key that it got with a timestamp from the future', () => {
    const world = new ExpiryFixture(3)
    const [a, b, away] = world.nodes
    world.jumpClock(b, HOUR_MS)
    world.do(b, 'SET k v')
    world.jumpClock(b, -HOUR_MS)
    world.do(a, 'EXPIRE k 7200')
    world.fleet.split([away])
    world.do(away, 'PERSIST k')
    world.fleet.pass(ROUNDS_MS)
    world.do(a, 'SET new v EX 1')
    world.fleet.pass(ROUNDS_MS)
    assert.equal(expired(world, a), 0)
    world.fleet.pass(3 * HOUR_MS)
    world.fleet.heal()
    world.fleet.agree()
    assert.equal(world.shows(a, 'k'), 'v')
  })

  it('holds up nothing new after a daemon has noted its horizon by a fast clock', () => {
    const world = new ExpiryFixture(4)
    const [a, , , dead] = world.nodes
    world.do(a, 'SET other v EX 900000')
    world.fleet.crash(dead)
    world.fleet.split([a])
    world.jumpClock(a, DAY_MS)
    world.fleet.pass(5_000)
    world.fleet.network.heal()
    world.fleet.pass(5_000)
    world.jumpClock(a, -DAY_MS)
    for (const key of ['first', 'second', 'third']) {
      world.do(a, `SET ${key} v EX 1`)
      world.fleet.pass(ROUNDS_MS)
    }
    assert.deepEqual(a.live.replica.siblings('third'), [])
  })

  describe('and has confirmed', () => {
    function visit(world: ExpiryFixture, device: SimNode): void {
      const [hub] = world.nodes
      world.fleet.connect(hub, device)
      world.fleet.pass(ROUNDS_MS)
      world.fleet.partition(hub, device)
      world.fleet.pass(2_000)
    }

    it('is not asked again after a restart of the hub, or the departure of a pod', () => {
      const world = new ExpiryFixture(4, { isStar: true })
      const [hub, first, second, pod] = world.nodes
      count(world, hub, 'n', 5)
      world.fleet.split([first])
      world.fleet.split([second])
      world.fleet.pass(ROUNDS_MS)
      visit(world, first)
      restart(world, hub)
      world.fleet.pass(ROUNDS_MS)
      leave(world, pod)
      assert.deepEqual(world.waitsFor(hub), [second.id])
      visit(world, second)
      assert.equal(hub.live.replica.size, 0)
    })

    it('is asked again about a TTL that another device had shortened before', () => {
      const world = new ExpiryFixture(3, { isStar: true })
      const [hub, first, second] = world.nodes
      world.do(hub, 'SET k v EX 9000', 'SET other v EX 1')
      world.fleet.split([first])
      world.fleet.split([second])
      world.do(second, 'EXPIRE k 1')
      world.fleet.pass(ROUNDS_MS)
      visit(world, first)
      world.do(first, 'PERSIST k')
      visit(world, second)
      restart(world, hub)
      visit(world, second)
      visit(world, first)
      assert.equal(world.shows(hub, 'k'), 'v')
    })
  })

  describe('and has counted', () => {
    for (const reset of ['DEL n', 'SET n 0']) {
      it(`does not bring its total back a year after "${reset}" on a full hub`, () => {
        const world = new ExpiryFixture(2)
        const [hub, device] = world.nodes
        world.do(device, 'INCRBY n 1000')
        world.fleet.split([device])
        world.do(hub, reset)
        world.do(device, 'INCR n')
        world.limit(hub, 0)
        world.do(hub, 'SET more v')
        sleep(world, 365 * DAY_MS)
        assert.deepEqual([world.refusals(), world.waitsFor(hub)], [['MEMORY_FULL'], [device.id]])
        world.limit(hub, 100_000)
        world.fleet.heal()
        world.fleet.pass(ROUNDS_MS)
        sleep(world, 8 * DAY_MS)
        assert.deepEqual([world.shows(hub, 'n'), world.shows(device, 'n')], ['1', '1'])
        assert.equal(hub.live.replica.tombstones.items, 0)
      })
    }

    it('does not bring back the total of a counter that was deleted after its expiry', () => {
      const world = new ExpiryFixture(2)
      const [hub, device] = world.nodes
      world.do(device, 'INCRBY n 1000', 'EXPIRE n 10')
      world.fleet.split([device])
      world.do(device, 'PERSIST n', 'INCR n')
      world.fleet.pass(ROUNDS_MS)
      world.do(hub, 'DEL n')
      sleep(world, 30 * DAY_MS)
      world.fleet.heal()
      world.fleet.agree()
      assert.equal(world.shows(hub, 'n'), '1')
    })

    /** Leaves the daemon with a rollup of its earlier increments, and one more increment. */
    function countWeeksLater(world: ExpiryFixture, node: SimNode, command: string): void {
      sleep(world, 22 * DAY_MS)
      world.do(node, command)
    }

    for (const [increment, total] of [
      ['INCRBY n 1', '2'],
      ['INCRBYFLOAT n 0.25', '0.5'],
    ] as const) {
      for (const age of ['young', 'old']) {
        it(`shows ${total} after both sides have deleted its ${age} counter`, () => {
          const world = new ExpiryFixture(2)
          const [hub, device] = world.nodes
          world.do(device, 'INCRBY n 1000', increment)
          if (age === 'old') countWeeksLater(world, device, increment)
          world.fleet.split([device])
          for (const node of [hub, device]) world.do(node, 'DEL n')
          countWeeksLater(world, device, increment)
          countWeeksLater(world, device, increment)
          world.fleet.heal()
          world.fleet.agree()
          assert.deepEqual([world.shows(hub, 'n'), world.shows(device, 'n')], [total, total])
        })
      }
    }

    it('loses what a delete has seen of a total that it has rolled up since', () => {
      const world = new ExpiryFixture(2)
      const [hub, device] = world.nodes
      world.do(device, 'INCRBY n 1000')
      world.fleet.split([device])
      world.do(hub, 'DEL n')
      sleep(world, DAY_MS)
      world.do(device, 'INCR n')
      countWeeksLater(world, device, 'INCR n')
      world.fleet.heal()
      world.fleet.agree()
      assert.equal(world.shows(hub, 'n'), '2')
    })

    it('keeps a total that expired there while another member renewed it', () => {
      const world = new ExpiryFixture(2)
      const [hub, device] = world.nodes
      world.do(device, 'INCRBY n 1000', 'EXPIRE n 100')
      world.fleet.split([device])
      world.do(hub, 'PERSIST n')
      countWeeksLater(world, device, 'INCR n')
      countWeeksLater(world, device, 'INCR n')
      world.fleet.heal()
      world.fleet.agree()
      assert.deepEqual([world.shows(hub, 'n'), world.shows(device, 'n')], ['1002', '1002'])
    })

    it('leaves no tombstone for good once it is removed', () => {
      const world = new ExpiryFixture(3)
      const [a, b, dead] = world.nodes
      world.do(dead, 'INCR n')
      world.fleet.crash(dead)
      world.do(a, 'DEL n')
      sleep(world, 8 * DAY_MS)
      assert.equal(b.live.replica.size, 1)
      world.forget(dead)
      sleep(world, HOUR_MS)
      assert.deepEqual(
        [a, b].map((node) => node.live.replica.size),
        [0, 0],
      )
    })
  })
})

describe('a linked member that cannot confirm', () => {
  it('promises with a slow clock, and keeps the promise offline and after a restart', () => {
    const world = new ExpiryFixture(4)
    const [a, , slow, dead] = world.nodes
    world.do(a, 'SET waits v EX 20')
    world.fleet.crash(dead)
    world.jumpClock(slow, -HOUR_MS)
    world.fleet.pass(ROUNDS_MS)
    world.do(a, 'SET freed v EX 1', 'SET live v EX 9000')
    world.fleet.pass(2 * ROUNDS_MS)
    assert.deepEqual([a.live.replica.size, world.shows(slow, 'waits')], [2, 'v'])
    world.fleet.split([slow])
    restart(world, slow)
    world.do(slow, 'PERSIST waits')
    world.do(slow, 'PERSIST live')
    world.do(slow, 'SET waits new')
    assert.deepEqual(world.refusals(), ['CLOCK_NOT_SET'])
  })

  it('promises with no room for TTLs, and updates keys again when it has caught up', () => {
    const world = new ExpiryFixture(2)
    const [a, full] = world.nodes
    const keys = Array.from({ length: 40 }, (_, at) => `k${at}`)
    world.do(a, ...keys.map((key) => `INCR ${key}`), 'INCR kept')
    const { replica } = full.live
    const peers = replica.bytes - replica.memory.overcountBytes
    replica.memory.set({ writes: Infinity, peers: Infinity }, { writes: peers - 4_000, peers })
    for (const key of keys) world.do(a, `EXPIRE ${key} 9000`)
    world.do(a, 'SET brief v EX 1')
    world.fleet.pass(ROUNDS_MS)
    assert.equal(expired(world, a), 0)
    world.fleet.split([full])
    restart(world, full)
    world.do(full, 'INCR k39')
    assert.deepEqual(world.refusals(), ['MEMORY_FULL'])
    world.fleet.heal()
    world.fleet.pass(2 * ROUNDS_MS)
    world.do(full, 'INCR kept')
    assert.equal(world.shows(a, 'kept'), '2')
  })
})
