/**
 * `npm run campaign -- mirror`: two hubs write every type into several maps, and each mirrors them to PostgreSQL, while hubs,
 * mirrors and PostgreSQL are killed, a mirror is frozen, and the hubs are partitioned.
 *
 * A reader checks all the time that it sees no half of a batch. After each round the table must equal the export.
 */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Operation } from '../../../src/api/daemon.ts'
import { HearsayError } from '../../../src/errors.ts'
import { Home } from '../../harness/cli.ts'
import { bytes, until } from '../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../harness/daemons.ts'
import { Relays } from '../../harness/network.ts'
import { Postgres } from '../../harness/postgres.ts'
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { Seeded } from '../../harness/seeded.ts'
import { campaign, withFleet } from './campaign.ts'

const MAPS = ['shop-1', 'shop-2', 'shop-3']
const TYPES = ['string', 'counter', 'hash', 'set', 'zset', 'list'] as const
const TTL_MS_MAX = 3000
const SETTLE = { waitMs: 180_000 }

/** A batch gives the same number to a key of each type. Only one hub writes it, so nothing else can make them differ. */
const HALF_BATCHES = `
  select map, split_part(key, '/', 3) as batch, array_agg(value::text) as found from hearsay_keys where key like 'p/whole/%'
  group by 1, 2 having count(*) <> ${TYPES.length} or count(distinct substring(value::text from '\\d+')) <> 1`

function write(type: (typeof TYPES)[number], name: string, n: number): Operation {
  const [key, value] = [bytes(name), bytes(String(n))]
  const writes: Record<typeof type, Operation> = {
    string: { op: 'put', key, value },
    counter: { op: 'incr', key, by: BigInt(n) },
    hash: { op: 'hset', key, field: bytes('abc'[n % 3]!), value },
    set: { op: 'sadd', key, member: value },
    zset: { op: 'zadd', key, member: bytes('abc'[n % 3]!), score: n },
    list: { op: 'rpush', key, value },
  }
  return writes[type]
}

function drawBatch(random: Seeded, hub: string): Operation[] {
  const n = random.int(1, 1000)
  if (random.chance(0.5)) {
    const prefix = `p/whole/${hub}-${random.int(1, 50)}/`
    const deletes = TYPES.map((type) => ({ op: 'delete', key: bytes(prefix + type) }) as const)
    if (random.chance(0.2)) return deletes
    return [...deletes, ...TYPES.map((type) => write(type, prefix + type, n))]
  }
  const type = random.pick(TYPES)
  const name = `p/shared/${type}-${random.int(1, 20)}`
  const key = bytes(name)
  if (random.chance(0.1)) return [{ op: 'delete', key }]
  const expiresAt = Date.now() + random.pick([random.int(100, TTL_MS_MAX), 86_400_000])
  const ttl: Operation[] = random.chance(0.2) ? [{ op: 'expire', key, expiresAt }] : []
  return [write(type, name, n), ...ttl]
}

interface ExportLine {
  key: string
  siblings: { kind: string; value?: string; expiresAt?: number }[]
  fields?: { field: string; value: string }[]
  members?: { member: string }[]
  scores?: { member: string; score: number }[]
  elements?: { value: string }[]
}

/** The collections of this workload fit on one line. */
function expectedRow(map: string, line: ExportLine): object {
  const { key, siblings, fields, members, scores, elements } = line
  const { kind, value, expiresAt } = siblings[0]!
  const names = fields?.map(({ field }) => field) ?? []
  const pairs =
    fields?.map((one) => [one.field, Number(one.value)]) ??
    scores?.map((one) => [one.member, one.score])
  return {
    map,
    key,
    type: kind === 'register' ? 'string' : kind,
    value:
      (pairs && (Object.fromEntries(pairs) as object)) ??
      members?.map(({ member }) => member) ??
      elements?.map((one) => Number(one.value)) ??
      Number(value),
    siblings: Math.max(
      siblings.length,
      ...names.map((name) => names.filter((one) => one === name).length),
    ),
    expires_at: expiresAt === undefined ? null : new Date(expiresAt),
  }
}

async function exported(hub: TestDaemon): Promise<object[]> {
  const rows: object[] = []
  for (const map of MAPS)
    for await (const line of await hub.client.map(map).export())
      rows.push(expectedRow(map, JSON.parse(line) as ExportLine))
  return rows
}

async function run(fleet: ProcessCluster, { seed, rounds }: Options): Promise<boolean> {
  const random = new Seeded(seed)
  const [network, postgres, home] = [
    await Relays.create(fleet),
    await Postgres.create(),
    new Home(),
  ]
  fleet.onClose(() => postgres.close())
  fleet.onClose(() => home.close())
  const start = (at: number, name: string, settings: object) => {
    const place = network.options(at)
    const quick = { connections: { dialBackoffMax: '2s' } }
    return fleet.start({ ...place, name, settings: { ...place.settings, ...quick, ...settings } })
  }
  const first = await start(0, 'hub-a', { networkKey: fleet.networkKey().file })
  await first.client.initRoster()
  const { ticket } = await first.client.invite({ name: 'hub-b' })
  const hubs = [first, await start(1, 'hub-b', { join: ticket })]
  for (const name of MAPS) await until(`the map ${name}`, () => first.client.createMap({ name }))

  let log = ''
  const startMirror = ({ socket, name }: TestDaemon): ChildProcess => {
    const words = ['mirror', 'p/', '--to', postgres.url, '--to-timeout', '5s']
    const child = home.spawn('hearsay', ['--socket', socket, '--map', 'shop-*', ...words])
    child.stderr.on('data', (chunk: Buffer) => (log += `${name}: ${String(chunk)}`))
    return child
  }
  const mirrors = hubs.map(startMirror)
  const pause = (): Promise<void> => sleep(random.int(300, 2000))
  const faults: ((at: number) => Promise<unknown>)[] = [
    async (at) => {
      mirrors[at]!.kill('SIGKILL')
      await once(mirrors[at]!, 'exit')
      await pause()
      mirrors[at] = startMirror(hubs[at]!)
    },
    (at) =>
      hubs[at]!.kill()
        .then(pause)
        .then(() => hubs[at]!.start()),
    () =>
      postgres
        .kill()
        .then(pause)
        .then(() => postgres.start()),
    async (at) => {
      network.partition(at, 1 - at)
      network.partition(1 - at, at)
      await sleep(random.int(1000, 5000))
    },
    async (at) => {
      mirrors[at]!.kill('SIGSTOP')
      await sleep(random.pick([1000, 12_000]))
      mirrors[at]!.kill('SIGCONT')
    },
  ]

  const counts = { batches: 0, readings: 0 }
  const phase = { isDisturbed: false }
  const writeAt = async ({ client, name }: TestDaemon, round: number): Promise<void> => {
    for (const own = new Seeded(seed, `${name} ${round}`); phase.isDisturbed; await sleep(10)) {
      try {
        await client.map(own.pick(MAPS)).batch(drawBatch(own, name))
        counts.batches++
      } catch (error) {
        if (!(error instanceof HearsayError)) throw error
      }
    }
  }
  const read = async (): Promise<void> => {
    for (; phase.isDisturbed; await sleep(50)) {
      const halves = await postgres.query(HALF_BATCHES).catch(() => undefined)
      assert.deepEqual(halves ?? [], [], 'a reader saw half of a batch')
      if (halves !== undefined) counts.readings++
    }
  }
  const disturb = async (): Promise<void> => {
    const order = faults.map((fault) => ({ fault, rank: random.float() }))
    for (const { fault } of order.sort((a, b) => a.rank - b.rank)) {
      await pause()
      await fault(random.int(0, 1))
    }
    network.heal()
    await pause()
    phase.isDisturbed = false
  }

  for (let round = 1; round <= rounds; round++) {
    phase.isDisturbed = true
    await Promise.all([disturb(), read(), ...hubs.map((hub) => writeAt(hub, round))])
    await sleep(TTL_MS_MAX)
    let [table, keys]: object[][] = [[], []]
    const isEqual = async (): Promise<boolean> => {
      const sql = `select map, key, type, value, siblings, expires_at from hearsay_keys order by map, key_bytes`
      table = await postgres.query(sql)
      for (const hub of hubs)
        if (!isDeepStrictEqual(table, (keys = await exported(hub)))) return false
      return true
    }
    await until('the table to equal the export', isEqual, SETTLE).catch((error: unknown) => {
      console.error(log)
      assert.deepEqual(table, keys)
      throw error
    })
    assert.deepEqual(await postgres.query(HALF_BATCHES), [])
    assert.ok(mirrors.every(({ exitCode }) => exitCode === null) && !log.includes('rejected'), log)
    const takeovers = log.split('takes over').length - 1
    console.log(
      `round ${round}: ${table!.length} rows equal the export, after ${counts.batches} batches, ${counts.readings} readings and ${takeovers} takeovers`,
    )
  }
  return counts.readings > 0 && counts.batches > 0
}

interface Options {
  rounds: number
  seed: number
}

const options = program(
  'npm run campaign -- mirror',
  'Mirrors the maps of two hubs into PostgreSQL, and kills each of them.',
)
  .option('--rounds <n>', 'each has every kind of fault', wholeNumber(1), 20)
  .addOption(seedOption('--seed <n>', 'of the writes and the faults'))
  .parse()
  .opts<Options>()

await campaign(() =>
  withFleet(
    () => `seed ${options.seed}`,
    (fleet) => run(fleet, options),
  ),
)
