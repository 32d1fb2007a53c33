/** The fleet-wide convergence check, which includes daemons that have no link to the initiator. */
import type { FleetConvergenceResult } from '../../../../src/core/query-results.ts'
import assert from 'node:assert/strict'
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

  write(node: SimNode, key: string): void {
    this.fleet.write(node, [{ op: 'put', key: binary(key), value: new Uint8Array(3) }])
  }
}

function whys({ laggards }: FleetConvergenceResult): string[] {
  return laggards.map(({ peer, why }) => `${peer} ${why}`).sort()
}

describe('the fleet-wide convergence check', function () {
  // Limits a test that hangs. A slow machine must not fail.
  this.timeout(120_000)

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

  it('succeeds on a daemon without peers', () => {
    const world = new ConvergenceFixture({ nodes: 1 })
    const { count, converged } = world.ask(world.fleet.nodes[0]!)
    assert.deepEqual([count, converged], [1, true])
  })
})
