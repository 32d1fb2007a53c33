/** Scenarios in which daemons come and go, or are refused. */
import assert from 'node:assert/strict'
import { rotateKeyFile } from '../../../../src/config/key-rotation.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { hearsay } from '../../../harness/hearsay.ts'
import { eventually } from '../timeouts.ts'
import type { PlainCluster } from './cluster.ts'
import { LINKS_LEAST, linksOf } from './links.ts'
import type { Scenario } from './scenario.ts'

const ROTATION_STEPS = 3
/** Attempts of a removed member to connect again. */
const REFUSALS = 3

export const forming: Scenario = {
  claim: 'all find each other from one address',
  plant: 'gossip-half-a-write',
  async run(cluster) {
    await cluster.form()
    await cluster.underLoad()
    await cluster.settle()
  },
}

export const rotation: Scenario = {
  claim: 'the secret of the network key is replaced, and no member refuses another',
  plant: 'only-last-secret',
  async run(cluster) {
    const daemons = await cluster.form()
    const [old] = (await daemons[0]!.client.networkKey()).labels
    for (let step = 1; step <= ROTATION_STEPS; step++) {
      await rotateKeyFile(cluster.keyFile)
      for (const one of daemons) {
        cluster.giveKey(one)
        await one.client.reloadNetworkKey()
        if (one !== daemons[0]) continue
        // Only a new handshake shows that daemons which are a step apart accept each other.
        await cluster.restart(daemons.at(-1)!, 'stop')
        await cluster.meshed()
      }
      // What `hearsay network-key status` waits for before the next step.
      for (const { name, client } of daemons) {
        await eventually(`${name} to see its secrets on all of its peers`, async () => {
          const { labels, peers } = await client.networkKey()
          return peers.length > 0 && peers.every((peer) => peer.labels?.join() === labels.join())
        })
      }
    }
    for (const { name, client } of daemons) {
      const { labels } = await client.networkKey()
      assert.ok(labels.length === 1 && labels[0] !== old, `${name} still has the old secret`)
    }
    await cluster.settle()
  },
}

export const removed: Scenario = {
  claim: 'a member is removed from the allow list in mid-gossip, and hears and tells nothing more',
  plant: 'ignored-allow-list',
  async run(cluster) {
    const { stage, history, random } = cluster
    const daemons = await cluster.form()
    const everyone = daemons.map(({ peerId }) => peerId)
    for (const one of daemons) await one.client.changeAllowList({ add: everyone, force: true })
    const out = random.pick(daemons.slice(1))
    const others = daemons.filter((one) => one !== out)
    const refusals = async (): Promise<number> => {
      const statuses = await Promise.all(others.map(({ client }) => client.status()))
      return statuses.reduce((sum, { transport }) => sum + transport.peersTurnedAway, 0)
    }
    await cluster.underLoad()
    await history.during('removal', { daemon: out.name }, async () => {
      for (const one of others) await one.client.changeAllowList({ remove: [out.peerId] })
      await history.during('isolation', { daemons: [out.name] }, async () => {
        const before = await refusals()
        await stage.untilWrites(2, out.name)
        await eventually('refusals of it', async () => (await refusals()) >= before + REFUSALS)
        await stage.untilNotComplete(out.name)
        for (const { name } of daemons) await stage.read(name)
        assert.equal((await out.client.converged({ timeoutMs: 1_000 })).converged, false)
      })
      for (const one of others) await one.client.changeAllowList({ add: [out.peerId] })
      await cluster.settle()
    })
  },
}

export const rolling: Scenario = {
  claim: 'every daemon is restarted, one after the other, and the others go on',
  plant: 'watch-gap-after-restart',
  async run(cluster) {
    const daemons = await cluster.form()
    const enough = Math.min(daemons.length - 1, LINKS_LEAST)
    for (const one of daemons) {
      await cluster.restart(one, 'stop')
      await cluster.stage.untilReady(one.name)
      await eventually(
        `${one.name} to be linked`,
        async () => (await linksOf(one)).length >= enough,
      )
    }
    await cluster.settle()
  },
}

/** Half of the leaving machines die at once, and what only they had is lost. The others are retired. */
export const replaced: Scenario = {
  claim: 'a third of the daemons is replaced in each round, and nothing that a yes covered is lost',
  plant: 'no-drain-after-false-yes',
  // A lost large value would leave a gap in the writes of its daemon, which `model.ts` cannot express.
  options: { workload: { hasLargeValues: false } },
  async run(cluster, rounds) {
    const { random, options } = cluster
    await cluster.form()
    let gone = 0
    for (let round = 0; round < rounds; round++) {
      await cluster.underLoad()
      const leaving = random.some(cluster.running, Math.floor(options.count / 3))
      const dying = leaving.filter(() => gone++ % 2 === 1)
      await Promise.all(dying.map((one) => cluster.discard(one, 'kill')))
      await Promise.all(leaving.filter(({ running }) => running).map((one) => retire(cluster, one)))
      const fresh: TestDaemon[] = []
      for (const _ of leaving) fresh.push(await cluster.create(random.some(cluster.running, 2)))
      await cluster.join(fresh)
      for (const { name } of fresh) await cluster.stage.untilReady(name)
    }
    await cluster.settle()
  },
}

/** As an operator should do it: it stops only after a yes that covers its last write. */
async function retire(cluster: PlainCluster, one: TestDaemon): Promise<void> {
  const { code, out, err } = await hearsay(one, 'converged', '--timeout', '5m')
  assert.equal(code, 0, `${one.name} cannot be retired: ${out}${err}`)
  await cluster.stage.workload.quiesce(one.name)
  await cluster.stage.workload.write(cluster.client(one))
  await cluster.untilYes(one, 'peers')
  await cluster.discard(one, 'stop')
}
