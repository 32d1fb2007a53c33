/** A table of PostgreSQL as the target: one transaction for each batch. The commit acknowledges it. */
import { escapeIdentifier } from 'pg'
import type { Client } from 'pg'

import { timeoutSignal } from '../../net/deadlines.ts'
import { formatTimeSpan } from '../../text/quantities.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { TargetError } from '../target.ts'
import type { FailureKind, Target, Value } from '../target.ts'
import { Connection } from './connection.ts'
import type { Settings } from './settings.ts'
import {
  beginSql,
  binaryArray,
  createIfMissing,
  formatDatabase,
  isRefusal,
  quoteTable,
  readTextRule,
} from './sql.ts'
import type { TextRule } from './sql.ts'

/** SQLSTATE only says how much evidence a rejection needs, since a trigger can raise any. These blame the data. */
const BAD_DATA = /^(?:22|23|44|54)/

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

/** Every hub delivers a value with the same of these. `writer` is a hash on a hub that has not met the writer. */
const STABLE_COLUMNS = ['id', 'time', 'map', 'key', 'value', 'key_bytes', 'value_bytes']

/**
 * A partitioned table needs its partition key in the primary key, so `id` may be only a part of it. The other parts must
 * not differ between deliveries: they are stable, are generated from stable ones, or have a constant default.
 */
const PRIMARY_KEY = `
  select conname, attname::text,
    attname = any ($2) or coalesce(attname <> 'writer' and adbin::text like '{CONST %', false)
    or (to_jsonb(part)->>'attgenerated' = 's' and not exists (
      select from pg_attribute source
      where source.attrelid = conrelid and source.attname <> all ($2) and adbin::text like '%:varattno ' || source.attnum || ' %'
    )) as stable
  from pg_constraint join pg_attribute part on attrelid = conrelid and attnum = any (conkey)
    left join pg_attrdef on adrelid = conrelid and adnum = attnum
  where conrelid = to_regclass($1) and contype = 'p'`

/** With a weaker commit, a crash or a failover would lose rows whose values are already deleted. */
const beginTransactionSql = (timeoutMs: number): string => `${beginSql(timeoutMs)};
  select set_config('synchronous_commit', 'on', true) where current_setting('synchronous_commit') in ('off', 'local')`

/**
 * A commit waits for the disk and the standbys only if its transaction has an id and has written WAL. A duplicate writes none,
 * and its row may be on the primary alone. WAL is sequential, so the wait for this record covers that row. It needs no grant.
 */
const WRITE_WAL = `select pg_logical_emit_message(true, 'hearsay', ''::text)`

interface Session {
  connection: Connection
  insert: string
  rule: TextRule
}

export class PostgresTarget implements Target {
  readonly name: string
  readonly probesAtStart = true
  readonly #settings: Settings
  /** Quoted for SQL. */
  readonly #table: string
  readonly #timeoutMs: number
  #connection: Connection | undefined
  #session: Session | undefined
  #lastStored: Value | undefined

  /** Throws BAD_ARGUMENT. */
  constructor(settings: Settings, { table, timeoutMs }: { table: string; timeoutMs: number }) {
    this.name = formatDatabase(settings)
    this.#settings = settings
    this.#table = quoteTable(table)
    this.#timeoutMs = timeoutMs
  }

  async send(values: readonly Value[]): Promise<void> {
    // The server has closed an idle connection. That is no outage.
    if (this.#connection?.isClosed === true) this.close()
    const { signal, clear } = timeoutSignal(this.#timeoutMs)
    signal.addEventListener('abort', () => this.#connection?.cancelAndClose())
    try {
      const session = (this.#session ??= await this.#open(signal))
      const { client } = session.connection
      if ((await this.#beginInsert(session, values)) === 0) await client.query(WRITE_WAL)
      await commit(client)
      this.#lastStored = values.at(-1) ?? this.#lastStored
    } catch (error) {
      const message = signal.aborted
        ? `no answer within ${formatTimeSpan(this.#timeoutMs)}`
        : (error as Error).message
      throw new TargetError(
        await this.#rollBackAndClassify(error, values),
        sanitizeForTerminal(message),
      )
    } finally {
      clear()
    }
  }

  close(): void {
    this.#connection?.close()
    this.#connection = this.#session = undefined
  }

  async #rollBackAndClassify(error: unknown, values: readonly Value[]): Promise<FailureKind> {
    const session = values.length > 0 ? this.#session : undefined
    const kind = session === undefined ? 'outage' : kindOf(error)
    if (session !== undefined && kind !== 'overload') {
      try {
        await session.connection.client.query('rollback')
        if (values.length === 1) await this.#probeWithStoredRow(session)
        return kind
      } catch {
        // A good row fails too, so the value is hardly the cause.
      }
    }
    // The next session chooses its server again, and creates the table if it was dropped.
    this.close()
    return kind === 'outage' ? kind : 'overload'
  }

  /** An empty batch meets no policy and no row trigger. A duplicate meets the policies and the BEFORE triggers. */
  async #probeWithStoredRow(session: Session): Promise<void> {
    if (this.#lastStored === undefined) return
    await this.#beginInsert(session, [this.#lastStored])
    await session.connection.client.query('rollback')
  }

  /** Leaves the transaction open. Returns the number of new rows. */
  async #beginInsert(session: Session, values: readonly Value[]): Promise<number> {
    const { client } = session.connection
    const columnsOf = (all: Uint8Array[]): Buffer[] => {
      const texts = all.map((one) => (session.rule.isText(one) ? one : undefined))
      const others = all.map((one, i) => (texts[i] === undefined ? one : undefined))
      return [binaryArray('text', texts), binaryArray('bytea', others)]
    }
    await client.query(beginTransactionSql(this.#timeoutMs))
    const { rowCount } = await client.query(session.insert, [
      values.map(({ id }) => id),
      values.map(({ map }) => map),
      ...columnsOf(values.map(({ key }) => key)),
      ...columnsOf(values.map(({ value }) => value)),
      values.map(({ timeMs }) => timeMs),
      values.map(({ writer }) => writer),
    ])
    return rowCount ?? 0
  }

  async #open(signal: AbortSignal): Promise<Session> {
    const connection = await Connection.open(this.#settings, this.#timeoutMs, signal)
    this.#connection = connection
    signal.throwIfAborted()
    const { client } = connection
    const rule = await readTextRule(client)
    // The order of ids keeps two hubs that insert the same rows from a deadlock.
    const insert = `
      insert into ${this.#table} (id, map, key, key_bytes, value, value_bytes, time, writer)
      select id, map, key, key_bytes, value, value_bytes, to_timestamp(ms / 1000.0), writer
      from unnest($1::text[], $2::text[], $3::text[], $4::bytea[], $5::text[], $6::bytea[], $7::bigint[], $8::text[])
        as batch (id, map, key, key_bytes, value, value_bytes, ms, writer)
      order by id collate "C"
      on conflict on constraint ${escapeIdentifier(await this.#ensureTable(client))} do nothing`
    return { connection, insert, rule }
  }

  /** The name of the constraint. It creates the table if there is none. */
  async #ensureTable(client: Client): Promise<string> {
    await client.query(beginTransactionSql(this.#timeoutMs))
    await createIfMissing(client, this.#table, COLUMNS)
    const { rows } = await client.query<{
      conname: string
      attname: string
      stable: boolean | null
    }>(PRIMARY_KEY, [this.#table, STABLE_COLUMNS])
    await client.query('commit')
    if (!rows.some(({ attname }) => attname === 'id'))
      throw new Error(`the table ${this.#table} needs a primary key with the column id`)
    const unstable = rows.filter(({ stable }) => stable !== true).map(({ attname }) => attname)
    if (unstable.length === 0) return rows[0]!.conname
    throw new Error(
      `the primary key of ${this.#table} has ${unstable.join(' and ')}, which may differ between two deliveries of a value: use (id), or (id, time) and partition by time`,
    )
  }
}

/** If somebody cancels the wait for a standby, the commit succeeds with a warning. Its text depends on the language. */
async function commit(client: Client): Promise<void> {
  let warning: string | undefined
  const listen = ({
    routine,
    message,
  }: {
    routine?: string | undefined
    message?: string | undefined
  }): void => {
    if (routine === 'SyncRepWaitForLSN') warning = message
  }
  client.on('notice', listen)
  await client.query('commit').finally(() => client.off('notice', listen))
  if (warning !== undefined) throw new Error(warning)
}

function kindOf(error: unknown): FailureKind {
  if (!isRefusal(error)) return 'overload'
  return BAD_DATA.test(error.code ?? '') ? 'rejected' : 'unknown'
}
