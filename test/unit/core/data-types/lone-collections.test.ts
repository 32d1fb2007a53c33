/** A collection without a TTL has no entry in the index of key incarnations, and reads as if it had. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { isPartTag, PART_TAGS } from '../../../../src/api/data-types.ts'
import { isTombstone } from '../../../../src/core/data-types/counter/item-state.ts'
import { keyIncarnationIdOf } from '../../../../src/core/data-types/incarnations/key-incarnation.ts'
import { parseSubkey } from '../../../../src/core/data-types/keys/subkeys.ts'
import { estimateItemBytes } from '../../../../src/core/items/item.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import type { Replica } from '../../../../src/core/map/replica.ts'
import { ExpiryFixture, ROUNDS_MS } from '../expiry/world.ts'

const KEY = 'k'
/** `#` is the number of the step: the elements of a list must differ. */
const COMMANDS = [
  'HSET k a 1',
  'HSET k a 2 b 2',
  'HDEL k a',
  'HINCRBY k c 1',
  'HDEL k c',
  'SADD k a',
  'RPUSH k e#',
  'LPOP k',
  'SET k v',
  'INCR k',
  'DEL k',
  'EXPIRE k 5',
  'PERSIST k',
]

/** Compares the index with a scan of the items. */
function assertIndexed(replica: Replica): void {
  const byId = new Map<string, Item[]>()
  for (const item of replica.fromKey('')) {
    if (!isPartTag(parseSubkey(item.key)?.tag)) continue
    const id = keyIncarnationIdOf(item)
    byId.set(id, [...(byId.get(id) ?? []), item])
  }
  const listed = replica.incarnations.listWithElements(KEY)
  assert.deepEqual(listed.map(({ id }) => id).sort(), [...byId.keys()].sort())
  for (const [id, items] of byId) {
    const { subkeys } = replica.incarnations.get(KEY, id)!
    const values = items.filter((item) => !isTombstone(item))
    for (const tag of PART_TAGS) {
      const ofType = values.filter(({ key }) => parseSubkey(key)!.tag === tag)
      assert.equal(subkeys!.format2ByType[tag], ofType.length)
    }
    assert.equal(subkeys!.tombstoneCount, items.length - values.length)
    assert.equal(
      subkeys!.bytes,
      values.reduce((sum, item) => sum + estimateItemBytes(item), 0),
    )
    assert.ok(values.every(({ ms }) => ms <= subkeys!.lastWrittenAt))
  }
}

describe('a lone collection', () => {
  it('has an entry only while it has a TTL or concurrent values', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    const { incarnations } = a.live.replica
    world.do(a, 'HSET h a 1 b 2', 'SADD s a', 'ZADD z 1 a', 'RPUSH l a b', 'HINCRBY h c 1')
    assert.deepEqual([incarnations.size, [...incarnations.all()].length], [0, 4])
    world.fleet.split([b])
    world.do(a, 'HSET h a 3')
    world.do(b, 'HSET h a 4')
    world.fleet.network.heal()
    world.fleet.pass(ROUNDS_MS)
    assert.equal(incarnations.size, 1)
    world.do(a, 'HSET h a 5')
    assert.equal(incarnations.size, 0)
    world.do(b, 'EXPIRE s 1')
    assert.equal(incarnations.size, 1)
    world.fleet.pass(2_000)
    assert.deepEqual([world.shows(a, 's'), world.shows(a, 'h')], ['', 'a5,b2,c1'])
  })

  it('is counted as a scan finds it, through any commands, partitions and a restart', async () => {
    const step = fc.tuple(fc.nat(1), fc.constantFrom(...COMMANDS, 'split', 'heal'))
    const holds = (steps: [number, string][]): void => {
      const world = new ExpiryFixture(2)
      const [a] = world.nodes
      for (const [at, [node, command]] of steps.entries()) {
        if (command === 'split') world.fleet.split([a])
        else if (command !== 'heal') world.do(world.nodes[node]!, command.replace('#', `${at}`))
        else {
          world.fleet.network.heal()
          world.fleet.pass(ROUNDS_MS / 2)
        }
        for (const { live } of world.fleet.nodes) assertIndexed(live.replica)
      }
      const { bytes } = a.live.replica
      world.fleet.stop(a)
      world.fleet.start(a)
      assertIndexed(a.live.replica)
      assert.equal(a.live.replica.bytes, bytes)
    }
    await fc.assert(fc.property(fc.array(step, { minLength: 10, maxLength: 30 }), holds), {
      seed: 1,
    })
  })
})
