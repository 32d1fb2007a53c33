/**
 * The engine's settings and options, and their overrides for named maps and read-only replicas.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { WriteLimits } from '../memory/write-rejection.ts'
import type { MapRole } from '../../api/maps.ts'
import type { Hash } from '../items/item.ts'
import type { MemberCensus } from '../members/census.ts'
import type { MemberList } from '../members/member-list.ts'
import type { RepairSizes } from './repair-sizes.ts'

/** By default, how long a gossiped write waits for its predecessors. */
export const ORDER_WAIT_MS = 10_000

/**
 * The settings of the core. Durations are milliseconds, sizes are bytes. `config/default.yaml`
 * explains them.
 */
export interface CoreSettings {
  repair: {
    /** The interval between digest comparisons with the same peer. */
    interval: number
    /** Each interval varies at random by up to this fraction. */
    jitter: number
    /** How long pulls may omit a new dot, because gossip is probably still delivering it. */
    pullDelay: number
    /** How long to wait for gossip to fill a gap in the causal context before pulling the dots. */
    gapDelay: number
    /** A session without progress for this time is aborted. */
    sessionTimeout: number
    /** Bytes of a pull that may be in flight to one peer at a time. */
    windowBytes: number
    /** The limit of concurrent sessions as responder. Further peers get "busy". */
    sessionsMax: number
    /** The total rate, in bytes per second, at which this daemon sends data to peers that pull. */
    bytesPerSecond: number
    /**
     * How many keys per hour peers may report as removed, with no record of a delete or overwrite.
     * Further removals are quarantined, because the peer may just have lost data
     * (R13 removal-guard). The effective limit is at least 1% of all keys.
     */
    removalsMax: number
    /** How long removals beyond `removalsMax` are held back. */
    removalHold: number
  }
  gossip: {
    /** If false, nothing is published, and changes arrive only by the periodic anti-entropy. */
    enabled?: boolean
    /** Largest item that is sent in a broadcast. A larger one is announced and pulled. */
    inlineBytes: number
  }
  order?: {
    /**
     * How long a gossiped write waits for earlier writes before it is applied out of order. No
     * limit applies while its author is silent (O8 bounded-wait). Default: `ORDER_WAIT_MS`.
     */
    wait: number
  }
  /** Limits for local writes and for memory. Data from peers has fixed limits in the protocol. */
  limits: WriteLimits & {
    writeQueueBytes: number
    inboxBytes: number
  }
  expiry: {
    /** The tolerated clock skew within the fleet. */
    skew: number
    /** How long an expired item of data format 1 is kept, in addition to `skew`. */
    grace: number
    /** If a put's key has one of these prefixes, the put's TTL cannot be changed later. */
    fixedPrefixes?: readonly string[]
    purgeInterval: number
  }
}

export function holdBackTimeoutMs({ order }: CoreSettings): number {
  return order?.wait ?? ORDER_WAIT_MS
}

/** The core's only source of randomness; seeded in tests. */
export interface Random {
  bytes(count: number): Uint8Array
  /** Uniformly distributed in [0, 1). */
  float(): number
}

export interface EngineOptions {
  settings: CoreSettings
  sizes: RepairSizes
  hash: Hash
  random: Random
  /** The map's id, 16 bytes. */
  map: Uint8Array
  /** This daemon's role in the map. Default: `member`. */
  role?: MapRole
  /** 8 bytes of the peer id's hash. */
  peerHash: Uint8Array
  /**
   * Computes `peerHash` for any peer id. An actor id contains only that hash, so this is needed to
   * find the daemon behind an actor, for example to show whose writes were applied out of order.
   */
  peerHashOf?: (peer: string) => Uint8Array
  /** This daemon's own peer id. */
  peerId: string
  name: string
  /**
   * Distinguishes this process from others with the same peer id, such as one started from a copied
   * data directory. At least 8 bytes; random by default. Of two duplicates, the one with the
   * greater nonce exits. Begin the nonce with the start time to make that the younger one.
   */
  nonce?: Uint8Array
  /** The version of hearsay that is announced to peers. */
  release?: string
  /** Whether bootstrap peers are configured or known from earlier runs. */
  hasPeers: boolean
  /** Whether this daemon is configured as the first of its fleet. */
  first: boolean
  /** Whether the fleet has a roster. A daemon that has one and knows no peer has begun that fleet. */
  hasRoster?: boolean
  /**
   * Whether the daemon searches for peers at startup. If so, it must send the engine a `searched`
   * event when the search has finished.
   */
  searches?: boolean
  /**
   * True if the fleet has no network key (shared secret) to tell it from other fleets. The map then
   * gets a random identity, so that unrelated maps refuse to merge (`map-identity.ts`).
   */
  keyless?: boolean
  /** The member list to exchange with peers. After changing the list, the caller must send a `tick`. */
  members?: MemberList
  /** The census of `members`, if the shell has facts for it. */
  census?: MemberCensus
  /**
   * Whether this daemon bootstraps a new fleet together with others. Peer discovery is then over
   * only when the expected number of daemons have connected.
   */
  expectsFleet?: boolean
  /** Inbound peers beyond this number are rejected. */
  peersMax?: number
  /**
   * Whether this daemon's network connection is metered. If so, the daemon sends its
   * `repair.interval` to its peers, and asks them not to compare digests more often than that.
   */
  metered?: boolean
  /** When the store was last restored from a backup, in wall-clock milliseconds. */
  restoredAt?: number | undefined
  /** A clock before this time has not been set. If absent, TTLs count from the local clock alone. */
  earliestWall?: number | undefined
  /** Whether the store was just emptied, because this reader may write now (L9 fixed-role). */
  wasReader?: boolean
}

/**
 * Overrides the options for a named map (any but `default`). A new
 * replica must sync from a peer, so `founding` rules out that it acts as a fleet's first, which
 * counts as synced at once. The map's creator starts with a synced store (N1 map-creation).
 */
export function overrideOptionsForNamedMap<T extends Partial<EngineOptions>>(options: T): T {
  const founding = { hasPeers: true, first: false, searches: false, expectsFleet: false }
  return { ...options, ...founding, peersMax: Infinity }
}

/**
 * Overrides the options for a read-only replica, which has no member list. Like a named map, it is
 * fully synced only after syncing from another daemon.
 */
export function overrideOptionsForReadOnly(given: EngineOptions): EngineOptions {
  const options = overrideOptionsForNamedMap(given)
  delete options.members
  return options
}
