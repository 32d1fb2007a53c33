/** A key that two daemons create at once (E20 one-deadline, E18 fixed-ttl). */
import assert from 'node:assert/strict'
import type { SimNode } from '../../../harness/fleet.ts'
import type { Answer } from '../../../harness/redis-model.ts'
import { FIXED_PREFIX, REFUSED } from '../../../harness/redis-model.ts'
import { ExpiryFixture } from './world.ts'

const LONG_MS = 180_000

describe('a key that two daemons create at once', () => {
  let world: ExpiryFixture
  let a: SimNode
  let b: SimNode

  beforeEach(() => {
    world = new ExpiryFixture(2)
    ;[a, b] = world.nodes
  })

  function createApart(onA: string[], onB: string[]): void {
    world.fleet.split([a])
    world.do(a, ...onA)
    world.do(b, ...onB)
    world.fleet.heal()
    world.fleet.agree()
  }

  /** In a fleet of three, all get the command `seen` of `a`, and only `b` gets `missed`. */
  function letThirdDaemonMiss(seen: string, missed: string): void {
    world = new ExpiryFixture(3)
    ;[a, b] = world.nodes
    const { fleet } = world
    world.do(a, seen)
    fleet.pass(5_000)
    fleet.faults = { ...fleet.faults, gossipLoss: 1 }
    world.do(a, missed)
    fleet.repair(b, a)
    fleet.pass(100)
    fleet.faults = { ...fleet.faults, gossipLoss: 0 }
  }

  function shownAfter(ms: number): string[] {
    world.fleet.pass(ms)
    return [a, b].map((node) => world.shows(node, 'k'))
  }

  function answerTo(line: string): Answer | undefined {
    let answer: Answer | undefined
    world.fleet.send(a, [line.split(' ')], ([one]) => (answer = one!.answer))
    world.fleet.pass(200)
    return answer
  }

  for (const [first, second, whole] of [
    ['SADD k tea', 'SADD k milk', 'milk,tea'],
    ['HSET k x 1', 'HINCRBY k y 2', 'x1,y2'],
    ['INCRBY k 5', 'INCRBY k 1', '6'],
    ['SET k 5', 'INCRBY k 1', '6'],
  ] as const) {
    it(`expires as a whole, at the later deadline: ${first}, ${second}`, () => {
      createApart([first, 'PEXPIRE k 25000'], [second, `PEXPIRE k ${LONG_MS}`])
      assert.deepEqual(shownAfter(LONG_MS - 60_000), [whole, whole])
      assert.deepEqual(shownAfter(60_000), ['', ''])
    })

    it(`never expires if one side set no TTL: ${first}, ${second}`, () => {
      createApart([first, 'PEXPIRE k 25000'], [second])
      assert.deepEqual(shownAfter(LONG_MS), [whole, whole])
    })
  }

  it('gets the later deadline also if both daemons restart just after they have met', () => {
    createApart(['SADD k tea', 'PEXPIRE k 60000'], ['SADD k milk'])
    world.fleet.pass(500)
    for (const node of [a, b]) world.fleet.restart(node)
    assert.deepEqual(shownAfter(LONG_MS), ['milk,tea', 'milk,tea'])
  })

  it('expires if both send INCR, and EXPIRE a moment later', () => {
    createApart(['INCRBY k 1', 'PEXPIRE k 60000'], ['INCRBY k 1'])
    world.fleet.split([a])
    world.do(b, 'PEXPIRE k 60000')
    world.fleet.heal()
    assert.deepEqual(shownAfter(70_000), ['', ''])
  })

  it('does not carry a count into the window that a faster clock has begun', () => {
    world.do(a, 'INCRBY k 5', 'PEXPIRE k 10000')
    a.wallAhead += 2_000
    world.fleet.pass(8_000)
    world.do(a, 'INCRBY k 1', 'PEXPIRE k 10000')
    assert.deepEqual(shownAfter(4_000), ['1', '1'])
  })

  it('is not assumed by a daemon that has missed the SET before an increment', () => {
    letThirdDaemonMiss('INCRBY k 1', 'SET k 5 PX 2000')
    world.do(b, 'INCRBY k 1')
    assert.equal(world.shows(world.nodes[2], 'k'), '2', 'the old count and the new one')
    assert.deepEqual(shownAfter(LONG_MS), ['', ''])
  })

  it('is not assumed by a daemon that has missed the DEL before the key was created again', () => {
    letThirdDaemonMiss('SADD k tea', 'DEL k')
    world.do(b, 'SADD k milk', 'PEXPIRE k 1500')
    assert.equal(world.shows(world.nodes[2], 'k'), 'milk,tea', 'the old member and the new one')
    assert.deepEqual(shownAfter(LONG_MS), ['', ''])
  })

  it('is not assumed by such a daemon that is then cut off from the creator', () => {
    letThirdDaemonMiss('SADD k tea', 'DEL k')
    world.do(b, 'SADD k milk', 'PEXPIRE k 90000')
    world.fleet.split([world.nodes[2]])
    world.fleet.pass(60_000)
    assert.equal(world.shows(world.nodes[2], 'k'), 'milk,tea', 'the old member and the new one')
    world.fleet.heal()
    assert.deepEqual(shownAfter(LONG_MS), ['', ''])
  })

  it('gets the later deadline on a hub that its creators visit in turn', () => {
    world = new ExpiryFixture(3)
    const [hub, first, second] = world.nodes
    world.fleet.split([second])
    world.do(first, 'SADD k tea', `PEXPIRE k ${LONG_MS}`)
    world.do(second, 'SADD k milk')
    world.fleet.pass(60_000)
    world.fleet.crash(first)
    world.fleet.heal()
    world.fleet.pass(2 * LONG_MS)
    assert.equal(world.shows(hub, 'k'), 'milk,tea')
  })

  it('keeps a concurrent string only until its own deadline', () => {
    createApart(['SET k old'], ['SET k token PX 25000'])
    assert.deepEqual(shownAfter(30_000), ['old', 'old'])
  })

  it('keeps every value after PERSIST, although TTL says -1', () => {
    createApart(['SET k old'], ['SET k new PX 25000'])
    assert.equal(answerTo('PERSIST k'), '0')
    assert.deepEqual(shownAfter(30_000), ['new', 'new'])
  })

  it('refuses EXPIRE if a value that does not win has a fixed TTL', () => {
    const key = `${FIXED_PREFIX}k`
    createApart([`SET ${key} old PX 60000`], [`SET ${key} new`])
    assert.equal(world.shows(a, key), 'new')
    assert.equal(answerTo(`PEXPIRE ${key} 1000`), REFUSED)
  })
})
