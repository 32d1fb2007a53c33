/**
 * Type checks of the arguments of an embedded daemon, since a JavaScript program can pass anything.
 * A mistyped write would fail in the middle of a commit that others share, or be stored in a form
 * that nobody can read. A mistyped read would look up another key.
 */
import {
  COLLECTIONS,
  getArgumentValue,
  isCollection,
  isOperationName,
  OPERATIONS,
} from '../../api/data-types.ts'
import type { ArgumentType } from '../../api/data-types.ts'
import type { KeyRestore, Operation } from '../../api/daemon.ts'
import { EXISTING_KEY_POLICIES, RESTORE_ID } from '../../api/key-restore.ts'
import { toBinaryString } from '../../core/dots/bytes.ts'
import { wrongTypeError } from '../../errors.ts'
import { checkBytes } from '../../util/check-bytes.ts'

/** Converts an argument of a read for the core. `''` is accepted, as the prefix of every key. */
export function toBinaryArgument(name: string, bytes: Uint8Array | ''): string {
  if (bytes === '') return bytes
  checkBytes(name, bytes)
  return toBinaryString(bytes)
}

/** Throws a TypeError that names what is wrong. */
export function checkTypes(operation: Operation): void {
  checkBytes('key', operation.key)
  if (operation.op !== 'put' && operation.op !== 'delete') return checkArguments(operation)
  if (operation.op === 'put') {
    // Without a value it writes an empty one.
    if (operation.value !== undefined) checkBytes('value', operation.value)
    checkExpiryTime(operation.expiresAt ?? 0)
    const { fixed = false } = operation
    if (typeof fixed !== 'boolean') throw wrongTypeError('fixed', 'a boolean', fixed)
  }
  return checkVersionTokenType(operation.token)
}

/** Throws a TypeError that names what is wrong. */
export function checkRestoreTypes(restore: KeyRestore): void {
  const { key, kind, existing, parts, expiresAt = 0, id, offset = 0 } = restore
  checkBytes('key', key)
  checkExpiryTime(expiresAt)
  CHECKS.index('offset', offset)
  if (!EXISTING_KEY_POLICIES.includes(existing))
    throw wrongTypeError('existing', EXISTING_KEY_POLICIES.join(' or '), existing)
  if (id !== undefined && !RESTORE_ID.test(id)) throw wrongTypeError('id', `like ${RESTORE_ID}`, id)
  if (!isCollection(kind) && kind !== 'register' && kind !== 'counter')
    throw wrongTypeError('kind', 'a data type', kind)
  if (!Array.isArray(parts) || parts.length === 0)
    throw wrongTypeError('parts', 'a list of at least one part', parts)
  for (const part of parts) {
    if (isCollection(kind)) checkArguments({ ...part, op: COLLECTIONS[kind].add })
    else {
      checkBytes('value', part.value)
      checkExpiryTime(part.expiresAt ?? 0)
    }
  }
}

const CHECKS: Record<ArgumentType, (name: string, value: unknown) => void> = {
  bytes: checkBytes,
  integer: (name, value) => {
    if (typeof value !== 'bigint') throw wrongTypeError(name, 'a bigint', value)
  },
  decimal: (name, value) => {
    if (typeof value !== 'string') throw wrongTypeError(name, 'a number as a string', value)
  },
  score: (name, value) => {
    if (typeof value !== 'number' || Number.isNaN(value))
      throw wrongTypeError(name, 'a number', value)
  },
  index: (name, value) => {
    if (!Number.isSafeInteger(value)) throw wrongTypeError(name, 'an integer', value)
  },
  moment: (_, value) => checkExpiryTime(value),
  flag: () => undefined,
}

function checkArguments(operation: { op: unknown }): void {
  const { op } = operation
  if (!isOperationName(op)) {
    throw new TypeError(`op must be put, delete, incr and so on, not ${String(op)}`)
  }
  for (const argument of OPERATIONS[op]) {
    const value = getArgumentValue(operation, argument)
    const isLeftOut = argument.isOptional && (value === undefined || value === null)
    if (!isLeftOut) CHECKS[argument.type](argument.name, value)
  }
}

function checkVersionTokenType(value: unknown): void {
  if (value !== undefined && typeof value !== 'string')
    throw wrongTypeError('token', 'a string', value)
}

function checkExpiryTime(expiresAt: unknown): void {
  const wanted = 'a number of milliseconds since 1970'
  if (typeof expiresAt !== 'number') throw wrongTypeError('expiresAt', wanted, expiresAt)
  if (expiresAt >= 0 && expiresAt <= Number.MAX_SAFE_INTEGER) return
  throw new TypeError(`expiresAt must be ${wanted}, not ${expiresAt}`)
}
