import type { WriteLimits } from './map/refusal.ts'
import type { MapRole } from '../api/maps.ts'
import type { Format, Hash } from './map/item.ts'
import type { MemberList } from './members/member-list.ts'
import type { RepairSizes } from './anti-entropy/sizes.ts'

/** The default of `expiry.hold`. */
export const EXPIRY_HOLD_MS = 24 * 60 * 60_000

/** The default of `order.wait`. */
export const ORDER_WAIT_MS = 10_000

/** The settings of the core. Durations are milliseconds, sizes are bytes. `config/default.yaml` explains them. */
export interface CoreSettings {
  repair: {
    /** Time between two comparisons with the same peer. */
    interval: number
    /** Each wait is longer or shorter by up to this fraction of `interval`. */
    jitter: number
    /** Dots that are missing for less than this are left to gossip. */
    pullDelay: number
    /** How long a gap may exist before this daemon asks for it. */
    gapDelay: number
    /** A session without progress for this time is aborted. */
    sessionTimeout: number
    /** Bytes of a pull that may be in flight to one peer at a time. */
    windowBytes: number
    /** Sessions that are answered at a time. Further peers get "busy". */
    sessionsMax: number
    /** How much all answered pulls together may send per second. */
    bytesPerSecond: number
    /** How many keys may be emptied within an hour by removals that nothing proves; a hundredth of all keys, if that is more. */
    removalsMax: number
    /** For how long further removals are held back. */
    removalHold: number
  }
  gossip: {
    /** Largest item that is sent in a broadcast. A larger one is announced and pulled. */
    inlineBytes: number
  }
  order?: {
    /** How long a write of a peer that is alive waits for the earlier ones. If absent, `ORDER_WAIT_MS`. */
    wait: number
  }
  /** Limits for local writes and for memory. The protocol limits what peers send. */
  limits: WriteLimits & {
    writeQueueBytes: number
    inboxBytes: number
  }
  expiry: {
    /** How far the clocks of the fleet may normally differ. */
    skew: number
    /** Further time before an item with a TTL of format 1 is removed, or a generation if absent members hold up much garbage. */
    grace: number
    /** For how long after its deadline a quorum keeps a generation that absent members may have extended. If absent, `EXPIRY_HOLD_MS`. */
    hold?: number
    /** Whose expired keys a full daemon deletes without confirmations. If absent, `own`. */
    evict?: 'own' | 'all'
    /** A put with a TTL gets a fixed one if its key begins with one of these. */
    fixedPrefixes?: readonly string[]
    purgeInterval: number
  }
}

export function orderWaitOf({ order }: CoreSettings): number {
  return order?.wait ?? ORDER_WAIT_MS
}

/** The only randomness of the core; seeded in tests. */
export interface Random {
  bytes(count: number): Uint8Array
  /** Evenly distributed in [0, 1). */
  float(): number
}

export interface EngineOptions {
  settings: CoreSettings
  sizes: RepairSizes
  hash: Hash
  random: Random
  /** The map's id, 16 bytes. */
  map: Uint8Array
  /** What this daemon is to the map. If absent, a member. */
  role?: MapRole
  /** 8 bytes of the peer id's hash. */
  peerHash: Uint8Array
  /** Computes `peerHash` for any peer. Without it, the status cannot name the writers that are out of order. */
  peerHashOf?: (peer: string) => Uint8Array
  /** The id of this peer, as its peers know it. */
  peerId: string
  name: string
  /** The start nonce of this process: at least 8 bytes that begin with the time. If absent, random bytes. */
  nonce?: Uint8Array
  /** The version of hearsay that is announced to peers. */
  release?: string
  /** Whether bootstrap peers are configured or known from earlier runs. */
  hasPeers: boolean
  /** Whether this daemon is the first of its fleet, by its settings. */
  first: boolean
  /** Whether the event `searched` will come. */
  searches?: boolean
  /** Whether there is no network key. Then an identity must tell this map from others (`map-identity.ts`). */
  keyless?: boolean
  /** The member list to exchange with peers. After changing it, the shell gives the engine a `tick`. */
  members?: MemberList
  /** The latest format that it offers; 1 if absent. The switch needs `members`. */
  formatMax?: Format
  /** Whether format 2 is final, whatever members offer (L3). When this turns true, the shell gives the engine a `tick`. */
  isFormatFinal?: () => boolean
  /** Whether it bootstraps a new fleet together with others. The event `searched` then says that they have met. */
  expectsFleet?: boolean
  /** Peers that connect beyond this number are refused. */
  peersMax?: number
  /** Whether peers are asked to compare no more often than `repair.interval` of this daemon. */
  metered?: boolean
  /** When its store was last replaced by a backup, wall-clock milliseconds. */
  restoredAt?: number | undefined
}

/** The options for a named map. It is in format 2 from its birth, and only the event `found` makes its first copy complete (N1). */
export function ofNamedMap<T extends Partial<EngineOptions>>(options: T): T {
  const founding = { hasPeers: true, first: false, searches: false, expectsFleet: false }
  return { ...options, ...founding, peersMax: Infinity, isFormatFinal: () => true }
}

/** The options as they hold for a reader: it is in format 2, has no member list, and is complete only by a member's word. */
export function ofReader(given: EngineOptions): EngineOptions {
  const options = ofNamedMap(given)
  delete options.members
  return options
}
