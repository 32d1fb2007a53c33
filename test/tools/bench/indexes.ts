/**
 * Prints what the indexes of filters cost: `indexes.js [DOCUMENTS]`. Times are the CPU of this process, which has the daemon and
 * a bare socket as its HTTP client, so other load on the machine changes them little.
 */
import { connect } from 'node:net'
import type { Operation } from '../../../src/api/daemon.ts'
import type { HostedMap } from '../../../src/daemon/maps/hosted-map.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { catalogue } from './documents.ts'

const COUNT = Number(process.argv[2] ?? 1_000_000)
const BATCH = 1000

const documents = catalogue(COUNT)
const cluster = new EmbeddedCluster()
const daemon = await cluster.start('shop', { listen: ['/ip4/127.0.0.1/tcp/0'] })
const map = (Reflect.get(daemon, 'resolveMap') as () => HostedMap)()

let drawn = 1
const draw = () => documents[(drawn = (drawn * 48_271) % 2_147_483_647) % COUNT]!
const eanOf = ({ json }: { json: string }): string => (JSON.parse(json) as { ean: string }).ean
const put = ({ key, json }: { key: string; json: string }): Operation => {
  return { op: 'put', key: Buffer.from(key), value: Buffer.from(json) }
}

/** Gives random documents the contents of others, so all their terms change. */
const overwrites = (length: number): Operation[] =>
  Array.from({ length }, () => put({ key: draw().key, json: draw().json }))

/** Resolves at the end of a listing, or of a document. */
function request(path: string): Promise<void> {
  return new Promise((resolve) => {
    let tail = ''
    socket.removeAllListeners('data').on('data', (chunk: string) => {
      tail = (tail + chunk).slice(-7)
      if (tail.endsWith(path.includes('?') ? '\r\n0\r\n\r\n' : 'Z"}')) resolve()
    })
    socket.write(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`)
  })
}

function list(conditions: string[], more = ''): Promise<void> {
  const where = conditions.map((one) => `&where-json=${encodeURIComponent(one)}`).join('')
  return request(`/v1/keys?prefix=products/&values=true${where}${more}`)
}

async function cpuMs(work: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage()
  await work()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}

function print(what: string, value: number, unit: string): void {
  console.log(`${what.padEnd(52)}${value.toFixed(2).padStart(10)} ${unit}`)
}

const median = (all: number[]): number => all.toSorted((a, b) => a - b)[all.length >> 1]!

async function measure(
  what: string,
  work: () => Promise<unknown>,
  prepare?: () => Promise<unknown>,
) {
  const times: number[] = []
  for (let n = 0; n < 300; n++) {
    await prepare?.()
    times.push(await cpuMs(work))
  }
  print(`${what}, median`, median(times), 'ms')
}

for (let at = 0; at < COUNT; at += BATCH)
  await daemon.writeBlock(documents.slice(at, at + BATCH).map(put))

// Only now, because the daemon closes an idle connection.
const socket = connect((await daemon.status()).socket!).setEncoding('latin1')
const lookUp = () => list([`ean=${eanOf(draw())}`])
print('the first lookup, which builds the index', await cpuMs(lookUp), 'ms')
const { bytes } = (await daemon.status()).memory.indexes!
const textBytes = documents[0]!.key.length + eanOf(documents[0]!).length
print('an entry of a barcode, besides its key and text', bytes / COUNT - textBytes, 'bytes')
// V8 optimises only code that runs often.
for (let n = 0; n < 3000; n++) await lookUp()
const get = () => request(`/v1/keys/${draw().key}`)
await measure('GET of one key', get)
await measure('the same after 1 write', get, () => daemon.writeBlock(overwrites(1)))
await measure('a lookup by barcode', lookUp)
await measure('the same after 1 write', lookUp, () => daemon.writeBlock(overwrites(1)))
await measure('the same after 10 writes', lookUp, () => daemon.writeBlock(overwrites(10)))

// Batches with and without marks take turns, so that a drift affects both alike. This leaves the index stale.
const { map: replica } = map.driver
const { onItemChange } = replica
const [marked, unmarked, catchUp]: [number[], number[], number[]] = [[], [], []]
for (let n = 0; n < 200; n++) {
  const [isMarked, writes] = [(n & 1) !== ((n >> 1) & 1), overwrites(BATCH)]
  replica.onItemChange = isMarked ? onItemChange : undefined
  const times = isMarked ? marked : unmarked
  times.push(await cpuMs(() => daemon.writeBlock(writes)))
  if (n % 8 < 7) continue
  catchUp.push((await cpuMs(lookUp)) / 4)
}
print('1,000 writes without an index, median', median(unmarked), 'ms')
print('slowdown by one index', 100 * (median(marked) / median(unmarked) - 1), '%')
print('the next lookup, for each 1,000 writes, median', median(catchUp), 'ms')

replica.onItemChange = onItemChange
await list(['price<0'])
await measure('a page of 10 without a filter', () => list([], `&limit=10&after=${draw().key}`))
await measure('a page of 10 of half of all prices', () =>
  list(['price<250'], `&limit=10&after=${draw().key}`),
)
await measure('a page of 10 between two close prices', () =>
  list(['price>=250', 'price<250.05'], '&limit=10'),
)

socket.destroy()
await cluster.end()
