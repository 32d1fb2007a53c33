/** Two clusters on one local network find their own members by mDNS, and none of the other cluster. */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import { contents } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { Namespaces } from '../../../harness/network.ts'
import { NotPermitted, withFleet } from '../campaign.ts'
import { Operator } from '../operator.ts'
import { CampaignCluster } from '../world.ts'
import { seconds } from '../scenario.ts'
import type { Scenario } from '../scenario.ts'

const LOAD_MS = 40_000

export const sideBySide: Scenario = {
  name: 'side-by-side',
  claim: 'two clusters on one network find their own by mDNS, and neither hears of the other',
  async run({ world: north, operator, plan }) {
    const { count, seed } = plan
    const network = Namespaces.create(north.fleet, count)
    if (typeof network === 'string') throw new NotPermitted(network)
    return withFleet(
      () => 'the second cluster',
      async (fleet) => {
        const south = new CampaignCluster(fleet, seed, 'south')
        const start = performance.now()
        const half = Math.ceil(count / 2)
        const clusters = [
          { world: north, daemons: await create(operator, network, 0, half) },
          { world: south, daemons: await create(new Operator(fleet), network, half, count) },
        ]
        // Mixed, so that each meets foreign daemons before its own members.
        await operator.start(clusters.flatMap(({ daemons }) => daemons))
        for (const { daemons } of clusters) await operator.meshed(daemons)
        const formed = performance.now() - start
        for (const { world, daemons } of clusters) world.write(daemons)
        await north.asked(() => south.asked(() => pause(LOAD_MS)))
        const agreed = await south.settled()
        for (const { world, daemons } of clusters) await checkApart(world, daemons)
        const { yes, no, lies } = south.judge
        return [
          `formed ${seconds(formed)} after the first was started, without an address`,
          `the second: ${south.ledger.acknowledged} writes, yes ${yes}, no ${no}, lies ${lies.length}, ${agreed.toFixed(1)} s after its last write`,
          `${(network.bytesDelivered() / 2 ** 20).toFixed(1)} MiB on the network`,
        ]
      },
    )
  },
}

async function create(
  operator: Operator,
  network: Namespaces,
  from: number,
  to: number,
): Promise<TestDaemon[]> {
  const daemons: TestDaemon[] = []
  for (let i = from; i < to; i++) {
    const settings = { first: i === from, discovery: { mdns: true } }
    daemons.push(await operator.create([], { ...network.options(i), settings }))
  }
  return daemons
}

/** Checked by the cluster's own ledger. Here: nobody even knows a daemon of the other cluster. */
async function checkApart(
  { ledger }: CampaignCluster,
  daemons: readonly TestDaemon[],
): Promise<void> {
  const own = new Set(daemons.map(({ peerId }) => peerId))
  assert.ok(ledger.acknowledged > 0)
  for (const { client, name } of daemons) {
    const known = await client.knownPeers()
    assert.ok(
      known.every(({ peer }) => own.has(peer)),
      `${name} knows a stranger`,
    )
    assert.ok((await contents(client)).size > 0, name)
  }
}
