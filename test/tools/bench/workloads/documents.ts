/**
 * Filters, records and `mirror` through each interface, on one daemon. Orders are JSON strings with nested arrays, text beyond ASCII
 * and keys in random order. Customers are records of four fields.
 *
 * - A command is a process, whose start counts. HTTP and the Node client keep their connections.
 * - A time is a median. The first filter on each path builds its index, and is a figure of its own.
 * - `mirror --once` fills a new table, and then follows a change of up to 100,000 keys.
 * - The delay of `mirror` lasts from a write until a query sees it.
 */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { createWriteStream } from 'node:fs'
import { pipeline } from 'node:stream/promises'
import * as z from 'zod'
import { connect } from '../../../../src/client/index.ts'
import type { Home } from '../../../harness/cli.ts'
import type { Postgres } from '../../../harness/postgres.ts'
import type { Notes, Workload } from '../bench-run.ts'
import { medianMs, timedMs } from '../meter.ts'
import { openOffice, timed } from '../office.ts'
import { Http } from '../systems/document-store.ts'
import { hearsay } from '../systems/hearsay.ts'
import { waitFor } from '../systems/system.ts'

const CHANGED_MAX = 100_000
const PAGE = 100
const TIMES = { CLI: 7, HTTP: 101, Node: 101 }
const CITIES = ['Zürich', 'Kraków', 'São Paulo', '東京', 'Αθήνα', 'Oslo', 'İzmir']

const idOf = (n: number): string => hash('md5', String(n)).slice(0, 20)
const mailOf = (n: number): string => `${idOf(n).slice(10)}${n}@shop.example`

const Order = z.object({ id: z.string(), buyer: z.object({ mail: z.string() }) })
const Customer = z.object({ id: z.string(), mail: z.string(), city: z.string(), points: z.int() })

const SHAPES = {
  'orders/': (n: number, version: number) => ({
    id: idOf(n),
    buyer: { mail: mailOf(n), city: CITIES[n % CITIES.length] },
    lines: Array.from({ length: 1 + (n % 5) }, (_, at) => ({
      sku: `S-${(n * 31 + at * 7919) % 50_000}`,
      count: 1 + at,
      price: ((n * 17 + at * 101) % 9_000) / 100,
    })),
    note: n % 3 === 0 ? 'Ring twice, "Müller"\nsecond floor' : null,
    version,
  }),
  'customers/': (n: number, version: number) => ({
    id: idOf(n),
    mail: mailOf(n),
    city: CITIES[n % CITIES.length],
    points: (n % 1_000) + version,
  }),
}
type Prefix = keyof typeof SHAPES

/** What an application does, in one interface. A filter returns how many documents it has read. */
interface Access {
  find(prefix: Prefix, condition: string): Promise<number>
  read(key: string): Promise<unknown>
  update(key: string, city: string): Promise<unknown>
}

const countKeys = (lines: string): number => lines.match(/^\{"key"/gm)?.length ?? 0

function viaCli(home: Home, socket: string): Access {
  const run = (...args: string[]) => home.ok('--socket', socket, '--json', ...args)
  return {
    async find(prefix, condition) {
      const content = prefix === 'orders/' ? '--values' : '--fields'
      return countKeys(
        await run('list', prefix, content, '--where-json', condition, '--limit', `${PAGE}`),
      )
    },
    read: (key) => run('hgetall', key),
    update: (key, city) => run('hset', key, 'city', JSON.stringify(city)),
  }
}

function viaHttp(socketPath: string): Access {
  const http = new Http({ socketPath })
  return {
    async find(prefix, condition) {
      const query = `values=true&fields=true&limit=${PAGE}&where-json=${encodeURIComponent(condition)}`
      return countKeys(await http.ask('GET', `/v1/keys?prefix=${prefix}&${query}`))
    },
    read: (key) => http.ask('GET', `/v1/keys/${key}`),
    update(key, city) {
      const operation = { op: 'hset', key, field: 'city', value: JSON.stringify(city) }
      return http.ask('POST', '/v1/batch', JSON.stringify(operation))
    },
  }
}

function viaNode(map: Awaited<ReturnType<typeof connect>>): Access {
  const typed = { 'orders/': map.json(Order), 'customers/': map.record(Customer) }
  return {
    find: async (prefix, whereJson) =>
      (await Array.fromAsync<unknown>(typed[prefix].list(prefix, { whereJson, limit: PAGE })))
        .length,
    read: (key) => typed['customers/'].get(key),
    update: (key, city) => typed['customers/'].update(key, { city }),
  }
}

async function measureQueries(all: Record<keyof typeof TIMES, Access>, count: number, note: Notes) {
  let drawn = 1
  const draw = (): number => (drawn = (drawn * 48_271) % 2_147_483_647) % count
  const filters: [name: string, Prefix, condition: () => string, found: number][] = [
    ['find an order', 'orders/', () => `buyer.mail=${mailOf(draw())}`, 1],
    [`find ${PAGE} orders`, 'orders/', () => `lines.price>=${40 + (draw() % 10)}`, PAGE],
    ['find a record', 'customers/', () => `mail=${mailOf(draw())}`, 1],
    [`find ${PAGE} records`, 'customers/', () => `points>=${draw() % 500}`, PAGE],
  ]
  const ask = async (access: Access, [, prefix, condition, found]: (typeof filters)[number]) =>
    assert.equal(await access.find(prefix, condition()), found)
  for (const filter of filters)
    note(`${filter[0]}, the first time`, 'ms', await timedMs(() => ask(all.HTTP, filter)))
  const key = (): string => `customers/${idOf(draw())}`
  for (const name of ['CLI', 'HTTP', 'Node'] as const) {
    const time = async (what: string, work: () => Promise<unknown>) =>
      note(`${what}, ${name}`, 'ms', await medianMs(TIMES[name], work))
    for (const filter of filters) await time(filter[0], () => ask(all[name], filter))
    await time('read a record', () => all[name].read(key()))
    await time('update a field', () => all[name].update(key(), `City ${draw()}`))
  }
}

class Office {
  readonly #home: Home
  readonly #postgres: Postgres
  readonly #socket: string

  constructor({ home, postgres }: { home: Home; postgres: Postgres }, socket: string) {
    this.#home = home
    this.#postgres = postgres
    this.#socket = socket
  }

  /** Returns the documents a second. */
  async import(prefix: Prefix, count: number, version: number): Promise<number> {
    const file = this.#home.path('documents.ndjson')
    await pipeline(function* () {
      for (let n = 0; n < count; n++) yield `${JSON.stringify(SHAPES[prefix](n, version))}\n`
    }, createWriteStream(file))
    const form = prefix === 'orders/' ? '--as-json' : '--as-record'
    const args = ['--socket', this.#socket, 'import', file, '--key', 'id', form, '--prefix', prefix]
    return count / (await timed(this.#home, args)).seconds
  }

  #mirror(prefix: Prefix): string[] {
    return ['--socket', this.#socket, 'mirror', prefix, '--to', this.#postgres.url]
  }

  async #rows(condition: string): Promise<number> {
    const sql = `select count(*)::int from hearsay_keys where ${condition}`
    return ((await this.#postgres.query(sql))[0] as { count: number }).count
  }

  async measureMirror(prefix: Prefix, count: number, note: Notes): Promise<void> {
    const name = `mirror of ${prefix.slice(0, -1)}`
    const first = await timed(this.#home, [...this.#mirror(prefix), '--once'])
    assert.equal(await this.#rows(`starts_with(key, '${prefix}')`), count)
    note(`${name}: first copy`, 'keys/s', count / first.seconds)
    note(`${name}: peak memory`, 'MiB', first.mib)
    const changed = Math.min(count, CHANGED_MAX)
    await this.import(prefix, changed, 1)
    const { seconds } = await timed(this.#home, [...this.#mirror(prefix), '--once'])
    const goal = changed === CHANGED_MAX ? '≥ 20,000' : undefined
    note(`${name}: changes`, 'keys/s', changed / seconds, goal)
  }

  async mirrorDelayMs(access: Access): Promise<number> {
    this.#home.spawn('hearsay', this.#mirror('customers/'))
    const key = `customers/${idOf(0)}`
    let writes = 0
    return medianMs(TIMES.CLI, async () => {
      const city = `Town ${++writes}`
      await access.update(key, city)
      const shown = `key = '${key}' and value->>'city' = '${city}'`
      await waitFor('the row', async () => (await this.#rows(shown)) === 1)
    })
  }
}

async function measure(count: number, note: Notes): Promise<void> {
  const cluster = await hearsay.open(1)
  try {
    const { socket } = cluster.nodes[0]!.daemon
    const places = await openOffice(cluster.fleet)
    const office = new Office(places, socket)
    const map = await connect({ socket })
    for (const prefix of ['orders/', 'customers/'] as const) {
      note(`import of ${prefix.slice(0, -1)}`, 'keys/s', await office.import(prefix, count, 0))
      await office.measureMirror(prefix, count, note)
    }
    const all = { CLI: viaCli(places.home, socket), HTTP: viaHttp(socket), Node: viaNode(map) }
    await measureQueries(all, count, note)
    note('mirror: delay of a change', 'ms', await office.mirrorDelayMs(all.HTTP), '≤ 1,000')
  } finally {
    await cluster.close()
  }
}

export const documentsWorkload: Workload = {
  id: 'documents',
  title: 'filters, records and mirror through each interface',
  async run(bench) {
    for (const count of bench.size([1_000, 100_000], [1_000, 1_000_000])) {
      const setting = `${count.toLocaleString('en')} documents`
      await bench.once(setting, hearsay, ({ note }) => measure(count, note))
    }
  },
}
