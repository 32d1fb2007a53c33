/** What an operation costs depends on the live data, and not on the history. Costs are bytes and unpacked items, never time. */
import assert from 'node:assert/strict'
import { increment, readMergedValue, removeKey } from '../../../src/core/data-types/index.ts'
import { createCommittedView, incrementScore } from '../../../src/core/data-types/index.ts'
import { counterStateOfItem } from '../../../src/core/data-types/counter/item-state.ts'
import { PLAUSIBLE_JUMP_MAX } from '../../../src/core/dots/dot.ts'
import { KIND_REGISTER } from '../../../src/core/items/item.ts'
import type { Dot } from '../../../src/core/items/item.ts'
import { PackedItems } from '../../../src/core/map/packed-items.ts'
import { encodeReplica } from '../../../src/core/map/records/records.ts'
import type { Replica } from '../../../src/core/map/replica.ts'
import { hash, START_WALL_MS } from '../../harness/fleet.ts'
import type { SimNode } from '../../harness/fleet.ts'
import { DAY_MS, History } from '../../harness/history.ts'
import { RedisFleet } from '../../harness/redis-fleet.ts'
import type { FleetShape } from '../../harness/redis-fleet.ts'
import { MAP } from '../../harness/sim-shell.ts'
import { Seeded } from '../../harness/seeded.ts'

function newHistory(days = 30, shardsPerItem = 8): History {
  const beginsAt = START_WALL_MS - days * DAY_MS
  return new History({ hash, random: new Seeded(1), beginsAt, shardsPerItem })
}

const historyByPods = new Map<number, History>()

/** Each pod has counted one visit and one point, and is gone. Tests share the result. */
function afterPods(pods: number): History {
  if (historyByPods.has(pods)) return historyByPods.get(pods)!
  const history = newHistory()
  historyByPods.set(pods, history)
  for (let pod = 0; pod < pods; pod++, history.wall++)
    history.write(history.start(), (txn) => [
      increment(txn, 'visits', 1n),
      incrementScore(txn, 'scores', 'anna', 1),
    ])
  return history
}

function visitsIn(replica: Replica, wall = START_WALL_MS): number {
  return Number(
    readMergedValue(createCommittedView(replica), 'visits', 'visits', wall)?.number ?? 0,
  )
}

/** The nodes before `firstEmpty` have the history. None is started. */
function fleetWith(
  { replica }: History,
  shape: Partial<FleetShape>,
  firstEmpty = Infinity,
): RedisFleet {
  const fleet = new RedisFleet({ seed: 1, nodes: 2, ...shape })
  const format2 = { isShared: true, hadFleet: true, forcedAt: 0 }
  const meta = { completeAsOf: START_WALL_MS, clock: START_WALL_MS, lossAt: 0, format2 }
  for (const { disk } of fleet.nodes.slice(0, firstEmpty)) {
    for (const batch of encodeReplica(replica, meta, MAP, hash)) disk.write(batch)
    disk.sync()
  }
  return fleet
}

function run(fleet: RedisFleet, node: SimNode, line: string): void {
  fleet.send(node, [line.split(' ')], () => undefined)
  fleet.pass(200)
}

function countUnpackedItems(during: () => void): number {
  const original = Reflect.get(PackedItems.prototype, 'unpack')
  let count = 0
  PackedItems.prototype.unpack = function (...args) {
    count++
    return original.apply(this, args)
  }
  try {
    during()
  } finally {
    PackedItems.prototype.unpack = original
  }
  return count
}

function countBytes({ network }: RedisFleet, during: () => void): number {
  const before = network.bytes
  during()
  return network.bytes - before
}

describe('a counter of many departed daemons', () => {
  for (const line of [
    'INCR visits',
    'ZINCRBY scores 1 anna',
    'EXPIRE visits 60',
    'COPY visits b',
  ]) {
    it(`costs a writer and its peer no more for ${line} than one of ten daemons`, () => {
      const [young, old] = [10, 1_000].map((pods) => {
        const fleet = fleetWith(afterPods(pods), {})
        fleet.form()
        // The checkers read every item.
        fleet.observers.length = 0
        run(fleet, fleet.nodes[0]!, 'INCR visits')
        return countUnpackedItems(() => run(fleet, fleet.nodes[0]!, line))
      })
      assert.ok(old! <= young!, `${old} items, and ${young} in a young fleet`)
    })
  }

  for (const mode of ['in pages', 'in parts']) {
    it(`takes a first sync ${mode} that grows linearly`, () => {
      for (const pods of [500, 4_200]) {
        const fleet = fleetWith(afterPods(pods), {}, 1)
        for (const node of fleet.nodes) node.pullsInParts = mode === 'in parts'
        const sent = countBytes(fleet, () => {
          fleet.form()
          fleet.agree()
        })
        assert.equal(visitsIn(fleet.nodes[1]!.live.replica), pods)
        assert.ok(sent < 700 * pods, `${sent} bytes for ${pods} pods with two items each`)
      }
    })
  }

  it('takes a first sync that breaks off no more work than twice a whole one', () => {
    const [whole, broken] = [false, true].map((breaksOff) => {
      const fleet = fleetWith(afterPods(1_000), {}, 1)
      const [source, joiner] = fleet.nodes as [SimNode, SimNode]
      fleet.start(source)
      fleet.restart(joiner)
      fleet.observers.length = 0
      return countUnpackedItems(() => {
        fleet.until(() => joiner.live.replica.size > 0, DAY_MS)
        assert.ok(joiner.live.replica.size < 2_000)
        if (breaksOff) {
          fleet.split([joiner])
          fleet.pass(60_000)
          fleet.network.heal()
        }
        fleet.until(() => joiner.live.replica.size === 2_000, DAY_MS)
        assert.equal(visitsIn(joiner.live.replica), 1_000)
      })
    })
    assert.ok(broken! < 2 * whole!, `${broken} items, and ${whole} for a whole one`)
  })

  it('is repaired without a list of its items, or of all actors of a bucket', () => {
    const fleet = fleetWith(afterPods(4_200), {})
    const [writer, away] = fleet.nodes as [SimNode, SimNode]
    fleet.form()
    run(fleet, away, 'INCR visits')
    fleet.split([away])
    for (const node of fleet.nodes) run(fleet, node, 'INCR visits')
    const bytes = countBytes(fleet, () => {
      fleet.network.heal()
      fleet.agree()
    })
    assert.deepEqual(
      [writer, away].map(({ live }) => visitsIn(live.replica)),
      [4_203, 4_203],
    )
    assert.ok(bytes < 8_000, `${bytes} bytes`)
  })

  it('is reset at a cost that grows linearly, and keeps a concurrent increment', () => {
    const [items, doubled] = [500, 1_000].map((pods) => {
      const fleet = fleetWith(afterPods(pods), {})
      const [resetter, away] = fleet.nodes as [SimNode, SimNode]
      fleet.form()
      fleet.split([away])
      run(fleet, away, 'INCR visits')
      const unpacked = countUnpackedItems(() => {
        run(fleet, resetter, 'DEL visits')
        fleet.network.heal()
        fleet.agree()
      })
      assert.equal(visitsIn(resetter.live.replica), 1)
      return unpacked
    })
    assert.ok(doubled! < 2.3 * items!, `${items} items, and then ${doubled}`)
  })

  it('takes the increments of more than 4,096 daemons in a named map', () => {
    const fleet = fleetWith(afterPods(4_200), { writers: 0 }, 1)
    fleet.form()
    fleet.agree()
    run(fleet, fleet.nodes[1]!, 'INCR visits')
    fleet.agree()
    assert.deepEqual(
      fleet.nodes.map(({ live }) => visitsIn(live.replica)),
      [4_201, 4_201],
    )
  })

  it('is overwritten with a short version token, with which the next put replaces the value', () => {
    const fleet = fleetWith(afterPods(500), {})
    const [writer] = fleet.nodes as [SimNode]
    fleet.form()
    let observed: readonly Dot[] = []
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const one of effects)
          if (one.type === 'written' && one.outcome.ok) observed = one.outcome.results[0]!.held
      },
    })
    fleet.write(writer, [{ op: 'put', key: 'visits', value: Buffer.from('1') }])
    fleet.pass(200)
    assert.ok(observed.length < 100, `${observed.length} dots`)
    fleet.write(writer, [{ op: 'put', key: 'visits', value: Buffer.from('2'), observed }])
    fleet.agree()
    const { replica } = fleet.nodes[1]!.live
    assert.equal(replica.siblings('visits').filter(({ kind }) => kind === KIND_REGISTER).length, 1)
    assert.equal(fleet.view(writer, 'visits').subkeys.get(''), '2')
  })

  it('keeps the increments of two daemons whose items differ only in their actors', () => {
    const history = newHistory()
    const runs = [history.start(), history.start(), history.start()]
    for (const one of runs) {
      one.clockInDoubt = true
      history.write(one, (txn) => increment(txn, 'visits', 1n))
    }
    history.trustClock(runs[2]!, 'visits')
    assert.equal(visitsIn(history.replica), 3)
  })
})

describe('a counter of a daemon that starts often (K23)', () => {
  /** Returns the size of each increment's item. */
  function startAndCount(history: History, starts: number, everyMs: number): number[] {
    const device = history.newPeerHash()
    return Array.from({ length: starts }, () => {
      history.wall += everyMs
      const { deltas } = history.write(history.start(device), (txn) => increment(txn, 'visits', 1n))
      return deltas[0]!.item!.envelopeBytes
    })
  }

  it('writes a small item for each increment, and refuses none', () => {
    const history = newHistory()
    const sizes = startAndCount(history, 4_200, 1_000)
    assert.ok(Math.max(...sizes) < 400, `${Math.max(...sizes)} bytes`)
    assert.equal(visitsIn(history.replica), 4_200)
  })

  it('is rolled up also if each increment is made before the clock is trusted', () => {
    const history = newHistory(70)
    const device = history.newPeerHash()
    for (let start = 0; start < 350; start++, history.wall += DAY_MS / 5) {
      const doubting = { ...history.start(device), clockInDoubt: true }
      history.write(doubting, (txn) => increment(txn, 'visits', 1n))
      history.trustClock(doubting, 'visits')
    }
    const shards = history.replica
      .siblings('visits')
      .map((item) => counterStateOfItem(item).plus.size)
    assert.ok(shards.reduce((sum, count) => sum + count) <= 21 * 5 + 2, shards.join())
    assert.equal(visitsIn(history.replica), 350)
  })

  it('reads no tombstone for an increment after a reset, and repeats no reset in later items', () => {
    const history = newHistory(70)
    const device = history.newPeerHash()
    const startAndIncrement = (): number => {
      history.wall += DAY_MS / 10
      const { deltas } = history.write(history.start(device), (txn) => increment(txn, 'visits', 1n))
      return counterStateOfItem(deltas[0]!.item!).minus.size
    }
    for (let start = 0; start < 300; start++) startAndIncrement()
    history.write(history.start(), (txn) => removeKey(txn, 'visits'))
    assert.deepEqual(
      Array.from({ length: 20 }, startAndIncrement),
      Array.from({ length: 20 }, () => 0),
    )
    assert.equal(history.replica.counters.get('visits')!.listedCount, 0)
    assert.equal(visitsIn(history.replica, history.wall), 20)
  })

  it('is rolled up once a week, so it keeps the shards of three weeks at most', () => {
    const history = newHistory(70)
    const sizes = startAndCount(history, 700, DAY_MS / 10)
    assert.ok(sizes.filter((bytes) => bytes > 400).length <= 7)
    const shards = history.replica
      .siblings('visits')
      .map((item) => counterStateOfItem(item).plus.size)
    assert.ok(shards.reduce((sum, count) => sum + count) <= 21 * 10 + 2)
    assert.equal(visitsIn(history.replica), 700)
  })

  it('counts exactly in a transaction whose rollup replaces a hundred items', () => {
    const history = newHistory()
    const device = history.newPeerHash()
    for (let start = 0; start < 800; start++, history.wall += 1_000)
      history.write(history.start(device), (txn) => increment(txn, 'visits', 1n))
    history.wall += 22 * DAY_MS
    const { value } = history.write(history.start(device), (txn) =>
      [1, 2, 3].map(() => increment(txn, 'visits', 1n)),
    )
    assert.deepEqual(value, [801n, 802n, 803n])
    assert.deepEqual([history.replica.size, visitsIn(history.replica)], [1, 803])
  })

  it('stays small under a daily reset', () => {
    const history = newHistory(70)
    const device = history.newPeerHash()
    for (let day = 0; day < 70; day++) {
      for (let start = 0; start < 10; start++, history.wall += DAY_MS / 10)
        history.write(history.start(device), (txn) => increment(txn, 'visits', 1n))
      assert.equal(visitsIn(history.replica, history.wall), 10)
      history.write(history.start(), (txn) => removeKey(txn, 'visits'))
    }
    const [tombstone, other] = history.replica.siblings('visits')
    assert.ok(other === undefined && counterStateOfItem(tombstone!).minus.size <= 22 * 10 + 2)
  })

  it('begins no further item under a clock that was set back', () => {
    const history = newHistory()
    const device = history.newPeerHash()
    for (let start = 0; start < 8; start++)
      history.write(history.start(device), (txn) => increment(txn, 'visits', 1n))
    history.wall -= DAY_MS
    const late = history.start(device)
    for (let count = 0; count < 20; count++)
      history.write(late, (txn) => increment(txn, 'visits', 1n))
    assert.deepEqual([history.replica.size, visitsIn(history.replica)], [2, 28])
  })

  describe('in a fleet', () => {
    function restartAndCount(fleet: RedisFleet, node: SimNode, starts: number): void {
      for (let start = 0; start < starts; start++) {
        fleet.crash(node, node.disk.batches)
        fleet.restart(node)
        run(fleet, node, 'INCR visits')
      }
    }

    it('is split on a leaf that counts before it has a link', () => {
      const fleet = new RedisFleet({ seed: 1, nodes: 2, writers: 1 })
      const leaf = fleet.nodes[1]!
      fleet.form()
      run(fleet, leaf, 'SET linked once')
      fleet.split([leaf])
      restartAndCount(fleet, leaf, 12)
      assert.equal(leaf.live.replica.siblings('visits').length, 2)
      fleet.network.heal()
      fleet.agree()
      assert.equal(visitsIn(fleet.nodes[0]!.live.replica), 12)
    })
  })
})

describe('a writer that is far ahead of a peer (R15)', () => {
  function afterLongRun(): History {
    const history = newHistory()
    const writer = history.start()
    history.write(writer, (txn) => increment(txn, 'visits', 1n))
    history.skipWrites(writer, 100 * PLAUSIBLE_JUMP_MAX)
    return history
  }

  const isInSync = ({ nodes: [a, b] }: RedisFleet): boolean =>
    a!.live.replica.context.dots === b!.live.replica.context.dots

  for (const [who, shape] of [
    ['a member', {}],
    ['a read-only leaf', { nodes: 1, readers: 1 }],
  ] as const) {
    it(`is believed at once by ${who}`, () => {
      const fleet = fleetWith(afterLongRun(), shape, 1)
      fleet.form()
      assert.ok(fleet.until(() => isInSync(fleet), 10_000))
      assert.equal(fleet.nodes[1]!.live.counters()['rangesDoubted'], undefined)
    })

    it(`is not believed by ${who} if a bit of its counter has flipped in memory`, () => {
      const fleet = fleetWith(afterLongRun(), shape, 1)
      const [source, joiner] = fleet.nodes as [SimNode, SimNode]
      fleet.start(source)
      const { context } = source.live.replica
      const [actor] = [...context][0]!
      context.hash()
      ;(context.get(actor) as number[])[1]! += 2 ** 30
      fleet.restart(joiner)
      fleet.pass(60_000)
      assert.deepEqual(joiner.live.replica.context.get(actor), [1, 1])
    })
  }
})
