/** One replica that lost its items does not empty the others, and real deletes reach all (R13). */
import assert from 'node:assert/strict'
import type { LocalMutation } from '../../../../src/core/data-types/write/put-delete.ts'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { binary, loseItems } from '../../../harness/fleet.ts'
import type { SimCluster, SimNode } from '../../../harness/fleet.ts'
import { stateOf, summaryOf } from '../../../harness/fleet-text.ts'
import { agree, fleetOf, putKeys } from '../../../harness/wary-fleet.ts'

/** One node loses all of 600 keys. The other holds back these deletes, except for one percent, which is allowed. */
function holdMost(fleet: SimCluster, holder: SimNode, loser: SimNode): void {
  fleet.startAll()
  putKeys(fleet, holder, 600)
  assert.ok(agree(fleet))
  loseItems(loser)
  fleet.pass(40 * fleet.settings.repair.interval)
  assert.equal(holder.live.doubts().removals, 594)
}

describe('silent data loss on one replica (R13):', () => {
  it('peers keep their data, because they quarantine what looks like a mass delete', () => {
    const fleet = fleetOf(3)
    const [a, b, c] = fleet.nodes as [SimNode, SimNode, SimNode]
    fleet.startAll()
    putKeys(fleet, a, 20)
    assert.ok(agree(fleet))
    loseItems(c)
    fleet.pass(20 * fleet.settings.repair.interval)
    assert.equal(a.live.replica.keys, 20)
    assert.equal(b.live.replica.keys, 20)
    assert.equal(a.live.doubts().removals, 20)
    assert.ok((a.live.counters()['removalsHeldBack'] ?? 0) > 0)
  })

  it('a pause of their processes does not use up the time that an operator has to refuse', () => {
    const fleet = fleetOf(2)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    holdMost(fleet, a, b)
    fleet.suspend(2 * fleet.settings.repair.removalHold)
    fleet.pass(40 * fleet.settings.repair.interval)
    assert.ok(a.live.replica.keys > 500, `${a.live.replica.keys} keys are left`)
  })

  it('a new daemon that synced from the damaged replica does not pass the loss on', () => {
    const fleet = fleetOf(3)
    const [a, b, c] = fleet.nodes as [SimNode, SimNode, SimNode]
    fleet.startAll()
    fleet.partition(a, b)
    fleet.partition(b, c)
    putKeys(fleet, a, 20)
    fleet.until(() => summaryOf(a) === summaryOf(c), 60_000)
    loseItems(c)
    fleet.connect(b, c)
    const knows = (): boolean => b.live.replica.context.includes(a.live.replica.context)
    assert.ok(fleet.until(knows, 60_000))
    // What a peer knows only from others stays that way after a restart.
    fleet.crash(b, b.disk.batches)
    fleet.restart(b)
    fleet.connect(a, b)
    fleet.pass(60 * fleet.settings.repair.interval)
    assert.equal(a.live.replica.keys, 20)
    assert.equal(a.live.doubts().removals, 20)
  })

  it('a peer keeps its data even if each key lost only one of two concurrent values', () => {
    const fleet = fleetOf(2)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    fleet.partition(a, b)
    for (const node of [a, b]) putKeys(fleet, node, 20)
    fleet.connect(a, b)
    assert.ok(agree(fleet))
    for (let i = 0; i < 20; i++) {
      const [winner] = b.live.replica.siblings(binary(`key${i}`))
      b.live.replica.remove(winner!)
    }
    fleet.pass(20 * fleet.settings.repair.interval)
    assert.equal(a.live.replica.size, 40)
    assert.equal(a.live.doubts().removals, 20)
  })

  it('a peer does not mistake an overwrite of every key for data loss', () => {
    const fleet = fleetOf(2)
    fleet.settings.order = { wait: 0 }
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    const putAll = (value: number): void => {
      const put = (i: number): LocalMutation => ({
        op: 'put',
        key: binary(`key${i}`),
        value: Uint8Array.of(value),
      })
      fleet.write(
        a,
        Array.from({ length: 20 }, (_, i) => put(i)),
      )
      fleet.pass(100)
    }
    putAll(1)
    assert.ok(agree(fleet))
    // Of three values of each key, the peer hears of the first and the last. The last replaced nothing that it has.
    fleet.faults.gossipLoss = 1
    putAll(2)
    fleet.faults.gossipLoss = 0
    putAll(3)
    fleet.restartWithoutLogs(a)
    const valuesOfPeer = (): number[] =>
      Array.from(b.live.replica.fromKey(''), (item) => item.value()[0]!)
    assert.deepEqual(valuesOfPeer(), Array(20).fill(1))
    assert.ok(agree(fleet, 12), stateOf(b))
    assert.deepEqual(valuesOfPeer(), Array(20).fill(3))
    assert.equal(b.live.counters()['removalsHeldBack'], undefined)
  })

  it('if an operator approves the resulting mass delete, a peer applies it in several commits', () => {
    const fleet = fleetOf(2)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    const sizes: number[] = []
    fleet.observers.push({
      after: (node, { type }) => {
        if (node === a && type === 'committed') sizes.push(a.live.replica.size)
      },
    })
    holdMost(fleet, a, b)
    sizes.length = 0
    fleet.dispatch(a, { type: 'removals', decision: 'approve' })
    assert.ok(fleet.until(() => a.live.replica.size === 0, 60_000))
    assert.ok(sizes.filter((size) => size > 0).length >= 2, sizes.join())
    assert.equal(a.live.doubts().removals, 0)
  })

  it('if an operator rejects the resulting mass delete, a peer restores the data', () => {
    const fleet = fleetOf(3)
    const [a, , c] = fleet.nodes as [SimNode, SimNode, SimNode]
    holdMost(fleet, a, c)
    fleet.dispatch(a, { type: 'removals', decision: 'refuse' })
    assert.ok(agree(fleet), 'the fleet agrees again')
    for (const node of fleet.nodes) {
      assert.equal(node.live.replica.keys, 594)
      assert.equal(node.live.doubts().removals, 0)
    }
  })

  it('the repair does not resurrect a key that a client deleted in the meantime', () => {
    const fleet = fleetOf(2)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    putKeys(fleet, a, 2)
    assert.ok(agree(fleet))
    loseItems(b)
    fleet.pass(40 * fleet.settings.repair.interval)
    fleet.write(a, [{ op: 'delete', key: binary('key0') }])
    fleet.dispatch(a, { type: 'removals', decision: 'refuse' })
    assert.ok(agree(fleet))
    assert.deepEqual(
      Array.from(a.live.replica.fromKey(''), ({ key }) => key),
      [binary('key1')],
    )
  })

  it('if an operator approves the resulting mass delete, a peer deletes the same keys', () => {
    const fleet = fleetOf(2)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    putKeys(fleet, a, 20)
    assert.ok(agree(fleet))
    loseItems(b)
    fleet.pass(20 * fleet.settings.repair.interval)
    fleet.dispatch(a, { type: 'removals', decision: 'approve' })
    assert.ok(agree(fleet))
    assert.equal(a.live.replica.keys, 0)
  })
})

describe('the guard against mass removals', () => {
  it('does not block client deletes that a replica missed, if a peer still has them in its log', () => {
    const fleet = fleetOf(2)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    putKeys(fleet, a, 50)
    assert.ok(agree(fleet))
    fleet.partition(a, b)
    for (let i = 0; i < 50; i++) fleet.write(a, [{ op: 'delete', key: binary(`key${i}`) }])
    fleet.pass(10_000)
    fleet.connect(a, b)
    assert.ok(agree(fleet))
    assert.equal(b.live.replica.keys, 0)
    assert.equal(b.live.counters()['removalsHeldBack'], undefined)
  })

  /** Node c was away while this many keys, of this many, were deleted. Nobody remembers it. */
  function awayWhileDeleted(keys: number, deleted = keys): { fleet: SimCluster; c: SimNode } {
    const fleet = fleetOf(3)
    const [a, b, c] = fleet.nodes as [SimNode, SimNode, SimNode]
    fleet.startAll()
    putKeys(fleet, a, keys)
    assert.ok(agree(fleet))
    fleet.crash(c)
    for (let i = 0; i < deleted; i++) fleet.write(a, [{ op: 'delete', key: binary(`key${i}`) }])
    fleet.pass(10_000)
    for (const node of [a, b]) fleet.restartWithoutLogs(node)
    fleet.restart(c)
    for (const [x, y] of [
      [a, b],
      [a, c],
      [b, c],
    ] as const) {
      fleet.connect(x, y)
    }
    return { fleet, c }
  }

  it('lets a replica catch up on client deletes after downtime, even if no peer has a log of them', () => {
    const { fleet, c } = awayWhileDeleted(50)
    assert.ok(agree(fleet), stateOf(c))
    assert.equal(c.live.replica.keys, 0)
    assert.equal(c.live.counters()['removalsHeldBack'], undefined)
  })

  it("still protects the remaining keys from a peer's data loss after a replica has caught up on missed deletes", () => {
    const { fleet, c } = awayWhileDeleted(50, 30)
    assert.ok(agree(fleet))
    loseItems(fleet.nodes[0]!)
    fleet.pass(20 * fleet.settings.repair.interval)
    assert.equal(c.live.replica.keys, 20)
    assert.equal(c.live.doubts().removals, 20)
  })

  it("does not let old overwrites excuse a peer's data loss on a newly joined replica", () => {
    const fleet = fleetOf(2)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.start(a)
    for (let round = 0; round < 10; round++) putKeys(fleet, a, 20)
    fleet.start(b)
    fleet.connect(a, b)
    assert.ok(agree(fleet))
    loseItems(a)
    fleet.pass(20 * fleet.settings.repair.interval)
    assert.equal(b.live.replica.keys, 20)
  })
})

describe('mass removals that a replica has quarantined as possible data loss (R13)', () => {
  it('are applied once a second peer confirms them, even across several anti-entropy sessions', () => {
    const fleet = fleetOf(3, 0, { ...SIZES, compared: 1 })
    const [a, b, c] = fleet.nodes as [SimNode, SimNode, SimNode]
    fleet.startAll()
    putKeys(fleet, a, 1600)
    assert.ok(agree(fleet))
    for (const node of [a, b]) loseItems(node)
    assert.ok(agree(fleet, 120), stateOf(c))
    assert.equal(c.live.replica.keys, 0)
    assert.ok((c.live.counters()['removalsHeldBack'] ?? 0) > 0, 'they were held back')
  })
})
