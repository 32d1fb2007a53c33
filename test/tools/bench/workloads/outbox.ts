/**
 * `hearsay append` takes log lines from a pipe, and then `hearsay forward --once` moves them into a new table of PostgreSQL.
 *
 * One daemon, and each command as a process, whose start counts. The memory is that of the command.
 */
import assert from 'node:assert/strict'
import type { Notes, Workload } from '../bench-run.ts'
import { openOffice, timed } from '../office.ts'
import { hearsay } from '../systems/hearsay.ts'

async function measure(lines: number, note: Notes): Promise<void> {
  const cluster = await hearsay.open(1)
  try {
    const { socket, client } = cluster.nodes[0]!.daemon
    const { home, postgres } = await openOffice(cluster.fleet)
    const input = Array.from(
      { length: lines },
      (_, n) =>
        `{"unit":"pump.service","priority":6,"n":${n},"message":"the pressure is within its limits"}\n`,
    ).join('')

    const append = await timed(home, ['--socket', socket, 'append', 'out/'], input)
    note('append', 'lines/s', lines / append.seconds, '≥ 20,000')
    note('append: peak memory', 'MiB', append.mib, '≤ 150')

    const forward = await timed(home, [
      '--socket',
      socket,
      'forward',
      'out/',
      '--once',
      '--to',
      postgres.url,
    ])
    note('forward', 'lines/s', lines / forward.seconds, '≥ 5,000')
    note('forward: peak memory', 'MiB', forward.mib, '≤ 150')

    const rows = await postgres.query(
      'select count(*)::int as rows, count(distinct value)::int as lines from hearsay',
    )
    assert.deepEqual(rows, [{ rows: lines, lines }])
    assert.equal((await client.count()).count, 0)
  } finally {
    await cluster.close()
  }
}

export const outboxWorkload: Workload = {
  id: 'outbox',
  title: 'log lines through an outbox into PostgreSQL',
  async run(bench) {
    const lines = bench.size(20_000, 200_000)
    await bench.alternate(`${lines} lines`, [hearsay], ({ note }) => measure(lines, note))
  },
}
