/**
 * One health model: the daemon detects in every map the problems that `doctor` detects in a status.
 */
import assert from 'node:assert/strict'
import { detectInStatus, LASTING_MS, MAP_RULES } from '../../../src/api/map-health.ts'
import { MAP_PROBLEMS } from '../../../src/api/problems.ts'
import type { MapProblemKind } from '../../../src/api/problems.ts'
import { evaluateChecks } from '../../../src/cli/health/checks.ts'
import { diagnose } from '../../../src/cli/health/doctor.ts'
import { MapHealthChecker } from '../../../src/daemon/maps/map-health-checker.ts'
import type { HostedMaps } from '../../../src/daemon/maps/hosted-maps.ts'
import type { PeerStatus, Status } from '../../../src/index.ts'
import { HOUR_MS, NOW, peer, status as well } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

const store = (changes: Partial<Status['store']>) => ({ store: { ...well.store, ...changes } })
const withPeer = (changes: Partial<PeerStatus>) => ({ peers: [{ ...peer, ...changes }] })
const leaves = { listed: 1, connected: 1, connectedMax: 9, olderMembers: [] }
const readers = { connected: 1, diverged: [{ peer: 'p', name: 'shop' }] }
const divergence = { since: NOW, changesAhead: 1, itemsMissing: 1 }

const CASES: [kind: MapProblemKind, description: string, changes: Partial<Status>][] = [
  ['store-failing', 'a failing store', store({ failing: 'no space' })],
  ['store-damaged', 'a damaged store', store({ loss: { at: NOW, madeUp: false } })],
  ['dot-conflict', 'two different writes with the same dot', { counters: { dotConflicts: 1 } }],
  ['rolled-back', 'a store that was rolled back', store({ rolledBack: { at: NOW, dots: 1 } })],
  [
    'removals-held',
    'a quarantined mass removal',
    { doubts: { removalsHeld: 1, actorsDoubted: 0 } },
  ],
  [
    'diverged',
    'a local read-only replica that has diverged from its upstream',
    { leaf: {}, map: { name: 'm', role: 'reader', divergence } },
  ],
  [
    'ahead',
    'a local read-only replica with changes that its upstream lacks',
    { leaf: {}, map: { name: 'm', role: 'reader', changesAhead: 3 } },
  ],
  [
    'readers-diverged',
    'downstream replicas that have diverged',
    { leaves, map: { name: 'm', role: 'member', readers } },
  ],
  ['full', 'nearly full memory', { memory: { ...well.memory, nearlyFull: true } }],
  [
    'garbage-waits',
    'expired keys that wait for an absent member in a tenth of the map',
    {
      garbage: {
        items: 9,
        bytes: well.memory.mapBytesMax / 10,
        waitsFor: [{ peer: 'p', name: 'laptop' }],
      },
    },
  ],
  [
    'journal-gap',
    'entries that a journal has lost',
    { appenders: [{ key: 'k', writer: 'p', gaps: [{ from: 1, to: 2, at: NOW, isRecent: true }] }] },
  ],
  [
    'append-stalled',
    'an appender without progress',
    { appenders: [{ key: 'k', writer: 'p', quietMs: HOUR_MS, gaps: [] }] },
  ],
  ['stuck', 'replication that makes no progress', withPeer({ stuckMs: HOUR_MS })],
  [
    'changes-lost',
    'missing changes that no connected peer has',
    { context: { ...well.context, dotsLost: 1 } },
  ],
  [
    'writers-doubted',
    "a peer's unconfirmed claim of implausibly many writes",
    { doubts: { removalsHeld: 0, actorsDoubted: 1 } },
  ],
  ['differs', 'a lasting digest mismatch with a peer', withPeer({ differsMs: HOUR_MS })],
  ['incomplete', 'an unfinished initial sync', { completeness: { state: 'syncing' } }],
  ['behind', 'lasting replication lag', withPeer({ dotsBehind: 1, behindMs: LASTING_MS })],
  ['clock-in-doubt', 'an untrusted clock', { clock: { doubt: true } }],
  [
    'extensions-lost',
    'TTL extensions that came too late to save their keys',
    { counters: { extensionsLost: 1 } },
  ],
  [
    'arrived-expired',
    'values that had expired before they arrived',
    { expiredOnArrival: [{ writer: 'p', isLeaf: true, count: 1, at: NOW }] },
  ],
  ['overloaded', 'writes rejected because of overload', { counters: { writesRefused: 1 } }],
  ['out-of-order', 'writes applied out of causal order', { counters: { orderWrittenOff: 1 } }],
]

describe('health monitoring', () => {
  const time = useStoppedTime()

  function surveyOf(
    changes: Partial<Status>,
    reopenedAt = -Infinity,
    isSkippingValues = false,
  ): MapHealthChecker {
    const map = {
      name: 'm',
      reopenedAt,
      isSkippingValues,
      healthSnapshot: () => ({ ...well, ...changes }),
    }
    return new MapHealthChecker({
      servedMaps: () => [map],
      failures: new Map(),
      unlistedNames: () => [],
    } as unknown as HostedMaps)
  }
  const kindsOf = (survey: MapHealthChecker): string[] => survey.problems().map(({ kind }) => kind)

  it('has a test case for each detection rule', () => {
    const detected = MAP_PROBLEMS.filter((kind) => 'detect' in MAP_RULES[kind])
    assert.deepEqual(
      CASES.map(([kind]) => kind),
      detected,
    )
  })

  it('names the garbage that fills the memory beside large values on the disk', () => {
    const garbage = { items: 9, bytes: 500, waitsFor: [{ peer: 'p', name: 'laptop' }] }
    const valuesOnDisk = { bytes: 1e9, fileBytes: 1e9, roomBytes: 1e9 }
    const memory = { ...well.memory, mapBytes: 1e9 + 1_000, mapBytesMax: 2e9, valuesOnDisk }
    const detect = (nearlyFull: boolean) =>
      detectInStatus('garbage-waits', { ...well, garbage, memory: { ...memory, nearlyFull } }, NOW)
    assert.deepEqual([detect(false), detect(true)], [undefined, garbage.waitsFor])
  })

  for (const [kind, description, changes] of CASES) {
    it(`reports ${description} (in "doctor" and in the health checks)`, () => {
      const own = diagnose({ ...well, ...changes }, { reach: [], keysNearSiblingLimit: [] }, NOW)
      assert.ok(own.some(({ level, check }) => level !== 'ok' && check !== 'version'))
      const survey = surveyOf(changes)
      survey.checkMapsIfDue()
      time.tick(HOUR_MS)
      assert.deepEqual(kindsOf(survey), [kind])
      const maps = { held: 2, problems: survey.problems() }
      const { problems, notes } = evaluateChecks({ ...well, maps }, NOW)
      assert.match([...problems, ...notes].join(), /: 1 map, m\b/)
    })
  }

  const EARLIER: [what: string, changes: Partial<Status>][] = [
    ['a commit of 7 s', store({ commitMs: 7_000 })],
    ['changes that have just been lost', { context: { ...well.context, dotsLost: 1 } }],
    ['lag behind a leaf', withPeer({ role: 'writer', behindMs: HOUR_MS })],
    [
      'a doubted clock that a peer contradicts',
      { upMs: 1, clock: { doubt: true }, ...withPeer({ clockOffsetMs: HOUR_MS }) },
    ],
  ]
  for (const [what, changes] of EARLIER) {
    it(`reports ${what} in "doctor", and raises no alert`, () => {
      const { problems, notes } = evaluateChecks({ ...well, ...changes }, NOW)
      assert.equal(problems.length + notes.length, 1)
      assert.deepEqual(kindsOf(surveyOf(changes)), [])
    })
  }

  it('tells downstream leaf nodes to fail over while the replica lags far behind another cluster member, and ignores lag behind leaf nodes', () => {
    const impairmentOf = (changes: Partial<PeerStatus>) => {
      const survey = surveyOf(withPeer({ behindMs: 30_000, ...changes }))
      survey.checkMapsIfDue()
      return [survey.leafFailoverReason(['m']), survey.leafFailoverReason(['other'])]
    }
    assert.deepEqual(impairmentOf({}), ['behind', undefined])
    assert.deepEqual(impairmentOf({ role: 'writer' }), [undefined, undefined])
  })

  it('tells the writers of a map that skips values that it cannot store, and its readers that it is behind', () => {
    const survey = surveyOf({}, -Infinity, true)
    survey.checkMapsIfDue()
    assert.equal(
      survey.leafFailoverReason(['m'], () => true),
      'store-failing',
    )
    assert.equal(
      survey.leafFailoverReason(['m'], () => false),
      'behind',
    )
    assert.equal(
      survey.leafFailoverReason(['other'], () => true),
      undefined,
    )
  })

  it('steers leaf nodes to another upstream for one minute after a store failure', () => {
    const survey = surveyOf({}, performance.now())
    const after = (ms: number) => {
      time.tick(ms)
      survey.checkMapsIfDue()
      return survey.leafFailoverReason(['m'])
    }
    assert.deepEqual([after(50_000), after(10_000)], ['store-failing', undefined])
  })
})
