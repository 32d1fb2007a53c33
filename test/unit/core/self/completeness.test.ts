/** What a member says about its copy after a restart without its peers. */
import assert from 'node:assert/strict'
import { SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

describe('a member that restarts while it is cut off', () => {
  it('is complete as of a time before the partition', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 2 })
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    const startedAt = fleet.now(b).wall
    fleet.write(a, [{ op: 'put', key: 'k' }])
    fleet.pass(60_000)
    const cutAt = fleet.now(b).wall
    fleet.partition(a, b)
    fleet.crash(b, b.disk.batches)
    fleet.pass(60_000)
    fleet.restart(b)
    const verdict = b.live.completeness(fleet.now(b))
    assert.equal(verdict.state, 'complete-as-of')
    assert.ok(verdict.asOf >= startedAt && verdict.asOf <= cutAt)
  })
})
