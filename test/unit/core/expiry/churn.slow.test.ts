/** Garbage collection in fleets in which somebody is always down or restarting. */
import assert from 'node:assert/strict'
import { toHex, toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'
import type { FleetShape } from '../../../harness/redis-fleet.ts'
import { ROUNDS_MS } from './world.ts'

/** Each member is linked with six others. */
const inMesh =
  (size: number) =>
  (a: SimNode, b: SimNode): boolean =>
    [1, 2, 7].some((step) => [step, size - step].includes(Math.abs(a.index - b.index)))

function formed(
  nodes: number,
  topology = inMesh(nodes),
  shape: Partial<FleetShape> = {},
): RedisFleet {
  const fleet = new RedisFleet({ seed: 1, nodes, ...shape }, false, { topology })
  fleet.form()
  return fleet
}

function setExpiring(fleet: RedisFleet, node: SimNode, key: string): void {
  fleet.send(node, [['SET', key, 'v', 'EX', '5']], () => undefined)
  fleet.pass(500)
}

const heldBy = (node: SimNode): number => node.live.replica.size

function roundsFromNowOn(fleet: RedisFleet): ReadonlySet<string> {
  const rounds = new Set<string>()
  fleet.observers.push({
    before: (_node, event) => {
      const message = event.type === 'message' ? decodeLinkMessage(event.bytes) : ''
      if (typeof message !== 'string' && message.type === 'roundAsk')
        rounds.add(toHex(toBinaryString(message.body.round)))
    },
  })
  return rounds
}

describe('garbage collection under churn', () => {
  it('runs a handful of rounds for the first key with a TTL while one of 60 members is down', () => {
    const fleet = formed(60)
    fleet.faults.linkDelay = [20, 50]
    fleet.crash(fleet.nodes.at(-1)!)
    fleet.pass(10_000)
    const rounds = roundsFromNowOn(fleet)
    setExpiring(fleet, fleet.nodes[1]!, 'k')
    fleet.pass(4_000)
    assert.ok(rounds.size >= 1 && rounds.size <= 7, `${rounds.size} rounds`)
  })

  for (const size of [16, 48]) {
    it(`runs a handful of rounds after a restart while one of ${size} members is down`, () => {
      const fleet = formed(size)
      const { nodes } = fleet
      setExpiring(fleet, nodes[1]!, 'k')
      for (const node of [nodes.at(-1)!, nodes[3]!]) {
        fleet.crash(node)
        fleet.pass(10_000)
      }
      const rounds = roundsFromNowOn(fleet)
      fleet.restart(nodes[3]!)
      fleet.pass(9_000)
      assert.ok(rounds.size >= 3 && rounds.size <= 7, `${rounds.size} rounds`)
    })
  }

  it('frees a key at three hubs whose devices are online in turn, although one hub restarts', () => {
    const fleet = formed(9, (a, b) => a.index >= 6 || b.index >= 6)
    const [devices, hubs] = [fleet.nodes.slice(0, 6), fleet.nodes.slice(6)]
    setExpiring(fleet, hubs[0]!, 'k')
    fleet.split(devices)
    for (const device of devices) fleet.stop(device)
    fleet.pass(ROUNDS_MS)
    for (const [turn, device] of devices.entries()) {
      assert.ok(hubs.every((hub) => heldBy(hub) > 0))
      fleet.resume(device)
      for (const hub of hubs) fleet.connect(device, hub)
      fleet.pass(4_000)
      for (const hub of hubs) fleet.partition(device, hub)
      fleet.pass(20_000)
      if (turn !== 2) continue
      fleet.crash(hubs[0]!)
      fleet.restart(hubs[0]!)
      fleet.pass(20_000)
    }
    assert.deepEqual(hubs.map(heldBy), [0, 0, 0])
  })

  it('keeps garbage bounded while the members restart in turn, and one is always down', () => {
    const fleet = formed(16)
    const { nodes } = fleet
    const held: number[] = []
    fleet.crash(nodes[0]!)
    for (let turn = 0; turn < 40; turn++) {
      const [down, next, writer] = [0, 1, 8].map((step) => nodes[(turn + step) % nodes.length]!)
      setExpiring(fleet, writer!, `k${turn}`)
      fleet.crash(next!)
      fleet.pass(4_000)
      fleet.restart(down!)
      fleet.pass(20_000)
      held.push(heldBy(writer!))
    }
    assert.ok(Math.max(...held) <= 3, held.join())
  })

  it('keeps no garbage while one member stays down and others restart', () => {
    const fleet = formed(16, inMesh(16))
    const { nodes } = fleet
    const held: number[] = []
    fleet.crash(nodes[15]!)
    for (let turn = 0; turn < 30; turn++) {
      const [restarted, writer] = [0, 8].map((step) => nodes[(turn + step) % 15]!)
      setExpiring(fleet, writer!, `k${turn}`)
      fleet.crash(restarted!)
      fleet.pass(1_000)
      fleet.restart(restarted!)
      fleet.pass(20_000)
      held.push(heldBy(writer!))
    }
    assert.ok(Math.max(...held) <= 1, held.join())
  })
})
