/** `npm run expiry`: many histories of keys with TTLs, judged by `oracle.ts`. */
import { fileURLToPath } from 'node:url'
import { Option } from 'commander'
import { program, wholeNumber } from '../../support/program.ts'
import { codeHash, StretchLedger } from '../../support/stretch-ledger.ts'
import { search, withSearchOptions } from '../search.ts'
import type { Progress, SearchOptions } from '../search.ts'
import type { Family } from '../generator/commands.ts'
import { historyFor, reportOf, shrunk } from './seeds.ts'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
/** The compiled code that decides what a seed does. */
const CODE = {
  'src/core': /./,
  'src/redis': /./,
  'test/support': /./,
  'test/simulation/expiry': /./,
}

const options = withSearchOptions(
  program(
    'npm run expiry --',
    'Runs session stores, limiters, leases, caches, leaderboards and feeds on simulated fleets with faults, and checks what clients were told.',
  ),
)
  .addOption(
    new Option(
      '--types <format>',
      '1: strings, counters, hashes, sets; 2: sorted sets, lists, floats; by default in turn',
    ).choices(['1', '2']),
  )
  .option('--leaves', 'with writing leaves or readers, which move between the members', false)
  .option('--reports <n>', 'failing histories to print for each property', wholeNumber(0), 1)
  .option('--trace', 'print them with every event of the fleet', false)
  .parse()
  .opts<SearchOptions & { types?: string; leaves: boolean; reports: number; trace: boolean }>()

const family = options.types === undefined ? undefined : (Number(options.types) as Family)
const choice = { family, leaves: options.leaves }
const ledger = new StretchLedger<Progress>(
  options.ledger,
  `${codeHash(ROOT, CODE)} types ${family ?? 'all'}${options.leaves ? ' leaves' : ''}`,
  { runs: 0, simulatedMs: 0 },
  (a, b) => ({ runs: a.runs + b.runs, simulatedMs: a.simulatedMs + b.simulatedMs }),
)
const job = { module: new URL('seeds.js', import.meta.url).href, settings: choice }
const { failures, cpuMs } = await search(job, ledger, options)

const byProperty = new Map<string, number[]>()
for (const { seed, failure } of failures) {
  const seeds = [...(byProperty.get(failure) ?? []), seed]
  byProperty.set(failure, seeds)
  if (seeds.length > options.reports) continue
  const history = shrunk(historyFor(seed, choice), failure)
  console.log(`seed ${seed}: ${reportOf(history, options.trace)}\n`)
}
for (const [property, seeds] of byProperty) {
  console.log(`${property}: ${seeds.length} seeds, such as ${seeds.slice(0, 10).join(', ')}`)
}
const verdict =
  failures.length === 0 ? `all ${options.seeds} seeds passed` : `${failures.length} seeds failed`
console.log(`${verdict}, in ${Math.round(cpuMs / 1_000)} s of CPU time`)
process.exitCode = failures.length === 0 ? 0 : 1
