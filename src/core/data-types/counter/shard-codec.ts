/** Protobuf encoding of the counter shards in an item. */
import { writer } from 'protons-runtime'
import type { Writer } from 'protons-runtime'
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { ACTOR_BYTES, isValidCounter, PEER_HASH_BYTES } from '../../dots/dot.ts'
import { Tallies } from '../../wire/messages.ts'
import type { Shard as WireShard } from '../../wire/messages.ts'
import { parseDecimal } from './decimals.ts'
import { shardId } from './shards.ts'
import type { CounterState, CounterShard, CounterShards } from './shards.ts'

/**
 * The maximum number of shards per item. Each restart of a daemon can add a shard, which is
 * compacted after two weeks. So 100 daemons that each restart 20 times a week have about 4,000.
 */
export const SHARDS_MAX = 65_536
/** Protobuf tags (`fieldNumber << 3 | wireType`) of `Tallies` and `Shard` in messages.proto. */
const TAGS = { plus: 10, minus: 18, actor: 10, start: 16, at: 24, sum: 32, ms: 40, decimal: 50 }
const ROLLUP_TAGS = { oldest: 58, oldestMs: 64 }

/**
 * Encodes a counter's state for an item written by `actor`. To save space, that actor's shards omit
 * the actor id.
 */
export function encodeCounterState(
  { plus, minus }: CounterState,
  actor: ActorId,
): Uint8Array<ArrayBuffer> {
  const wire = writer()
  for (const shard of plus.values()) writeShard(wire.uint32(TAGS.plus), shard, actor)
  for (const shard of minus.values()) writeShard(wire.uint32(TAGS.minus), shard, actor)
  return wire.finish()
}

/** Encodes a shard by hand, because the protobuf runtime misencodes bigints from 2^31 to 2^32. */
function writeShard(
  wire: Writer,
  { actor, start, at, sum, ms, decimal, oldest }: CounterShard,
  itemActor: ActorId,
): void {
  const write = (tag: number, value: number | bigint): void => {
    if (value > Number.MAX_SAFE_INTEGER) wire.uint32(tag).uint64(BigInt(value))
    else if (value > 0) wire.uint32(tag).uint64Number(Number(value))
  }
  wire.fork()
  if (actor !== itemActor) wire.uint32(TAGS.actor).bytes(fromBinaryString(actor))
  write(TAGS.start, start)
  write(TAGS.at, at)
  write(TAGS.sum, zigzag(sum))
  write(TAGS.ms, ms === Infinity ? 0 : ms)
  if (decimal !== undefined) wire.uint32(TAGS.decimal).string(decimal)
  if (oldest) wire.uint32(ROLLUP_TAGS.oldest).bytes(fromBinaryString(oldest.id))
  write(ROLLUP_TAGS.oldestMs, oldest?.ms ?? 0)
  wire.ldelim()
}

/**
 * Decodes an item's counter shards. Undefined if they are malformed; the item is then treated as
 * being of an unknown type.
 */
export function decodeCounterState(bytes: Uint8Array, actor: ActorId): CounterState | undefined {
  try {
    const limits = { plus: SHARDS_MAX, minus: SHARDS_MAX }
    const wire = Tallies.decode(bytes, { limits })
    const plus = decodeShards(wire.plus, actor)
    const minus = decodeShards(wire.minus, actor)
    return plus && minus && { plus, minus }
  } catch {
    return undefined
  }
}

function decodeShards(
  decoded: readonly WireShard[],
  itemActor: ActorId,
): CounterShards | undefined {
  const shards = new Map<string, CounterShard>()
  for (const { actor: name, start, at, sum, ms, decimal: text, oldest, oldestMs } of decoded) {
    const actor = name === undefined ? itemActor : toBinaryString(name)
    const isActorShard = actor.length === ACTOR_BYTES && isValidCounter(start) && isValidCounter(at)
    const isRollup = actor.length === PEER_HASH_BYTES && start === 0 && Number.isSafeInteger(at)
    if (!isActorShard && !isRollup) return undefined
    const decimal = text === undefined ? undefined : parseDecimal(text)
    if (text !== undefined && decimal === undefined) return undefined
    const shard = {
      actor,
      start,
      at,
      sum: unzigzag(sum),
      ...(decimal && { decimal }),
      ms: ms === 0 ? Infinity : ms,
      ...(oldest && oldestMs && { oldest: { id: toBinaryString(oldest), ms: oldestMs } }),
    }
    shards.set(shardId(shard), shard)
  }
  return shards
}

/** Zigzag encoding, as in protobuf's sint64: small magnitudes take few bytes. */
function zigzag(sum: bigint): bigint {
  return sum < 0n ? -2n * sum - 1n : 2n * sum
}

function unzigzag(wire: bigint): bigint {
  return (wire & 1n) === 1n ? -(wire >> 1n) - 1n : wire >> 1n
}
