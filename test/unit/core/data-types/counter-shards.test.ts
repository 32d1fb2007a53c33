/** The shards of a counter, as they are stored and sent. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { fromBinaryString } from '../../../../src/core/dots/bytes.ts'
import {
  includesAllIncrements,
  mergeShards,
  shardId,
  NO_SHARDS,
} from '../../../../src/core/data-types/counter/shards.ts'
import {
  decodeCounterState,
  encodeCounterState,
} from '../../../../src/core/data-types/counter/shard-codec.ts'
import type { CounterShard, CounterShards } from '../../../../src/core/data-types/counter/shards.ts'
import { Tallies } from '../../../../src/core/wire/messages.ts'

const merge = (...lists: CounterShards[]): CounterShards => mergeShards(lists)

describe('counter shards in an item', () => {
  const actor = 'a'.repeat(16)
  const edges = [
    0n,
    1n,
    2n ** 30n + 1n,
    2n ** 31n - 1n,
    2n ** 32n,
    2n ** 53n,
    3n * 2n ** 60n,
    2n ** 63n - 1n,
  ]

  for (const sum of [...edges, ...edges.map((edge) => -edge), -(2n ** 63n)]) {
    it(`encode and decode the boundary value ${sum} without loss`, () => {
      const shard = { actor, start: 1, at: 2, sum, ms: 3 }
      const counts = { plus: new Map([[shardId(shard), shard]]), minus: NO_SHARDS }
      const read = decodeCounterState(encodeCounterState(counts, actor), actor)
      assert.deepEqual(read?.plus.get(shardId(shard)), shard)
    })
  }

  it('are encoded as messages.proto specifies', () => {
    const own = { actor, start: 1, at: 2 ** 40, sum: 5n, ms: Infinity }
    const past = { actor: 'p'.repeat(8), start: 0, at: 7, sum: -3n, ms: 9 }
    const counts = { plus: new Map([[shardId(own), own]]), minus: new Map([[shardId(past), past]]) }
    const expected = Tallies.encode({
      plus: [{ start: 1, at: 2 ** 40, sum: 10n, ms: 0 }],
      minus: [{ actor: fromBinaryString(past.actor), start: 0, at: 7, sum: 5n, ms: 9 }],
    })
    assert.deepEqual([...encodeCounterState(counts, actor)], [...expected])
  })
})

describe('the join of counter shards', () => {
  const peers = ['p'.repeat(8), 'q'.repeat(8)]
  /** What a lane says depends on its name and `at` alone, as with real runs: time goes on within a run. */
  const run = fc.record({
    peer: fc.constantFrom(...peers),
    start: fc.integer({ min: 1, max: 3 }),
    more: fc.integer({ min: 0, max: 6 }),
  })
  const shard = run.map(({ peer, start, more }): CounterShard => {
    const at = start + more
    return { actor: `run ${start}..${peer}`, start, at, sum: BigInt(at * at), ms: 10 * at }
  })
  const past = fc
    .record({ peer: fc.constantFrom(...peers), at: fc.integer({ min: 0, max: 100 }) })
    .map(({ peer, at }): CounterShard => ({
      actor: peer,
      start: 0,
      at,
      sum: BigInt(7 * at),
      ms: Infinity,
    }))
  const shards = fc
    .array(fc.oneof({ weight: 5, arbitrary: shard }, past), { maxLength: 8 })
    .map((shardList) => {
      const all = new Map(shardList.map((one) => [shardId(one), one]))
      return merge(all, all)
    })
  const shown = (one: CounterShards): string[] =>
    Array.from(one, ([id, { at, sum }]) => `${id} ${at} ${sum}`).sort()

  it('is commutative, associative and idempotent', async () => {
    await fc.assert(
      fc.property(shards, shards, shards, (a, b, c) => {
        const all = shown(merge(a, b, c))
        assert.deepEqual(shown(merge(c, b, a)), all)
        assert.deepEqual(shown(merge(merge(a, b), c)), all)
        assert.deepEqual(shown(merge(a, merge(b, c))), all)
        assert.deepEqual(shown(merge(merge(a, b, c), b, a)), all)
      }),
      { seed: 1, numRuns: 2_000 },
    )
  })

  it('is an upper bound of both sides, and equals one side if that side dominates the other', async () => {
    await fc.assert(
      fc.property(shards, shards, (a, b) => {
        const both = merge(a, b)
        assert.ok(includesAllIncrements(both, a) && includesAllIncrements(both, b))
        if (includesAllIncrements(a, b)) assert.deepEqual(shown(both), shown(a))
      }),
      { seed: 2, numRuns: 2_000 },
    )
  })
})
