/** Scans seek past deleted counters, and still show exactly what is there. */
import assert from 'node:assert/strict'
import { storedKeysIn } from '../../../../src/core/data-types/keys/user-keys.ts'
import { SEED } from '../../../harness/seed.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { ExpiryFixture } from '../expiry/world.ts'

const nameOf = (at: number): string => `k${String(at).padStart(4, '0')}`

describe('runs of tombstones', () => {
  it('hide no key and no field, whatever is written into them, and are not visited twice', () => {
    const world = new ExpiryFixture(1)
    const [a] = world.nodes
    const random = new Seeded(SEED, 'runs')
    const live = new Set<string>()
    const add = (name: string): string[] => (
      live.add(name),
      [`INCR ${name}`, `HINCRBY h ${name} 1`]
    )
    const remove = (name: string): string[] => (
      live.delete(name),
      [`DEL ${name}`, `HDEL h ${name}`]
    )
    const scan = (isReverse: boolean): string[] => [
      ...storedKeysIn(a.live.replica, { prefix: 'k', from: '', before: '\u0100' }, isReverse),
    ]
    const names = Array.from({ length: 600 }, (_, at) => nameOf(at))
    for (const name of names) world.do(a, ...add(name), ...remove(name))
    for (let step = 0; step < 60; step++) {
      const isFull = live.size > 8
      world.do(a, ...(isFull ? remove(random.pick([...live])) : add(random.pick(names))))
      const expected = [...live].sort()
      const isReverse = random.chance(0.5)
      const listed = scan(isReverse).filter((key) => !a.live.replica.hasOnlyTombstones(key))
      assert.deepEqual(isReverse ? listed.reverse() : listed, expected)
      assert.deepEqual([...world.fleet.view(a, 'h').subkeys.keys()], expected)
    }
    scan(false)
    assert.ok(scan(false).length <= live.size + 3 && scan(true).length <= live.size + 3)
    const { replica } = a.live
    const hasOnlyTombstones = replica.hasOnlyTombstones.bind(replica)
    let visits = 0
    replica.hasOnlyTombstones = (name) => (visits++, hasOnlyTombstones(name))
    scan(false)
    assert.ok(visits < 200, `${visits} visits`)
  })
})
