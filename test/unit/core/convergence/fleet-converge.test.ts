/** The fleet-wide convergence check, which includes daemons that have no link to the initiator. */
import type { FleetConvergenceResult } from '../../../../src/core/contract/query-results.ts'
import assert from 'node:assert/strict'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { ConvergeCheck } from '../../../harness/converge-check.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { FleetOptions, SimNode } from '../../../harness/fleet.ts'

const inARow = (a: SimNode, b: SimNode): boolean => Math.abs(a.index - b.index) === 1

class ConvergenceFixture {
  readonly fleet: SimCluster
  readonly check: ConvergeCheck

  constructor(options: Partial<FleetOptions> = {}) {
    this.fleet = new SimCluster({ seed: 1, nodes: 6, topology: inARow, ...options })
    this.check = new ConvergeCheck(this.fleet)
    this.fleet.startAll()
    this.fleet.pass(5_000)
  }

  ask(node: SimNode, withinMs = 10_000): FleetConvergenceResult {
    const answer = this.check.askFleet(node, withinMs)
    this.fleet.until(() => answer.fleetResult !== undefined, withinMs + 100)
    return answer.fleetResult ?? assert.fail('an answer in time')
  }

  /** Asks all daemons at once. Returns how many daemons each yes covers, and 0 for each no. */
  askAll(): number[] {
    const answers = this.fleet.nodes.map((node) => this.check.askFleet(node, 10_000))
    this.fleet.until(() => answers.every(({ fleetResult }) => fleetResult !== undefined), 10_100)
    return answers.map(({ fleetResult }) => (fleetResult?.converged ? fleetResult.count : 0))
  }

  /** Counts the requests that checks flood from now on. */
  countCost(): { asks: number } {
    const cost = { asks: 0 }
    this.fleet.observers.push({
      before: (_node, event) => {
        const message = event.type === 'message' ? decodeLinkMessage(event.bytes) : ''
        if (typeof message !== 'string' && message.type === 'tourAsk') cost.asks++
      },
    })
    return cost
  }

  write(node: SimNode, key: string): void {
    this.fleet.write(node, [{ op: 'put', key: binary(key), value: new Uint8Array(3) }])
  }
}

function whys({ laggards }: FleetConvergenceResult): string[] {
  return laggards.map(({ peer, why }) => `${peer} ${why}`).sort()
}

describe('the fleet-wide convergence check', () => {
  it('covers all daemons again after each was restored from a snapshot in turn', () => {
    const world = new ConvergenceFixture({ nodes: 3, topology: () => true })
    const { fleet } = world
    for (const node of fleet.nodes) {
      assert.equal(world.ask(node).count, 3)
      node.sameRunAs = node.run
      fleet.crash(node)
      fleet.restart(node)
      fleet.pass(10_000)
      assert.equal(world.ask(node).count, 3)
    }
  })

  for (const at of [0, 3, 5]) {
    it(`spreads the writes of both ends of a chain to all daemons, started at node ${at}`, () => {
      const world = new ConvergenceFixture({ faults: { gossipLoss: 1 } })
      const { nodes } = world.fleet
      world.write(nodes[0]!, 'x')
      world.write(nodes[5]!, 'y')
      world.fleet.pass(50)
      const result = world.ask(nodes[at]!)
      assert.deepEqual(result.laggards, [])
      assert.equal(result.converged, true)
      assert.equal(result.count, 6)
      assert.deepEqual(result.members.sort(), nodes.map(({ id }) => id).sort())
      for (const { live } of nodes) assert.equal(live.replica.size, 2)
    })
  }

  it('counts each daemon once in a full mesh', () => {
    const world = new ConvergenceFixture({ topology: () => true })
    const result = world.ask(world.fleet.nodes[2]!)
    assert.equal(result.converged, true)
    assert.equal(result.count, 6)
  })

  it('succeeds for the writes made before it started, although all daemons keep writing', () => {
    const world = new ConvergenceFixture({ faults: { gossipLoss: 0.3 } })
    const { fleet } = world
    let count = 0
    const write = (): void => {
      for (const node of fleet.nodes) world.write(node, `k${count++ % 30}`)
      fleet.schedule(20, write)
    }
    write()
    fleet.pass(1_000)
    for (const node of fleet.nodes) {
      const result = world.ask(node)
      assert.equal(result.converged, true, JSON.stringify(result.laggards))
    }
    assert.equal(world.check.yes, 6)
  })

  it('names a stalled daemon that is not a direct peer, and counts the others', () => {
    const world = new ConvergenceFixture()
    const { nodes } = world.fleet
    world.fleet.stop(nodes[4]!)
    const result = world.ask(nodes[0]!)
    assert.equal(result.converged, false)
    assert.deepEqual(whys(result), [`${nodes[4]!.id} no-answer`])
    assert.equal(result.count, 4)
  })

  it('names an unresponsive daemon once, although all its neighbours report it', () => {
    const world = new ConvergenceFixture({ topology: () => true })
    const { nodes } = world.fleet
    world.fleet.stop(nodes[4]!)
    const result = world.ask(nodes[0]!)
    assert.deepEqual(whys(result), [`${nodes[4]!.id} no-answer`])
    assert.equal(result.count, 5)
  })

  it('fails if a link is lost during the check', () => {
    const world = new ConvergenceFixture()
    const { fleet } = world
    const [a, , , d, e, f] = fleet.nodes
    fleet.stop(f!)
    const answer = world.check.askFleet(a!, 40_000)
    fleet.schedule(200, () => fleet.partition(d!, e!))
    fleet.until(() => answer.fleetResult !== undefined, 41_000)
    const result = answer.fleetResult ?? assert.fail('no answer')
    assert.equal(result.converged, false)
    assert.ok(whys(result).includes(`${e!.id} link-lost`), whys(result).join())
  })

  it('does not flood a mesh for ever if its timeout is shorter than the delay of a link', () => {
    const world = new ConvergenceFixture({ topology: () => true, faults: { linkDelay: [5, 30] } })
    const cost = world.countCost()
    assert.equal(world.ask(world.fleet.nodes[0]!, 0).converged, false)
    assert.ok(!world.fleet.until(() => cost.asks > 6 * 5, 5_000), 'one request on each link')
  })

  for (const afterMs of [0, 10, 30, 60, 90]) {
    it(`succeeds although two of its daemons link ${afterMs} ms after its start`, () => {
      let mayLink = inARow
      const faults = { linkDelay: [5, 5] as [number, number] }
      const world = new ConvergenceFixture({ topology: (a, b) => mayLink(a, b), faults })
      const { fleet } = world
      fleet.schedule(afterMs, () => {
        mayLink = () => true
        fleet.connect(fleet.nodes[0]!, fleet.nodes[3]!)
      })
      const { laggards, count, durationMs } = world.ask(fleet.nodes[0]!)
      assert.deepEqual([laggards, count], [[], 6])
      assert.ok(durationMs > afterMs)
    })
  }

  it('fails if a daemon that it has missed links meanwhile', () => {
    const world = new ConvergenceFixture({ faults: { linkDelay: [5, 5] } })
    const { fleet } = world
    const [a, b, c, , e, f] = fleet.nodes
    fleet.partition(e!, f!)
    fleet.pass(5_000)
    world.write(f!, 'unseen')
    fleet.schedule(60, () => fleet.connect(e!, f!))
    const answers = [a!, b!, c!].map((node) => world.check.askFleet(node, 10_000))
    fleet.until(() => answers.every(({ fleetResult }) => fleetResult !== undefined), 11_000)
    assert.deepEqual(whys(answers[0]!.fleetResult!), [`${e!.id} linked-meanwhile`])
  })

  it('serves 80 daemons that ask at once with two checks', () => {
    const topology = (a: SimNode, b: SimNode): boolean =>
      [1, 9, 71, 79].includes(Math.abs(a.index - b.index))
    const world = new ConvergenceFixture({ nodes: 80, topology, trace: false })
    const cost = world.countCost()
    world.ask(world.fleet.nodes[0]!)
    const asksOfOne = cost.asks
    assert.deepEqual(world.askAll(), Array<number>(80).fill(80))
    assert.ok(cost.asks - asksOfOne <= 2 * asksOfOne, `${cost.asks} requests`)
  })

  it('does not answer a request with a check that began before it', () => {
    const faults = { gossipLoss: 1, linkDelay: [5, 5] as [number, number] }
    const world = new ConvergenceFixture({ faults })
    const { fleet, check } = world
    for (let step = 0; step < 60; step++) {
      world.write(fleet.nodes[step % 6]!, `k${step}`)
      fleet.pass(11)
      check.askFleet(fleet.nodes[(step * 5) % 6]!, 10_000)
    }
    fleet.pass(5_000)
    // `ConvergeCheck` has compared each yes with the replicas.
    assert.deepEqual([check.yes, check.no], [60, 0])
  })

  it('does not let a short timeout fail the patient request that waits with it', () => {
    const world = new ConvergenceFixture({ faults: { linkDelay: [20, 20] } })
    const [first] = world.fleet.nodes
    for (const withinMs of [10_000, 50]) world.check.askFleet(first!, withinMs)
    const { converged, members } = world.ask(first!)
    assert.deepEqual([converged, members[0], world.check.no], [true, first!.id, 1])
  })

  it('names a stalled coordinator, and counts the others', () => {
    const world = new ConvergenceFixture()
    const { nodes } = world.fleet
    world.fleet.stop(nodes[0]!)
    const result = world.ask(nodes[4]!)
    assert.deepEqual(whys(result), [`${nodes[0]!.id} no-answer`])
    assert.deepEqual([result.members[0], result.count], [nodes[4]!.id, 5])
  })

  it('names a coordinator that stalls after it has taken the request', () => {
    const world = new ConvergenceFixture({ faults: { linkDelay: [5, 5] } })
    const { fleet } = world
    fleet.schedule(30, () => fleet.stop(fleet.nodes[0]!))
    assert.deepEqual(whys(world.ask(fleet.nodes[2]!)), [`${fleet.nodes[0]!.id} no-answer`])
  })

  it('has a read with bounded staleness wait for a peer that links while it waits for others', () => {
    const world = new ConvergenceFixture({ nodes: 3, faults: { linkDelay: [20, 20] } })
    const { fleet } = world
    const [a, b, c] = fleet.nodes
    fleet.partition(b!, c!)
    fleet.pass(5_000)
    const ages: (number | undefined)[] = []
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects)
          if (effect.type === 'freshness') ages.push(...effect.peers.map(({ ageMs }) => ageMs))
      },
    })
    fleet.stop(a!)
    fleet.ask(b!, (id) => ({ type: 'fresh', id, staleMs: 0, withinMs: 5_000 }))
    fleet.connect(b!, c!)
    fleet.until(() => b!.live.links.peers.has(c!.id), 1_000)
    fleet.stop(c!)
    fleet.resume(a!)
    fleet.pass(500)
    fleet.resume(c!)
    fleet.pass(1_000)
    assert.deepEqual(ages, [0, 0])
  })

  it('succeeds on a daemon without peers', () => {
    const world = new ConvergenceFixture({ nodes: 1 })
    const { count, converged } = world.ask(world.fleet.nodes[0]!)
    assert.deepEqual([count, converged], [1, true])
  })
})
