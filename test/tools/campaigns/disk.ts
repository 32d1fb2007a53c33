/** `npm run campaign -- disk`: a daemon on a small ext4 volume keeps every write, starts, and gets out of a full disk. */
import { Option } from 'commander'
import { ProcessCluster } from '../../harness/daemons.ts'
import { program, seedOption, wholeNumber, wholeNumbers } from '../../harness/program.ts'
import { Seeded } from '../../harness/seeded.ts'
import { ext4Disk } from '../../harness/small-disk.ts'
import { runTrial, STEPS } from './disk/trial.ts'
import type { Step } from './disk/trial.ts'

const options = program(
  'npm run campaign -- disk',
  'Fills a small ext4 volume in drawn ways, and restarts the daemon after each. Needs root.',
)
  .addOption(seedOption('--seed <s>', 'the first seed'))
  .option('--seeds <n>', 'how many', wholeNumber(1), 5)
  .option('--steps <n>', 'for each seed', wholeNumber(1), 12)
  .option(
    '--mib <sizes>',
    'of the volume; one is drawn',
    wholeNumbers(64),
    [64, 128, 256, 512, 1024],
  )
  .addOption(new Option('--only <steps...>', 'take these steps, and draw none').choices(STEPS))
  .option('--program <file>', 'the hearsayd of another build')
  .parse()
  .opts<{
    seed: number
    seeds: number
    steps: number
    only?: Step[]
    mib: number[]
    program?: string
  }>()

// Commands run in this process, and would take its `exitCode` for their own.
let hasFailed = false
for (let seed = options.seed; seed < options.seed + options.seeds; seed++) {
  const mib = new Seeded(seed, 'volume').pick(options.mib)
  const rootPercent = new Seeded(seed, 'root').pick([0, 40])
  console.log(`seed ${seed}, ${mib} MiB, ${rootPercent}% of them for root`)
  const fleet = new ProcessCluster()
  try {
    const disk = ext4Disk(fleet, mib, { rootPercent })
    if ('reason' in disk) throw new Error(`no ext4 volume can be mounted: ${disk.reason}`)
    await runTrial(fleet, {
      seed,
      steps: options.only ?? options.steps,
      hasRootBlocks: rootPercent > 0,
      volume: disk.dir,
      volumeBytes: mib * 1024 * 1024,
      program: options.program,
      say: (line) => console.log(`  ${line}`),
    })
  } catch (error) {
    console.error(`${await fleet.report()}\nseed ${seed} FAILED:`, error)
    hasFailed = true
  } finally {
    await fleet.close().catch((error: unknown) => {
      console.error(error)
      hasFailed = true
    })
  }
}
if (hasFailed) process.exitCode = 1
