/**
 * An item: the immutable result of a put. The encoded item (the protobuf message `Envelope`) is
 * hashed, stored and forwarded byte for byte as its writer produced it. So a release that does not
 * know the kind of an item, or one of its fields, still forwards the item unchanged.
 *
 * A replica stores its items as records (`packed-items.ts`), and makes a new `Item` for each read.
 * So compare items with `item-identity.ts`.
 *
 * In memory, keys, fields and actors are binary strings (`dots/bytes.ts`).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { allocPooledBytes } from '../../util/latin1.ts'
import { toBinaryString } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { ACTOR_BYTES, isValidCounter } from '../dots/dot.ts'
import type { Dot } from '../dots/dot.ts'
import { encodeItem } from './item-encoder.ts'
import { headLength, writeHead } from './item-head.ts'
import { decodeItemHeader } from './item-header.ts'
import type { ItemHeader } from './item-header.ts'
import { findItemValue } from './item-value.ts'
import { KEY_BYTES_MAX, lengthWithoutDbPrefix } from './key-length.ts'
import type { HashLanes } from './range-index.ts'
import type { ValueLog } from './value-disk.ts'
import { Envelope } from '../wire/messages.ts'

export type { Dot } from '../dots/dot.ts'

/**
 * Protocol limits, the same on every daemon and release. Configured limits apply only to local
 * writes.
 */
export { KEY_BYTES_MAX }
/** Maximum length of an internal key, such as a hash's key combined with a field name. */
export const INTERNAL_KEY_BYTES_MAX = 4096
export const FIELD_BYTES_MAX = 1024
export const VALUE_BYTES_MAX = 16 * 1024 * 1024
/**
 * Maximum size of an encoded item: the largest value, plus room for the key, the metadata, and
 * additions in later releases.
 */
export const ENCODED_ITEM_BYTES_MAX = VALUE_BYTES_MAX + 8192

const MS_MAX = 2 ** 48 - 1
const TICK_MAX = 2 ** 16 - 1

/** The item kind of ordinary values, such as strings: one value of a multi-value register. */
export const KIND_REGISTER = 1
/**
 * The item kind of counters. Such an item holds increments, or is the tombstone of a counter reset
 * (`data-types/counter/shards.ts`).
 */
export const KIND_COUNTER = 2

/**
 * The item kind of expiry records, which EXPIRE and PERSIST write. An expiry record overrides the
 * expiry time stored with the values of its key (`data-types/incarnations/key-incarnation.ts`).
 */
export const KIND_EXPIRY_RECORD = 3

/**
 * Length of the id of a key incarnation (one lifetime of a key). The id is the dot of the write that
 * began the incarnation.
 */
export const INCARNATION_BYTES = ACTOR_BYTES + 8
/**
 * The placeholder id in an item that starts a new key incarnation. The real id is the item's own
 * dot.
 */
export const OWN_INCARNATION = ''
/** The expiry time of a key without a TTL. An encoded item stores it as 0. */
export const NEVER = Infinity

export interface KeyLifetime {
  incarnation: string
  /** When the key expires, in wall-clock milliseconds. */
  deadline: number
}

/**
 * Starts a new lifetime of a key, for an item that creates or replaces the key. `expiresAt` is in
 * wall-clock milliseconds; 0 means no TTL.
 */
export function newKeyLifetime(expiresAt: number): KeyLifetime {
  return { incarnation: OWN_INCARNATION, deadline: expiresAt === 0 ? NEVER : expiresAt }
}

/** Encodes the dot that created a key: the actor, then the counter in 8 bytes, big-endian. */
export function dotToKeyIncarnationId({ actor, counter }: Dot): string {
  const codes = []
  for (let i = 0; i < ACTOR_BYTES; i++) codes.push(actor.charCodeAt(i))
  for (const half of [Math.floor(counter / 2 ** 32), counter]) {
    codes.push(half >>> 24, (half >>> 16) & 255, (half >>> 8) & 255, half & 255)
  }
  return String.fromCharCode(...codes)
}

export const HASH_PREFIX_BYTES = 8

/** A keyed 128-bit hash: the same on all daemons of a cluster, and unpredictable outside it. */
export type Hash = (bytes: Uint8Array) => Uint8Array

/**
 * A hybrid logical clock timestamp: 48 bits of wall-clock milliseconds and a 16-bit logical tick.
 * It only decides which sibling is shown. No safety property depends on it.
 */
export interface Stamp {
  ms: number
  tick: number
}

/** Whether both dots have the same actor, and `dot` has the lower counter. */
export function isSameActorAndEarlier(dot: Dot, other: Dot | undefined): boolean {
  return other !== undefined && other.actor === dot.actor && other.counter > dot.counter
}

const HAS_COUNTER_SHARDS = 1
const HAS_FIXED_TTL = 2
const HAS_FIELD = 4
const IS_TOMBSTONE_KNOWN = 8
const IS_TOMBSTONE = 16

export class Item implements Dot, Stamp, HashLanes {
  readonly key: string
  readonly actor: ActorId
  readonly counter: number
  readonly kind: number
  /** The physical part of the item's hybrid logical timestamp, in wall-clock milliseconds. */
  readonly ms: number
  /** The logical part of the item's hybrid logical timestamp, which breaks ties in `ms`. */
  readonly tick: number
  /**
   * When the item expires, in wall-clock milliseconds; 0 for never. Set for a TTL that cannot be
   * changed, a TTL in data format 1, and a counter's tombstone. Each replica purges such items
   * independently (R12 deferred-purge).
   */
  readonly expiry: number
  /**
   * The id of the key incarnation (one lifetime of the key) that the item belongs to. Undefined in
   * data format 1.
   */
  readonly incarnation: string | undefined
  /** `lane0` to `lane3` are the four 32-bit words of the keyed hash of the encoded item. */
  readonly lane0: number
  readonly lane1: number
  readonly lane2: number
  readonly lane3: number
  /** As encoded: 0 for never. */
  readonly #deadline: number
  #flags: number
  /** The encoded item; or if `#from` is not 0, a slab or a log with its tail (`item-head.ts`) in this range. */
  #bytes: Uint8Array | ValueLog
  #from: number
  #to: number

  /**
   * `bytes` is not copied, so the caller must not modify it afterwards. It may be a view into a
   * received message.
   */
  constructor(
    header: ItemHeader,
    hash: HashLanes,
    bytes: Uint8Array | ValueLog,
    from = 0,
    to = bytes.length,
  ) {
    this.key = header.key
    this.actor = header.actor
    this.counter = header.counter
    this.kind = header.kind
    this.ms = header.ms
    this.tick = header.tick
    this.expiry = header.expiry
    this.incarnation =
      header.incarnation === OWN_INCARNATION ? dotToKeyIncarnationId(header) : header.incarnation
    this.lane0 = hash.lane0
    this.lane1 = hash.lane1
    this.lane2 = hash.lane2
    this.lane3 = hash.lane3
    this.#deadline = header.deadline
    this.#flags =
      (header.fieldBytes === 0 ? 0 : HAS_FIELD) +
      (header.hasCounterShards ? HAS_COUNTER_SHARDS : 0) +
      (hasFixedTtl(header) ? HAS_FIXED_TTL : 0)
    this.#bytes = bytes
    this.#from = from
    this.#to = to
  }

  /** Whether the item has more than a dot, a kind, a key, a timestamp and a value. */
  get hasOptionalFields(): boolean {
    return (
      this.expiry !== 0 ||
      this.incarnation !== undefined ||
      (this.#flags & (HAS_FIELD | HAS_COUNTER_SHARDS)) !== 0
    )
  }

  /** An attribute reserved for future releases. Empty in every item that this release writes. */
  get field(): string {
    return (this.#flags & HAS_FIELD) === 0
      ? ''
      : toBinaryString(Envelope.decode(this.#tail()).field!)
  }

  /** Whether the item carries increments or a counter reset (`data-types/counter/shards.ts`). */
  get hasCounts(): boolean {
    return (this.#flags & HAS_COUNTER_SHARDS) !== 0
  }

  /** Whether this is a string with a fixed TTL: an `expiry` that cannot be changed (E18 fixed-ttl). */
  get isFixed(): boolean {
    return (this.#flags & HAS_FIXED_TTL) !== 0
  }

  /**
   * Whether the item is the tombstone of a counter reset. The result of `examine` is cached,
   * because every index calls this method and `examine` must decode the counter shards.
   */
  isTombstone(examine: (item: Item) => boolean): boolean {
    if ((this.#flags & IS_TOMBSTONE_KNOWN) === 0) {
      this.#flags += IS_TOMBSTONE_KNOWN + (examine(this) ? IS_TOMBSTONE : 0)
    }
    return (this.#flags & IS_TOMBSTONE) !== 0
  }

  /** The size of the encoded item. */
  get envelopeBytes(): number {
    return this.#from === 0 ? this.#to : headLength(this) + this.#to - this.#from
  }

  /** The encoded item. The bytes may be shared, so the caller must not modify them. */
  get envelope(): Uint8Array {
    if (this.#from === 0) return this.#tail()
    const envelope = allocPooledBytes(this.envelopeBytes)
    envelope.set(this.#tail(), writeHead(this, envelope))
    return envelope
  }

  /**
   * Gives the encoded item its own buffer. Otherwise an item cached outside the replica would keep
   * a whole slab or received message in memory.
   */
  detach(): void {
    this.#bytes = toOwnBuffer(this.envelope)
    this.#from = 0
    this.#to = this.#bytes.length
  }

  /** What a read of the value would copy from the disk; 0 if the value is in memory. */
  get bytesOnDisk(): number {
    return this.#bytes instanceof Uint8Array ? 0 : this.#to - this.#from
  }

  /** The key's expiry time as the item's writer knew it. */
  deadline(): number {
    return this.incarnation === undefined ? NEVER : this.#deadline || NEVER
  }

  /** The bytes of the value, as a view. If the value is on disk, each call reads a copy. */
  value(): Uint8Array {
    const value =
      this.#bytes instanceof Uint8Array
        ? findItemValue(this.#bytes, this.#from, this.#to)
        : findItemValue(this.#tail(), 0, this.#to - this.#from)
    return value ?? this.content().value
  }

  /**
   * Decodes the item's value and, for a counter, its encoded CRDT state (`tallies`). Both are
   * views. Keep using the generated protobuf decoder here: a peer may send an unusual encoding, and
   * `decodeItem` guarantees only that this decoder can read it.
   */
  content(): { value: Uint8Array; tallies: Uint8Array | undefined } {
    const { value, tallies } = Envelope.decode(this.#tail())
    return { value: value ?? new Uint8Array(0), tallies }
  }

  /** A protobuf message with at least the fields behind the head. */
  #tail(): Uint8Array {
    if (!(this.#bytes instanceof Uint8Array)) return this.#bytes.read(this.#from, this.#to)
    return this.#from === 0 ? this.#bytes : this.#bytes.subarray(this.#from, this.#to)
  }
}

function hashToLanes(hash: Uint8Array): HashLanes {
  return {
    lane0: readInt32BE(hash, 0),
    lane1: readInt32BE(hash, 4),
    lane2: readInt32BE(hash, 8),
    lane3: readInt32BE(hash, 12),
  }
}

function hasFixedTtl({ isFixed, kind, expiry, incarnation }: ItemHeader): boolean {
  return isFixed && kind === KIND_REGISTER && expiry !== 0 && incarnation === undefined
}

export interface NewItem extends Dot, Stamp {
  key: string
  value: Uint8Array
  expiry: number
  /** For a counter: its encoded CRDT state, the totals of its increments and of its resets. */
  tallies?: Uint8Array
  lifetime?: KeyLifetime | undefined
  isFixed?: boolean | undefined
}

export function makeItem(kind: number, item: NewItem, hash: Hash): Item {
  const { actor, counter, key, ms, tick, expiry, value, tallies, lifetime } = item
  const encodedItem = encodeItem({
    actor,
    counter,
    kind,
    key,
    ms,
    tick,
    expiry,
    value,
    tallies,
    incarnation: lifetime?.incarnation,
    deadline: lifetime === undefined || lifetime.deadline === NEVER ? 0 : lifetime.deadline,
    isFixed: item.isFixed === true,
  })
  return new Item(decodeItemHeader(encodedItem), hashToLanes(hash(encodedItem)), encodedItem)
}

/**
 * Decodes an untrusted item. Returns undefined if the item is malformed or exceeds a protocol limit
 * (R16 fault-containment). An item is never rejected for its timestamp or expiry
 * (R11 any-timestamp, R12 deferred-purge).
 *
 * `bytes` is not copied. Do not reuse that buffer while the item is in use, unless
 * `Item.detach` has copied it. `Replica.insert` stores a copy.
 */
export function decodeItem(bytes: Uint8Array, hash: Hash): Item | undefined {
  if (bytes.length > ENCODED_ITEM_BYTES_MAX) return undefined
  let fields: ItemHeader
  try {
    fields = decodeItemHeader(bytes)
  } catch {
    return undefined
  }
  if (!areFieldsWithinLimits(fields)) return undefined
  return new Item(fields, hashToLanes(hash(bytes)), bytes)
}

function areFieldsWithinLimits(fields: ItemHeader): boolean {
  const { actor, key, incarnation } = fields
  return (
    actor.length === ACTOR_BYTES &&
    isValidCounter(fields.counter) &&
    key.length > 0 &&
    key.length <= INTERNAL_KEY_BYTES_MAX &&
    (key.length <= KEY_BYTES_MAX ||
      incarnation !== undefined ||
      lengthWithoutDbPrefix(key) <= KEY_BYTES_MAX) &&
    (incarnation === undefined ||
      incarnation.length === 0 ||
      incarnation.length === INCARNATION_BYTES) &&
    fields.fieldBytes <= FIELD_BYTES_MAX &&
    fields.valueBytes <= VALUE_BYTES_MAX &&
    fields.ms <= MS_MAX &&
    fields.tick <= TICK_MAX &&
    Number.isSafeInteger(fields.expiry) &&
    Number.isSafeInteger(fields.deadline)
  )
}

/** Copies the bytes, unless they already span their whole buffer. */
export function toOwnBuffer(bytes: Uint8Array): Uint8Array {
  return bytes.buffer.byteLength === bytes.length ? bytes : new Uint8Array(bytes)
}

/** A dot as the key of a Map or Set. */
export function dotToLookupKey(dot: Dot): string {
  return `${dot.actor}${dot.counter}`
}

export function compareDots(a: Dot, b: Dot): number {
  if (a.actor !== b.actor) return a.actor < b.actor ? -1 : 1
  return a.counter - b.counter
}

/**
 * What an item adds to the size of a map, beyond its key and its encoded bytes. All releases must
 * agree on when a named map is full, so this must not follow changes of the real memory.
 */
export const ITEM_OVERHEAD_BYTES = 212

/** What an item adds to the size of a map. Also about the memory of an `Item` object. */
export function estimateItemBytes({ key, envelopeBytes }: Item): number {
  return ITEM_OVERHEAD_BYTES + key.length + envelopeBytes
}

/**
 * The first 8 bytes of an item's hash, as a binary string: enough to tell conflicting items apart.
 */
export function hashPrefix(item: Item): string {
  return toBinaryString(int32sToBytes([item.lane0, item.lane1]))
}

export function compareStamps(a: Stamp, b: Stamp): number {
  return a.ms - b.ms || a.tick - b.tick
}

/** The order in which siblings are shown: the greatest (timestamp, dot) first. */
export function compareWinnerFirst(a: Dot & Stamp, b: Dot & Stamp): number {
  return compareStamps(b, a) || compareDots(b, a)
}

/**
 * The timestamp of a new put: the wall clock, or just after the latest superseded timestamp if that
 * is later. Saturates at the maximum.
 */
export function nextStamp(wallMs: number, superseded: readonly Stamp[]): Stamp {
  let stamp: Stamp = { ms: Math.min(Math.max(Math.floor(wallMs), 0), MS_MAX), tick: 0 }
  for (const seen of superseded) {
    const after = successorStamp(seen)
    if (compareStamps(after, stamp) > 0) stamp = after
  }
  return stamp
}

function successorStamp(stamp: Stamp): Stamp {
  if (stamp.tick < TICK_MAX) return { ms: stamp.ms, tick: stamp.tick + 1 }
  if (stamp.ms < MS_MAX) return { ms: stamp.ms + 1, tick: 0 }
  return { ms: MS_MAX, tick: TICK_MAX }
}

export function int32sToBytes(lanes: readonly number[]): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(lanes.length * 4)
  lanes.forEach((value, index) => writeInt32BE(bytes, index * 4, value))
  return bytes
}

/** Reads the big-endian signed 32-bit word at `offset`. */
export function readInt32BE(hash: Uint8Array, offset: number): number {
  return (
    (hash[offset]! << 24) | (hash[offset + 1]! << 16) | (hash[offset + 2]! << 8) | hash[offset + 3]!
  )
}

/** Writes the low 32 bits of `value` in big-endian order. The inverse of `readInt32BE`. */
export function writeInt32BE(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value >>> 24
  bytes[offset + 1] = value >>> 16
  bytes[offset + 2] = value >>> 8
  bytes[offset + 3] = value
}
