/**
 * `npm run campaign -- forward`: leaves on slow links append lines to maps of 1 MiB, and two hubs forward them to PostgreSQL, while
 * leaves, hubs, forwarders and PostgreSQL are killed. Needs root.
 *
 * The lines come in rounds. After each, every line must be in the table once, every map must be empty, and no alarm may be on.
 * In the second half hub-a and its forwarder are spared, because a restart would hide a leak.
 */
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { peakMiB } from '../bench/machine.ts'
import { until } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { Seeded } from '../../harness/seeded.ts'
import { campaign, warningsOf, withFleet } from './campaign.ts'
import { buildPlant } from './forward/plant.ts'
import type { Plant } from './forward/plant.ts'

const ROUNDS = 4
const FULL = { leaves: 20, lines: 500_000 }
const QUICK = { leaves: 2, lines: 32_000 }
const DRAIN = { waitMs: 10 * 60_000 }
/** Of the second half. The files of a store grow and shrink with its compactions, so the disk has more room. */
const GROWTH_MAX = { heap: 1.25, disk: 1.5 }
const FORWARDER_MIB_MAX = 150
const MiB = 2 ** 20
/** What a forwarder may say: that it has started, and that the daemon or the target is away or back. */
const TRUE_REPORT = /^hearsay: (?:delivering the keys|.* failed, retrying: |.* works again after )/

interface Options {
  quick: boolean
  leaves?: number
  lines?: number
  kbit: number
  seed: number
}

interface Victim {
  kill(): Promise<unknown>
  start(): unknown
}

class Run {
  readonly kills = { leaves: 0, hubs: 0, forwarders: 0, PostgreSQL: 0 }
  readonly #plant: Plant
  readonly #random: Seeded
  /** Of each leaf, in each round. */
  readonly #lines: number
  readonly #heapMiB: number[] = []
  /** The largest store size of a hub in each round, over all its maps. */
  readonly #diskMiB: number[] = []
  #faults = 0

  constructor(plant: Plant, lines: number, seed: number) {
    this.#plant = plant
    this.#lines = Math.ceil(lines / plant.leaves.length / ROUNDS)
    this.#random = new Seeded(seed)
  }

  async round(round: number): Promise<void> {
    const beganAt = Date.now()
    const { leaves } = this.#plant
    const total = (round + 1) * this.#lines * leaves.length
    const delivered = new AbortController()
    const work = async (): Promise<void> => {
      await Promise.all(leaves.map((leaf) => this.#append(leaf, round)))
      // A count scans the table, so it is not repeated at once.
      await until(
        `${total} rows`,
        async () => (await this.#rows()) >= total || sleep(1000, false),
        DRAIN,
      )
    }
    await Promise.all([
      work().finally(() => delivered.abort()),
      this.#disturb(round, delivered.signal),
    ])
    await this.#awaitEmptyMaps()
    await this.#checkTable(round)
    await this.#checkAlarms()
    await this.#measure(round)
    console.log(
      `round ${round + 1}: ${total} rows after ${Math.round((Date.now() - beganAt) / 1000)} s; hub-a has a heap of ` +
        `${this.#heapMiB[round]!.toFixed(1)} MiB; a hub had up to ${this.#diskMiB[round]!.toFixed(1)} MiB on disk; forwarders up to ` +
        `${this.#forwarderMiB().toFixed(0)} MiB`,
    )
  }

  checkGrowth(): void {
    const half = ROUNDS / 2
    const [early, late] = [this.#diskMiB.slice(0, half), this.#diskMiB.slice(half)]
    assert.ok(this.#heapMiB.at(-1)! <= GROWTH_MAX.heap * this.#heapMiB[half - 1]!, 'the heap grows')
    // A map may keep its own size in the log of its store, before a compaction is due.
    const allowedMiB = GROWTH_MAX.disk * Math.max(...early) + this.#plant.leaves.length
    assert.ok(Math.max(...late) <= allowedMiB, 'the stores grow')
  }

  /** Exit code 0 acknowledges every line. */
  async #append(leaf: TestDaemon, round: number): Promise<void> {
    const lines = Array.from({ length: this.#lines }, (_, i) => {
      const n = round * this.#lines + i
      return `{"pump":"${leaf.name}","n":${n},"celsius":${20 + (n % 50) / 10}}\n`
    })
    // The leaf may be down when the command starts.
    const retry = ['--retry-timeout', '10m']
    const args = ['--socket', leaf.socket, '--map', 'own', 'append', 'out/', ...retry]
    const { code, err } = await this.#plant.home.run('hearsay', args, { input: lines.join('') })
    assert.equal(code, 0, `append on ${leaf.name}: ${err}`)
  }

  /** Kills each kind of process in turn, each at least once. */
  async #disturb(round: number, delivered: AbortSignal): Promise<void> {
    const { leaves, hubs, forwarders, postgres } = this.#plant
    const spared = round < ROUNDS / 2 ? 0 : 1
    const victims: [keyof Run['kills'], Victim[]][] = [
      ['leaves', leaves],
      ['hubs', hubs.slice(spared)],
      ['forwarders', forwarders.slice(spared)],
      ['PostgreSQL', [postgres]],
    ]
    for (let faults = 0; faults < victims.length || !delivered.aborted; faults++) {
      // Longer and longer pauses let a round end, however slow the machine is.
      await sleep(this.#random.int(500, 2000) + 250 * faults)
      await this.#sample(round)
      const [kind, some] = victims[(this.#faults++ + round) % victims.length]!
      const victim = this.#random.pick(some)
      await victim.kill()
      await sleep(this.#random.int(0, 2000))
      await victim.start()
      this.kills[kind]++
    }
  }

  /** While all processes run. */
  async #sample(round: number): Promise<void> {
    for (const hub of this.#plant.hubs) {
      const { maps, leaves } = await hub.client.status()
      const problems = [...(maps?.problems ?? []), ...(leaves?.problems ?? [])]
      const untrue = problems.filter((problem) => !this.#isTrue(problem))
      assert.deepEqual(untrue, [], `false alarms on ${hub.name}`)
      this.#diskMiB[round] = Math.max(this.#diskMiB[round] ?? 0, bytesIn(hub.data) / MiB)
    }
    assert.ok(
      this.#forwarderMiB() <= FORWARDER_MIB_MAX,
      `a forwarder took ${this.#forwarderMiB()} MiB`,
    )
  }

  /** A map does fill up: `append` writes faster than a slow link carries. A hub that lacks the latest deletes then skips values. */
  #isTrue({ kind, names }: { kind: string; names: readonly string[] }): boolean {
    const hasSkipped = (map: string): boolean =>
      this.#plant.hubs.some((hub) =>
        hub.logged('MEMORY_FULL').some((line) => line.includes(`"map":"${map}"`)),
      )
    return kind === 'full' || (kind === 'undelivered' && names.every(hasSkipped))
  }

  #forwarderMiB(): number {
    return Math.max(...this.#plant.forwarders.map(({ pid }) => peakMiB(pid)))
  }

  async #rows(): Promise<number> {
    const counted = this.#plant.postgres.query<{ count: string }>('select count(*) from hearsay')
    return counted.then(
      ([row]) => Number(row!.count),
      () => 0,
    )
  }

  async #awaitEmptyMaps(): Promise<void> {
    const { hubs, leaves } = this.#plant
    for (const { name, client } of [...hubs, ...leaves]) {
      const map = client.map('pump-*')
      await until(`empty maps on ${name}`, async () => (await map.count()).count === 0, DRAIN)
    }
  }

  async #checkTable(round: number): Promise<void> {
    const lines = (round + 1) * this.#lines
    const found = await this.#plant.postgres.query(`
      select map, count(*)::int as rows, count(distinct n)::int as lines, min(n), max(n)
      from (select map, (value::jsonb->>'n')::int as n from hearsay where value::jsonb->>'pump' = map) as parsed
      group by map order by map`)
    const names = this.#plant.leaves.map(({ name }) => name).sort()
    assert.deepEqual(
      found,
      names.map((map) => ({ map, rows: lines, lines, min: 0, max: lines - 1 })),
    )
    assert.equal(await this.#rows(), lines * names.length)
  }

  async #checkAlarms(): Promise<void> {
    const { home, hubs, leaves, forwarders } = this.#plant
    for (const { name, socket } of [...hubs, this.#random.pick(leaves)]) {
      let report = ''
      const isWell = async (): Promise<boolean> => {
        const { code, out } = await home.hearsay('--socket', socket, 'doctor')
        report = out
        return code === 0
      }
      await until(`doctor to pass on ${name}`, isWell, { waitMs: 120_000, onFailure: () => report })
    }
    for (const forwarder of forwarders) {
      await until(`no backlog in ${forwarder.name}`, () => forwarder.backlogSeconds === 0, DRAIN)
      const lines = forwarder.log.trimEnd().split('\n')
      assert.deepEqual(
        lines.filter((line) => !TRUE_REPORT.test(line)),
        [],
      )
    }
    for (const daemon of [...hubs, ...leaves])
      assert.deepEqual(daemon.logged('{"level":50,'), [], `errors in the log of ${daemon.name}`)
  }

  async #measure(round: number): Promise<void> {
    await this.#sample(round)
    const hub = this.#plant.hubs[0]!
    hub.signal('SIGUSR2')
    // An answer takes it several turns of its event loop; the signal is handled in the first.
    await hub.client.id()
    this.#heapMiB[round] = (await hub.client.status()).memory.heapUsedBytes / MiB
  }
}

function bytesIn(dir: string): number {
  const files = readdirSync(dir, { recursive: true, encoding: 'utf8' })
  const sizeOf = (file: string): number =>
    statSync(path.join(dir, file), { throwIfNoEntry: false })?.size ?? 0
  return files.reduce((sum, file) => sum + sizeOf(file), 0)
}

const options = program(
  'npm run campaign -- forward',
  'Passes lines from leaves through two hubs into PostgreSQL, and kills each of them.',
)
  .option('--quick', `${QUICK.leaves} leaves and ${QUICK.lines} lines`, false)
  .option('--leaves <n>', `${FULL.leaves} if absent`, wholeNumber(1))
  .option('--lines <n>', `of all leaves together; ${FULL.lines} if absent`, wholeNumber(1))
  .option('--kbit <n>', 'of each link, in each direction', wholeNumber(8), 256)
  .addOption(seedOption('--seed <n>', 'of the kills'))
  .parse()
  .opts<Options>()

await campaign(() =>
  withFleet(
    () => `seed ${options.seed}`,
    async (fleet) => {
      const sized = { ...(options.quick ? QUICK : FULL), ...options }
      const run = new Run(await buildPlant(fleet, sized), sized.lines, sized.seed)
      for (let round = 0; round < ROUNDS; round++) await run.round(round)
      const kills = Object.entries(run.kills).map(([kind, times]) => `${kind} ${times}`)
      console.log(`kills: ${kills.join(', ')}`)
      console.log(`warnings in the logs: ${warningsOf(fleet).join('; ') || 'none'}`)
      run.checkGrowth()
      console.log(
        'every line is in the table once, no alarm was false, and memory and disk are level',
      )
      return true
    },
  ),
)
