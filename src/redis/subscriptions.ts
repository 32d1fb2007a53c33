/** Who listens at this daemon: channels and patterns with their clients. */
import { globOf } from './glob.ts'

interface Listener {
  /** Tells it what it has not asked for just now. */
  push(words: readonly string[]): void
}

/** How many clients listen, by channel or pattern. */
export type Counts = ReadonlyMap<string, number>

interface Pattern {
  matches: (channel: string) => boolean
  clients: Set<Listener>
}

export class Subscriptions {
  readonly #channels = new Map<string, Set<Listener>>()
  readonly #patterns = new Map<string, Pattern>()
  readonly #changed: () => void

  constructor(changed: () => void) {
    this.#changed = changed
  }

  addChannel(channel: string, client: Listener): void {
    const clients = this.#channels.get(channel)
    if (clients === undefined) this.#channels.set(channel, new Set([client]))
    else clients.add(client)
    this.#changed()
  }

  addPattern(pattern: string, client: Listener): void {
    const known = this.#patterns.get(pattern)
    if (known !== undefined) known.clients.add(client)
    else this.#patterns.set(pattern, { matches: globOf(pattern), clients: new Set([client]) })
    this.#changed()
  }

  removeChannel(channel: string, client: Listener): void {
    const clients = this.#channels.get(channel)
    if (clients?.delete(client) === true && clients.size === 0) this.#channels.delete(channel)
    this.#changed()
  }

  removePattern(pattern: string, client: Listener): void {
    const known = this.#patterns.get(pattern)
    const isLast = known?.clients.delete(client) === true && known.clients.size === 0
    if (isLast) this.#patterns.delete(pattern)
    this.#changed()
  }

  get channelCount(): number {
    return this.#channels.size
  }

  get patternCount(): number {
    return this.#patterns.size
  }

  get channels(): Counts {
    return new Map(Array.from(this.#channels, ([name, clients]) => [name, clients.size]))
  }

  get patterns(): Counts {
    return new Map(Array.from(this.#patterns, ([name, { clients }]) => [name, clients.size]))
  }

  /** How many get a message: a client counts once for each way in which it does. */
  reached(channel: string): number {
    let count = this.#channels.get(channel)?.size ?? 0
    for (const { matches, clients } of this.#patterns.values()) {
      if (matches(channel)) count += clients.size
    }
    return count
  }

  deliver(channel: string, text: string): void {
    for (const client of this.#channels.get(channel) ?? []) {
      client.push(['message', channel, text])
    }
    for (const [pattern, { matches, clients }] of this.#patterns) {
      if (!matches(channel)) continue
      for (const client of clients) {
        client.push(['pmessage', pattern, channel, text])
      }
    }
  }
}
