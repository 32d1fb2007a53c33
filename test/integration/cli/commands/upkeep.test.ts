/** The commands that check and repair the data of a daemon: their reports and exit codes. */
import assert from 'node:assert/strict'
import type { RepairReceipt, StoreCheck } from '../../../../src/api/daemon.ts'
import { utf8 } from '../../../harness/control.ts'
import { describeOneMap } from '../../../harness/each-map.ts'
import { lines, promptAtStubs, said } from '../../../harness/prompt.ts'
import { HOUR_MS, NOW, status } from '../../../harness/status-fixture.ts'
import { printed } from '../../../harness/typing.ts'

describeOneMap('maintenance commands:', (served) => {
  const { daemon, replace, type, shows, json } = promptAtStubs(served)
  beforeEach(() =>
    replace(daemon().membership, 'members', () => [
      { peer: 'A', name: 'anna', state: 'linked', addresses: [] },
    ]),
  )

  describe('repair', () => {
    const receipt: RepairReceipt = {
      peer: 'A',
      outcome: 'repaired',
      keysChanged: 1,
      itemsReceived: 2,
      itemsRemoved: 3,
      messageBytes: 4,
      rounds: 5,
      durationMs: 6,
      keysByRangeStep: 0,
    }
    const done = '1 key changed, 2 items received, 3 items removed, 4 bytes, 5 rounds, 6ms'
    const ends = (...all: Partial<RepairReceipt>[]) =>
      replace(daemon(), 'repair', async () => all.map((one) => ({ ...receipt, ...one })))
    const undone = 'repairs were not done; they are retried automatically'

    it('reports the result for each peer', async () => {
      ends({}, { peer: 'B', outcome: 'equal' }, { peer: 'C', keysByRangeStep: 1 })
      await shows('repair', {
        out: lines(
          `anna: repaired ${done}`,
          'B: equal, nothing to do (4 bytes, 6ms)',
          `C: repaired ${done}, 1 key found by comparing fingerprints`,
        ),
      })
    })

    it('contacts only the named peer', async () => {
      replace(daemon(), 'repair', async (peer = 'all') => [{ ...receipt, peer }])
      assert.deepEqual(await json('repair anna'), [receipt])
    })

    it('fails with BUSY if the only failures were busy peers', async () => {
      ends({}, { peer: 'B', outcome: 'busy' })
      await shows('repair', {
        code: 1,
        out: lines(`anna: repaired ${done}`, 'B: busy with others'),
        err: said(`1 of 2 ${undone} (BUSY)`),
      })
    })

    it('fails with the reason if a repair failed', async () => {
      ends({ outcome: 'failed', reason: 'no answer' }, { peer: 'B', outcome: 'busy' })
      await shows('repair', {
        code: 1,
        out: lines(`anna: failed: no answer (${done})`, 'B: busy with others'),
        err: said(`2 of 2 ${undone} (CONNECT_FAILED)`),
      })
    })
  })

  describe('verify', () => {
    const check: StoreCheck = {
      at: NOW,
      durationMs: 5,
      records: 27,
      bytes: 2048,
      damage: [],
      rewritten: false,
    }
    const read = '27 records, 2.0 KiB, read in 5ms'

    it('says how much it has checked', async () => {
      replace(daemon(), 'verify', async () => check)
      await shows('verify', { out: `OK: ${read}\n` })
      assert.deepEqual(await json('verify'), check)
    })

    const outcomes: [what: string, outcome: Partial<StoreCheck>, advice: RegExp][] = [
      [
        'that the daemon has repaired the store from memory',
        { rewritten: true },
        /written it again from memory, and nothing is lost.*\(STORE_DAMAGED\)/,
      ],
      [
        'why the store could not be repaired',
        { failure: 'disk full' },
        /could not write it again: disk full\. .* do not restart.*\(STORE_DAMAGED\)/,
      ],
    ]
    for (const [what, outcome, advice] of outcomes) {
      it(`reports corruption with exit code 1, and says ${what}`, async () => {
        replace(daemon(), 'verify', async () => ({ ...check, damage: ['a wrong sum'], ...outcome }))
        const { err, ...rest } = await type('verify')
        assert.deepEqual(rest, { code: 1, out: lines(`DAMAGED: ${read}`, '  a wrong sum') })
        assert.match(err, advice)
      })
    }
  })

  describe('"hearsay removals"', () => {
    const about = { peer: 'A', since: NOW - HOUR_MS, siblings: 1 }
    const holdsBack = (held: number) =>
      replace(daemon(), 'removals', () => ({
        held,
        keys: Array.from({ length: held }, () => ({ key: utf8('k'), ...about })),
      }))

    for (const [held, more] of [
      [20, []],
      [23, ['  and 3 more']],
    ] as const) {
      it(`lists at most 20 keys whose deletion awaits approval (${held} pending)`, async () => {
        holdsBack(held)
        await shows('removals', {
          out: lines(
            `The deletion of ${held} keys is held back:`,
            '  KEY  FOR  SAID BY',
            ...new Array<string>(20).fill('  k    1h   anna'),
            ...more,
            'If they were deleted: "hearsay removals approve". If not: "hearsay removals refuse".',
          ),
        })
      })
    }

    it('prints keys as base64 in JSON', async () => {
      holdsBack(1)
      assert.deepEqual(await json('removals'), { held: 1, keys: [{ keyBase64: 'aw==', ...about }] })
    })

    it('prints the number of affected keys when pending deletions are approved or refused', async () => {
      replace(daemon(), 'decideRemovals', (decision) => (decision === 'approve' ? 2 : 3))
      await shows('removals approve', { out: '2 keys being deleted\n' })
      await shows('removals refuse', {
        out: lines(
          '3 keys being written again',
          'look again in a minute: by then more may be held back',
        ),
      })
    })
  })

  describe('converged', () => {
    const yes = { converged: true, asOf: NOW, durationMs: 0, peers: [], unlinked: [] }

    it('succeeds if the peers have converged', async () => {
      replace(daemon().waits, 'converged', async () => yes)
      await shows('converged', {
        out: 'yes: no other daemon is known (as of 2026-01-02T03:00:00.000Z)\n',
      })
      assert.deepEqual(await json('converged'), yes)
    })

    it('fails if the peers have not converged, and reports how long it waited', async () => {
      replace(daemon().waits, 'converged', async () => ({ ...yes, converged: false }))
      const no = { code: 1, out: 'no, as of 2026-01-02T03:00:00.000Z\n' }
      await shows('converged', { ...no, err: said('not converged (NOT_CONVERGED)') })
      await shows('converged --timeout 1ms', {
        ...no,
        err: said('not converged within 1ms (NOT_CONVERGED)'),
      })
    })

    it('asks the whole fleet with --fleet', async () => {
      const laggards = [{ peer: 'p', name: '', why: 'behind', lacking: 3, missingMs: 5 }]
      const counted = { count: 1, members: ['A'], laggards, unreached: [] }
      replace(daemon().waits, 'convergedFleet', async () => ({
        converged: false,
        asOf: NOW,
        durationMs: 0,
        ...counted,
      }))
      assert.match((await type('converged --fleet')).out, /^no, as of .*; 1 daemon answered\n/)
    })
  })

  it('status prints text, or JSON', async () => {
    replace(daemon(), 'status', async () => status)
    assert.match(printed(await type('status')), /^[^{\n]*edge-7/)
    assert.deepEqual(await json('status'), status)
  })

  it('metrics omits the process metrics that node_exporter already exports', async () => {
    replace(daemon(), 'metrics', async () => lines('process_open_fds 9', 'hearsay_keys 3'))
    await shows('metrics', { out: 'hearsay_keys 3\n' })
  })
})
