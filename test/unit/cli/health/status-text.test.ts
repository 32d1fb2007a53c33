import assert from 'node:assert/strict'

import { formatStatus } from '../../../../src/cli/health/status-text.ts'
import { formatByteSize, formatTimeSpan } from '../../../../src/text/quantities.ts'
import type { PeerStatus, Status } from '../../../../src/api/daemon.ts'
import type { Member } from '../../../../src/api/membership.ts'
import {
  differingPeer,
  HOUR_MS,
  newPeer,
  NOW,
  peer,
  status,
} from '../../../harness/status-fixture.ts'

const plain = (changes: Partial<Status> = {}) =>
  formatStatus({ ...status, ...changes }, NOW, (_format, text) => text)

/** A member that is missing. */
const gone: Member = {
  peer: '12D3KooWAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAACCCCCCCC',
  name: 'edge-9',
  state: 'away',
  addresses: [],
}

const ROSTER = {
  admin: 'label',
  isAdmin: false,
  needsRestart: false,
  counts: { members: 2, invited: 0, removed: 0, pending: 1 },
  pending: [],
  invited: [],
  removed: [],
}

const verdict = (changes: Partial<Status>) => plain(changes).split('\n\n')[1] ?? ''

describe('the human-readable status', () => {
  it('shows the daemon name, a health summary, and then aligned details', () => {
    assert.equal(
      plain(),
      `edge-7  hearsay 1.2.3, up 3h

All is well: complete, and the connected peer agrees.

  answers  complete
  order    kept
  keys     2,503; to be freed later: 12 items of expired or deleted keys
  changes  2,600 seen, of 5 writers, no gaps
  digest   context ${'a'.repeat(32)}  fingerprint ${'b'.repeat(32)}
  clock    fine
  data     /var/lib/hearsay, 11.8 MiB
  memory   88.0 MiB; the map has 1.0 MiB of at most 1.0 GiB
  socket   /run/hearsay/hearsay.sock
  cluster  ${'c'.repeat(32)}
  peer id  12D3KooWSelf
  actor    none yet: nothing was written since the start
  address  /ip4/10.0.0.7/tcp/4001/p2p/12D3KooWSelf
           /ip6/::1/tcp/4001/p2p/12D3KooWSelf

1 peer connected
  PEER    STATE   COMPARED  CLOCK  LINK       ADDRESS
  edge-8  agrees  3s ago    same   to it, 1h  /ip4/10.0.0.8/tcp/4001
`,
    )
  })

  describe('reports', () => {
    it('a damaged store', () => {
      const check = { at: NOW, durationMs: 5, records: 9, bytes: 99, damage: ['a record'] }
      const found = (how: { rewritten: boolean; failure?: string }) =>
        verdict({ store: { ...status.store, check: { ...check, ...how } } })
      assert.match(found({ rewritten: true }), /^! The store was damaged.*nothing is lost/)
      assert.match(
        found({ rewritten: false, failure: 'the disk is full' }),
        /could not be written again: the disk is full.*before you restart hearsayd/,
      )
      assert.doesNotMatch(
        verdict({ store: { ...status.store, check: { ...check, damage: [], rewritten: false } } }),
        /damaged/,
      )
    })

    it('a store that failed', () => {
      const text = verdict({ store: { ...status.store, failing: 'no space left on device' } })
      assert.match(
        text,
        /^! The store has failed: no space left on device\. Writes are refused.*restart/,
      )
    })

    it('records that were lost to damage', () => {
      const store = { ...status.store, loss: { at: NOW, madeUp: false, items: 3 } }
      assert.match(
        verdict({ store }),
        /^! 3 values of the store were damaged.*are sending back .*store\.damaged\.$/,
      )
      const madeUp = { ...store, loss: { at: NOW, madeUp: true } }
      assert.match(
        verdict({ store: madeUp }),
        /^! Records of the store.*No connected peer has more/,
      )
    })

    it('suspicious claims by peers: mass deletions, and implausibly many changes', () => {
      const doubts = { removalsHeld: 1200, actorsDoubted: 1 }
      const [removals, claims] = verdict({ doubts }).split('\n')
      assert.match(removals ?? '', /^! Peers say that 1,200 keys were deleted.*hearsay removals/)
      assert.match(claims ?? '', /^! A peer reports far more changes of 1 writer/)
    })

    it('an initial sync with no peer connected', () => {
      const text = verdict({ completeness: { state: 'syncing' }, peers: [] })
      assert.match(text, /^! Syncing: .*No peer is connected.*hearsay connect.*--first\.$/)
    })

    it('an initial sync in which no peer has the full data', () => {
      const text = verdict({
        completeness: { state: 'syncing' },
        peers: [{ ...peer, complete: false }],
      })
      assert.match(text, /None of the connected peers is complete.*exactly one daemon with --first/)
    })

    it('an initial sync of a named map, which "map create" ends and --first does not', () => {
      for (const peers of [[], [{ ...peer, complete: false }]]) {
        const text = verdict({ completeness: { state: 'syncing' }, peers, map: { name: 'orders' } })
        assert.match(text, /"hearsay map create orders" on a member/)
        assert.doesNotMatch(text, /--first/)
      }
    })

    it('a named map without peers, because a connected member has not joined the roster', () => {
      const unjoined = { peer: gone.peer!, name: 'edge-9', joined: false, unconfirmed: 0 }
      const alone: Partial<Status> = {
        completeness: { state: 'complete-as-of', asOf: NOW },
        peers: [],
        map: { name: 'orders' },
        roster: { ...ROSTER, pending: [unjoined] },
      }
      assert.match(
        verdict(alone),
        /edge-9 has not joined the roster.*"hearsay fleet invite edge-9".*start edge-9 once with --join/,
      )
      assert.doesNotMatch(verdict(alone), /network|hearsay connect/)
      const members = { known: 2, missing: 1, named: [gone] }
      assert.match(verdict({ ...alone, members }), /No peer is connected: look at the network/)
    })

    it('an initial sync of a member that has joined by a ticket, which must not begin a fleet', () => {
      const text = verdict({ completeness: { state: 'syncing' }, peers: [], roster: ROSTER })
      assert.match(text, /No peer is connected.*hearsay connect ADDRESS"\.$/)
    })

    it('an initial sync from a fully synced peer, which needs no action', () => {
      const text = verdict({
        completeness: { state: 'syncing' },
        peers: [{ ...peer, dotsBehind: 1200 }],
      })
      assert.match(
        text,
        /edge-8 is complete, and this daemon is copying from it, 1,200 changes left\.$/,
      )
      assert.doesNotMatch(text, /--first/)
    })

    it('data that no peer has confirmed as up to date for some time', () => {
      const completeness = { state: 'complete-as-of', asOf: NOW - 5 * HOUR_MS } as const
      assert.match(
        verdict({ completeness }),
        /^! Complete as of 2026-01-01T22:00:00.000Z \(5h ago\), when a complete peer last confirmed it/,
      )
      assert.match(verdict({ completeness, peers: [] }), /No peer is connected/)
    })

    it('a peer that does not answer', () => {
      const text = verdict({ peers: [{ ...peer, unansweredMs: 9_400 }] })
      assert.match(text, /^! No answer from edge-8\. Check/)
    })

    it('missing daemons: at once as a note, and after a while as a problem', () => {
      const away = (agoMs: number) => ({
        members: { known: 3, missing: 1, named: [{ ...gone, lastSeen: NOW - agoMs }] },
      })
      assert.equal(
        verdict(away(12_000)),
        'Complete, and the connected peer agrees.\nedge-9 has been away for 12s.',
      )
      assert.match(verdict(away(3 * HOUR_MS)), /^! edge-9 has been away for 3h\. Check that the/)
      assert.match(plain(away(12_000)), /^1 peer connected, 1 missing: "hearsay members"$/m)
      assert.match(
        verdict({ ...away(12_000), peers: [] }),
        /^! No other member is connected\. edge-9/,
      )
    })

    it('an address where no daemon has answered, and a rejected daemon', () => {
      const named = (member: Partial<Member>) =>
        verdict({ members: { known: 3, missing: 1, named: [{ ...gone, ...member }] } })
      const nobody: Member = { state: 'unreached', addresses: ['/ip4/10.0.0.1/tcp/1'] }
      assert.match(
        verdict({ members: { known: 3, missing: 1, named: [nobody] } }),
        /agrees\.\nNo daemon has answered yet at \/ip4\/10\.0\.0\.1\/tcp\/1\.$/,
      )
      assert.match(
        named({ state: 'refused', cause: 'refused', reason: 'another version' }),
        /^! edge-9 and this daemon do not accept each other: another version\./,
      )
      assert.match(
        named({ state: 'refused', cause: 'refused', reason: 'It may have an allow list.' }),
        /: It may have an allow list\.(?!\.)/,
      )
    })

    it('a network key mismatch, without suggesting --first', () => {
      const named = [{ ...gone, state: 'refused', cause: 'network-key' } as const]
      const members = { known: 2, missing: 1, named }
      const completeness = { state: 'syncing' } as const
      const text = verdict({ members, completeness, peers: [] })
      assert.match(text, /^! edge-9 holds another network key than this daemon.*\nSyncing/)
      assert.doesNotMatch(text, /--first/)
      const cluster = { id: '', local: true }
      assert.match(verdict({ members, cluster }), /^! This daemon has no network key, and edge-9/)
    })

    it('an untrusted clock, but not one that has yet to be compared with peers', () => {
      const clock = { doubt: true, reason: 'the clock jumped by 90 s' }
      assert.match(verdict({ clock }), /^! The clock is in doubt: the clock jumped by 90 s\. .*NTP/)
      assert.match(verdict({ clock, upMs: 60_000 }), /^All is well/)
      const off = [{ ...peer, clockOffsetMs: -90_000 }]
      const text = plain({ clock, upMs: 60_000, peers: off })
      assert.match(text, /! The clock is in doubt/)
      assert.match(text, /1m 30s behind/)
    })

    it('missing changes that no connected peer has', () => {
      const context = { ...status.context, gaps: 2, dotsLost: 3 }
      assert.match(verdict({ context }), /^! No connected peer has 3 changes that are missing here/)
      assert.match(plain({ context }), /of 5 writers, 2 gaps/)
    })

    it('that peers have reported more changes while the daemon catches up', () => {
      const context = { ...status.context, catchingUp: true }
      assert.match(plain({ context }), /of 5 writers, no gaps; peers have reported more/)
    })

    it('a link on which gossip does not start', () => {
      assert.match(verdict({ peers: [{ ...peer, gossip: false }] }), /^! No gossip with edge-8:/)
      const fresh = { ...peer, gossip: false, connectedAt: NOW - 1000 }
      assert.match(verdict({ peers: [fresh] }), /^All is well/)
    })

    it('several problems, the most important first', () => {
      const lines = verdict({
        store: { ...status.store, failing: 'broken' },
        completeness: { state: 'syncing' },
        context: { ...status.context, dotsLost: 1 },
      }).split('\n')
      assert.deepEqual(
        lines.map((line) => line.slice(0, 11)),
        ['! The store', '! Syncing: ', '! No connec'],
      )
    })
  })

  it('does not report a transient digest mismatch as a problem', () => {
    const differing = { ...peer, lastDigest: { at: NOW, agreed: false }, dotsBehind: 7 }
    assert.match(
      verdict({ peers: [peer, differing] }),
      /^Complete, and 7 changes behind; they are being copied\. 1 of 2 peers agreed when last compared; the other had different data/,
    )
    assert.match(plain({ peers: [differing] }), /differs, we lack 7 changes/)
    const { lastDigest: _none, ...notCompared } = peer
    assert.equal(
      verdict({ peers: [peer, notCompared] }),
      'Complete, and up to date with all peers. 1 of 2 peers agreed when last compared; the other will be compared soon.',
    )
    const caughtUp = { ...differing, dotsBehind: 0 }
    assert.match(verdict({ peers: [peer, caughtUp] }), /^Complete, and up to date with all peers/)
  })

  it('shows the lag in both directions', () => {
    const differing = { ...peer, lastDigest: { at: NOW, agreed: false } }
    const here = plain({ peers: [{ ...differing, dotsBehind: 7, behindMs: 40_000 }] })
    assert.match(here, /not all have caught up\.\nThis daemon has been behind edge-8 for 40s/)
    assert.match(here, /differs, we lack 7 changes \(40s\)/)
    const there = plain({ peers: [{ ...differing, dotsAhead: 7, aheadMs: 40_000 }] })
    assert.match(there, /edge-8 is 40s behind, and lacks 7 changes/)
    assert.match(there, /differs, it lacks 7 changes \(40s\)/)
  })

  it('escapes control characters in the name of a peer', () => {
    assert.match(plain({ peers: [{ ...peer, name: 'a\u001b[2J' }] }), /a\\x1b\[2J  agrees/)
  })

  it('counts the peers that agree, differ, or were not compared yet', () => {
    const of = (...peers: PeerStatus[]) => verdict({ peers })
    assert.equal(of(peer, peer), 'All is well: complete, and all 2 connected peers agree.')
    assert.match(of(peer, newPeer, newPeer), /1 of 3 peers agreed .*; 2 will be compared soon\.$/)
    assert.match(of(peer, differingPeer, differingPeer), /; the other 2 had different data/)
  })

  it('does not print "All is well" if values were skipped for lack of memory', () => {
    assert.match(
      verdict({ peers: [], counters: { itemsLeftOut: 1 } }),
      /^Complete, and no peer is connected\.\nSince its start/,
    )
  })

  const hidden = 'expired keys are hidden and will be deleted later'
  const facts: [does: string, Partial<Status>, line: string][] = [
    [
      'warns that keys may be missing during the initial sync',
      { completeness: { state: 'syncing' } },
      'answers  syncing: missing keys may arrive soon',
    ],
    [
      'shows when possibly stale data was last known to be complete',
      { completeness: { state: 'complete-as-of', asOf: NOW - HOUR_MS } },
      'answers  complete as of 2026-01-02T02:00:00.000Z (1h ago)',
    ],
    ['shows only the key count if no value has expired', { itemsExpired: 0 }, 'keys     2,503'],
    [
      'shows the number and size of counter tombstones',
      { tombstones: { items: 3, bytes: 900 } },
      'resets   3 tombstones of counters, 900 bytes',
    ],
    [
      'says that expired keys are deleted later if the clock may be wrong',
      { clock: { doubt: true } },
      `clock    not trusted yet; ${hidden}`,
    ],
    [
      'says why the clock may be wrong',
      { clock: { doubt: true, reason: 'it jumped' } },
      `clock    not trusted yet: it jumped; ${hidden}`,
    ],
    [
      'marks the data directory as FAILED if the store has failed',
      { store: { ...status.store, failing: 'full' } },
      'data     /var/lib/hearsay, 11.8 MiB, FAILED',
    ],
    [
      "shows the map's memory usage and limit",
      { memory: { ...status.memory, mapBytes: 1024, mapBytesMax: 4096 } },
      'memory   88.0 MiB; the map has 1.0 KiB of at most 4.0 KiB',
    ],
    [
      'shows the cluster as local if there is no network key',
      { cluster: { id: '', local: true } },
      'cluster  local: no network key, this machine only',
    ],
    ['shows the actor id once the daemon has written', { actor: 'ab12' }, 'actor    ab12'],
    ['shows "none" if the daemon has no address', { addresses: [] }, 'address  none'],
  ]
  for (const [does, changes, line] of facts) {
    it(does, () => {
      assert.ok(plain(changes).includes(`\n  ${line}\n`), plain(changes))
    })
  }

  it('shows the uptime, even after a clock change', () => {
    assert.match(plain({ startedAt: 1_000, upMs: 5_000 }), /^edge-7 .*, up 5s\n/)
  })

  it('escapes control characters in the reason of a rejection', () => {
    const named = [{ ...gone, state: 'refused', reason: 'a\u001b[2J' } as const]
    assert.match(verdict({ members: { known: 3, missing: 1, named } }), /: a\\x1b\[2J\.$/)
  })

  it('is healthy without peers', () => {
    assert.match(verdict({ peers: [] }), /^All is well: complete, and no other daemon is known/)
  })

  it('colours the verdict and the state of each peer', () => {
    const marked = formatStatus(status, NOW, (_format, text) => `<${text}>`)
    assert.match(marked, /<All is well.*>/)
    assert.match(marked, / <agrees> /)
  })
})

describe('the human-readable output formats', () => {
  it('durations in units from milliseconds to days', () => {
    const cases = [
      [0, '0ms'],
      [999, '999ms'],
      [59_999, '59s'],
      [60_000, '1m'],
      [90_000, '1m 30s'],
      [3 * HOUR_MS + 12 * 60_000, '3h 12m'],
      [50 * HOUR_MS, '2d 2h'],
      [-5, '0ms'],
    ] as const
    for (const [ms, words] of cases) assert.equal(formatTimeSpan(ms), words)
  })

  it('byte sizes in binary units', () => {
    const cases = [
      [0, '0 bytes'],
      [1, '1 byte'],
      [1023, '1023 bytes'],
      [1536, '1.5 KiB'],
      [1024 ** 2 - 1, '1.0 MiB'],
      [3 * 1024 ** 3, '3.0 GiB'],
    ] as const
    for (const [bytes, words] of cases) assert.equal(formatByteSize(bytes), words)
  })
})
