/**
 * Lets a large message go on where an earlier link broke off.
 *
 * The receiver *offers* each part that it has kept (`partial-messages.ts`):
 *
 *     hash, 16 bytes | the first 16 bytes of the part | varint length
 *
 * The sender has kept nothing. It builds its messages as ever, and looks in each for the offered bytes. If it finds them, it
 * sends what precedes them with their hash, and then the rest:
 *
 *     hash, 16 bytes | the head of the message
 *
 * So the receiver gets exactly the message that was sent, and neither anti-entropy nor its rules know of this.
 */
import * as varint from 'uint8-varint'
import { protocolViolationError } from '../../errors.ts'
import { HASH_BYTES, hashOfPart, HEAD_BYTES, PARTS_PER_PEER } from './partial-messages.ts'
import type { MessagePart, PartialMessages } from './partial-messages.ts'

const ANCHOR_BYTES = 16
/** By how much the head of a message may have grown or shrunk since the earlier attempt. */
const SHIFT_MAX = 256
/** Bounds the hashing for one message, whose value may repeat its anchor. */
const CANDIDATES_MAX = 5

interface Offer {
  hash: Buffer
  anchor: Buffer
  length: number
}

/** Both directions of one link. */
export class Resumption {
  /** Whether the peer has said that it understands these frames. */
  isSupported = false
  readonly #kept: PartialMessages
  readonly #source: string
  readonly #offered = new WeakSet<MessagePart>()
  #offersOfPeer: Offer[] = []

  /** @param source is the same for all links that carry the same messages of one peer */
  constructor(kept: PartialMessages, source: string) {
    this.#kept = kept
    this.#source = source
  }

  /** The offers that are due. The link that this one replaces may end only after this one has begun. */
  takeNewOffers(): Uint8Array[] {
    if (!this.isSupported) return []
    return this.#kept.from(this.#source).flatMap((part) => {
      if (this.#offered.has(part)) return []
      this.#offered.add(part)
      const { hash, bytes } = part
      return Buffer.concat([hash, bytes.subarray(0, ANCHOR_BYTES), varint.encode(bytes.byteLength)])
    })
  }

  /** Throws PROTOCOL_VIOLATION. */
  onOffer(body: Uint8Array): void {
    const lengthAt = HASH_BYTES + ANCHOR_BYTES
    const copy = Buffer.from(body.subarray(0, lengthAt))
    const [hash, anchor] = [copy.subarray(0, HASH_BYTES), copy.subarray(HASH_BYTES)]
    try {
      const offer = { hash, anchor, length: varint.decode(body, lengthAt) }
      this.#offersOfPeer = [...this.#offersOfPeer, offer].slice(-PARTS_PER_PEER)
    } catch {
      throw protocolViolationError('a malformed offer of a part')
    }
  }

  /** If the peer has a part of this message: the body of its first frame, and the offset of its next piece. */
  shorten(message: Uint8Array): { body: Uint8Array; end: number } | undefined {
    for (const offer of this.#offersOfPeer) {
      const start = findPart(message, offer)
      if (start === undefined) continue
      this.#offersOfPeer = this.#offersOfPeer.filter((other) => other !== offer)
      const body = Buffer.concat([offer.hash, message.subarray(0, start)])
      return { body, end: start + offer.length }
    }
    return undefined
  }

  /** The first pieces of a message that the peer has shortened. Throws if the part was dropped since its offer. */
  expand(body: Uint8Array): Uint8Array[] {
    const hash = body.subarray(0, HASH_BYTES)
    const part = this.#kept.from(this.#source).find((one) => one.hash.equals(hash))
    if (part === undefined) throw new Error('the peer resumes a message whose part is gone')
    this.#kept.drop(part)
    return [Buffer.from(body.subarray(HASH_BYTES)), part.bytes]
  }

  keep(pieces: readonly Uint8Array[]): void {
    this.#kept.keep(this.#source, pieces)
  }

  /** Frees the parts that the peer has had no use for, as when their values have arrived by another way. */
  dropOffered(): void {
    for (const part of this.#kept.from(this.#source))
      if (this.#offered.has(part)) this.#kept.drop(part)
  }
}

/** Where the message has the offered bytes, with at least one more after them. The nearest offsets are tried first. */
function findPart(message: Uint8Array, { hash, anchor, length }: Offer): number | undefined {
  if (message.byteLength <= HEAD_BYTES - SHIFT_MAX + length) return undefined
  for (let step = 0, candidates = 0; step <= 2 * SHIFT_MAX && candidates < CANDIDATES_MAX; step++) {
    const start = HEAD_BYTES + (step % 2 === 0 ? -step / 2 : (step + 1) / 2)
    if (start + length >= message.byteLength) continue
    if (!anchor.equals(message.subarray(start, start + ANCHOR_BYTES))) continue
    if (hash.equals(hashOfPart(message.subarray(start, start + length)))) return start
    candidates++
  }
  return undefined
}
