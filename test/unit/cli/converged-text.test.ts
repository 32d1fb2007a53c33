/** What `hearsay converged` prints about each daemon. */
import assert from 'node:assert/strict'
import {
  formatFleetConvergenceReport,
  formatConvergenceReport,
} from '../../../src/cli/output/converged-text.ts'
import type { Converged, ConvergedFleet, ConvergedSide } from '../../../src/api/daemon.ts'

const nameOf = (peer: string): string => peer

function said(here: ConvergedSide, there: ConvergedSide): string[] {
  const answer = { converged: false, asOf: 0, peers: [{ peer: 'b', here, there }], unlinked: [] }
  return formatConvergenceReport(answer as unknown as Converged, nameOf).slice(1)
}

describe('the output of "hearsay converged"', () => {
  const all = { standing: 'has-all' }
  const cases: [string, ConvergedSide, ConvergedSide, string[]][] = [
    ['has all changes', all, all, ['  b: has all']],
    [
      'is behind',
      all,
      { standing: 'behind', lacking: 2, missingMs: 3_000 },
      ['  b: missing there: 2 changes, the first one missing for 3s'],
    ],
    [
      'has sent deletions awaiting operator approval',
      { standing: 'held-removals', lacking: 1 },
      { standing: 'not-asked' },
      ['  b: missing here: removals are held back, see "hearsay removals"; 1 change'],
    ],
    ['is ahead', { standing: 'behind', lacking: 1 }, all, ['  b: missing here: 1 change']],
    [
      'is ahead and behind',
      { standing: 'behind', lacking: 1 },
      { standing: 'behind' },
      ['  b: missing here: 1 change', '  b: missing there: changes are still arriving'],
    ],
    [
      'was not asked whether it lacks any changes',
      all,
      { standing: 'not-asked' },
      ['  b: has all'],
    ],
    ['does not answer', { standing: 'no-answer' }, { standing: 'no-answer' }, ['  b: no answer']],
    [
      'reports a state unknown to this version',
      all,
      { standing: 'other' },
      ['  b: missing there: other'],
    ],
  ]
  for (const [what, here, there, lines] of cases) {
    it(`describes a peer that ${what}`, () => assert.deepEqual(said(here, there), lines))
  }

  it('lists the lagging daemons of a fleet, and the unreached ones', () => {
    const answer = {
      converged: false,
      asOf: 0,
      count: 3,
      laggards: [{ peer: 'c', name: 'far', why: 'store-failed', lacking: 5 }],
      unreached: ['d'],
    }
    assert.deepEqual(formatFleetConvergenceReport(answer as unknown as ConvergedFleet, nameOf), [
      'no, as of 1970-01-01T00:00:00.000Z; 3 daemons answered',
      '  far (c): its store has failed; 5 changes',
      'not checked: not reached: d',
    ])
  })

  const moment = '1970-01-01T00:00:00.000Z'
  const yes = { converged: true, asOf: 0, durationMs: 1 }
  const alone = '  no peer is connected, although some are configured or known'
  const ofFleet = (answer: Partial<ConvergedFleet>): string[] =>
    formatFleetConvergenceReport(
      { ...yes, count: 1, members: [], laggards: [], unreached: [], ...answer },
      (peer) => (peer === 'b' ? 'near' : peer),
    )

  it('says which peers were checked on success, and gives the reason on failure', () => {
    const of = (answer: Partial<Converged>) =>
      formatConvergenceReport({ ...yes, peers: [], unlinked: [], ...answer }, nameOf)
    assert.deepEqual(of({}), [`yes: no other daemon is known (as of ${moment})`])
    assert.deepEqual(of({ peers: [{ peer: 'b', here: all, there: all }], unlinked: ['c', 'd'] }), [
      `yes: everything written before ${moment} is on this daemon and 1 connected peer`,
      'not checked: not connected: c, d',
    ])
    assert.deepEqual(of({ converged: false, reason: 'alone' }), [`no, as of ${moment}`, alone])
  })

  it('with --fleet says how many daemons were checked on success, and gives the reason on failure', () => {
    assert.deepEqual(ofFleet({}), [`yes: no other daemon is known (as of ${moment})`])
    assert.deepEqual(ofFleet({ count: 3 }), [
      `yes: everything written before ${moment} is on all 3 daemons that can be reached`,
    ])
    assert.deepEqual(ofFleet({ converged: false, reason: 'alone' }), [
      `no, as of ${moment}; 1 daemon answered`,
      alone,
    ])
  })

  it('prefers the locally known name, and falls back to the peer id', () => {
    const laggards = [
      { peer: 'b', name: 'other', why: 'no-answer' },
      { peer: 'c', name: '', why: 'no-answer' },
    ]
    assert.deepEqual(ofFleet({ converged: false, laggards }).slice(1), [
      '  near: no answer',
      '  c: no answer',
    ])
  })

  it('escapes control characters in the name of a remote daemon', () => {
    const laggards = [{ peer: 'c', name: 'a\u001b[2J', why: 'no-answer' }]
    assert.equal(ofFleet({ converged: false, laggards })[1], '  a\\x1b[2J (c): no answer')
  })
})
