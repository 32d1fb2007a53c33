/** How the response of `converged` reports the daemons that were not queried. */
import assert from 'node:assert/strict'
import type {
  ConvergenceResult,
  FleetConvergenceResult,
} from '../../../src/core/contract/query-results.ts'
import {
  toFleetConvergenceReport,
  toPeerConvergenceReport,
} from '../../../src/daemon/data/convergence.ts'
import type { KnownPeer } from '../../../src/api/membership.ts'

const known = (peer: string, linked: boolean): KnownPeer => ({
  peer,
  linked,
  addresses: [],
  lastSeen: 0,
})
const HAS_ALL = { standing: 'has-all', missing: 0 } as const

describe('a convergence check with direct peers', () => {
  const peer = {
    peer: 'b',
    here: HAS_ALL,
    there: HAS_ALL,
  } as unknown as ConvergenceResult['peers'][0]
  const alone: ConvergenceResult = { converged: true, asOf: 5.5, durationMs: 7, peers: [] }

  it("returns the engine's result, and lists known daemons that are not connected", () => {
    const found = { ...alone, peers: [peer] }
    const expected = { converged: true, asOf: 5, durationMs: 7, peers: [peer] }
    assert.deepEqual(toPeerConvergenceReport(found, [known('b', true), known('c', false)], true), {
      ...expected,
      unlinked: ['c'],
    })
    const slow = { ...found, converged: false, reason: 'busy' } as ConvergenceResult
    assert.deepEqual(toPeerConvergenceReport(slow, [], false), {
      ...expected,
      converged: false,
      unlinked: [],
      reason: 'busy',
    })
  })

  it('passes on a standalone daemon, but fails on a daemon that is cut off from its cluster', () => {
    const { converged, reason } = toPeerConvergenceReport(alone, [], false)
    assert.deepEqual([converged, reason], [true, undefined])
    const views = [
      toPeerConvergenceReport(alone, [], true),
      toPeerConvergenceReport(alone, [known('b', false)], false),
    ]
    for (const view of views) assert.deepEqual([view.converged, view.reason], [false, 'alone'])
  })
})

describe('a cluster-wide convergence check', () => {
  const alone: FleetConvergenceResult = {
    converged: true,
    asOf: 5.5,
    durationMs: 7,
    count: 1,
    members: ['a'],
    laggards: [],
  }
  const fleet = ['a', 'b', 'c', 'd'].map((name) => known(name, false))

  it("returns the engine's result, and lists known daemons that were not reached", () => {
    const late = [
      { peer: 'c', why: 'late', missing: 3 },
    ] as unknown as FleetConvergenceResult['laggards']
    const found = { ...alone, converged: false, count: 2, members: ['a', 'b'], laggards: late }
    assert.deepEqual(toFleetConvergenceReport(found, fleet, true), {
      ...found,
      asOf: 5,
      unreached: ['d'],
    })
  })

  it('lists no daemon as unreachable if the list of daemons that answered is truncated', () => {
    const found = { ...alone, count: 3, members: ['a', 'b'] }
    assert.deepEqual(toFleetConvergenceReport(found, fleet, true).unreached, [])
  })

  it('passes on a standalone daemon, but fails on a daemon that is cut off from its cluster', () => {
    const { converged, reason } = toFleetConvergenceReport(alone, [], false)
    assert.deepEqual([converged, reason], [true, undefined])
    const views = [
      toFleetConvergenceReport(alone, [], true),
      toFleetConvergenceReport(alone, fleet, false),
    ]
    for (const view of views) assert.deepEqual([view.converged, view.reason], [false, 'alone'])
  })
})
