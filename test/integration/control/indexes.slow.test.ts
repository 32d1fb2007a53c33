/** An index never changes an answer. A read view has no indexes, so it gives the expected listings. */
import assert from 'node:assert/strict'
import type { Daemon, Operation } from '../../../src/api/daemon.ts'
import type { ControlClient, DelimitedListOptions } from '../../../src/control/client/client.ts'
import { databasePrefix } from '../../../src/core/data-types/index.ts'
import { EntryReader } from '../../../src/daemon/data/entry-reader.ts'
import { CacheBudget } from '../../../src/memory/cache-budget.ts'
import { blind, collect, plain } from '../../harness/control.ts'
import { MapFleet } from '../../harness/map-fleet.ts'
import { replacements, useReplacements } from '../../harness/replacements.ts'
import { SCALE } from '../../harness/scale.ts'
import { SEED } from '../../harness/seed.ts'
import { Seeded } from '../../harness/seeded.ts'
import { until } from '../../harness/waits.ts'

const HOUR_MS = 3_600_000
const LONG = 'x'.repeat(300)
const NUMBERS = [
  '0',
  '-0',
  '2.5',
  '2.50',
  '25e-1',
  '-2.5',
  '-2.55',
  '-25',
  '0.001',
  '7',
  '12',
  '50',
  '1000',
  '1e3',
  '2026',
  '9007199254740992',
  '9007199254740993',
  '1e400',
  `1.${'1'.repeat(330)}`,
]
const TIMES = [
  '2026-03-01T12:00:00Z',
  '2026-03-01T13:00:00.0+01:00',
  '2026-03-01T12:00:00.0001Z',
  '2026-02-28T23:00:00-14:00',
  '2026-13-01T12:00:00Z',
  '1960-01-01T00:00:00Z',
]
const TEXTS = [
  '',
  'sale',
  'sales',
  'Green tea',
  'été',
  '😀',
  '\uFF5E',
  'n/a',
  'true',
  '2026-03-01',
  '2025-12-31',
  `${LONG}a`,
  `${LONG}b`,
  ...TIMES,
]
const WRAPPED = [
  '{"$oid":"sale"}',
  '{"$numberLong":"7"}',
  '{"$numberDouble":"NaN"}',
  '{"$date":1772366400000}',
  '{"$date":"2026-03-01T12:00:00Z"}',
]
const PATHS = ['a', 'a', 'a', 'b', 'b', 'a.b', 'a[0]', 'b.1', 'c\\.d']
const FIELDS = ['a', 'b', 'c.d']
const OPERATORS = ['=', '=', '<', '<=', '>', '>=']
const PREFIXES = ['p/', 'p/', 'q/', `${databasePrefix(1)}p/`]

const bytes = (key: string): Buffer => Buffer.from(key, 'latin1')

function count(keys: Buffer[], by: bigint, ttlHours: number): Operation[] {
  return keys.flatMap((key): Operation[] => [
    { op: 'delete', key },
    { op: 'hincr', key, field: bytes('a'), by },
    { op: 'expire', key, expiresAt: Date.now() + ttlHours * HOUR_MS },
  ])
}

class Draw extends Seeded {
  json(depth = 0): string {
    const nested = (): string => this.json(depth + 1)
    return this.pick([
      () => this.pick(NUMBERS),
      () => JSON.stringify(this.pick(TEXTS)),
      () => JSON.stringify(this.pick([...NUMBERS, ...TIMES])),
      () => this.pick(['true', 'false', 'null', ...WRAPPED]),
      ...(depth > 1 ? [] : [() => `[${nested()},${nested()}]`, () => `{"b":${nested()}}`]),
    ])()
  }

  document(): Buffer {
    const members = this.some(FIELDS, this.int(1, 3)).map((name) => `"${name}":${this.json()}`)
    if (this.chance(0.01)) members.push(`"pad":"${'.'.repeat(this.pick([10_000, 70_000]))}"`)
    return Buffer.from(this.chance(0.05) ? this.json() : `{${members.join()}}`)
  }

  key(prefix = this.pick(PREFIXES)): Buffer {
    return bytes(`${prefix}${this.int(0, 9)}/${this.int(0, 7)}`)
  }

  write(expiresAt: number): Operation {
    const [key, field] = [this.key(), Buffer.from(this.pick(FIELDS))]
    const value = Buffer.from(this.pick([this.json(), this.pick(NUMBERS), this.pick(TEXTS)]))
    const ttl = this.chance(0.3) && { expiresAt, fixed: this.chance(0.3) }
    return this.pick<Operation>([
      { op: 'put', key, value: this.document(), ...ttl },
      { op: 'put', key, value: this.document(), ...ttl, ...blind(key) },
      { op: 'hset', key, field, value },
      { op: 'hset', key, field, value },
      { op: 'hset', key, field, value, beside: true },
      { op: 'hincr', key, field, by: this.pick([5n, 7n]) },
      { op: 'hincrfloat', key, field, by: '2.5' },
      { op: 'expire', key, expiresAt },
      this.pick<Operation>([
        { op: 'delete', key },
        { op: 'hdel', key, field },
        { op: 'persist', key },
        { op: 'incr', key },
        { op: 'sadd', key, member: field },
      ]),
    ])
  }

  query(): DelimitedListOptions {
    const prefix = this.pick([...PREFIXES, '', 'p/3'])
    const [isJson, path, field] = [this.chance(0.7), this.pick(PATHS), this.pick(FIELDS)]
    const operands = this.pick([
      NUMBERS,
      NUMBERS,
      TIMES,
      TEXTS,
      [...NUMBERS, ...TEXTS].map((one) => JSON.stringify(one)),
      ['null', 'false', 'NaN'],
    ])
    const conditions = Array.from({ length: this.pick([0, 1, 1, 1, 2, 2, 3]) }, () => {
      const operand = this.pick(this.chance(0.8) ? operands : [...NUMBERS, ...TEXTS])
      const canOrder = isJson ? operand !== '' : NUMBERS.includes(operand) && operand !== '1e400'
      const name = isJson ? (this.chance(0.7) ? path : this.pick(PATHS)) : field
      return name + (canOrder ? this.pick(OPERATORS) : '=') + operand
    })
    const bound = () => (this.chance(0.2) ? this.key(prefix || 'p/') : undefined)
    return {
      prefix: bytes(prefix),
      from: bound(),
      before: bound(),
      after: bound(),
      reverse: this.chance(0.4),
      limit: this.pick([undefined, undefined, 1, 5]),
      delimiter: this.chance(0.15) ? bytes('/') : undefined,
      [isJson ? 'whereJson' : 'where']: conditions,
      siblings: conditions.length === 0 || this.chance(0.1),
    }
  }
}

describe('the indexes of filters', () => {
  const replace = useReplacements()
  const fleet = new MapFleet()
  afterEach(() => fleet.end())

  async function listed(client: ControlClient, query: DelimitedListOptions) {
    const listing = await client.list(query)
    return { lines: plain(await collect(listing)), ...listing.summary! }
  }

  /** Daemons also write by themselves, as when they share a TTL. So both listings are read again if the map has changed. */
  async function listedBothWays(client: ControlClient, query: DelimitedListOptions) {
    for (;;) {
      const before = (await client.status()).digest
      const view = await client.openView()
      const both = [await listed(view.client, query), await listed(client, query)] as const
      await view.close()
      if ((await client.status()).digest.context === before.context) return both
    }
  }

  /** The token of a collection differs in a view. */
  const withoutTokens = (lines: unknown): unknown =>
    (lines as object[]).map((line) => ({ ...line, token: '' }))

  async function converge(daemons: Daemon[]): Promise<void> {
    await until('all have the same items', async () => {
      const all = await Promise.all(daemons.map((one) => one.status()))
      return new Set(all.map(({ digest }) => digest.context)).size === 1
    })
  }

  for (let seed = SEED; seed < SEED + SCALE; seed++) {
    it(`give the listings of a scan, on a member and a read-only leaf (seed ${seed})`, async () => {
      const draw = new Draw(seed)
      const budgets = new Set<CacheBudget>()
      const { makeRoom } = CacheBudget.prototype as { makeRoom: (kept: never) => boolean }
      const short = new Seeded(seed, 'memory')
      let isMemoryShort = false
      replace(CacheBudget.prototype, 'makeRoom', function (this: CacheBudget, kept: never) {
        budgets.add(this)
        return !(isMemoryShort && short.chance(0.5)) && makeRoom.call(this, kept)
      })
      const hub = await fleet.found()
      const peer = await fleet.join({ name: 'peer' })
      await fleet.admin.grant({ pattern: 'shop', map: 'default', access: 'read' })
      const shop = await fleet.join({ name: 'shop', leaf: true })
      await until('the leaf holds the map', () => shop.maps.names().includes('default'))
      const scanned = { indexed: 0, plain: 0, found: 0 }
      for (let round = 0; round < 12; round++) {
        // The two daemons write at once, so their values are concurrent.
        await Promise.all(
          [hub, peer].map((daemon) =>
            daemon.writeBlock(
              Array.from({ length: round === 0 ? 300 : 40 }, () =>
                draw.write(Date.now() + draw.pick([2, 4, 400]) * HOUR_MS),
              ),
            ),
          ),
        )
        // Each creates the same counters, so their sums change when one of the two parts expires.
        const counters = Array.from({ length: 12 }, () => draw.key())
        await Promise.all([
          hub.writeBlock(count(counters, 5n, 2)),
          peer.writeBlock(count(counters, 7n, 400)),
        ])
        await converge([hub, peer, shop])
        isMemoryShort = round % 4 === 3
        for (let n = 0; n < 40; n++) {
          if (isMemoryShort && draw.chance(0.2)) for (const one of budgets) one.takeRoom(2 ** 40)
          if (isMemoryShort) for (const one of budgets) one.setRoom(draw.pick([200_000, 2 ** 30]))
          const [name, query] = [draw.pick(['hub', 'shop']), draw.query()]
          const hoursAhead = draw.pick([0, 0, 3, 5, 200])
          const client = fleet.client(name, 'default')
          const [expected, found] = await ahead(hoursAhead * HOUR_MS, () =>
            listedBothWays(client, query),
          )
          const what = JSON.stringify(plain({ name, hoursAhead, query }))
          assert.deepEqual(withoutTokens(found.lines), withoutTokens(expected.lines), what)
          scanned.indexed += found.scanned
          scanned.plain += expected.scanned
          scanned.found += found.count
        }
      }
      assert.ok(scanned.found > 500 && scanned.indexed < scanned.plain, JSON.stringify(scanned))
    })
  }

  /** Moves the clock of readers only, so values and tombstones expire and return without a commit. */
  async function ahead<T>(ms: number, read: () => Promise<T>): Promise<T> {
    const { replace: replaceNow, restore } = replacements()
    for (const name of ['getEntry', 'getHashField', 'listElements'] as const) {
      const method = Reflect.get(EntryReader.prototype, name) as (...args: unknown[]) => unknown
      replaceNow(EntryReader.prototype, name, function (this: EntryReader, ...args: unknown[]) {
        return method.apply(this, [...args.slice(0, -1), (args.at(-1) as number) + ms])
      })
    }
    return read().finally(restore)
  }
})
