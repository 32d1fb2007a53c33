/** Fixed TTLs in simulated fleets (docs/concepts/expiry.md#fixed-ttls). Keys that begin with `f` get one. */
import assert from 'node:assert/strict'
import { checkCounts } from '../../../simulation/checkers/counts.ts'
import { SKEW_MS } from '../../../harness/redis-fleet.ts'
import type { FleetShape } from '../../../harness/redis-fleet.ts'
import { REFUSED } from '../../../harness/redis-model.ts'
import type { Answer } from '../../../harness/redis-model.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { SCALE } from '../../../harness/scale.ts'
import { HOUR_MS, ROUNDS_MS, ExpiryFixture } from './world.ts'

function worldOf(nodes: number, shape: Partial<FleetShape> = {}): ExpiryFixture {
  return new ExpiryFixture(nodes, {
    expiry: { fixedPrefixes: ['f'], grace: 10 * 60_000 },
    ...shape,
  })
}

function answerTo(world: ExpiryFixture, node: SimNode, line: string): Answer | undefined {
  let answer: Answer | undefined
  world.fleet.send(node, [line.split(' ')], ([one]) => (answer = one!.answer))
  world.fleet.pass(200)
  return answer
}

describe('a key with a fixed (unchangeable) TTL', () => {
  it(`is purged soon after it expires, without waiting for an offline member`, () => {
    const world = worldOf(3)
    const [a, b, away] = world.nodes
    world.do(a, 'SET f v EX 10', 'INCR n', 'DEL n')
    const { dots } = a.live.replica.context
    world.fleet.crash(away)
    world.fleet.pass(10_000)
    assert.deepEqual(
      [world.shows(b, 'f'), b.live.replica.keyCounts.visible(0, world.fleet.now(b).wall)],
      ['', 0],
    )
    world.fleet.pass(55_000)
    assert.equal(b.live.replica.siblings('f').length, 1)
    world.fleet.pass(SKEW_MS + 20_000)
    world.fleet.restart(away)
    world.fleet.pass(ROUNDS_MS)
    for (const { live } of world.fleet.nodes) {
      assert.deepEqual([live.replica.siblings('f'), live.replica.context.dots], [[], dots])
      assert.equal(live.counters()['collectionRounds'], undefined)
    }
  })

  it(`rejects commands that would change or keep the TTL, on any daemon`, () => {
    const world = worldOf(2)
    const [a, b] = world.nodes
    world.do(a, 'SET f 1 EX 100', 'RENAME f moved')
    const before = world.fleet.view(b, 'moved')
    const lines = [
      'EXPIRE K 500',
      'EXPIRE K 5',
      'PERSIST K',
      'GETEX K EX 500',
      'INCR K',
      'APPEND K 0',
      'SETRANGE K 0 2',
      'SET K 2 KEEPTTL',
    ]
    for (const line of lines)
      assert.equal(answerTo(world, b, line.replace(' K', ' moved')), REFUSED, line)
    assert.deepEqual(world.fleet.view(a, 'moved'), before)
    world.do(b, 'SET moved 2 EX 5', 'PERSIST moved', 'SET f 1 EX 100', 'EXPIRE f 0')
    world.fleet.pass(ROUNDS_MS)
    assert.deepEqual([world.shows(a, 'moved'), world.shows(a, 'f')], ['2', ''])
  })

  it('does not revert to its previous counter or hash value when it expires', () => {
    const world = worldOf(2)
    const [a, b] = world.nodes
    world.do(a, 'INCR f1', 'HSET f2 a 1')
    world.do(b, 'SET f1 v EX 5', 'SET f2 v EX 5')
    world.fleet.pass(HOUR_MS)
    assert.deepEqual([world.shows(a, 'f1'), world.shows(a, 'f2')], ['', ''])
  })

  it('is not reported to watchers again if its delete arrives after it has expired (E12)', () => {
    const world = worldOf(2)
    const [a, b] = world.nodes
    world.do(a, 'SET f v EX 10')
    world.fleet.split([b])
    world.do(a, 'DEL f')
    const notified: string[] = []
    world.fleet.observers.push({
      after: (node, _event, effects) => {
        for (const effect of effects)
          if (node === b && effect.type === 'changed') notified.push(...effect.keys)
      },
    })
    world.fleet.pass(12_000)
    assert.deepEqual([notified, b.live.replica.siblings('f').length], [['f'], 1])
    world.fleet.heal()
    assert.ok(world.fleet.until(() => b.live.replica.siblings('f').length === 0, 30_000))
    world.fleet.pass(1_000)
    assert.deepEqual(notified, ['f'])
  })

  it('stays on an isolated daemon after expiring, unless that daemon wrote the key and needs the memory', () => {
    const world = worldOf(2)
    const [a, device] = world.nodes
    const value = 'v'.repeat(10_000)
    world.do(a, `SET foreign ${value} EX 5`)
    world.do(device, `SET f1 ${value} EX 10`, `SET f2 ${value} EX 100000`)
    for (const node of [a, device]) world.fleet.crash(node)
    world.fleet.restart(device)
    world.fleet.pass(HOUR_MS)
    assert.equal(device.live.replica.size, 3)
    world.limit(device, 0)
    world.do(device, 'SET new v')
    world.do(device, `SET large ${value}`)
    assert.deepEqual(world.refusals(), ['MEMORY_FULL'])
    assert.deepEqual(
      Array.from(device.live.replica.fromKey(''), ({ key }) => key),
      ['f2', 'foreign', 'new'],
    )
    assert.equal(world.logged('EXPIRED_EVICTED').length, 1)
  })

  it('is freed once expired, so that a cache at its memory limit stays writable', () => {
    const world = worldOf(2)
    const [a] = world.nodes
    world.limit(a, 100_000)
    for (let i = 0; i < 100; i++) world.do(a, `SET f${i} ${'v'.repeat(10_000)} PX 100`)
    assert.deepEqual([world.refusals(), world.logged('EXPIRED_EVICTED')], [[], []])
  })

  it('converges under concurrent writes of every type, with a correct DBSIZE', () => {
    const lines = [
      'SET K 1 PX T',
      'SET K 2 PX T',
      'SET K 3',
      'PEXPIRE K T',
      'PERSIST K',
      'INCR K',
      'HSET K a 1',
      'DEL K',
      'RENAME f g',
      'RENAME g f',
    ]
    for (let seed = 1; seed <= 2 * SCALE; seed++) {
      const random = new Seeded(seed, 'fixed')
      const world = worldOf(3, { seed })
      const { fleet } = world
      for (let step = 0; step < 60; step++) {
        const node = random.pick(fleet.nodes)
        if (random.chance(0.1)) fleet.split([node])
        if (random.chance(0.2)) fleet.network.heal()
        const line = random.pick(lines).replace(/\bK\b/, random.pick(['f', 'g']))
        world.do(node, line.replace(/\bT\b/, String(random.int(1, 8_000))))
        fleet.pass(random.pick([0, 1_500]))
        for (const one of fleet.nodes)
          checkCounts(one.live.replica, ['f', 'g'], fleet.now(one).wall)
      }
      fleet.heal()
      fleet.pass(2 * ROUNDS_MS)
      fleet.agree()
      for (const one of fleet.nodes) checkCounts(one.live.replica, ['f', 'g'], fleet.now(one).wall)
    }
  })
})
