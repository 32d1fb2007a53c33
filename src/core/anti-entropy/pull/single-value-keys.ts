/**
 * Compact wire encoding for keys with a single value (no concurrent versions), which are nearly all
 * keys in a pull. A chunk carries their encoded items concatenated, with parallel lists of lengths,
 * dots and checksums. One `KeyState` message per key would be equivalent, but would allocate
 * several times as much at the responder.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import type { Hash, Item } from '../../items/item.ts'
import { decodeDots, DOTS_MAX } from '../../dots/codec.ts'
import type { ActorTable } from '../../dots/codec.ts'
import type { Chunk } from '../../wire/messages.ts'
import { packNumbers, unpackNumbers } from '../../wire/numbers.ts'
import {
  CHECKSUM_BYTES,
  packItemChecksums,
  decodeItemWithChecksum,
  EMPTY_LIST,
  makeMalformedKeyPlaceholder,
} from '../key-state.ts'
import type { KeyState } from '../key-state.ts'

type ConcatenatedItems = Pick<Chunk, 'items' | 'lengths'>
type PackedKeys = Pick<Chunk, 'items' | 'lengths' | 'held' | 'checks'>

export function packSingleValueKeys(items: readonly Item[], table: ActorTable): PackedKeys {
  return {
    ...concatEncodedItems(items.map((item) => item.envelope)),
    held: table.encodeDots(items),
    checks: packItemChecksums(items, table.arena),
  }
}

export function countChunkKeys({ keys, checks }: Chunk): number {
  return keys.length + checks.length / CHECKSUM_BYTES
}

export function concatEncodedItems(encodedItems: readonly Uint8Array[]): ConcatenatedItems {
  const lengths = encodedItems.map(({ length }) => length)
  const items = new Uint8Array(lengths.reduce((sum, length) => sum + length, 0))
  let at = 0
  for (const encoded of encodedItems) {
    items.set(encoded, at)
    at += encoded.length
  }
  return { items, lengths: packNumbers(lengths) }
}

/**
 * Splits concatenated encoded items without copying. Returns undefined if the lengths do not add
 * up.
 */
export function splitEncodedItems({ items, lengths }: ConcatenatedItems): Uint8Array[] | undefined {
  const itemLengths = unpackNumbers(lengths, DOTS_MAX)
  if (itemLengths === undefined) return undefined
  let at = 0
  const encodedItems = itemLengths.map((length) => items.subarray(at, (at += length)))
  return at === items.length ? encodedItems : undefined
}

/**
 * Decodes a chunk's single-value keys into one `KeyState` each. Returns undefined unless there is
 * exactly one dot and one checksum per item. A malformed item does not fail the chunk: it yields a
 * placeholder with `itemsRefused: 1` (R16 fault-containment).
 */
export function unpackSingleValueKeys(
  wire: PackedKeys,
  actors: readonly ActorId[],
  hash: Hash,
): KeyState[] | undefined {
  const encodedItems = splitEncodedItems(wire)
  const dots = decodeDots(wire.held, actors)
  const { checks } = wire
  if (encodedItems === undefined || dots?.length !== encodedItems.length) return undefined
  if (checks.length !== CHECKSUM_BYTES * encodedItems.length) return undefined
  return encodedItems.map((bytes, index) => {
    const dot = [dots[index]!]
    const item = decodeItemWithChecksum(bytes, checks, index, hash)
    if (item === undefined) return makeMalformedKeyPlaceholder(dot, 1)
    return {
      key: item.key,
      held: dot,
      items: [item],
      removed: EMPTY_LIST,
      logged: EMPTY_LIST,
      hearsay: EMPTY_LIST,
      itemsRefused: 0,
    }
  })
}
