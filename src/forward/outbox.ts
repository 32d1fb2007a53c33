/** The keys of a prefix as a queue: batches of values from a watch, and their deletion by version token. */
import PQueue from 'p-queue'

import type { WatchEvent } from '../api/daemon.ts'
import type { ControlClient } from '../control/client/client.ts'
import { HearsayError } from '../errors.ts'
import { formatKey } from '../terminal/bytes.ts'
import { sizeInBytes } from './target.ts'
import type { Value } from './target.ts'

/** A batch ends with the key that reaches one of these limits. */
export const BATCH = { values: 1000, bytes: 4 * 2 ** 20, ms: 1000 }
/** Maps whose deletes are in flight. The client keeps as many connections open. */
const DELETES_IN_FLIGHT = 16
/** Keys of other types that are named for each map. */
const NAMED_KEYS_MAX = 10

export interface Batch {
  values: Value[]
  /** Every value that the maps had when the watch began is in this batch or an earlier one. */
  isCaughtUp: boolean
  /** More values are probably waiting. */
  isFull: boolean
}

export class Outbox {
  readonly #client: ControlClient
  readonly #prefix: Uint8Array
  readonly #isPattern: boolean
  readonly #say: (text: string) => void
  readonly #mapsWithTtl = new Set<string>()
  readonly #namedKeys = new Map<string, Set<string>>()

  constructor(
    client: ControlClient,
    { prefix, isPattern }: { prefix: Uint8Array; isPattern: boolean },
    say: (text: string) => void,
  ) {
    this.#client = client
    this.#prefix = prefix
    this.#isPattern = isPattern
    this.#say = say
  }

  /**
   * Starts at the first key: a cursor would be void on another daemon. Unlike a listing, a watch has
   * every sibling, and it takes turns among the maps of a pattern.
   */
  async startScan(): Promise<OutboxScan> {
    const only = this.#isPattern ? '' : await nameOfMap(this.#client)
    const closed = new AbortController()
    const events = await this.#client.watch(this.#prefix, { after: '', signal: closed.signal })
    return new OutboxScan(events, (event) => this.#extractValues(event.map ?? only, event), closed)
  }

  /** Throws if the daemon does not answer. */
  async ping(): Promise<void> {
    await this.#client.id()
  }

  /** Deletes the keys whose siblings are now all delivered. Returns the error of each map that failed. */
  async acknowledge(values: readonly Value[]): Promise<Map<string, HearsayError>> {
    const complete = values.filter(({ version }) => --version.undelivered === 0)
    const failures = new Map<string, HearsayError>()
    const deletes = [...groupByMap(complete)].map(([map, some]) => async () => {
      const client = this.#isPattern ? this.#client.map(map) : this.#client
      try {
        // The token spares a value that was written during the delivery.
        await client.batch(
          some.map(({ key, version }) => ({ op: 'delete', key, token: version.token })),
        )
      } catch (error) {
        if (!(error instanceof HearsayError)) throw error
        failures.set(map, error)
      }
    })
    await new PQueue({ concurrency: DELETES_IN_FLIGHT }).addAll(deletes)
    return failures
  }

  /** An event without a value is a delete or an expiry, and is never passed on. */
  #extractValues(map: string, { key, entry }: WatchEvent): Value[] {
    if (entry === undefined) return []
    const { siblings, token } = entry
    const other = siblings.find(({ kind }) => kind !== 'register')
    if (other !== undefined) {
      this.#warnOfNonStringKey(map, key, other.kind)
      return []
    }
    if (siblings.some(({ expiresAt }) => expiresAt !== undefined))
      this.#warnThatKeyMayExpireUnsent(map, key)
    const version = { token, undelivered: siblings.length }
    return siblings.map(({ dot, value, time, writer }) => {
      const id = `${map}/${dot.actor}:${dot.counter}`
      return { id, map, key, value, timeMs: time.ms, writer, version }
    })
  }

  #warnThatKeyMayExpireUnsent(map: string, key: Uint8Array): void {
    if (this.#mapsWithTtl.has(map)) return
    this.#mapsWithTtl.add(map)
    this.#say(
      `warning: ${formatKeyAndMapName({ map, key })} has a TTL. Such values are lost if they expire during an outage: write them without one`,
    )
  }

  #warnOfNonStringKey(map: string, key: Uint8Array, kind: string): void {
    const named = this.#namedKeys.get(map) ?? new Set()
    const place = formatKeyAndMapName({ map, key })
    if (named.has(place) || named.size >= NAMED_KEYS_MAX) return
    this.#namedKeys.set(map, named.add(place))
    const last = named.size === NAMED_KEYS_MAX ? '. No more such keys of this map are named' : ''
    this.#say(`${place} stays: its type is ${kind}, and only strings are forwarded${last}`)
  }
}

/** One watch: all keys, then their changes. It buffers at most one batch, and reads nothing while one is in flight. */
export class OutboxScan {
  readonly #closed: AbortController
  /** By id, because a watch may send a key twice while it catches up. */
  #buffer = new Map<string, Value>()
  #bytes = 0
  /** When the buffer becomes a batch although it is not full. */
  #dueAt = Infinity
  #isCaughtUp = false
  /** From the return of a batch until the next call of `nextBatch`. */
  #isInFlight = false
  #wasFull = false
  #failure: { error: unknown } | undefined
  #wakeReader: (() => void) | undefined
  #wakeTaker: (() => void) | undefined

  constructor(
    events: AsyncIterable<WatchEvent>,
    valuesOf: (event: WatchEvent) => Value[],
    closed: AbortController,
  ) {
    this.#closed = closed
    this.#bufferWatchEvents(events, valuesOf).catch((error: unknown) => {
      this.#failure = { error }
      this.#wakeTaker?.()
    })
  }

  /** Undefined if no batch is due by `deadline`, a time of `performance.now`. Throws the error of the watch. */
  async nextBatch(deadline: number): Promise<Batch | undefined> {
    if (this.#isInFlight) {
      this.#isInFlight = false
      // A batch that is not full follows a full one, even if it is empty: it ends the backlog.
      if (this.#wasFull) this.#scheduleBufferFlush(performance.now() + BATCH.ms)
      this.#wakeReader?.()
    }
    while (this.#failure === undefined && performance.now() < this.#dueAt) {
      if (performance.now() >= deadline) return undefined
      await this.#sleep(Math.min(this.#dueAt, deadline))
    }
    if (this.#failure !== undefined) throw this.#failure.error
    const values = [...this.#buffer.values()]
    const batch = { values, isCaughtUp: this.#isCaughtUp, isFull: this.#isBufferFull() }
    this.#buffer = new Map()
    this.#bytes = 0
    this.#dueAt = Infinity
    this.#isInFlight = true
    this.#wasFull = batch.isFull
    return batch
  }

  close(): void {
    this.#closed.abort()
    this.#wakeReader?.()
  }

  async #bufferWatchEvents(
    events: AsyncIterable<WatchEvent>,
    valuesOf: (event: WatchEvent) => Value[],
  ): Promise<void> {
    for await (const event of events) {
      while ((this.#isInFlight || this.#isBufferFull()) && !this.#closed.signal.aborted)
        await new Promise<void>((wake) => (this.#wakeReader = wake))
      if (this.#closed.signal.aborted) return
      if (event.notice === 'caught-up' && !this.#isCaughtUp) {
        this.#isCaughtUp = true
        this.#scheduleBufferFlush(0)
      }
      for (const value of valuesOf(event)) {
        if (this.#buffer.size === 0) this.#scheduleBufferFlush(performance.now() + BATCH.ms)
        this.#buffer.set(value.id, value)
        this.#bytes += sizeInBytes(value)
      }
      if (this.#isBufferFull()) this.#scheduleBufferFlush(0)
    }
    throw watchEndedError()
  }

  #isBufferFull(): boolean {
    return this.#buffer.size >= BATCH.values || this.#bytes >= BATCH.bytes
  }

  #scheduleBufferFlush(at: number): void {
    this.#dueAt = Math.min(this.#dueAt, at)
    this.#wakeTaker?.()
  }

  async #sleep(until: number): Promise<void> {
    let timer: NodeJS.Timeout | undefined
    await new Promise<void>((wake) => {
      this.#wakeTaker = wake
      if (until < Infinity) timer = setTimeout(wake, Math.ceil(until - performance.now()))
    })
    clearTimeout(timer)
  }
}

/** The real name of the client's map, which `own`, a socket or a token may stand for. */
export async function nameOfMap(client: ControlClient): Promise<string> {
  return (await client.status()).map?.name ?? 'default'
}

export function watchEndedError(): HearsayError {
  return new HearsayError('DAEMON_FAILED', 'the daemon has ended the watch')
}

export function groupByMap(values: readonly Value[]): Map<string, Value[]> {
  return Map.groupBy(values, ({ map }) => map)
}

export function formatKeyAndMapName({ map, key }: Pick<Value, 'map' | 'key'>): string {
  return `${formatKey(key, 'text')} in the map ${map}`
}
