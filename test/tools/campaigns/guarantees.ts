/**
 * `npm run campaign -- guarantees`: records what clients of a real fleet see under faults, and
 * checks each guarantee of the README against that history. Needs root, `ip` and `tc`.
 */
import { Option } from 'commander'
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { campaign, withFleet } from './campaign.ts'
import { check } from './guarantees/checkers/all.ts'
import { History } from './guarantees/history.ts'
import { PLANTS } from './guarantees/plants.ts'
import { judge } from './guarantees/report.ts'
import { run } from './guarantees/run.ts'
import type { RunOptions } from './guarantees/run.ts'

const { seeds, selfTest, ...options } = program(
  'npm run campaign -- guarantees',
  'Checks each guarantee against what clients see under faults.',
)
  .addOption(seedOption('--seed <s>', 'the first seed'))
  .option('--seeds <n>', 'how many', wholeNumber(1), 1)
  .option('--rounds <n>', 'how often a seed has each kind of fault', wholeNumber(1), 1)
  .option('--power-loss', 'each kill also discards unsynced data; needs strace')
  .addOption(new Option('--plant <bug>', 'in every daemon: must fail').choices(Object.keys(PLANTS)))
  .option('--self-test', 'plants each bug in turn, and passes if its checker finds it')
  .parse()
  .opts<RunOptions & { seeds: number; selfTest?: true }>()

function runSeed(options: RunOptions): ReturnType<typeof judge> {
  const { seed, plant } = options
  const title = `seed ${seed}${plant === undefined ? '' : ` with ${plant}`}`
  const history = new History()
  console.log(title)
  return withFleet(
    () => title,
    (fleet) =>
      judge(
        { title, history, plant, logs: () => fleet.daemons, check: () => check(history) },
        (isDecided) => run(fleet, history, options, isDecided),
      ),
  )
}

await campaign(async () => {
  const failed: (string | number)[] = []
  if (selfTest) {
    for (const plant of Object.keys(PLANTS))
      if (!(await runSeed({ ...options, plant })).isFound) failed.push(plant)
    console.log(failed.length === 0 ? 'every planted bug was found' : `missed: ${failed.join()}`)
  } else {
    for (let seed = options.seed; seed < options.seed + seeds; seed++)
      if (!(await runSeed({ ...options, seed })).isPassed) failed.push(seed)
    console.log(failed.length === 0 ? 'every seed passed' : `failed seeds: ${failed.join()}`)
  }
  return failed.length === 0
})
