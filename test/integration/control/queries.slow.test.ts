/** Random queries of a real daemon have the answers of a sorted array, and read little more than they return. */
import assert from 'node:assert/strict'
import type { Operation, ScanOptions } from '../../../src/api/daemon.ts'
import { COLLECTIONS } from '../../../src/api/data-types.ts'
import { RequestSender } from '../../../src/control/client/requests.ts'
import { formatQueryString } from '../../../src/control/format/percent.ts'
import { DATABASES_PREFIX, databasePrefix } from '../../../src/core/data-types/index.ts'
import { fromBinaryString as bytes, toBinaryString } from '../../../src/core/dots/bytes.ts'
import { Replica } from '../../../src/core/map/replica.ts'
import { collect } from '../../harness/control.ts'
import { clear, describeEachMap } from '../../harness/each-map.ts'
import type { ServedMap } from '../../harness/each-map.ts'
import { objectsOf } from '../../harness/entry-views.ts'
import { useReplacements } from '../../harness/replacements.ts'
import { Seeded } from '../../harness/seeded.ts'

const HOUR_MS = 3_600_000
const LETTERS = ['\0', '\x01', '/', '/', 'a', 'b', '\xff']
const VALUES = ['1', '2', '2.0', '10', '-3.5', 'x', '']
const DATABASE_NUMBERS = [0, 0, 1, 15]

type Fields = Record<string, string>
type Condition = [field: string, operator: '=' | '<' | '<=' | '>' | '>=', operand: string]

interface Query {
  database: number
  prefix: string
  from: string | undefined
  before: string | undefined
  after: string | undefined
  delimiter: string | undefined
  limit: number | undefined
  reverse: boolean
  where: Condition[]
}

const word = (random: Seeded, least: number, most: number): string =>
  Array.from({ length: random.int(least, most) }, () => random.pick(LETTERS)).join('')

/** The writes of one key of any type. A hash also gives its fields. */
function drawKey(random: Seeded, key: Uint8Array): { writes: Operation[]; fields?: Fields } {
  const value = bytes(random.pick(VALUES))
  if (random.chance(0.5)) {
    const others: Operation[] = [
      { op: 'put', key, value },
      { op: 'incr', key },
      { op: 'sadd', key, member: value },
      { op: 'zadd', key, member: value, score: 1 },
      { op: 'rpush', key, value },
    ]
    return { writes: [random.pick(others)] }
  }
  const names = random.some('f g h i j k l m n o p'.split(' '), random.pick([1, 5, 11])).sort()
  const fields = Object.fromEntries(names.map((name) => [name, random.pick(VALUES)]))
  const writes = Object.entries(fields).map(([name, text]): Operation => {
    const field = bytes(name)
    return text === '10'
      ? { op: 'hincr', key, field, by: 10n }
      : { op: 'hset', key, field, value: bytes(text) }
  })
  return { writes, fields }
}

function drawQuery(random: Seeded): Query {
  const sometimes = <T>(value: T): T | undefined => (random.chance(0.35) ? value : undefined)
  const prefix = word(random, 0, 1)
  const condition = (): Condition => [
    random.pick(['f', 'g']),
    random.pick(['=', '<', '<=', '>', '>='] as const),
    random.pick(['2', '10', '-3.5']),
  ]
  return {
    database: random.pick(DATABASE_NUMBERS),
    prefix,
    from: sometimes(prefix + word(random, 0, 2)),
    before: sometimes(prefix + word(random, 0, 3)),
    after: sometimes(prefix + word(random, 0, 3)),
    delimiter: sometimes(random.pick(['/', '/', 'a/', '\xff'])),
    limit: sometimes(random.int(1, 12)),
    reverse: random.chance(0.5),
    where: Array.from({ length: random.pick([0, 0, 1, 2]) }, condition),
  }
}

function meets(fields: Fields | undefined, [field, operator, operand]: Condition): boolean {
  const [a, b] = [Number.parseFloat(fields?.[field] ?? ''), Number(operand)]
  return { '=': fields?.[field] === operand, '<': a < b, '<=': a <= b, '>': a > b, '>=': a >= b }[
    operator
  ]
}

function inRange(map: Map<string, unknown>, { prefix, from = '', before = '\u0100' }: Query) {
  return [...map.keys()]
    .filter((key) => key.startsWith(prefix) && key >= from && key < before)
    .sort()
}

function expectedLines(map: Map<string, Fields | undefined>, query: Query): object[] {
  const { prefix, delimiter, after, reverse, where, limit } = query
  const folderOf = (key: string): string | undefined => {
    const at = delimiter === undefined ? -1 : key.indexOf(delimiter, prefix.length)
    return at === -1 ? undefined : key.slice(0, at + delimiter!.length)
  }
  const nameOf = (key: string): string => folderOf(key) ?? key
  const keys = inRange(map, query).filter((key) => where.every((one) => meets(map.get(key), one)))
  const names = [...new Set(keys.map(nameOf))]
  return (reverse ? names.reverse() : names)
    .filter(
      (name) => after === undefined || (reverse ? name < nameOf(after) : name > nameOf(after)),
    )
    .slice(0, limit)
    .map((name) => (folderOf(name) ? { folder: name } : { key: name, fields: map.get(name) }))
}

function textIn(line: Record<string, unknown>, name: string): string | undefined {
  const [text, base64] = [line[name], line[`${name}Base64`]] as (string | undefined)[]
  return base64 === undefined ? text && toBinaryString(Buffer.from(text)) : atob(base64)
}

function plainLine(line: Record<string, unknown>): object {
  const folder = textIn(line, 'folder')
  if (folder !== undefined) return { folder }
  const pairs = (line.fields as Fields[] | undefined)?.map(({ field, value }) => [field, value])
  return { key: textIn(line, 'key'), fields: pairs && (Object.fromEntries(pairs) as Fields) }
}

async function ask({ socketPath }: ServedMap, path: string): Promise<Record<string, unknown>[]> {
  return objectsOf(
    String(await new RequestSender({ socketPath }).fetchBody({ method: 'GET', path })),
  )
}

/** A test moves the clock, so each has daemons of its own. */
function randomQueries(served: ServedMap): void {
  const replace = useReplacements()

  /** Writes keys, of which some are deleted or have expired. Returns the visible ones of each database. */
  async function fill(random: Seeded, hasKeysWithSubkeyPrefix: boolean) {
    const maps = Array.from({ length: 16 }, () => new Map<string, Fields | undefined>())
    const used = new Set<string>()
    const all: Operation[] = []
    const now = Date.now()
    for (let n = 0; n < 400; n++) {
      const database = random.pick(DATABASE_NUMBERS)
      const name = word(random, 1, 4)
      const whole = databasePrefix(database) + name
      if (used.has(whole) || (!hasKeysWithSubkeyPrefix && name.startsWith('\0\xff'))) continue
      used.add(whole)
      const key = bytes(whole)
      const { writes, fields } = drawKey(random, key)
      const fate = random.pick(['stays', 'stays', 'has a TTL', 'expires', 'is deleted'])
      all.push(...writes)
      if (fate === 'is deleted') all.push({ op: 'delete', key })
      else if (fate === 'expires') all.push({ op: 'expire', key, expiresAt: now + HOUR_MS })
      else maps[database]!.set(name, fields)
      if (fate === 'has a TTL') all.push({ op: 'expire', key, expiresAt: now + 9 * HOUR_MS })
    }
    if (hasKeysWithSubkeyPrefix) {
      all.push({ op: 'put', key: bytes('\0\xffaaaaa'), value: bytes('1') })
      maps[0]!.set('\0\xffaaaaa', undefined)
    }
    await served.map.write(all)
    replace(Date, 'now', () => now + 2 * HOUR_MS)
    return maps
  }

  for (const seed of [1, 2]) {
    it(`match a sorted-array model, with seed ${seed}`, async () => {
      const random = new Seeded(seed)
      const maps = await fill(random, seed === 2)
      let found = 0
      for (let n = 0; n < 120; n++) {
        const query = drawQuery(random)
        const { database, limit, reverse, where } = query
        const [prefix, from, before, after, delimiter] = (
          ['prefix', 'from', 'before', 'after', 'delimiter'] as const
        ).map((name) => (query[name] === undefined ? undefined : bytes(query[name])))
        const conditions = where.map((one) => one.join(''))
        const all = { database, prefix, from, before, after, delimiter, limit, reverse }
        const path = `/v1/keys${formatQueryString({ ...all, where: conditions })}`
        const expected = expectedLines(maps[database]!, query)
        const lines = await ask(served, `${path}&fields=true`)
        if (where.length > 0) assert.equal(lines.pop()?.count, expected.length, path)
        assert.deepEqual(lines.map(plainLine), expected, path)
        found += expected.length
        if (n % 4 !== 0) continue
        assert.equal((await ask(served, `${path}&count=true`))[0]?.count, expected.length, path)
        if (database !== 0 || (query.prefix === '' && from === undefined)) continue
        const exported = await ask(
          served,
          `/v1/export${formatQueryString({ prefix, from, before })}`,
        )
        assert.deepEqual(
          exported.map((line) => textIn(line, 'key')),
          inRange(maps[0]!, query),
          path,
        )
      }
      assert.ok(found > 500, `only ${found} lines were compared`)
      assert.deepEqual(
        served.map.scan({
          from: bytes(DATABASES_PREFIX),
          before: bytes(`${DATABASES_PREFIX}\xff`),
          limit: 1,
        }),
        [],
      )
    })
  }
}

describeEachMap('random key range queries', randomQueries, { isIsolated: true })

describeEachMap('queries', (served) => {
  const replace = useReplacements()
  beforeEach(() => clear(served))

  it('by score match a sorted-array model', async () => {
    const random = new Seeded(3)
    const key = bytes('z')
    const score = (): number =>
      random.pick([-Infinity, Infinity, 0.5, random.int(-9, 9), random.int(-9, 9)])
    const all = Array.from({ length: 60 }, (_, n) => ({ member: String(100 + n), score: score() }))
    await served.map.write(
      all.map((one) => ({ op: 'zadd', key, ...one, member: bytes(one.member) })),
    )
    all.sort((a, b) => Math.sign(a.score - b.score) || 0)
    for (let n = 0; n < 60; n++) {
      const bounds = {
        ...(n % 2 === 0 && { from: score() }),
        ...(n % 3 !== 0 && { before: score() }),
      }
      const range = { ...bounds, reverse: random.chance(0.5), start: random.pick([0, 0, 2, -3]) }
      const { from = -Infinity, before = NaN, reverse, start } = range
      const some = all.filter((one) => one.score >= from && !(one.score >= before))
      assert.deepEqual(
        (await collect(await served.client.kinds.lines(key, COLLECTIONS.zset, range))).map(
          ({ member }) => member,
        ),
        (reverse ? some.reverse() : some).slice(start).map(({ member }) => member),
        formatQueryString(range),
      )
    }
  })

  it('need the same number of index lookups in a large map as in a small one', async () => {
    let [searches, isScanning] = [0, false]
    // Replication searches too, and another daemon in this process has the same class.
    const scan = served.map.scan.bind(served.map)
    replace(served.map, 'scan', (options: ScanOptions) => {
      isScanning = true
      const entries = scan(options)
      isScanning = false
      return entries
    })
    for (const name of ['fromKey', 'rankOfName', 'siblings'] as const) {
      const search: (key: string) => unknown = Replica.prototype[name]
      replace(Replica.prototype, name, function (this: Replica, key: string) {
        if (isScanning) searches++
        return search.call(this, key) as never
      })
    }
    const [field, value] = [bytes('f'), bytes('v')]
    await served.map.put(bytes(`${databasePrefix(1)}key`), value)
    const costs = async (first: number, end: number): Promise<number[]> => {
      const names = Array.from({ length: end - first }, (_, n) => 10_000 + first + n)
      await served.map.write(
        names.flatMap((n): Operation[] => [
          { op: 'hset', key: bytes(`a/${n}`), field, value },
          { op: 'put', key: bytes(`b/${n}`), value },
        ]),
      )
      const all: number[] = []
      for (const query of [
        'prefix=a/&reverse=true&limit=10',
        'prefix=b/&reverse=true&limit=10',
        'from=a/10100&before=a/10110',
        'delimiter=/',
        'delimiter=/&reverse=true',
        'database=1',
      ]) {
        searches = 0
        assert.notEqual((await ask(served, `/v1/keys?${query}`)).length, 0)
        assert.notEqual(searches, 0)
        all.push(searches)
      }
      return all
    }
    assert.deepEqual(await costs(0, 300), await costs(300, 1500))
  })

  it('with a filter yield to the event loop, and report how many keys they scanned', async () => {
    const keys = Array.from({ length: 1000 }, (_, n) => bytes(String(1000 + n)))
    await served.map.write(keys.map((key) => ({ op: 'hset', key, field: bytes('n'), value: key })))
    const select = served.map.select.bind(served.map)
    let [inTurn, most] = [0, 0]
    replace(served.map, 'select', (...args: Parameters<typeof select>) => {
      const candidates = select(...args)
      most = Math.max(most, (inTurn += candidates.entries.length))
      setImmediate(() => (inTurn = 0))
      return candidates
    })
    const listing = await served.client.list({ where: ['n>=1900'], limit: 2 })
    assert.equal((await collect(listing)).length, 2)
    assert.deepEqual(listing.summary, { count: 2, scanned: 902 })
    assert.ok(most > 0 && most < 500, `${most} keys in one turn`)
  })
})
