import type { WriteLimits } from './map/write-rejection.ts'
import type { MapRole } from '../api/maps.ts'
import type { Format, Hash } from './map/item.ts'
import type { MemberList } from './members/member-list.ts'
import type { RepairSizes } from './anti-entropy/sizes.ts'

/**
 * By default, how long an expired key is kept while a member that may have extended it is absent.
 */
export const EXPIRY_HOLD_MS = 24 * 60 * 60_000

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
    /**
     * Dots that have been missing for less than this are not pulled: gossip may still bring them.
     */
    pullDelay: number
    /** How long a gap may exist before this daemon pulls it. */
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
     * The mass-deletion limit: how many keys per hour peers may remove without evidence of a
     * delete. The effective limit is the larger of this number and 1% of all keys.
     */
    removalsMax: number
    /** How long removals beyond `removalsMax` are held back. */
    removalHold: number
  }
  gossip: {
    /** Largest item that is sent in a broadcast. A larger one is announced and pulled. */
    inlineBytes: number
  }
  order?: {
    /** How long a write from a live peer waits for its predecessors. Default: `ORDER_WAIT_MS`. */
    wait: number
  }
  /** Limits for local writes and for memory. The protocol limits what peers send. */
  limits: WriteLimits & {
    writeQueueBytes: number
    inboxBytes: number
  }
  expiry: {
    /** The tolerated clock skew within the fleet. */
    skew: number
    /**
     * How long an expired item of data format 1 is kept, in addition to `skew`. Under memory
     * pressure, garbage collection also waits at most `skew + grace` for absent members.
     */
    grace: number
    /**
     * How long a majority of members waits after a key's expiry before it deletes the key without
     * the absent members, which may have extended the TTL. Default: `EXPIRY_HOLD_MS`.
     */
    hold?: number
    /**
     * Normally an expired key is kept while a member is absent, because that member may have
     * extended its TTL. At its memory limit, a daemon evicts such keys anyway: those that it
     * created (`own`, the default), or `all`.
     */
    evict?: 'own' | 'all'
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
   * Computes `peerHash` for any peer. Without it, the status cannot name the daemons whose writes
   * were applied out of order.
   */
  peerHashOf?: (peer: string) => Uint8Array
  /** The id of this peer, as its peers know it. */
  peerId: string
  name: string
  /**
   * Tells this process from others with the same peer id, such as one started from a copied data
   * directory. At least 8 bytes, beginning with the start time. Default: random bytes.
   */
  nonce?: Uint8Array
  /** The version of hearsay that is announced to peers. */
  release?: string
  /** Whether bootstrap peers are configured or known from earlier runs. */
  hasPeers: boolean
  /** Whether this daemon is configured as the first of its fleet. */
  first: boolean
  /**
   * Whether the caller runs peer discovery at startup, and reports to the engine when it is over.
   */
  searches?: boolean
  /**
   * True if the fleet has no network key (shared secret), and so no cluster id of its own. The map
   * then gets a random id, so that unrelated maps refuse to merge (`map-identity.ts`).
   */
  keyless?: boolean
  /**
   * The member list to exchange with peers. After changing the list, the caller must send a `tick`.
   */
  members?: MemberList
  /**
   * The highest data format that this daemon is ready to switch to. Default: 1. Switching also
   * needs `members`.
   */
  formatMax?: Format
  /**
   * Whether the replica must use data format 2, even if some member supports only data format 1
   * (L3 leaf-prerequisites). The engine checks this only after an event, so send the engine a
   * `tick` event when the result becomes true.
   */
  isFormatFinal?: () => boolean
  /**
   * Whether this daemon bootstraps a new fleet together with others. Peer discovery is then over
   * only when the expected number of daemons have connected.
   */
  expectsFleet?: boolean
  /** Inbound peers beyond this number are rejected. */
  peersMax?: number
  /**
   * Whether this daemon is on a metered connection. It then asks its peers to wait at least its own
   * `repair.interval` between digest comparisons.
   */
  metered?: boolean
  /** When the store was last restored from a backup, in wall-clock milliseconds. */
  restoredAt?: number | undefined
}

/**
 * Overrides the options for a map other than `default`. Such a map always uses data format 2. Every
 * replica must do an initial sync, except on the daemon where an operator created the map
 * (N1 map-creation).
 */
export function overrideOptionsForNamedMap<T extends Partial<EngineOptions>>(options: T): T {
  const founding = { hasPeers: true, first: false, searches: false, expectsFleet: false }
  return { ...options, ...founding, peersMax: Infinity, isFormatFinal: () => true }
}

/**
 * Overrides the options for a read-only replica. Such a replica always uses data format 2, has no
 * member list, and counts as fully synced only when its upstream confirms that.
 */
export function overrideOptionsForReadOnly(given: EngineOptions): EngineOptions {
  const options = overrideOptionsForNamedMap(given)
  delete options.members
  return options
}
