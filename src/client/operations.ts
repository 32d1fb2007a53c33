/** What `batch` takes, and how it is told to the daemon. */
import { refuseUnknownFields } from '../control/format/json.ts'
import type { Operation } from '../api/daemon.ts'
import { HearsayError } from '../errors.ts'
import { bytesOfKey, bytesOfValue } from './text.ts'
import type { Value } from './text.ts'

/** One write. `ttlMs`: the key expires after this time. */
export type Write =
  | { op: 'put'; key: string; value: Value; ttlMs?: number }
  | { op: 'delete'; key: string }
  | { op: 'incr'; key: string; by?: number | bigint }
  | { op: 'hset'; key: string; field: string; value: Value }
  | { op: 'hdel'; key: string; field: string }
  | { op: 'hincr'; key: string; field: string; by?: number | bigint }
  | { op: 'sadd'; key: string; member: Value }
  | { op: 'srem'; key: string; member: Value }
  | { op: 'expire'; key: string; ttlMs: number }
  | { op: 'persist'; key: string }

const FIELDS = new Set(['op', 'key', 'value', 'field', 'member', 'by', 'ttlMs'])

/** Throws BAD_REQUEST for a misspelt or misplaced name: a value would be kept for ever that was meant to expire. */
export function operationOf(write: Write): Operation {
  refuseUnknownFields(write, FIELDS)
  const operation = translated(write)
  for (const [name, value] of Object.entries<unknown>(write)) {
    const isExpiry = name === 'ttlMs'
    if (value === undefined || (isExpiry ? 'expiresAt' : name) in operation) continue
    const hint = isExpiry ? ": add a write with op 'expire' to the batch" : ''
    throw new HearsayError('BAD_REQUEST', `${write.op} does not take ${name}${hint}`)
  }
  return operation
}

function translated(write: Write): Operation {
  const { op } = write
  const key = bytesOfKey(write.key)
  switch (op) {
    case 'put':
      return { op, key, value: bytesOfValue(write.value), ...expiryOf(write.ttlMs) }
    case 'hset': {
      const field = bytesOfKey(write.field, 'the field')
      return { op, key, field, value: bytesOfValue(write.value) }
    }
    case 'hdel':
      return { op, key, field: bytesOfKey(write.field, 'the field') }
    case 'incr':
      return { op, key, by: wholeOf(write.by) }
    case 'hincr':
      return { op, key, field: bytesOfKey(write.field, 'the field'), by: wholeOf(write.by) }
    case 'sadd':
    case 'srem':
      return { op, key, member: bytesOfValue(write.member, 'the member') }
    case 'expire':
      return { op, key, expiresAt: Date.now() + spanOf(write.ttlMs) }
    case 'delete':
    case 'persist':
      return { op, key }
    default:
      throw new TypeError(`op must be put, delete, incr and so on, not ${String(op)}`)
  }
}

function expiryOf(ttlMs: number | undefined): { expiresAt?: number } {
  return ttlMs === undefined ? {} : { expiresAt: Date.now() + spanOf(ttlMs) }
}

function spanOf(ttlMs: number): number {
  if (Number.isSafeInteger(ttlMs) && ttlMs > 0) return ttlMs
  throw new HearsayError(
    'BAD_REQUEST',
    `ttlMs must be an integer of milliseconds above 0, not ${ttlMs}`,
  )
}

function wholeOf(by: number | bigint = 1): bigint {
  if (typeof by === 'bigint' || Number.isSafeInteger(by)) return BigInt(by)
  throw new HearsayError('BAD_REQUEST', `by must be an integer, not ${by}`)
}
