/** `npm run campaign -- upgrade`: upgrades fleets of each release one daemon at a time, under load. */
import { Option } from 'commander'
import { isAtLeast, VERSIONS } from '../../compat/released/releases.ts'
import type { ProcessCluster } from '../../harness/daemons.ts'
import { program } from '../../harness/program.ts'
import { campaign, withFleet } from './campaign.ts'
import { BUILDS_OPTION } from './upgrade/builds.ts'
import type { Plan } from './upgrade/builds.ts'
import { upgradeWithLeaves } from './upgrade/leaves.ts'
import { upgradeMembers } from './upgrade/members.ts'
import { downgradeWithValuesOnDisk } from './upgrade/values-on-disk.ts'

/** The fleets of 0.2.0 have a daemon of 0.1.0, too. */
const FLEETS = VERSIONS.slice(1)

/** `run` returns the number of acknowledged transactions. */
const SHAPES: {
  name: string
  since: string
  run(fleet: ProcessCluster, plan: Plan): Promise<number>
}[] = [
  { name: 'a fleet with leaves and named maps', since: '0.4.0', run: upgradeWithLeaves },
  { name: 'a mesh', since: '0.2.0', run: (fleet, plan) => upgradeMembers(fleet, plan, false) },
  { name: 'a star', since: '0.2.0', run: (fleet, plan) => upgradeMembers(fleet, plan, true) },
  { name: 'more data than memory', since: '0.6.0', run: downgradeWithValuesOnDisk },
]

const { builds, from, quick } = program(
  'npm run campaign -- upgrade',
  'Upgrades a fleet of released daemons under load.',
)
  .addOption(BUILDS_OPTION)
  .addOption(new Option('--from <release>', 'only the fleets of this release').choices(FLEETS))
  .option('--quick', 'only one fleet of the latest release, with leaves, in short steps')
  .parse()
  .opts<{ builds: string; from?: string; quick?: true }>()

await campaign(async () => {
  const only = from ?? (quick && FLEETS.at(-1))
  for (const old of FLEETS.filter((one) => one === (only ?? one))) {
    const shapes = SHAPES.filter(({ since }) => isAtLeast(old, since))
    for (const shape of quick ? shapes.slice(0, 1) : shapes) {
      const title = `from ${old}, ${shape.name}`
      const plan = { builds, old, transactions: quick ? 20 : 100 }
      const done = await withFleet(
        () => title,
        (fleet) => shape.run(fleet, plan),
      )
      console.log(`${title}: every daemon has all ${done} acknowledged transactions, and every TTL`)
    }
  }
  return true
})
