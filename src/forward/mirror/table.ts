/** The table of a mirror, and beside it those of its positions and its rejected keys. One instance is one connection. */
import type { QueryResultRow } from 'pg'

import { timeoutSignal } from '../../net/deadlines.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { formatByteSize, formatTimeSpan } from '../../text/quantities.ts'
import { KEY_BYTES_MAX } from '../../api/limits.ts'
import { latin1Of } from '../../util/latin1.ts'
import { Connection } from '../postgres/connection.ts'
import type { Settings } from '../postgres/settings.ts'
import {
  beginSql,
  binaryArray,
  createIfMissing,
  isRefusal,
  quoteTable,
  readTextRule,
} from '../postgres/sql.ts'
import type { TextRule } from '../postgres/sql.ts'
import { TargetError } from '../target.ts'
import { ROW_BYTES_MAX } from './rows.ts'
import type { Row } from './rows.ts'

const COLUMNS = {
  keys: `
    map text not null, key text, key_bytes bytea not null, type text not null,
    value jsonb, value_text text, value_bytes bytea, siblings integer not null, expires_at timestamptz,
    primary key (map, key_bytes), unique (key, map)`,
  positions: 'map text, prefix bytea, storage text, cursors text[], primary key (map, prefix)',
  rejected: 'map text, key_bytes bytea, reason text not null, primary key (map, key_bytes)',
}

/** These change if the table is replaced or truncated, which voids its positions. */
const STORAGE = `
  select $1::regclass::oid || ' ' || coalesce(string_agg(pg_relation_filenode(relid)::text, ' ' order by relid), '') as storage
  from (select relid from pg_partition_tree($1::regclass) union select $1::regclass) as parts`

const LOCK_HOLDERS = `
  select from pg_locks join pg_database on pg_database.oid = database
  where (datname, locktype, classid, objid, objsubid) = (current_database(), 'advisory', $1::regclass::oid, hashtext($2)::oid, 2)`

/** Rows are compared by their bytes, because `jsonb` takes 1.0 and 1.00 for equal. */
const upsertSql = (table: string): string => `
  insert into ${table} as stored (map, key, key_bytes, type, value, value_text, value_bytes, siblings, expires_at)
  select $1, key, key_bytes, type, json::jsonb, text, bytes, siblings, to_timestamp(ms / 1000.0)
  from unnest($2::text[], $3::bytea[], $4::text[], $5::text[], $6::text[], $7::bytea[], $8::int[], $9::bigint[])
    as batch (key, key_bytes, type, json, text, bytes, siblings, ms)
  on conflict (map, key_bytes) do update set (type, value, value_text, value_bytes, siblings, expires_at) =
    (excluded.type, excluded.value, excluded.value_text, excluded.value_bytes, excluded.siblings, excluded.expires_at)
  where (stored.type, stored.value, stored.value_text, stored.value_bytes, stored.siblings, stored.expires_at)::record *<>
    (excluded.type, excluded.value, excluded.value_text, excluded.value_bytes, excluded.siblings, excluded.expires_at)::record`

const keysOf = (rows: readonly { key: Buffer }[]): Buffer =>
  binaryArray(
    'bytea',
    rows.map(({ key }) => key),
  )

export interface TableOptions {
  settings: Settings
  table: string
  timeoutMs: number
  prefix: Uint8Array
}

export interface Rejection {
  key: Buffer
  reason: string
}

/** Methods throw TargetError, after which the instance is of no use. */
export class Table {
  rule!: TextRule
  readonly #names: Record<keyof typeof COLUMNS, string>
  readonly #options: TableOptions
  /** The least and the greatest key with the prefix. */
  readonly #range: Buffer[]
  #connection: Connection | undefined
  #storage: string | undefined
  #hasPeers = false

  /** Throws BAD_ARGUMENT. */
  constructor(options: TableOptions) {
    const { table, prefix } = options
    this.#names = {
      positions: quoteTable(table, '_positions'),
      rejected: quoteTable(table, '_rejected'),
      keys: quoteTable(table),
    }
    this.#options = options
    this.#range = [Buffer.from(prefix), Buffer.concat([prefix, Buffer.alloc(KEY_BYTES_MAX, 0xff)])]
  }

  /** The server ends the session, and so frees its lock, after a silence of `idleMs` and the timeout. */
  async open(idleMs: number): Promise<void> {
    const { settings, timeoutMs } = this.#options
    await this.#withTimeout(async (signal) => {
      const { client } = (this.#connection = await Connection.open(settings, timeoutMs, signal))
      this.rule = await readTextRule(client)
      // Statistics lag behind a first copy, and a plan without the primary key would read the whole table for each page.
      await client.query(`
        set idle_session_timeout = ${Math.ceil(idleMs + timeoutMs)};
        set enable_seqscan = off; set enable_bitmapscan = off; set jit = off;
        ${beginSql(timeoutMs)}`)
      for (const part of ['keys', 'positions', 'rejected'] as const)
        await createIfMissing(client, this.#names[part], COLUMNS[part])
      // A table that does not fit fails here, so nothing is created beside it.
      await client.query(`explain ${upsertSql(this.#names.keys)}`, Array(9).fill(null))
      await client.query('commit')
    })
    await this.isReplaced()
  }

  close(): void {
    this.#connection?.close()
  }

  /** The lock lasts as long as the connection. */
  async tryLock(maps: string): Promise<boolean> {
    const sql = `select where pg_try_advisory_lock($1::regclass::oid::int, hashtext($2))`
    return this.#askLock(sql, maps)
  }

  /** Whether the daemon of another mirror has peers, and this one has none. Those with peers share a second lock to say so. */
  async mustYield(maps: string, hasPeers: boolean): Promise<boolean> {
    const name = `peers of ${maps}`
    const change = hasPeers ? 'pg_advisory_lock_shared' : 'pg_advisory_unlock_shared'
    if (hasPeers !== this.#hasPeers)
      await this.#askLock(`select ${change}($1::regclass::oid::int, hashtext($2))`, name)
    this.#hasPeers = hasPeers
    return !hasPeers && this.#askLock(LOCK_HOLDERS, name)
  }

  async #askLock(sql: string, name: string): Promise<boolean> {
    const values = [this.#names.positions, `${name} ${this.#range[0]!.toString('hex')}`]
    return (await this.#query(sql, values)).length > 0
  }

  /** Whether somebody has replaced or truncated the table since the last call. */
  async isReplaced(): Promise<boolean> {
    const [found] = await this.#query<{ storage: string }>(STORAGE, [this.#names.keys])
    const before = this.#storage
    this.#storage = found!.storage
    return before !== this.#storage
  }

  /** The maps that were ever mirrored with this prefix, with the numbers of their rejected keys. */
  async maps(): Promise<{ map: string; rejected: number }[]> {
    const { positions, rejected } = this.#names
    return this.#query(
      `select map, (select count(*)::int from ${rejected} where map = known.map and key_bytes between $1 and $2) as rejected
       from ${positions} as known where prefix = $1`,
      this.#range,
    )
  }

  /** Returns the position of the map. Its row stays locked, because mirrors with different patterns may share a map. */
  async begin(map: string): Promise<string[] | undefined> {
    // A deferred constraint would fail the commit, where no row can be blamed.
    await this.#query(`${beginSql(this.#options.timeoutMs)}; set constraints all immediate`)
    const [position] = await this.#query<{ cursors: string[] | null }>(
      `insert into ${this.#names.positions} as stored values ($1, $2, $3) on conflict (map, prefix) do update
       set storage = $3, cursors = case when stored.storage = $3 then stored.cursors end returning cursors`,
      [map, this.#range[0], this.#storage],
    )
    return position!.cursors ?? undefined
  }

  async commit(map: string, cursors: string[]): Promise<void> {
    const sql = `update ${this.#names.positions} set cursors = $3 where map = $1 and prefix = $2`
    await this.#query(sql, [map, this.#range[0], cursors])
    await this.#query('commit')
  }

  async rollBack(): Promise<void> {
    await this.#query('rollback')
  }

  /** In byte order. */
  async keysAfter(map: string, after: Buffer | undefined, limit: number): Promise<Buffer[]> {
    const first = after === undefined ? this.#range[0] : Buffer.concat([after, Buffer.of(0)])
    return this.#keys('keys', 'key_bytes', [map, first, this.#range[1], limit])
  }

  /** A random sample, so that each gets its turn. */
  rejectedKeys(map: string, limit: number): Promise<Buffer[]> {
    return this.#keys('rejected', 'random()', [map, ...this.#range, limit])
  }

  /** Writes the rows that differ, and deletes those of absent keys. A rejected key keeps the row that it had. */
  async write(map: string, rows: readonly Row[]): Promise<(Rejection & { isNew: boolean })[]> {
    const reason = `it has more than ${formatByteSize(ROW_BYTES_MAX)}`
    const fitting = rows.filter(({ isTooLarge }) => isTooLarge === undefined)
    const rejections = [
      ...rows.filter(({ isTooLarge }) => isTooLarge).map(({ key }) => ({ key, reason })),
      ...(await this.#bisect(map, fitting)),
    ]
    const { rejected } = this.#names
    const before = await this.#query<{ key_bytes: Buffer }>(
      `delete from ${rejected} where map = $1 and key_bytes = any ($2) returning key_bytes`,
      [map, keysOf(rows)],
    )
    if (rejections.length === 0) return []
    await this.#query(`insert into ${rejected} select $1, * from unnest($2::bytea[], $3::text[])`, [
      map,
      keysOf(rejections),
      rejections.map((one) => one.reason),
    ])
    const known = new Set(before.map(({ key_bytes }) => latin1Of(key_bytes)))
    return rejections.map((one) => ({ ...one, isNew: !known.has(latin1Of(one.key)) }))
  }

  async #bisect(map: string, rows: readonly Row[]): Promise<Rejection[]> {
    const refusal = await this.#tryToStore(map, rows)
    if (refusal === undefined) return []
    if (rows.length > 1) {
      const middle = rows.length >> 1
      const first = await this.#bisect(map, rows.slice(0, middle))
      return [...first, ...(await this.#bisect(map, rows.slice(middle)))]
    }
    // What fails without any row, as for a missing privilege or column, is an outage.
    const outage = await this.#tryToStore(map, [])
    if (outage !== undefined) throw new TargetError('outage', outage)
    return rows.map(({ key }) => ({ key, reason: refusal }))
  }

  /** Returns the reason of a refusal. */
  #tryToStore(map: string, rows: readonly Row[]): Promise<string | undefined> {
    const { client } = this.#connection!
    const { keys } = this.#names
    const present = rows.filter(({ type }) => type !== undefined)
    const column = <T extends keyof Row>(name: T) => present.map((row) => row[name])
    const columns = [
      binaryArray(
        'text',
        column('key').map((key) => (this.rule.isText(key) ? key : undefined)),
      ),
      binaryArray('bytea', column('key')),
      column('type'),
      binaryArray('text', column('json')),
      binaryArray('text', column('text')),
      binaryArray('bytea', column('bytes')),
      column('siblings'),
      column('expiresAt'),
    ]
    const absent = keysOf(rows.filter(({ type }) => type === undefined))
    return this.#withTimeout(async () => {
      await client.query('savepoint rows')
      try {
        await client.query(`delete from ${keys} where map = $1 and key_bytes = any ($2)`, [
          map,
          absent,
        ])
        await client.query(upsertSql(keys), [map, ...columns])
        await client.query('release rows')
        return undefined
      } catch (error) {
        if (!isRefusal(error)) throw error
        await client.query('rollback to rows; release rows')
        return sanitizeForTerminal(error.message)
      }
    })
  }

  async #keys(table: 'keys' | 'rejected', order: string, values: unknown[]): Promise<Buffer[]> {
    const sql = `select key_bytes from ${this.#names[table]} where map = $1 and key_bytes between $2 and $3 order by ${order} limit $4`
    return (await this.#query<{ key_bytes: Buffer }>(sql, values)).map((row) => row.key_bytes)
  }

  #query<T extends QueryResultRow>(sql: string, values?: unknown[]): Promise<T[]> {
    return this.#withTimeout(
      async () => (await this.#connection!.client.query<T>(sql, values)).rows,
    )
  }

  async #withTimeout<T>(task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { timeoutMs } = this.#options
    const { signal, clear } = timeoutSignal(timeoutMs)
    signal.addEventListener('abort', () => this.#connection?.cancelAndClose())
    try {
      return await task(signal)
    } catch (error) {
      const late = `no answer within ${formatTimeSpan(timeoutMs)}`
      throw new TargetError(
        'outage',
        signal.aborted ? late : sanitizeForTerminal((error as Error).message),
      )
    } finally {
      clear()
    }
  }
}
