/** A session checks the peer's context only at its start, and a bit may flip there later (R15). */
import assert from 'node:assert/strict'
import { Change } from '../../../../src/core/map/change.ts'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import type { LinkMessage } from '../../../../src/core/wire/link.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const KEY = binary('key')

/** Passes time until a message of this type reaches the node. */
function receive(fleet: SimCluster, node: SimNode, type: LinkMessage['type']): LinkMessage {
  let received: LinkMessage | undefined
  fleet.observers.push({
    after: (one, event) => {
      if (one !== node || event.type !== 'message') return
      const message = decodeLinkMessage(event.bytes)
      if (typeof message === 'object' && message.type === type) received ??= message
    },
  })
  assert.ok(
    fleet.until(() => received !== undefined, 60_000),
    `no ${type}`,
  )
  return received!
}

describe('a peer whose context becomes corrupt in the middle of a session', () => {
  it('does not delete a write that it has never received, and reports as removed (R15)', () => {
    const faults = { gossipLoss: 1, linkDelay: [100, 100] as [number, number] }
    const fleet = new SimCluster({ seed: 1, nodes: 2, faults })
    const [writer, peer] = fleet.nodes as [SimNode, SimNode]
    const put = (value: number) =>
      fleet.write(writer, [{ op: 'put', key: KEY, value: Uint8Array.of(value), observed: [] }])
    const values = () => writer.live.replica.siblings(KEY).map((item) => item.value()[0])
    fleet.startAll()
    put(1)
    fleet.pass(60_000)

    // With equal contexts and different items, the next session asks the peer about the key.
    const { replica } = peer.live
    const old = replica.siblings(KEY)[0]!
    const change = new Change(replica)
    change.remove(old)
    change.apply()
    fleet.repair(writer, peer)
    receive(fleet, peer, 'rangesAsk')

    put(2)
    // Like a flipped bit, this bypasses the checksum of the context.
    const counters = replica.context.get(old.actor) as number[]
    counters[counters.length - 1]! += 2 ** 40
    const response = receive(fleet, writer, 'resolved')
    assert.ok(response.type === 'resolved' && response.body.keys[0]!.removed!.length > 0)
    fleet.pass(50)
    assert.ok(values().includes(2), 'the new value is gone')
  })
})
