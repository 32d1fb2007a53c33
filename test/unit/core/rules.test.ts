/** Protocol rules (docs/internals/protocol.md) that each need a dedicated scenario. */
import assert from 'node:assert/strict'
import type { Dot } from '../../../src/core/items/item.ts'
import { makeRegister } from '../../harness/registers.ts'
import { isSameItem } from '../../../src/core/items/item-identity.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import type { LocalMutation } from '../../../src/core/data-types/write/put-delete.ts'
import { binary, SimCluster, hash, SETTINGS, START_WALL_MS } from '../../harness/fleet.ts'
import { summaryOf } from '../../harness/fleet-text.ts'
import type { SimNode } from '../../harness/fleet.ts'
import { SCALE } from '../../harness/scale.ts'

const KEY = binary('key')

function put(value: number, more: Partial<LocalMutation> = {}): LocalMutation[] {
  return [{ op: 'put', key: KEY, value: Uint8Array.of(value), ...more }]
}

/** The answers that a node gave, by the id of the write. */
function dotsWritten(fleet: SimCluster): Map<number, Dot> {
  const dots = new Map<number, Dot>()
  fleet.observers.push({
    after: (_node, _event, effects) => {
      for (const effect of effects) {
        if (effect.type !== 'written' || !effect.outcome.ok) continue
        const [result] = effect.outcome.results
        if (result?.dot !== undefined) dots.set(effect.id, result.dot)
      }
    },
  })
  return dots
}

function agree(fleet: SimCluster, intervals = 4): boolean {
  const [first, ...others] = fleet.nodes
  fleet.pass(50)
  const agreed = (): boolean => others.every((node) => summaryOf(node) === summaryOf(first!))
  return fleet.until(agreed, intervals * fleet.settings.repair.interval)
}

function forged(dot: Dot, key = KEY): Delta {
  const item = makeRegister(
    { ...dot, key, value: new Uint8Array(1), ms: 1, tick: 0, expiry: 0 },
    hash,
  )
  return { dot: item, item, supersedes: [], announcedBytes: 0 }
}

function gossipTo(fleet: SimCluster, node: SimNode, deltas: Delta[]): void {
  fleet.dispatch(node, { type: 'gossip', author: 'node9', deltas, bytes: 100 })
}

describe('protocol rule', () => {
  describe('R7: a daemon', () => {
    it('writes under a new actor id after every start, even after a clean shutdown', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 1 })
      const dots = dotsWritten(fleet)
      const [node] = fleet.nodes
      fleet.startAll()
      const first = fleet.write(node!, put(1))
      fleet.pass(100)
      fleet.crash(node!, node!.disk.batches)
      fleet.restart(node!)
      const second = fleet.write(node!, put(2))
      fleet.pass(100)
      assert.notEqual(dots.get(second)!.actor, dots.get(first)!.actor)
      assert.equal(dots.get(second)!.counter, 1)
    })

    it('retires its actor id after a failed commit, and rejects further writes', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 1 })
      const [node] = fleet.nodes
      fleet.startAll()
      fleet.write(node!, put(1))
      fleet.pass(100)
      const before = node!.live.actor
      const written = fleet.random.bytes(1)[0]!
      node!.live.handle({ type: 'write', id: 1, mutations: put(written) }, fleet.now(node!))
      node!.live.handle({ type: 'commitFailed', message: 'no space' }, fleet.now(node!))
      assert.equal(node!.live.actor, undefined)
      const effects = node!.live.handle(
        { type: 'write', id: 2, mutations: put(3) },
        fleet.now(node!),
      )
      const refused = effects.find((effect) => effect.type === 'written')
      assert.ok(refused?.outcome.ok === false && refused.outcome.refusal.code === 'STORE_FAILED')
      assert.notEqual(before, undefined)
    })
  })

  describe('R14 (actor id collisions):', () => {
    it("a daemon retires its actor id if gossip brings another process's write under that id", () => {
      const fleet = new SimCluster({ seed: 1, nodes: 1 })
      const [node] = fleet.nodes
      fleet.startAll()
      fleet.write(node!, put(1))
      fleet.pass(100)
      const { actor } = node!.live
      gossipTo(fleet, node!, [forged({ actor: actor!, counter: 1 })])
      assert.equal(node!.live.actor, actor, 'its own dots are no sign')
      gossipTo(fleet, node!, [forged({ actor: actor!, counter: 2 })])
      assert.equal(node!.live.actor, undefined)
    })

    it('a daemon retires its actor id if a delta supersedes a dot that the daemon has not issued yet', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 1 })
      const dots = dotsWritten(fleet)
      const [node] = fleet.nodes
      fleet.startAll()
      fleet.write(node!, put(1))
      fleet.pass(100)
      const actor = node!.live.actor!
      const other = { actor: 'x'.repeat(16), counter: 1 }
      gossipTo(fleet, node!, [{ ...forged(other), supersedes: [{ actor, counter: 2 }] }])
      const next = fleet.write(node!, put(2))
      fleet.pass(100)
      assert.notEqual(dots.get(next)!.actor, actor)
    })

    it("a daemon retires its actor id if anti-entropy brings another process's write under that id", () => {
      const fleet = new SimCluster({ seed: 1, nodes: 2, faults: { gossipLoss: 1 } })
      const dots = dotsWritten(fleet)
      const [a, b] = fleet.nodes
      fleet.startAll()
      fleet.write(a!, put(1))
      assert.ok(agree(fleet))
      const actor = a!.live.actor!
      gossipTo(fleet, b!, [forged({ actor, counter: 2 }, 'other')])
      fleet.pass(100)
      assert.ok(agree(fleet))
      const next = fleet.write(a!, put(2))
      fleet.pass(100)
      assert.notEqual(dots.get(next)!.actor, actor)
      assert.ok(agree(fleet))
    })
  })

  it('R14: dots reused after a disk rollback resolve to the same item on all replicas', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 2 })
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    const keys = Array.from({ length: 20 }, (_, at) => binary(`key ${at}`))
    const write = (key: string, value: number): void => {
      fleet.write(a, [{ op: 'put', key, value: Uint8Array.of(value) }])
      fleet.pass(20)
    }
    fleet.startAll()
    fleet.pass(5_000)
    const [image, { run }] = [a.disk.image(), a]
    for (const key of keys) write(key, 1)
    assert.ok(agree(fleet))
    fleet.partition(a, b)
    fleet.crash(a)
    fleet.replaceDisk(a, image)
    a.sameRunAs = run
    fleet.restart(a)
    a.sameRunAs = undefined
    for (const key of keys.toReversed()) write(key, 2)
    fleet.heal()
    assert.ok(agree(fleet, 20), 'they never agree')
    for (const { live } of [a, b]) {
      const held = Array.from(live.replica.fromKey(''))
      const found = held.filter((item) =>
        isSameItem(live.replica.held(item.actor, item.counter), item),
      )
      assert.equal(found.length, held.length, 'an item is not found by its dot')
    }
  })

  describe('R12 (expiry):', () => {
    const { skew, grace, purgeInterval } = SETTINGS.expiry
    const expiry = START_WALL_MS + 60_000
    const purgedAfter = 60_000 + skew + grace

    /** Writes strings as data format 1 did: each item has an expiry of its own. */
    function putOldTtl(fleet: SimCluster, node: SimNode, expiry: number, keys = [KEY]): void {
      fleet.command(node, (txn) => {
        for (const key of keys)
          txn.replaceItems(key, txn.siblings(key), { value: Uint8Array.of(1), expiry })
      })
    }

    it('a replica accepts an already expired item, and purges it after the allowed clock skew plus a grace period', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 1 })
      const [node] = fleet.nodes
      fleet.startAll()
      fleet.pass(200_000)
      const old = makeRegister(
        {
          actor: 'x'.repeat(16),
          counter: 1,
          key: KEY,
          value: new Uint8Array(1),
          ms: START_WALL_MS,
          tick: 0,
          expiry: START_WALL_MS + 1,
        },
        hash,
      )
      gossipTo(fleet, node!, [{ dot: old, item: old, supersedes: [], announcedBytes: 0 }])
      fleet.pass(1_000)
      assert.equal(node!.live.replica.size, 1)
      fleet.pass(skew + grace + 600_000)
      assert.equal(node!.live.replica.size, 0)
      assert.ok(node!.live.replica.context.covers('x'.repeat(16), 1))
    })

    it('a replica purges an expired item only after the allowed clock skew plus a grace period has passed', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 3 })
      fleet.startAll()
      putOldTtl(fleet, fleet.nodes[0]!, expiry)
      fleet.pass(purgedAfter - 1)
      for (const node of fleet.nodes) assert.equal(node.live.replica.size, 1)
      fleet.pass(purgeInterval + 100)
      for (const node of fleet.nodes) assert.equal(node.live.replica.size, 0)
    })

    it('a replica purges many items in bounded batches', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 2 })
      fleet.startAll()
      const keys = 3_000 * SCALE
      const names = Array.from({ length: keys }, (_, i) => `key${i}`)
      for (let at = 0; at < keys; at += 1000) {
        putOldTtl(fleet, fleet.nodes[0]!, expiry, names.slice(at, at + 1000))
        fleet.pass(10)
      }
      assert.ok(agree(fleet))
      assert.equal(fleet.nodes[1]!.live.replica.size, keys)
      let most = 0
      fleet.observers.push({
        after: (_node, _event, effects) => {
          for (const effect of effects) {
            if (effect.type === 'commit') most = Math.max(most, effect.batch.deletes.length)
          }
        },
      })
      fleet.pass(purgedAfter + 2 * purgeInterval - fleet.time)
      for (const node of fleet.nodes) assert.equal(node.live.replica.size, 0)
      assert.ok(most > 0 && most <= 1_000, `${most} in one commit`)
    })

    for (const nodes of [1, 2, 3]) {
      it(`after a clock jump, a replica purges nothing until it trusts its clock again (fleet of ${nodes})`, () => {
        const fleet = new SimCluster({ seed: 1, nodes })
        fleet.startAll()
        const [node] = fleet.nodes
        fleet.pass(700_000)
        putOldTtl(fleet, node!, START_WALL_MS + fleet.time + 86_400_000)
        fleet.pass(1_000)
        assert.equal(node!.live.clock(fleet.now(node!)).doubt, false)
        node!.wallAhead += 2 * 86_400_000
        fleet.pass(purgeInterval + 1_000)
        assert.equal(node!.live.clock(fleet.now(node!)).doubt, true)
        assert.equal(node!.live.replica.size, 1)
        fleet.pass(300_000)
        assert.equal(node!.live.replica.size, 1)
        for (const other of fleet.nodes) assert.equal(other.live.replica.size, 1)
        // Alone, it trusts its clock again once the clock has run steadily. In a fleet, only when the others agree.
        fleet.pass(600_000)
        assert.equal(node!.live.clock(fleet.now(node!)).doubt, nodes > 1)
        assert.equal(node!.live.replica.size, nodes > 1 ? 1 : 0)
        node!.wallAhead = 0
        fleet.pass(nodes > 1 ? 30_000 : 700_000)
        assert.equal(node!.live.clock(fleet.now(node!)).doubt, false)
      })
    }

    it('an isolated replica keeps purging until a restart leaves its clock unverified (seeds 346022, 348686, 501442, 502459)', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 2 })
      fleet.startAll()
      const [node, leaves] = fleet.nodes
      fleet.pass(1_000)
      fleet.crash(leaves!)
      const purgesAnItem = (): boolean => {
        putOldTtl(fleet, node!, START_WALL_MS + fleet.time + 1_000)
        fleet.pass(1_000 + skew + grace + 2 * purgeInterval)
        return node!.live.replica.size === 0
      }
      assert.equal(purgesAnItem(), true)
      fleet.crash(node!)
      fleet.restart(node!)
      assert.equal(purgesAnItem(), false)
    })

    it('the majority purges on time although one clock runs ahead', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 3 })
      fleet.nodes[2]!.wallAhead = 10 * 86_400_000
      fleet.startAll()
      putOldTtl(fleet, fleet.nodes[0]!, expiry)
      fleet.pass(purgedAfter - 1_000)
      for (const node of fleet.nodes) assert.equal(node.live.replica.size, 1)
      fleet.pass(purgeInterval + 60_000)
      assert.equal(fleet.nodes[0]!.live.replica.size, 0)
      assert.equal(fleet.nodes[1]!.live.replica.size, 0)
    })

    it('no repair starts when one replica purges an item earlier than another', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 2 })
      const [a, b] = fleet.nodes
      fleet.startAll()
      putOldTtl(fleet, a!, expiry)
      fleet.pass(purgedAfter - 10_000)
      // The clock of one is nearly as far behind as is allowed.
      b!.wallAhead = -(skew - 1_000)
      let sessions = 0
      fleet.observers.push({
        after: (_node, event) => {
          if (event.type === 'message' && (event.bytes[0] === 12 || event.bytes[0] === 5))
            sessions++
        },
      })
      fleet.pass(10_100 + purgeInterval)
      assert.equal(a!.live.replica.size, 0)
      assert.equal(b!.live.replica.size, 1)
      fleet.pass(skew)
      assert.equal(b!.live.replica.size, 0)
      assert.equal(sessions, 0, 'no pull and no range step')
    })
  })

  it('R5: a value stays while its large replacement is only announced', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 1 })
    const [node] = fleet.nodes
    fleet.startAll()
    const old = forged({ actor: 'x'.repeat(16), counter: 1 })
    gossipTo(fleet, node!, [old])
    fleet.pass(100)
    const dot = { actor: old.dot.actor, counter: 2 }
    gossipTo(fleet, node!, [{ dot, supersedes: [old.dot], announcedBytes: 100_000 }])
    fleet.pass(100)
    assert.ok(isSameItem(old.item, node!.live.replica.siblings(KEY)[0]))
  })

  it('R11: no item is rejected or held back because of its timestamp', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 2, faults: { gossipLoss: 1 } })
    const [a, b] = fleet.nodes
    fleet.startAll()
    const stamps = [0, 1, START_WALL_MS + 10 * 365 * 86_400_000, 2 ** 48 - 1]
    const deltas = stamps.map((ms, index) => {
      const dot = { actor: 'x'.repeat(16), counter: index + 1 }
      const key = binary(`key${index}`)
      const item = makeRegister(
        { ...dot, key, value: new Uint8Array(1), ms, tick: 65_535, expiry: 0 },
        hash,
      )
      return { dot: item, item, supersedes: [], announcedBytes: 0 }
    })
    gossipTo(fleet, a!, deltas)
    assert.ok(agree(fleet))
    assert.equal(b!.live.replica.size, stamps.length)
    // The next write that has seen it replaces it, even if no later timestamp is possible.
    fleet.write(b!, [{ op: 'put', key: binary('key3') }])
    assert.ok(agree(fleet))
    const [winner, ...others] = a!.live.replica.siblings(binary('key3'))
    assert.equal(others.length, 0)
    assert.equal(winner!.ms, 2 ** 48 - 1)
  })
})
