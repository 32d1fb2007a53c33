/** Only an idle daemon sends large chunks, and only on a fast link (R17). */
import assert from 'node:assert/strict'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { CHUNK } from '../../../harness/faulty-peer.ts'
import { summaryOf } from '../../../harness/fleet-text.ts'
import { SimCluster } from '../../../harness/fleet.ts'

const BACKLOG = { keys: 400, bytes: 8_000 }
/** The chunks of an atomic pull are built in advance, so the backlog must not be one. */
const sizes = { ...SIZES, atomic: { items: 10, bytes: 100_000 } }

/** The largest chunk with which a backlog is pulled, in multiples of `chunkBytes`. */
function largestChunk({ bandwidth = Infinity, hasClient = false }): number {
  const fleet = new SimCluster({ seed: 1, nodes: 2, trace: false, sizes })
  const [source, peer] = [fleet.nodes[0]!, fleet.nodes[1]!]
  fleet.startAll()
  fleet.pass(3_000)
  fleet.partition(source, peer)
  peer.bandwidth = bandwidth
  for (let at = 0; at < BACKLOG.keys; at++) {
    fleet.write(source, [{ op: 'put', key: `k${at}`, value: new Uint8Array(BACKLOG.bytes) }])
  }
  fleet.pass(5_000)
  let largest = 0
  fleet.observers.push({
    before: (_node, event) => {
      if (event.type !== 'message' || event.bytes[0] !== CHUNK) return
      largest = Math.max(largest, event.bytes.length)
    },
  })
  fleet.connect(source, peer)
  for (let second = 0; peer.live.replica.keys < BACKLOG.keys; second++) {
    assert.ok(second < 120, 'the pull does not end')
    if (hasClient) fleet.dispatch(source, { type: 'read' })
    fleet.pass(1_000)
  }
  assert.equal(summaryOf(peer), summaryOf(source))
  return Math.round(largest / SIZES.chunkBytes)
}

describe('core: the chunks of a pull', () => {
  it('grow if the link is fast and the sender is otherwise idle', () => {
    assert.equal(largestChunk({}), 8)
  })

  it('stay small while a client sends a request every second', () => {
    assert.equal(largestChunk({ hasClient: true }), 1)
  })

  it('stay small on a link of 4 Mbit/s', () => {
    assert.equal(largestChunk({ bandwidth: 500_000 }), 1)
  })
})
