/** The readings of the devices of `npm run campaign -- edge`: takes them, and knows which ones a hub must have. */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { HearsayError } from '../../../../src/errors.ts'
import { bytes, contents } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'

/** Every device gets the readings of all. Those of ten take a quarter of a turn at 64 kbit/s. */
const EVERY_MS = 4_000
const RANDOM_BYTES = 48
const KINDS = ['kept', 'ttl', 'fixed', 'ttl'] as const
/** What a client gets from a daemon that is starting or ending. */
const RESTART_CODES = new Set(['NO_DAEMON', 'DAEMON_FAILED', 'NOT_READY', 'STOPPING'])

interface Reading {
  value: string
  /** Infinity for one that is kept. */
  expiresAt: number
  /** False if its device ended before it answered. It may exist then, but need not. */
  isAcknowledged: boolean
}

export class Readings {
  readonly #ttlMs: number
  readonly #all = new Map<string, Reading>()

  constructor(ttlMs: number) {
    this.#ttlMs = ttlMs
  }

  /** Returns the function that ends them. It throws if a running device has refused one. */
  begin(devices: readonly TestDaemon[]): () => Promise<void> {
    const ending = new AbortController()
    const takeAll = async (device: TestDaemon): Promise<void> => {
      for (let n = 0; !ending.signal.aborted; n++) {
        if (device.running) await this.#take(device, n)
        await sleep(EVERY_MS)
      }
    }
    const all = Promise.all(devices.map(takeAll))
    all.catch(() => ending.abort())
    return async () => {
      ending.abort()
      await all
    }
  }

  async #take({ name, client, program }: TestDaemon, n: number): Promise<void> {
    const kind = KINDS[n % KINDS.length]!
    const key = `readings/${name}/${n}/${kind}`
    const value = randomBytes(RANDOM_BYTES).toString('base64')
    const expiresAt = kind === 'kept' ? Infinity : Date.now() + this.#ttlMs
    const reading = { value, expiresAt, isAcknowledged: false }
    this.#all.set(key, reading)
    // An earlier release may not know fixed TTLs.
    const fixed = kind === 'fixed' && program === undefined ? { fixed: true } : {}
    try {
      await client.put(bytes(key), bytes(value), kind === 'kept' ? {} : { expiresAt, ...fixed })
      reading.isAcknowledged = true
    } catch (error) {
      if (!(error instanceof HearsayError) || !RESTART_CODES.has(error.code)) throw error
    }
  }

  /** The keys of acknowledged readings that have not expired, and that the hub does not have with their value. */
  async missingOn(hub: TestDaemon): Promise<string[]> {
    const map = await contents(hub.client)
    const now = Date.now()
    return [...this.#all]
      .filter(([, { isAcknowledged, expiresAt }]) => isAcknowledged && expiresAt > now)
      .filter(([key, { value }]) => [...(map.get(key)?.values() ?? [])].join() !== value)
      .map(([key]) => key)
  }

  expiredWithin(ms: number): number {
    const now = Date.now()
    return this.#count(({ expiresAt }) => expiresAt <= now && expiresAt > now - ms)
  }

  get willExpire(): boolean {
    const now = Date.now()
    return this.#count(({ expiresAt }) => expiresAt > now && expiresAt < Infinity) > 0
  }

  summary(): string {
    const kept = this.#count((one) => one.isAcknowledged && one.expiresAt === Infinity)
    const expired = this.#count((one) => one.isAcknowledged) - kept
    return `${kept} readings are kept, and ${expired} with a TTL are freed`
  }

  #count(matches: (reading: Reading) => boolean): number {
    return [...this.#all.values()].filter(matches).length
  }
}
