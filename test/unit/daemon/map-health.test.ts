/**
 * One health model: the daemon detects in every map the problems that `doctor` detects in a status.
 */
import assert from 'node:assert/strict'
import { LASTING_MS, MAP_RULES } from '../../../src/api/map-health.ts'
import { MAP_PROBLEMS } from '../../../src/api/problems.ts'
import type { MapProblemKind } from '../../../src/api/problems.ts'
import { evaluateChecks } from '../../../src/cli/health/checks.ts'
import { diagnose } from '../../../src/cli/health/doctor.ts'
import { MapSurvey } from '../../../src/daemon/health/map-survey.ts'
import type { HostedMaps } from '../../../src/daemon/maps/hosted-maps.ts'
import type { PeerStatus, Status } from '../../../src/index.ts'
import { HOUR_MS, NOW, peer, status as well } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

const store = (changes: Partial<Status['store']>) => ({ store: { ...well.store, ...changes } })
const withPeer = (changes: Partial<PeerStatus>) => ({ peers: [{ ...peer, ...changes }] })
const leaves = { listed: 1, connected: 1, connectedMax: 9, olderMembers: [] }
const readers = { connected: 1, diverged: [{ peer: 'p', name: 'shop' }] }
const divergence = { since: NOW, changesAhead: 1, itemsMissing: 1 }

const CASES: [MapProblemKind, Partial<Status>][] = [
  ['store-failing', store({ failing: 'no space' })],
  ['store-damaged', store({ loss: { at: NOW, madeUp: false } })],
  ['dot-conflict', { counters: { dotConflicts: 1 } }],
  ['rolled-back', store({ rolledBack: { at: NOW, dots: 1 } })],
  ['removals-held', { doubts: { removalsHeld: 1, actorsDoubted: 0 } }],
  ['diverged', { leaf: {}, map: { name: 'm', role: 'reader', divergence } }],
  ['readers-diverged', { leaves, map: { name: 'm', role: 'member', readers } }],
  ['full', { memory: { ...well.memory, nearlyFull: true } }],
  ['stuck', withPeer({ stuckMs: HOUR_MS })],
  ['changes-lost', { context: { ...well.context, dotsLost: 1 } }],
  ['writers-doubted', { doubts: { removalsHeld: 0, actorsDoubted: 1 } }],
  ['differs', withPeer({ differsMs: HOUR_MS })],
  ['incomplete', { completeness: { state: 'syncing' } }],
  ['behind', withPeer({ dotsBehind: 1, behindMs: LASTING_MS })],
  ['clock-in-doubt', { clock: { doubt: true } }],
  ['extensions-lost', { counters: { extensionsLost: 1 } }],
  ['arrived-expired', { expiredOnArrival: [{ writer: 'p', isLeaf: true, count: 1, at: NOW }] }],
  ['overloaded', { counters: { writesRefused: 1 } }],
  ['out-of-order', { counters: { orderWrittenOff: 1 } }],
]

describe('the health of a map', () => {
  const time = useStoppedTime()

  function surveyOf(changes: Partial<Status>, reopenedAt = -Infinity): MapSurvey {
    const map = { name: 'm', reopenedAt, healthSnapshot: () => ({ ...well, ...changes }) }
    return new MapSurvey({ held: () => [map], failures: new Map() } as unknown as HostedMaps)
  }
  const kindsOf = (survey: MapSurvey): string[] => survey.problems().map(({ kind }) => kind)

  it('has a test case for each detection rule', () => {
    const detected = MAP_PROBLEMS.filter((kind) => 'detect' in MAP_RULES[kind])
    assert.deepEqual(
      CASES.map(([kind]) => kind),
      detected,
    )
  })

  for (const [kind, changes] of CASES) {
    it(`shows the problem "${kind}" in the doctor command and in the daemon's health checks`, () => {
      const own = diagnose({ ...well, ...changes }, { reach: [], crowded: [] }, NOW)
      assert.ok(own.some(({ level, check }) => level !== 'ok' && check !== 'version'))
      const survey = surveyOf(changes)
      survey.poll()
      time.tick(HOUR_MS)
      assert.deepEqual(kindsOf(survey), [kind])
      const maps = { held: 2, problems: survey.problems() }
      const { problems, notes } = evaluateChecks({ ...well, maps }, NOW)
      assert.match([...problems, ...notes].join(), /: 1 map, m\b/)
    })
  }

  it('tells leaves (edge replicas) to fail over while the local replica lags far behind a member, but not behind a leaf', () => {
    const impairmentOf = (changes: Partial<PeerStatus>) => {
      const survey = surveyOf(withPeer({ behindMs: 30_000, ...changes }))
      survey.poll()
      return [survey.reasonToAvoidThisMember(['m']), survey.reasonToAvoidThisMember(['other'])]
    }
    assert.deepEqual(impairmentOf({}), ['behind', undefined])
    assert.deepEqual(impairmentOf({ role: 'writer' }), [undefined, undefined])
  })

  it('tells leaves to fail over for a minute after the store was reopened, so that they do not flap', () => {
    const survey = surveyOf({}, performance.now())
    const after = (ms: number) => {
      time.tick(ms)
      survey.poll()
      return survey.reasonToAvoidThisMember(['m'])
    }
    assert.deepEqual([after(50_000), after(10_000)], ['store-failing', undefined])
  })
})
