/** A table of PostgreSQL as the target: one transaction for each batch. The commit acknowledges it. */
import { isAscii, isUtf8 } from 'node:buffer'
import { userInfo } from 'node:os'
import { Client, DatabaseError, escapeIdentifier } from 'pg'
import { parseIntoClientConfig } from 'pg-connection-string'
import pgpass from 'pgpass'

import { HearsayError } from '../../errors.ts'
import { formatTimeSpan } from '../../text/quantities.ts'
import { sanitizeForTerminal } from '../options/bytes.ts'
import { TargetError } from './target.ts'
import type { Target, Value } from './target.ts'

/** Classes of SQLSTATE that one row can cause: bad data, a constraint, a limit, and a trigger. */
const REJECTING_CLASSES = ['22', '23', '44', '54', 'P0']
/** Parameters for which libpq has a variable, and `pg` has none or another meaning. */
const TLS_PARAMETERS = ['sslmode', 'sslrootcert', 'sslcert', 'sslkey']
const TLS_MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full']
const NO_TLS = 'The server does not support SSL connections'

const COLUMNS = `
  id text primary key,
  map text not null,
  key text,
  value text,
  key_bytes bytea,
  value_bytes bytea,
  time timestamptz not null,
  writer text not null,
  arrived timestamptz not null default now()`

/** A partitioned table needs its partition key in the primary key, so `id` may be only a part of it. */
const PRIMARY_KEY = `
  select conname from pg_constraint join pg_attribute on attrelid = conrelid and attnum = any (conkey)
  where conrelid = to_regclass($1) and contype = 'p' and attname = 'id'`

/**
 * With asynchronous commit, a crash of the server would lose rows whose values are already deleted.
 * The server needs the timeout too: the locks of an abandoned transaction would block every hub.
 */
const beginTransactionSql = (timeoutMs: number): string => `
  begin isolation level read committed;
  set local statement_timeout = ${Math.ceil(timeoutMs)};
  set local idle_in_transaction_session_timeout = ${Math.ceil(timeoutMs)};
  select set_config('synchronous_commit', 'on', true) where current_setting('synchronous_commit') = 'off'`

interface Session {
  client: Client
  insert: string
  /** Whether a column of type text can hold these bytes. */
  isText(bytes: Uint8Array): boolean
}

export class PostgresTarget implements Target {
  readonly name: string
  readonly probesAtStart = true
  readonly #url: URL
  /** Quoted for SQL. */
  readonly #table: string
  readonly #timeoutMs: number
  #client: Client | undefined
  #session: Session | undefined

  /** Throws BAD_ARGUMENT. */
  constructor(url: URL, { table, timeoutMs }: { table: string; timeoutMs: number }) {
    if (!/^(?:[^.\0]{1,63}\.)?[^.\0]{1,63}$/.test(table)) {
      const message = `--table: expected NAME or SCHEMA.NAME, found ${table}`
      throw new HearsayError('BAD_ARGUMENT', message)
    }
    this.name = `postgres://${url.host}${url.pathname}`
    this.#url = withLibpqDefaults(url)
    this.#table = table.split('.').map(escapeIdentifier).join('.')
    this.#timeoutMs = timeoutMs
  }

  async send(values: readonly Value[]): Promise<void> {
    let hasTimedOut = false
    const timer = setTimeout(() => {
      hasTimedOut = true
      this.close()
    }, this.#timeoutMs)
    try {
      await this.#insert((this.#session ??= await this.#open()), values)
    } catch (error) {
      if (error instanceof TargetError) throw error
      // The next session also creates the table again, if it was dropped.
      this.close()
      const cause = error instanceof AggregateError ? (error.errors[0] as Error) : (error as Error)
      const message = hasTimedOut
        ? `no answer within ${formatTimeSpan(this.#timeoutMs)}`
        : cause.message
      throw new TargetError('outage', sanitizeForTerminal(message))
    } finally {
      clearTimeout(timer)
    }
  }

  close(): void {
    // `end` would wait for a server that does not answer.
    this.#client?.connection.stream.destroy()
    this.#client = this.#session = undefined
  }

  async #insert(session: Session, values: readonly Value[]): Promise<void> {
    const { client, insert } = session
    const columnsOf = (all: Uint8Array[]): [(string | null)[], (Buffer | null)[]] => {
      const buffers = all.map((one) => Buffer.from(one.buffer, one.byteOffset, one.length))
      const texts = buffers.map((one) => (session.isText(one) ? one.toString() : null))
      return [texts, buffers.map((one, i) => (texts[i] === null ? one : null))]
    }
    await client.query(beginTransactionSql(this.#timeoutMs))
    try {
      await client.query(insert, [
        values.map(({ id }) => id),
        values.map(({ map }) => map),
        ...columnsOf(values.map(({ key }) => key)),
        ...columnsOf(values.map(({ value }) => value)),
        values.map(({ timeMs }) => timeMs),
        values.map(({ writer }) => writer),
      ])
      await client.query('commit')
    } catch (error) {
      const sqlState = error instanceof DatabaseError ? (error.code ?? '') : ''
      if (!REJECTING_CLASSES.includes(sqlState.slice(0, 2))) throw error
      await client.query('rollback')
      throw new TargetError('rejected', sanitizeForTerminal((error as Error).message))
    }
  }

  async #open(): Promise<Session> {
    const client = await this.#connect(this.#url).catch((error: Error) => {
      if (this.#url.searchParams.get('sslmode') !== 'prefer' || error.message !== NO_TLS)
        throw error
      this.close()
      const plain = new URL(this.#url)
      plain.searchParams.set('sslmode', 'disable')
      return this.#connect(plain)
    })
    const { rows } = await client.query<{ server_encoding: string }>('show server_encoding')
    const fits = ['UTF8', 'SQL_ASCII'].includes(rows[0]!.server_encoding) ? isUtf8 : isAscii
    // The order of ids keeps two hubs that insert the same rows from a deadlock.
    const insert = `
      insert into ${this.#table} (id, map, key, key_bytes, value, value_bytes, time, writer)
      select id, map, key, key_bytes, value, value_bytes, to_timestamp(ms / 1000.0), writer
      from unnest($1::text[], $2::text[], $3::text[], $4::bytea[], $5::text[], $6::bytea[], $7::bigint[], $8::text[])
        as batch (id, map, key, key_bytes, value, value_bytes, ms, writer)
      order by id collate "C"
      on conflict on constraint ${escapeIdentifier(await this.#ensureTable(client))} do nothing`
    return { client, insert, isText: (bytes) => fits(bytes) && !bytes.includes(0) }
  }

  async #connect(url: URL): Promise<Client> {
    const config = parseIntoClientConfig(url.href)
    const client: Client = new Client({
      fallback_application_name: 'hearsay',
      ...config,
      // `pg` would read the file itself, but prints a deprecation warning then.
      password: config.password || process.env['PGPASSWORD'] || (() => passwordFromFile(client)),
    })
    this.#client = client
    // The server has closed an idle connection. That is no outage: the next batch opens another.
    client.on('error', () => this.#client === client && this.close())
    await client.connect()
    return client
  }

  /** The name of the constraint. It creates the table if there is none. */
  async #ensureTable(client: Client): Promise<string> {
    const table = [this.#table]
    // `create table if not exists` needs the right to create, and fails if two hubs run it at once.
    await client.query(beginTransactionSql(this.#timeoutMs))
    await client.query('select pg_advisory_xact_lock(hashtext($1))', table)
    const missing = await client.query('select where to_regclass($1) is null', table)
    if (missing.rowCount === 1)
      await client.query(`create table if not exists ${this.#table} (${COLUMNS})`)
    const { rows } = await client.query<{ conname: string }>(PRIMARY_KEY, table)
    await client.query('commit')
    if (rows[0] !== undefined) return rows[0].conname
    throw new Error(`the table ${this.#table} needs a primary key with the column id`)
  }
}

/** Makes `pg` read the URL and the environment as psql does. Throws BAD_ARGUMENT. */
function withLibpqDefaults(given: URL): URL {
  const url = new URL(given)
  const { searchParams: query } = url
  const { env } = process
  for (const name of TLS_PARAMETERS) {
    const value = env[`PG${name.toUpperCase()}`]
    if (value && !query.has(name)) query.set(name, value)
  }
  const mode = query.get('sslmode') ?? 'prefer'
  if (!TLS_MODES.includes(mode))
    throw new HearsayError('BAD_ARGUMENT', `sslmode: expected one of ${TLS_MODES.join(', ')}`)
  query.set('sslmode', mode === 'allow' ? 'prefer' : mode)
  query.set('uselibpqcompat', 'true')
  // `pg` takes the default user from USER, which cron does not set.
  if (!(url.username || query.get('user') || env['PGUSER'] || env['USER']))
    query.set('user', systemUser())
  return url
}

function systemUser(): string {
  try {
    return userInfo().username
  } catch {
    throw new HearsayError('BAD_ARGUMENT', 'name the user of PostgreSQL in the URL, or in PGUSER')
  }
}

/** The file is read for each connection, so that a password can be rotated. */
async function passwordFromFile({ host, port, database, user }: Client): Promise<string> {
  const password = await new Promise<string | undefined>((found) =>
    pgpass({ host, port, database, user }, found),
  )
  if (password !== undefined) return password
  throw new Error('the server asks for a password: put it in ~/.pgpass, PGPASSFILE or PGPASSWORD')
}
