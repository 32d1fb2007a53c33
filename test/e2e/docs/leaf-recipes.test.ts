/**
 * The catalogue and the sensors of docs/guides/recipes.md, with the commands of docs/concepts/maps.md. Each daemon has a network namespace.
 * The firewall of the first leaf lets only WebSockets through.
 */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'
import { product, update } from '../../../docs/examples/catalogue.ts'
import { readings, record } from '../../../docs/examples/sensors.ts'
import { bytes, skipBecause, until, useFleet } from '../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../harness/daemons.ts'
import { hearsay } from '../../harness/in-process.ts'
import { ip, Namespaces } from '../../harness/network.ts'

const TCP_PORT = 4001
const WS_PORT = 4002
const SETTINGS = { connections: { pingAfter: '2s' }, repair: { interval: '1s' } }

type Pair = [TestDaemon, TestDaemon]

/** Types a command that must succeed, and returns what it prints. */
async function ok(daemon: TestDaemon, line: string): Promise<string> {
  const { code, out, err } = await hearsay(daemon, ...line.split(' '))
  assert.equal(code, 0, `${daemon.name}: hearsay ${line}\n${out}${err}`)
  return out
}

async function ticketOf(admin: TestDaemon, invitation: string): Promise<string> {
  return /(hearsay\d-\S+)/.exec(await ok(admin, `fleet invite ${invitation}`))![1]!
}

async function becomes<T>(what: string, read: () => Promise<T>, expected: T): Promise<void> {
  let last: T | undefined
  await until(what, async () => isDeepStrictEqual((last = await read()), expected), {
    onFailure: () => `${JSON.stringify(last)}\nis not\n${JSON.stringify(expected)}`,
  })
}

const clientOf = (daemon: TestDaemon, map: string): Promise<Client> =>
  connect({ socket: daemon.socket, map })

/** Two hubs and three leaves. The first hub has the admin key. */
class Site {
  readonly hubs: Pair
  readonly leaves: [...Pair, TestDaemon]
  readonly #network: Namespaces
  readonly #all: TestDaemon[]
  /** The map that every leaf holds. */
  readonly #map: string

  private constructor(network: Namespaces, all: TestDaemon[], map: string) {
    this.hubs = all.slice(0, 2) as Pair
    this.leaves = all.slice(2) as Site['leaves']
    this.#network = network
    this.#all = all
    this.#map = map
  }

  /** Starts the hubs. */
  static async found(context: Mocha.Context, fleet: ProcessCluster, map: string): Promise<Site> {
    const network = Namespaces.create(fleet, 5)
    if (typeof network === 'string') return skipBecause(context, `not permitted here: ${network}`)
    for (const [index, name] of ['berlin', 'oslo', 'a', 'b', 'c'].entries()) {
      const options = network.options(index)
      const listen = [`${options.host}:${TCP_PORT}`, `ws://${options.host}:${WS_PORT}`]
      await fleet.create({ ...options, name, settings: { ...SETTINGS, listen } })
    }
    const firewall = `table ip wall { chain out { type filter hook output priority 0; tcp dport ${TCP_PORT} drop; }; }`
    const refusal = ip(...network.options(2).wrap!.slice(1), 'nft', firewall)
    if (refusal !== undefined) return skipBecause(context, `not permitted here: ${refusal}`)
    const site = new Site(network, fleet.daemons, map)
    const [berlin, oslo] = site.hubs
    await berlin.start({ networkKey: fleet.networkKey().file })
    await ok(berlin, 'fleet init')
    await oslo.start({ join: await ticketOf(berlin, 'oslo') })
    await ok(berlin, 'converged --timeout 30s')
    return site
  }

  async startLeaves(join: string): Promise<void> {
    await Promise.all(this.leaves.map((leaf) => leaf.start({ join })))
    for (const leaf of this.leaves) await this.isIn(leaf, 'complete')
    const [link] = (await this.leaves[0].client.map(this.#map).status()).peers
    assert.match(link!.address, /\/ws\b/)
  }

  async nameOf(leaf: TestDaemon): Promise<string> {
    return (await leaf.client.status()).name
  }

  hubOf(leaf: TestDaemon): Promise<TestDaemon> {
    return until(`${leaf.name} to have a hub`, async () => {
      const [link] = (await leaf.client.map(this.#map).status()).peers
      return this.hubs.find(({ peerId, running }) => running && peerId === link?.peer)
    })
  }

  isIn(leaf: TestDaemon, state: 'complete' | 'complete-as-of'): Promise<void> {
    const read = async () => (await leaf.client.map(this.#map).ready()).completeness.state
    return becomes<string>(`${leaf.name} to be ${state}`, read, state)
  }

  /** Only daemons of one side reach each other. No socket is told. */
  partition(...sides: TestDaemon[][]): void {
    const sideOf = (index: number) => sides.find((side) => side.includes(this.#all[index]!))
    for (const from of this.#all.keys())
      for (const to of this.#all.keys())
        if (sideOf(from) !== sideOf(to)) this.#network.partition(from, to)
  }

  heal(): void {
    this.#network.heal()
  }

  /** Kills the hub of the first leaf, and waits until all leaves have the other one. */
  async killHub(): Promise<{ killed: TestDaemon; survivor: TestDaemon }> {
    const killed = await this.hubOf(this.leaves[0])
    await killed.kill()
    for (const leaf of this.leaves) await this.hubOf(leaf)
    return { killed, survivor: this.hubs.find((hub) => hub !== killed)! }
  }

  /** Resolves when the leaf has been told. */
  async remove(leaf: TestDaemon): Promise<void> {
    await ok(this.hubs[0], `remove --revoke ${await this.nameOf(leaf)}`)
    await until('the leaf to learn of its removal', async () => {
      return (await leaf.client.roster()).wasRemoved === true
    })
  }
}

describe('documented example deployments with leaf nodes:', () => {
  const fleet = useFleet()

  it('a product catalogue keeps replicating through a partition, an upstream node crash and the removal of a leaf node', async function () {
    const site = await Site.found(this, fleet(), 'default')
    const [berlin, oslo] = site.hubs
    const [a, b, c] = site.leaves
    type Prices = Record<number, number>
    const setPrices = async (hub: TestDaemon, prices: Prices): Promise<void> => {
      const products = Object.entries(prices).map(
        ([id, price]) =>
          [Number(id), { name: `Product ${id}`, barcode: id, category: 'tea', price }] as const,
      )
      await update(await clientOf(hub, 'default'), new Map(products))
    }
    const pricesAt = async (daemon: TestDaemon): Promise<Prices> => {
      const prices: Prices = {}
      for await (const { key, value } of (await clientOf(daemon, 'default')).list('products/'))
        prices[Number(key.split('/')[1])] = (JSON.parse(value) as { price: number }).price
      return prices
    }
    const sell = async (daemons: TestDaemon[], prices: Prices): Promise<void> => {
      for (const one of daemons) await becomes(`prices at ${one.name}`, () => pricesAt(one), prices)
    }

    const ticket = await ticketOf(berlin, 'shop --leaf --uses 500 --ttl 30d')
    await ok(berlin, 'fleet grant shop-* --read default')
    const first: Prices = Object.fromEntries(Array.from({ length: 300 }, (_, id) => [id, 10]))
    await setPrices(berlin, first)
    await site.startLeaves(ticket)
    await sell([oslo, a, b, c], first)
    const erased = await hearsay(a, 'del', '--prefix', 'products/', '--json')
    assert.match(erased.out + erased.err, /READ_ONLY/)

    // Each hub keeps a shop. The third shop is offline, and even restarts.
    site.partition([berlin, a], [oslo, b], [c])
    await setPrices(berlin, { 1: 11 })
    await setPrices(oslo, { 2: 12 })
    await ok(oslo, 'del products/00000003')
    const { 3: _deleted, ...kept } = first
    await c.restart()
    await sell([a], { ...first, 1: 11 })
    await sell([b], { ...kept, 2: 12 })
    await site.isIn(c, 'complete-as-of')
    assert.equal((await product(await clientOf(c, 'default'), 3))?.price, 10)
    site.heal()
    const merged = { ...kept, 1: 11, 2: 12 }
    await sell([berlin, oslo, a, b, c], merged)

    const { killed, survivor } = await site.killHub()
    await setPrices(survivor, { 4: 14 })
    await sell([a, b, c], { ...merged, 4: 14 })
    await killed.start()

    await site.remove(c)
    await site.isIn(c, 'complete-as-of')
    await setPrices(oslo, { 5: 15 })
    await sell([berlin, oslo, a, b], { ...merged, 4: 14, 5: 15 })
    for (const shop of [a, b]) await site.isIn(shop, 'complete')
    for (const hub of site.hubs) await ok(hub, 'converged --connected-leaves --timeout 30s')
    assert.deepEqual(await pricesAt(c), { ...merged, 4: 14 })
  })

  it('sensor readings keep replicating through a partition, an upstream node crash and the removal of a leaf node', async function () {
    const site = await Site.found(this, fleet(), 'own')
    const [berlin, oslo] = site.hubs
    const [a, b, c] = site.leaves
    await site.startLeaves(await ticketOf(berlin, 'pump --leaf --own-map --uses 200'))
    const names = new Map<TestDaemon, string>()
    for (const pump of site.leaves) names.set(pump, await site.nameOf(pump))
    /** What each pump has measured. No value occurs twice. */
    const measured = new Map(site.leaves.map((pump): [TestDaemon, number[]] => [pump, []]))
    let count = 0
    const measure = async (...pumps: TestDaemon[]): Promise<void> => {
      for (const pump of [...pumps, ...pumps, ...pumps]) {
        await record(await clientOf(pump, 'own'), new Date(Date.UTC(2030, 0, ++count)), count)
        measured.get(pump)!.push(count)
      }
    }
    const valuesAt = async (daemon: TestDaemon, pump: TestDaemon): Promise<number[]> => {
      const values: number[] = []
      for await (const { value } of readings(await clientOf(daemon, names.get(pump)!)))
        values.push(value)
      return values
    }
    const hold = async (hubs: TestDaemon[], pumps: TestDaemon[]): Promise<void> => {
      for (const hub of hubs)
        for (const pump of pumps) {
          const what = `the readings of ${pump.name} at ${hub.name}`
          await becomes(what, () => valuesAt(hub, pump), measured.get(pump))
        }
    }
    const has = async (daemon: TestDaemon, map: string, key: string): Promise<boolean> =>
      (await daemon.client.map(map).get(bytes(key))).found

    await measure(a, b, c)
    await hold([berlin, oslo], [a, b, c])
    await assert.rejects(valuesAt(a, b), { code: 'NO_SUCH_MAP' })

    // Each hub keeps a pump. The third pump is offline, loses its power, and one of its readings expires meanwhile.
    site.partition([berlin, a], [oslo, b], [c])
    const beforePartition = [...measured.get(c)!]
    await measure(a, b, c)
    await ok(c, '--map own put readings/brief 0 --ttl 1s --fixed')
    await ok(oslo, `--map ${names.get(a)} put settings/interval 60`)
    await c.kill()
    await c.start()
    await hold([berlin], [a])
    await hold([oslo], [b])
    await until('the reading to expire', async () => !(await has(c, 'own', 'readings/brief')))
    assert.deepEqual(await valuesAt(berlin, c), beforePartition)
    assert.equal(await has(a, 'own', 'settings/interval'), false)
    site.heal()
    await hold([berlin, oslo], [a, b, c])
    await until('the setting at its pump', () => has(a, 'own', 'settings/interval'))

    // The hub dies with readings that it may not have stored or passed on.
    await measure(a, b, c)
    const { killed, survivor } = await site.killHub()
    await measure(a, b, c)
    await hold([survivor], [a, b, c])
    await killed.start()
    await hold([killed], [a, b, c])

    await site.remove(c)
    await record(await clientOf(c, 'own'), new Date(Date.UTC(2031, 0)), -1)
    await measure(a, b)
    for (const pump of [a, b]) await ok(pump, '--map own converged --timeout 30s')
    await hold([berlin, oslo], [a, b, c])
    const latest = site.leaves.map((pump) => `${names.get(pump)} ${measured.get(pump)!.at(-1)}`)
    for (const hub of site.hubs) {
      const listed = await ok(hub, '--map pump-* list readings/ --reverse --limit 1 --values')
      const lines = listed.trimEnd().split('\n')
      assert.deepEqual(
        lines.map((line) => line.replace(/\s+readings\/\S+\s+/, ' ')).sort(),
        latest.sort(),
      )
      const last = bytes(`readings/${new Date(Date.UTC(2030, 0, count)).toISOString()}`)
      const { entry } = await hub.client.map(names.get(b)!).getAll(last)
      assert.ok(entry?.siblings[0]?.expiresAt !== undefined, 'a reading keeps its TTL')
    }
  })
})
