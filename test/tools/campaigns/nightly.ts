/**
 * `npm run campaign -- nightly`: the life of whole fleets of real daemons in several scenarios. All the time, one daemon after the
 * other is asked `hearsay converged`, over the socket and as a command, also with `--fleet`. An external checker (judge.ts)
 * checks every yes against what clients know.
 *
 * Each scenario prints a line with its claim and its measurements. Exit code 0 means that all claims are true and no yes
 * was a lie. Ten daemons take about 25 minutes, with 10 minutes of replacement (`--minutes`). If permitted, everything runs
 * in its own network namespace, and bytes are those of all packets. Without root some scenarios are skipped, and say so.
 */
import { enterNamespace, loopbackBytes } from '../bench/machine.ts'
import { quantile } from '../bench/meter.ts'
import { formatByteSize } from '../../../src/text/quantities.ts'
import { choicesOf, program, seedOption, wholeNumber, wholeNumbers } from '../../harness/program.ts'
import { campaign, NotPermitted, withFleet } from './campaign.ts'
import { partition } from './scenarios/partition.ts'
import { forming } from './scenarios/forming.ts'
import { removed } from './scenarios/removed.ts'
import { replaced } from './scenarios/replaced.ts'
import { rolling } from './scenarios/rolling.ts'
import { rotation } from './scenarios/rotation.ts'
import { sideBySide } from './scenarios/side-by-side.ts'
import { Operator } from './operator.ts'
import { seconds } from './scenario.ts'
import type { Plan, Scenario } from './scenario.ts'
import { CampaignCluster } from './world.ts'

const SCENARIOS: readonly Scenario[] = [
  forming,
  rotation,
  removed,
  rolling,
  sideBySide,
  partition,
  replaced,
]
const NAMES = SCENARIOS.map(({ name }) => name)

interface Options {
  daemons: number[]
  minutes: number
  seed: number
  only: string[]
}

const { daemons, minutes, seed, only } = program(
  'npm run campaign -- nightly',
  'The life of fleets of real daemons, and a checker of every yes of converged.',
)
  .option('--daemons <list>', 'sizes of fleets', wholeNumbers(4), [10])
  .option('--minutes <m>', 'of replacement', wholeNumber(1), 10)
  .addOption(seedOption('--seed <s>', 'what is drawn'))
  .option('--only <names>', 'of the scenarios', choicesOf(NAMES), NAMES)
  .parse()
  .opts<Options>()

const totals = { yes: 0, no: 0, lies: 0, reads: 0, failed: 0 }

async function play(scenario: Scenario, plan: Plan): Promise<void> {
  const title = `${scenario.name}, ${plan.count} daemons: ${scenario.claim}`
  try {
    const facts = await withFleet(
      () => title,
      async (fleet) => {
        const world = new CampaignCluster(fleet, plan.seed, scenario.name)
        try {
          return await measure(scenario, world, plan)
        } finally {
          const { yes, no, reads, lies } = world.judge
          totals.yes += yes
          totals.no += no
          totals.reads += reads
          totals.lies += lies.length
          for (const lie of lies) console.log(`LIE: ${lie}`)
        }
      },
    )
    console.log(`held: ${title}: ${facts.join('; ')}`)
  } catch (error) {
    if (error instanceof NotPermitted) {
      console.log(`left out: ${title}: ${error.message}`)
      return
    }
    totals.failed++
    console.log(`FAILED: ${title}: ${error instanceof Error ? error.stack : String(error)}`)
  }
}

async function measure(scenario: Scenario, world: CampaignCluster, plan: Plan): Promise<string[]> {
  const start = performance.now()
  const bytesBefore = loopbackBytes()
  const measured = await scenario.run({ world, operator: new Operator(world.fleet), plan })
  const agreed = await world.settled()
  const { judge, ledger } = world
  const wire = loopbackBytes() - bytesBefore
  return [
    ...measured,
    `yes of the whole fleet ${agreed.toFixed(1)} s after the last write`,
    `${ledger.acknowledged} writes`,
    `converged: yes ${judge.yes} (median ${quantile(judge.yesMs, 0.5).toFixed(0)} ms), no ${judge.no}, not answered ${judge.unanswered}, lies ${judge.lies.length} in ${judge.reads} reads${judge.unread === 0 ? '' : ` (${judge.unread} more were not answered)`}`,
    ...(wire > 0 ? [`${formatByteSize(wire)} on the wire`] : []),
    seconds(performance.now() - start),
  ]
}

enterNamespace()
await campaign(async () => {
  console.log(`seed ${seed}, ${daemons.join(' and ')} daemons, ${minutes} minutes of replacement`)
  const start = performance.now()
  for (const count of daemons) {
    for (const scenario of SCENARIOS) {
      if (only.includes(scenario.name)) await play(scenario, { count, minutes, seed })
    }
  }
  const { yes, no, lies, reads, failed } = totals
  console.log(
    `${failed === 0 ? 'all held' : `${failed} FAILED`}: converged said yes ${yes} times and no ${no} times, and lied ${lies} times, by ${reads} reads of whole maps; ${seconds(performance.now() - start)}`,
  )
  return failed === 0 && lies === 0
})
