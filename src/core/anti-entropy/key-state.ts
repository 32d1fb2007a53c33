/**
 * Wire encoding of a key state: a snapshot of one key at the responder. `apply-key-state.ts` merges
 * it at the initiator.
 *
 * `held` lists all dots that the responder stores for the key. `items` are the items that the
 * initiator lacks, as far as they fit. The state of a large counter may cover only the shares of
 * some daemons (K24 share-state).
 *
 * Each item carries a checksum, to detect bit flips in the sender's memory. The checksum is a
 * prefix of the hash that the sender computed when it first got the item, perhaps weeks ago.
 * Without this check, a corrupt value could spread to every replica that lacks the item, and even
 * win against the correct value (R14 dot-conflict). The receiver hashes the item anyway, so the
 * check costs only four bytes. An item with a wrong checksum is rejected as malformed.
 *
 * Nothing else needs a checksum:
 * - Gossip sends an item just after its creation, and forwards it byte for byte.
 * - The link authenticates every frame in transit.
 * - Corrupt causal contexts are caught by other checks (R13 removal-guard, R15 far-range).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { decodeDots } from '../dots/codec.ts'
import type { ActorTable } from '../dots/codec.ts'
import { PEER_HASH_BYTES } from '../dots/dot.ts'
import {
  decodeItem,
  INTERNAL_KEY_BYTES_MAX,
  KIND_COUNTER,
  readInt32BE,
  VALUE_BYTES_MAX,
  writeInt32BE,
} from '../items/item.ts'
import type { Dot, Hash, Item } from '../items/item.ts'
import type { Arena } from '../wire/arena.ts'
import type { KeyState as WireKeyState } from '../wire/messages.ts'

/** An entry of the responder's removal log: a delete, and one of the dots that it removed. */
export interface LoggedRemoval {
  mutation: Dot
  removed: Dot
}

export interface KeyState {
  key: string
  /** The dots of all siblings that the responder stores for the key. */
  held: readonly Dot[]
  items: readonly Item[]
  /**
   * The dots that the initiator asked about and that the responder reports as removed. Only key
   * reconciliation uses this list. In a pull, removals follow from the responder's context.
   */
  removed: readonly Dot[]
  /** Recent deletes of this key, from the responder's removal log. */
  logged: readonly LoggedRemoval[]
  /**
   * The dots whose removal the responder knows only second-hand. They are in `removed` too, unless
   * the responder withholds the removal: it may still lack the new value (R5 atomic-replacement).
   */
  hearsay: readonly Dot[]
  /** The number of items that could not be decoded, or that exceed a limit. */
  itemsRefused: number
  /** The hashes of the daemons whose shares of a counter the state covers. Absent if it covers the key. */
  shares?: ReadonlySet<string>
}

export interface KeyStateFields {
  key: string
  held: readonly Dot[]
  items: readonly Item[]
  removed?: readonly Dot[]
  logged?: readonly LoggedRemoval[]
  hearsay?: readonly Dot[]
  shares?: ReadonlySet<string>
}

export const CHECKSUM_BYTES = 4
/** Upper bounds of the encoding overhead per key, per dot, and per item (on top of its bytes). */
const STATE_BYTES = 24
const DOT_BYTES = 9
const ITEM_BYTES = 6 + CHECKSUM_BYTES
/** The most concurrent values that a key has in a named map. */
const WHOLE_KEY_ITEMS_MAX = 4096
/** One shared empty list, because most lists of most keys are empty. */
export const EMPTY_LIST: readonly never[] = []

/**
 * Whether the missing items of a key travel in one state, whatever the size of a message. Only then
 * can the initiator remove what they have replaced (R5 atomic-replacement). Together they may be as
 * large as one value.
 */
export function travelsWhole(missing: readonly Item[]): boolean {
  return (
    missing.length <= WHOLE_KEY_ITEMS_MAX &&
    missing.some(({ kind }) => kind !== KIND_COUNTER) &&
    missing.reduce((sum, item) => sum + item.envelopeBytes, 0) <= VALUE_BYTES_MAX
  )
}

/** Encodes one key's dots and items for the wire. Optional fields are omitted if empty. */
export function encodeKeyState(fields: KeyStateFields, table: ActorTable): WireKeyState {
  const { held, items, removed = EMPTY_LIST, logged = EMPTY_LIST, hearsay = EMPTY_LIST } = fields
  const wire: WireKeyState = {
    items: items.map((item) => item.envelope as Uint8Array<ArrayBuffer>),
  }
  if (items.length === 0) wire.key = fromBinaryString(fields.key)
  else wire.checks = packItemChecksums(items, table.arena)
  if (held.length > 0) wire.held = table.encodeDots(held)
  if (removed.length > 0) wire.removed = table.encodeDots(removed)
  if (logged.length > 0) {
    wire.mutations = table.encodeDots(logged.map(({ mutation }) => mutation))
    wire.proved = table.encodeDots(logged.map(({ removed }) => removed))
  }
  if (hearsay.length > 0) wire.hearsay = table.encodeDots(hearsay)
  if (fields.shares !== undefined) wire.shares = fromBinaryString([...fields.shares].join(''))
  return wire
}

export function packItemChecksums(items: readonly Item[], arena: Arena): Uint8Array<ArrayBuffer> {
  const checks = arena.allocate(CHECKSUM_BYTES * items.length)
  let at = 0
  for (const item of items) {
    writeInt32BE(checks, at, item.lane0)
    at += CHECKSUM_BYTES
  }
  return checks
}

/** Upper bound of a key state's encoded size, excluding the actor table. */
export function estimateKeyStateBytes(fields: KeyStateFields): number {
  const { held, removed = EMPTY_LIST, logged = EMPTY_LIST, hearsay = EMPTY_LIST } = fields
  const dots = held.length + removed.length + 2 * logged.length + hearsay.length
  let bytes = STATE_BYTES + fields.key.length + DOT_BYTES * dots
  bytes += PEER_HASH_BYTES * (fields.shares?.size ?? 0)
  for (const item of fields.items) bytes += ITEM_BYTES + item.envelopeBytes
  return bytes
}

/** Upper bound of the encoded size of a key that has only this item. */
export function estimateSingleValueKeyBytes({ key, envelopeBytes }: Item): number {
  return STATE_BYTES + key.length + DOT_BYTES + ITEM_BYTES + envelopeBytes
}

/**
 * Returns undefined if the frame is malformed. A single bad item is skipped and counted instead
 * (R16 fault-containment).
 */
export function decodeKeyState(
  wire: WireKeyState,
  actors: readonly ActorId[],
  hash: Hash,
): KeyState | undefined {
  const held = decodeDots(wire.held, actors)
  const removed = decodeDots(wire.removed, actors)
  const logged = decodeLoggedRemovals(wire, actors)
  const hearsay = decodeDots(wire.hearsay, actors)
  if (held === undefined || removed === undefined) return undefined
  if (logged === undefined || hearsay === undefined) return undefined
  const keyBytes = wire.key !== undefined && wire.key.length > 0 ? wire.key : undefined
  if (keyBytes !== undefined && keyBytes.length > INTERNAL_KEY_BYTES_MAX)
    return makeMalformedKeyPlaceholder(held, wire.items.length)
  const checks = wire.checks !== undefined && wire.checks.length > 0 ? wire.checks : undefined
  if (checks !== undefined && checks.length !== CHECKSUM_BYTES * wire.items.length) return undefined
  const decoded = wire.items.map((bytes, index) =>
    decodeItemWithChecksum(bytes, checks, index, hash),
  )
  const key = keyBytes === undefined ? decoded.find(Boolean)?.key : toBinaryString(keyBytes)
  if (key === undefined) {
    return wire.items.length > 0 ? makeMalformedKeyPlaceholder(held, wire.items.length) : undefined
  }
  const items = filterOrReuseArray(decoded, (item): item is Item => item?.key === key)
  const itemsRefused = decoded.length - items.length
  const state = { key, held, items, removed, logged, hearsay, itemsRefused }
  if (wire.shares === undefined) return state
  const shares = decodeShares(wire.shares)
  return shares && { ...state, shares }
}

function decodeShares(bytes: Uint8Array): Set<string> | undefined {
  if (bytes.length % PEER_HASH_BYTES !== 0) return undefined
  const shares = new Set<string>()
  for (let at = 0; at < bytes.length; at += PEER_HASH_BYTES)
    shares.add(toBinaryString(bytes.subarray(at, at + PEER_HASH_BYTES)))
  return shares
}

/** Decodes an item. Returns undefined if it is malformed or fails its checksum. */
export function decodeItemWithChecksum(
  bytes: Uint8Array,
  checksums: Uint8Array | undefined,
  index: number,
  hash: Hash,
): Item | undefined {
  const item = decodeItem(bytes, hash)
  const isIntact =
    checksums === undefined || item?.lane0 === readInt32BE(checksums, CHECKSUM_BYTES * index)
  return isIntact ? item : undefined
}

function decodeLoggedRemovals(
  wire: WireKeyState,
  actors: readonly ActorId[],
): LoggedRemoval[] | undefined {
  const mutations = decodeDots(wire.mutations, actors)
  const proved = decodeDots(wire.proved, actors)
  if (mutations === undefined || proved?.length !== mutations.length) return undefined
  return proved.map((removed, index) => ({ mutation: mutations[index]!, removed }))
}

/**
 * Builds a placeholder for a key whose name is invalid, or whose items are all malformed. Merging
 * it reports unseen dots in `held` as missing, so that the pull does not mark them as seen.
 */
export function makeMalformedKeyPlaceholder(held: readonly Dot[], itemsRefused: number): KeyState {
  return { key: '', held, items: [], removed: [], logged: [], hearsay: [], itemsRefused }
}

/**
 * Like `filter`, but returns the same array if all elements match, as they nearly always do. This
 * saves an allocation: in V8, `filter` reserves 17 slots even for a single result.
 */
function filterOrReuseArray<T, U extends T>(
  array: readonly T[],
  predicate: (one: T) => one is U,
): readonly U[] {
  return array.every(predicate) ? array : array.filter(predicate)
}
