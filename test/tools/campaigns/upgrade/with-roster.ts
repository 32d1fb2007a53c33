/** The ways in which a fleet with leaves and named maps reaches this release. Each returns the number of transactions. */
import assert from 'node:assert/strict'
import { bytes } from '../../../harness/daemons.ts'
import type { ProcessCluster, Settings, TestDaemon } from '../../../harness/daemons.ts'
import { eventually } from '../timeouts.ts'
import { CHECKOUT, PREVIOUS, programOf, REFUSED, startWith } from './builds.ts'
import type { Plan } from './builds.ts'
import { STEP, untilDoctorNames, untilLogged } from './refusals.ts'
import { Site } from './site.ts'

/**
 * Takes a fleet through these releases, one daemon at a time, and checks all replicas after each. One leaf goes first and one
 * last, so each release serves a leaf of the other. In each mixed fleet a device of the release before joins.
 */
export async function rollSite(
  fleet: ProcessCluster,
  plan: Plan,
  releases: string[],
): Promise<number> {
  const site = await new Site(fleet, plan).form(releases[0]!)
  await site.work()
  for (const [at, release] of releases.slice(1).entries()) {
    const [first, ...others] = site.leaves as [TestDaemon, ...TestDaemon[]]
    const step = async (daemon: TestDaemon): Promise<void> => {
      await site.move(daemon, release)
      await site.work()
      await site.check()
    }
    for (const daemon of [first, ...site.hubs]) await step(daemon)
    if (release === CHECKOUT) {
      const late = await site.invite('leaf-late', releases[at]!, true)
      await site.add(late, true)
      await site.check()
      others.push(late)
    }
    for (const daemon of others) await step(daemon)
  }
  return site.check()
}

/** All stop, the leaves with a backlog, and this release starts on their data. */
export async function restartSite(fleet: ProcessCluster, plan: Plan): Promise<number> {
  const site = await new Site(fleet, plan).form(REFUSED)
  await site.work()
  await site.check()
  await Promise.all(site.hubs.map((one) => one.stop()))
  await site.work()
  await Promise.all(site.leaves.map((one) => one.stop()))
  for (const daemon of [...site.hubs, ...site.leaves]) await site.move(daemon, CHECKOUT)
  await site.check()
  await site.work()
  return site.check()
}

/**
 * One hub reaches this release, while a member, the leaves and a boxed device stay too old. It refuses them all. They deliver
 * through the other hub, which stays on the previous release, until they are upgraded.
 */
export async function bridgeSite(fleet: ProcessCluster, plan: Plan): Promise<number> {
  const site = await new Site(fleet, plan).form(REFUSED)
  const member = await site.invite('c', REFUSED, false)
  await site.add(member, false)
  const boxed = await site.invite('leaf-boxed', REFUSED, true)
  const [hub, bridge] = site.hubs as [TestDaemon, TestDaemon]
  await site.check()
  const untilRefused = async (old: TestDaemon): Promise<void> => {
    for (const one of [hub, old]) await untilLogged(one, `${old.name} runs ${REFUSED}`)
    await untilDoctorNames(hub, old)
  }

  await bridge.stop()
  await site.move(hub, CHECKOUT)
  await untilRefused(member)
  await site.work()
  // The leaves would stay with it, and never try the hub.
  await member.stop()
  for (const leaf of site.leaves) await untilRefused(leaf)
  assert.match(await boxed.refused(), STEP)
  await untilLogged(hub, 'the ticket stays unused')
  await untilDoctorNames(hub, boxed)
  const { invited } = await hub.client.roster()
  assert.equal(invited.find(({ name }) => name === boxed.name)?.usesLeft, 1)
  await site.work()

  await site.move(bridge, PREVIOUS)
  for (const { name, client } of site.leaves) {
    await eventually(
      `${name} to reach the hub of ${PREVIOUS}`,
      async () => (await client.status()).leaf?.member?.peer === bridge.peerId,
    )
  }
  await site.move(member, REFUSED)
  await site.check()

  boxed.program = programOf(plan, CHECKOUT)
  await site.add(boxed, true)
  await site.check()
  for (const daemon of [member, ...site.leaves.filter((one) => one !== boxed), bridge])
    await site.move(daemon, CHECKOUT)
  await site.work()
  return site.check()
}

/** A leaf and its only hub are too far apart once one of them is upgraded. The leaf must move to a hub that it can use. */
export async function strandLeaf(
  fleet: ProcessCluster,
  plan: Plan,
  upgraded: 'hub' | 'leaf',
): Promise<number> {
  const start = (name: string, release: string, settings: Settings): Promise<TestDaemon> =>
    fleet.start({ name, program: programOf(plan, release), settings })
  const hub = await start('hub', REFUSED, { networkKey: fleet.networkKey().file })
  await hub.client.initRoster()
  const { ticket } = await hub.client.invite({ name: 'leaf', leaf: true, ownMap: true })
  const leaf = await start('leaf', REFUSED, { join: ticket })
  const key = bytes('key')
  await eventually('the map of the leaf', () => leaf.client.map('own').put(bytes('first'), key))
  const newer = { hub, leaf }[upgraded]
  await startWith(plan, newer, CHECKOUT)
  await untilLogged(newer, `runs ${REFUSED}`)
  await leaf.client.map('own').put(key, key)
  await start('bridge', PREVIOUS, { join: (await hub.client.invite({ name: 'bridge' })).ticket })
  await eventually(
    'the write of the leaf',
    async () => (await hub.client.map('leaf').get(key)).found,
  )
  return 1
}
