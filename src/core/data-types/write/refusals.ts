/** The error that refuses a write, and the checks that all data types share. */
import { KEY_BYTES_MAX } from '../../map/item.ts'
import { countedLength, longNameMessage } from '../../map/key-length.ts'
import { valueTooLarge } from '../../map/refusal.ts'
import type { Refusal, WriteLimits } from '../../map/refusal.ts'
import { parseCell } from '../cells/cells.ts'
import type { MapView } from '../cells/map-view.ts'
import { COLLECTIONS } from '../../../api/data-types.ts'

/** Whoever catches it drops the transaction, or rolls it back to its savepoint. */
export class RefusedWrite extends Error {
  readonly refusal: Refusal

  constructor(code: Refusal['code'], message: string) {
    super(message)
    this.refusal = { code, message }
  }
}

/** Refuses a write that older daemons could not read. `what` is a plural. */
export function needFormat2(view: MapView, what: string): void {
  if (view.format > 1) return
  const message = `${what} need format 2, but ${view.committed.whyFormat1()}`
  throw new RefusedWrite('NEEDS_UPGRADE', message)
}

export function checkValueSize({ length }: Uint8Array, limits: WriteLimits): void {
  const refusal = valueTooLarge(length, limits)
  if (refusal !== undefined) throw new RefusedWrite(refusal.code, refusal.message)
}

/** Checks a name that format 1 could not hold. Format 2 can, if only the prefix of its database makes it so long. */
export function checkLongName(view: MapView, name: string): void {
  const length = countedLength(name)
  if (length > KEY_BYTES_MAX) throw new RefusedWrite('KEY_TOO_LARGE', tooLongMessage(name, length))
  if (view.format > 1) return
  throw new RefusedWrite('KEY_TOO_LARGE', longNameMessage(view.committed.whyFormat1()))
}

/** Counts the bytes that the client gave. What the name has besides them is taken off the limit. */
function tooLongMessage(name: string, length: number): string {
  const cell = parseCell(name)
  const over = (given: number): string =>
    `${given} bytes, at most ${Math.max(0, KEY_BYTES_MAX - length + given)} are possible`
  if (cell === undefined) return `the key has ${over(length)}`
  const key = countedLength(cell.key)
  if (cell.tag === COLLECTIONS.list.tag) return `the key has ${over(key)} for a list`
  return `the key and the field or member together have ${over(key + cell.field.length)}`
}
