/**
 * Two sites with a bad line between them, which is partitioned and healed. Half of the fleet is at each site. Every packet between
 * them is delayed by 200 ms in each direction, and one of ten is lost. The settings are those of `config/wan.yaml`.
 */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import { contents } from '../../../harness/daemons.ts'
import { joinSites } from '../../../harness/bad-link.ts'
import { Namespaces } from '../../../harness/network.ts'
import { linksOf } from '../links.ts'
import type { CampaignCluster } from '../world.ts'
import { eventually } from '../timeouts.ts'
import { NotPermitted } from '../campaign.ts'
import { seconds } from '../scenario.ts'
import type { Scenario } from '../scenario.ts'

const LINE = { delayMs: 200, loss: 0.1 }
const LOAD_MS = 30_000
const PARTITION_MS = 60_000
/** All traffic between the sites uses the line, and much of it is lost. */
const FEWER_WRITES = 2

export const partition: Scenario = {
  name: 'cut',
  claim: 'half of the fleet is cut off and healed, over a line of 200 ms and 10 % loss',
  async run({ world, operator, plan }) {
    const { count, seed } = plan
    const network = Namespaces.create(world.fleet, count, 2)
    if (typeof network === 'string') throw new NotPermitted(network)
    const [near, far] = network.sites as [string, string]
    const line = await joinSites(world.fleet, [near, far], LINE, seed)
    if (typeof line === 'string') throw new NotPermitted(line)

    operator.profile = 'wan'
    const start = performance.now()
    const daemons = await operator.form(count, (i) => network.options(i))
    const formed = performance.now() - start
    const isHere = (i: number): boolean => network.siteOf(i, count) === 0
    const sites = [daemons.filter((_, i) => isHere(i)), daemons.filter((_, i) => !isHere(i))]
    const [here, there] = sites as [typeof daemons, typeof daemons]
    world.write(daemons, FEWER_WRITES)
    let noticed = 0
    let healed = 0
    await world.asked(async () => {
      await pause(LOAD_MS)
      await line.partition()
      const cutAt = performance.now()
      await world.ledger.putOwn(here[0]!.client, 'of the first site')
      await world.ledger.putOwn(there[0]!.client, 'of the second site')
      for (const site of sites) await apart(world, site)
      noticed = performance.now() - cutAt
      // Each side must be able to say yes about itself.
      for (const site of sites) {
        await eventually('a yes of one side', () =>
          world.judge.ask(world.random.pick(site), 'fleet'),
        )
      }
      await pause(Math.max(PARTITION_MS - (performance.now() - cutAt), 0))
      for (const one of here) assert.ok(!(await has(one, 'of the second site')), 'the cut leaks')
      for (const one of there) assert.ok(!(await has(one, 'of the first site')), 'the cut leaks')
      await line.set(LINE)
      const healedAt = performance.now()
      await eventually(
        'the sites to have met',
        async () =>
          (await has(here.at(-1)!, 'of the second site')) &&
          has(there.at(-1)!, 'of the first site'),
      )
      healed = performance.now() - healedAt
      await pause(LOAD_MS)
    })
    return [
      `the line: ${line.kind}, ${await line.counts()}`,
      `formed in ${seconds(formed)}`,
      `${seconds(noticed)} until nobody was linked across the cut`,
      `${seconds(healed)} from healing until each side had what the other wrote`,
      `${(network.bytesDelivered() / 2 ** 20).toFixed(1)} MiB on the network`,
    ]
  },
}

/** Waits until no daemon of a site is linked with the other site. */
async function apart(world: CampaignCluster, site: CampaignCluster['running']): Promise<void> {
  const own = new Set(site.map(({ peerId }) => peerId))
  for (const one of site) {
    await eventually(`${one.name} to notice the cut`, async () =>
      (await linksOf(one)).every((peer) => own.has(peer)),
    )
  }
}

async function has(one: CampaignCluster['running'][number], key: string): Promise<boolean> {
  return (await contents(one.client)).has(key)
}
