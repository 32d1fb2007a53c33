/**
 * The upgrade of two members and two leaves, which read `default`, and write a shared map and one
 * of their own. One leaf goes first and one last, so each release serves a leaf of the other. Then
 * an old reader joins. All replicas are checked after every step.
 */
import assert from 'node:assert/strict'
import { bytes, digestText } from '../../../harness/daemons.ts'
import type { ProcessCluster, Settings, TestDaemon } from '../../../harness/daemons.ts'
import { alarmsInLog } from '../guarantees/alarms.ts'
import { eventually } from '../timeouts.ts'
import { built, upgrade } from './builds.ts'
import type { Plan } from './builds.ts'
import { checkAll, Clients } from './clients.ts'

const SHARED = 'orders'
const MAPS = ['default', SHARED]

async function untilSettled(daemons: readonly TestDaemon[], map: string): Promise<void> {
  let states: string[] = []
  const isSettled = async (): Promise<boolean> => {
    const statuses = await Promise.all(daemons.map(({ client }) => client.map(map).status()))
    states = statuses.map(
      (one) => `${one.order?.state} ${one.completeness.state} ${digestText(one)}`,
    )
    return new Set(states).size === 1 && states[0]!.startsWith('kept complete ')
  }
  await eventually(`the replicas of ${map} to converge`, isSettled, () => states.join('\n'))
}

export async function upgradeWithLeaves(fleet: ProcessCluster, plan: Plan): Promise<number> {
  const extraSockets = [{ path: `${SHARED}.sock`, protocol: 'redis', access: 'full', map: SHARED }]
  const start = (name: string, settings: Settings): Promise<TestDaemon> =>
    fleet.start({ name, program: built(plan), settings: { ...settings, extraSockets } })
  const a = await start('a', { networkKey: fleet.networkKey().file })
  const join = async (name: string, as: { leaf?: true; ownMap?: true } = {}): Promise<TestDaemon> =>
    start(name, { join: (await a.client.invite({ name, ...as })).ticket })
  await a.client.initRoster()
  await a.client.createMap({ name: SHARED })
  await a.client.grant({ pattern: 'leaf-*', map: 'default', access: 'read' })
  await a.client.grant({ pattern: 'leaf-*', map: SHARED, access: 'write' })
  const first = await join('leaf-1', { leaf: true, ownMap: true })
  const last = await join('leaf-2', { leaf: true, ownMap: true })
  const b = await join('b')
  for (const map of MAPS) await untilSettled(fleet.daemons, map)

  const clients = [
    ...[a, b].map((daemon) => new Clients(daemon, true)),
    ...[a, b, first, last].map((daemon) => new Clients(daemon, true, SHARED)),
  ]
  let steps = 0
  const workAndCheck = async (): Promise<void> => {
    await Promise.all(clients.map((one) => one.work(plan.transactions)))
    for (const map of MAPS) {
      await untilSettled(fleet.daemons, map)
      const writers = clients.filter((one) => one.map === map)
      for (const daemon of fleet.daemons) await checkAll(daemon, writers)
    }
    steps++
    for (const leaf of [first, last]) {
      await leaf.client.map('own').batch([{ op: 'incr', key: bytes('steps') }])
      await untilSettled([a, b, leaf], leaf.name)
      const answer = await b.client.map(leaf.name).get(bytes('steps'))
      assert.equal(answer.found && Buffer.from(answer.value).toString(), `${steps}`)
    }
  }
  const upgradeUnderLoad = async (daemon: TestDaemon): Promise<void> => {
    const upgrading = upgrade(daemon)
    const others = clients.filter((one) => one.daemon !== daemon)
    await Promise.all([upgrading, ...others.map((one) => one.work(1, upgrading))])
    for (const map of await daemon.client.mapNames())
      await eventually(`${daemon.name} to open ${map}`, () => daemon.client.map(map).ready())
    await workAndCheck()
  }
  await workAndCheck()
  for (const daemon of [first, a, b, last]) await upgradeUnderLoad(daemon)

  for (const map of MAPS) await a.client.grant({ pattern: 'late', map, access: 'read' })
  const late = await join('late', { leaf: true })
  await workAndCheck()
  await upgradeUnderLoad(late)
  assert.deepEqual(
    fleet.daemons.flatMap(({ log }) => alarmsInLog(log)),
    [],
  )
  return clients.reduce((sum, one) => sum + one.done, 0)
}
