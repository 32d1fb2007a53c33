/** When keys expire: the options that commands share, and the EXPIRE family. */
import {
  hasExpiringValue,
  removeKey,
  decideOnce,
  makeExpireCommand,
} from '../../core/data-types/index.ts'
import type { WriteTransaction } from '../../core/data-types/index.ts'
import { CLOCK_NOT_SET } from '../../errors.ts'
import type { Arguments } from './arguments.ts'
import { defineReadCommand, defineWriteCommand } from './command.ts'
import type { Commands, ReadCommand, Write, WriteCommand } from './command.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import type { ReadView } from '../db/read-view.ts'
import { Failure } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { expiryTimeOf, keyExists } from '../db/values.ts'

/** The largest time that the core keeps exactly: 140,000 years. */
const EXPIRES_AT_MAX = 2n ** 52n
const INT64_MAX = 2n ** 63n - 1n

interface Unit {
  ms: bigint
  /** Whether it is a point in time, not a duration. */
  isMoment: boolean
}

export const UNITS: Readonly<Record<string, Unit>> = {
  EX: { ms: 1000n, isMoment: false },
  PX: { ms: 1n, isMoment: false },
  EXAT: { ms: 1000n, isMoment: true },
  PXAT: { ms: 1n, isMoment: true },
}

type Clock = Pick<WriteTransaction, 'wall' | 'ttlStart'>

/** The time that an argument asks for, as a function of the current time. */
export type Deadline = (clock: Clock) => number

/** An option that sets the expiry of a key: its meaning, and the position of its number. */
export interface ExpiryOption {
  unit: Unit
  at: number
}

/** Parses the TTL of a key that is being set, which must be positive. */
export function parseDeadline(
  args: Arguments,
  { unit, at }: ExpiryOption,
  command: string,
): Deadline {
  const number = args.bigint(at)
  if (number <= 0n || number > INT64_MAX / unit.ms) throw invalidExpireTimeError(command)
  const end = toDeadline(number, unit, command)
  // A time that is too late is refused, whatever else the command finds.
  end({ wall: Date.now(), ttlStart: Date.now })
  return end
}

function toDeadline(number: bigint, { ms, isMoment }: Unit, command: string): Deadline {
  return (clock) => {
    // A duration that is not positive deletes the key, whatever the clocks say.
    const start = isMoment ? 0 : number > 0n ? clock.ttlStart() : clock.wall
    if (start === undefined) throw new Failure(`ERR ${CLOCK_NOT_SET}`)
    const end = number * ms + BigInt(Math.floor(start))
    if (end > INT64_MAX) throw invalidExpireTimeError(command)
    return Number(end > EXPIRES_AT_MAX ? EXPIRES_AT_MAX : end)
  }
}

function invalidExpireTimeError(command: string): Failure {
  return new Failure(`ERR invalid expire time in '${command}' command`)
}

const CONDITIONS = new Set(['NX', 'XX', 'GT', 'LT'])

function parseExpireConditions(args: Arguments): Set<string> {
  const conditions = new Set<string>()
  for (let at = 3; at < args.length; at++) {
    const word = args.upperCase(at)
    if (!CONDITIONS.has(word)) throw new Failure(`ERR Unsupported option ${args.text(at)}`)
    conditions.add(word)
  }
  if (conditions.has('NX') && conditions.size > 1) {
    const message = 'ERR NX and XX, GT or LT options at the same time are not compatible'
    throw new Failure(message)
  }
  if (conditions.has('GT') && conditions.has('LT')) {
    throw new Failure('ERR GT and LT options at the same time are not compatible')
  }
  return conditions
}

/** Whether NX, XX, GT and LT allow a change of the expiry. A key without one counts as infinite. */
function meetsExpireConditions(conditions: Set<string>, before: number, after: number): boolean {
  if (conditions.has('NX') && before !== 0) return false
  if (conditions.has('XX') && before === 0) return false
  if (conditions.has('GT') && (before === 0 || after <= before)) return false
  return !conditions.has('LT') || before === 0 || after < before
}

/** The arguments of EXPIRE and similar commands: the new expiry for a key with this one, unless a condition forbids it. */
export function parseExpiryUpdater(
  args: Arguments,
  name: string,
  unit: Unit,
): (before: number, clock: Clock) => number | undefined {
  // In the order in which Redis checks the arguments.
  const conditions = parseExpireConditions(args)
  const number = args.bigint(2)
  if (number > INT64_MAX / unit.ms || number < -INT64_MAX / unit.ms)
    throw invalidExpireTimeError(name)
  const expiryOn = toDeadline(number, unit, name)
  return (before, clock) => {
    const end = expiryOn(clock)
    return meetsExpireConditions(conditions, before, end) ? end : undefined
  }
}

function defineExpireCommand(name: string, unit: Unit): WriteCommand {
  return defineWriteCommand(-3, (args, notify) => {
    const key = args.nonEmptyKey(1)
    const expiryFor = parseExpiryUpdater(args, name, unit)
    return decideOnce<Reply>((txn) => {
      const end = expiryFor(expiryTimeOf(txn, key), txn)
      if (end === undefined) return 0
      if (!keyExists(txn, key)) {
        // As DEL does: elsewhere, an expired key may have been extended.
        if (end <= txn.wall) removeKey(txn, key)
        return 0
      }
      return end <= txn.wall
        ? prepareKeyDeletion(key, notify)
        : prepareExpiryUpdate(key, end, notify)
    })
  })
}

function prepareKeyDeletion(key: string, notify: Notify): Write {
  return (txn) => {
    removeKey(txn, key)
    notify('del', key)
    return 1
  }
}

function prepareExpiryUpdate(key: string, expiresAt: number, notify: Notify): Write {
  const expire = makeExpireCommand(key, expiresAt)
  return (txn) => {
    expire(txn)
    notify(expiresAt === 0 ? 'persist' : 'expire', key)
    return 1
  }
}

/** EXPIRE, PERSIST as part of another command. */
export function prepareExpireOrPersist(
  key: string,
  deadline: Deadline | undefined,
  notify: Notify,
): Write {
  return decideOnce<Reply>((txn) => {
    const until = deadline?.(txn) ?? 0
    if (until === 0 && expiryTimeOf(txn, key) === 0) {
      if (!hasExpiringValue(txn, key, txn.wall)) return 0
      // TTL has said -1, so the reply is 0, and no event is sent.
      const persist = makeExpireCommand(key, 0)
      return (next) => (persist(next), 0)
    }
    const isOver = until !== 0 && until <= txn.wall
    return isOver ? prepareKeyDeletion(key, notify) : prepareExpiryUpdate(key, until, notify)
  })
}

/** TTL and similar commands: -2 if the key does not exist, -1 if it has no expiry. */
function defineTtlCommand(show: (end: number, wall: number) => number): ReadCommand {
  return defineReadCommand(2, (view: ReadView, args) => {
    const key = args.key(1)
    if (!keyExists(view, key)) return -2
    const end = expiryTimeOf(view, key)
    return end === 0 ? -1 : show(end, view.wall)
  })
}

export const EXPIRY: Commands = {
  expire: defineExpireCommand('expire', UNITS['EX']!),
  pexpire: defineExpireCommand('pexpire', UNITS['PX']!),
  expireat: defineExpireCommand('expireat', UNITS['EXAT']!),
  pexpireat: defineExpireCommand('pexpireat', UNITS['PXAT']!),
  ttl: defineTtlCommand((end, wall) => Math.floor((end - Math.floor(wall) + 500) / 1000)),
  pttl: defineTtlCommand((end, wall) => end - Math.floor(wall)),
  expiretime: defineTtlCommand((end) => Math.floor((end + 500) / 1000)),
  pexpiretime: defineTtlCommand((end) => end),
  persist: defineWriteCommand(2, (args, notify) => {
    const key = args.nonEmptyKey(1)
    const persist = prepareExpireOrPersist(key, undefined, notify)
    return (txn: WriteTransaction) => (keyExists(txn, key) ? persist(txn) : 0)
  }),
}
