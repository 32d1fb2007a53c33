/**
 * A stopping daemon hands off its writes. All gossip is lost here, so only the drain can deliver
 * them.
 */
import assert from 'node:assert/strict'
import type { DrainResult } from '../../../../src/core/contract/query-results.ts'
import { binary, SimCluster, SETTINGS } from '../../../harness/fleet.ts'
import type { FleetOptions, SimNode } from '../../../harness/fleet.ts'

const LIMIT_MS = 20_000
const chain = (a: SimNode, b: SimNode): boolean => Math.abs(a.index - b.index) === 1

class DrainCluster extends SimCluster {
  readonly ends = new Map<SimNode, DrainResult & { ms: number }>()
  leaves = false
  #stoppedAt = 0

  constructor(options: Partial<FleetOptions> & { nodes: number }, started = options.nodes) {
    super({ seed: 1, ...options, faults: { gossipLoss: 1, ...options.faults } })
    this.observers.push({
      after: (node, _event, effects) => {
        for (const effect of effects) {
          if (effect.type !== 'drained') continue
          this.ends.set(node, { ...effect.result, ms: this.time - this.#stoppedAt })
          // What it has sent still arrives.
          this.schedule(0, () => this.stop(node))
          this.schedule(10, () => this.crash(node))
        }
      },
    })
    if (started === options.nodes) this.startAll()
    else for (const node of this.nodes.slice(0, started)) this.start(node)
    this.pass(5_000)
  }

  put(node: SimNode, key: string, bytes = 10): void {
    this.write(node, [{ op: 'put', key: binary(key), value: new Uint8Array(bytes) }])
    this.until(() => node.live.idle, 1_000)
  }

  drain(...nodes: SimNode[]): (DrainResult & { ms: number })[] {
    this.#stoppedAt = this.time
    const { leaves } = this
    for (const node of nodes)
      this.ask(node, (id) => ({ type: 'drain', id, withinMs: LIMIT_MS, leaves }))
    assert.ok(this.until(() => nodes.every((node) => this.ends.has(node)), LIMIT_MS + 1))
    return nodes.map((node) => this.ends.get(node)!)
  }

  /** The keys after a power loss. */
  keysOnDisk(node: SimNode): string[] {
    this.pass(20)
    this.crash(node, node.disk.durable)
    this.start(node)
    return Array.from(node.live.replica.fromDot('', 0), ({ key }) => key).sort()
  }
}

describe('a drain (handing writes to a peer before shutdown)', () => {
  it('ends once a peer has synced the last writes, including large values and deletes', () => {
    const world = new DrainCluster({ nodes: 2 })
    const [a, b] = world.nodes as [SimNode, SimNode]
    world.put(a, 'deleted')
    world.pass(10_000)
    world.put(a, 'small')
    world.put(a, 'large', 3_000_000)
    world.write(a, [{ op: 'delete', key: 'deleted' }])
    world.until(() => a.live.idle, 1_000)
    const [end] = world.drain(a)
    assert.deepEqual([end?.outcome, end?.peers], ['stored', [b.id]])
    assert.deepEqual(world.keysOnDisk(b), ['large', 'small'])
  })

  it('ends once a single peer has the writes', () => {
    const world = new DrainCluster({ nodes: 3 })
    const [a, b, c] = world.nodes as [SimNode, SimNode, SimNode]
    world.stop(b)
    world.put(a, 'k')
    const [end] = world.drain(a)
    assert.deepEqual(end?.peers, [c.id])
    assert.ok(end.ms < 1_000)
  })

  it('ends immediately without a peer, and counts the unreplicated writes', () => {
    const world = new DrainCluster({ nodes: 2 })
    const [a, b] = world.nodes as [SimNode, SimNode]
    world.put(a, 'shared')
    world.pass(20_000)
    world.crash(b)
    world.pass(5_000)
    for (const key of ['x', 'y']) world.put(a, key)
    assert.deepEqual(world.drain(a), [{ outcome: 'no-peer', peers: [], unconfirmed: 2, ms: 0 }])
  })

  it('waits for an unresponsive peer until the timeout, but only if that peer lacks writes', () => {
    for (const lacks of [false, true]) {
      const world = new DrainCluster({ nodes: 2 })
      const [a, b] = world.nodes as [SimNode, SimNode]
      world.put(a, 'shared')
      world.pass(20_000)
      b.stopped = []
      if (lacks) world.put(a, 'k')
      const [end] = world.drain(a)
      assert.deepEqual([end?.outcome, end?.unconfirmed], lacks ? ['timeout', 1] : ['stored', 0])
      assert.equal(end!.ms < 1_000, !lacks)
    }
  })

  it('relies on the digest of an unresponsive peer also with a very short timeout', () => {
    const world = new DrainCluster({ nodes: 2 })
    const [a, b] = world.nodes as [SimNode, SimNode]
    world.put(a, 'shared')
    world.pass(20_000)
    b.stopped = []
    world.ask(a, (id) => ({ type: 'drain', id, withinMs: 100, leaves: false }))
    world.pass(101)
    assert.equal(world.ends.get(a)?.outcome, 'stored')
  })

  it('still counts a write as unreplicated after a restart', () => {
    const world = new DrainCluster({ nodes: 2 })
    const [a, b] = world.nodes as [SimNode, SimNode]
    world.crash(b)
    world.put(a, 'k')
    world.keysOnDisk(a)
    assert.equal(world.drain(a)[0]?.unconfirmed, 1)
  })

  it('counts a write as unreplicated if the only other daemon that had it has left the fleet', () => {
    const world = new DrainCluster({ nodes: 2 })
    const [a, b] = world.nodes as [SimNode, SimNode]
    world.put(a, 'k')
    world.pass(20_000)
    world.leaves = true
    world.drain(a)
    world.pass(5_000)
    assert.equal(world.drain(b)[0]?.unconfirmed, 1)
  })

  it('waits for an acknowledgement if the daemon leaves the fleet, even without pending writes', () => {
    const world = new DrainCluster({ nodes: 2 })
    const [a, b] = world.nodes as [SimNode, SimNode]
    b.stopped = []
    world.leaves = true
    assert.equal(world.drain(a)[0]?.outcome, 'timeout')
  })

  it('waits for a peer that is reachable only through this daemon', () => {
    const world = new DrainCluster({ nodes: 3, topology: chain })
    const [spoke, hub, core] = world.nodes as [SimNode, SimNode, SimNode]
    core.stopped = []
    world.put(spoke, 'k')
    assert.ok(world.until(() => hub.live.replica.size === 1, 10_000))
    world.schedule(3_000, () => world.resume(core))
    assert.ok(world.drain(hub)[0]!.ms >= 3_000)
    assert.deepEqual(world.keysOnDisk(core), ['k'])
  })

  it('waits for an unresponsive peer, unless the failure detector suspects that peer', () => {
    for (const isSuspect of [true, false]) {
      const world = new DrainCluster({ nodes: 3, topology: chain })
      const [a, hub, b] = world.nodes as [SimNode, SimNode, SimNode]
      b.stopped = []
      world.dispatch(hub, { type: 'linkSuspect', peer: b.id, isSuspect })
      world.put(hub, 'k')
      const [end] = world.drain(hub)
      assert.deepEqual([end?.outcome, end?.peers], ['stored', [a.id]])
      assert.equal(end!.ms < 1_000, isSuspect)
    }
  })

  for (const hasWritten of [false, true]) {
    it(`${hasWritten ? 'delivers a local write even' : 'ends immediately if there is no local write, even'} during the initial sync`, () => {
      const repair = { ...SETTINGS.repair, bytesPerSecond: 64 * 1024, windowBytes: 64 * 1024 }
      const world = new DrainCluster({ nodes: 2, settings: { ...SETTINGS, repair } }, 1)
      const [a, b] = world.nodes as [SimNode, SimNode]
      for (let i = 0; i < 20; i++)
        world.write(
          a,
          Array.from({ length: 200 }, (_, n) => ({
            op: 'put',
            key: `${i}/${n}`,
            value: new Uint8Array(200),
          })),
        )
      world.start(b)
      world.connect(a, b)
      assert.ok(world.until(() => b.live.replica.size > 0, 10_000))
      assert.ok(b.live.replica.size < 1_000, 'it has nearly everything')
      if (hasWritten) world.put(b, 'own')
      world.leaves = true
      const [end] = world.drain(b)
      if (hasWritten) assert.equal(a.live.replica.size, 4_001)
      else assert.deepEqual([end?.outcome, end!.ms < 1_000], ['stored', true])
    })
  }

  it('does not rely on a peer that stops at the same moment', () => {
    const world = new DrainCluster({ nodes: 3 })
    const [a, b, c] = world.nodes as [SimNode, SimNode, SimNode]
    c.stopped = []
    world.put(a, 'k')
    world.pass(12_000)
    world.schedule(3_000, () => world.resume(c))
    assert.deepEqual(
      world.drain(a, b).map(({ peers }) => peers),
      [[c.id], [c.id]],
    )
    assert.deepEqual(world.keysOnDisk(c), ['k'])
  })

  for (const seed of [1, 2, 3, 4, 5]) {
    it(`relays writes through a hub that is also stopping (seed ${seed})`, () => {
      const world = new DrainCluster({ seed, nodes: 3, topology: chain })
      const [a, b, c] = world.nodes as [SimNode, SimNode, SimNode]
      world.put(b, 'b')
      world.put(a, 'a', 1_000_000)
      world.drain(a, b)
      assert.deepEqual(world.keysOnDisk(c), ['a', 'b'])
    })

    it(`delivers every write to every daemon when all daemons stop at once (seed ${seed})`, () => {
      const world = new DrainCluster({ seed, nodes: 5 })
      for (const node of world.nodes) world.put(node, node.id)
      for (const { outcome, ms } of world.drain(...world.nodes)) {
        assert.equal(outcome, 'exchanged')
        assert.ok(ms < LIMIT_MS / 4, `${ms} ms`)
      }
      const all = world.nodes.map(({ id }) => id)
      for (const node of world.nodes) assert.deepEqual(world.keysOnDisk(node), all)
    })
  }
})
