/** `hearsay doctor` and the checks in `hearsay status`: every sentence, and when it appears. */
import assert from 'node:assert/strict'

import { CHECKS } from '../../../../src/cli/health/checks.ts'
import { diagnose } from '../../../../src/cli/health/doctor.ts'
import type { Finding } from '../../../../src/api/web-ui.ts'
import type { Probes } from '../../../../src/cli/health/doctor.ts'
import type { Member, Status } from '../../../../src/api/daemon.ts'
import { createTransportCounters } from '../../../../src/net/transport.ts'
import { VERSION } from '../../../../src/version.ts'
import { NOW, peer, status } from '../../../harness/status-fixture.ts'

const MINUTE_MS = 60_000
const NOTHING: Probes = { reach: [], keysNearSiblingLimit: [] }
const well: Status = { ...status, version: VERSION }

const examine = (changes: Partial<Status> = {}, around: Partial<Probes> = {}): Finding[] =>
  diagnose({ ...well, ...changes }, { ...NOTHING, ...around }, NOW)

/** The only finding that is not ok. Fails if there is another. */
function only(level: Finding['level'], findings: Finding[]): Finding {
  const found = findings.filter((finding) => finding.level !== 'ok')
  assert.deepEqual(
    found.map((finding) => finding.level),
    [level],
    JSON.stringify(found),
  )
  return found[0]!
}

const problem = (check: string, changes: Partial<Status>, around?: Partial<Probes>): string => {
  const found = only('problem', examine(changes, around))
  assert.equal(found.check, check)
  return found.text
}

describe('hearsay doctor', () => {
  it('has a message and a unique name for every check on a healthy daemon', () => {
    const findings = examine()
    assert.ok(findings.every(({ level, text }) => level === 'ok' && text.length > 4))
    assert.equal(new Set(findings.map(({ check }) => check)).size, findings.length)
    assert.ok(findings.length > CHECKS.length)
    // Alone and without anything, too.
    const alone = examine({ peers: [], clock: { doubt: true, reason: 'x' }, upMs: 0 })
    assert.ok(
      alone.every(({ level }) => level === 'ok'),
      JSON.stringify(alone),
    )
  })

  it('reports members with another network key once, and counts them separately', () => {
    const other: Member = {
      name: 'c',
      peer: 'c',
      addresses: [],
      state: 'refused',
      cause: 'network-key',
    }
    const members = { known: 3, missing: 1, named: [other] }
    assert.match(problem('network key', { members }), /^c holds another network key/)
    const { text } = examine({ members }).find(({ check }) => check === 'members')!
    assert.match(text, /^3 daemons, 1 with another network key; /)
  })

  it('reports members whose release is too old, with the step', () => {
    const old = ['a', 'b'].map((name): Member => ({
      name,
      peer: name,
      addresses: [],
      state: 'linked',
    }))
    const members = { known: 3, missing: 0, named: [], tooOld: old }
    const text = problem('versions', { members })
    assert.match(text, /^a, b last ran a release older than 0\.9\.0\. Upgrade hearsay there/)
  })

  it('reports a hung disk', () => {
    const store = { ...status.store, commitMs: 7_000 }
    assert.match(problem('store', { store }), /has been writing for 7s, .*iostat/)
    assert.equal(examine({ store: { ...status.store, commitMs: 900 } })[0]?.level, 'ok')
  })

  it('reports a stuck repair as a problem, but not a slow one', () => {
    const behind = { ...peer, lastDigest: { at: NOW, agreed: false }, dotsBehind: 1_200 }
    const stuck = {
      ...behind,
      behindMs: 20 * MINUTE_MS,
      stuckMs: 4 * MINUTE_MS,
      lastReceipt: { peer: peer.peer, outcome: 'failed', reason: 'no progress' } as never,
    }
    const text = problem('lag', { peers: [stuck] })
    assert.match(text, /1,200 changes of edge-8 missing for 20m, none came for 4m/)
    assert.match(text, /\(no progress\)\. Run "hearsay repair"/)
    const busy = { ...behind, behindMs: 20 * MINUTE_MS, stuckMs: 500 }
    assert.deepEqual(remarks(busy), [
      'note: This daemon has been behind edge-8 for 20m, and lacks 1,200 changes.',
    ])
    assert.deepEqual(remarks({ ...busy, behindMs: 1_000 }), [])
  })

  const remarks = (one: typeof peer): string[] =>
    examine({ peers: [one], quietMs: 10 * MINUTE_MS })
      .filter(({ level }) => level !== 'ok')
      .map(({ level, text }) => `${level}: ${text}`)

  it('reports a lagging peer without progress as a problem, but not one that catches up', () => {
    const lastDigest = { at: NOW, agreed: false }
    const times = { differsMs: 9 * MINUTE_MS, aheadMs: 8 * MINUTE_MS, aheadStuckMs: 0 }
    const slow = { ...peer, ...times, lastDigest, dotsAhead: 300 }
    assert.deepEqual(remarks(slow), ['note: edge-8 is 8m behind, and lacks 300 changes.'])
    assert.match(
      remarks({ ...slow, aheadStuckMs: 5 * MINUTE_MS }).join(),
      /problem: The data differs/,
    )
  })

  it('suggests the MTU when consecutive connections stall', () => {
    assert.deepEqual(remarks({ ...peer, stalledLinks: 1 }), [])
    assert.match(
      remarks({ ...peer, stalledLinks: 2 }).join(),
      /^note: Connections with edge-8 .* MTU/,
    )
  })

  it('suggests the MTU when the handshake with a missing member stalls', () => {
    const away: Member = { name: 'c', peer: 'c', addresses: [], state: 'away', stalled: true }
    const findings = examine({ members: { known: 3, missing: 1, named: [away] } })
    assert.match(
      findings.find(({ check }) => check === 'packets')!.text,
      /^Connections with c .* MTU/,
    )
  })

  it('tolerates a digest mismatch for minutes on an idle map, and for an hour during writes', () => {
    const differs = (minutes: number) => [
      {
        ...peer,
        lastDigest: { at: NOW, agreed: false },
        dotsBehind: 0,
        differsMs: minutes * MINUTE_MS,
      },
    ]
    const quietMs = 10 * MINUTE_MS
    assert.match(
      problem('agreement', { peers: differs(3), quietMs }),
      /^The data differs, .* for 3m\./,
    )
    assert.ok(examine({ peers: differs(1), quietMs }).every(({ level }) => level === 'ok'))
    assert.ok(examine({ peers: differs(30), quietMs: 100 }).every(({ level }) => level === 'ok'))
    assert.match(
      problem('agreement', { peers: differs(61), quietMs: 100 }),
      /"hearsay repair" on both/,
    )
  })

  it('reports frequent stalls with their cause, but not a single pause', () => {
    const stalled = (stalls: number, ms: number, cause: 'busy' | 'not-scheduled') => ({
      eventLoop: {
        stalls: stalls + 1,
        stalledMs: (stalls + 1) * ms,
        recent: { stalls, stalledMs: stalls * ms },
        last: { at: NOW - 1_000, ms, cause },
      },
    })
    assert.match(
      problem('event loop', stalled(4, 9_000, 'not-scheduled')),
      /often stalls: 4 times .* 36s in total, and for 9s the last time.*got no CPU time/,
    )
    assert.match(
      problem('event loop', stalled(30, 2_000, 'busy')),
      /It was busy\. Are there very large/,
    )
    for (const harmless of [
      stalled(1, 9 * MINUTE_MS, 'not-scheduled'),
      stalled(2, MINUTE_MS, 'not-scheduled'),
      stalled(8, 1_500, 'busy'),
    ]) {
      const loop = examine(harmless).find(({ check }) => check === 'event loop')
      assert.equal(loop?.level, 'ok')
      assert.match(loop?.text ?? '', /stalled \d times since the start/)
    }
  })

  it('measures durations independently of the wall clock', () => {
    const doubted = { clock: { doubt: true, reason: 'x' } }
    // Set forward by decades after the start, as on a machine without a hardware clock.
    assert.ok(
      examine({ ...doubted, startedAt: 1_000, upMs: 1_000 }).every(({ level }) => level === 'ok'),
    )
    assert.match(
      problem('clock', { ...doubted, startedAt: NOW + 1_000, upMs: 20 * MINUTE_MS }),
      /in doubt/,
    )
    const fresh = [{ ...peer, gossip: false, connectedAt: 1_000, linkedMs: 1_000 }]
    assert.ok(examine({ peers: fresh }).every(({ level }) => level === 'ok'))
    const old = [{ ...peer, gossip: false, connectedAt: NOW + 1_000, linkedMs: MINUTE_MS }]
    assert.match(problem('gossip', { peers: old }), /No gossip with/)
  })

  it('reports a nearly full heap, and the option to raise it', () => {
    const GiB = 1024 ** 3
    const memory = {
      ...status.memory,
      rssBytes: 4 * GiB,
      heapUsedBytes: 3.6 * GiB,
      heapLimitBytes: 4 * GiB,
    }
    assert.match(problem('memory', { memory }), /3\.6 GiB of 4\.0 GiB.*--max-old-space-size=8192/)
  })

  it('reports a nearly full map, and the limit to raise', () => {
    const GiB = 1024 ** 3
    const full = { mapBytes: 0.99 * GiB, mapBytesMax: GiB, nearlyFull: true }
    const ways = {
      heap: /--max-old-space-size=8192/,
      'limits.memory': /store\.valuesOnDisk is false.*Raise limits\.memory/,
      machine: /the machine or container more memory/,
    }
    for (const [boundBy, way] of Object.entries(ways) as ['heap', RegExp][]) {
      const memory = { rssBytes: 2 * GiB, heapUsedBytes: GiB, heapLimitBytes: 4 * GiB }
      const text = problem('memory', { memory: { ...memory, ...full, boundBy } })
      assert.match(text, /the map has 1013\.8 MiB of at most 1\.0 GiB/)
      assert.match(text, way)
    }
  })

  it('does not suggest deleting keys if the map is full of tombstones', () => {
    const MiB = 1024 ** 2
    const room = { mapBytes: 99 * MiB, mapBytesMax: 100 * MiB, nearlyFull: true }
    const memory = {
      ...status.memory,
      rssBytes: 300 * MiB,
      heapUsedBytes: 100 * MiB,
      heapLimitBytes: 256 * MiB,
      ...room,
    }
    const textWith = (bytes: number): string =>
      problem('memory', { memory, tombstones: { items: 9_000, bytes } })
    assert.match(textWith(90 * MiB), /9,000 tombstones .* 90\.0 MiB.*seven days.*more memory/)
    assert.doesNotMatch(textWith(90 * MiB), /delete keys/)
    assert.match(textWith(20 * MiB), /tombstones.*delete keys/)
    assert.doesNotMatch(textWith(MiB), /tombstones/)
  })

  it('notes writes that were rejected for lack of memory, and the option to raise the limit', () => {
    const GiB = 1024 ** 3
    const memory = {
      ...status.memory,
      rssBytes: 4 * GiB,
      heapUsedBytes: 2 * GiB,
      heapLimitBytes: 4 * GiB,
    }
    const counters = { writesRefusedForMemory: 3, itemsLeftOut: 1 }
    const { check, text } = only('note', examine({ memory, counters }))
    assert.equal(check, 'memory')
    assert.match(text, /refused 3 writes and left out 1 value .*--max-old-space-size=8192/)
  })

  it('judges a small disk by the room that the daemon reports', () => {
    const MiB = 1024 ** 2
    const store = (freeBytes: number, roomBytes: number) => ({
      store: { ...status.store, freeBytes, roomBytes },
    })
    assert.ok(examine(store(50 * MiB, 30 * MiB)).every(({ level }) => level === 'ok'))
    assert.match(problem('disk space', store(20 * MiB, 0)), /kept for deletes/)
    assert.match(problem('disk space', store(13_000, 0)), /deletes can fail too/)
    const memory = { ...status.memory, mapBytes: 20 * MiB, mapBytesMax: 30 * MiB }
    const counters = { writesRefusedForMemory: 3 }
    const { text } = only('note', examine({ ...store(30 * MiB, 10 * MiB), memory, counters }))
    assert.match(text, /Free some space on the disk/)
  })

  it('reports an unreachable bootstrap address as a note, and as a problem if the daemon is isolated', () => {
    const down = { address: '/ip4/10.0.0.1/tcp/4001', failure: 'nothing listens there' }
    const up = { address: '/ip4/10.0.0.2/tcp/4001', failure: undefined }
    const both = { bootstrap: [down.address, up.address] }
    const one = { bootstrap: [down.address] }
    const note = only('note', examine(both, { reach: [down, up] }))
    assert.match(
      note.text,
      /10\.0\.0\.1\/tcp\/4001: nothing listens there\. The others can be reached/,
    )
    assert.equal(only('note', examine(one, { reach: [down] })).check, 'bootstrap')
    assert.match(
      problem('bootstrap', { ...one, peers: [] }, { reach: [down] }),
      /No bootstrap address can be reached from here: .*firewall/,
    )
    assert.ok(examine(both, { reach: [up] }).every(({ level }) => level === 'ok'))
  })

  it('reports keys near the sibling limit', () => {
    const crowded = Array.from({ length: 7 }, (_, i) => ({ key: `k${i}`, siblings: 64 - i }))
    const text = problem('siblings', {}, { keysNearSiblingLimit: crowded })
    assert.match(
      text,
      /^7 keys .* 64 concurrent values: k0 \(64\), .*k4 \(60\) and 2 more\..*--all/,
    )
  })

  it('names large counters, and quotes the command that shrinks the largest', () => {
    const part = { kind: 'field', name: btoa("anna's") } as const
    const largeCounters = [
      { database: 3, key: btoa('page views'), part, items: 2_000 },
      { database: 0, key: btoa('visits'), items: 1_000 },
    ]
    const { check, text } = only('note', examine({ largeCounters }))
    assert.equal(check, 'counters')
    assert.match(text, /visits \(1,?000 items\)/)
    assert.match(text, / -n 3 EVAL "redis.call\('HSET'.*" 1 'page views' 'anna'\\''s'$/)
  })

  it('reports conflicting change ids (dots) as a sign of a copied data directory', () => {
    assert.match(
      problem('copies', { counters: { dotConflicts: 2 } }),
      /^2 changes arrived with two different contents .*copied/,
    )
  })

  it('notes dropped messages and protocol violations, but not the repair that a lost link has ended', () => {
    const transport = { ...createTransportCounters(), messagesDropped: 4, protocolViolations: 1 }
    const counters = { gossipDropped: 9, protocolViolations: 2, 'sessions.failed': 1 }
    const { check, text } = only('note', examine({ transport, counters }))
    assert.equal(check, 'dropped')
    assert.match(
      text,
      /changes from gossip dropped.* \(9\); messages dropped.* \(4\); connections closed.* \(3\); repair brings back/,
    )
  })

  it('notes a daemon that was not restarted after an update', () => {
    const { check, text } = only('note', examine({ version: '0.0.1' }))
    assert.equal(check, 'version')
    assert.match(text, /runs 0\.0\.1, this command is .*restart hearsayd/)
  })

  it('lists all keys near the sibling limit if they are few', () => {
    const text = problem('siblings', {}, { keysNearSiblingLimit: [{ key: 'k', siblings: 60 }] })
    assert.match(text, /^1 key near the limit of 64 concurrent values: k \(60\)\. At the limit/)
  })

  it('counts reachable bootstrap addresses, and reports no problem if at least one is reachable', () => {
    const bootstrap = ['/ip4/10.0.0.1/tcp/4001', '/ip4/10.0.0.2/tcp/4001']
    const textOf = (findings: Finding[]) =>
      findings.find(({ check }) => check === 'bootstrap')?.text
    assert.equal(textOf(examine()), 'no address is configured')
    assert.equal(textOf(examine({ bootstrap })), '2 addresses, all connected or reachable')
    const reach = [{ address: bootstrap[0]!, failure: 'no answer' }]
    assert.equal(only('note', examine({ bootstrap, peers: [] }, { reach })).check, 'bootstrap')
  })

  it('does not report unprobed bootstrap addresses as reachable', () => {
    const bootstrap = Array.from({ length: 17 }, (_, i) => `/ip4/10.0.0.${i + 1}/tcp/4001`)
    const reach = bootstrap.slice(0, 16).map((address) => ({ address, failure: 'no answer' }))
    assert.match(
      problem('bootstrap', { bootstrap, peers: [] }, { reach }),
      /No bootstrap address can be reached from here \(16 of 17 were tried\): check/,
    )
  })
})
