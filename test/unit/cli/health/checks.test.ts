/** The checks of `status` and `doctor`: their thresholds, and their texts when healthy. */
import assert from 'node:assert/strict'

import { CHECKS, evaluateChecks } from '../../../../src/cli/health/checks.ts'
import type { Member, PeerStatus, Status } from '../../../../src/api/daemon.ts'
import { NOW, peer, status } from '../../../harness/status-fixture.ts'

const MINUTE_MS = 60_000

type Changes = Partial<Status>

const withPeer = (changes: Partial<PeerStatus>): Changes => ({ peers: [{ ...peer, ...changes }] })
const withStore = (changes: Partial<Status['store']>): Changes => ({
  store: { ...status.store, ...changes },
})
const missing = (...named: Member[]): Changes => ({
  members: { known: 2 + named.length, missing: named.length, named },
})
const member = (name: string, changes: Partial<Member>): Member => ({
  name,
  peer: name,
  addresses: [],
  state: 'away',
  ...changes,
})
const away = (name: string, ms: number) => member(name, { lastSeen: NOW - ms })
const memberWithWrongKey = (name: string) =>
  member(name, { state: 'refused', cause: 'network-key' })
const garbageFor = (...waitsFor: Status['garbage']['waitsFor']): Changes => ({
  garbage: { items: 1, bytes: status.memory.mapBytesMax, waitsFor },
})
const nobody: Member = { state: 'unreached', addresses: ['/dns/db1'] }

function stalled(stalls: number, stalledMs: number): Changes {
  const recent = { stalls, stalledMs }
  return { eventLoop: { ...recent, recent, last: { at: NOW, ms: 1, cause: 'busy' } } }
}

describe('the health check', () => {
  const reporting = (changes: Changes): string[] =>
    CHECKS.filter((check) => check.problem({ ...status, ...changes }, NOW) !== undefined).map(
      ({ name }) => name,
    )

  const limits: [check: string, limit: number, what: string, at: (value: number) => Changes][] = [
    ['store', 5_000, 'when a commit takes 5 s', (commitMs) => withStore({ commitMs })],
    [
      'members',
      3 * MINUTE_MS,
      'when a member has been absent for 3 minutes',
      (ms) => missing(away('c', ms)),
    ],
    ['lag', 3 * MINUTE_MS, 'after 3 minutes without progress', (stuckMs) => withPeer({ stuckMs })],
    [
      'agreement',
      2 * MINUTE_MS,
      'when digests have differed for 2 minutes',
      (differsMs) => withPeer({ differsMs }),
    ],
    [
      'agreement',
      30_000,
      "30 s after the last write if a peer's digest still differs",
      (quietMs) => ({ ...withPeer({ differsMs: 5 * MINUTE_MS }), quietMs }),
    ],
    [
      'clock',
      15 * MINUTE_MS,
      '15 minutes after startup if the system clock may still be wrong',
      (upMs) => ({ clock: { doubt: true }, upMs }),
    ],
    [
      'gossip',
      15_001,
      'when a connection has had no gossip for over 15 s',
      (linkedMs) => withPeer({ gossip: false, linkedMs }),
    ],
    ['event loop', 3, 'at 3 stalls within ten minutes', (stalls) => stalled(stalls, MINUTE_MS)],
    ['event loop', 30_000, 'when stalls total 30 s within ten minutes', (ms) => stalled(9, ms)],
    [
      'memory',
      85,
      'at 85 % heap usage',
      (heapUsedBytes) => ({ memory: { ...status.memory, heapUsedBytes, heapLimitBytes: 100 } }),
    ],
  ]
  for (const [check, limit, what, at] of limits) {
    it(`named "${check}" starts to warn ${what}`, () => {
      assert.deepEqual(
        { below: reporting(at(limit - 1)), at: reporting(at(limit)) },
        { below: [], at: [check] },
      )
    })
  }

  it('named "agreement" does not warn while replication lag explains the digest mismatch', () => {
    assert.deepEqual(reporting(withPeer({ differsMs: 5 * MINUTE_MS, dotsBehind: 1 })), [])
  })
})

describe('passing health checks:', () => {
  const alone = { peers: [], members: { known: 1, missing: 0, named: [] } }
  const check = { at: NOW, durationMs: 1, records: 1, bytes: 1, damage: [], rewritten: false }
  const cases: [check: string, does: string, Changes, text: string][] = [
    [
      'store check',
      'shows the startup time if the store was not verified since',
      {},
      'intact when last checked, 2026-01-02T00:00:00.000Z',
    ],
    [
      'store check',
      'shows when the store was last verified',
      withStore({ check }),
      'intact when last checked, 2026-01-02T03:00:00.000Z',
    ],
    [
      'members',
      'counts the known and the connected daemons',
      {},
      '2 daemons, none is missing; 1 connected, 1 agreed at the last comparison',
    ],
    [
      'members',
      'reports no other members on a standalone daemon',
      alone,
      'no other daemon is known',
    ],
    ['answers', 'reports that all peers respond', {}, 'every connected peer answers'],
    ['answers', 'reports no peers on a standalone daemon', alone, 'no peer is connected'],
    ['lag', 'reports that the daemon is up to date', {}, 'up to date with all peers'],
    ['lag', 'reports no peers on a standalone daemon', alone, 'no peer is connected'],
    [
      'agreement',
      'reports no lasting divergence from any peer',
      {},
      'no peer has had different data for long',
    ],
    ['agreement', 'reports no peers on a standalone daemon', alone, 'no peer is connected'],
    ['clock', "reports that the peers' clocks agree", {}, 'agrees with the clocks of peers'],
    [
      'clock',
      'mentions that one of three peers has a different time',
      { peers: [peer, peer, { ...peer, clockOffsetMs: 60 * MINUTE_MS }] },
      'trusted, but differs from 1 of 3 peers ("hearsay peers", CLOCK)',
    ],
    ['clock', 'reports no clock jump on a standalone daemon', alone, 'no jump was seen'],
    [
      'clock',
      'mentions that the system clock is not verified yet',
      { clock: { doubt: true } },
      'not trusted yet: it must be compared for longer',
    ],
    ['gossip', 'reports that gossip works with every peer', {}, 'works with every peer'],
    ['gossip', 'reports no peers on a standalone daemon', alone, 'no peer is connected'],
    ['event loop', 'reports no stalls', {}, 'has not stalled'],
  ]
  const fine = (name: string, of: Status) => CHECKS.find((one) => one.name === name)?.fine(of)

  for (const [name, does, changes, text] of cases) {
    it(`the "${name}" check ${does}`, () =>
      assert.equal(fine(name, { ...status, ...changes }), text))
  }
})

describe('the health checks report', () => {
  const several = (names: string, make: (name: string) => Member) =>
    missing(...names.split(' ').map(make))
  const tooOld = [member('c', { state: 'linked' })]
  const cases: [what: string, Changes, text: RegExp][] = [
    [
      'a rolled-back store',
      withStore({ rolledBack: { at: NOW, dots: 4 } }),
      /^! The store was an old copy: 4 changes .*$/,
    ],
    [
      'data that no peer has confirmed as up to date yet',
      { completeness: { state: 'complete-as-of', asOf: NOW } },
      /This ends when a complete peer confirms the data again\.$/,
    ],
    [
      'possibly stale data on a disconnected daemon, and suggest "hearsay connect"',
      { completeness: { state: 'complete-as-of', asOf: NOW }, peers: [] },
      /"hearsay connect ADDRESS"\.$/,
    ],
    [
      'a device whose ticket a removed machine has made, and the command that renews that ticket',
      {
        roster: {
          admin: 'label',
          isAdmin: true,
          needsRestart: false,
          counts: { members: 2, invited: 0, removed: 1, pending: 0 },
          pending: [],
          invited: [],
          removed: [],
          refused: [{ kind: 'ticket', id: 'ab12', name: 'pump' }],
        },
      },
      /made on a removed machine\. If it is yours: "hearsay fleet invite pump --refused ab12"\.$/,
    ],
    ['an unfinished initial sync', { completeness: { state: 'syncing' } }, /is copying from it\.$/],
    [
      'anti-entropy that is stuck without an error',
      withPeer({ stuckMs: 4 * MINUTE_MS }),
      /none came for 4m\. Run/,
    ],
    [
      'rejected writes and skipped values',
      { counters: { writesRefusedForMemory: 2, itemsLeftOut: 2 } },
      /^Since its start the daemon has refused 2 writes and left out 2 values/,
    ],
    [
      'long-absent members, in a single message',
      missing(away('c', 5 * MINUTE_MS), away('d', 1_000)),
      /^! c has been away for 5m, d for 1s\. Check .* If c will not return: "hearsay remove c"\.$/,
    ],
    [
      'an absent member by its peer id, if a connected one has its name',
      missing({ ...away(peer.name!, 5 * MINUTE_MS), peer: '12D3KooWOld' }),
      /^! \S+ …3KooWOld has been away .*"hearsay remove 12D3KooWOld"\.$/,
    ],
    [
      'garbage that waits for the namesake of a connected member',
      garbageFor({ peer: '12D3KooWOld', name: peer.name! }),
      /^! .* without \S+ …3KooWOld, .*"hearsay remove 12D3KooWOld"\.$/,
    ],
    [
      'garbage that waits for a leaf, with the command for a leaf',
      garbageFor({ peer: 'id', name: 'till', isLeaf: true }),
      /^! .* without till, .*"hearsay remove --revoke till", with --keep-tickets if/,
    ],
    [
      'the member to remove if a fleet that exists does not answer',
      {
        completeness: { state: 'syncing' },
        peers: [],
        formation: { expected: 3, met: 1, unanswered: [], existing: ['db 1'] },
      },
      /"hearsay remove 'db 1'"\.$/,
    ],
    [
      'a silent peer on this machine, without blaming the MTU',
      withPeer({ unansweredMs: MINUTE_MS, address: '/ip4/127.0.0.1/tcp/1' }),
      /^! No answer from .* when it answers again\.$/,
    ],
    [
      'a silent peer as one problem, without blaming its gossip setting',
      withPeer({ unansweredMs: MINUTE_MS, gossip: false }),
      /^! No answer from .*\nNo gossip .* some seconds later\.$/,
    ],
    [
      'a full disk as one problem, without blaming the network for the stuck repair',
      {
        ...withStore({ failing: 'no space', freeBytes: 0, roomBytes: 0 }),
        ...withPeer({ stuckMs: 4 * MINUTE_MS }),
      },
      /^! Only 0 bytes are free .*\nThe store has failed.*\nRepair is stuck.* takes no writes\.$/,
    ],
    [
      'a daemon that is cut off as one problem',
      {
        ...missing(away('c', 1_000)),
        peers: [],
        completeness: { state: 'complete-as-of', asOf: NOW },
      },
      /^! No other member is connected.*\nComplete as of .*$/,
    ],
    [
      'a full named map, with forward and without advice to delete',
      {
        map: { name: 'pump-1', role: 'member' },
        memory: { ...status.memory, nearlyFull: true, boundBy: 'size' },
      },
      /^! The map is nearly full(?!.*delete).*runs forward for --map pump-1/,
    ],
    [
      'a full map of a reader, without advice about outboxes or a resync',
      {
        map: { name: 'prices', role: 'reader' },
        leaf: {
          member: { peer: 'id', name: 'hub', address: 'there', connectedAt: 0, isCutOff: false },
        },
        memory: { ...status.memory, nearlyFull: true, boundBy: 'limits.memory' },
        completeness: { state: 'complete-as-of', asOf: NOW - 60 * MINUTE_MS },
      },
      /^(?![^]*(outbox|resync))[^]*Raise limits\.memory and restart the daemon, or delete keys on a member/,
    ],
    [
      'an empty map that other maps have left no memory',
      {
        maps: { held: 2, problems: [] },
        memory: { ...status.memory, mapBytes: 0, mapBytesMax: 0, nearlyFull: true },
      },
      /^! The memory is nearly full.* All maps share the memory: see "hearsay map list"/,
    ],
    [
      'a sole bootstrap address that does not answer',
      { ...missing(nobody), peers: [] },
      /^! No other member is connected\. No daemon has answered yet at \/dns\/db1\. Check .* remove it from the setting bootstrap\.$/,
    ],
    [
      'a rejected member, without advice about the network',
      { ...missing(member('c', { state: 'refused' })), peers: [] },
      /^! c and this daemon do not accept each other: no reason given\.$/,
    ],
    [
      'a network key mismatch, naming up to five daemons',
      several('a b c d e', memberWithWrongKey),
      /^! a, b, c, d, e hold another network key/,
    ],
    [
      'a network key mismatch on seven daemons, naming five and adding "and 2 more"',
      several('a b c d e f g', memberWithWrongKey),
      /^! a, b, c, d, e and 2 more hold /,
    ],
    [
      'one daemon whose version is too old',
      { members: { known: 2, missing: 0, named: [], tooOld } },
      /^! c last ran a release older than 0\.9\.0\. Upgrade/,
    ],
  ]
  for (const [what, changes, text] of cases) {
    it(what, () => {
      const { problems, notes } = evaluateChecks({ ...status, ...changes }, NOW)
      assert.match([...problems.map((problem) => `! ${problem}`), ...notes].join('\n'), text)
    })
  }
})
