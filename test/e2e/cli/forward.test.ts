/** `hearsay forward` as a process, into a real PostgreSQL. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'

import { defaultConfig } from '../../../src/index.ts'
import type { Daemon } from '../../../src/index.ts'
import { certify } from '../../harness/certificates.ts'
import { finished, Home } from '../../harness/cli.ts'
import { bytes, PROJECT_ROOT, skipBecause, until } from '../../harness/daemons.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { Postgres, postgresBin } from '../../harness/postgres.ts'

const read = (file: string): string => readFileSync(path.join(PROJECT_ROOT, file), 'utf8')

describe('the PostgreSQL forwarder ("hearsay forward")', () => {
  const daemons = new EmbeddedCluster()
  let postgres: Postgres
  let home: Home
  let daemon: Daemon
  let env: Record<string, string>

  before(async function () {
    if (postgresBin() === undefined) skipBecause(this, 'needs PostgreSQL')
    postgres = await Postgres.create()
  })
  after(() => postgres?.close())

  beforeEach(async () => {
    home = new Home()
    daemon = await daemons.start('hub')
    env = { HEARSAY_SOCKET: defaultConfig(daemons.path('hub')).socket.path }
    await postgres.query('drop schema public cascade; create schema public')
  })
  afterEach(async () => {
    await home.close()
    await daemons.end()
  })

  const once = (words: string[], more: Record<string, string> = {}) =>
    home.run('hearsay', ['forward', 'out/', '--once', ...words], { env: { ...env, ...more } })
  const put = (key: string, value = key) => daemon.put(bytes(`out/${key}`), bytes(value))
  const left = (): string[] =>
    daemon.scan({ limit: 100 }).map(({ key }) => Buffer.from(key).toString())
  const values = async (table = 'hearsay'): Promise<unknown[]> =>
    (await postgres.query(`select value from ${table} order by key`)).map(({ value }) => value)

  it('creates its table, stores any bytes safely, and records the arrival time', async () => {
    const texts = ['', 'NULL', `'); drop table hearsay; --`, '\\x00 "{a,b}"\r\n\t', 'grüße 🌍']
    for (const [i, text] of texts.entries()) await put(String(i), text)
    await daemon.put(bytes('out/nul'), bytes('a\0b'))
    const binary = Buffer.from('out/\xff', 'latin1')
    await daemon.put(binary, binary)
    const { dot, time, writer } = daemon.get(bytes('out/0'))!.siblings[0]!
    const before = new Date()
    const { code, err } = await once(['--to', postgres.url])
    assert.deepEqual([code, err, left()], [0, '', []])
    const rows = await postgres.query('select * from hearsay order by key')
    const { arrived, ...first } = rows[0]!
    assert.deepEqual(first, {
      id: `default/${dot.actor}:${dot.counter}`,
      map: 'default',
      key: 'out/0',
      value: '',
      key_bytes: null,
      value_bytes: null,
      time: new Date(time.ms),
      writer,
    })
    assert.ok((arrived as Date) >= before)
    assert.deepEqual(await values(), [...texts, null, null])
    assert.deepEqual(rows[5]!['value_bytes'], Buffer.from('a\0b'))
    assert.deepEqual([rows[6]!['key_bytes'], rows[6]!['value_bytes']], [binary, binary])
  })

  it('stores text as bytes if the database encoding may not represent it', async () => {
    await postgres.query(`create database latin encoding 'LATIN1' template template0`)
    await put('a', '🌍')
    assert.equal((await once(['--to', postgres.url.replace(/postgres$/, 'latin')])).code, 0)
    const rows = await postgres.query('select value_bytes from hearsay', 'latin')
    assert.deepEqual(rows, [{ value_bytes: bytes('🌍') }])
  })

  it('deduplicates rows in the documented partitioned table, and does not delete a key whose row violates a constraint', async () => {
    const [, schema] = /```sql\n(create table readings[^]*?)```/.exec(
      read('docs/guides/forward.md'),
    )!
    await postgres.query(`${schema!}; alter table readings add check (value <> 'bad')`)
    const { token } = await put('a')
    // The bad sibling keeps the key, so each run delivers the good one again.
    for (const value of ['good', 'bad']) await daemon.put(bytes('out/a'), bytes(value), { token })
    await put('b')
    for (let run = 0; run < 2; run++) {
      const { code, err } = await once(['--to', postgres.url, '--table', 'public.readings'])
      assert.deepEqual([code, left(), await values('readings')], [1, ['out/a'], ['good', 'b']])
      assert.match(err, /out\/a in the map default was rejected.*violates check constraint/)
    }
  })

  describe('with a table that refuses rows', () => {
    const trigger = (body: string, level = 'row'): string => `
      create function judge() returns trigger language plpgsql as $$ begin ${body}; return new; end $$;
      create trigger judge before insert on hearsay for each ${level} execute function judge()`
    const policy = (check: string): string => `
      alter table hearsay enable row level security;
      create policy judge on hearsay using (true) with check (${check})`
    const ifBad = (statement: string): string =>
      trigger(`if new.value = 'bad' then ${statement}; end if`)

    before(() => postgres.query(`create user hub password 'hub'`))
    beforeEach(async () => {
      await once(['--to', postgres.url])
      await postgres.query(
        'grant usage on schema public to hub; grant insert, select on hearsay to hub',
      )
      for (const key of ['a', 'b', 'bad', 'c']) await put(key)
    })
    const asHub = () =>
      once(['--json', '--to', postgres.url.replace('postgres@', 'hub@')], { PGPASSWORD: 'hub' })

    for (const [cause, sql] of Object.entries({
      'a row-level policy': policy(`value <> 'bad'`),
      'a trigger that lacks a table': ifBad('insert into missing values (1)'),
      'a trigger with the code of an outage': ifBad(`raise exception using errcode = '53100'`),
      'a trigger that ends the session': ifBad('perform pg_terminate_backend(pg_backend_pid())'),
    })) {
      it(`names and keeps the one row that ${cause} refuses, and delivers the others`, async () => {
        await postgres.query(sql)
        const { code, err } = await asHub()
        assert.deepEqual([code, left(), await values()], [1, ['out/bad'], ['a', 'b', 'c']])
        assert.match(err, /out\/bad in the map default/)
      })
    }

    for (const [cause, sql] of Object.entries({
      'a missing privilege': 'revoke insert on hearsay from hub',
      'a policy against all rows': policy('false'),
      'a broken trigger': trigger('insert into missing values (1)'),
      'a trigger against all statements': trigger('perform 1 / 0', 'statement'),
      'a full disk': trigger(`raise exception using errcode = 'disk_full'`),
    })) {
      it(`takes ${cause} for an outage, and rejects no row`, async () => {
        await postgres.query(sql)
        const { code, out, err } = await asHub()
        assert.deepEqual(
          [code, out, left().length],
          [1, '{"delivered":0,"rejected":0,"complete":false}\n', 4],
        )
        assert.match(err, /^hearsay: delivery to .* failed: .*\n$/)
      })
    }

    it('rejects no row if a trigger breaks while rows come one by one', async () => {
      const child = home.spawn('hearsay', ['forward', 'out/', '--to', postgres.url], { env })
      let log = ''
      child.stderr.on('data', (chunk: Buffer) => (log += String(chunk)))
      await until('an empty outbox', () => left().length === 0)
      await postgres.query(trigger('insert into missing values (1)'))
      await put('d')
      await until('the cause', () => /out\/d in the map default.*"missing"/.test(log))
      await postgres.query('create table missing (n int)')
      await until('the recovery', () => left().length === 0)
      assert.doesNotMatch(log, /rejected/)
    })

    it('shrinks a batch for which the table is too slow', async () => {
      const slow = `if current_setting('my.seen', true) = 'yes' then perform pg_sleep(600); end if`
      await postgres.query(trigger(`${slow}; perform set_config('my.seen', 'yes', true)`))
      const child = home.spawn(
        'hearsay',
        ['forward', 'out/', '--to', postgres.url, '--to-timeout', '1s'],
        { env },
      )
      const ran = finished(child)
      await until('an empty outbox', () => left().length === 0)
      child.kill()
      assert.deepEqual(await values(), ['a', 'b', 'bad', 'c'])
      assert.doesNotMatch((await ran).err, /rejected/)
    })
  })

  it('rejects a table without a primary key on id', async () => {
    await postgres.query('create table hearsay (id text)')
    await put('a')
    const { code, err } = await once(['--to', postgres.url])
    assert.deepEqual([code, left()], [1, ['out/a']])
    assert.match(err, /needs a primary key with the column id/)
  })

  for (const [part, isAccepted] of Object.entries({
    arrived: false,
    writer: false,
    serial: false,
    late: false,
    time: true,
    map: true,
    site: true,
    size: true,
  }))
    it(`${isAccepted ? 'accepts' : 'rejects'} the primary key (id, ${part})`, async () => {
      await postgres.query(`create table hearsay (id text, map text, key text, value text, key_bytes bytea,
        value_bytes bytea, time timestamptz, writer text, arrived timestamptz default now(), serial serial,
        site text default 'north', size int generated always as (length(value)) stored,
        late interval generated always as (arrived - time) stored, primary key (id, ${part}))`)
      await put('a')
      const { code, err } = await once(['--to', postgres.url])
      assert.deepEqual([code, await values()], isAccepted ? [0, ['a']] : [1, []])
      assert.match(
        err,
        isAccepted ? /^$/ : new RegExp(`primary key .* has ${part}, which may differ`),
      )
    })

  it('reads the password from a file or a variable, never logs it, and needs no CREATE privilege', async () => {
    await once(['--to', postgres.url])
    await postgres.query(`create user pump password 'secret-1'; grant usage on schema public to pump;
      grant insert, select (id) on hearsay to pump`)
    const url = postgres.url.replace('postgres@', 'pump@')
    await put('a')
    assert.match((await once(['--to', url])).err, /asks for a password/)
    const wrong = await once([], { HEARSAY_FORWARD_TO: url.replace('@', ':secret-2@') })
    assert.match(wrong.err, /password authentication failed/)
    assert.doesNotMatch(wrong.err, /secret/)
    assert.equal((await once(['--to', url], { PGPASSWORD: 'secret-1' })).code, 0)
    await put('b')
    writeFileSync(home.path('.pgpass'), '*:*:*:pump:secret-1\n', { mode: 0o600 })
    const { code, err } = await once(['--to', url])
    assert.deepEqual([code, err, await values()], [0, '', ['a', 'b']])
  })

  it('removes a key from the outbox only after the documented psql command succeeds', async () => {
    const page = read('docs/guides/forward.md')
    writeFileSync(home.path('load.sql'), /```sql\n(create temp[^]*?)```/.exec(page)![1]!)
    const [, line] = /forward out\/ -- psql (.*)/.exec(page)!
    const words = ['--', path.join(postgresBin()!, 'psql'), ...line!.split(' '), postgres.url]
    await put('a', 'a "quoted" \\ line')
    assert.deepEqual([(await once(words)).code, left()], [1, ['out/a']])
    await postgres.query('create table lines (id text primary key, line jsonb)')
    assert.deepEqual([(await once(words)).code, left()], [0, []])
    assert.deepEqual(await postgres.query(`select line->>'value' as value from lines`), [
      { value: 'a "quoted" \\ line' },
    ])
  })

  it('loses no value if PostgreSQL crashes with synchronous_commit=off', async () => {
    await postgres.stop()
    const unit = read('config/hearsay-forward@.service')
    const [, line] = /^ExecStart=hearsay (.*)$/m.exec(unit)!
    const metrics = home.path('hearsay.prom')
    const words = line!
      .replace('${COMMAND}', /^Environment=COMMAND=(.*)$/m.exec(unit)![1]!)
      .replace('${PREFIX}', 'out/')
      .replace('$OPTIONS', `--metrics-file ${metrics}`)
    const child = home.spawn('hearsay', words.split(' '), {
      env: { ...env, HEARSAY_FORWARD_TO: postgres.url },
    })
    const ran = finished(child)
    let log = ''
    child.stderr.on('data', (chunk: Buffer) => (log += String(chunk)))
    await put('a')
    await until('the outage', () => log.includes('ECONNREFUSED'))
    await postgres.start(['synchronous_commit=off', 'wal_writer_delay=10s'])
    await until('the first delete', () => left().length === 0)
    await postgres.kill()
    await put('b')
    await postgres.start()
    await until('the second delete', () => left().length === 0)
    assert.deepEqual(await values(), ['a', 'b'])
    child.kill()
    assert.doesNotMatch((await ran).err, /rejected/)
    const exposition = readFileSync(metrics, 'utf8')
    assert.match(exposition, /^hearsay_forward_backlog_seconds\{prefix="out\/"\} \d+$/m)
    assert.equal(spawnSync('promtool', ['check', 'metrics'], { input: exposition }).status, 0)
  })

  it('times out if the server hangs', async () => {
    await put('a')
    postgres.signalAll('SIGSTOP')
    const { code, err } = await once(['--to', postgres.url, '--to-timeout', '100ms']).finally(() =>
      postgres.signalAll('SIGCONT'),
    )
    assert.deepEqual([code, left()], [1, ['out/a']])
    assert.match(err, /no answer within 100ms/)
  })

  it('leaves no statement waiting for a lock after a timeout', async () => {
    await put('a')
    await once(['--to', postgres.url])
    await put('b')
    const holder = await postgres.connect()
    try {
      await holder.query('begin; lock table hearsay')
      assert.equal((await once(['--to', postgres.url, '--to-timeout', '500ms'])).code, 1)
      const waiting = () => postgres.query('select from pg_locks where not granted')
      await until('the server to cancel it', async () => (await waiting()).length === 0)
    } finally {
      await holder.end()
    }
    assert.deepEqual([left(), await values()], [['out/b'], ['a']])
  })

  it('reads sslmode and the PGSSL variables as psql does', async () => {
    assert.match((await once(['--to', `${postgres.url}?sslmode=require`])).err, /not support SSL/)
    const [cert, key] = [path.join(postgres.dir, 'cert'), path.join(postgres.dir, 'key')]
    certify({ tlsCertFile: cert, tlsKeyFile: key })
    chmodSync(key, 0o600)
    for (const file of [cert, key]) postgres.own(file)
    await postgres.stop()
    await postgres.start(['ssl=on', `ssl_cert_file=${cert}`, `ssl_key_file=${key}`])
    const to = ['--to', postgres.url]
    assert.match((await once(to, { PGSSLMODE: 'verify-full' })).err, /self-signed certificate/)
    for (const variables of [{}, { PGSSLMODE: 'verify-full', PGSSLROOTCERT: cert }]) {
      const { code, err } = await once(to, variables)
      assert.deepEqual([code, err], [0, ''])
    }
  })
})
