/**
 * `npm run campaign -- dissemination`: how long a write takes to reach every member, and how many Pub/Sub messages are lost,
 * where members must relay. It compares fleets of this build, of the latest release, and of both. Needs root, `ip` and python3.
 *
 * The members are on two sites, 20 ms of round trip apart. In a second phase that line loses 1 % of its packets, and a tenth of
 * the members is killed. It fails if a write does not arrive, or if a message is lost without such a fault.
 */
import { tmpdir } from 'node:os'
import path from 'node:path'
import { VERSIONS } from '../../compat/released/releases.ts'
import { choicesOf, program, seedOption, wholeNumber } from '../../harness/program.ts'
import { quantile } from '../bench/meter.ts'
import { campaign, withFleet } from './campaign.ts'
import { broadcast } from './dissemination/broadcast.ts'
import type { Delivery } from './dissemination/broadcast.ts'
import { TwoSites } from './dissemination/two-sites.ts'
import { untilPruned } from './pruning.ts'
import { built } from './upgrade/builds.ts'

const SHAPES = ['mesh', 'hubs']
const FLEETS = ['released', 'mixed', 'new']

const { seed, members, links, count, shapes, fleets, builds } = program(
  'npm run campaign -- dissemination',
  'Measures the delivery of writes and Pub/Sub messages, beside the latest release and mixed with it.',
)
  .addOption(seedOption('--seed <s>', 'of the packet loss'))
  .option('--members <n>', 'how many', wholeNumber(10), 32)
  .option('--links <n>', 'that each wants', wholeNumber(4), 24)
  .option('--count <n>', 'of writes, and of messages, in each phase', wholeNumber(1), 200)
  .option('--shapes <list>', 'a mesh, or spokes behind two hubs', choicesOf(SHAPES), SHAPES)
  .option('--fleets <list>', 'which builds the members run', choicesOf(FLEETS), FLEETS)
  .option(
    '--builds <dir>',
    'where the release is built, and kept',
    path.join(tmpdir(), 'hearsay-releases'),
  )
  .parse()
  .opts<
    Record<'seed' | 'members' | 'links' | 'count', number> &
      Record<'shapes' | 'fleets', string[]> & { builds: string }
  >()

function describe({ everywhereMs, lostMessages, sentMessages }: Delivery): string {
  const [p50, p99] = [0.5, 0.99].map((fraction) => Math.round(quantile(everywhereMs, fraction)))
  return `a write everywhere: p50 ${p50} ms, p99 ${p99} ms; ${lostMessages.length} of ${sentMessages} deliveries of Pub/Sub lost`
}

await campaign(async () => {
  const released = path.join(built({ builds, old: VERSIONS.at(-1)! }), '../..')
  let isPassed = true
  for (const shape of shapes) {
    for (const build of fleets) {
      const title = `${members} members, ${shape}, ${build}, seed ${seed}`
      const isReleased = (index: number): boolean =>
        build === 'released' || (build === 'mixed' && index % 4 >= 2)
      await withFleet(
        () => title,
        async (fleet) => {
          const sites = await TwoSites.form(fleet, {
            seed,
            members,
            links,
            hasHubs: shape === 'hubs',
            rootOf: (index) => (isReleased(index) ? released : undefined),
          })
          // Up to 0.6.0 a daemon does not drain a link that is pruned, and messages are lost.
          if (shape === 'mesh' && build !== 'new') await untilPruned(sites.members, links)
          const calm = await broadcast(sites.members, 'calm', count)
          console.log(`${title}\n  no fault: ${describe(calm)}`)
          for (const lost of calm.lostMessages) console.log(`  lost: ${lost}`)
          isPassed &&= calm.lostMessages.length === 0
          await sites.losePackets()
          const faulty = await broadcast(sites.survivors, 'faulty', count, () => sites.killTenth())
          console.log(`  1 % loss, a tenth killed: ${describe(faulty)}`)
          await sites.untilReachEachOther(sites.survivors)
        },
      )
    }
  }
  return isPassed
})
