/**
 * Which map this is, if there is no network key.
 *
 * With keys, the maps of two fleets have different ids. Without a key all maps have the same id, and two unrelated ones may
 * meet on one port of a machine. So such a map has an identity of 16 bytes, and a peer with another one is refused.
 *
 * - A daemon that knows no peer generates its identity at its first start (`encodeBirth`), before any other can connect.
 * - A daemon that knows peers has none, and takes that of the first peer that has one, whatever was written before.
 * - If neither side of a link has one, the side that was dialled makes it.
 *
 * When several daemons start together, they may make several identities in the last way before all have met. This also
 * happens if the first daemon of a fleet is started last. They would refuse each other forever. Therefore an identity that
 * was made on a link begins with the time. During its first minutes it is replaced by a settled one if they meet, and of
 * two new ones the older one stays. After that it never changes. An identity that was generated at a first start is settled at
 * once: its first bytes are not a time of these minutes.
 *
 * The identity is sent to peers only when it is on disk. Otherwise a daemon could crash, forget what it sent, and take
 * another one. The identity is also in the first batch after it was taken, so that nothing of a map is on disk without it.
 *
 * Daemons of version 0.1.0 neither send nor keep one, and are accepted.
 */
import { fromBinary, toBinary } from '../dots/bytes.ts'
import type { Now } from '../now.ts'
import type { Random } from '../settings.ts'

export const IDENTITY_BYTES = 16
const TIME_BYTES = 6
/** Longer than a person needs to start the daemons of one machine by hand. */
const SETTLING_MS = 10 * 60_000

export interface MapIdentityHost {
  random: Random
  now(): Now
  /** Puts `current` into the store, and calls back when it is on disk. */
  store(done: () => void): void
  /** There is a new identity to announce. */
  changed(): void
}

export class MapIdentity {
  readonly #host: MapIdentityHost
  #current: string | undefined
  #durable: string | undefined

  /** @param stored the identity in the store, a binary string */
  constructor(stored: string | undefined, host: MapIdentityHost) {
    this.#current = stored
    this.#durable = stored
    this.#host = host
  }

  /** What the next batch writes to the store. */
  get current(): string | undefined {
    return this.#current
  }

  /** What may be sent to peers. */
  get durable(): string | undefined {
    return this.#durable
  }

  /** A peer named its map, or none. False if that is another map than this one. */
  met(theirs: string | undefined, wasDialled: boolean): boolean {
    const { wall } = this.#host.now()
    const ours = this.#current
    if (theirs === undefined) {
      if (ours === undefined && wasDialled) this.#adopt(madeAt(wall, this.#host.random))
      return true
    }
    if (ours === theirs) return true
    if (ours !== undefined && !yieldsTo(ours, theirs, wall)) return yieldsTo(theirs, ours, wall)
    this.#adopt(theirs)
    return true
  }

  /** For a map that was always empty, and that its operator will connect to another one now. */
  discard(): void {
    this.#current = undefined
    this.#durable = undefined
  }

  #adopt(identity: string): void {
    this.#current = identity
    this.#host.store(() => {
      if (this.#current !== identity) return
      this.#durable = identity
      this.#host.changed()
    })
  }
}

function madeAt(wall: number, random: Random): string {
  const bytes = random.bytes(IDENTITY_BYTES).slice()
  const time = Math.floor(wall)
  for (let i = 0; i < TIME_BYTES; i++) {
    bytes[i] = Math.floor(time / 2 ** (8 * (TIME_BYTES - 1 - i))) % 256
  }
  return toBinary(bytes)
}

function isSettling(identity: string, wall: number): boolean {
  let time = 0
  for (const byte of fromBinary(identity.slice(0, TIME_BYTES))) time = time * 256 + byte
  return Math.abs(wall - time) < SETTLING_MS
}

/** Binary strings compare in byte order, and the time is first, so the older one is smaller. */
function yieldsTo(one: string, to: string, wall: number): boolean {
  return isSettling(one, wall) && (!isSettling(to, wall) || to < one)
}
