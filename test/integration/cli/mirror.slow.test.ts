/** `hearsay mirror`, with real daemons and a real PostgreSQL. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'

import type { Operation } from '../../../src/api/daemon.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import { Mirror } from '../../../src/forward/mirror/mirror.ts'
import { readSettings } from '../../../src/forward/postgres/settings.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { DaemonMap } from '../../../src/index.ts'
import { parseLines } from '../../harness/cli.ts'
import { bytes, PROJECT_ROOT, skipBecause, until } from '../../harness/daemons.ts'
import { hasSynced, MapFleet } from '../../harness/map-fleet.ts'
import { Postgres, postgresBin } from '../../harness/postgres.ts'
import { replacements } from '../../harness/replacements.ts'
import { typingAt } from '../../harness/typing.ts'

const put = (key: string, value: string | Uint8Array = '1'): Operation & { op: 'put' } => ({
  op: 'put',
  key: bytes(key),
  value: typeof value === 'string' ? bytes(value) : value,
})
const hset = (key: string, field: string, value: string | Uint8Array) =>
  ({ ...put(key, value), op: 'hset', field: bytes(field) }) as const

describe('hearsay mirror', () => {
  const fleet = new MapFleet()
  const { replace, restore } = replacements()
  let postgres: Postgres
  let stops: (() => Promise<void>)[]

  before(async function () {
    if (postgresBin() === undefined) skipBecause(this, 'needs PostgreSQL')
    postgres = await Postgres.create()
  })
  after(() => postgres?.close())
  beforeEach(async () => {
    stops = []
    replace(process, 'env', { PATH: process.env['PATH'] })
    await postgres.query('drop schema public cascade; create schema public')
    await fleet.found({ extraSockets: [{ path: fleet.path('read.sock'), access: 'read' }] })
    await hasSynced(fleet.hub, 'default')
  })
  afterEach(async () => {
    for (const stop of stops) await stop()
    restore()
    await fleet.end()
  })

  const type = (...words: string[]) => typingAt(fleet.path('read.sock'))(words)
  const once = (...words: string[]) => type('mirror', '--once', '--to', postgres.url, ...words)
  const copied = async (...words: string[]): Promise<number> => {
    const { code, out, err } = await once('--json', ...words)
    assert.deepEqual([code, err], [0, ''])
    return (JSON.parse(out) as { delivered: number }).delivered
  }
  const column = async (sql: string): Promise<unknown[]> =>
    (await postgres.query(sql)).map((row) => Object.values(row)[0])
  const rows = (): Promise<unknown[]> =>
    column(
      `select map || ' ' || key || ' ' || value::text from hearsay_keys order by map, key_bytes`,
    )
  const has = (...expected: string[]): Promise<unknown> =>
    until(expected.join(), async () => (await rows().catch(() => ['?'])).join() === expected.join())

  function start(at = 'hub', pattern?: string) {
    const abort = new AbortController()
    const said: string[] = []
    const mirror = new Mirror(fleet.client(at, pattern), {
      settings: readSettings(postgres.url, {}),
      table: 'hearsay_keys',
      prefix: bytes('p/'),
      pattern,
      timeoutMs: 60_000,
      once: false,
      signal: abort.signal,
      say: (line) => said.push(line),
    })
    const running = mirror.run().catch((error: Error) => assert.equal(error.name, 'AbortError'))
    stops.push(async () => {
      abort.abort()
      await running
    })
    const says = (line: RegExp) => until(String(line), () => said.some((one) => line.test(one)))
    return { mirror, says }
  }

  async function createMap(name: string): Promise<DaemonMap> {
    await fleet.admin.createMap({ name })
    await hasSynced(fleet.hub, name)
    return fleet.hub.map(name)
  }

  it('stores every type with exact digits, through a read-only socket', async () => {
    const big = '9007199254740993'
    const expiresAt = Date.now() + 3_600_001
    await fleet.hub.write([
      { op: 'incr', key: bytes('counter'), by: BigInt(big) },
      { op: 'incrfloat', key: bytes('float'), by: '0.1' },
      hset('hash', 'id', big),
      hset('hash', 'name', 'Ann "A"'),
      hset('hash', 'raw', Uint8Array.of(0, 255)),
      hset('hash', 'tags', '["a"]'),
      { ...put('json', `{"n":\n${big}.10}`), expiresAt },
      { op: 'rpush', key: bytes('list'), value: bytes('b') },
      { op: 'lpush', key: bytes('list'), value: bytes('7') },
      { op: 'sadd', key: bytes('set'), member: bytes('1') },
      { op: 'sadd', key: bytes('set'), member: bytes('\\x00') },
      { op: 'zadd', key: bytes('zset'), member: bytes('a'), score: 0.1 },
      { op: 'zadd', key: bytes('zset'), member: bytes('b'), score: Infinity },
    ])
    assert.equal(await copied(), 7)
    assert.deepEqual(
      await column(`select type || ' ' || value::text from hearsay_keys order by key`),
      [
        `counter ${big}`,
        'counter 0.1',
        `hash {"id": ${big}, "raw": "\\\\x00ff", "name": "Ann \\"A\\"", "tags": ["a"]}`,
        `string {"n": ${big}.10}`,
        'list [7, "b"]',
        'set ["1", "\\\\x5c783030"]',
        'zset {"a": 0.1, "b": "inf"}',
      ],
    )
    const deadlines = 'select expires_at from hearsay_keys where expires_at is not null'
    assert.deepEqual(await column(deadlines), [new Date(expiresAt)])
    const { out } = await type('mirror', 'j', '--dry-run')
    assert.equal(parseLines(out).length, 1)
    assert.match(out, /^\{"map":"default","key":"json",.*"value":\{"n": 9007199254740993\.10\}\}$/m)
  })

  it('stores as text or bytes what jsonb cannot hold, and counts siblings', async () => {
    const texts = [
      '',
      '007',
      '"\\u0000"',
      '["\\ud800"]',
      '1e999999',
      `'); drop table hearsay_keys; --`,
    ]
    const binary = Buffer.of(0xff, 0)
    await fleet.hub.write([
      ...texts.map((text, at) => put(`a${at}`, text)),
      put('json', '["\\ud83c\\udf0d", "\\\\u0000", "3e12345"]'),
      { op: 'put', key: binary, value: binary },
      hset('fields', 'f', '1'),
      { ...hset('fields', 'f', '2'), beside: true },
    ])
    const { token } = await fleet.hub.put(bytes('two'), bytes('0'))
    for (const value of ['1', '2']) await fleet.hub.put(bytes('two'), bytes(value), { token })
    await copied()
    const select = (what: string, where: string) =>
      column(`select ${what} from hearsay_keys where ${where} order by key`)
    assert.deepEqual(await select('value_text', 'value_text is not null'), texts)
    assert.deepEqual(await select('value', `key = 'json'`), [['🌍', '\\u0000', '3e12345']])
    assert.deepEqual(await select('key_bytes || value_bytes', 'key is null'), [
      Buffer.concat([binary, binary]),
    ])
    assert.deepEqual(await select('value', 'siblings = 2'), [{ f: 2 }, 2])
  })

  it('stores as text the JSON whose escapes a database without UTF-8 refuses', async () => {
    const euro = '"\\u20ac"'
    await fleet.hub.write([put('a', euro), put('b', '"\\u0041"'), hset('c', 'f', euro)])
    for (const encoding of ['latin1', 'sql_ascii']) {
      await postgres.query(`create database ${encoding} encoding ${encoding} template template0`)
      const url = postgres.url.replace(/postgres$/, encoding)
      assert.equal((await type('mirror', '--once', '--to', url)).code, 0)
      const sql = 'select value, value_text from hearsay_keys order by key'
      assert.deepEqual(await postgres.query(sql, encoding), [
        { value: null, value_text: euro },
        { value: 'A', value_text: null },
        { value: { f: euro }, value_text: null },
      ])
    }
  })

  it('keeps bytes apart from the texts and JSON strings that look like them', async () => {
    const values = [Buffer.of(0xff), '\\xff', '"\\\\xff"', ' "\\u005cxyz"']
    await fleet.hub.write(values.map((value, at) => hset('fields', `f${at}`, value)))
    await copied()
    assert.deepEqual(
      await column('select one.value::bytea from hearsay_keys, jsonb_each_text(value) one'),
      [Buffer.of(0xff), ...['\\xff', '\\xff', '\\xyz'].map((text) => Buffer.from(text))],
    )
  })

  it('goes on from its position, also after a restart of the daemon', async () => {
    await fleet.hub.write([put('p/a'), put('p/b'), put('p/c'), hset('p/d', 'f', '1'), put('p/e')])
    assert.equal(await copied('p/'), 5)
    await fleet.hub.write([
      put('p/a', '1.0'),
      { op: 'delete', key: bytes('p/b') },
      { op: 'expire', key: bytes('p/d'), expiresAt: Date.now() + 3_600_000 },
    ])
    await fleet.stop()
    await fleet.restart('hub', {
      networkKey: fleet.path('fleet.key'),
      extraSockets: [{ path: fleet.path('read.sock'), access: 'read' }],
    })
    assert.equal(await copied('p/'), 3)
    await has('default p/a 1.0', 'default p/c 1', 'default p/d {"f": 1}', 'default p/e 1')
    assert.deepEqual(await column('select key from hearsay_keys where expires_at is not null'), [
      'p/d',
    ])
  })

  it('without a position writes only the rows that differ, and spares other maps and prefixes', async () => {
    const keys = Array.from({ length: 5500 }, (_, i) => `p/${String(i).padStart(4, '0')}`)
    await fleet.hub.writeBlock(keys.map((key) => put(key)))
    await copied('p/')
    await postgres.query(`
      insert into hearsay_keys (map, key, key_bytes, type, value, siblings)
        select map, key, convert_to(key, 'UTF8'), 'string', '0', 1 from (
          select 'default', 'p/0999-' || n from generate_series(1, 5500) n
          union values ('default', 'p/'), ('default', 'p/z'), ('default', 'p0'), ('other', 'p/x')) as stale (map, key);
      update hearsay_keys set value = '5' where key = 'p/2000';
      delete from hearsay_keys where key = 'p/1000';
      delete from hearsay_keys_positions;
      create table earlier as select key, xmin::text as version from hearsay_keys`)
    await copied('p/')
    assert.deepEqual(await rows(), [
      ...keys.map((key) => `default ${key} 1`),
      'default p0 0',
      'other p/x 0',
    ])
    const rewritten = `select key from hearsay_keys left join earlier using (key)
      where version is distinct from hearsay_keys.xmin::text order by key`
    assert.deepEqual(await column(rewritten), ['p/1000', 'p/2000'])
    await postgres.query('truncate hearsay_keys')
    assert.equal(await copied('p/'), keys.length)
  })

  for (const endsView of [false, true]) {
    it(`commits no half of a write that comes during a copy${endsView ? ', if the view ends' : ''}`, async () => {
      const between = Array.from({ length: 1000 }, (_, i) => put(`p/m${i}`))
      await fleet.hub.writeBlock([put('p/a'), ...between, hset('p/z', 'n', '1')])
      const { exportKeys, openView } = ControlClient.prototype as unknown as Record<
        string,
        Function
      >
      let [reads, closeView] = [0, async (): Promise<void> => undefined]
      replace(ControlClient.prototype, 'openView', async function (this: ControlClient) {
        const view = (await openView!.call(this)) as Awaited<ReturnType<ControlClient['openView']>>
        closeView = () => view.close()
        return view
      })
      replace(
        ControlClient.prototype,
        'exportKeys',
        async function (this: ControlClient, keys: unknown) {
          if (++reads === 2) await fleet.hub.write([put('p/a', '2'), hset('p/z', 'n', '2')])
          if (reads === 2 && endsView) await closeView()
          return exportKeys!.call(this, keys) as ReturnType<ControlClient['exportKeys']>
        },
      )
      const ends = () =>
        column(`select value from hearsay_keys where key in ('p/a', 'p/z') order by key`)
      await copied('p/')
      assert.deepEqual(await ends(), endsView ? [2, { n: 2 }] : [1, { n: 1 }])
      await copied('p/')
      assert.deepEqual(await ends(), [2, { n: 2 }])
    })
  }

  it('names a rejected key once, copies the others, and retries it', async () => {
    await fleet.hub.write([put('p/kept'), put('p/used')])
    await copied('p/')
    await postgres.query(`
      alter table hearsay_keys add constraint small check (value <> '9');
      create table orders (key text, map text, foreign key (key, map) references hearsay_keys (key, map) initially deferred);
      insert into orders values ('p/used', 'default')`)
    await fleet.hub.write([
      put('p/a'),
      put('p/kept', '9'),
      { op: 'delete', key: bytes('p/used') },
      put('p/z'),
    ])
    const { code, err } = await once('p/')
    assert.equal(code, 1)
    assert.match(err, /p\/kept in the map default was rejected: .*check constraint "small"/)
    assert.match(err, /p\/used in the map default was rejected: .*foreign key/)
    await has('default p/a 1', 'default p/kept 1', 'default p/used 1', 'default p/z 1')
    assert.equal(
      (await once('p/')).err,
      'hearsay: rejected keys: 2; see the table hearsay_keys_rejected\n',
    )
    await postgres.query('alter table hearsay_keys drop constraint small; drop table orders')
    await copied('p/')
    await has('default p/a 1', 'default p/kept 9', 'default p/z 1')
  })

  it('rejects a collection that is too large for a row', async () => {
    // Each of these bytes takes two characters.
    const value = Buffer.alloc(2 ** 20)
    for (let i = 0; i < 33; i++) await fleet.hub.write([hset('p/large', `f${i}`, value)])
    await fleet.hub.write([put('p/small')])
    assert.match(
      (await once('p/')).err,
      /p\/large in the map default was rejected: it has more than 64/,
    )
    await has('default p/small 1')
  })

  it('takes a missing column for an outage, and blames no key', async () => {
    await copied('p/')
    await postgres.query('alter table hearsay_keys drop column siblings')
    await fleet.hub.write([put('p/a'), put('p/b')])
    const { code, err } = await once('p/')
    assert.equal(code, 1)
    assert.match(err, /^hearsay: delivery to .* failed: column "siblings" .*\n$/)
  })

  it('follows new maps, expiries and a crash of PostgreSQL, and keeps the rows of a dropped map', async () => {
    const first = await createMap('shop-1')
    await fleet.hub.write([put('p/other')])
    await first.write([put('p/a'), put('p/b'), put('q')])
    const { says, mirror } = start('hub', 'shop-*')
    await has('shop-1 p/a 1', 'shop-1 p/b 1')
    await postgres.kill()
    await first.write([{ op: 'expire', key: bytes('p/a'), expiresAt: Date.now() + 500 }])
    await says(/failed, retrying/)
    assert.ok(mirror.progress.backlogMs > 0)
    await postgres.start()
    await has('shop-1 p/b 1')
    await (await createMap('shop-2')).write([put('p/c')])
    await fleet.admin.dropMap('shop-1')
    await says(/the map shop-1 was dropped.*Its rows stay/)
    await has('shop-1 p/b 1', 'shop-2 p/c 1')
    await until('no backlog', () => mirror.progress.backlogMs === 0)
  })

  it('lets one of two hubs write, and the other take over when that daemon stops', async () => {
    const other = await fleet.join({ name: 'other' })
    await other.write([put('p/a')])
    start('other')
    await has('default p/a 1')
    const standby = start('hub')
    await standby.says(/stands by/)
    assert.equal((await once('p/')).code, 1)
    assert.equal(standby.mirror.progress.delivered, 0)
    await other.stop()
    await standby.says(/takes over/)
    await fleet.hub.write([put('p/a', '2')])
    await has('default p/a 2')
  })

  it('hands the lock from a hub without peers to one that has a leaf', async () => {
    // A fleet of its own stands for a hub that is cut off.
    const alone = await fleet.start('alone')
    await alone.write([put('p/a', '1')])
    await fleet.hub.write([put('p/a', '2')])
    const cutOff = start('alone')
    await has('default p/a 1')
    const standby = start('hub')
    await standby.says(/stands by/)
    await alone.write([put('p/b')])
    await has('default p/a 1', 'default p/b 1')
    await fleet.join({ name: 'pump', leaf: true, ownMap: true })
    await cutOff.says(/has no peers/)
    await has('default p/a 2')
    await cutOff.says(/stands by/)
  })

  it('creates no table beside one that does not fit', async () => {
    await postgres.query('create table orders (id int)')
    const { code, err } = await once('--table', 'orders')
    assert.equal(code, 1)
    assert.match(err, /column "\w+" .*does not exist/)
    const tables = `select tablename from pg_tables where schemaname = 'public'`
    assert.deepEqual(await column(tables), ['orders'])
  })

  it('deletes no row for a daemon that has not finished its first sync', async () => {
    await fleet.hub.write([put('p/a')])
    await copied('p/')
    await fleet.start('new', { bootstrap: [`/ip4/127.0.0.1/tcp/1/p2p/${fleet.hub.peerId}`] })
    const atNew = typingAt(defaultConfig(fleet.path('new')).socket.path)
    const { code, err } = await atNew(['mirror', 'p/', '--once', '--to', postgres.url])
    assert.deepEqual([code, await rows()], [1, ['default p/a 1']])
    assert.match(err, /NOT_READY/)
  })

  it("answers the guide's query, which joins profiles with forwarded sales", async () => {
    const customers = await createMap('customers')
    await customers.write([hset('profiles/7', 'name', 'Ann')])
    const shop = await createMap('shop-1')
    await shop.write([
      put('sales/1', '{"customer":7,"total":1.10}'),
      put('sales/2', '{"customer":7,"total":2.20}'),
    ])
    const atHub = typingAt(defaultConfig(fleet.path('hub')).socket.path)
    await atHub(['--map', 'shop-*', 'forward', 'sales/', '--once', '--to', postgres.url])
    await copied('profiles/', '--map', 'customers')
    const guide = readFileSync(path.join(PROJECT_ROOT, 'docs/guides/mirror.md'), 'utf8')
    assert.deepEqual(await postgres.query(/```sql\n([^]*?)```/.exec(guide)![1]!), [
      { shop: 'shop-1', name: 'Ann', spent: '3.30' },
    ])
  })

  it('rejects invalid usage without echoing credentials', async () => {
    for (const [words, message] of [
      [[], /the target is missing/],
      [['--to', 'https://secret@127.0.0.1:1'], /must look like postgres/],
      [['--to', 'postgres://me:secret@127.0.0.1:1/db'], /could see the password/],
      [['--to', postgres.url, '--table', 'x'.repeat(54)], /up to 53 bytes/],
    ] as const) {
      const { code, err } = await type('mirror', ...words)
      assert.equal(code, 2, err)
      assert.match(err, message)
      assert.doesNotMatch(err, /secret/)
    }
  })
})
