/** Tombstones of resets on daemons that are short of memory (K18, K19). */
import assert from 'node:assert/strict'
import { isTombstone } from '../../../../src/core/data-types/counter/item-state.ts'
import { ROUNDS_MS, ExpiryFixture } from './world.ts'

describe('tombstones of deleted counters', () => {
  it('use at most about 10% of the memory limit, even if each counter has several writers', () => {
    const world = new ExpiryFixture(3)
    const [a, b, away] = world.nodes
    for (const node of world.fleet.nodes) world.limit(node, 100_000)
    world.do(a, 'INCRBY n0 5')
    world.fleet.split([away])
    for (let i = 0; i < 200; i++) {
      world.do(b, `INCR n${i}`)
      world.do(a, `INCR n${i}`, `DEL n${i}`)
    }
    assert.deepEqual(world.refusals(), [])
    assert.ok(a.live.replica.tombstones.bytes < 12_000, `${a.live.replica.tombstones.bytes} bytes`)
    assert.deepEqual(
      [a.live.replica.siblings('n0').length, a.live.replica.siblings('n199').length],
      [0, 2],
    )
    assert.deepEqual(
      world.logged('RESETS_FORGOTTEN').map(({ whose }) => whose),
      ['own', 'own'],
    )
    world.do(away, 'INCRBY n0 100')
    world.fleet.heal()
    world.fleet.agree()
    assert.equal(world.shows(a, 'n0'), '100')
  })

  it('stay apart from later increments, which may expire (E5)', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(a, 'INCR n')
    world.fleet.split([a])
    world.do(a, 'INCRBY n 10')
    world.do(b, 'DEL n')
    world.fleet.heal()
    world.fleet.agree()
    world.do(a, 'INCRBY n 100')
    assert.equal(world.shows(b, 'n'), '110')
    assert.equal(b.live.replica.siblings('n').filter(isTombstone).length, 1)
  })

  it('can be removed too early without making the deleted increments reappear', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(a, 'INCR n')
    world.fleet.split([a])
    world.do(a, 'INCRBY n 10')
    world.do(b, 'DEL n')
    world.fleet.heal()
    world.fleet.agree()
    world.fleet.command(b, (txn) => txn.replaceItems('n', txn.siblings('n').filter(isTombstone)))
    world.fleet.pass(1_000)
    assert.deepEqual([world.shows(a, 'n'), world.shows(b, 'n')], ['10', '10'])
  })

  it('are not restored for the sake of the increments in another tombstone', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(a, 'INCR n')
    world.fleet.split([a])
    world.do(b, 'DEL n')
    world.do(a, 'INCRBY n 10', 'DEL n')
    const own = a.live.replica.siblings('n')
    world.fleet.heal()
    world.fleet.agree()
    assert.deepEqual(world.held(), [2, 2])
    world.fleet.command(a, (txn) => txn.replaceItems('n', own))
    world.fleet.pass(1_000)
    assert.deepEqual([world.held(), world.shows(a, 'n')], [[1, 1], ''])
  })

  it('do not exhaust the memory of a daemon that replicates them from a peer with more memory', () => {
    const world = new ExpiryFixture(2)
    const [hub, peer] = world.nodes
    world.limit(hub, 20_000)
    for (let i = 0; i < 200; i++) world.do(peer, `INCR n${i}`, `DEL n${i}`)
    world.do(peer, `SET k ${'v'.repeat(500)}`)
    world.fleet.pass(ROUNDS_MS)
    assert.equal(world.shows(hub, 'k').length, 500)
    assert.deepEqual(
      world.logged('RESETS_FORGOTTEN').map(({ whose }) => whose),
      ['confirmed'],
    )
    world.fleet.agree()
    for (let i = 0; i < 200; i++) assert.equal(world.shows(hub, `n${i}`), '')
  })

  for (const live of ['SET live 1', 'SET live 1 EX 100000']) {
    it(`do not block the initial sync of a daemon with little memory, in a map ${live.includes('EX') ? 'with' : 'without'} expiring keys`, () => {
      const world = new ExpiryFixture(3)
      const { fleet } = world
      const [peer, other, hub] = world.nodes
      fleet.crash(hub)
      world.do(other, 'INCR busy')
      fleet.split([other])
      world.do(other, 'INCRBY busy 10')
      world.do(peer, live, 'DEL busy')
      fleet.network.heal()
      for (let i = 0; i < 200; i++) world.do(peer, `INCR n${i}`, `DEL n${i}`)
      world.do(peer, 'SET last 1')
      fleet.replaceDisk(hub, undefined)
      fleet.restart(hub)
      world.limit(hub, 20_000)
      fleet.pass(ROUNDS_MS)
      assert.equal(hub.live.completeness(fleet.now(hub)).state, 'complete')
      world.do(hub, 'SET new 1')
      fleet.pass(ROUNDS_MS)
      fleet.agree()
      const shown = ['live', 'last', 'new', 'busy', 'n0'].map((key) => world.shows(hub, key))
      assert.deepEqual(shown, ['1', '1', '1', '10', ''])
    })
  }

  it('stay if only the disk is short', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    for (let i = 0; i < 50; i++) world.do(a, `INCR n${i}`, `DEL n${i}`)
    world.fleet.agree()
    const { bytes, memory, tombstones } = a.live.replica
    memory.setDiskLimits({ writes: bytes, peers: bytes, forecast: bytes })
    world.do(a, `SET k ${'v'.repeat(2_000)}`)
    world.do(b, `SET skipped ${'v'.repeat(2_000)}`)
    world.fleet.pass(ROUNDS_MS)
    assert.deepEqual([world.shows(a, 'k'), world.shows(a, 'skipped')], ['', ''])
    assert.deepEqual([tombstones.items, world.logged('RESETS_FORGOTTEN')], [50, []])
  })

  it('written by another daemon are evicted only when a write would otherwise be rejected', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    for (let i = 0; i < 50; i++) world.do(b, `INCR n${i}`, `DEL n${i}`)
    world.fleet.crash(b)
    world.limit(a, 1_000)
    world.fleet.pass(60_000)
    assert.equal(a.live.replica.tombstones.items, 50)
    world.do(a, `SET k ${'v'.repeat(2_000)}`)
    assert.deepEqual(world.refusals(), [])
    assert.deepEqual(
      world.logged('RESETS_FORGOTTEN').map(({ whose }) => whose),
      ['confirmed'],
    )
    assert.deepEqual(
      [a.live.replica.siblings('n0').length, a.live.replica.siblings('n49').length],
      [0, 1],
    )
  })
})
