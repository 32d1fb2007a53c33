/** A key was written again and then deleted. A replica that missed the write still has the first value (R13). */
import assert from 'node:assert/strict'
import { Change } from '../../../../src/core/map/change.ts'
import { applyDelta } from '../../../../src/core/map/delta.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { binary, hash, loseItems } from '../../../harness/fleet.ts'
import type { SimCluster, SimNode } from '../../../harness/fleet.ts'
import { stateOf } from '../../../harness/fleet-text.ts'
import { agree, fleetOf, item, putKeys } from '../../../harness/wary-fleet.ts'

const KEYS = 10

describe('a late delta whose dot is known, and which supersedes a stored value', () => {
  function missedAfter(hasItem: boolean): number {
    const [old, late] = [item(1), item(2)]
    const change = new Change(new Replica(hash))
    change.add(old)
    if (hasItem) change.add(late)
    else change.markSeen(late.actor, late.counter)
    return applyDelta(change, { dot: late, item: late, supersedes: [old], announcedBytes: 0 })
  }

  it('counts as one missed mutation less, unless a pull has brought its item', () => {
    assert.deepEqual([missedAfter(false), missedAfter(true)], [-1, 0])
  })
})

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
