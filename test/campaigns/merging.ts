/**
 * `npm run campaign -- merging`: both sides of a partition count, add, remove and expire under load, and a daemon is killed twice. Then every
 * value is compared with what clients were told (`scenarios/apart.ts`).
 *
 *     npm run campaign -- merging --seconds 60 --runs 5 --seed 1
 *     npm run campaign -- merging --old DIR       with a daemon of an earlier release, from a checkout of it that is built
 */
import path from 'node:path'
import { PARTITION_SETTINGS } from '../support/partition-cases.ts'
import { Namespaces } from '../support/network.ts'
import { program, wholeNumber } from '../support/program.ts'
import { campaign, NotPermitted, withFleet } from './campaign.ts'
import { writeApart } from './scenarios/apart.ts'

const DAEMONS = 4
/** The old daemon is on the side of the daemon that is not killed. */
const OLD = 1

const { seconds, runs, seed, old } = program(
  'npm run campaign -- merging',
  'Counts, adds, removes and expires on both sides of a partition, and compares every value with what clients were told.',
)
  .option('--seconds <n>', 'how long the fleet is cut', wholeNumber(1), 60)
  .option('--runs <n>', 'how many fleets, one after the other', wholeNumber(1), 1)
  .option('--seed <s>', 'what is drawn for the first', wholeNumber(0), 1)
  .option('--old <dir>', 'one daemon is from this checkout of an earlier release')
  .parse()
  .opts<{ seconds: number; runs: number; seed: number; old?: string }>()

async function run(each: number): Promise<void> {
  await withFleet(
    () => `seed ${each}`,
    async (fleet) => {
      const network = Namespaces.create(fleet, DAEMONS)
      if (typeof network === 'string') {
        throw new NotPermitted(`a partition needs root and "ip": ${network}`)
      }
      const networkKey = fleet.networkKey().file
      const daemons = await fleet.startMany(DAEMONS, { ...PARTITION_SETTINGS, networkKey }, (i) =>
        old === undefined || i !== OLD
          ? network.options(i)
          : { ...network.options(i), program: path.resolve(old, 'bin/hearsayd') },
      )
      const { acknowledged, unanswered, lives, unsure } = await writeApart(
        { network, daemons, left: [0, 1], right: [2, 3] },
        { seed: each, partitionMs: seconds * 1_000, old: old === undefined ? [] : [daemons[OLD]!] },
      )
      console.log(
        `seed ${each}: every value is as clients were told: ${acknowledged} acknowledged changes, ${unanswered} without an answer, ` +
          `${lives} lives of keys; ${unsure} counters could not be checked, because a reset was not answered`,
      )
    },
  )
}

await campaign(async () => {
  for (let each = seed; each < seed + runs; each++) await run(each)
  return true
})
