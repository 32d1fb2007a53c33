/** The table of peers in `hearsay status` and `hearsay peers`. */
import assert from 'node:assert/strict'

import { formatPeerTable, describePeerState } from '../../../src/cli/output/peer-lines.ts'
import type { PeerStatus } from '../../../src/api/daemon.ts'
import { differingPeer, newPeer, NOW, peer, tagged } from '../../harness/status-fixture.ts'

const linesOf = (...peers: PeerStatus[]) =>
  formatPeerTable(peers, ({ name = '' }) => name, NOW, tagged)

describe('the table of peers', () => {
  it('has no header without a peer', () => assert.deepEqual(linesOf(), []))

  const cases: [what: string, PeerStatus, cells: string][] = [
    ['is in sync', peer, '<green agrees> | 3s ago | same | to it, 1h'],
    ['has not exchanged digests yet', newPeer, '<yellow not compared> | not yet | ? | to it, 1h'],
    [
      'has a different digest',
      { ...newPeer, lastDigest: differingPeer.lastDigest! },
      '<yellow differs> | 0ms ago | ? | to it, 1h',
    ],
    [
      'is being repaired',
      { ...peer, repairing: true },
      '<yellow repairing> | 3s ago | same | to it, 1h',
    ],
    [
      'has just become silent',
      { ...peer, unansweredMs: 2_000 },
      '<yellow no answer for 2s> | 3s ago | same | to it, 1h',
    ],
    [
      'has a fast clock',
      { ...peer, clockOffsetMs: 30_000 },
      '<green agrees> | 3s ago | 30s ahead | to it, 1h',
    ],
    [
      'has dialled this daemon',
      { ...peer, direction: 'inbound', linkedMs: 5_000, gossip: false },
      '<green agrees> | 3s ago | same | from it, 5s, no gossip',
    ],
  ]
  for (const [what, one, cells] of cases) {
    it(`shows the state, clock offset and connection of a peer that ${what}`, () => {
      const row = linesOf(one)[1]?.replaceAll(/ {2,}/g, ' | ')
      assert.equal(row, `edge-8 | ${cells} | /ip4/10.0.0.8/tcp/4001`)
    })
  }
})

describe('the state column in the table of peers', () => {
  const cases: [Partial<PeerStatus>, words: string, when: string][] = [
    [{}, 'agrees', 'the digests match'],
    [
      { complete: false },
      'agrees, syncing itself',
      'the digests match but the peer is still in its own initial sync',
    ],
    [{ repairing: true }, 'repairing', 'anti-entropy is running'],
    [
      { repairing: true, dotsBehind: 1 },
      'repairing, we lack 1 change',
      'anti-entropy is fetching a change',
    ],
    [
      { lastDigest: { at: NOW, agreed: false } },
      'differed, we lack nothing',
      'the digests differed but no change is missing',
    ],
    [
      { lastDigest: { at: NOW, agreed: false }, dotsBehind: 2 },
      'differs, we lack 2 changes',
      'the digests differ and changes are missing',
    ],
  ]
  for (const [changes, words, when] of cases) {
    it(`is the text "${words}" if ${when}`, () =>
      assert.equal(describePeerState({ ...peer, ...changes }), words))
  }

  it('is "no answer" after a delay, overriding any other state', () => {
    const words = (unansweredMs: number) =>
      describePeerState({ ...peer, repairing: true, unansweredMs })
    assert.equal(words(1_500), 'repairing')
    assert.equal(words(9_400), 'no answer for 9s')
  })

  it('is "not compared" before the first digest exchange', () => {
    const { lastDigest: _, ...fresh } = peer
    assert.equal(describePeerState(fresh), 'not compared')
  })
})
