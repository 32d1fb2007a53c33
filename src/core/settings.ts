import type { WriteLimits } from './map/refusal.ts'
import type { MapRole } from '../api/maps.ts'
import type { Format, Hash } from './map/item.ts'
import type { MemberList } from './members/member-list.ts'
import type { RepairSizes } from './anti-entropy/sizes.ts'

/** The default of `expiry.hold`. */
export const EXPIRY_HOLD_MS = 24 * 60 * 60_000

/** The default of `order.wait`. */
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
    /** The rate limit for all pull responses together. */
    bytesPerSecond: number
    /**
     * The mass-deletion limit: how many keys may lose items per hour on one peer's unverified
     * report. The limit is 1% of all keys if that is more.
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
     * The grace period before an expired item of data format 1 is removed. Also, if expired keys
     * that wait for absent members take too much memory, `hold` is capped at `skew + grace`.
     */
    grace: number
    /**
     * How long a majority of members waits after a key's expiry before it deletes the key without
     * the absent members, which may have extended the TTL. Default: `EXPIRY_HOLD_MS`.
     */
    hold?: number
    /**
     * Which expired keys a daemon at its memory limit evicts without waiting for absent members:
     * those that it created (`own`, the default), or `all`.
     */
    evict?: 'own' | 'all'
    /** A put with a TTL gets a fixed TTL if its key has one of these prefixes. */
    fixedPrefixes?: readonly string[]
    purgeInterval: number
  }
}

export function orderTimeoutMs({ order }: CoreSettings): number {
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
   * The start nonce of this process: at least 8 bytes, beginning with the start time. Default:
   * random bytes.
   */
  nonce?: Uint8Array
  /** The version of hearsay that is announced to peers. */
  release?: string
  /** Whether bootstrap peers are configured or known from earlier runs. */
  hasPeers: boolean
  /** Whether this daemon is configured as the first of its fleet. */
  first: boolean
  /** Whether the engine will get the event `searched` when peer discovery has finished. */
  searches?: boolean
  /**
   * True if there is no network key. The map then needs an identity to distinguish it from other
   * maps (`map-identity.ts`).
   */
  keyless?: boolean
  /** The member list to exchange with peers. After changing it, the shell sends a `tick`. */
  members?: MemberList
  /** The highest format that this daemon offers. Default: 1. Switching formats needs `members`. */
  formatMax?: Format
  /**
   * Whether format 2 is final, regardless of the formats that members offer
   * (L3 leaf-prerequisites). When this becomes true, the shell sends a `tick`.
   */
  isFormatFinal?: () => boolean
  /**
   * Whether this daemon bootstraps a new fleet together with others. The event `searched` then
   * means that they have met.
   */
  expectsFleet?: boolean
  /** Inbound peers beyond this number are rejected. */
  peersMax?: number
  /**
   * Whether peers are asked to compare digests no more often than this daemon's `repair.interval`.
   */
  metered?: boolean
  /** When the store was last restored from a backup, in wall-clock milliseconds. */
  restoredAt?: number | undefined
}

/**
 * Returns the options for a named map (any map but `default`). Such a map starts in format 2. Its
 * first replica counts as complete only after the event `found` marks it as the founder
 * (N1 map-creation).
 */
export function withNamedMapOptions<T extends Partial<EngineOptions>>(options: T): T {
  const founding = { hasPeers: true, first: false, searches: false, expectsFleet: false }
  return { ...options, ...founding, peersMax: Infinity, isFormatFinal: () => true }
}

/**
 * Returns the options for a reader. It uses format 2, has no member list, and becomes complete only
 * when a member confirms it.
 */
export function readerOptions(given: EngineOptions): EngineOptions {
  const options = withNamedMapOptions(given)
  delete options.members
  return options
}
