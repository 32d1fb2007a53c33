/** The subscriptions at this daemon: channels and patterns with their clients. */
import { compileGlob } from '../resp/glob.ts'
import { COPIED_BYTES_MAX } from '../resp/reply.ts'

interface Listener {
  /** Sends a Pub/Sub message to the client. */
  sendPushMessage(elements: readonly (string | Uint8Array)[]): void
}

/** Shard channels are a namespace of their own, which no pattern matches. */
export const SUBSCRIPTION_KINDS = ['channels', 'patterns', 'shards'] as const
export type SubscriptionKind = (typeof SUBSCRIPTION_KINDS)[number]
export type ChannelKind = Exclude<SubscriptionKind, 'patterns'>

interface Pattern {
  matches: (channel: string) => boolean
  clients: Set<Listener>
}

export class Subscriptions {
  readonly #named = {
    channels: new Map<string, Set<Listener>>(),
    shards: new Map<string, Set<Listener>>(),
  }
  readonly #patterns = new Map<string, Pattern>()
  readonly #changed: (kind: SubscriptionKind, name: string, count: number) => void

  /** @param changed gets the new number of subscribers */
  constructor(changed: (kind: SubscriptionKind, name: string, count: number) => void) {
    this.#changed = changed
  }

  addChannel(channel: string, client: Listener, kind: ChannelKind = 'channels'): void {
    const clients = this.#named[kind].get(channel)
    if (clients === undefined) this.#named[kind].set(channel, new Set([client]))
    else clients.add(client)
    this.#changed(kind, channel, clients?.size ?? 1)
  }

  addPattern(pattern: string, client: Listener): void {
    const known = this.#patterns.get(pattern)
    if (known !== undefined) known.clients.add(client)
    else this.#patterns.set(pattern, { matches: compileGlob(pattern), clients: new Set([client]) })
    this.#changed('patterns', pattern, known?.clients.size ?? 1)
  }

  removeChannel(channel: string, client: Listener, kind: ChannelKind = 'channels'): void {
    const clients = this.#named[kind].get(channel)
    if (clients?.delete(client) === true && clients.size === 0) this.#named[kind].delete(channel)
    this.#changed(kind, channel, clients?.size ?? 0)
  }

  removePattern(pattern: string, client: Listener): void {
    const known = this.#patterns.get(pattern)
    const isLast = known?.clients.delete(client) === true && known.clients.size === 0
    if (isLast) this.#patterns.delete(pattern)
    this.#changed('patterns', pattern, known?.clients.size ?? 0)
  }

  get channelCount(): number {
    return this.#named.channels.size
  }

  get patternCount(): number {
    return this.#patterns.size
  }

  subscriberCounts(kind: SubscriptionKind): Map<string, number> {
    return kind === 'patterns'
      ? new Map(Array.from(this.#patterns, ([name, { clients }]) => [name, clients.size]))
      : new Map(Array.from(this.#named[kind], ([name, clients]) => [name, clients.size]))
  }

  subscriberCount(channel: string, kind: ChannelKind): number {
    return this.#named[kind].get(channel)?.size ?? 0
  }

  /** How many get a message: a client counts once for each way in which it does. */
  receiverCount(channel: string, kind: ChannelKind = 'channels'): number {
    let count = this.subscriberCount(channel, kind)
    if (kind === 'shards') return count
    for (const { matches, clients } of this.#patterns.values()) {
      if (matches(channel)) count += clients.size
    }
    return count
  }

  deliver(channel: string, text: string, kind: ChannelKind = 'channels'): void {
    // A large message is encoded once, and its subscribers share the bytes.
    let encoded: Uint8Array | undefined
    const payload = (): string | Uint8Array =>
      text.length > COPIED_BYTES_MAX ? (encoded ??= Buffer.from(text, 'latin1')) : text
    for (const client of this.#named[kind].get(channel) ?? []) {
      client.sendPushMessage([kind === 'shards' ? 'smessage' : 'message', channel, payload()])
    }
    if (kind === 'shards') return
    for (const [pattern, { matches, clients }] of this.#patterns) {
      if (!matches(channel)) continue
      for (const client of clients) {
        client.sendPushMessage(['pmessage', pattern, channel, payload()])
      }
    }
  }
}
