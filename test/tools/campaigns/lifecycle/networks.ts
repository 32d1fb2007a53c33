/** Scenarios in network namespaces. They need root. */
import assert from 'node:assert/strict'
import { joinSites } from '../../../harness/bad-link.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { Namespaces } from '../../../harness/network.ts'
import { permitted } from '../campaign.ts'
import { prepareRaces } from '../guarantees/races.ts'
import { eventually } from '../timeouts.ts'
import { PlainCluster } from './cluster.ts'
import { linksOf } from './links.ts'
import type { Scenario } from './scenario.ts'

const LINE = { delayMs: 200, loss: 0.1 }

const isAmong = (daemons: readonly TestDaemon[], peer: string): boolean =>
  daemons.some(({ peerId }) => peerId === peer)

export const sideBySide: Scenario = {
  claim: 'two clusters on one network find their own by mDNS, and neither hears of the other',
  plant: 'built-in-key',
  async run(north) {
    const { fleet, options } = north
    const clusters = [north, new PlainCluster(fleet, { ...options, prefix: 'south' })]
    const network = permitted(Namespaces.create(fleet, options.count))
    // In turn, so that each meets strangers before its own members.
    for (let i = 0; i < options.count; i++) {
      const cluster = clusters[i % 2]!
      const settings = { first: i < 2, discovery: { mdns: true } }
      await cluster.join([await cluster.create([], { ...network.options(i), settings })])
    }
    for (const cluster of clusters) await cluster.meshed()
    await north.underLoad()
    for (const cluster of clusters) {
      await cluster.settle()
      for (const { client, name } of cluster.running) {
        for (const { peer } of await client.knownPeers())
          assert.ok(isAmong(cluster.running, peer), `${name} knows a stranger`)
      }
    }
    clusters[1]!.assertPassed()
  },
}

export const cut: Scenario = {
  claim: 'half of the fleet is cut off and healed, over a line of 200 ms and 10 % loss',
  plant: 'always-converged',
  // With that loss, TCP carries only some kilobytes a second.
  options: { profile: 'wan', workload: { slowdown: { write: 6 } } },
  async run(cluster) {
    const { fleet, history, random, options } = cluster
    const network = permitted(Namespaces.create(fleet, options.count, 2))
    const ends = network.sites as [string, string]
    const line = permitted(await joinSites(fleet, ends, LINE, options.seed))
    const daemons = await cluster.form((i) => network.options(i))
    const sites = [0, 1].map((site) =>
      daemons.filter((_, i) => network.siteOf(i, options.count) === site),
    )
    await cluster.underLoad()
    const [here, there] = sites.map(([first]) => cluster.client(first!))
    const race = await prepareRaces(history, here!, there!)
    await line.partition()
    const side = { daemons: sites[0]!.map(({ name }) => name), hasPeers: true }
    await history.during('isolation', side, async () => {
      await race()
      for (const site of sites) {
        await eventually('a site to notice the cut', async () => {
          const links = await Promise.all(site.map(linksOf))
          return links.flat().every((peer) => isAmong(site, peer))
        })
        await cluster.untilYes(random.pick(site), 'fleet')
      }
      await cluster.underLoad()
    })
    await line.set(LINE)
    await cluster.meshed()
    await cluster.underLoad()
    await cluster.settle()
  },
}
