/** `npm run campaign -- lifecycle`: the life of fleets with the settings of users, judged by the checkers of `guarantees`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { choicesOf, program, seedOption, wholeNumber } from '../../harness/program.ts'
import { campaign, NotPermitted, withFleet } from './campaign.ts'
import { judge } from './guarantees/report.ts'
import { PlainCluster } from './lifecycle/cluster.ts'
import { forming, removed, replaced, rolling, rotation } from './lifecycle/membership.ts'
import { cut, sideBySide } from './lifecycle/networks.ts'
import { deployment, statefulSet } from './lifecycle/pods.ts'
import type { Scenario } from './lifecycle/scenario.ts'

const SCENARIOS: Record<string, Scenario> = {
  forming,
  rotation,
  removed,
  rolling,
  replaced,
  'side-by-side': sideBySide,
  cut,
  deployment,
  'stateful-set': statefulSet,
}
const NAMES = Object.keys(SCENARIOS)
const CHECK_EVERY_MS = 1_000
/** A check reads the whole history and blocks the scenario, so the pause after it grows with its length. */
const PAUSE_FACTOR = 9

const { daemons, rounds, seed, only, selfTest } = program(
  'npm run campaign -- lifecycle',
  'The life of fleets of real daemons. Some scenarios need root.',
)
  .option('--daemons <n>', 'at a time', wholeNumber(4), 10)
  .option('--rounds <n>', 'of replacement', wholeNumber(1), 10)
  .addOption(seedOption('--seed <s>', 'what is drawn'))
  .option('--only <names>', 'of the scenarios', choicesOf(NAMES), NAMES)
  .option('--self-test', 'plants a bug for each scenario, and passes if its checker finds it')
  .parse()
  .opts<{ daemons: number; rounds: number; seed: number; only: string[]; selfTest?: true }>()

function play(name: string): Promise<boolean> {
  const scenario = SCENARIOS[name]!
  const plant = selfTest && scenario.plant
  const title = `${name}, seed ${seed}${plant === undefined ? '' : ` with ${plant}`}`
  console.log(`${title}: ${scenario.claim}`)
  return withFleet(
    () => title,
    async (fleet) => {
      const cluster = new PlainCluster(fleet, { seed, count: daemons, plant, ...scenario.options })
      const subject = { title, plant, history: cluster.history, logs: () => fleet.daemons }
      const { isPassed, isFound } = await judge(
        { ...subject, check: () => cluster.check() },
        async (isDecided) => {
          const played = scenario.run(cluster, rounds)
          let pauseMs = CHECK_EVERY_MS
          const hasEnded = () =>
            Promise.race([played.then(() => true), sleep(pauseMs, false, { ref: false })])
          try {
            // With a planted bug the scenario may wait for something that never comes.
            while (!(await hasEnded())) {
              const began = performance.now()
              if (selfTest && isDecided()) return
              pauseMs = Math.max(CHECK_EVERY_MS, PAUSE_FACTOR * (performance.now() - began))
            }
          } finally {
            await cluster.end()
          }
        },
      )
      return selfTest ? isFound : isPassed
    },
  )
}

await campaign(async () => {
  const failed: string[] = []
  for (const name of only) {
    try {
      if (!(await play(name))) failed.push(name)
    } catch (error) {
      if (error instanceof NotPermitted) console.log(`${name} is left out: ${error.message}`)
      else throw error
    }
  }
  const [good, bad] = selfTest ? ['each planted bug was found', 'missed'] : ['all passed', 'failed']
  console.log(failed.length === 0 ? good : `${bad}: ${failed.join()}`)
  return failed.length === 0
})
