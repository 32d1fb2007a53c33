/**
 * The position of a client's session: the state of the replica that has served it last, which has all
 * that the session has written or seen. It has the same bytes in a session token and on the wire.
 *
 * Rules: docs/internals/sessions.md#the-rules
 */
import { invariant } from '../base/invariant.ts'
import type { SessionPosition } from '../contract/query-results.ts'
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import { ACTOR_BYTES, isValidCounter } from '../dots/dot.ts'
import type { Hash } from '../items/item.ts'

const FORMAT = '\x01'
/** The fields in their order. Clients read those up to `dots` (`api/session-token.ts`). */
export const POSITION_BYTES = { issuer: 8, run: 6, dots: 6, state: 8, digest: 8, writers: 4 }
const COUNTER_BYTES = 6
const CHECKSUM_BYTES = 4
const BYTES_WITHOUT_DOT = Object.values(POSITION_BYTES).reduce((sum, n) => sum + n, FORMAT.length)

/** The value of `dots` in an open position, which also stands for all later states of its run (S4 open-position). */
export const OPEN = 256 ** COUNTER_BYTES - 1

/** A position that is cut off after its run stands for an open one (S5 bounded-token). */
export const SHORT_POSITION_BYTES = FORMAT.length + POSITION_BYTES.issuer + POSITION_BYTES.run
/** The issuer in the positions of a read-only leaf, which no member list names. */
export const NO_ISSUER = '\0'.repeat(POSITION_BYTES.issuer)

/** The value of `writers` that matches no member list, so that S3 all-writers needs the issuer itself. */
export const UNKNOWN_WRITERS = '\xff'.repeat(POSITION_BYTES.writers)

/** An open position stands for later states too. So the fields that describe one state get values that match no replica. */
export function openPosition(
  position: Pick<SessionPosition, 'issuer' | 'run' | 'lastDot'>,
): SessionPosition {
  const none = (field: 'state' | 'digest'): string => '\xff'.repeat(POSITION_BYTES[field])
  return {
    ...position,
    dots: OPEN,
    state: none('state'),
    digest: none('digest'),
    writers: UNKNOWN_WRITERS,
  }
}

/** What binds a position to one map of one fleet. */
export interface PositionSeal {
  hash: Hash
  map: Uint8Array
}

export function encodePosition(
  position: SessionPosition,
  seal: PositionSeal,
): Uint8Array<ArrayBuffer> {
  const { issuer, run, dots, state, digest, writers, lastDot } = position
  const dot = lastDot === undefined ? '' : lastDot.actor + encodeCounter(lastDot.counter)
  const body = FORMAT + issuer + run + encodeCounter(dots) + state + digest + writers + dot
  // The fields have no separators, so one of another length would shift all that follow it.
  const hasFixedLength = body.length - dot.length === BYTES_WITHOUT_DOT
  invariant(hasFixedLength, 'S5 bounded-token', 'a field of a position has the wrong length')
  return fromBinaryString(body + checksumOf(body, seal))
}

/** Undefined if the bytes are damaged, or of another map. */
export function decodePosition(bytes: Uint8Array, seal: PositionSeal): SessionPosition | undefined {
  const text = toBinaryString(bytes)
  if (!text.startsWith(FORMAT)) return undefined
  let at = FORMAT.length
  const take = (length: number): string => text.slice(at, (at += length))
  const origin = { issuer: take(POSITION_BYTES.issuer), run: take(POSITION_BYTES.run) }
  if (bytes.length === SHORT_POSITION_BYTES) return openPosition({ ...origin, lastDot: undefined })
  const dotBytes = bytes.length - CHECKSUM_BYTES - BYTES_WITHOUT_DOT
  if (dotBytes !== 0 && dotBytes !== ACTOR_BYTES + COUNTER_BYTES) return undefined
  if (!text.endsWith(checksumOf(text.slice(0, -CHECKSUM_BYTES), seal))) return undefined
  const position = {
    ...origin,
    dots: decodeCounter(take(POSITION_BYTES.dots)),
    state: take(POSITION_BYTES.state),
    digest: take(POSITION_BYTES.digest),
    writers: take(POSITION_BYTES.writers),
  }
  if (dotBytes === 0) return { ...position, lastDot: undefined }
  const lastDot = { actor: take(ACTOR_BYTES), counter: decodeCounter(take(COUNTER_BYTES)) }
  return isValidCounter(lastDot.counter) ? { ...position, lastDot } : undefined
}

function checksumOf(body: string, { hash, map }: PositionSeal): string {
  const sum = hash(fromBinaryString(toBinaryString(map) + body))
  return toBinaryString(sum.subarray(0, CHECKSUM_BYTES))
}

/** Encodes a counter big-endian. Only a corrupt context has more dots than fit, and its position then counts as open. */
function encodeCounter(counter: number): string {
  let text = ''
  let rest = Math.min(counter, OPEN)
  for (; text.length < COUNTER_BYTES; rest = Math.floor(rest / 256))
    text = String.fromCharCode(rest % 256) + text
  return text
}

function decodeCounter(text: string): number {
  return text.split('').reduce((sum, byte) => sum * 256 + byte.charCodeAt(0), 0)
}
