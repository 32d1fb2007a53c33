/** What `forward` and `mirror` share in their use of PostgreSQL. */
import { isAscii, isUtf8 } from 'node:buffer'
import { DatabaseError, escapeIdentifier } from 'pg'
import type { Client } from 'pg'

import { HearsayError } from '../../errors.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { sum } from '../../util/sum.ts'
import { formatServer } from './settings.ts'
import type { Settings } from './settings.ts'

/** A lost connection, a deadlock, a full disk, a lock timeout, a cancellation, or an I/O error. */
const STRAINED_SERVER = /^(?:08|40|53|55P03|57|58)/
/** PostgreSQL cuts a longer name. */
const NAME_BYTES_MAX = 63

/** What the encoding of a database allows. */
export interface TextRule {
  /** Whether a column of type text can hold these bytes. */
  isText(bytes: Uint8Array): boolean
  /** Whether `jsonb` takes the escape of every character, and not only of ASCII. */
  isUnicode: boolean
}

/** Whether the server works, and has refused the statement or its data. */
export function isRefusal(error: unknown): error is DatabaseError {
  return error instanceof DatabaseError && !STRAINED_SERVER.test(error.code ?? '')
}

/** For messages. It has no credentials. */
export function formatDatabase({ servers, dbname }: Settings): string {
  return sanitizeForTerminal(`postgres://${servers.map(formatServer).join()}/${dbname}`)
}

/** Throws BAD_ARGUMENT. */
export function quoteTable(table: string, suffix = ''): string {
  const most = NAME_BYTES_MAX - suffix.length
  const names = (table + suffix).split('.')
  const fits = names.every((name) => Buffer.byteLength(name) <= NAME_BYTES_MAX)
  if (fits && /^(?:[^.\0]+\.)?[^.\0]+$/.test(table)) return names.map(escapeIdentifier).join('.')
  const message = `--table: expected NAME or SCHEMA.NAME, with a name of up to ${most} bytes, found ${table}`
  throw new HearsayError('BAD_ARGUMENT', message)
}

export async function readTextRule(client: Client): Promise<TextRule> {
  const { rows } = await client.query<{ server_encoding: string }>('show server_encoding')
  return textRuleOf(rows[0]!.server_encoding)
}

export function textRuleOf(encoding: string): TextRule {
  const fits = ['UTF8', 'SQL_ASCII'].includes(encoding) ? isUtf8 : isAscii
  return { isText: (bytes) => fits(bytes) && !bytes.includes(0), isUnicode: encoding === 'UTF8' }
}

/** The ids of types in PostgreSQL's catalogue. */
const TYPE_IDS = { bytea: 17, text: 25 }

/**
 * A parameter in the binary format of `array_send`. `pg` would write an array as text, whose escapes cost both sides more than the
 * rest of an insert.
 */
export function binaryArray(
  type: keyof typeof TYPE_IDS,
  elements: readonly (Uint8Array | undefined)[],
): Buffer {
  // The dimensions, whether there may be nulls, the type, and the length and the first index of the one dimension.
  const header = [1, 1, TYPE_IDS[type], elements.length, 1]
  const lengths = elements.map((one) => 4 + (one?.length ?? 0))
  const array = Buffer.allocUnsafe(4 * header.length + sum(lengths))
  let at = header.reduce((offset, number) => array.writeInt32BE(number, offset), 0)
  for (const one of elements) {
    at = array.writeInt32BE(one?.length ?? -1, at)
    if (one !== undefined) array.set(one, at)
    at += one?.length ?? 0
  }
  return array
}

/** The server needs the timeout too: the locks of an abandoned transaction would block every hub. */
export const beginSql = (timeoutMs: number): string => `
  begin isolation level read committed;
  set local statement_timeout = ${Math.ceil(timeoutMs)};
  set local idle_in_transaction_session_timeout = ${Math.ceil(timeoutMs)};
  set local client_min_messages = warning`

/** Needs a transaction. `create table if not exists` alone needs the right to create, and fails if two hubs run it at once. */
export async function createIfMissing(client: Client, table: string, columns: string) {
  await client.query('select pg_advisory_xact_lock(hashtext($1))', [table])
  const missing = await client.query('select where to_regclass($1) is null', [table])
  if (missing.rowCount === 1) await client.query(`create table if not exists ${table} (${columns})`)
}
