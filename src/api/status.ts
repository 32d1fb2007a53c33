/** What a daemon tells about itself. `daemon.ts` has the methods, and says how times are given. */
import type { Receipt } from '../core/anti-entropy/receipt.ts'
import type { ClockState } from '../core/self/clock.ts'
import type { Completeness } from '../core/self/completeness.ts'
import type { RolledBack } from '../core/self/rollback.ts'
import type { CoreStatus } from '../core/status.ts'
import type { Formation, MemberSummary } from './membership.ts'
import type { Neighbour, PeerId, TransportCounters } from '../net/transport.ts'

/** The result of one repair. */
export interface RepairReceipt extends Omit<Receipt, 'outcome'> {
  peer: PeerId
  outcome: Exclude<Receipt['outcome'], 'postponed'>
}
import type { RosterSummary } from './roster.ts'

export interface DigestView {
  /** 32 hexadecimal digits each. */
  context: string
  fingerprint: string
  dots: number
  items: number
}

export interface PeerStatus extends Neighbour {
  name?: string
  /** Absent before the first comparison on this connection. */
  lastDigest?: { at: number; agreed: boolean }
  /** Changes that the peer has and this daemon lacks, by the last comparison; absent while unknown. */
  dotsBehind?: number
  /** The peer's clock minus this machine's clock, milliseconds, by the last comparison. */
  clockOffsetMs?: number
  complete?: boolean
  repairing: boolean
  /** Age of this connection, by a clock that nobody can set. */
  linkedMs?: number
  /** For how long the peer has not answered, milliseconds; absent if no answer is due. */
  unansweredMs?: number
  /**
   * For how long changes of that peer have been missing here, and for how long they have not become fewer; absent if none
   * are.
   */
  behindMs?: number
  stuckMs?: number
  /** For how long every comparison with that peer has differed; absent if the last one agreed. */
  differsMs?: number
  /** The latest repair on this connection that changed something here, or failed. */
  lastReceipt?: RepairReceipt
}

/** The store was damaged, and records were lost. */
export interface StoreLoss {
  /** When the damage was found, wall-clock milliseconds. */
  at: number
  /** Whether every connected peer has sent what it had since then. What none of them had stays lost. */
  madeUp: boolean
  /** Values that are known to be lost. Absent if that cannot be known, or if an earlier run found the damage. */
  items?: number
  /** What was found, for people. */
  damage?: string[]
}

/** One check of the whole store: its checksums, hashes, sums and count. */
export interface StoreCheck {
  /** When it ended, wall-clock milliseconds. */
  at: number
  durationMs: number
  records: number
  /** Of keys and values. */
  bytes: number
  /** What was damaged, for people; empty if the store is intact. */
  damage: string[]
  /** Whether the store was then written again from memory, so that nothing is lost. */
  rewritten: boolean
  /** Why it could not be written again. The daemon continues to use the damaged store. */
  failure?: string
}

/** How often the daemon has stood still for a second or more since its start. */
export interface EventLoop {
  stalls: number
  stalledMs: number
  /** The same for the last ten minutes. */
  recent?: { stalls: number; stalledMs: number }
  /** `busy`: because of its own work. `not-scheduled`: it was paused, swapped out, or did not get the processor. */
  last?: { at: number; ms: number; cause: 'busy' | 'not-scheduled' }
}

/** Claims of peers that this daemon does not believe, or not yet. */
export interface Doubts {
  /** Keys whose removal is held back: see `removals`. */
  removalsHeld: number
  /** Writers of which a peer claims far more changes than any other peer has reported. */
  actorsDoubted: number
}

/** How much memory is left for the map. */
export interface MapRoom {
  /** Size of the map in memory. */
  mapBytes: number
  /** Writes may make the map larger up to this size. */
  mapBytesMax: number
  /** Writes that make the map larger are refused, or will be soon. */
  nearlyFull: boolean
  /** What limits the map: the heap, the setting, or the memory of the machine or container. */
  boundBy: 'heap' | 'limits.memory' | 'machine'
}

export interface Status {
  version: string
  name: string
  peerId: PeerId
  /** Absent until the first write of this run. */
  actor?: string
  startedAt: number
  /** Time since the start, milliseconds, by a clock that nobody can set. */
  upMs?: number
  dataDir: string
  socket?: string
  addresses: string[]
  /** Configured addresses that the daemon tries for as long as it runs. */
  bootstrap: string[]
  cluster: { id: string; local: boolean }
  completeness: Completeness
  keys: number
  /** The largest number of siblings that a local write may make. */
  siblingsMax: number
  /** Time since the map last changed here, milliseconds. */
  quietMs: number
  itemsExpired: number
  /** Expired data of format 2 that is not freed yet, and the members that it waits for. Absent up to 0.2.0. */
  garbage?: CoreStatus['garbage']
  /** The format that this daemon writes, the latest one that it offers, and the members that do not. Absent up to 0.2.0. */
  format?: CoreStatus['format']
  digest: DigestView
  context: CoreStatus['context']
  clock: ClockState
  store: {
    sizeBytes: number
    /** Of the file system with the data directory. */
    freeBytes: number
    failing?: string
    /** How long the disk has been writing the current commit. */
    commitMs?: number
    loss?: StoreLoss
    /** The store was older than what this daemon had acknowledged; so many of its own changes were missing. */
    rolledBack?: RolledBack
    /** The latest complete check during this run; absent before the first. The store is also checked completely at each start. */
    check?: StoreCheck
  }
  doubts: Doubts
  /** Absent for daemons of version 0.1.0. */
  memory: { rssBytes: number; heapUsedBytes: number; heapLimitBytes: number } & Partial<MapRoom>
  eventLoop: EventLoop
  peers: PeerStatus[]
  /** Who is in the fleet, and who is missing. Absent for daemons of version 0.1.0. */
  members?: MemberSummary
  /** Only with `bootstrapExpect`, while the daemon is syncing. */
  formation?: Formation
  /** Absent without a roster. */
  roster?: RosterSummary
  /** Absent for daemons before version 0.3.0. */
  redis?: RedisStatus
  counters: Record<string, number>
  transport: TransportCounters
}

/** The Redis clients of this daemon, since its start. */
export interface RedisStatus {
  /** Connected now. */
  clients: number
  connections: number
  rejectedConnections: number
  commands: { command: string; calls: number; errors: number; totalMs: number }[]
  /** A bucket counts the commands that took at most so long. */
  latency: {
    kind: string
    count: number
    totalMs: number
    buckets: { ms: number; count: number }[]
  }[]
  /** Unknown commands, and those refused for a limit, a setting or the password, with the latest reason and its wall clock. */
  refused: { command: string; count: number; reason: string; at: number }[]
  /** Successful SET NX that met a different concurrent value. */
  nxConflicts: { count: number; latest: { key: string; database: number; at: number }[] }
}

export interface Readiness {
  /** False only while syncing. */
  ready: boolean
  completeness: Completeness
}

export type Identity = Pick<Status, 'peerId' | 'name' | 'version' | 'addresses' | 'cluster'>

/** What happened in one interval. */
export interface HourSample {
  /** Wall clock of its end. */
  at: number
  /** Changes that arrived here, whichever daemon made them. */
  changes: number
  /** Values that repair brought or removed. */
  repaired: number
  /** The most that one peer had and this daemon did not have yet. */
  lackedHere: number
  /** The most of the changes here that one other daemon did not have yet. */
  lackedElsewhere: number
  /** Daemons that were missing. */
  missing: number
}

export interface LastHour {
  intervalMs: number
  /** Nobody is missing, and all connected daemons have the same data or get new changes within moments. */
  settled: boolean
  /** Wall clock: since when that has been so, or not so. At the earliest the start of this daemon. */
  since: number
  /** The oldest first; fewer than an hour after the start. */
  samples: HourSample[]
}
