/**
 * `npm run campaign -- edge`: two hubs, and devices on slow links that are online in turn and take readings all the time. Devices and one
 * hub restart, and the other hub is replaced. Then the readings stop and the turns go on, until both hubs have every reading
 * and have freed those that expired. Needs root.
 *
 *     npm run campaign -- edge --old DIR       every fourth device is from a checkout of 0.9.0 or later that is built
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { TestDaemon } from '../../harness/daemons.ts'
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { Seeded } from '../../harness/seeded.ts'
import { campaign, warningsOf, withFleet } from './campaign.ts'
import { Readings } from './edge/readings.ts'
import { SHIFTS, Site } from './edge/site.ts'
import type { SiteOptions } from './edge/site.ts'

/** A device needs half of it to connect and catch up. Only then can it confirm what has expired. */
const TURN_MS = 20_000
const CYCLE_MS = SHIFTS * TURN_MS
/** Longer than a device is offline, so that readings reach the hubs alive. */
const TTL_MS = 60_000
/** Each device confirms within a cycle, and a restart of a hub starts that over. A fixed TTL takes a minute. */
const FREED_AFTER_MS = 3 * CYCLE_MS
/** How much the heap of a hub may grow after the replacement. Compiled code and the readings without a TTL need some. */
const HEAP_GROWTH_MAX = 1.25
const MiB = 2 ** 20

interface Options extends SiteOptions {
  minutes: number
  seed: number
}

class Run {
  readonly #site: Site
  readonly #readings = new Readings(TTL_MS)
  readonly #beganAt = Date.now()
  /** Of each hub, at the first turn after the replacement. */
  readonly #heapBytes = new Map<TestDaemon, number>()
  #turn = 0

  constructor(site: Site) {
    this.#site = site
  }

  async work({ minutes, seed }: Options): Promise<void> {
    const site = this.#site
    const random = new Seeded(seed)
    const turns = Math.ceil((minutes * 60_000) / TURN_MS)
    const disturb = async (): Promise<void> => {
      if (this.#turn === Math.floor(turns / 4)) await site.crashHub()
      if (this.#turn === Math.floor(turns / 2)) await site.replaceHub()
      await sleep(random.int(0, TURN_MS / 2))
      const device = random.pick(site.devices)
      await (random.chance(0.5) ? device.kill() : device.stop())
      await device.start()
    }
    const stop = this.#readings.begin(site.devices)
    try {
      while (this.#turn < turns) await this.#takeTurn(this.#turn > turns / 2, disturb)
    } finally {
      await stop()
    }
  }

  async settle(): Promise<string> {
    const deadline = Date.now() + TTL_MS + FREED_AFTER_MS
    for (
      let left = await this.#takeTurn(true);
      left.length > 0;
      left = await this.#takeTurn(true)
    ) {
      assert.ok(Date.now() < deadline, left.join('; '))
    }
    return this.#readings.summary()
  }

  /** Returns what the hubs have yet to do. */
  async #takeTurn(isWarm: boolean, disturb?: () => Promise<void>): Promise<string[]> {
    this.#site.connectOnly(this.#turn % SHIFTS)
    await Promise.all([sleep(TURN_MS), disturb?.()])
    this.#turn++
    const left: string[] = []
    for (const hub of this.#site.hubs) left.push(...(await this.#inspect(hub, isWarm)))
    return left
  }

  async #inspect(hub: TestDaemon, isWarm: boolean): Promise<string[]> {
    const { name, client } = hub
    const missing = await this.#readings.missingOn(hub)
    hub.signal('SIGUSR2')
    // An answer takes it several turns of its event loop; the signal is handled in the first.
    await client.id()
    const { keys, itemsExpired, memory, garbage, peers } = await client.status()
    const { heapUsedBytes, mapBytes } = memory
    const seconds = Math.round((Date.now() - this.#beganAt) / 1_000)
    console.log(
      `${String(seconds).padStart(5)} s  ${name}: ${peers.length} peers, ${keys} keys, ${missing.length} missing, ${itemsExpired} expired, ` +
        `map ${Math.round(mapBytes / 1024)} KiB, heap ${(heapUsedBytes / MiB).toFixed(1)} MiB`,
    )
    const waits = `it waits for ${garbage?.waitsFor.map((one) => one.name).join(', ') || 'nobody'}`
    const allowed = this.#readings.expiredWithin(FREED_AFTER_MS)
    assert.ok(
      itemsExpired <= allowed,
      `${name} keeps ${itemsExpired} expired readings, but only ${allowed} are recent; ${waits}`,
    )
    if (isWarm && !this.#heapBytes.has(hub)) this.#heapBytes.set(hub, heapUsedBytes)
    assert.ok(
      heapUsedBytes <= HEAP_GROWTH_MAX * (this.#heapBytes.get(hub) ?? Infinity),
      `the heap of ${name} grows`,
    )
    return [
      ...(missing.length > 0
        ? [`${name} lacks ${missing.length} readings, such as ${missing[0]}`]
        : []),
      ...(itemsExpired > 0 || this.#readings.willExpire
        ? [`${name} has not freed all expired readings; ${waits}`]
        : []),
    ]
  }
}

const options = program(
  'npm run campaign -- edge',
  'Runs two hubs, and devices on slow links that are never all online.',
)
  .option(
    '--minutes <n>',
    'of readings; about two more follow until all are freed',
    wholeNumber(1),
    3,
  )
  .option('--devices <n>', 'a third of them is online at a time', wholeNumber(SHIFTS), 10)
  .option('--kbit <n>', 'of each link, in each direction', wholeNumber(8), 64)
  .addOption(seedOption('--seed <n>', 'of the restarts'))
  .option('--old <dir>', 'every fourth device is from this checkout of 0.9.0 or later')
  .parse()
  .opts<Options>()

await campaign(() =>
  withFleet(
    () => `seed ${options.seed}`,
    async (fleet) => {
      const site = new Site(fleet, options)
      await site.build()
      const run = new Run(site)
      await run.work(options)
      console.log('the readings have ended')
      console.log(`both hubs have every reading, and level memory: ${await run.settle()}`)
      console.log(`warnings and errors in the logs: ${warningsOf(fleet).join('; ') || 'none'}`)
      return true
    },
  ),
)
