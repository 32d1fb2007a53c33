/** The ways in which a fleet with leaves and named maps reaches this release. Each returns the number of transactions. */
import assert from 'node:assert/strict'
import type { ProcessCluster, TestDaemon } from '../../../harness/daemons.ts'
import { CHECKOUT, PREVIOUS, programOf, REFUSED } from './builds.ts'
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
  await site.work()
  await site.check()

  await bridge.stop()
  await site.move(hub, CHECKOUT)
  for (const old of [member, ...site.leaves]) {
    for (const one of [hub, old]) await untilLogged(one, `${old.name} runs ${REFUSED}`)
    await untilDoctorNames(hub, old)
  }
  assert.match(await boxed.refused(), STEP)
  await untilLogged(hub, 'the ticket stays unused')
  await untilDoctorNames(hub, boxed)
  const { invited } = await hub.client.roster()
  assert.equal(invited.find(({ name }) => name === boxed.name)?.usesLeft, 1)
  await site.work()

  await site.move(bridge, PREVIOUS)
  await site.check()
  await site.work()
  await site.check()

  boxed.program = programOf(plan, CHECKOUT)
  await site.add(boxed, true)
  await site.check()
  for (const daemon of [member, ...site.leaves.filter((one) => one !== boxed), bridge])
    await site.move(daemon, CHECKOUT)
  await site.work()
  return site.check()
}
