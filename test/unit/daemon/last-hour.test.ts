/**
 * The history of the last hour: a sample every ten seconds, and since when the fleet has been
 * settled.
 */
import assert from 'node:assert/strict'
import { SyncHistoryRecorder } from '../../../src/daemon/health/last-hour.ts'
import type { FleetSyncStatus } from '../../../src/daemon/health/last-hour.ts'
import type { Member, PeerStatus } from '../../../src/api/daemon.ts'

const START = 1_800_000_000_000
const peer: PeerStatus = {
  peer: 'b',
  address: '/memory/b',
  direction: 'inbound',
  connectedAt: START,
  gossip: true,
  repairing: false,
  lastDigest: { at: START, agreed: true },
}
const member: Member = { peer: 'b', state: 'linked', addresses: [], behind: 0 }
const calm: FleetSyncStatus = {
  completeness: { state: 'complete' },
  quietMs: 60_000,
  peers: [peer],
  members: [member],
  totals: { changes: 0, repaired: 0 },
}

describe('the one-hour history of replication health', () => {
  let watch: SyncHistoryRecorder
  let seconds: number
  beforeEach(() => {
    seconds = 0
    watch = new SyncHistoryRecorder(5_000, { wall: START, mono: 0 })
  })
  /** Looks once a second. */
  const pass = (
    count: number,
    factsOf: (second: number) => Partial<FleetSyncStatus> = () => ({}),
  ): void => {
    for (let i = 0; i < count; i++, seconds++) {
      const now = { wall: START + seconds * 1_000, mono: seconds * 1_000 }
      watch.recordStatus({ ...calm, ...factsOf(seconds) }, now)
    }
  }

  it('starts with no samples, and reports the fleet as not in sync', () => {
    const begun = { intervalMs: 10_000, settled: false, since: START, samples: [] }
    assert.deepEqual(watch.lastHourHistory(), begun)
  })

  it('records counter deltas and the peak lag in each sample', () => {
    pass(21, (second) => ({
      totals: { changes: 100 * second, repaired: second },
      peers: [{ ...peer, dotsBehind: second === 3 ? 70 : 0 }],
      members: [{ ...member, behind: second === 5 ? 9 : 0 }],
    }))
    assert.deepEqual(watch.lastHourHistory().samples, [
      {
        at: START + 10_000,
        changes: 1_000,
        repaired: 10,
        lackedHere: 70,
        lackedElsewhere: 9,
        missing: 0,
      },
      {
        at: START + 20_000,
        changes: 1_000,
        repaired: 10,
        lackedHere: 0,
        lackedElsewhere: 0,
        missing: 0,
      },
    ])
  })

  it('keeps at most 360 samples', () => {
    pass(5_000)
    const { samples } = watch.lastHourHistory()
    assert.equal(samples.length, 360)
    assert.equal(samples.at(-1)?.at, START + 4_990_000)
  })

  it('reports since when the fleet has been in sync or out of sync', () => {
    pass(5)
    assert.deepEqual(
      [watch.lastHourHistory().settled, watch.lastHourHistory().since],
      [true, START],
    )
    pass(5, () => ({ members: [{ ...member, state: 'away' }] }))
    assert.deepEqual(
      [watch.lastHourHistory().settled, watch.lastHourHistory().since],
      [false, START + 5_000],
    )
    pass(5)
    assert.deepEqual(
      [watch.lastHourHistory().settled, watch.lastHourHistory().since],
      [true, START + 10_000],
    )
  })

  it('shows the fleet as in sync only after the initial load and a digest comparison with each peer', () => {
    const { lastDigest: _none, ...unknown } = peer
    for (const facts of [{ completeness: { state: 'syncing' } as const }, { peers: [unknown] }]) {
      pass(1, () => facts)
      assert.equal(watch.lastHourHistory().settled, false, JSON.stringify(facts))
      pass(1)
      assert.equal(watch.lastHourHistory().settled, true)
    }
  })

  it('counts a digest mismatch as out of sync only if it persists', () => {
    const differing = [{ ...peer, lastDigest: { at: START, agreed: false } }]
    pass(5, () => ({ quietMs: 0, peers: differing }))
    assert.equal(watch.lastHourHistory().settled, true)
    pass(1, () => ({ quietMs: 10_000, peers: differing }))
    assert.equal(watch.lastHourHistory().settled, false)
    pass(1, () => ({ quietMs: 0, peers: [{ ...differing[0]!, behindMs: 10_000 }] }))
    assert.equal(watch.lastHourHistory().settled, false)
    // Two intervals of repair.
    watch = new SyncHistoryRecorder(60_000, { wall: START, mono: 0 })
    pass(1, () => ({ quietMs: 119_000, peers: differing }))
    assert.equal(watch.lastHourHistory().settled, true)
  })
})
