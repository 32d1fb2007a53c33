import assert from 'node:assert/strict'
import { FIXED_PREFIX } from '../../../harness/redis-model.ts'
import { SETTINGS } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { HOUR_MS, ExpiryFixture } from '../expiry/world.ts'

const DAY_MS = 24 * HOUR_MS

/** A member and a leaf with the default settings. */
function sensorWorld(): ExpiryFixture {
  const expiry = { ...SETTINGS.expiry, fixedPrefixes: [FIXED_PREFIX] }
  return new ExpiryFixture(2, {
    writers: 1,
    options: () => ({ settings: { ...SETTINGS, expiry } }),
  })
}

for (const [kind, prefix] of [
  ['extendable', 'reading'],
  ['fixed', FIXED_PREFIX],
] as const) {
  describe(`a leaf node with a sensor workload (${kind} TTLs)`, () => {
    let readings = 0
    const write = (world: ExpiryFixture, leaf: SimNode, seconds: number): void =>
      world.do(leaf, `SET ${prefix}${readings++} v EX ${seconds}`)

    it('causes about one fsync per write on the upstream member (N5)', () => {
      const world = sensorWorld()
      const [member, leaf] = world.nodes
      const cost = { commits: 0, messages: 0 }
      const hour = (): void => {
        for (let n = 0; n < 360; n++) {
          write(world, leaf, 600)
          world.fleet.pass(9_800)
        }
      }
      world.fleet.observers.push({
        committed: (node, sync) => {
          if (node === member && sync) cost.commits++
        },
        after: (node, { type }, effects) => {
          if (node !== member) return
          if (type === 'message' || type === 'gossip') cost.messages++
          cost.messages += effects.filter((one) => ['send', 'publish'].includes(one.type)).length
        },
      })
      hour()
      assert.ok(cost.commits < 420 && cost.messages < 700, JSON.stringify(cost))
      assert.ok(member.live.replica.size < 200, `${member.live.replica.size} items`)
    })

    it('frees expired keys fast enough to stay writable under a small memory limit (N5)', () => {
      const world = sensorWorld()
      for (const node of world.nodes) world.limit(node, 20_000)
      for (let n = 0; n < 150; n++) {
        write(world, world.nodes[1], 5)
        world.fleet.pass(1_000)
      }
      assert.deepEqual(world.refusals(), [])
      world.fleet.pass(HOUR_MS)
      assert.deepEqual(world.held(), [0, 0])
    })

    it('frees expired keys while offline for weeks, and catches up after reconnecting (N6)', () => {
      const world = sensorWorld()
      const { fleet } = world
      const [member, leaf] = world.nodes
      fleet.move(leaf, undefined)
      world.do(member, 'SET setting new')
      fleet.crash(member)
      for (let day = 0; day < 21; day++) {
        fleet.restart(leaf)
        leaf.live.replica.memory.set({ writes: 20_000, peers: 25_000 })
        for (let n = 0; n < 10; n++) write(world, leaf, 3_600)
        fleet.pass(10_000)
        fleet.crash(leaf)
        fleet.pass(DAY_MS)
      }
      assert.deepEqual(world.refusals(), [])
      for (const node of world.nodes) fleet.restart(node)
      world.do(leaf, 'SET latest v')
      fleet.move(leaf, member)
      fleet.pass(HOUR_MS)
      assert.deepEqual([world.shows(leaf, 'setting'), world.shows(member, 'latest')], ['new', 'v'])
      assert.deepEqual(world.held(), [2, 2])
      assert.deepEqual(world.logged('EXTENSION_LOST'), [])
    })
  })
}

describe('a map that leaves write', () => {
  it('frees within a minute what an absent leaf cannot know (N5)', () => {
    const world = new ExpiryFixture(3, { writers: 2 })
    const [member, leaf, absent] = world.nodes
    world.fleet.crash(absent)
    world.fleet.pass(HOUR_MS)
    for (let seconds = 1; seconds < 200; seconds += 13) {
      world.do(leaf, `SET reading v EX ${seconds}`)
      world.fleet.pass(1_000 * seconds + 60_000)
      assert.deepEqual([member.live.replica.size, leaf.live.replica.size], [0, 0], `${seconds} s`)
    }
  })
})
