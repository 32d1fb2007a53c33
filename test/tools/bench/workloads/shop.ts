/**
 * A hub with a catalogue, and a shop that can go offline, beside CouchDB. The shop dials the hub through a relay, which
 * counts the TCP payload of both directions.
 *
 * - Idle memory is the resident size of the empty hub, 5 s after its start.
 * - The first sync lasts from the start of the shop's process until it has every document.
 * - Single writes go to the hub, 20 a second. One is in the shop when the shop's feed of changes has it.
 * - A find returns whole documents. Its time is a median, so it leaves out the first, which builds the index in both systems.
 * - With 32 in flight the shop reads, and then writes while it is cut off. A figure is the time divided by the requests.
 * - The peak memory covers all that, and the catching up of both sides afterwards.
 * - The start after `SIGKILL` lasts until the shop returns a document.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '../../../harness/daemons.ts'
import type { Notes, Workload } from '../bench-run.ts'
import { catalogue } from '../documents.ts'
import type { Document } from '../documents.ts'
import { peakMiB, residentMiB } from '../machine.ts'
import { quantile, timedMs } from '../meter.ts'
import { couchdb } from '../systems/couchdb.ts'
import type { DocumentStore, Site } from '../systems/document-store.ts'
import { asDocumentStore } from '../systems/hearsay-documents.ts'
import { hearsay } from '../systems/hearsay.ts'
import { waitFor } from '../systems/system.ts'

const REST_MS = 5_000
const SINGLE_WRITES = 200
const SINGLE_WRITE_PAUSE_MS = 50
const FINDS = 21
const IN_FLIGHT = 32
/** Every system gets the same number, so that each has the same documents when it starts again. */
const REQUESTS_PER_DOCUMENT = 0.4

/** The most that hearsay should cost, as a multiple of CouchDB's cost. */
const GOALS = {
  'find by ean': 0.25,
  'find by category': 0.25,
  'one write acknowledged': 0.45,
  'peak memory of the shop': 1.1,
  'idle memory': 1.5,
  'start after a crash': 0.8,
}

class Line {
  bytes = 0
  readonly #sockets = new Set<Socket>()
  readonly #server = createServer({ noDelay: true }, (shop) => {
    const hub = connect({ port: this.hubPort, host: '127.0.0.1', noDelay: true })
    this.#forward(shop, hub)
    this.#forward(hub, shop)
  })
  readonly port: number
  readonly hubPort: number

  constructor(port: number, hubPort: number) {
    this.port = port
    this.hubPort = hubPort
  }

  #forward(from: Socket, to: Socket): void {
    this.#sockets.add(from)
    from.on('data', (chunk: Buffer) => (this.bytes += chunk.length)).pipe(to)
    from.on('error', () => undefined).on('close', () => to.destroy())
  }

  async connect(): Promise<void> {
    await once(this.#server.listen(this.port, '127.0.0.1'), 'listening')
  }

  cut(): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }
}

const succeeds = (what: string, request: () => Promise<unknown>): Promise<void> =>
  waitFor(what, () => request().then(Boolean, () => false))

const opens = (site: Site): Promise<void> => succeeds('start', () => site.open().then(() => true))

/** Asking often would slow a system down that is busy. */
const holds = (site: Site, count: number): Promise<void> =>
  succeeds(`${count} documents`, async () => (await site.count()) >= count || sleep(50))

async function singleWrites(
  [hub, shop]: [Site, Site],
  line: Line,
  products: Document[],
  note: Notes,
): Promise<void> {
  const feed = await shop.feed()
  const awaited = new Map<string | undefined, () => void>()
  createInterface({ input: feed })
    .on('line', (change) => awaited.get(/live\d+/.exec(change)?.[0])?.())
    .on('error', () => undefined)
  const [acknowledged, arrived, before]: [number[], number[], number] = [[], [], line.bytes]
  for (const [n, { json }] of products.slice(0, SINGLE_WRITES).entries()) {
    const key = `live${n}`
    const arrival = timedMs(() => new Promise<void>((resolve) => awaited.set(key, resolve)))
    acknowledged.push(await timedMs(() => hub.put({ key, json: `{"sold":${json}}` })))
    arrived.push(await arrival)
    await sleep(SINGLE_WRITE_PAUSE_MS)
  }
  feed.destroy()
  note('one write acknowledged', 'ms', quantile(acknowledged, 0.5))
  note('one write in the shop', 'ms', quantile(arrived, 0.5))
  note('one write on the line', 'B', (line.bytes - before) / SINGLE_WRITES)
}

async function findMs(shop: Site, products: Document[], field: string): Promise<number> {
  const values = products.map(({ json }) => (JSON.parse(json) as Record<string, string>)[field]!)
  await shop.index(field)
  const times: number[] = []
  for (const value of values.slice(0, FINDS)) {
    const count = values.filter((other) => other === value).length
    times.push(await timedMs(async () => assert.equal(await shop.find(field, value), count)))
  }
  return quantile(times, 0.5)
}

async function microsecondsEach(
  documents: Document[],
  request: (document: Document) => Promise<unknown>,
): Promise<number> {
  const remaining = documents.values()
  const client = async (): Promise<void> => {
    for (const document of remaining) await request(document)
  }
  const ms = await timedMs(() => Promise.all(Array.from({ length: IN_FLIGHT }, client)))
  return (1000 * ms) / documents.length
}

async function measure(store: DocumentStore, products: Document[], note: Notes): Promise<void> {
  const line = new Line(await freePort(), await freePort())
  const hub = store.startHub(line.hubPort, line.port)
  const sites = [hub]
  try {
    await opens(hub)
    await sleep(REST_MS)
    note('idle memory', 'MiB', residentMiB(hub.server.pid))
    await hub.load(products)
    await line.connect()

    const shop = store.startShop(await freePort(), line.port)
    sites.push(shop)
    const syncMs = await timedMs(() => opens(shop).then(() => holds(shop, products.length)))
    note('first sync', 's', syncMs / 1000)
    await sleep(REST_MS)
    note('first sync, for each document', 'B', line.bytes / products.length)

    await singleWrites([hub, shop], line, products, note)
    for (const field of ['ean', 'category'])
      note(`find by ${field}`, 'ms', await findMs(shop, products, field))

    const some = products.slice(0, REQUESTS_PER_DOCUMENT * products.length)
    note('a read, 32 in flight', 'µs', await microsecondsEach(some, ({ key }) => shop.get(key)))
    line.cut()
    const sell = ({ key, json }: Document) => shop.put({ key: `sold-${key}`, json })
    note('a write, 32 in flight', 'µs', await microsecondsEach(some, sell))
    const news = some
      .slice(0, some.length / 4)
      .map(({ key, json }) => ({ key: `new-${key}`, json }))
    await hub.load(news)
    const total = (await shop.count()) + news.length
    await line.connect()
    for (const site of sites) await holds(site, total)
    note('peak memory of the shop', 'MiB', peakMiB(shop.server.pid))

    line.cut()
    await shop.server.stop('SIGKILL')
    shop.server.launch()
    const startMs = await timedMs(() => succeeds('start', () => shop.get(products[0]!.key)))
    note('start after a crash', 's', startMs / 1000)
  } finally {
    line.cut()
    for (const site of sites) await site.server.stop('SIGKILL')
  }
}

export const shopWorkload: Workload = {
  id: 'shop',
  title: 'a hub and a shop with a catalogue, beside CouchDB',
  async run(bench) {
    const products = catalogue(bench.size(2_000, 50_000))
    const setting = `${products.length.toLocaleString('en')} documents`
    const stores = [
      ...[hearsay, ...bench.rivalsAmong()].map(asDocumentStore),
      ...(bench.hasRivals ? couchdb() : []),
    ]
    await bench.alternate(setting, stores, ({ system, note }) => measure(system, products, note))
    for (const [figure, goal] of Object.entries(GOALS))
      bench.compare(setting, figure, 'CouchDB', `≤ ${goal}`)
  },
}
