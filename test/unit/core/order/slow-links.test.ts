/** The order of writes while a backlog or a large write takes long to arrive. */
import assert from 'node:assert/strict'
import type { LocalMutation } from '../../../../src/core/data-types/write/put-delete.ts'
import { ORDER_WAIT_MS } from '../../../../src/core/contract/settings.ts'
import {
  createCommittedView,
  mergedValueBytes,
  readMergedValue,
  visibleKeyType,
} from '../../../../src/core/data-types/read/reading.ts'
import { toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { SETTINGS } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { runOf } from '../../../harness/redis-fleet.ts'
import { del, MINUTE_MS, OrderCluster, put } from '../../../harness/order-cluster.ts'

describe('causal write order on a slow link:', () => {
  describe('a device that is online for 5 s at 40 kB/s', () => {
    /** `a` has written 30 kB `count` times while it was offline, `ageMs` ago. */
    function backlog(count: number, ageMs: number): OrderCluster {
      const world = new OrderCluster()
      world.faults.bandwidth = 40_000
      world.partition(world.a, world.b)
      world.do(world.a, put('first'))
      for (let n = 1; n < count; n++) world.do(world.a, put(`k${n}`, 30_000))
      world.pass(ageMs)
      return world
    }

    /** The number of keys that `b` shows after a window and the two minutes that follow it. */
    function afterWindow(world: OrderCluster): number {
      world.connect(world.a, world.b)
      assert.ok(world.until(() => world.network.linked(world.a, world.b), MINUTE_MS))
      world.pass(5_000)
      world.partition(world.a, world.b)
      world.pass(2 * MINUTE_MS)
      return world.keys(world.b).length
    }

    it('delivers a part of a long backlog in each window (O8)', () => {
      const world = backlog(60, 2 * MINUTE_MS)
      for (let shown = 0, windows = 1; shown < 60; windows++) {
        const before = shown
        shown = afterWindow(world)
        assert.ok(shown > before && windows <= 12, `${shown} keys after window ${windows}`)
      }
      assert.equal(world.order(world.b).state, 'kept')
    })

    it('keeps the order again once another peer has brought the rest of the backlog (O8)', () => {
      const world = new OrderCluster({ nodes: 3 })
      const { a, b, c } = world
      const setLinksOfB = (how: 'partition' | 'connect', ...peers: SimNode[]): void =>
        peers.forEach((peer) => world[how](peer, b))
      setLinksOfB('partition', a, c)
      for (let n = 0; n < 60; n++) world.do(a, put(`k${n}`, 30_000))
      world.pass(2 * MINUTE_MS)
      world.faults.bandwidth = 40_000
      assert.ok(afterWindow(world) > 0)
      world.faults.bandwidth = Infinity
      setLinksOfB('connect', c)
      world.returnsToOrder(b)
      setLinksOfB('partition', c)
      world.do(a, put('x', 30_000), put('y', 30_000))
      const { notKept } = world.oracle.commits
      setLinksOfB('connect', a)
      assert.ok(world.until(() => world.keys(b).length === 62, MINUTE_MS))
      assert.equal(world.oracle.commits.notKept, notKept)
    })

    for (const [what, count, ageMs] of [
      ['that could have arrived within order.wait', 11, 2 * MINUTE_MS],
      ['whose link is reset before its writes have waited for order.wait', 30, 0],
    ] as const) {
      it(`shows no part of a backlog ${what} (O4)`, () => {
        const world = backlog(count, ageMs)
        world.connect(world.a, world.b)
        assert.ok(world.until(() => world.network.linked(world.a, world.b), MINUTE_MS))
        world.pass(4_000)
        world.drop(world.a, world.b)
        world.partition(world.a, world.b)
        world.pass(2 * MINUTE_MS)
        assert.deepEqual([world.keys(world.b), world.order(world.b).state], [[], 'kept'])
      })
    }
  })

  describe('during a catch-up of two minutes, a fresh write (O12)', () => {
    const values = ({ live }: SimNode, key: string): number[] =>
      live.replica.siblings(key).map((item) => item.value().length)

    /** The receiver has a stale value of one byte, and takes gossip out of order. */
    function catchingUp(...missed: LocalMutation[]): OrderCluster {
      const repair = { ...SETTINGS.repair, bytesPerSecond: 8_000 }
      const world = new OrderCluster({ settings: { ...SETTINGS, repair } })
      const { a, b } = world
      world.do(a, put('busy'))
      world.partition(a, b)
      for (let at = 0; at < 120; at++) world.do(a, put(`fill${at}`, 8_000))
      world.do(a, ...missed)
      world.heal()
      world.connect(a, b)
      assert.ok(world.until(() => world.order(b).state === 'catching-up', MINUTE_MS))
      return world
    }

    function showsAheadOfBacklog(world: OrderCluster, key: string, bytes: number): void {
      assert.ok(world.until(() => values(world.b, key).includes(bytes), MINUTE_MS))
      assert.deepEqual(values(world.b, key), [bytes])
      assert.deepEqual(values(world.b, 'fill119'), [])
    }

    for (const [what, missed] of [
      ['overwritten', put('busy', 2)],
      ['deleted', del('busy')],
    ] as const) {
      it(`replaces a stale value that was ${what} in between, ahead of the backlog`, () => {
        const world = catchingUp(missed)
        world.do(world.a, put('busy', 3))
        showsAheadOfBacklog(world, 'busy', 3)
        world.returnsToOrder(world.b, 5 * MINUTE_MS)
        assert.equal(world.b.live.replica.unfinishedPulls.size, 0)
      })
    }

    it('uncovers no value of another type or of a reset counter when it expires', () => {
      const cases = {
        hash: ['HSET hash f 1', 'HSET hash f 2', 'SET hash 100'],
        set: ['SADD set a', 'DEL set', 'SET set 100'],
        counter: ['INCR counter', 'DEL counter', 'INCRBY counter 100'],
        number: ['INCR number', 'SET number 0', 'INCRBY number 100'],
      }
      const repair = { ...SETTINGS.repair, bytesPerSecond: 8_000 }
      const world = new OrderCluster({ settings: { ...SETTINGS, repair } })
      const { a, b } = world
      const run = (line: string): void => {
        world.command(a, runOf(line.split(' ')), false, line.length)
        world.pass(50)
      }
      const runStep = (step: number): void => {
        for (const steps of Object.values(cases)) run(steps[step]!)
      }
      const textOf = (key: string): string | undefined => {
        const [view, { wall }] = [createCommittedView(b.live.replica), world.now(b)]
        const value = readMergedValue(view, key, key, wall)
        return value ? toBinaryString(mergedValueBytes(value)) : visibleKeyType(view, key, wall)
      }
      runStep(0)
      world.partition(a, b)
      for (let at = 0; at < 120; at++) world.do(a, put(`fill${at}`, 8_000))
      runStep(1)
      world.heal()
      world.connect(a, b)
      assert.ok(world.until(() => world.order(b).state === 'catching-up', MINUTE_MS))
      runStep(2)
      world.pass(20_000)
      const shown = Object.keys(cases).filter((key) => textOf(key) === '100')
      for (const key of Object.keys(cases)) run(`PEXPIRE ${key} 1000`)
      world.pass(20_000)
      assert.equal(world.order(b).state, 'catching-up')
      assert.deepEqual(shown.map(textOf).filter(Boolean), [])
      assert.ok(shown.includes('counter') && shown.includes('number'))
      world.returnsToOrder(b, 5 * MINUTE_MS)
      assert.deepEqual(Object.keys(cases).map(textOf).filter(Boolean), [])
    })

    it('needs no request if its key is new, or has the value that it replaces', () => {
      const world = catchingUp(put('busy', 2))
      let requests = 0
      world.observers.push({
        before: (_node, event) => {
          const message = event.type === 'message' ? decodeLinkMessage(event.bytes) : 'unknown'
          if (typeof message === 'object' && message.type === 'resolve') requests++
        },
      })
      for (const bytes of [3, 4]) {
        world.do(world.a, put('new', bytes))
        showsAheadOfBacklog(world, 'new', bytes)
      }
      assert.equal(requests, 0)
    })

    it('arrives also when the pull has no room to remember more new keys', () => {
      const world = catchingUp(put('busy', 2))
      world.b.live.replica.memory.heapShareBytes = 1_000
      world.drop(world.a, world.b)
      world.pass(5_000)
      const keys = Array.from({ length: 20 }, (_, at) => `new${at}`)
      for (const key of keys) {
        world.do(world.a, put(key, 3))
        world.pass(500)
      }
      for (const key of keys) showsAheadOfBacklog(world, key, 3)
    })
  })

  describe('while a large write crosses a slow link,', () => {
    function slowValue(): OrderCluster {
      const world = new OrderCluster({ nodes: 3 })
      world.settings.repair.sessionTimeout = 10 * MINUTE_MS
      world.partition(world.a, world.c)
      world.faults.bandwidth = 8_000
      world.do(world.a, ...[1, 2, 3, 4, 5, 6, 7, 8].map((n) => put(`large${n}`, 30_000)))
      return world
    }

    it('the receiver hides the next write until a timeout, then applies it out of order', () => {
      const world = slowValue()
      const { a, b } = world
      world.do(a, put('small'))
      world.pass(ORDER_WAIT_MS - 500)
      assert.deepEqual([world.keys(b), world.order(b).state], [[], 'kept'])
      assert.ok(world.until(() => world.keys(b).includes('small'), 3_000))
      const { state, members, isPartial } = world.order(b)
      assert.deepEqual(
        [state, members, isPartial],
        ['catching-up', [{ peer: a.id, name: a.id }], true],
      )
      world.returnsToOrder(b)
      assert.equal(world.keys(b).length, 9)
    })

    it('the writes of a healthy daemon are not delayed', () => {
      const world = slowValue()
      world.do(world.c, put('healthy'))
      world.shows(world.b, ['healthy'], 200)
    })

    it('a client that awaits the next write on the receiver also waits for the large write', () => {
      const world = slowValue()
      const { a, b } = world
      world.do(a, put('small'))
      const target = { dots: [a.live.replica.watermarks.lastDot!], gone: [] }
      const id = world.ask(b, (id) => ({ type: 'await', id, target, withinMs: 5 * MINUTE_MS }))
      world.until(() => world.awaited(id) !== undefined, 5 * MINUTE_MS)
      assert.deepEqual([world.awaited(id), world.keys(b).length], [0, 9])
    })

    it('repeated disconnects do not hold the write back forever', () => {
      const world = slowValue()
      for (let times = 0; times < 40 && world.keys(world.b).length < 8; times++) {
        world.pass(9_000)
        world.drop(world.a, world.b)
      }
      assert.equal(world.keys(world.b).length, 8)
    })

    it('the status "catching-up" survives a restart of the receiver', () => {
      const world = slowValue()
      const { a, b } = world
      assert.ok(world.until(() => world.order(b).state === 'catching-up', MINUTE_MS))
      world.crash(a, a.disk.batches)
      world.crash(b, b.disk.batches)
      world.restart(b)
      assert.equal(world.order(b).state, 'catching-up')
    })
  })

  for (const isMember of [false, true]) {
    const title = isMember
      ? 'a replica reports "catching-up" while an offline member has the only copy of a missing write'
      : 'a replica gives up on a missing write, and logs ORDER_BROKEN, once the author is removed from the fleet'
    it(title, () => {
      const world = new OrderCluster({ nodes: 3 }, ({ settings }) => (settings.order = { wait: 0 }))
      const { a, b } = world
      world.lose(a, put('data'))
      world.do(a, put('pointer'))
      world.crash(a, a.disk.batches)
      world.pass(MINUTE_MS)
      if (!isMember) world.roster.remove(a)
      world.pass(10 * MINUTE_MS)
      assert.equal(world.order(b).state, isMember ? 'catching-up' : 'kept')
      const alarms = [b, world.c].flatMap((node) => world.logged(node))
      assert.equal(alarms.includes('ORDER_BROKEN'), !isMember)
    })
  }
})
