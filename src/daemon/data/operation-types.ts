/**
 * Whether what a program writes has the right types. A program in JavaScript can pass anything. What is wrong would fail in the
 * middle of a commit that others share, or be stored in a form that nobody can read.
 */
import { types } from 'node:util'
import { argumentOf, isOperationName, OPERATIONS } from '../../api/data-types.ts'
import type { ArgumentType } from '../../api/data-types.ts'
import type { Operation } from '../../api/daemon.ts'
import { wrongType } from '../../errors.ts'

/** Throws a TypeError that names what is wrong. */
export function checkTypes(operation: Operation): void {
  bytes('key', operation.key)
  if (operation.op !== 'put' && operation.op !== 'delete') return checkArguments(operation)
  if (operation.op === 'put') {
    // Without a value it writes an empty one.
    if (operation.value !== undefined) bytes('value', operation.value)
    checkExpiryTime(operation.expiresAt ?? 0)
    const { fixed = false } = operation
    if (typeof fixed !== 'boolean') throw wrongType('fixed', 'a boolean', fixed)
  }
  return checkToken(operation.token)
}

const CHECKS: Record<ArgumentType, (name: string, value: unknown) => void> = {
  bytes,
  integer: (name, value) => {
    if (typeof value !== 'bigint') throw wrongType(name, 'a bigint', value)
  },
  decimal: (name, value) => {
    if (typeof value !== 'string') throw wrongType(name, 'a number as a string', value)
  },
  score: (name, value) => {
    if (typeof value !== 'number' || Number.isNaN(value)) throw wrongType(name, 'a number', value)
  },
  index: (name, value) => {
    if (!Number.isSafeInteger(value)) throw wrongType(name, 'an integer', value)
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
    const value = argumentOf(operation, argument)
    const isLeftOut = argument.isOptional && (value === undefined || value === null)
    if (!isLeftOut) CHECKS[argument.type](argument.name, value)
  }
}

function bytes(name: string, value: unknown): void {
  if (!types.isUint8Array(value)) throw wrongType(name, 'a Uint8Array', value)
}

function checkToken(value: unknown): void {
  if (value !== undefined && typeof value !== 'string') throw wrongType('token', 'a string', value)
}

function checkExpiryTime(expiresAt: unknown): void {
  const wanted = 'a number of milliseconds since 1970'
  if (typeof expiresAt !== 'number') throw wrongType('expiresAt', wanted, expiresAt)
  if (expiresAt >= 0 && expiresAt <= Number.MAX_SAFE_INTEGER) return
  throw new TypeError(`expiresAt must be ${wanted}, not ${expiresAt}`)
}
