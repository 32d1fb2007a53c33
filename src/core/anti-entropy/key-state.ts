/**
 * One key as the answerer sees it at one moment, in a message. `apply-key-state.ts` says what the asker does with it.
 *
 * `held` is the complete list of the answerer's held dots of the key. `items` are those that the asker lacks, as far as
 * they fit.
 *
 * Each item is sent with a part of the hash that its sender calculated when it received or made the item, perhaps weeks
 * ago. The envelopes of the whole map are in memory. If a bit flips there, the wrong value could still be decoded, would
 * spread to every replica that lacks the item, and would be as likely to stay as the right one (R14). The receiver
 * calculates the hash in any case, so this costs only four bytes. If it does not match, the item is refused as if it could
 * not be decoded. Broadcasts have no such check: an item is sent a moment after it was made, and is forwarded in exactly
 * the bytes that arrived. Whole frames have none either: between encoder and decoder the link authenticates every byte, and
 * damage by bad memory before that would be in the checksum as well. Contexts are protected by other rules (R13, R15).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { fromBinary, toBinary } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { decodeDots } from '../dots/codec.ts'
import type { ActorTable } from '../dots/codec.ts'
import { decodeItem, NAME_BYTES_MAX, lane, setLane } from '../map/item.ts'
import type { Dot, Hash, Item } from '../map/item.ts'
import type { Arena } from '../wire/arena.ts'
import type { KeyState as WireKeyState } from '../wire/messages.ts'

/** A delete that the answerer's removal log remembers, and one of the dots that it removed. */
export interface LoggedRemoval {
  mutation: Dot
  removed: Dot
}

export interface KeyState {
  key: string
  held: readonly Dot[]
  items: readonly Item[]
  /** Dots of the asker that the answerer calls removed; only in answers to `resolve`. */
  removed: readonly Dot[]
  logged: readonly LoggedRemoval[]
  /**
   * Dots of the asker that are dead at the answerer only because a peer said so. It does not vouch for those that are not
   * in `removed`.
   */
  hearsay: readonly Dot[]
  /** Items that could not be decoded, or that exceed a limit. */
  itemsRefused: number
}

export interface KeyStateParts {
  key: string
  held: readonly Dot[]
  items: readonly Item[]
  removed?: readonly Dot[]
  logged?: readonly LoggedRemoval[]
  hearsay?: readonly Dot[]
}

export const CHECK_BYTES = 4
/** How many bytes a key can add to a message, and each of its dots, and each of its items besides the envelope. */
const STATE_BYTES = 24
const DOT_BYTES = 9
const ITEM_BYTES = 6 + CHECK_BYTES
/** One shared empty list, because most lists of most keys are empty. */
export const NONE: readonly never[] = []

/** Encodes a key state without its empty lists. */
export function encodeKeyState(parts: KeyStateParts, table: ActorTable): WireKeyState {
  const { held, items, removed = NONE, logged = NONE, hearsay = NONE } = parts
  const wire: WireKeyState = {
    items: items.map((item) => item.envelope as Uint8Array<ArrayBuffer>),
  }
  if (items.length === 0) wire.key = fromBinary(parts.key)
  else wire.checks = checksOf(items, table.arena)
  if (held.length > 0) wire.held = table.dots(held)
  if (removed.length > 0) wire.removed = table.dots(removed)
  if (logged.length > 0) {
    wire.mutations = table.dots(logged.map(({ mutation }) => mutation))
    wire.proved = table.dots(logged.map(({ removed }) => removed))
  }
  if (hearsay.length > 0) wire.hearsay = table.dots(hearsay)
  return wire
}

export function checksOf(items: readonly Item[], arena: Arena): Uint8Array<ArrayBuffer> {
  const checks = arena.take(CHECK_BYTES * items.length)
  let at = 0
  for (const item of items) {
    setLane(checks, at, item.lane0)
    at += CHECK_BYTES
  }
  return checks
}

/** How many bytes a key can add to a message, without the actors of the table. */
export function keyStateBytes(parts: KeyStateParts): number {
  const { held, removed = NONE, logged = NONE, hearsay = NONE } = parts
  const dots = held.length + removed.length + 2 * logged.length + hearsay.length
  let bytes = STATE_BYTES + parts.key.length + DOT_BYTES * dots
  for (const item of parts.items) bytes += ITEM_BYTES + item.envelopeBytes
  return bytes
}

/** How many bytes a key with only this item can add to a message. */
export function loneItemBytes({ key, envelopeBytes }: Item): number {
  return STATE_BYTES + key.length + DOT_BYTES + ITEM_BYTES + envelopeBytes
}

/** Returns undefined if the frame is malformed. A single bad item is skipped and counted instead (R16). */
export function decodeKeyState(
  wire: WireKeyState,
  actors: readonly ActorId[],
  hash: Hash,
): KeyState | undefined {
  const held = decodeDots(wire.held, actors)
  const removed = decodeDots(wire.removed, actors)
  const logged = decodeLogged(wire, actors)
  const hearsay = decodeDots(wire.hearsay, actors)
  if (held === undefined || removed === undefined) return undefined
  if (logged === undefined || hearsay === undefined) return undefined
  const named = wire.key !== undefined && wire.key.length > 0 ? wire.key : undefined
  if (named !== undefined && named.length > NAME_BYTES_MAX)
    return refusedWhole(held, wire.items.length)
  const checks = wire.checks !== undefined && wire.checks.length > 0 ? wire.checks : undefined
  if (checks !== undefined && checks.length !== CHECK_BYTES * wire.items.length) return undefined
  const decoded = wire.items.map((bytes, index) => decodeChecked(bytes, checks, index, hash))
  const key = named === undefined ? decoded.find(Boolean)?.key : toBinary(named)
  if (key === undefined) {
    return wire.items.length > 0 ? refusedWhole(held, wire.items.length) : undefined
  }
  const items = filterOrSame(decoded, (item): item is Item => item?.key === key)
  const itemsRefused = decoded.length - items.length
  return { key, held, items, removed, logged, hearsay, itemsRefused }
}

/** Decodes an item. Returns undefined if that fails, or if it does not match its sender's check. */
export function decodeChecked(
  bytes: Uint8Array,
  checks: Uint8Array | undefined,
  index: number,
  hash: Hash,
): Item | undefined {
  const item = decodeItem(bytes, hash)
  const isWhole = checks === undefined || item?.lane0 === lane(checks, CHECK_BYTES * index)
  return isWhole ? item : undefined
}

function decodeLogged(wire: WireKeyState, actors: readonly ActorId[]): LoggedRemoval[] | undefined {
  const mutations = decodeDots(wire.mutations, actors)
  const proved = decodeDots(wire.proved, actors)
  if (mutations === undefined || proved?.length !== mutations.length) return undefined
  return proved.map((removed, index) => ({ mutation: mutations[index]!, removed }))
}

/** The state of a key whose name, or whose every item, is malformed. Nothing is applied, and its dots stay uncovered. */
export function refusedWhole(held: readonly Dot[], itemsRefused: number): KeyState {
  return { key: '', held, items: [], removed: [], logged: [], hearsay: [], itemsRefused }
}

/** Filters, but returns the same array if all match, as they nearly always do. A new array would reserve room for seventeen elements. */
function filterOrSame<T, U extends T>(all: readonly T[], is: (one: T) => one is U): readonly U[] {
  return all.every(is) ? all : all.filter(is)
}
