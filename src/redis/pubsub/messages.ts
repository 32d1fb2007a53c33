/**
 * Pub/Sub messages between the daemons of a fleet. They go by gossip, at most once, and are never stored. A payload names the
 * latest write of its daemon, and is delivered after it (`causal-delivery-queue.ts`). A large message travels in fragments (`fragments.ts`).
 * The messages of one daemon are delivered in its order (`resequencer.ts`).
 * `audience.ts` counts the subscribers.
 */
import { fromBinaryString, toBinaryString } from '../../core/dots/bytes.ts'
import { Post } from '../../core/wire/messages.ts'
import type { Fragment, Said } from '../../core/wire/messages.ts'
import { AudienceGossip, PAYLOAD_BYTES_MAX } from './audience.ts'
import type { AudienceHost } from './audience.ts'
import type { ChannelKind } from './subscriptions.ts'
import { splitIntoFragments, isWellFormed, Reassembly } from './fragments.ts'
import { CausalDeliveryQueue } from './causal-delivery-queue.ts'
import type { WriteOrder } from './causal-delivery-queue.ts'
import { Resequencer, Sequencer } from './resequencer.ts'
import { ACTOR_BYTES, isValidCounter } from '../../core/dots/dot.ts'

export const MESSAGE_BYTES_MAX = 1024 * 1024
/** What one daemon sends in a second: the gossip of the map goes over the same connections. */
const BYTES_PER_SECOND = 8 * 1024 * 1024

export interface PubsubGossipHost extends AudienceHost {
  order: WriteOrder
  deliver(channel: string, text: string, kind: ChannelKind): void
}

export class PubsubGossip {
  readonly audience: AudienceGossip
  readonly #host: PubsubGossipHost
  readonly #queue: CausalDeliveryQueue
  readonly #reassembly = new Reassembly(() => this.counters.dropped++)
  readonly #sequencer = new Sequencer()
  readonly #resequencer = new Resequencer()
  #waiting: { channel: string; text: string; kind: ChannelKind }[] = []
  #bytes = 0
  #second = 0
  #bytesOfSecond = 0
  readonly counters = { sent: 0, received: 0, dropped: 0 }

  constructor(host: PubsubGossipHost) {
    this.#host = host
    this.audience = new AudienceGossip(host)
    this.#queue = new CausalDeliveryQueue(host.order)
  }

  /** Sends a message to the other daemons, together with the others of this turn. */
  publish(channel: string, text: string, kind: ChannelKind = 'channels'): void {
    if (this.#host.send === undefined) return
    const bytes = channel.length + text.length + 16
    const second = Math.floor(performance.now() / 1000)
    if (second !== this.#second) this.#bytesOfSecond = 0
    this.#second = second
    this.#bytesOfSecond += bytes
    if (this.#bytesOfSecond > BYTES_PER_SECOND) {
      this.counters.dropped++
      return
    }
    this.counters.sent++
    if (this.#bytes + bytes > PAYLOAD_BYTES_MAX) this.#flush()
    this.#bytes += bytes
    if (this.#waiting.push({ channel, text, kind }) === 1) setImmediate(() => this.#flush())
  }

  #flush(): void {
    if (this.#waiting.length === 0) return
    const [said, sharded]: [Said[], Said[]] = [[], []]
    for (const { channel, text, kind } of this.#waiting) {
      const messages = kind === 'shards' ? sharded : said
      messages.push({ channel: fromBinaryString(channel), text: fromBinaryString(text) })
    }
    // A message of this size is alone in its payload, so an older daemon misses no other.
    const isLarge = this.#bytes > PAYLOAD_BYTES_MAX
    this.#waiting = []
    this.#bytes = 0
    const dot = this.#host.order.lastDot()
    const after = dot && { actor: fromBinaryString(dot.actor), counter: dot.counter }
    const payload = Post.encode({ said, sharded, ...after, position: this.#sequencer.next() })
    if (!isLarge) return this.#host.send?.(payload)
    for (const fragment of splitIntoFragments(payload)) this.#host.send?.(Post.encode({ fragment }))
  }

  /** Announces the subscriptions here, which a new peer may not know yet. */
  reannounceSubscriptionsSoon(): void {
    this.audience.reannounceSoon()
  }

  /** A pub/sub payload of another daemon. False if it is malformed. */
  receive(author: string, bytes: Uint8Array): boolean {
    const post = decodePubsubPayload(bytes)
    if (post?.fragment !== undefined) return this.#acceptFragmentIfValid(author, post.fragment)
    return post !== undefined && this.#acceptPayloadIfValid(author, post, bytes.length)
  }

  #acceptFragmentIfValid(author: string, fragment: Fragment): boolean {
    if (!isWellFormed(fragment)) return false
    const payload = this.#reassembly.add(author, fragment)
    if (payload === undefined) return true
    const post = decodePubsubPayload(payload)
    return post !== undefined && this.#acceptPayloadIfValid(author, post, payload.length)
  }

  #acceptPayloadIfValid(author: string, payload: Post, bytes: number): boolean {
    const { actor, counter = 0, said, sharded } = payload
    if (actor !== undefined && (actor.length !== ACTOR_BYTES || !isValidCounter(counter)))
      return false
    if (!this.audience.receive(author, payload)) return false
    if (said.length + sharded.length === 0) return true
    const pending = {
      dot: actor && { actor: toBinaryString(actor), counter },
      bytes,
      deliver: () => this.#deliver(payload),
      drop: () => void (this.counters.dropped += said.length + sharded.length),
    }
    const deliver = (): void => this.#queue.add(author, pending)
    if (payload.position === undefined) deliver()
    else this.#resequencer.add(author, payload.position, { bytes, deliver, drop: pending.drop })
    return true
  }

  #deliver(payload: Post): void {
    for (const kind of ['channels', 'shards'] as const) {
      for (const { channel, text } of kind === 'shards' ? payload.sharded : payload.said) {
        this.counters.received++
        this.#host.deliver(toBinaryString(channel), toBinaryString(text), kind)
      }
    }
  }

  /** Sends what is waiting, and announces that there are no subscribers here any more. */
  stop(): void {
    this.#flush()
    this.#reassembly.stop()
    this.#resequencer.stop()
    this.audience.stop()
  }
}

function decodePubsubPayload(bytes: Uint8Array): Post | undefined {
  try {
    return Post.decode(bytes)
  } catch {
    return undefined
  }
}
