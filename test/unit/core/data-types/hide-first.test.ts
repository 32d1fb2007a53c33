/** A DEL or SET of several commits, as its own daemon shows it (K25 hide-first). */
import assert from 'node:assert/strict'
import { SnapshotView, visibleKeyType } from '../../../../src/core/data-types/index.ts'
import { SETTINGS } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { RedisFleet, runOf } from '../../../harness/redis-fleet.ts'
import { MemoryRedis } from '../../../harness/redis-memory.ts'

const SIZE = 2_400
const wordsOf = (each: (at: number) => string): string =>
  Array.from({ length: SIZE }, (_, at) => each(at)).join(' ')
const HASH = `HSET big ${wordsOf((at) => `f${at} v`)}`

describe('a DEL or SET of several commits', () => {
  describe('shows readers no part of', () => {
    const redis = MemoryRedis.forEachTest()

    for (const [type, fill, reads, nothing] of [
      ['a hash', HASH, 'HLEN big; HGET big f999; HKEYS big', ':0; $-1; *[]'],
      ['a set', `SADD big ${wordsOf(String)}; EXPIRE big 99`, 'SCARD big; TTL big', ':0; :-2'],
      ['a sorted set', `ZADD big ${wordsOf((at) => `${at} m${at}`)}`, 'ZRANGE big -1 -1', '*[]'],
      ['a list', `RPUSH big ${wordsOf(String)}`, 'LLEN big; LINDEX big -1', ':0; $-1'],
    ] as const) {
      it(type, async () => {
        const [client, reader] = [redis.client(), redis.client()]
        await client.say(fill)
        const { map } = redis.driver
        let steps = 0
        redis.holdDisk()
        client.send('DEL big')
        assert.deepEqual(await client.received(), [])
        for (let replies: string[] = []; replies.length === 0; steps++) {
          redis.releaseDisk()
          redis.holdDisk()
          replies = await client.received()
          assert.equal(await reader.say(reads), nothing)
          assert.equal(await reader.say('EXISTS big; DBSIZE; KEYS *'), ':0; :0; *[]')
          assert.equal(visibleKeyType(new SnapshotView(map), 'big', Date.now()), undefined)
        }
        redis.releaseDisk()
        assert.ok(steps > 2, 'the command took one commit')
        assert.equal(map.tombstones.items, 0)
      })
    }
  })

  describe('after a crash', () => {
    function crashDuring(line: string): { fleet: RedisFleet; a: SimNode; b: SimNode } {
      const settings = { ...SETTINGS, limits: { ...SETTINGS.limits, wholeMutations: 1_000 } }
      const fleet = new RedisFleet({ seed: 1, nodes: 2 }, false, { settings })
      const [a, b] = fleet.nodes as [SimNode, SimNode]
      fleet.form()
      fleet.command(a, runOf(HASH.split(' ')))
      fleet.pass(1_000)
      fleet.agree()
      fleet.split([a])
      fleet.command(a, runOf(line.split(' ')))
      assert.ok(fleet.until(() => a.live.replica.size < SIZE, 5_000))
      assert.ok(a.live.replica.size > SIZE / 2)
      fleet.crash(a)
      return { fleet, a, b }
    }

    for (const [line, expected] of [
      ['DEL big', []],
      ['SET big new', [['', 'new']]],
    ] as const) {
      it(`"${line}" is whole at once, and its daemon frees the rest`, () => {
        const { fleet, a, b } = crashDuring(line)
        fleet.start(a)
        assert.deepEqual([...fleet.view(a, 'big').subkeys], expected)
        fleet.heal()
        fleet.agree()
        assert.deepEqual([...fleet.view(b, 'big').subkeys], expected)
        assert.equal(b.live.replica.size, expected.length)
      })
    }

    it('tells watchers of the key only at the first and the last commit', () => {
      const { fleet, a } = crashDuring('DEL big')
      const named: string[] = []
      fleet.observers.push({
        after(node, _event, effects) {
          for (const one of node === a ? effects : [])
            if (one.type === 'changed') named.push(...one.keys)
        },
      })
      fleet.start(a)
      fleet.pass(5_000)
      assert.deepEqual(new Set(named), new Set(['big']))
    })

    it('spares what a peer has written meanwhile', () => {
      const { fleet, a, b } = crashDuring('DEL big')
      fleet.command(b, runOf(['HSET', 'big', 'f999', 'mine']))
      fleet.start(a)
      fleet.heal()
      fleet.agree()
      for (const node of [a, b])
        assert.deepEqual([...fleet.view(node, 'big').subkeys], [['f999', 'mine']])
    })
  })
})
