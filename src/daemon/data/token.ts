/**
 * Version tokens: the dots of a key's values, as a reader has seen them. Clients must not interpret them. They are safe in
 * URLs. A checksum binds a token to its key, so a shortened or mixed up token is refused. The checksum is no secret:
 * a write trusts no dot of a token until it holds that item, and sees its key.
 *
 * Bytes: format (1), checksum (4), then for each dot the actor (16) and the counter (varint).
 *
 * The token of a delete (format 2) has more before these: the dot of the delete itself, the number of items that it removed
 * (varint), and their dots. None of these counts as seen, and a write with the token replaces none of them. They tell
 * another daemon what must have arrived before the delete can be seen there. A write that changed nothing has this format too, with
 * the latest dot of its daemon in the place of its own.
 *
 * The token of a collection has each actor's latest change of it, in the place of the values.
 */
import { hash } from 'node:crypto'
import { toBinaryString } from '../../core/dots/bytes.ts'
import { ACTOR_BYTES, isValidCounter } from '../../core/dots/dot.ts'
import { SnapshotView } from '../../core/data-types/index.ts'
import { compareDots, KIND_COUNTER } from '../../core/items/item.ts'
import type { Dot } from '../../core/items/item.ts'
import type { Replica } from '../../core/map/replica.ts'
import { packNumbers, unpackNumbers } from '../../core/wire/numbers.ts'
import { HearsayError } from '../../errors.ts'

const FORMAT = 1
const FORMAT_OF_DELETE = 2
const CHECKSUM_BYTES = 4
const COUNTER_BYTES_MAX = 8
/** If a key has more siblings than this, one token cannot name all. The others stay siblings of the next write. */
export const DOTS_MAX = 256
/**
 * The most counter items and removed items that a token names, together. A counter has an item for each daemon that has
 * ever counted, and a proxy such as nginx allows 4 kB for all headers.
 */
const HISTORY_DOTS_MAX = 100

export interface TokenParts {
  /** The dots that the reader had seen. */
  observed: Dot[]
  /** The dot of the delete that made the token, if it was a delete. */
  made: Dot[]
  /** The dots that the delete removed. */
  gone: Dot[]
}

export function encodeToken(
  key: string,
  observed: readonly Dot[],
  deleted?: { made: Dot; gone: readonly Dot[] },
): string {
  const dots = observed.slice(0, DOTS_MAX)
  if (deleted === undefined) return encodeWithChecksum(FORMAT, key, encodeDots(dots))
  const gone = deleted.gone.slice(0, Math.max(0, HISTORY_DOTS_MAX - dots.length))
  const head = encodeDots([deleted.made]) + encodeVarint(gone.length)
  return encodeWithChecksum(FORMAT_OF_DELETE, key, head + encodeDots([...gone, ...dots]))
}

/** The dots that a reader of a string or a counter has seen: all values, and the latest counter items. */
export function dotsOfValues(source: Replica | SnapshotView, key: string): readonly Dot[] {
  const items = source.condensedSiblings(key)
  if (items.length <= 1 && items[0]?.kind !== KIND_COUNTER) return items
  const isPast = source instanceof SnapshotView && source.hasChanged(key)
  const summary = isPast
    ? undefined
    : (source instanceof SnapshotView ? source.committed : source).counters.get(key)
  const counted =
    summary?.latestDots(HISTORY_DOTS_MAX) ?? items.filter(({ kind }) => kind === KIND_COUNTER)
  return [
    ...items.filter(({ kind }) => kind !== KIND_COUNTER),
    ...counted.slice(0, HISTORY_DOTS_MAX),
  ]
}

/**
 * Each actor's latest dot in the parts of a key, and the dots of its TTL. They are sorted, so that daemons with the same
 * changes give the same token.
 */
export function latestDotsOfKey(replica: Replica, key: string): Dot[] {
  const ofParts: Dot[] = replica.subkeyCounts.of(key)?.latestWrites ?? []
  const records = [...replica.incarnations.listWithElements(key)].flatMap((incarnation) =>
    incarnation.records > 0 ? replica.siblings(incarnation.name) : [],
  )
  return ofParts.concat(records).sort(compareDots)
}

/** The dots that the reader had seen. Throws BAD_TOKEN. */
export function decodeObservedDots(key: string, token: string): Dot[] {
  return parseToken(key, token).observed
}

/** All parts of a token. Throws BAD_TOKEN. */
export function parseToken(key: string, token: string): TokenParts {
  const bytes = Buffer.from(token, 'base64url')
  const payload = bytes.subarray(1 + CHECKSUM_BYTES)
  const isWhole =
    bytes.length >= 1 + CHECKSUM_BYTES &&
    checksum(key, toBinaryString(payload)) === bytes.toString('latin1', 1, 1 + CHECKSUM_BYTES)
  const parts = isWhole ? decodeTokenPayload(bytes[0]!, payload) : undefined
  if (parts === undefined) {
    const message =
      'the version token was not made for this key: use a token from a read or write of the same key, unchanged'
    throw new HearsayError('BAD_TOKEN', message)
  }
  return parts
}

/**
 * Adds the format and the checksum. It works on binary strings: every write and read makes a token, and a small array costs
 * more than its hash.
 */
function encodeWithChecksum(format: number, key: string, payload: string): string {
  const sealed = String.fromCharCode(format) + checksum(key, payload) + payload
  return Buffer.from(sealed, 'latin1').toString('base64url')
}

function encodeDots(dots: readonly Dot[]): string {
  let text = ''
  for (const { actor, counter } of dots) text += actor + encodeVarint(counter)
  return text
}

const encodeVarint = (number: number): string => toBinaryString(packNumbers([number]))

function decodeTokenPayload(format: number, payload: Uint8Array): TokenParts | undefined {
  const reader = new PayloadReader(payload)
  if (format === FORMAT) {
    const observed = reader.readRemainingDots()
    return observed && { observed, made: [], gone: [] }
  }
  const made = format === FORMAT_OF_DELETE ? reader.readDots(1) : undefined
  const count = made && reader.readVarint()
  const gone = count === undefined || count > DOTS_MAX ? undefined : reader.readDots(count)
  const observed = gone && reader.readRemainingDots()
  return made && gone && observed && { observed, made, gone }
}

class PayloadReader {
  readonly #bytes: Uint8Array
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  readVarint(): number | undefined {
    const start = this.#at
    let end = start
    while (this.#bytes[end]! >= 0x80 && end - start < COUNTER_BYTES_MAX) end++
    this.#at = ++end
    if (end > this.#bytes.length) return undefined
    const [number] = unpackNumbers(this.#bytes.subarray(start, end), 1) ?? []
    return number
  }

  readDots(count: number): Dot[] | undefined {
    const dots: Dot[] = []
    for (let i = 0; i < count; i++) {
      const actor = toBinaryString(this.#bytes.subarray(this.#at, (this.#at += ACTOR_BYTES)))
      const counter = this.readVarint()
      if (actor.length < ACTOR_BYTES || counter === undefined || !isValidCounter(counter))
        return undefined
      dots.push({ actor, counter })
    }
    return dots
  }

  readRemainingDots(): Dot[] | undefined {
    const dots: Dot[] = []
    while (this.#at < this.#bytes.length) {
      const dot = this.readDots(1)
      if (dot === undefined || dots.length >= DOTS_MAX) return undefined
      dots.push(...dot)
    }
    return dots
  }
}

function checksum(key: string, payload: string): string {
  const input = Buffer.from(`${key}\0${payload}`, 'latin1')
  return hash('sha256', input, 'binary').slice(0, CHECKSUM_BYTES)
}
