/**
 * Compact wire encoding for keys with a single value (no concurrent versions), which are nearly all
 * keys in a pull. A chunk carries their encoded items concatenated, with parallel lists of lengths,
 * dots and checksums. One `KeyState` message per key would be equivalent, but would allocate
 * several times as much at the responder.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import type { Hash, Item } from '../../map/item.ts'
import { decodeDots, DOTS_MAX } from '../../dots/codec.ts'
import type { ActorTable } from '../../dots/codec.ts'
import type { Chunk } from '../../wire/messages.ts'
import { packNumbers, unpackNumbers } from '../../wire/numbers.ts'
import {
  CHECK_BYTES,
  packItemChecksums,
  decodeItemWithChecksum,
  NONE,
  rejectedKeyState,
} from '../key-state.ts'
import type { KeyState } from '../key-state.ts'

type Envelopes = Pick<Chunk, 'items' | 'lengths'>
type LoneItems = Pick<Chunk, 'items' | 'lengths' | 'held' | 'checks'>

export function encodeSingleItemKeys(items: readonly Item[], table: ActorTable): LoneItems {
  return {
    ...joinEnvelopes(items.map((item) => item.envelope)),
    held: table.encodeDots(items),
    checks: packItemChecksums(items, table.arena),
  }
}

export function countChunkKeys({ keys, checks }: Chunk): number {
  return keys.length + checks.length / CHECK_BYTES
}

export function joinEnvelopes(envelopes: readonly Uint8Array[]): Envelopes {
  const lengths = envelopes.map(({ length }) => length)
  const items = new Uint8Array(lengths.reduce((sum, length) => sum + length, 0))
  let at = 0
  for (const envelope of envelopes) {
    items.set(envelope, at)
    at += envelope.length
  }
  return { items, lengths: packNumbers(lengths) }
}

/**
 * Splits concatenated encoded items without copying. Returns undefined if the lengths do not add
 * up.
 */
export function splitEnvelopes({ items, lengths }: Envelopes): Uint8Array[] | undefined {
  const each = unpackNumbers(lengths, DOTS_MAX)
  if (each === undefined) return undefined
  let at = 0
  const envelopes = each.map((length) => items.subarray(at, (at += length)))
  return at === items.length ? envelopes : undefined
}

/**
 * Returns undefined if the lists differ in length. A bad item is only counted as rejected
 * (R16 fault-containment).
 */
export function decodeSingleItemKeys(
  wire: LoneItems,
  actors: readonly ActorId[],
  hash: Hash,
): KeyState[] | undefined {
  const envelopes = splitEnvelopes(wire)
  const dots = decodeDots(wire.held, actors)
  const { checks } = wire
  if (envelopes === undefined || dots?.length !== envelopes.length) return undefined
  if (checks.length !== CHECK_BYTES * envelopes.length) return undefined
  return envelopes.map((bytes, index) => {
    const dot = [dots[index]!]
    const item = decodeItemWithChecksum(bytes, checks, index, hash)
    if (item === undefined) return rejectedKeyState(dot, 1)
    return {
      key: item.key,
      held: dot,
      items: [item],
      removed: NONE,
      logged: NONE,
      hearsay: NONE,
      itemsRefused: 0,
    }
  })
}
