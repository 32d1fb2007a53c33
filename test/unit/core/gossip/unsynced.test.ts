/**
 * A receiver applies gossip before the fsync, and only its local readers can observe that (R18).
 */
import assert from 'node:assert/strict'
import type { CoreEvent } from '../../../../src/core/contract/events.ts'
import { FleetChecks } from '../../../harness/fleet-checks.ts'
import { SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const isSynced = ({ disk }: SimNode): boolean => disk.durable === disk.batches

describe('gossip that is applied but not yet fsynced', () => {
  let fleet: SimCluster
  let writer: SimNode
  let receiver: SimNode

  beforeEach(() => {
    fleet = new SimCluster({ seed: 1, nodes: 2 })
    void new FleetChecks(fleet)
    fleet.startAll()
    fleet.pass(3_000)
    ;[writer, receiver] = fleet.nodes as [SimNode, SimNode]
    fleet.write(writer, [{ op: 'put', key: 'key' }])
    assert.ok(fleet.until(() => receiver.live.replica.keys === 1, 100))
    assert.ok(!isSynced(receiver))
  })

  it('is fsynced soon, and the disk then stays idle', () => {
    assert.ok(fleet.until(() => isSynced(receiver), 300))
    const { batches } = receiver.disk
    fleet.pass(10_000)
    assert.equal(receiver.disk.batches, batches)
  })

  it('is fetched again after a crash', () => {
    fleet.crash(receiver, receiver.disk.durable)
    fleet.start(receiver)
    assert.equal(receiver.live.replica.keys, 0)
    fleet.connect(writer, receiver)
    assert.ok(fleet.until(() => receiver.live.replica.keys === 1, 10_000))
  })

  it('is fsynced immediately before a digest exchange', () => {
    fleet.repair(receiver, writer)
    assert.ok(fleet.until(() => isSynced(receiver), 50))
  })

  it('is fsynced by a client write, even if that write changes nothing', () => {
    fleet.write(receiver, [{ op: 'delete', key: 'absent' }])
    assert.ok(fleet.until(() => isSynced(receiver), 50))
  })

  it('is applied in commits of a bounded size when it has piled up', () => {
    const sizes: number[] = []
    fleet.observers.push({
      after: (node, _event, effects) => {
        for (const one of effects)
          if (node === receiver && one.type === 'commit') sizes.push(one.batch.puts.length)
      },
    })
    // Payloads that overtake others would wait in the hold-back queue instead.
    fleet.faults.gossipDelay = [1, 1]
    fleet.stop(receiver)
    const puts = Array.from({ length: 6_000 }, (_, n) => ({ op: 'put' as const, key: `k${n}` }))
    while (puts.length > 0) fleet.write(writer, puts.splice(0, 500))
    fleet.pass(100)
    fleet.resume(receiver)
    assert.ok(fleet.until(() => receiver.live.replica.keys === 6_001, 100))
    assert.ok(Math.max(...sizes) < 4_000, `commits of ${sizes.join(', ')} records`)
  })

  it('ends a link whose answers pile up behind an fsync that hangs', () => {
    const reasons: string[] = []
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const one of effects) if (one.type === 'disconnect') reasons.push(one.reason)
      },
    })
    let ask: CoreEvent | undefined
    fleet.observers.push({
      before: (node, event) => {
        if (node === receiver && event.type === 'message') ask ??= event
      },
    })
    fleet.faults.commitTime = [3_600_000, 3_600_000]
    fleet.repair(writer, receiver)
    fleet.until(() => ask !== undefined, 100)
    for (let asks = 0; asks < 10_000 && reasons.length === 0; asks++) fleet.dispatch(receiver, ask!)
    assert.deepEqual(reasons, ['the disk does not answer'])
  })

  it('does not block a digest exchange when a full disk prevents the fsync', () => {
    receiver.disk.full = true
    const outcomes: string[] = []
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const one of effects) if (one.type === 'repaired') outcomes.push(one.receipt.outcome)
      },
    })
    fleet.repair(writer, receiver)
    fleet.pass(100)
    assert.deepEqual(outcomes, ['equal'])
  })
})
