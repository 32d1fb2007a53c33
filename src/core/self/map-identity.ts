/**
 * Keeps unrelated maps from merging when they have no network key (shared secret).
 *
 * Normally the network key tells fleets apart. Without a key, a daemon could dial a local port that
 * an unrelated daemon has taken over, and sync with the wrong map. So such a map gets a random
 * 16-byte *identity*, and a peer with a different identity is rejected.
 *
 * A daemon gets its identity in one of three ways:
 * 1. If it knows no peer, it generates the identity when it creates its store, before any other
 *    daemon can connect.
 * 2. If it knows peers, it adopts the first identity that a peer presents. It does so even if it
 *    has already accepted writes.
 * 3. If neither side of a link has an identity, the side that accepted the connection generates it.
 *
 * Case 3 can give one fleet several identities, for example if many daemons start at once, or the
 * founding daemon starts last. The daemons would then reject each other forever. So an identity
 * from case 3 begins with a timestamp, and is *settling* for its first minutes. A settling identity
 * yields to a settled identity, and to an older settling identity. A settled identity never
 * changes. An identity from case 1 has no timestamp, and so is settled at once.
 *
 * An identity is sent to peers only once it is durable. Otherwise a daemon could crash, forget the
 * identity that it sent, and adopt another. The next commit after an adoption always stores the
 * identity, so no later data reaches the disk without it.
 */
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { Now } from '../base/now.ts'
import type { Random } from '../contract/settings.ts'

export const IDENTITY_BYTES = 16
const TIME_BYTES = 6
/**
 * How long a newly generated map identity may still be replaced. Daemons that start at about the
 * same time may generate different identities, and must agree on one within this time. It is long
 * enough to start several daemons by hand.
 */
const SETTLING_MS = 10 * 60_000

export interface MapIdentityHost {
  random: Random
  now(): Now
  /** Persists `MapIdentity.latestIdentity`, and calls `done` when it is durable. */
  persistIdentity(done: () => void): void
  /** Called when a new map identity is durable, and should be announced to peers. */
  onIdentityPersisted(): void
}

export class MapIdentity {
  readonly #host: MapIdentityHost
  #latestIdentity: string | undefined
  #persistedIdentity: string | undefined

  /** @param stored the identity in the store, a binary string */
  constructor(stored: string | undefined, host: MapIdentityHost) {
    this.#latestIdentity = stored
    this.#persistedIdentity = stored
    this.#host = host
  }

  /** The map's identity, which may not be on disk yet. The next commit stores it. */
  get latestIdentity(): string | undefined {
    return this.#latestIdentity
  }

  /** The map identity that is on disk. Only this one may be sent to peers. */
  get persistedIdentity(): string | undefined {
    return this.#persistedIdentity
  }

  /**
   * Compares the map identity in a peer's hello with the local one, and adopts or generates one if
   * needed. Returns false if the peer has a different map.
   */
  negotiate(theirs: string | undefined, wasDialled: boolean): boolean {
    const { wall } = this.#host.now()
    const ours = this.#latestIdentity
    if (theirs === undefined) {
      if (ours === undefined && wasDialled)
        this.#adoptIdentity(generateIdentity(wall, this.#host.random))
      return true
    }
    if (ours === theirs) return true
    if (ours !== undefined && !shouldReplaceIdentity(ours, theirs, wall))
      return shouldReplaceIdentity(theirs, ours, wall)
    this.#adoptIdentity(theirs)
    return true
  }

  /**
   * Forgets this map's identity, so that the daemon can join another fleet and adopt that fleet's
   * identity. Allowed only if the map has never had a write.
   */
  discard(): void {
    this.#latestIdentity = undefined
    this.#persistedIdentity = undefined
  }

  #adoptIdentity(identity: string): void {
    this.#latestIdentity = identity
    this.#host.persistIdentity(() => {
      if (this.#latestIdentity !== identity) return
      this.#persistedIdentity = identity
      this.#host.onIdentityPersisted()
    })
  }
}

function generateIdentity(wall: number, random: Random): string {
  const bytes = random.bytes(IDENTITY_BYTES).slice()
  const time = Math.floor(wall)
  for (let i = 0; i < TIME_BYTES; i++) {
    bytes[i] = Math.floor(time / 2 ** (8 * (TIME_BYTES - 1 - i))) % 256
  }
  return toBinaryString(bytes)
}

function wasGeneratedRecently(identity: string, wall: number): boolean {
  let time = 0
  for (const byte of fromBinaryString(identity.slice(0, TIME_BYTES))) time = time * 256 + byte
  return Math.abs(wall - time) < SETTLING_MS
}

/**
 * Whether `identity` must yield to a conflicting `otherIdentity`. Only an identity that is still
 * settling (see the file header) yields. If both are settling, the older wins. It is the smaller
 * one, because both begin with a big-endian timestamp.
 */
function shouldReplaceIdentity(identity: string, otherIdentity: string, wall: number): boolean {
  return (
    wasGeneratedRecently(identity, wall) &&
    (!wasGeneratedRecently(otherIdentity, wall) || otherIdentity < identity)
  )
}
