/** `npm run expiry`: many histories of keys with TTLs, judged by `oracle.ts`. */
import { Option } from 'commander'
import { program, wholeNumber } from '../../support/program.ts'
import { drawHistory } from './draw.ts'
import type { Family } from './draw.ts'
import { failureIn, reportOf, shrunk } from './seeds.ts'

const { seeds, from, types, reports, trace } = program(
  'npm run expiry --',
  'Runs session stores, limiters, leases, caches, leaderboards and feeds on simulated fleets with faults, and checks what clients were told.',
)
  .option('--seeds <n>', 'how many histories', wholeNumber(1), 1_000)
  .option('--from <s>', 'the first seed', wholeNumber(0), 1)
  .addOption(
    new Option(
      '--types <format>',
      '1: strings, counters, hashes, sets; 2: sorted sets, lists, floats; by default in turn',
    ).choices(['1', '2']),
  )
  .option('--reports <n>', 'failing histories to print for each property', wholeNumber(0), 1)
  .option('--trace', 'print them with every event of the fleet', false)
  .parse()
  .opts<{ seeds: number; from: number; types?: string; reports: number; trace: boolean }>()

const failures = new Map<string, number[]>()
for (let seed = from; seed < from + seeds; seed++) {
  const history = drawHistory(seed, Number(types ?? 1 + (seed % 2)) as Family)
  const failure = failureIn(history)?.failure
  if (failure === undefined) continue
  const failed = [...(failures.get(failure) ?? []), seed]
  failures.set(failure, failed)
  if (failed.length > reports) continue
  console.log(`seed ${seed}: ${reportOf(shrunk(history, failure), trace)}\n`)
}

for (const [failure, failed] of failures) {
  console.log(`${failure}: ${failed.length} seeds, such as ${failed.slice(0, 10).join(', ')}`)
}
const passed = seeds - [...failures.values()].flat().length
const { user, system } = process.cpuUsage()
console.log(
  `${passed} of ${seeds} seeds passed, in ${Math.round((user + system) / 1e6)} s of CPU time`,
)
process.exitCode = passed === seeds ? 0 : 1
