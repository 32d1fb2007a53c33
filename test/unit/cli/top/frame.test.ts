/** Frames of `hearsay top`. */
import assert from 'node:assert/strict'

import { renderFrame } from '../../../../src/cli/top/frame.ts'
import type { Sample } from '../../../../src/cli/top/frame.ts'
import { emptyRepairResult } from '../../../../src/core/contract/repair-result.ts'
import type { PeerStatus, Status } from '../../../../src/api/daemon.ts'
import { createTransportCounters } from '../../../../src/net/transport.ts'
import {
  differingPeer,
  newPeer,
  NOW,
  peer,
  status,
  tagged,
} from '../../../harness/status-fixture.ts'

const plain = (_format: unknown, text: string) => text

const sample = (changes: Partial<Status> = {}, at = NOW): Sample => ({
  status: { ...status, ...changes },
  at,
})

function draw(
  now: Sample,
  before?: Sample,
  size: { columns?: number; rows?: number } = {},
): string[] {
  return renderFrame(now, before, {
    columns: 80,
    rows: 24,
    style: plain,
    footer: 'q ends',
    ...size,
  })
}

const peerStatus = (name: string, changes: Partial<PeerStatus> = {}): PeerStatus => ({
  ...peer,
  name,
  ...changes,
})

describe('the display of "hearsay top"', () => {
  it('shows all sections within 80 columns and 24 rows', () => {
    const lines = draw(sample())
    assert.deepEqual(lines, [
      'edge-7  hearsay 1.2.3  up 3h  complete  1 peer  03:00:00Z',
      'map     2,503 keys, 2,600 changes of 5 writers',
      'host    store 11.8 MiB, 50.0 GiB free; memory 88.0 MiB; stalls none',
      'writes  - here; - changes by gossip; - commits',
      'gossip  in -, out -; dropped 0',
      'links   in -, out -; dropped 0, dials failed 0',
      'repair  - equal; repaired 0, busy 0, failed 0; items in 0, removed 0',
      '',
      'PEER    STATE   LACK  FOR  COMPARED  CLOCK  GOSSIP  LAST REPAIR',
      'edge-8  agrees  0     -    3s ago    same   open    -',
      'q ends',
    ])
  })

  it('computes rates from two status samples, even across a daemon restart', () => {
    const before = sample({
      counters: { writes: 10 },
      transport: { ...createTransportCounters(), bytesSent: 5000 },
    })
    const counters = { writes: 16, 'sessions.repaired': 3 }
    const transport = { ...createTransportCounters(), bytesSent: 5000 + 4096 }
    const lines = draw(sample({ counters, transport }, NOW + 2000), before)
    assert.match(lines[3]!, /^writes {2}3\.0\/s here/)
    assert.match(lines[5]!, /^links {3}in 0 bytes\/s, out 2\.0 KiB\/s/)
    assert.match(lines[6]!, /repaired 3/)
    const anew = draw(sample({ counters: { writes: 1 } }, NOW + 2000), before)
    assert.match(anew[3]!, /^writes {2}0\.0\/s here/)
  })

  it('lists unhealthy peers first, with the number and age of the missing changes', () => {
    const peers = [
      peerStatus('a'),
      peerStatus('b', { lastDigest: { at: NOW, agreed: false }, dotsBehind: 40, behindMs: 65_000 }),
      peerStatus('c', { unansweredMs: 9_000 }),
      peerStatus('d', { lastDigest: { at: NOW, agreed: false } }),
    ]
    const rows = draw(sample({ peers })).filter((line) => /^[abcd] /.test(line))
    assert.deepEqual(
      rows.map((row) => row[0]),
      ['c', 'b', 'd', 'a'],
    )
    assert.match(rows[0]!, /silent/)
    assert.match(rows[1]!, /differs +40 +1m 5s/)
  })

  it('never exceeds the screen, however small it is', () => {
    const peers = Array.from({ length: 100 }, (_, i) =>
      peerStatus(`a-very-long-name-of-a-peer-${i}`, { lastDigest: { at: NOW, agreed: false } }),
    )
    const store = { ...status.store, failing: 'x'.repeat(300) }
    for (const columns of [20, 40, 80, 200]) {
      for (const rows of [5, 12, 24, 50]) {
        const lines = draw(sample({ peers, store }), undefined, { columns, rows })
        assert.ok(lines.length <= rows, `${lines.length} of ${rows} rows`)
        assert.ok(lines.every((line) => line.length <= columns))
      }
    }
    const lines = draw(sample({ peers, store }), undefined)
    assert.match(lines.join('\n'), /! The store has failed/)
    assert.match(lines.at(-2)!, /^… and \d+ more peers$/)
    assert.equal(lines.at(-1), 'q ends')
  })

  it('shows missing members, gaps, stalls and the uptime in its header', () => {
    const troubled = sample({
      upMs: 5_000,
      completeness: { state: 'complete-as-of', asOf: NOW },
      members: { known: 4, missing: 2, named: [] },
      context: { ...status.context, gaps: 3 },
      eventLoop: { ...status.eventLoop, stalls: 2, stalledMs: 4_000 },
    })
    assert.deepEqual(draw(troubled, undefined, { columns: 100 }).slice(0, 3), [
      'edge-7  hearsay 1.2.3  up 5s  not complete as of now  1 peer, 2 missing  03:00:00Z',
      'map     2,503 keys, 2,600 changes of 5 writers, 3 gaps',
      'host    store 11.8 MiB, 50.0 GiB free; memory 88.0 MiB; stalls 2, 4s',
    ])
  })

  it('shows rates of 10/s or more without decimals, and a dash if no time has passed between samples', () => {
    const counters = { writes: 99, deltasReceived: 100, commits: 12_346 }
    const after = (ms: number) => draw(sample({ counters }, NOW + ms), sample())[3]
    assert.equal(after(10_000), 'writes  9.9/s here; 10/s changes by gossip; 1,235/s commits')
    assert.equal(after(0), 'writes  - here; - changes by gossip; - commits')
  })

  it('shows three problems, and counts the others', () => {
    const three = { doubts: { removalsHeld: 2, actorsDoubted: 2 }, counters: { itemsLeftOut: 1 } }
    const shown = (changes: Partial<Status>) =>
      draw(sample(changes)).filter((line) => line.startsWith('!'))
    assert.deepEqual(
      shown(three).map((line) => line.slice(0, 11)),
      ['! Peers say', '! A peer re', '! Since its'],
    )
    assert.deepEqual(shown({ ...three, completeness: { state: 'syncing' } }).slice(3), [
      '! and 1 more: hearsay doctor',
    ])
  })

  it('uses the last row and the last column before it truncates', () => {
    const peers = ['a', 'b', 'c'].map((name) => peerStatus(name))
    const end = (rows: number) =>
      draw(sample({ peers }), undefined, { rows })
        .slice(9)
        .map((line) => line.split('  ')[0])
    assert.deepEqual(end(13), ['a', 'b', 'c', 'q ends'])
    assert.deepEqual(end(12), ['a', '… and 2 more peers', 'q ends'])
    assert.equal(draw(sample(), undefined, { columns: 6 }).at(-1), 'q ends')
    assert.equal(draw(sample(), undefined, { columns: 5 }).at(-1), 'q en…')
  })

  it('sorts peers by how long changes have been missing, then by name', () => {
    const behind = (name: string, behindMs: number) => peerStatus(name, { dotsBehind: 1, behindMs })
    const peers = [
      peerStatus('b'),
      peerStatus('a'),
      peerStatus('c'),
      behind('d', 1),
      behind('e', 9),
    ]
    assert.deepEqual(
      draw(sample({ peers }))
        .slice(9, -1)
        .map((row) => row[0]),
      ['e', 'd', 'a', 'b', 'c'],
    )
  })

  const receipt = { ...emptyRepairResult(), peer: peer.peer, keysChanged: 2, messageBytes: 2048 }
  const rows: [what: string, PeerStatus, row: string][] = [
    [
      'a peer as "new" before the first digest exchange',
      { ...newPeer, gossip: false },
      '<yellow edge-8|new|?|-|never|?|none|->',
    ],
    [
      'a peer as in sync while anti-entropy only compares digests',
      { ...peer, repairing: true },
      'edge-8|agrees|0|-|3s ago|same|open|-',
    ],
    [
      'a peer as "repairing" while it sends missing changes',
      { ...differingPeer, repairing: true, dotsBehind: 1 },
      '<yellow edge-8|repairing|1|-|0ms ago|same|open|->',
    ],
    [
      'the clock offset of a peer whose clock is wrong',
      { ...peer, clockOffsetMs: -60_000 },
      '<yellow edge-8|agrees|0|-|3s ago|1m behind|open|->',
    ],
    [
      'the keys and bytes of the last repair with a peer',
      { ...peer, lastReceipt: { ...receipt, outcome: 'repaired' } },
      'edge-8|agrees|0|-|3s ago|same|open|2 keys, 2.0 KiB',
    ],
    [
      'why the last repair with a peer failed',
      { ...differingPeer, lastReceipt: { ...receipt, outcome: 'failed', reason: 'timeout' } },
      '<yellow edge-8|differs|0|-|0ms ago|same|open|failed: timeout>',
    ],
  ]
  for (const [what, one, row] of rows) {
    it(`shows ${what}`, () => {
      const options = { columns: 80, rows: 24, style: tagged, footer: '' }
      const lines = renderFrame(sample({ peers: [one] }), undefined, options)
      assert.equal(lines.at(-2)?.replaceAll(/ {2,}/g, '|'), row)
    })
  }
})
