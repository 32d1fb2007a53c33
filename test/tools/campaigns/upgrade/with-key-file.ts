/** The ways in which three members that share only a key file reach this release. Each returns the number of transactions. */
import { isAtLeast } from '../../../compat/released/releases.ts'
import { converged, linked } from '../../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../../harness/daemons.ts'
import { eventually, TIMEOUT_MS } from '../timeouts.ts'
import { CHECKOUT, programOf, startWith } from './builds.ts'
import type { Plan } from './builds.ts'
import { checkAll, Clients } from './clients.ts'
import { untilDoctorNames, untilLogged } from './refusals.ts'

/** It writes data format 1, and opens no link that this release knows. */
export const FORMAT_1_RELEASE = '0.2.0'

async function form(
  fleet: ProcessCluster,
  plan: Plan,
  release: string,
  isStar: boolean,
): Promise<Clients[]> {
  const program = programOf(plan, release)
  const networkKey = fleet.networkKey().file
  const hub = await fleet.start({ name: 'hub', program, settings: { networkKey } })
  const settings = { networkKey, bootstrap: [hub.address], ...(isStar && { allow: [hub.peerId] }) }
  for (const name of ['b', 'c']) await linked([hub, await fleet.start({ name, program, settings })])
  const hasFormat2 = isAtLeast(release, '0.3.0')
  for (const { name, client } of fleet.daemons) {
    await eventually(`${name} to take every write`, async () => {
      const { completeness, format } = await client.status()
      return completeness.state === 'complete' && (!hasFormat2 || format?.active === 2)
    })
  }
  const clients = fleet.daemons.map((daemon) => new Clients(daemon, hasFormat2))
  await Promise.all(clients.map((one) => one.work(plan.transactions)))
  return clients
}

async function check({ daemons }: ProcessCluster, clients: readonly Clients[]): Promise<number> {
  await converged(daemons, { waitMs: TIMEOUT_MS })
  const [done = 0] = await Promise.all(daemons.map((daemon) => checkAll(daemon, clients)))
  return done
}

/** Takes a fleet through these releases, one daemon at a time, and checks all replicas after each. */
export async function rollMembers(
  fleet: ProcessCluster,
  plan: Plan,
  releases: string[],
  isStar: boolean,
): Promise<number> {
  const clients = await form(fleet, plan, releases[0]!, isStar)
  const [hub, b, c] = fleet.daemons as [TestDaemon, TestDaemon, TestDaemon]
  for (const release of releases.slice(1)) {
    for (const daemon of [b, hub, c]) {
      const starting = startWith(plan, daemon, release)
      const others = clients.filter((one) => one.daemon !== daemon)
      await Promise.all([starting, ...others.map((one) => one.work(1, starting))])
      await Promise.all(clients.map((one) => one.work(plan.transactions)))
      await check(fleet, clients)
    }
  }
  return check(fleet, clients)
}

/** All stop, and two start with this release. The third is refused, writes alone, and joins with its data once it is upgraded. */
export async function restartMembers(fleet: ProcessCluster, plan: Plan): Promise<number> {
  const clients = await form(fleet, plan, FORMAT_1_RELEASE, false)
  const [hub, b, old] = fleet.daemons as [TestDaemon, TestDaemon, TestDaemon]
  await check(fleet, clients)
  await Promise.all(fleet.daemons.map((one) => one.stop()))
  for (const daemon of [hub, b]) await startWith(plan, daemon, CHECKOUT)
  await old.start()
  await untilLogged(hub, old.peerId)
  await untilDoctorNames(hub, old)
  await Promise.all(clients.map((one) => one.work(plan.transactions)))
  await startWith(plan, old, CHECKOUT)
  return check(fleet, clients)
}
