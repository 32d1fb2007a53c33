/**
 * A fleet with a roster: two hubs, and two leaves that read `default`, and write a shared map and one of their own. Redis
 * clients write on all of them.
 */
import assert from 'node:assert/strict'
import { bytes, digestText } from '../../../harness/daemons.ts'
import type { ProcessCluster, Settings, TestDaemon } from '../../../harness/daemons.ts'
import { alarmsInLog } from '../guarantees/alarms.ts'
import { eventually } from '../timeouts.ts'
import { programOf, startWith } from './builds.ts'
import type { Plan } from './builds.ts'
import { checkAll, Clients } from './clients.ts'

const SHARED = 'orders'
const MAPS = ['default', SHARED]
const OWN_WRITES = bytes('writes')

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

export class Site {
  /** The first has the admin key. */
  readonly hubs: TestDaemon[] = []
  readonly leaves: TestDaemon[] = []
  readonly #fleet: ProcessCluster
  readonly #plan: Plan
  readonly #clients: Clients[] = []
  /** How often each leaf has incremented the counter in its own map. */
  readonly #ownWrites = new Map<TestDaemon, number>()

  constructor(fleet: ProcessCluster, plan: Plan) {
    this.#fleet = fleet
    this.#plan = plan
  }

  async form(release: string): Promise<this> {
    const a = await this.create('a', release, { networkKey: this.#fleet.networkKey().file })
    await this.add(a, false)
    await a.client.initRoster()
    await a.client.createMap({ name: SHARED })
    await a.client.grant({ pattern: 'leaf-*', map: 'default', access: 'read' })
    await a.client.grant({ pattern: 'leaf-*', map: SHARED, access: 'write' })
    for (const name of ['leaf-1', 'leaf-2'])
      await this.add(await this.invite(name, release, true), true)
    await this.add(await this.invite('b', release, false), false)
    await this.check()
    return this
  }

  create(name: string, release: string, settings: Settings): Promise<TestDaemon> {
    const extraSockets = [
      { path: `${SHARED}.sock`, protocol: 'redis', access: 'full', map: SHARED },
    ]
    const program = programOf(this.#plan, release)
    return this.#fleet.create({ name, program, settings: { ...settings, extraSockets } })
  }

  /** A machine with a ticket of the first hub. It has not started yet. */
  async invite(name: string, release: string, isLeaf: boolean): Promise<TestDaemon> {
    const role = isLeaf && { leaf: true, ownMap: true }
    const { ticket } = await this.hubs[0]!.client.invite({ name, ...role })
    return this.create(name, release, { join: ticket })
  }

  /** Starts the daemon, and gives it clients. */
  async add(daemon: TestDaemon, isLeaf: boolean): Promise<void> {
    await daemon.start()
    ;(isLeaf ? this.leaves : this.hubs).push(daemon)
    for (const map of isLeaf ? [SHARED] : MAPS) this.#clients.push(new Clients(daemon, true, map))
  }

  /** The clients of the running daemons write. */
  async work(): Promise<void> {
    const clients = this.#clients.filter(({ daemon }) => daemon.running)
    await Promise.all(clients.map((one) => one.work(this.#plan.transactions)))
    for (const leaf of this.leaves.filter(({ running }) => running)) {
      await leaf.client.map('own').batch([{ op: 'incr', key: OWN_WRITES }])
      this.#ownWrites.set(leaf, (this.#ownWrites.get(leaf) ?? 0) + 1)
    }
  }

  /** Every replica comes to have all that was acknowledged. Returns the number of transactions. */
  async check(): Promise<number> {
    const daemons = [...this.hubs, ...this.leaves]
    for (const map of MAPS) {
      await untilSettled(daemons, map)
      const writers = this.#clients.filter((one) => one.map === map && one.done > 0)
      for (const daemon of writers.length > 0 ? daemons : []) await checkAll(daemon, writers)
    }
    for (const leaf of this.leaves) {
      await untilSettled([...this.hubs, leaf], leaf.name)
      for (const { client } of this.hubs) {
        const answer = await client.map(leaf.name).get(OWN_WRITES)
        const count = answer.found ? Number(Buffer.from(answer.value)) : undefined
        assert.equal(count, this.#ownWrites.get(leaf))
      }
    }
    assert.deepEqual(
      daemons.flatMap(({ log }) => alarmsInLog(log)),
      [],
    )
    return this.#clients.reduce((sum, one) => sum + one.done, 0)
  }

  /** Restarts one daemon with a release, while the clients of the other running ones write. */
  async move(daemon: TestDaemon, release: string): Promise<void> {
    const others = this.#clients.filter((one) => one.daemon !== daemon && one.daemon.running)
    const starting = startWith(this.#plan, daemon, release)
    await Promise.all([starting, ...others.map((one) => one.work(1, starting))])
    for (const map of await daemon.client.mapNames())
      await eventually(`${daemon.name} to open ${map}`, async () => {
        return (await daemon.client.map(map).status()).completeness.state !== 'syncing'
      })
  }
}
