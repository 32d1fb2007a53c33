/** A founder that restarts while it catches up still gives its map a complete copy (N1). */
import assert from 'node:assert/strict'
import { EMPTY_HISTORY, EMPTY_META } from '../../../../src/core/map/records/record-layout.ts'
import { CompletenessTracker } from '../../../../src/core/self/completeness.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'

const MINUTE_MS = 60_000

/** Two members of a named map. Each has a write that the other lacks, and no link. */
function twoMembersApart(): { fleet: RedisFleet; nodes: [SimNode, SimNode] } {
  const fleet = new RedisFleet({ seed: 1, nodes: 2, writers: 0 })
  const nodes = fleet.nodes as [SimNode, SimNode]
  fleet.startAll()
  fleet.partition(...nodes)
  for (const node of nodes)
    fleet.send(node, [['SET', node.id, 'v'.repeat(20_000)]], () => undefined)
  fleet.pass(MINUTE_MS)
  return { fleet, nodes }
}

function found(fleet: RedisFleet, node: SimNode): void {
  fleet.ask(node, (id) => ({ type: 'found', id }))
  assert.ok(fleet.until(() => node.live.meta.completeAsOf > 0 && node.live.idle, 1_000))
}

/** Links the members until `founders` have stored that they are `syncing`, and restarts those. */
function restartInCatchUp(fleet: RedisFleet, founders: readonly SimNode[]): void {
  for (const node of fleet.nodes) node.bandwidth = 2_000
  fleet.heal()
  const isWithdrawn = ({ live }: SimNode): boolean => live.meta.completeAsOf === 0 && live.idle
  assert.ok(fleet.until(() => founders.every(isWithdrawn), MINUTE_MS))
  fleet.partition(fleet.nodes[0]!, fleet.nodes[1]!)
  for (const node of founders) restart(fleet, node)
}

function restart(fleet: RedisFleet, node: SimNode): void {
  fleet.crash(node, node.disk.batches)
  fleet.restart(node)
}

function states(fleet: RedisFleet): string[] {
  return fleet.nodes.map((node) => node.live.completeness(fleet.now(node)).state)
}

describe('the founder of a named map, restarted while it catches up,', () => {
  it('stays "syncing" without its peer, and makes both complete with it', () => {
    const { fleet, nodes } = twoMembersApart()
    found(fleet, nodes[0])
    restartInCatchUp(fleet, [nodes[0]])
    fleet.pass(5 * MINUTE_MS)
    restart(fleet, nodes[0])
    fleet.pass(5 * MINUTE_MS)
    assert.deepEqual(states(fleet), ['syncing', 'syncing'])
    fleet.heal()
    fleet.pass(5 * MINUTE_MS)
    assert.deepEqual(states(fleet), ['complete', 'complete'])
  })

  it('becomes complete beside a second founder that has restarted too', () => {
    const { fleet, nodes } = twoMembersApart()
    for (const node of nodes) found(fleet, node)
    restartInCatchUp(fleet, nodes)
    fleet.heal()
    fleet.pass(5 * MINUTE_MS)
    assert.deepEqual(states(fleet), ['complete', 'complete'])
  })
})

describe('a "map create" that is repeated on an empty disk', () => {
  it('vouches for no write of an absent member, until that is back', () => {
    const fleet = new RedisFleet({ seed: 1, nodes: 2, writers: 0 })
    const [empty, absent] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    fleet.partition(empty, absent)
    fleet.send(absent, [['SET', 'k', 'v']], () => undefined)
    fleet.pass(MINUTE_MS)
    fleet.ask(empty, (id) => ({ type: 'found', id, isRepeated: true }))
    fleet.pass(1_000)
    assert.deepEqual(empty.live.completeness(fleet.now(empty)), {
      state: 'complete-as-of',
      asOf: 1,
    })
    fleet.heal()
    fleet.pass(5 * MINUTE_MS)
    assert.deepEqual(states(fleet), ['complete', 'complete'])
  })
})

describe('the age that a member tells its leaves', () => {
  it('grows while its wall clock stands still', () => {
    const start = { wall: 1_000_000, mono: 0 }
    const tracker = new CompletenessTracker(
      { first: false, hasPeers: true },
      EMPTY_META,
      true,
      start,
    )
    tracker.markFullySyncedAsOf({ ...start, mono: 500 })
    tracker.markLastSyncOutdated(start.wall)
    assert.equal(tracker.ageMs({ ...start, mono: 500 + MINUTE_MS }), MINUTE_MS)
  })
})

describe('a daemon that began without peers, restarted while it catches up,', () => {
  function assumesAgain(hasRoster: boolean, lossAt = 0): boolean {
    const now = { wall: 1_000_000, mono: 0 }
    const options = { hasRoster, first: false }
    const before = new CompletenessTracker({ ...options, hasPeers: false }, EMPTY_META, true, now)
    before.stopAssumingFullySynced(now.wall)
    const { founderAsOf } = before
    const history = { ...EMPTY_HISTORY, ...(founderAsOf && { founderAsOf }) }
    const meta = { ...EMPTY_META, lossAt, history }
    const after = new CompletenessTracker({ ...options, hasPeers: true }, meta, false, now)
    assert.equal(after.hasFinishedInitialSync, false)
    return after.mayAssumeFullySynced(() => true)
  }

  it('needs no synced peer if it began a roster', () => assert.ok(assumesAgain(true)))

  it('needs one without a roster, because its disk may have been replaced', () => {
    assert.ok(!assumesAgain(false))
  })

  it('needs one if its store has lost records', () => assert.ok(!assumesAgain(true, 1)))
})

describe('a founder that has fallen behind one peer, and catches up with another,', () => {
  it('claims no later time than before', () => {
    const start = { wall: 1_000_000, mono: 0 }
    const options = { hasRoster: true, first: false, hasPeers: false }
    const founder = new CompletenessTracker(options, EMPTY_META, true, start)
    founder.onPeerSeen()
    founder.stopAssumingFullySynced(start.wall + MINUTE_MS)
    founder.assumeFullySynced(start.wall + 2 * MINUTE_MS, 2 * MINUTE_MS)
    const verdict = founder.state(2 * MINUTE_MS, 1_000)
    assert.deepEqual(verdict, { state: 'complete-as-of', asOf: start.wall })
  })
})
