/** The machines of `npm run campaign -- forward`: leaves on slow links, two hubs with a forwarder each, and PostgreSQL. */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { Home } from '../../../harness/cli.ts'
import { until } from '../../../harness/daemons.ts'
import type { ProcessCluster, Settings, TestDaemon } from '../../../harness/daemons.ts'
import { profileSettings } from '../../../harness/default-settings.ts'
import { Namespaces } from '../../../harness/network.ts'
import { Postgres } from '../../../harness/postgres.ts'
import { merge } from '../../../harness/test-daemon.ts'
import { NotPermitted } from '../campaign.ts'
import { TIMEOUT_MS } from '../timeouts.ts'

const HUBS = 2
const PORT = 4001
const COLLECTOR = new URL('../growth/collector.js', import.meta.url).href
/** The profile for slow links, with a short backoff: an outage takes seconds here. */
const SETTINGS = merge(profileSettings('wan'), { connections: { dialBackoffMax: '2s' } })

export class Forwarder {
  readonly name: string
  /** Standard error of all runs. */
  log = ''
  readonly #home: Home
  readonly #args: string[]
  readonly #metricsFile: string
  #child!: ChildProcess

  constructor(home: Home, hub: TestDaemon, url: string) {
    this.name = `the forwarder of ${hub.name}`
    this.#home = home
    this.#metricsFile = path.join(hub.dir, 'forward.prom')
    const source = ['--socket', hub.socket, '--map', 'pump-*']
    this.#args = [...source, 'forward', 'out/', '--to', url, '--metrics-file', this.#metricsFile]
    this.start()
  }

  get pid(): number {
    if (this.#child.exitCode !== null) throw new Error(`${this.name} has exited:\n${this.log}`)
    return this.#child.pid!
  }

  get backlogSeconds(): number {
    const metrics = readFileSync(this.#metricsFile, 'utf8')
    return Number(/^hearsay_forward_backlog_seconds\S* (\d+)$/m.exec(metrics)![1])
  }

  start(): void {
    const child = this.#home.spawn('hearsay', this.#args)
    child.stderr.on('data', (chunk: Buffer) => (this.log += String(chunk)))
    this.#child = child
  }

  async kill(): Promise<void> {
    process.kill(this.pid, 'SIGKILL')
    await once(this.#child, 'exit')
  }
}

export interface Plant {
  home: Home
  postgres: Postgres
  hubs: TestDaemon[]
  forwarders: Forwarder[]
  /** Each has an own map of the default size, 1 MiB. */
  leaves: TestDaemon[]
}

export async function buildPlant(
  fleet: ProcessCluster,
  options: { leaves: number; kbit: number },
): Promise<Plant> {
  const network = Namespaces.create(fleet, HUBS + options.leaves)
  if (typeof network === 'string') throw new NotPermitted(network)
  const postgres = await Postgres.create()
  const home = new Home()
  fleet.onClose(() => postgres.close())
  fleet.onClose(() => home.close())

  const start = (machine: number, name: string, settings: Settings): Promise<TestDaemon> => {
    const place = network.options(machine)
    return fleet.start({
      ...place,
      name,
      port: PORT,
      wrap: [...place.wrap!, 'env', `NODE_OPTIONS=--import=${COLLECTOR}`],
      clientTimeoutMs: TIMEOUT_MS,
      settings: merge(SETTINGS, settings),
    })
  }
  const first = await start(0, 'hub-a', { networkKey: fleet.networkKey().file })
  await first.client.initRoster()
  const invited = await first.client.invite({ name: 'hub-b' })
  const hubs = [first, await start(1, 'hub-b', { join: invited.ticket })]
  const forwarders = hubs.map((hub) => new Forwarder(home, hub, postgres.url))

  const leaves: TestDaemon[] = []
  for (let i = 0; i < options.leaves; i++) {
    const machine = HUBS + i
    const refusal =
      network.throttle(machine, options.kbit) ?? network.throttleTo(machine, options.kbit)
    if (refusal !== undefined) throw new NotPermitted(refusal)
    const name = `pump-${i}`
    const invite = () => first.client.invite({ name, leaf: true, ownMap: true })
    const { ticket } = await until('both hubs to offer maps', invite)
    const leaf = await start(machine, name, { join: ticket })
    await until(`the map of ${name}`, () => leaf.client.map('own').count())
    leaves.push(leaf)
  }
  return { home, postgres, hubs, forwarders, leaves }
}
