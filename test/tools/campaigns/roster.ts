/**
 * `npm run campaign -- roster`: random histories of real daemons in network namespaces, with partitions, kills, two admin machines, and
 * removed members that keep trying, also under new peer ids. Needs root.
 */
import assert from 'node:assert/strict'
import { copyFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { bytes, converged, until } from '../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../harness/daemons.ts'
import { Namespaces } from '../../harness/network.ts'
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { Seeded } from '../../harness/seeded.ts'
import { campaign, withFleet } from './campaign.ts'

const MACHINES = 7
/** A link across a partition ends soon. */
const SETTINGS = { connections: { pingAfter: '2s' }, drainTimeout: '0s' }
const SETTLE_MS = 90_000

class History {
  readonly #fleet: ProcessCluster
  readonly #network: Namespaces
  readonly #random: Seeded
  /** What the operators have done, kept apart from any roster. */
  readonly #members: TestDaemon[] = []
  readonly #removed: TestDaemon[] = []
  #side = new Set<number>()

  constructor(fleet: ProcessCluster, seed: number) {
    const network = Namespaces.create(fleet, MACHINES)
    if (typeof network === 'string') throw new Error(network)
    this.#fleet = fleet
    this.#network = network
    this.#random = new Seeded(seed)
  }

  async begin(): Promise<void> {
    const first = await this.#start({ networkKey: this.#fleet.networkKey().file })
    await first.client.initRoster()
    const second = await this.#join(first)
    copyFileSync(path.join(first.data, 'admin.key'), path.join(second.data, 'admin.key'))
  }

  async step(): Promise<void> {
    const random = this.#random
    const admin = random.pick(this.#members.slice(0, 2))
    const others = this.#members.slice(2)
    const dice = random.float()
    if (dice < 0.25) this.#partition()
    else if (dice < 0.55 && this.#fleet.daemons.length < MACHINES) await this.#join(admin)
    else if (dice < 0.63 && others.length > 0) await this.#remove(admin, random.pick(others))
    else if (dice < 0.8 && this.#removed.length > 0)
      await this.#tryAgain(random.pick(this.#removed))
    else if (others.length > 0) {
      const one = random.pick(others)
      await (one.running ? one.kill() : one.start())
    }
    const writer = random.pick(this.#fleet.daemons.filter(({ running }) => running))
    await writer.client.put(bytes(`k${random.int(0, 9)}`), bytes(writer.name))
  }

  /** Only the first run has the ticket: under a new peer id, a daemon with a used one would not start at all. */
  async #start(settings: Record<string, string>, ticket = ''): Promise<TestDaemon> {
    const machine = this.#network.options(this.#fleet.daemons.length)
    const wrap = [...machine.wrap!, 'env', `HEARSAY_JOIN=${ticket}`]
    const daemon = await this.#fleet.start({
      ...machine,
      wrap,
      settings: { ...SETTINGS, ...settings },
    })
    wrap.pop()
    this.#members.push(daemon)
    return daemon
  }

  async #join(admin: TestDaemon): Promise<TestDaemon> {
    const index = this.#fleet.daemons.length
    // The new machine is on the side of its inviter.
    if (this.#side.has(this.#fleet.daemons.indexOf(admin))) this.#side.add(index)
    else this.#side.delete(index)
    this.#cut()
    const { ticket } = await admin.client.invite({ name: `m${index}` })
    return this.#start({}, ticket)
  }

  async #remove(admin: TestDaemon, one: TestDaemon): Promise<void> {
    const { members } = await admin.client.roster()
    if (!members.some(({ peer }) => peer === one.peerId)) return
    await admin.client.removeMember({ member: one.peerId, timeoutMs: 0 })
    this.#members.splice(this.#members.indexOf(one), 1)
    this.#removed.push(one)
  }

  /** With the secret, the roster and the addresses that it had. */
  async #tryAgain(one: TestDaemon): Promise<void> {
    await one.kill()
    if (this.#random.chance(0.5)) rmSync(path.join(one.data, 'identity.key'))
    await one.start()
  }

  #partition(): void {
    const all = Array.from({ length: MACHINES }, (_, index) => index)
    this.#side = new Set(all.filter(() => this.#random.chance(0.5)))
    this.#cut()
  }

  #cut(): void {
    this.#network.heal()
    for (const from of this.#side) {
      for (let to = 0; to < MACHINES; to++)
        if (!this.#side.has(to)) this.#network.partition(from, to)
    }
  }

  async check(): Promise<string> {
    this.#network.heal()
    for (const one of this.#fleet.daemons) if (!one.running) await one.start()
    const expected = this.#members.map(({ peerId }) => peerId).sort()
    const isExact = (peers: (string | undefined)[]): boolean =>
      peers.map(String).sort().join() === expected.join()
    for (const one of this.#members) {
      const isRight = async (): Promise<boolean> => {
        const { client, peerId } = one
        const [{ members }, listed, peers] = [
          await client.roster(),
          await client.members(),
          await client.peers(),
        ]
        const lists = [members, listed, [...peers, { peer: peerId }]]
        const isConfirmed = members.every(({ joined, unconfirmed }) => joined && unconfirmed === 0)
        return isConfirmed && lists.every((list) => isExact(list.map(({ peer }) => peer)))
      }
      await until(`${one.name} to have exactly the right members`, isRight, { waitMs: SETTLE_MS })
    }
    await this.#members[0]!.client.put(bytes('afterwards'), bytes('for members'))
    await converged(this.#members)
    for (const { client, name } of this.#removed) {
      assert.equal((await client.getAll(bytes('afterwards'))).entry, undefined, name)
    }
    return `${this.#members.length} members, ${this.#removed.length} removed`
  }
}

const { runs, seed, steps } = program(
  'npm run campaign -- roster',
  'Changes the roster of real daemons.',
)
  .option('--runs <n>', 'histories', wholeNumber(1), 5)
  .addOption(seedOption('--seed <n>', 'of the first history'))
  .option('--steps <n>', 'in each history', wholeNumber(1), 25)
  .parse()
  .opts<{ runs: number; seed: number; steps: number }>()

await campaign(async () => {
  for (let own = seed; own < seed + runs; own++) {
    const result = await withFleet(
      () => `seed ${own}`,
      async (fleet) => {
        const history = new History(fleet, own)
        await history.begin()
        for (let step = 0; step < steps; step++) await history.step()
        return history.check()
      },
    )
    console.log(`seed ${own}: ${result}; all have the same roster and the same map`)
  }
  return true
})
