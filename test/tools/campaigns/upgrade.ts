/** `npm run campaign -- upgrade`: takes fleets of released daemons to this checkout, in each way that the manual names. */
import type { ProcessCluster } from '../../harness/daemons.ts'
import { program } from '../../harness/program.ts'
import { campaign, withFleet } from './campaign.ts'
import { BUILDS_OPTION, CHECKOUT, PREVIOUS, REFUSED } from './upgrade/builds.ts'
import type { Plan } from './upgrade/builds.ts'
import { rollWithValuesOnDisk } from './upgrade/values-on-disk.ts'
import { FORMAT_1_RELEASE, restartMembers, rollMembers } from './upgrade/with-key-file.ts'
import { bridgeSite, restartSite, rollSite, strandLeaf } from './upgrade/with-roster.ts'

const AND_BACK = [PREVIOUS, CHECKOUT, PREVIOUS]

/** `run` returns the number of acknowledged transactions. */
const FLEETS: {
  title: string
  isQuick?: true
  run(fleet: ProcessCluster, plan: Plan): Promise<number>
}[] = [
  {
    title: `from ${PREVIOUS} and back, with leaves`,
    isQuick: true,
    run: (fleet, plan) => rollSite(fleet, plan, AND_BACK),
  },
  {
    title: `from ${REFUSED} by way of ${PREVIOUS}`,
    isQuick: true,
    run: (fleet, plan) => rollSite(fleet, plan, [REFUSED, PREVIOUS, CHECKOUT]),
  },
  { title: `from ${REFUSED}, all at once`, isQuick: true, run: restartSite },
  {
    title: `from ${REFUSED}, refused, then through a hub of ${PREVIOUS}`,
    isQuick: true,
    run: bridgeSite,
  },
  ...(['hub', 'leaf'] as const).map((upgraded) => ({
    title: `from ${REFUSED}, a stranded leaf after the upgrade of the ${upgraded}`,
    isQuick: true as const,
    run: (fleet: ProcessCluster, plan: Plan) => strandLeaf(fleet, plan, upgraded),
  })),
  {
    title: `from ${PREVIOUS} and back, a star`,
    run: (fleet, plan) => rollMembers(fleet, plan, AND_BACK, true),
  },
  { title: `from ${PREVIOUS} and back, with values on disk`, run: rollWithValuesOnDisk },
  {
    title: `from ${FORMAT_1_RELEASE} by way of ${PREVIOUS}`,
    run: (fleet, plan) => rollMembers(fleet, plan, [FORMAT_1_RELEASE, PREVIOUS, CHECKOUT], false),
  },
  { title: `from ${FORMAT_1_RELEASE}, all at once but one, which is refused`, run: restartMembers },
]

const { builds, only, quick } = program(
  'npm run campaign -- upgrade',
  'Upgrades fleets of released daemons under load.',
)
  .addOption(BUILDS_OPTION)
  .option('--only <text>', 'only the fleets whose title has this text', '')
  .option('--quick', 'only the fleets with leaves, in short steps')
  .parse()
  .opts<{ builds: string; only: string; quick?: true }>()

await campaign(async () => {
  const chosen = FLEETS.filter(({ title, isQuick }) => title.includes(only) && (isQuick || !quick))
  if (chosen.length === 0) throw new Error(`no title has "${only}"`)
  const plan = { builds, transactions: quick ? 20 : 100 }
  for (const one of chosen) {
    const done = await withFleet(
      () => one.title,
      (fleet) => one.run(fleet, plan),
    )
    console.log(`${one.title}: every daemon has all ${done} acknowledged transactions`)
  }
  return true
})
