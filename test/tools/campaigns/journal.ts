/**
 * `npm run campaign -- journal`: a leaf stores a real journal, and two hubs forward it to PostgreSQL, while the journal has a
 * bad day and every process is killed. Needs root.
 *
 * At the end each entry that a plain journalctl shows, or has shown before a fault, must be in the table once, or lie in a gap
 * that a hub reports. One appender takes all entries, and one those of `--unit 'pump@*'`.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { JournalGap } from '../../../src/api/appenders.ts'
import { parseJournalFilters } from '../../../src/append/journal-filters.ts'
import { journalProducerId } from '../../../src/append/journal-position.ts'
import { bytes, PROJECT_ROOT, until } from '../../harness/daemons.ts'
import type { ProcessCluster } from '../../harness/daemons.ts'
import { Journal } from '../../harness/journal.ts'
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { Seeded } from '../../harness/seeded.ts'
import { campaign, withFleet } from './campaign.ts'
import { buildPlant } from './forward/plant.ts'
import type { Plant } from './forward/plant.ts'

const DRAIN_MS = 180_000
const LINK_KBIT = 100_000
const FIELDS = '--output-fields=OBJECT_SYSTEMD_UNIT'

type Entry = Record<string, string>

interface Options {
  seed: number
  seeds: number
  faults: number
  lossless: boolean
  systemd?: string
}

class Appender {
  readonly prefix: string
  readonly filters: string[]
  readonly selects: (entry: Entry) => boolean
  log = ''
  child: ChildProcess | undefined

  constructor(prefix: string, filters: string[], selects: Appender['selects']) {
    this.prefix = prefix
    this.filters = filters
    this.selects = selects
  }

  start(journal: Journal, socket: string): void {
    const hearsay = [process.execPath, path.join(PROJECT_ROOT, 'bin/hearsay'), '--socket', socket]
    const words = `--map own append ${this.prefix} --journal --retry-timeout 1h -- ${FIELDS}`
    this.child ??= spawn(...journal.wrap(...hearsay, ...words.split(' '), ...this.filters))
    if (this.child.stderr!.listenerCount('data') === 0)
      this.child.stderr!.on('data', (chunk: Buffer) => (this.log += String(chunk)))
    this.child.kill('SIGCONT')
  }

  async kill(): Promise<void> {
    const { child } = this
    this.child = undefined
    if (child === undefined) return
    assert.ok(child.kill('SIGKILL'), `append has ended by itself:\n${this.log}`)
    await once(child, 'exit')
  }
}

class Run {
  readonly history: string[] = []
  readonly appenders = [
    new Appender('out/all/', [], () => true),
    new Appender('out/pumps/', ['--unit=pump@*'], (entry) => 'OBJECT_SYSTEMD_UNIT' in entry),
  ]
  readonly #plant: Plant
  readonly #journal: Journal
  readonly #random: Seeded
  /** What the journal has shown at any time, by `identify`. */
  readonly #shown = new Map<string, Entry>()
  #messages = 0
  #units = 0
  #bringBack: (() => void) | undefined

  constructor(plant: Plant, journal: Journal, seed: number) {
    this.#plant = plant
    this.#journal = journal
    this.#random = new Seeded(seed)
  }

  /** These lose no entry, so they must cause no gap. */
  readonly #harmless: Record<string, () => unknown> = {
    rotation: () => this.#journal.journalctl('--rotate'),
    'new unit': () => this.#units++,
    'full disk': async () => {
      this.#journal.fillDisk()
      await this.#log()
      await this.#drawAppenderStates()
      await this.#log()
      this.#journal.freeDisk()
    },
    'unmounted /var': async () => {
      this.#journal.journalctl('--relinquish-var')
      await this.#log()
      await this.#drawAppenderStates()
      this.#journal.journalctl('--flush')
    },
    'restart of journald': async () => {
      await this.#journal.shutDown(this.#random.pick(['SIGTERM', 'SIGKILL']))
      await this.#journal.startJournald()
    },
    reboot: () => this.#reboot(this.#random.pick(['SIGTERM', 'SIGKILL'])),
    kill: async () => {
      const { leaves, hubs, forwarders, postgres } = this.#plant
      const victim = this.#random.pick([...leaves, ...hubs, ...forwarders, postgres])
      await victim.kill()
      await victim.start()
    },
  }

  readonly #lossy: Record<string, () => unknown> = {
    vacuum: () => {
      this.#bringBack?.()
      this.#bringBack = undefined
      this.#remember()
      this.#journal.journalctl('--rotate')
      this.#journal.journalctl(`--vacuum-files=${this.#random.int(1, 5)}`)
    },
    'torn page': async () => {
      const torn = this.#random.pick(await this.#log())
      this.#remember()
      await this.#reboot('SIGKILL')
      this.#journal.journalctl('--rotate')
      this.#journal.tearPageOf(torn)
    },
    'absent files': () => {
      this.#remember()
      this.#bringBack?.()
      this.#journal.journalctl('--rotate')
      const files = this.#journal.archivedFiles().sort()
      this.#bringBack = this.#journal.hide(files.filter(() => this.#random.chance(0.5)))
    },
  }

  async disturb({ faults, lossless }: Options): Promise<void> {
    await this.#log()
    this.#startAppenders()
    await until('both positions', async () => (await this.#positions()).length === 2)
    await this.#drawAppenderStates()
    this.#journal.persist()
    const all = Object.entries({ ...this.#harmless, ...(!lossless && this.#lossy) })
    for (let n = 0; n < faults; n++) {
      await this.#drawAppenderStates()
      await this.#log()
      const [name, fault] = this.#random.pick(all)
      this.history.push(name)
      await fault()
    }
    this.#bringBack?.()
    this.#startAppenders()
    await this.#log()
  }

  async check({ lossless }: Options): Promise<string[]> {
    const kept = this.#remember()
    const verdicts: string[] = []
    for (const appender of this.appenders) {
      let failure: unknown
      const holds = (): Promise<string | false> =>
        this.#compare(appender, kept, lossless).catch((error: unknown) => {
          failure = error
          return sleep(1000, false)
        })
      const onFailure = (): string => `${String(failure)}\n${appender.log}`
      verdicts.push(await until(appender.prefix, holds, { waitMs: DRAIN_MS, onFailure }))
    }
    return verdicts
  }

  async #compare(appender: Appender, kept: Map<string, Entry>, lossless: boolean): Promise<string> {
    const rows = await this.#plant.postgres.query<{ value: string }>(
      `select value from hearsay where key like '${appender.prefix}%'`,
    )
    const stored = identify(rows.map(({ value }) => JSON.parse(value) as Entry))
    const id = journalProducerId(bytes(appender.prefix), parseJournalFilters(appender.filters))
    const { gaps } = (await this.#positions()).find(({ key }) => key.endsWith(id))!
    const surplus = [...stored].filter(([name]) => !this.#shown.has(name))
    assert.equal(surplus.length, 0, `stored too often: ${JSON.stringify(surplus[0])}`)
    // A torn page can zero the hash of an entry, which is then known under both names.
    const missing = [...this.#shown].filter(
      ([name, one]) => appender.selects(one) && !stored.has(name) && !name.endsWith(';x=0'),
    )
    const silent = missing.filter(([, entry]) => !gaps.some((gap) => covers(gap, entry)))
    assert.equal(silent.length, 0, `${silent.length} lost in silence: ${JSON.stringify(silent[0])}`)
    if (lossless) assert.deepEqual(gaps, [], 'gaps without a loss')
    const [leaf] = (await this.#plant.hubs[0]!.client.leaves({})).leaves
    if (gaps.length > 0) assert.ok(leaf!.problems.some(({ kind }) => kind === 'journal-gap'))
    const readable = missing.filter(([name]) => kept.has(name)).length
    return `${appender.prefix} has ${stored.size} rows; ${missing.length} entries lie in ${gaps.length} gaps, and journalctl shows ${readable} of those`
  }

  async #positions() {
    const map = this.#plant.hubs[0]!.client.map(this.#plant.leaves[0]!.name)
    return (await map.status()).appenders ?? []
  }

  /** Returns what the journal shows now. */
  #remember(): Map<string, Entry> {
    const entries = identify(this.#journal.entries(FIELDS))
    for (const [name, entry] of entries) if (!this.#shown.has(name)) this.#shown.set(name, entry)
    return entries
  }

  /** Returns the messages of root. Some lines repeat, and so have the same hash. */
  async #log(): Promise<string[]> {
    const draw = (most: number): string[] => [
      ...Array.from({ length: this.#random.int(0, 5) }, () => 'again'),
      ...Array.from({ length: this.#random.int(1, most) }, () => `entry-${this.#messages++}`),
    ]
    const messages = draw(this.#random.pick([5, 300, 1500]))
    await this.#journal.log('app', messages)
    if (this.#random.chance(0.4)) await this.#journal.logAsUser(1000, draw(50))
    await this.#journal.logAbout(`pump@${this.#units}.service`, `pump-${this.#messages++}`)
    return messages
  }

  /** Each appender runs, lags or is dead for the next while. */
  async #drawAppenderStates(): Promise<void> {
    this.#startAppenders()
    await sleep(this.#random.pick([0, 500, 2500]))
    for (const appender of this.appenders) {
      const state = this.#random.pick(['runs', 'runs', 'lags', 'is dead'])
      if (state === 'lags') appender.child!.kill('SIGSTOP')
      if (state === 'is dead') await appender.kill()
    }
  }

  #startAppenders(): void {
    for (const appender of this.appenders)
      appender.start(this.#journal, this.#plant.leaves[0]!.socket)
  }

  async #reboot(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    for (const appender of this.appenders) await appender.kill()
    await this.#journal.shutDown(signal)
    this.#remember()
    await this.#journal.boot()
  }
}

/** By boot, monotonic time and hash, which a flush keeps, and by how many such entries came before. */
function identify(entries: readonly Entry[]): Map<string, Entry> {
  const named = new Map<string, Entry>()
  for (const entry of entries) {
    let name = entry['__CURSOR']!.replace(/^s=\w+;i=\w+;/, '')
    while (named.has(name)) name += '+'
    named.set(name, entry)
  }
  return named
}

function covers({ from, to }: JournalGap, entry: Entry): boolean {
  const ms = Number(entry['__REALTIME_TIMESTAMP']) / 1000
  return from <= ms && ms <= to
}

async function runSeed(fleet: ProcessCluster, seed: number): Promise<void> {
  const plant = await buildPlant(fleet, { leaves: 1, kbit: LINK_KBIT })
  const journal = await Journal.create(path.join(fleet.dir, 'journal'), {
    isVolatile: true,
    settings: ['SystemMaxFileSize=1M', 'SystemMaxFiles=1000'],
    programs: options.systemd,
  })
  const run = new Run(plant, journal, seed)
  fleet.onClose(async () => {
    for (const { child } of run.appenders) child?.kill('SIGKILL')
    await journal.close()
  })
  await run.disturb(options).finally(() => console.log(`seed ${seed}: ${run.history.join(', ')}`))
  for (const verdict of await run.check(options)) console.log(`  ${verdict}`)
}

const options = program(
  'npm run campaign -- journal',
  'Passes a real journal into PostgreSQL, while it is damaged, flushed, rotated and vacuumed.',
)
  .addOption(seedOption('--seed <n>', 'the first one'))
  .option('--seeds <n>', 'how many', wholeNumber(1), 5)
  .option('--faults <n>', 'of each seed', wholeNumber(1), 20)
  .option('--lossless', 'only faults that lose no entry: any gap is false', false)
  .option('--systemd <dir>', 'has the journalctl and systemd-journald of another release')
  .parse()
  .opts<Options>()

await campaign(async () => {
  for (let seed = options.seed; seed < options.seed + options.seeds; seed++)
    await withFleet(
      () => `seed ${seed}`,
      (fleet) => runSeed(fleet, seed),
    )
  console.log('each entry is in the table once, or lies in a reported gap')
  return true
})
