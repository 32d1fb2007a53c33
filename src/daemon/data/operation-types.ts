/**
 * Whether what a program writes has the right types. A program in JavaScript can pass anything. What is wrong would fail in the
 * middle of a commit that others share, or be stored in a form that nobody can read.
 */
import { types } from 'node:util'
import type { Operation } from '../../api/daemon.ts'
import { wrongType } from '../../errors.ts'

/** Throws a TypeError that names what is wrong. */
export function checkTypes(operation: Operation): void {
  bytes('key', operation.key)
  switch (operation.op) {
    case 'put':
      // Without a value it writes an empty one.
      if (operation.value !== undefined) bytes('value', operation.value)
      moment(operation.expiresAt ?? 0)
      return token(operation.token)
    case 'delete':
      return token(operation.token)
    case 'incr':
      return whole(operation.by ?? 1n)
    case 'hincr':
      bytes('field', operation.field)
      return whole(operation.by ?? 1n)
    case 'hset':
      bytes('field', operation.field)
      return bytes('value', operation.value)
    case 'hdel':
      return bytes('field', operation.field)
    case 'sadd':
    case 'srem':
      return bytes('member', operation.member)
    case 'expire':
      return moment(operation.expiresAt)
    case 'persist':
      return undefined
    default: {
      const { op } = operation as { op: unknown }
      throw new TypeError(`op must be put, delete, incr and so on, not ${String(op)}`)
    }
  }
}

function bytes(name: string, value: unknown): void {
  if (!types.isUint8Array(value)) throw wrongType(name, 'a Uint8Array', value)
}

function whole(by: unknown): void {
  if (typeof by !== 'bigint') throw wrongType('by', 'a bigint', by)
}

function token(value: unknown): void {
  if (value !== undefined && typeof value !== 'string') throw wrongType('token', 'a string', value)
}

function moment(expiresAt: unknown): void {
  const wanted = 'a number of milliseconds since 1970'
  if (typeof expiresAt !== 'number') throw wrongType('expiresAt', wanted, expiresAt)
  if (expiresAt >= 0 && expiresAt <= Number.MAX_SAFE_INTEGER) return
  throw new TypeError(`expiresAt must be ${wanted}, not ${expiresAt}`)
}
