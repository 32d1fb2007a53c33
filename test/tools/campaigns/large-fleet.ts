/**
 * `npm run campaign -- large-fleet`: more members than a full mesh holds, judged by the checkers of `guarantees`. Needs
 * root and `ip`.
 */
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { campaign, withFleet } from './campaign.ts'
import { History } from './guarantees/history.ts'
import { judge } from './guarantees/report.ts'
import { LargeCluster } from './large-fleet/cluster.ts'
import { checkLargeFleet, run } from './large-fleet/run.ts'

const HURRIED_MEMBERS_MAX = 25

const { seed, members, links } = program(
  'npm run campaign -- large-fleet',
  'Many members start at once, renew leases, restart in turn, crash and are partitioned.',
)
  .addOption(seedOption('--seed <s>', 'of the clients'))
  .option('--members <n>', 'how many', wholeNumber(10), 100)
  .option('--links <n>', 'that each wants', wholeNumber(4), 8)
  .parse()
  .opts<{ seed: number; members: number; links: number }>()

const title = `${members} members with ${links} links each, seed ${seed}`

await campaign(() =>
  withFleet(
    () => title,
    async (fleet) => {
      console.log(title)
      const history = new History()
      const isHurried = members <= HURRIED_MEMBERS_MAX
      const cluster = new LargeCluster(fleet, history, { members, links, isHurried })
      const logs = () => cluster.hosts.map(({ log }, index) => ({ name: `host${index}`, log }))
      const subject = { title, history, logs, check: () => checkLargeFleet(history) }
      return (await judge(subject, () => run(cluster, history, seed))).isPassed
    },
  ),
)
