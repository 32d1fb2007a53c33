/** The switch of a fleet to format 2 (E13), in simulated fleets. */
import assert from 'node:assert/strict'
import { databasePrefix } from '../../../../src/core/data-types/keys/databases.ts'
import { removeKey } from '../../../../src/core/data-types/write/key-writes.ts'
import { makeSetStringCommand } from '../../../../src/core/data-types/types/string.ts'
import { increment, incrementFloat } from '../../../../src/core/data-types/types/counter.ts'
import { pushElements } from '../../../../src/core/data-types/types/list.ts'
import { setScore } from '../../../../src/core/data-types/types/sorted-set.ts'
import type { Command } from '../../../../src/core/data-types/write/transaction.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const SETTLE_MS = 5 * 60_000
const KEYS = ['string', 'lease', 'counter', 'hash', 'set', 'kept']

const LONG_KEY = databasePrefix(1) + 'k'.repeat(1024)

const NEW_TYPES: Record<string, Command<unknown>> = {
  'sorted sets': (txn) => setScore(txn, 'new', 'a', 1),
  lists: (txn) => pushElements(txn, 'new', 'left', [Uint8Array.of(1)]),
  'float counters': (txn) => incrementFloat(txn, 'new', '0.5'),
  'outside of database 0, keys of nearly 1024 bytes': (txn) =>
    makeSetStringCommand(LONG_KEY, Uint8Array.of(1), 0)(txn),
}

function oldFleet(nodes: number, isStar = false): RedisFleet {
  const fleet = new RedisFleet({ seed: 1, nodes, isStar, isOld: true, hold: 3_600_000 })
  fleet.form(true)
  return fleet
}

function upgrade(fleet: RedisFleet, node: SimNode): void {
  node.format = 2
  fleet.crash(node, node.disk.batches)
  fleet.restart(node)
  fleet.pass(SETTLE_MS)
}

function run(fleet: RedisFleet, node: SimNode, ...lines: string[]): void {
  for (const line of lines) fleet.send(node, [line.split(' ')], () => undefined)
  fleet.pass(500)
}

function fill(fleet: RedisFleet, node: SimNode): void {
  run(fleet, node, 'SET string v', 'SET lease v EX 9000', 'SET counter 5', 'INCRBY counter 2')
  run(fleet, node, 'HSET hash f 1', 'HINCRBY hash n 3', 'SADD set a b', 'SADD kept a')
  run(
    fleet,
    node,
    ...['string', 'counter', 'hash', 'set', 'kept'].map((key) => `EXPIRE ${key} 9000`),
    'PERSIST kept',
  )
}

const formats = ({ nodes }: RedisFleet): number[] => nodes.map(({ live }) => live.replica.format)
const views = (fleet: RedisFleet, node: SimNode): unknown[] =>
  KEYS.map((key) => fleet.view(node, key))

describe('data format 2:', () => {
  for (const isStar of [false, true]) {
    it(`the upgrade waits for an outdated member, and the status names that member (${isStar ? 'star topology' : 'full mesh'})`, () => {
      const fleet = oldFleet(3, isStar)
      const [a, b, c] = fleet.nodes as [SimNode, SimNode, SimNode]
      fill(fleet, a)
      const before = views(fleet, a)
      for (const node of [b, a]) upgrade(fleet, node)
      assert.deepEqual(formats(fleet), [1, 1, 1])
      const heldBy = [{ peer: c.id, name: c.id }]
      assert.deepEqual(b.live.status(fleet.now(b)).format, { active: 1, offered: 2, heldBy })
      upgrade(fleet, c)
      assert.deepEqual(formats(fleet), [2, 2, 2])
      for (const node of fleet.nodes) assert.deepEqual(views(fleet, node), before)
    })
  }

  it('the upgrade waits for an offline member only if that member does not support format 2', () => {
    const fleet = oldFleet(3)
    const [a, b, c] = fleet.nodes as [SimNode, SimNode, SimNode]
    upgrade(fleet, c)
    fleet.split([c])
    upgrade(fleet, a)
    fleet.crash(b)
    fleet.pass(SETTLE_MS)
    assert.equal(a.live.replica.format, 1)
    b.format = 2
    fleet.restart(b)
    fleet.pass(SETTLE_MS)
    assert.deepEqual(formats(fleet), [2, 2, 1])
    fill(fleet, c)
    const before = views(fleet, c)
    fleet.heal()
    fleet.agree()
    assert.deepEqual(formats(fleet), [2, 2, 2])
    assert.deepEqual(views(fleet, a), before)
  })

  it('EXPIRE extends a TTL that was set in format 1, and the key is purged at the new deadline', () => {
    const fleet = oldFleet(2)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fill(fleet, a)
    for (const node of fleet.nodes) upgrade(fleet, node)
    run(fleet, b, 'INCR counter', 'HSET hash g 2', 'SADD set c')
    const subkeys = (): unknown[] => KEYS.map((key) => fleet.view(a, key).subkeys)
    const before = subkeys()
    run(fleet, a, ...KEYS.map((key) => `EXPIRE ${key} 20000`))
    fleet.pass(19_000_000)
    assert.deepEqual(subkeys(), before)
    fleet.pass(1_100_000)
    assert.deepEqual([a.live.replica.size, b.live.replica.size], [0, 0])
  })

  it('a new node that started in format 2 falls back to format 1 when an outdated peer connects', () => {
    const fleet = new RedisFleet({ seed: 1, nodes: 2, isOld: true, hold: 3_600_000 })
    const [seed, old] = fleet.nodes as [SimNode, SimNode]
    seed.format = 2
    for (const node of fleet.nodes) fleet.start(node)
    fill(fleet, seed)
    run(fleet, seed, 'SADD gone a', 'PEXPIRE gone 1')
    fleet.command(seed, (txn) => increment(txn, LONG_KEY, 1n))
    fleet.command(seed, (txn) => removeKey(txn, LONG_KEY))
    fleet.pass(500)
    assert.equal(seed.live.replica.format, 2)
    const before = views(fleet, seed)
    fleet.connect(seed, old)
    fleet.pass(SETTLE_MS)
    assert.deepEqual(formats(fleet), [1, 1])
    assert.deepEqual(views(fleet, old), before)
    assert.equal(fleet.view(old, 'gone').subkeys.size, 0)
    assert.equal(old.live.replica.hasFormat2, false)
  })

  for (const [type, write] of Object.entries(NEW_TYPES)) {
    const feature = type.includes('database') ? 'very long keys outside database 0' : type

    it(`until the upgrade, writes of ${feature} fail with an error that names the outdated member`, () => {
      const fleet = oldFleet(2)
      const [a, old] = fleet.nodes as [SimNode, SimNode]
      const refusals: string[] = []
      fleet.observers.push({
        after: (_node, _event, effects) => {
          for (const one of effects) {
            if (one.type === 'commanded' && !one.outcome.ok)
              refusals.push(one.outcome.refusal.message)
          }
        },
      })
      upgrade(fleet, a)
      fleet.command(a, write)
      upgrade(fleet, old)
      assert.match(
        refusals.join('\n'),
        new RegExp(`^${type} need format 2, but .*too old.*: ${old.id}$`),
      )
      assert.equal(old.live.replica.keys, 0)
      fleet.command(a, write)
      fleet.agree()
      assert.equal(old.live.replica.keys, 1)
    })

    it(`if a node already stores ${feature}, a format 1 peer must upgrade to sync with it`, () => {
      const fleet = new RedisFleet({ seed: 1, nodes: 2, isOld: true, hold: 3_600_000 })
      const [seed, old] = fleet.nodes as [SimNode, SimNode]
      seed.format = 2
      for (const node of fleet.nodes) fleet.start(node)
      fill(fleet, seed)
      fleet.command(seed, write)
      run(fleet, old, 'SET theirs v')
      fleet.connect(seed, old)
      fleet.pass(SETTLE_MS)
      assert.deepEqual(formats(fleet), [2, 1])
      assert.deepEqual([seed.live.replica.keys, old.live.replica.keys], [KEYS.length + 1, 1])
      upgrade(fleet, old)
      fleet.agree()
      assert.deepEqual(formats(fleet), [2, 2])
      assert.deepEqual(
        [seed.live.replica.keys, old.live.replica.keys],
        [KEYS.length + 2, KEYS.length + 2],
      )
    })
  }

  it('a node that cannot go back to format 1 joins an upgraded fleet that still lists it as old', () => {
    const fleet = new RedisFleet({ seed: 1, nodes: 2, isOld: true, hold: 3_600_000 })
    const [seed, old] = fleet.nodes as [SimNode, SimNode]
    for (const node of fleet.nodes) fleet.start(node)
    const { lists } = fleet.roster
    lists.of(old).merge(lists.of(seed).self.record, { knownMs: 0, silentMs: 0 }, fleet.now(old))
    fleet.split([seed])
    upgrade(fleet, seed)
    fleet.command(seed, NEW_TYPES['sorted sets']!)
    run(fleet, old, 'SET theirs v')
    fleet.heal()
    fleet.pass(SETTLE_MS)
    assert.deepEqual(formats(fleet), [2, 1])
    upgrade(fleet, old)
    fleet.agree()
    assert.deepEqual([formats(fleet), old.live.replica.keys], [[2, 2], 2])
  })

  it('a setting cannot revert the upgrade once a peer has switched too', () => {
    const fleet = oldFleet(2)
    const [a] = fleet.nodes as [SimNode]
    for (const node of fleet.nodes) upgrade(fleet, node)
    a.format = 1
    fleet.crash(a, a.disk.batches)
    fleet.restart(a)
    fill(fleet, a)
    fleet.agree()
    assert.deepEqual(formats(fleet), [2, 2])
  })
})
