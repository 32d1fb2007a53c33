/** The error that refuses a write, and the checks that all data types share. */
import type { Replica } from '../../map/replica.ts'
import { KEY_BYTES_MAX, NEVER } from '../../items/item.ts'
import { lengthWithoutDbPrefix } from '../../items/key-length.ts'
import { checkValueLimit } from '../../memory/write-rejection.ts'
import type { WriteRejection, WriteLimits } from '../../memory/write-rejection.ts'
import { parseSubkey } from '../keys/subkeys.ts'
import { COLLECTIONS } from '../../../api/data-types.ts'

/** Rejects a write. The catcher must discard the transaction, or roll it back to its savepoint. */
export class RefusedWrite extends Error {
  readonly refusal: WriteRejection

  constructor(code: WriteRejection['code'], message: string) {
    super(message)
    this.refusal = { code, message }
  }
}

export function checkValueSize({ length }: Uint8Array, limits: WriteLimits): void {
  const refusal = checkValueLimit(length, limits)
  if (refusal !== undefined) throw new RefusedWrite(refusal.code, refusal.message)
}

/** Refuses to change a key incarnation that the fleet may have freed as expired (E21 promise-to-refuse). */
export function checkNotFrozen(
  { gcLedger: { frozenUntil }, memory }: Replica,
  deadline: number,
): void {
  if (deadline > frozenUntil) return
  if (frozenUntil < NEVER) {
    const message =
      'the key has expired by the clocks of the fleet, and the clock of this daemon is behind: set it. Puts and deletes still work'
    throw new RefusedWrite('CLOCK_NOT_SET', message)
  }
  throw new RefusedWrite(
    memory.isBoundByDisk ? 'STORE_FAILED' : 'MEMORY_FULL',
    'this daemon had no room for changes of TTLs, so the key may have expired: make room, and let it catch up. Puts and deletes still work',
  )
}

/**
 * Builds the error message for an internal key that is too long. An internal key has extra bytes
 * that the client never sees. So the message subtracts those bytes from both the actual length and
 * the maximum length.
 */
function buildKeyTooLongMessage(internalKey: string, length: number): string {
  const subkey = parseSubkey(internalKey)
  const describeExcess = (given: number): string =>
    `${given} bytes, at most ${Math.max(0, KEY_BYTES_MAX - length + given)} are possible`
  if (subkey === undefined) return `the key has ${describeExcess(length)}`
  const key = lengthWithoutDbPrefix(subkey.key)
  if (subkey.tag === COLLECTIONS.list.tag) return `the key has ${describeExcess(key)} for a list`
  return `the key and the field or member together have ${describeExcess(key + subkey.field.length)}`
}

/** The prefix that selects the Redis database does not count towards the limit. */
export function checkKeyLengthLimit(internalKey: string): void {
  const length = lengthWithoutDbPrefix(internalKey)
  if (length > KEY_BYTES_MAX)
    throw new RefusedWrite('KEY_TOO_LARGE', buildKeyTooLongMessage(internalKey, length))
}
