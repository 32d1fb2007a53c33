/** The convergence check never succeeds while the replicas differ. */
import type { ConvergenceResult } from '../../../../src/core/contract/query-results.ts'
import assert from 'node:assert/strict'
import { decodeLinkMessage, encodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import type { RepairSizes } from '../../../../src/core/contract/repair-sizes.ts'
import type { LinkMessage } from '../../../../src/core/wire/link.ts'
import type { LocalMutation } from '../../../../src/core/data-types/write/put-delete.ts'
import { binary, SimCluster, loseItems, SETTINGS } from '../../../harness/fleet.ts'
import { summaryOf } from '../../../harness/fleet-text.ts'
import type { FleetOptions, SimNode } from '../../../harness/fleet.ts'
import { ConvergeCheck } from '../../../harness/converge-check.ts'

const put = (key: string, value = 'v'): LocalMutation => ({
  op: 'put',
  key: binary(key),
  value: Buffer.from(value),
})

const del = (key: string): LocalMutation => ({ op: 'delete', key: binary(key) })

function started(options: Partial<FleetOptions> = {}): { fleet: SimCluster; check: ConvergeCheck } {
  const fleet = new SimCluster({ seed: 1, nodes: 3, ...options })
  const check = new ConvergeCheck(fleet)
  fleet.startAll()
  fleet.pass(100)
  return { fleet, check }
}

/** Asks, and lets time pass until the answer. */
function ask(
  fleet: SimCluster,
  check: ConvergeCheck,
  node: SimNode,
  withinMs = 5_000,
): ConvergenceResult {
  const answer = check.ask(node, withinMs)
  fleet.until(() => answer.result !== undefined, withinMs + 100)
  assert.ok(answer.result !== undefined, 'an answer in time')
  return answer.result
}

/** Lets every message between nodes change in flight. */
function tamper(
  fleet: SimCluster,
  change: (message: LinkMessage, bytes: Uint8Array) => Uint8Array,
) {
  const { network } = fleet
  const send = network.send.bind(network)
  network.send = (from, to, lane, bytes) => {
    const message = decodeLinkMessage(bytes)
    return send(from, to, lane, typeof message === 'string' ? bytes : change(message, bytes))
  }
}

function standings(result: ConvergenceResult): string[] {
  return result.peers.map(({ peer, here, there }) => `${peer} ${here.standing} ${there.standing}`)
}

describe('the convergence check', () => {
  it('succeeds on an idle fleet, and reports the request time as the time of convergence', () => {
    const { fleet, check } = started()
    const [a, b] = fleet.nodes
    fleet.write(b!, [put('x')])
    fleet.pass(10_000)
    const asked = fleet.now(a!).wall
    const result = ask(fleet, check, a!)
    assert.equal(result.converged, true)
    assert.equal(result.asOf, asked)
    assert.deepEqual(standings(result), ['node1 has-all has-all', 'node2 has-all has-all'])
    assert.equal(check.yes, 1)
  })

  it('fetches missing writes, even when all gossip is lost', () => {
    const { fleet, check } = started({ faults: { gossipLoss: 1 } })
    fleet.write(fleet.nodes[2]!, [put('x'), put('y')])
    fleet.pass(50)
    assert.equal(ask(fleet, check, fleet.nodes[0]!).converged, true)
  })

  it('succeeds for the writes made before it started, although all daemons keep writing', () => {
    const { fleet, check } = started({ faults: { gossipDelay: [5, 200], gossipLoss: 0.2 } })
    let count = 0
    const write = (): void => {
      for (const node of fleet.nodes) fleet.write(node, [put(`key${++count % 50}`, `${count}`)])
      if (count % 7 === 0) fleet.write(fleet.nodes[0]!, [del(`key${count % 50}`)])
      fleet.schedule(2, write)
    }
    write()
    fleet.pass(2_000)
    for (const node of fleet.nodes) {
      const result = ask(fleet, check, node)
      assert.equal(result.converged, true, JSON.stringify(result))
      const summaries = new Set(fleet.nodes.map((one) => summaryOf(one)))
      assert.ok(summaries.size > 1, 'the replicas never stand still')
    }
    assert.equal(check.yes, fleet.nodes.length)
  })

  it('fails while a connected daemon is stalled, and names that daemon', () => {
    const { fleet, check } = started()
    const [a, , c] = fleet.nodes
    fleet.stop(c!)
    const result = ask(fleet, check, a!)
    assert.equal(result.converged, false)
    assert.deepEqual(standings(result), ['node1 has-all has-all', 'node2 no-answer no-answer'])
    fleet.resume(c!)
    fleet.pass(10_000)
    assert.equal(ask(fleet, check, a!).converged, true)
  })

  it('answers each of a hundred concurrent checks, the surplus ones with no', () => {
    const { fleet, check } = started()
    const answers = Array.from({ length: 100 }, () => check.ask(fleet.nodes[0]!, 5_000))
    fleet.pass(5_100)
    const verdicts = answers.map(({ result }) => result?.converged)
    assert.deepEqual([...new Set(verdicts)], [true, false])
    assert.equal(ask(fleet, check, fleet.nodes[0]!).converged, true)
  })

  it('ends long before a timeout of an hour if a daemon is stalled', () => {
    const { fleet, check } = started()
    fleet.stop(fleet.nodes[2]!)
    const answer = check.ask(fleet.nodes[0]!, 3_600_000)
    assert.ok(fleet.until(() => answer.result !== undefined, 600_000))
    assert.equal(answer.result?.converged, false)
  })

  it('fails if a link is lost or opened during the check', () => {
    const { fleet, check } = started()
    const [a, b, c] = fleet.nodes
    fleet.stop(b!)
    const lost = check.ask(a!, 5_000)
    fleet.schedule(100, () => fleet.partition(a!, b!))
    fleet.until(() => lost.result !== undefined, 6_000)
    assert.equal(lost.result?.converged, false)
    assert.ok(standings(lost.result).includes('node1 link-lost link-lost'))
    fleet.stop(c!)
    const made = check.ask(a!, 5_000)
    fleet.resume(b!)
    fleet.connect(a!, b!)
    fleet.schedule(500, () => fleet.resume(c!))
    fleet.until(() => made.result !== undefined, 6_000)
    assert.equal(made.result?.converged, false)
  })

  it('reports how many changes a daemon is behind, and for how long', () => {
    const repair = { ...SETTINGS.repair, bytesPerSecond: 64 * 1024 }
    const settings = { ...SETTINGS, repair, order: { wait: 0 } }
    const { fleet, check } = started({ nodes: 2, settings })
    const [a, b] = fleet.nodes
    fleet.partition(a!, b!)
    fleet.pass(100)
    for (let i = 0; i < 400; i++) {
      fleet.write(a!, [{ op: 'put', key: binary(`key${i}`), value: fleet.random.bytes(10_000) }])
    }
    fleet.pass(1_000)
    fleet.connect(a!, b!)
    fleet.pass(5_000)
    const result = ask(fleet, check, a!)
    assert.equal(result.converged, false)
    const [{ here, there } = assert.fail('no peer')] = result.peers
    assert.equal(here.standing, 'has-all')
    assert.equal(there.standing, 'behind')
    assert.ok(there.lacking! > 50 && there.lacking! < 400, `${there.lacking} dots`)
    assert.ok(there.missingMs! >= 5_000, `${there.missingMs} ms`)
    const seenFromThere = ask(fleet, check, b!)
    assert.equal(seenFromThere.peers[0]?.here.standing, 'behind')
    fleet.until(() => summaryOf(a!) === summaryOf(b!), 200_000)
    assert.equal(ask(fleet, check, a!).converged, true)
  })

  /**
   * c has some keys, and deletes of values that c never saw. It covers all of them. Nobody remembers any more which keys
   * the deletes were for.
   */
  function withForgottenDeletes(keys: readonly string[], sizes: RepairSizes) {
    const { fleet, check } = started({ faults: { gossipLoss: 1 }, sizes })
    fleet.settings.order = { wait: 0 }
    const [a, b, c] = fleet.nodes
    for (const key of keys) fleet.write(a!, [put(key, '1')])
    fleet.pass(10_000)
    for (const one of [a!, b!]) fleet.partition(one, c!)
    for (const key of keys) fleet.write(a!, [put(key, '2')])
    fleet.pass(10_000)
    fleet.faults = { ...fleet.faults, gossipLoss: 0 }
    // c hears of it without a direct connection, through another node.
    const heard: Uint8Array[] = []
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects) if (effect.type === 'publish') heard.push(effect.bytes)
      },
    })
    for (const key of keys) fleet.write(b!, [del(key)])
    fleet.pass(100)
    for (const bytes of heard) check.gossip(c!, bytes)
    fleet.pass(100)
    assert.equal(c!.live.replica.size, keys.length)
    for (const one of [a!, b!]) fleet.restartWithoutLogs(one)
    for (const one of [a!, b!]) fleet.connect(one, c!)
    return { fleet, check, asker: a!, behind: c! }
  }

  it('waits until a delete is applied, not just until its dot is in the causal context', () => {
    const { fleet, check, asker, behind } = withForgottenDeletes(['x'], SIZES)
    const result = ask(fleet, check, asker)
    assert.equal(result.converged, true, JSON.stringify(result))
    assert.equal(behind.live.replica.size, 0)
  })

  it('does not succeed while range reconciliation has compared only some of the keys', () => {
    const sizes = { ...SIZES, compared: 1 }
    // The range step begins with sixteen parts. Some of them have more than one key.
    const keys = Array.from({ length: 40 }, (_, i) => `key ${i}`)
    const { fleet, check, asker, behind } = withForgottenDeletes(keys, sizes)
    // Everything that it says in the meantime is compared with what the others have.
    fleet.until(() => ask(fleet, check, asker).converged, 200_000)
    assert.equal(behind.live.replica.size, 0)
  })

  it('fails while a daemon holds back a mass removal until an operator approves it', () => {
    const repair = { ...SETTINGS.repair, removalsMax: 5 }
    const { fleet, check } = started({ nodes: 2, settings: { ...SETTINGS, repair } })
    const [a, b] = fleet.nodes
    for (let i = 0; i < 20; i++) fleet.write(a!, [put(`key${i}`)])
    fleet.pass(10_000)
    loseItems(a!)
    fleet.pass(20_000)
    const result = ask(fleet, check, a!)
    assert.deepEqual(standings(result), ['node1 has-all held-removals'])
    assert.equal(result.converged, false)
    assert.deepEqual(standings(ask(fleet, check, b!)), ['node0 held-removals has-all'])
    fleet.dispatch(b!, { type: 'removals', decision: 'approve' })
    fleet.pass(1_000)
    assert.equal(ask(fleet, check, a!).converged, true)
  })

  it('succeeds only once the writes are durable on every daemon', () => {
    const { fleet, check } = started({ faults: { gossipLoss: 1 } })
    fleet.write(fleet.nodes[2]!, [put('x'), put('y')])
    fleet.pass(50)
    assert.equal(ask(fleet, check, fleet.nodes[0]!).converged, true)
    for (const node of fleet.nodes) {
      fleet.crash(node, node.disk.durable)
      fleet.restart(node)
      assert.equal(node.live.replica.size, 2)
    }
  })

  it('fails while a peer distrusts a change whose sequence number is implausibly high', () => {
    const { fleet, check } = started({ nodes: 2 })
    const [a, b] = fleet.nodes
    // Releases up to 0.8.0 send no proof.
    tamper(fleet, (message, bytes) => {
      if (message.type !== 'pullOpen') return bytes
      const context = message.body.context.map(({ actor, intervals }) => ({ actor, intervals }))
      return encodeLinkMessage('pullOpen', { ...message.body, context })
    })
    const actor = 'x'.repeat(16)
    const far = { actor, counter: 5_000_000 }
    const delta = { dot: { actor, counter: 1 }, supersedes: [far], announcedBytes: 0 }
    fleet.dispatch(a!, { type: 'gossip', author: 'n9', deltas: [delta], bytes: 100 })
    fleet.pass(100)
    const result = ask(fleet, check, a!)
    assert.equal(result.converged, false)
    assert.deepEqual(standings(result), ['node1 has-all behind'])
    assert.equal(result.peers[0]?.there.lacking, 2)
    assert.equal(b!.live.doubts().actors, 1)
  })

  it('reports no-answer for an older peer that ignores the request', () => {
    const { fleet, check } = started({ nodes: 2 })
    const [a] = fleet.nodes
    tamper(fleet, (message, bytes) => (message.type === 'convergeAsk' ? Uint8Array.of(99) : bytes))
    assert.deepEqual(standings(ask(fleet, check, a!)), ['node1 has-all no-answer'])
  })

  it('treats a response with an unknown reason code as a failure, and ignores an unsolicited response', () => {
    const { fleet, check } = started({ nodes: 2 })
    const [a, b] = fleet.nodes
    const answer = { id: 12345, proven: true, why: 'has-all', missingMs: 0 }
    fleet.dispatch(a!, {
      type: 'message',
      peer: b!.id,
      bytes: encodeLinkMessage('convergeAnswer', answer),
    })
    tamper(fleet, (message, bytes) =>
      message.type === 'convergeAnswer'
        ? encodeLinkMessage('convergeAnswer', { ...message.body, proven: false, why: 'mood' })
        : bytes,
    )
    assert.deepEqual(standings(ask(fleet, check, a!)), ['node1 has-all other'])
  })

  it('reports an empty peer list on a daemon without peers', () => {
    const { fleet, check } = started({ nodes: 1 })
    const result = ask(fleet, check, fleet.nodes[0]!)
    assert.deepEqual(result.peers, [])
  })

  it('costs an idle fleet two digest exchanges and one request per peer', () => {
    const { fleet, check } = started({ nodes: 2 })
    fleet.pass(10_000)
    let bytes = 0
    const types: string[] = []
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects) {
          if (effect.type !== 'send') continue
          bytes += effect.bytes.length
          const message = decodeLinkMessage(effect.bytes)
          types.push(typeof message === 'string' ? message : message.type)
        }
      },
    })
    assert.equal(ask(fleet, check, fleet.nodes[0]!).converged, true)
    const expected = ['digestAsk', 'digestAnswer', 'convergeAsk']
    assert.deepEqual(types, [...expected, 'digestAsk', 'digestAnswer', 'convergeAnswer'])
    assert.ok(bytes < 500, `${bytes} bytes`)
  })
})
