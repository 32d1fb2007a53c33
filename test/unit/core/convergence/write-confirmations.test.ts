/** Waiting until a write has reached other daemons or this one, and bounded staleness. */
import type { AwaitedWrite } from '../../../../src/core/contract/query-results.ts'
import assert from 'node:assert/strict'
import type { CoreEffect } from '../../../../src/core/contract/events.ts'
import { WAITS_MAX } from '../../../../src/core/convergence/write-confirmations.ts'
import type { LocalMutation } from '../../../../src/core/data-types/write/put-delete.ts'
import type { LocalResult } from '../../../../src/core/data-types/write/operation-batch.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { FleetOptions, SimNode } from '../../../harness/fleet.ts'

type Answer = Extract<CoreEffect, { type: 'confirmed' | 'awaited' | 'freshness' }>

class ConfirmationFixture {
  readonly fleet: SimCluster
  readonly #written = new Map<number, readonly LocalResult[]>()
  readonly #answers = new Map<number, Answer>()

  constructor(options: Partial<FleetOptions> = {}) {
    this.fleet = new SimCluster({ seed: 1, nodes: 3, ...options })
    this.fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects) {
          if (effect.type === 'written' && effect.outcome.ok) {
            this.#written.set(effect.id, effect.outcome.results)
          }
          const isAnswer =
            effect.type === 'confirmed' || effect.type === 'awaited' || effect.type === 'freshness'
          if (isAnswer) this.#answers.set(effect.id, effect)
        }
      },
    })
    this.fleet.startAll()
    this.fleet.pass(5_000)
  }

  /** Writes, and returns what to wait for elsewhere. */
  write(node: SimNode, mutation: LocalMutation): AwaitedWrite {
    const id = this.fleet.write(node, [mutation])
    this.fleet.until(() => this.#written.has(id), 1_000)
    const [{ dot, removed } = assert.fail('written')] = this.#written.get(id) ?? []
    return { dots: [dot ?? assert.fail('a dot')], gone: removed }
  }

  /** The peers that have it, as soon as there are `peers` of them or after `withinMs`. */
  confirm(node: SimNode, target: AwaitedWrite, peers: number, withinMs = 5_000): string[] {
    const id = this.fleet.ask(node, (one) => ({
      type: 'confirm',
      id: one,
      target,
      peers,
      withinMs,
    }))
    const answer = this.#answer(id, withinMs)
    assert.equal(answer.type, 'confirmed')
    return answer.type === 'confirmed' ? answer.peers.sort() : []
  }

  await(node: SimNode, target: AwaitedWrite, withinMs = 5_000): number {
    const id = this.fleet.ask(node, (one) => ({ type: 'await', id: one, target, withinMs }))
    const answer = this.#answer(id, withinMs)
    return answer.type === 'awaited' ? answer.missing : assert.fail(answer.type)
  }

  fresh(node: SimNode, staleMs: number, withinMs = 1_000): (number | undefined)[] {
    const id = this.fleet.ask(node, (one) => ({ type: 'fresh', id: one, staleMs, withinMs }))
    const answer = this.#answer(id, withinMs)
    if (answer.type !== 'freshness') assert.fail(answer.type)
    return answer.peers.map(({ ageMs }) => ageMs)
  }

  #answer(id: number, withinMs: number): Answer {
    this.fleet.until(() => this.#answers.has(id), withinMs + 10)
    return this.#answers.get(id) ?? assert.fail('an answer in time')
  }
}

const put = (key: string): LocalMutation => ({
  op: 'put',
  key: binary(key),
  value: new Uint8Array(3),
})
const del = (key: string): LocalMutation => ({ op: 'delete', key: binary(key) })

describe('a wait for replication', () => {
  it('ends as soon as enough peers have made the write durable', () => {
    const world = new ConfirmationFixture()
    const { fleet } = world
    const [a, b, c] = fleet.nodes
    const target = world.write(a!, put('x'))
    const before = fleet.time
    assert.deepEqual(world.confirm(a!, target, 2), [b!.id, c!.id])
    assert.ok(fleet.time - before < 250, 'by gossip')
    for (const node of [b!, c!]) {
      // What was not synced is lost. What was confirmed is there.
      fleet.crash(node, node.disk.durable)
      fleet.restart(node)
      const [dot] = target.dots
      assert.ok(node.live.replica.held(dot!.actor, dot!.counter) !== undefined)
    }
  })

  for (const [shape, topology] of [
    ['chain', (a: SimNode, b: SimNode) => Math.abs(a.index - b.index) === 1],
    ['star', (a: SimNode, b: SimNode) => a.index === 2 || b.index === 2],
    ['ring', (a: SimNode, b: SimNode) => [1, 5].includes(Math.abs(a.index - b.index))],
  ] as const) {
    it(`gets exactly one confirmation from every other daemon in a ${shape} topology, even if all gossip is lost`, () => {
      const world = new ConfirmationFixture({ nodes: 6, topology, faults: { gossipLoss: 1 } })
      const [a, ...others] = world.fleet.nodes
      const target = world.write(a!, put('x'))
      assert.deepEqual(
        world.confirm(a!, target, 6),
        others.map(({ id }) => id),
      )
      for (const node of others) {
        world.fleet.crash(node, node.disk.durable)
        world.fleet.restart(node)
        assert.equal(node.live.replica.size, 1)
      }
    })
  }

  it('queries more distant daemons if a neighbour is unresponsive', () => {
    const world = new ConfirmationFixture({
      nodes: 4,
      topology: (a, b) => Math.abs(a.index - b.index) === 1,
    })
    const [a, b, c, d] = world.fleet.nodes
    world.fleet.stop(a!)
    assert.deepEqual(world.confirm(b!, world.write(b!, put('x')), 2), [c!.id, d!.id])
  })

  it('triggers repair of a write that gossip lost', () => {
    const world = new ConfirmationFixture({ faults: { gossipLoss: 1 } })
    const [a] = world.fleet.nodes
    const target = world.write(a!, put('x'))
    const before = world.fleet.time
    assert.equal(world.confirm(a!, target, 2).length, 2)
    assert.ok(world.fleet.time - before < 1_000, 'without waiting for the next repair')
  })

  it('returns partial confirmations on timeout, and also asks peers that connect during the wait', () => {
    const world = new ConfirmationFixture({ faults: { gossipLoss: 1 } })
    const { fleet } = world
    const [a, b, c] = fleet.nodes
    fleet.partition(a!, c!)
    fleet.partition(b!, c!)
    fleet.pass(5_000)
    const target = world.write(a!, put('x'))
    assert.deepEqual(world.confirm(a!, target, 2, 3_000), [b!.id])
    fleet.schedule(500, () => fleet.connect(a!, c!))
    assert.deepEqual(world.confirm(a!, target, 2, 20_000), [b!.id, c!.id])
  })

  it('fails at once beyond thousands of waiting clients, who still get the write', () => {
    const world = new ConfirmationFixture({ nodes: 2, trace: false })
    const { fleet } = world
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.partition(a, b)
    const target = world.write(a, put('x'))
    const missing: number[] = []
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects) if (effect.type === 'awaited') missing.push(effect.missing)
      },
    })
    for (let client = 0; client <= WAITS_MAX; client++)
      fleet.ask(b, (id) => ({ type: 'await', id, target, withinMs: 60_000 }))
    assert.deepEqual(missing.splice(0), [1])
    fleet.heal()
    fleet.pass(10_000)
    assert.deepEqual([missing.length, new Set(missing)], [WAITS_MAX, new Set([0])])
  })

  it('ends unconfirmed long before a timeout of a day', () => {
    const world = new ConfirmationFixture({ nodes: 1 })
    const [a] = world.fleet.nodes as [SimNode]
    assert.deepEqual(world.confirm(a, world.write(a, put('x')), 1, 86_400_000), [])
    assert.ok(world.fleet.time < 3_600_000)
  })

  it('of a delete ends only when the value is removed, not when the dot is first seen', () => {
    const world = new ConfirmationFixture({ faults: { gossipLoss: 1 } })
    const { fleet } = world
    const [a, b, c] = fleet.nodes
    world.write(a!, put('x'))
    fleet.pass(20_000)
    fleet.partition(a!, c!)
    fleet.partition(b!, c!)
    fleet.pass(5_000)
    const target = world.write(a!, del('x'))
    fleet.pass(20_000)
    // Nobody remembers which key it was for. So a pull brings the dot, but not the removal.
    for (const node of [a!, b!]) fleet.restartWithoutLogs(node)
    fleet.connect(a!, c!)
    const [dot] = target.dots
    fleet.until(() => c!.live.replica.context.covers(dot!.actor, dot!.counter), 20_000)
    assert.equal(c!.live.replica.siblings(binary('x')).length, 1)
    assert.equal(world.await(c!, target), 0)
    assert.equal(c!.live.replica.siblings(binary('x')).length, 0)
  })

  it('from a peer succeeds on arrival, or returns the number of missing changes at the timeout', () => {
    const world = new ConfirmationFixture({ faults: { gossipLoss: 1 } })
    const { fleet } = world
    const [a, b, c] = fleet.nodes
    const target = world.write(a!, put('x'))
    assert.equal(world.await(a!, target, 0), 0)
    assert.equal(world.await(b!, target), 0)
    fleet.partition(a!, c!)
    fleet.partition(b!, c!)
    fleet.pass(5_000)
    assert.equal(world.await(c!, world.write(a!, put('y')), 2_000), 1)
  })

  it('gets no confirmations if one request asks about too many changes (2,000)', () => {
    const world = new ConfirmationFixture()
    const [a] = world.fleet.nodes
    const [dot] = world.write(a!, put('x')).dots
    const confirmations = (times: number): number =>
      world.confirm(a!, { dots: Array.from({ length: times }, () => dot!), gone: [] }, 2).length
    assert.deepEqual([confirmations(1_000), confirmations(2_000)], [2, 0])
  })
})

describe('the staleness of a replica', () => {
  it('is reported immediately if the last digest exchange was recent', () => {
    const world = new ConfirmationFixture()
    const { fleet } = world
    fleet.pass(20_000)
    const [a] = fleet.nodes
    const before = fleet.time
    const ages = world.fresh(a!, 60_000)
    assert.equal(fleet.time, before)
    assert.ok(ages.every((age) => age !== undefined && age <= 60_000))
  })

  it('drops below a second after an on-demand sync, even under load, and earlier writes are then visible', () => {
    const world = new ConfirmationFixture({ faults: { gossipLoss: 0.5 } })
    const { fleet } = world
    const [a, b, c] = fleet.nodes
    const write = (): void => {
      fleet.write(b!, [put(`k${fleet.time % 20}`)])
      fleet.schedule(3, write)
    }
    write()
    for (let i = 0; i < 10; i++) {
      const { dots } = world.write(c!, put('x'))
      const ages = world.fresh(a!, 0)
      assert.ok(
        ages.every((age) => age !== undefined && age < 1_000),
        String(ages),
      )
      assert.ok(a!.live.replica.context.covers(dots[0]!.actor, dots[0]!.counter))
      fleet.pass(50)
    }
  })

  it('grows while a peer is unresponsive', () => {
    const world = new ConfirmationFixture({ nodes: 2 })
    const { fleet } = world
    const [a, b] = fleet.nodes
    fleet.pass(10_000)
    fleet.stop(b!)
    fleet.pass(8_000)
    const [age] = world.fresh(a!, 500)
    assert.ok(age !== undefined && age >= 8_000, `${age} ms`)
  })
})
