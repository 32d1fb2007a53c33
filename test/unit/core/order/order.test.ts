/** The order of writes, rule by rule, in small simulated fleets under the oracle. */
import assert from 'node:assert/strict'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import type { LocalMutation } from '../../../../src/core/data-types/write/put-delete.ts'
import type { CoreEffect } from '../../../../src/core/contract/events.ts'
import { WATERMARK_ENTRIES_MAX } from '../../../../src/core/map/watermarks/watermarks.ts'
import { ORDER_WAIT_MS } from '../../../../src/core/contract/settings.ts'
import {
  createCommittedView,
  mergedValueBytes,
  readMergedValue,
  visibleKeyType,
} from '../../../../src/core/data-types/read/reading.ts'
import { toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { OrderOracle } from '../../../harness/checks/order.ts'
import { SETTINGS, SimCluster } from '../../../harness/fleet.ts'
import type { FleetOptions, SimNode } from '../../../harness/fleet.ts'
import { runOf } from '../../../harness/redis-fleet.ts'

const MINUTE_MS = 60_000
const put = (key: string, bytes = 1): LocalMutation => ({
  op: 'put',
  key,
  value: new Uint8Array(bytes),
})
const del = (key: string): LocalMutation => ({ op: 'delete', key })

class OrderCluster extends SimCluster {
  readonly oracle = new OrderOracle(this)
  readonly effects: { node: SimNode; effect: CoreEffect }[] = []
  readonly a = this.nodes[0]!
  readonly b = this.nodes[1]!
  readonly c = this.nodes[2]!

  constructor(options: Partial<FleetOptions> = {}, prepare?: (world: OrderCluster) => void) {
    super({ seed: 1, nodes: 2, trace: false, ...options })
    this.observers.push({
      after: (node, _event, effects) =>
        this.effects.push(...effects.map((effect) => ({ node, effect }))),
    })
    prepare?.(this)
    this.startAll()
    this.pass(3_000)
  }

  do(node: SimNode, ...mutations: LocalMutation[]): void {
    this.write(node, mutations)
    this.pass(50)
  }

  /** A write whose gossip is lost. */
  lose(node: SimNode, ...mutations: LocalMutation[]): void {
    this.faults.gossipLoss = 1
    this.do(node, ...mutations)
    this.faults.gossipLoss = 0
  }

  /** Hands `to` the latest gossip of `author`, as a relay would that has missed the earlier. */
  gossipsLatest(author: SimNode, to: SimNode): void {
    const own = this.effects.flatMap(({ node, effect }) => (node === author ? effect : []))
    const { bytes } = own.findLast((effect) => effect.type === 'publish')!
    this.take(to, { id: -1, author, bytes, isPubsub: false }, author)
    this.pass(50)
  }

  keys({ live }: SimNode): string[] {
    return Array.from(live.replica.fromKey(''), ({ key }) => key)
  }

  order(node: SimNode) {
    return node.live.status(this.now(node)).order
  }

  shows(node: SimNode, keys: string[], withinMs = MINUTE_MS): void {
    this.until(() => this.keys(node).join() === keys.join(), withinMs)
    assert.deepEqual(this.keys(node), keys)
  }

  returnsToOrder(node: SimNode, withinMs = MINUTE_MS): void {
    assert.ok(
      this.until(() => this.order(node).state === 'kept', withinMs),
      this.order(node).state,
    )
  }

  logged(node: SimNode): unknown[] {
    return this.effects.flatMap((one) =>
      one.node === node && one.effect.type === 'log' ? (one.effect.fields['code'] ?? []) : [],
    )
  }

  /** `missing` of the answer to a question; undefined while there is none. */
  awaited(id: number): number | undefined {
    const answers = this.effects.map(({ effect }) => effect).filter((one) => one.type === 'awaited')
    return answers.find((one) => one.id === id)?.missing
  }
}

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
