import assert from 'node:assert/strict'
import { Bench, summarise } from './bench-run.ts'
import type { Workload } from './bench-run.ts'
import { withFigures } from './page.ts'
import type { System } from './systems/system.ts'
import { failureText, regressions, tableOf } from './tables.ts'

/** A system that is only named. */
function named(name: string): System {
  return {
    name,
    version: '1',
    durability: '',
    open: () => Promise.reject(new Error('not to be opened')),
  }
}

const SYSTEMS = [named('hearsay'), named('etcd')]
/** What each system takes in its three turns. */
const TIMES: Record<string, readonly number[]> = { hearsay: [9, 3, 4], etcd: [2, 1, 50] }

function benchOf(repetitions: number): Bench {
  return new Bench({
    quick: true,
    repetitions,
    rivals: [],
    pin: false,
    measured: () => undefined,
    progress: () => undefined,
  })
}

async function linesOf(bench: Bench, run: Workload['run']): Promise<string[]> {
  const workload = { id: 'W', title: 'a test', run }
  await bench.run(workload)
  return tableOf(workload, summarise(bench.measurements)).split('\n').slice(2)
}

describe('the benchmark', () => {
  it('prints the medians, and their ratio next to the target ratio', async () => {
    const lines = await linesOf(benchOf(3), async (bench) => {
      await bench.alternate('a fleet', SYSTEMS, async ({ system, repetition, note }) =>
        note('a put', 'ms', TIMES[system.name]![repetition - 1]!),
      )
      bench.compare('a fleet', 'a put', 'etcd', '≤ 1')
    })
    assert.deepEqual(lines, [
      '|  | hearsay | etcd | goal |',
      '| --- | ---: | ---: | ---: |',
      '| a fleet: a put, ms | 4 (3–9) | 2 (1–50) |  |',
      '| a fleet: a put, times etcd | 2 |  | ≤ 1 |',
    ])
  })

  it('prints the ratio to a baseline build, and lists clear regressions', async () => {
    const figures = {
      slower: { unit: 'ms', hearsay: [12, 13, 14], old: [9, 10, 11] },
      noisy: { unit: 'ms', hearsay: [10, 13, 14], old: [9, 10, 11] },
      faster: { unit: 'keys/s', hearsay: [12, 13, 14], old: [9, 10, 11] },
      fewer: { unit: 'keys/s', hearsay: [4, 5, 6], old: [9, 10, 11] },
    }
    const bench = benchOf(3)
    const run: Workload['run'] = () =>
      bench.alternate(
        'a',
        [named('hearsay'), named('old')],
        async ({ system, repetition, note }) => {
          for (const [figure, { unit, hearsay, old }] of Object.entries(figures)) {
            note(figure, unit, (system.name === 'old' ? old : hearsay)[repetition - 1]!)
          }
        },
      )
    const workload = { id: 'W', title: 'a test', run }
    await bench.run(workload)
    const summaries = summarise(bench.measurements)
    assert.match(tableOf(workload, summaries, ['old']), /\| 10 \(9–11\) \| 1\.3 \|/)
    assert.deepEqual(regressions(summaries, 'old'), [
      'WORSE: W, a: slower, ms: 13 (12–14), old: 10 (9–11)',
      'WORSE: W, a: fewer, keys/s: 5 (4–6), old: 10 (9–11)',
    ])
  })

  it("writes the medians into the existing table of the workload's section", async () => {
    const bench = benchOf(3)
    await linesOf(bench, () =>
      bench.alternate('a fleet', SYSTEMS, async ({ system, repetition, note }) => {
        note('a put', 'ms', TIMES[system.name]![repetition - 1]!)
        note('a get', 'ms', 1)
      }),
    )
    const section = (workload: string, put: string, gone: string): string =>
      [
        `## ${workload}`,
        `    npm run bench -- --only ${workload} --no-pin`,
        '|   | etcd | hearsay | NATS KV |',
        '| - | ---: | ------: | ------: |',
        `| a fleet: a put, ms | ${put} |`,
        `| a fleet: not measured | ${gone} |`,
        '',
      ].join('\n')
    const stale = '7 | 7 | 7'
    const other = section('W-2', stale, stale)
    assert.equal(
      withFigures(section('W', stale, stale) + other, 'W', summarise(bench.measurements)),
      section('W', '2 | 4 | –', '– | – | –') + other,
    )
  })

  it('skips the comparison with a system that is not installed or has failed', async () => {
    const bench = benchOf(1)
    const lines = await linesOf(bench, async () => {
      await bench.alternate('a fleet', SYSTEMS, async ({ system, note }) => {
        if (system.name === 'etcd') throw new Error('no leader')
        note('a put', 'ms', 1)
      })
      bench.compare('a fleet', 'a put', 'etcd', '≤ 1')
      bench.compare('a fleet', 'a put', 'NATS KV', '≤ 1')
    })
    assert.deepEqual(lines.slice(2), ['| a fleet: a put, ms | 1 |  |'])
    assert.match(bench.failures.map(failureText).join(), /^FAILED: W, a fleet, etcd, .*no leader/)
  })
})
