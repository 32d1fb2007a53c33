/** A key was written again and then deleted. A replica that missed the write still has the first value (R13). */
import assert from 'node:assert/strict'
import { binary, loseItems } from '../../../harness/fleet.ts'
import type { SimCluster, SimNode } from '../../../harness/fleet.ts'
import { stateOf } from '../../../harness/fleet-text.ts'
import { agree, fleetOf, putKeys } from '../../../harness/wary-fleet.ts'

const KEYS = 10

describe('the guard against mass removals (R13)', () => {
  let fleet: SimCluster
  let writer: SimNode
  let reader: SimNode

  beforeEach(() => {
    fleet = fleetOf(2)
    ;[writer, reader] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    putKeys(fleet, writer, 2 * KEYS)
    assert.ok(agree(fleet))
  })

  function deleteHalf(): void {
    const keys = Array.from({ length: KEYS }, (_, i) => binary(`key${i}`))
    fleet.write(
      writer,
      keys.map((key) => ({ op: 'delete', key })),
    )
    fleet.pass(100)
  }

  function believesThatHalfOnly(): void {
    assert.ok(agree(fleet, 12), stateOf(reader))
    assert.equal(reader.live.counters()['removalsHeldBack'], undefined, 'removals held back')
    loseItems(writer)
    fleet.pass(20 * fleet.settings.repair.interval)
    assert.equal(reader.live.replica.keys, KEYS, 'keys that outlast the loss of the writer')
  }

  it('does not block gossiped deletes of keys whose last overwrite the replica missed (seed 12046813)', () => {
    fleet.faults.gossipLoss = 1
    putKeys(fleet, writer, KEYS)
    fleet.faults.gossipLoss = 0
    deleteHalf()
    believesThatHalfOnly()
  })

  it('allows deletes from anti-entropy even if the replica missed earlier overwrites of those keys', () => {
    fleet.partition(writer, reader)
    putKeys(fleet, writer, KEYS)
    deleteHalf()
    fleet.connect(writer, reader)
    believesThatHalfOnly()
  })

  it('still protects other keys after gossip has reordered overwrites and deletes', () => {
    fleet.faults.gossipDelay = [700, 700]
    putKeys(fleet, writer, KEYS)
    fleet.faults.gossipDelay = [1, 1]
    deleteHalf()
    believesThatHalfOnly()
  })
})
