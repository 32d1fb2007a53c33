/**
 * Gossip from peers of another cluster is never applied, not even before the handshake rejects
 * them.
 */
import assert from 'node:assert/strict'
import { toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { encodeBirth } from '../../../../src/core/map/records/records.ts'
import type { EngineOptions } from '../../../../src/core/contract/settings.ts'
import { SimCluster, hash } from '../../../harness/fleet.ts'

const MAP = new Uint8Array(16).fill(7)

/** Two daemons that were started separately. They are connected and write at the same time. */
function meet(engineOf: (index: number) => Partial<EngineOptions>): void {
  const fleet = new SimCluster({ seed: 1, nodes: 2, engine: ({ index }) => engineOf(index) })
  const [a, b] = fleet.nodes
  assert.ok(a !== undefined && b !== undefined)
  for (const node of fleet.nodes) {
    node.disk.restore(new Map())
    node.disk.write(encodeBirth(MAP, hash, toBinaryString(fleet.random.bytes(16))))
    node.disk.sync()
    fleet.start(node)
  }
  fleet.connect(a, b)
  let looks = 0
  for (let i = 0; i < 100; i++) {
    for (const node of fleet.nodes) fleet.write(node, [{ op: 'put', key: node.id }])
    fleet.pass(1)
    if (a.live.links.peers.has(b.id)) looks++
  }
  assert.ok(looks > 0, 'they were linked')
  fleet.pass(100_000)
  assert.ok(fleet.history.some((line) => line.includes('disconnects')))
  for (const node of fleet.nodes) assert.equal(node.live.replica.keys, 1, node.id)
}

describe('gossip that arrives before the handshake', () => {
  it('is ignored if the sender has a different map identity (no network key)', () => {
    meet(() => ({ keyless: true }))
  })

  it('is ignored if the sender belongs to another cluster', () => {
    meet((index) => ({ map: new Uint8Array(16).fill(index) }))
  })
})
