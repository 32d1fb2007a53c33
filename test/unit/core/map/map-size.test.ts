/** All releases count the size of a map alike, so that they agree on when a named map is full. */
import assert from 'node:assert/strict'
import { ExpiryFixture } from '../expiry/world.ts'

/** Commands, and the size after each as release 0.5.0 counts it. */
const STEPS: [command: string, bytes: number][] = [
  ['SET s value', 252],
  ['SET s other', 252],
  ['SET t value EX 1000', 713],
  ['INCR n', 1179],
  ['INCR n', 1203],
  ['INCR m', 1669],
  ['EXPIRE m 1000', 2005],
  ['PERSIST m', 1998],
  ['INCR gone', 2470],
  ['DEL gone', 2275],
  ['INCR gone', 2762],
  ['HSET h a 1 b 2', 3906],
  ['HINCRBY h c 1', 4206],
  ['SADD set a b', 5356],
  ['ZADD z 1 a 2 b', 6776],
  ['RPUSH l a b', 8316],
  ['EXPIRE h 1000', 8652],
  ['DEL set', 7502],
]

describe('the size of a map', () => {
  it('is that of release 0.5.0 for each data type, also on a peer and after a restart', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    for (const [command, bytes] of STEPS) {
      world.do(a, command)
      assert.deepEqual([a.live.replica.bytes, b.live.replica.bytes], [bytes, bytes], command)
    }
    world.fleet.stop(a)
    world.fleet.start(a)
    assert.equal(a.live.replica.bytes, STEPS.at(-1)![1])
  })

  it('counts a counter without a TTL alike, although it has no index entry', () => {
    const world = new ExpiryFixture(2)
    const [a] = world.nodes
    const { incarnations } = a.live.replica
    world.do(a, 'INCR n', 'INCR n', 'INCR m')
    const keys = Array.from(incarnations.all(), ({ key }) => key)
    assert.deepEqual([incarnations.size, keys], [0, ['m', 'n']])
    world.do(a, 'EXPIRE n 1')
    assert.equal(incarnations.size, 1)
    world.fleet.pass(2_000)
    assert.equal(a.live.replica.keyCounts.visible(0, world.fleet.now(a).wall), 1)
  })
})
