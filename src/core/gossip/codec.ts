/**
 * Encodes and decodes gossip payloads, each with the deltas of one or more mutations.
 *
 * The causal context of a delta is exactly its own dot and the dots that it supersedes, never a
 * version vector (R1 exact-delta). A receiver that marked more dots as seen would treat values that
 * it has not received yet as removed.
 *
 * An item above the inline limit is only announced, and receivers pull it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { SUPERSEDES_MAX } from '../map/delta.ts'
import type { Delta } from '../map/delta.ts'
import { decodeItem, ENCODED_ITEM_BYTES_MAX } from '../items/item.ts'
import type { Hash, Item } from '../items/item.ts'
import { ActorTable, decodeActors, decodeDots } from '../dots/codec.ts'
import { Gossip, GossipOrigin, Post } from '../wire/messages.ts'
import type { Delta as WireDelta } from '../wire/messages.ts'
import { isValidCounter } from '../dots/dot.ts'

/** In protobuf: the fields 2 and 6, with a length. */
const AUDIENCE_TAGS = [0x12, 0x32]
/** The limit of deltas per payload. */
const DELTAS_MAX = 4096

/** Packs deltas, in their order, into as few payloads of at most `bytesMax` as possible. */
export function encodeGossip(
  deltas: readonly Delta[],
  inlineBytesMax: number,
  bytesMax: number,
): Uint8Array[] {
  const payloads: Uint8Array[] = []
  const isOrdered = deltas.every(({ write }) => write !== undefined)
  let table = new ActorTable()
  let batch: WireDelta[] = []
  let bytes = 0
  const flush = (): void => {
    const gossip = { actors: table.actors, deltas: batch, isOrdered }
    if (batch.length > 0) payloads.push(Gossip.encode(gossip))
    table = new ActorTable()
    batch = []
    bytes = 0
  }
  for (const delta of deltas) {
    const size = estimateGossipBytes(delta, inlineBytesMax)
    if (bytes + size > bytesMax || batch.length === DELTAS_MAX) flush()
    batch.push(encodeDelta(delta, inlineBytesMax, table))
    bytes += size
  }
  flush()
  return payloads
}

/** Names the origin (`relay.ts`). Protobuf merges messages that are concatenated. */
export function withOrigin(payload: Uint8Array, nonce: string): Uint8Array {
  const origin = GossipOrigin.encode({ nonce: fromBinaryString(nonce) })
  const both = new Uint8Array(payload.length + origin.length)
  both.set(payload)
  both.set(origin, payload.length)
  return both
}

/** Undefined if the payload names no origin. */
export function decodeOrigin(payload: Uint8Array): string | undefined {
  try {
    const { nonce } = GossipOrigin.decode(payload)
    return nonce.length === 0 ? undefined : toBinaryString(nonce)
  } catch {
    return undefined
  }
}

/** Whether a Pub/Sub payload has only the subscriptions of its daemon, and no message. */
export function isSubscriptionList(payload: Uint8Array): boolean {
  // Messages are not decoded twice: only this kind begins with the field `audience` or `update`.
  if (!AUDIENCE_TAGS.includes(payload[0] ?? 0)) return false
  try {
    const { said, sharded, fragment } = Post.decode(payload)
    return said.length + sharded.length === 0 && fragment === undefined
  } catch {
    return false
  }
}

function itemIfFitsInline(delta: Delta, inlineBytesMax: number): Item | undefined {
  const { item } = delta
  return item !== undefined && item.envelopeBytes <= inlineBytesMax ? item : undefined
}

/** The largest number of bytes that a delta can add to a payload, including new actors. */
export function estimateGossipBytes(delta: Delta, inlineBytesMax: number): number {
  const dotCount = delta.supersedes.length + (delta.follows === undefined ? 1 : 2)
  return 32 + dotCount * 32 + (itemIfFitsInline(delta, inlineBytesMax)?.envelopeBytes ?? 0)
}

function encodeDelta(delta: Delta, inlineBytesMax: number, table: ActorTable): WireDelta {
  const inline = itemIfFitsInline(delta, inlineBytesMax)
  const { counter } = delta.dot
  const { first = counter, last = counter } = delta.write ?? {}
  const wire: WireDelta = { announcedBytes: 0, earlier: counter - first, later: last - counter }
  if (inline !== undefined) wire.item = inline.envelope as Uint8Array<ArrayBuffer>
  else {
    wire.dot = table.encodeDots([delta.dot])
    wire.announcedBytes = delta.item?.envelopeBytes ?? delta.announcedBytes
  }
  if (delta.supersedes.length > 0) wire.supersedes = table.encodeDots(delta.supersedes)
  if (delta.isCollected === true) wire.isCollected = true
  if (delta.follows !== undefined) wire.follows = table.encodeDots([delta.follows])
  return wire
}

/**
 * Decodes a payload. Returns undefined if any part is malformed; the whole payload is then rejected
 * and not forwarded (R16 fault-containment).
 */
export function decodeGossip(bytes: Uint8Array, hash: Hash): Delta[] | undefined {
  let gossip: Gossip
  try {
    gossip = Gossip.decode(bytes, { limits: { actors: DELTAS_MAX, deltas: DELTAS_MAX } })
  } catch {
    return undefined
  }
  const actors = decodeActors(gossip.actors)
  if (actors === undefined) return undefined
  const deltas: Delta[] = []
  for (const wire of gossip.deltas) {
    const delta = decodeDelta(wire, actors, hash)
    if (delta === undefined || (gossip.isOrdered && !decodeWriteOrderFields(delta, wire, actors)))
      return undefined
    deltas.push(delta)
  }
  return deltas
}

/**
 * Decodes the fields that let receivers apply writes in order. Returns false if one is malformed.
 * - `write`: the range of dot counters of the atomic write that contains the delta.
 * - `follows`: in a daemon's first delta after a restart, its last dot before the restart. The
 *   actor id has changed, so counters alone cannot order the two (O3 run-chaining).
 */
function decodeWriteOrderFields(
  delta: Delta,
  wire: WireDelta,
  actors: readonly ActorId[],
): boolean {
  const { counter } = delta.dot
  delta.write = { first: counter - wire.earlier, last: counter + wire.later }
  if (!isValidCounter(delta.write.first) || !isValidCounter(delta.write.last)) return false
  if (wire.follows === undefined) return true
  const follows = decodeDots(wire.follows, actors)
  delta.follows = follows?.[0]
  return follows?.length === 1
}

function decodeDelta(wire: WireDelta, actors: readonly ActorId[], hash: Hash): Delta | undefined {
  const supersedes = decodeDots(wire.supersedes, actors)
  if (supersedes === undefined || supersedes.length > SUPERSEDES_MAX) return undefined
  if (wire.item !== undefined && wire.item.length > 0) {
    const item = decodeItem(wire.item, hash)
    if (item === undefined) return undefined
    return { dot: item, item, supersedes, announcedBytes: 0 }
  }
  const dots = decodeDots(wire.dot, actors)
  const dot = dots?.[0]
  if (dots?.length !== 1 || dot === undefined || wire.announcedBytes > ENCODED_ITEM_BYTES_MAX) {
    return undefined
  }
  const delta: Delta = { dot, supersedes, announcedBytes: wire.announcedBytes }
  if (wire.isCollected === true) delta.isCollected = true
  return delta
}
