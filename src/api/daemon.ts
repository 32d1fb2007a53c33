/**
 * What a running daemon offers to the control server and to programs that embed hearsay.
 *
 * Keys and values are bytes. Times are wall-clock milliseconds since 1970 unless a name says otherwise. Every promise
 * rejects with a `HearsayError`, or with a `TypeError` for an argument of the wrong type.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import * as z from 'zod'
import type { HearsayError } from '../errors.ts'
import type { Collection, KindMutation, KindWritten, ValueKind } from './data-types.ts'
import { count, hex32, text, texts, wallClock } from './fields.ts'
import type { HeldMap, Resynced } from './held-maps.ts'
import type { IndexQuery } from './indexes.ts'
import type { KeyRestore, SkipCause } from './key-restore.ts'
import type { LeafFilter, LeafList } from './leaves.ts'
import type { MapProblem } from './map-status.ts'
import type { Membership, PeerId } from './membership.ts'
import type { RemovalDecision } from './requests.ts'
import { Completeness } from './status.ts'
import type {
  LastHour,
  OrderState,
  PeerStatus,
  RepairReceipt,
  Status,
  StoreCheck,
} from './status.ts'
import type {
  Converged,
  ConvergedFleet,
  ConvergedLeaves,
  LeavesWaitOptions,
  Drained,
  Freshness,
  WaitOptions,
} from './waits.ts'

export type { KindMutation, KindWritten } from './data-types.ts'
export type * from './held-maps.ts'
export type { KeyRestore } from './key-restore.ts'
export type * from './leaves.ts'
export type { LeafStatus, LeavesStatus, MapProblem, MapStatus } from './map-status.ts'
export type { MapAccess, MapRole } from './maps.ts'
export type * from './membership.ts'
export type {
  AllowChange,
  GrantRequest,
  InviteRequest,
  KeyChangeRequest,
  MapRequest,
  RecoveryKeyRequest,
  RemovalDecision,
  RemoveRequest,
} from './requests.ts'
export type * from './roster.ts'
export type * from './status.ts'
export type * from './waits.ts'

/** The id (dot) of one change. */
export const DotView = z.strictObject({
  actor: hex32.describe('32 hexadecimal digits.'),
  counter: z.int().min(1),
})
export type DotView = z.infer<typeof DotView>

/** One of the concurrent values of a key, as a reader sees it. */
export interface SiblingView {
  dot: DotView
  /**
   * `register`: a string. `counter`: `value` has its decimal digits. A collection: the whole key, with an empty value; its time and
   * writer are those of its first part. `unknown`: this version does not know the type of the value. The value is kept and
   * passed on unchanged.
   */
  kind: ValueKind
  value: Uint8Array
  /** How many fields, members or elements a collection has. */
  size?: number
  /** The writer's timestamp: milliseconds, and the tick within that millisecond. It is informational; it does not order events. */
  time: { ms: number; tick: number }
  expiresAt?: number
  /** The TTL is fixed. */
  fixed?: true
  /** Peer id of the writer if this daemon knows it, otherwise 16 hexadecimal digits of its hash. */
  writer: string
}

/** A key with its visible siblings, the winner first. There is at least one. */
export interface EntryView {
  key: Uint8Array
  siblings: SiblingView[]
  /** Names exactly these siblings, and the hidden, expired ones, as seen. Give it to `put` or `delete`. Opaque, safe in URLs. */
  token: string
}

export interface WriteOptions {
  /** Absolute expiry. */
  expiresAt?: number
  /** Makes the TTL a fixed one: it cannot be changed, and costs less. Needs an expiry. */
  fixed?: boolean
  /** Replace only the values that this token names, not all that the daemon has now. Throws BAD_TOKEN. */
  token?: string
}

export type Mutation =
  | {
      op: 'put'
      key: Uint8Array
      value: Uint8Array
      expiresAt?: number
      fixed?: boolean
      token?: string
      /** For a key that is written back as it was: `limits.siblings` does not apply. */
      anySiblings?: boolean
    }
  | { op: 'delete'; key: Uint8Array; token?: string }

/** Any write. */
export type Operation = Mutation | KindMutation

/** A write in a block. */
export type BlockOperation = Operation | KeyRestore

/** The result of every write. */
export const WriteResult = z.strictObject({
  dot: DotView.describe(
    'Absent if a delete found nothing to remove: then nothing was written.',
  ).exactOptional(),
  token: text.describe('Token of the key right after this write.'),
  superseded: count.describe('How many values this write replaced.'),
  durableOn: texts.describe('with wait=N: the peers that have it on their disks').exactOptional(),
  clockDoubt: text
    .describe(
      'after a put with an expiry: why the clock of this machine may be wrong. On other machines the value may have expired already. Also in the header Hearsay-Clock-Doubt',
    )
    .exactOptional(),
})
export interface Written extends z.infer<typeof WriteResult>, KindWritten {}

export interface BlockWritten {
  /** For each write: whether it has changed anything, why it was refused, or why a restore was skipped. */
  outcomes: (boolean | HearsayError | SkipCause)[]
  /** As in `Written`, for any of the writes. */
  clockDoubt?: string
}

/** A change of one key, as the state after it. `entry` is absent if the key has no visible value any more. */
export interface WatchEvent {
  /** Empty in a notice, and only there. */
  key: Uint8Array
  entry?: EntryView
  /** From here a later watch resumes (`after`). Absent while the whole map is sent. */
  cursor?: string
  /**
   * Only in a watch with `after`; it is no change of a key. `anew`: the daemon does not know the cursor, so it now sends
   * every key that is there. `caught-up`: everything up to `cursor` has been sent.
   *
   * `checkpoint`, only in a watch that asks for it: the events so far give the keys as the daemon
   * had them at one moment.
   */
  notice?: 'anew' | 'caught-up' | 'checkpoint'
  /** Only in a checkpoint. If it is `kept`, that moment has whole writes, in their order. */
  order?: OrderState
  /** Only in a watch of a pattern of maps. */
  map?: string
}

export interface WatchNotices {
  /** Send the notice `checkpoint` wherever the reader's copy is that of one moment. */
  checkpoints?: boolean | undefined
  /** Send no entry, so every key looks deleted. */
  keysOnly?: boolean | undefined
}

/** The description of one map in a backup. Identifiers and hashes are hexadecimal digits. */
export const BackupManifest = z.strictObject({
  format: z.literal([1, 2]).describe('The format of the store.'),
  at: wallClock.describe('Wall clock, milliseconds, when the snapshot was taken.'),
  version: text.describe('Version of hearsay.'),
  name: text.describe('The daemon that was backed up.'),
  peerId: text,
  cluster: hex32,
  map: hex32,
  completeness: Completeness,
  records: count.describe('Records of the store; some of them are values.'),
  items: count,
  dots: count,
  actors: count,
  context: hex32.describe('Hash of the context.'),
  fingerprint: hex32.describe('Hash of all values, expired ones included.'),
  checksum: text.regex(/^[0-9a-f]{64}$/).describe('SHA-256 over all records.'),
  mapName: text.describe('Absent for `default`.').exactOptional(),
  bytesMax: count.describe('The size of a named map.').exactOptional(),
  role: z.enum(['writer', 'reader']).describe('Present if the daemon is a leaf.').exactOptional(),
})
export type BackupManifest = z.infer<typeof BackupManifest>

/** Records of a consistent copy of the store, unchanged. The manifest comes last. */
export type SnapshotPart =
  { records: { key: Uint8Array; value: Uint8Array }[] } | { manifest: BackupManifest }

export interface HeldRemovals {
  /** Number of all keys that are held back. */
  held: number
  /** The keys that have been held for longest, at most a thousand. */
  keys: {
    key: Uint8Array
    /** The first peer that reported the removal. */
    peer: PeerId
    /** Wall-clock milliseconds. */
    since: number
    siblings: number
  }[]
}

/** A field of a hash, a member of a set or a sorted set, or an element of a list. */
export interface PartView {
  name: Uint8Array
  /** The concurrent values of a field, the winner first. A member has none. */
  siblings: SiblingView[]
  /** The score of a member of a sorted set, as text, or the value of an element of a list. */
  value?: Uint8Array
}

/** Ranks from 0, with `stop` included. Negative ones count from the end. All if absent. */
export interface RangeOptions {
  start?: number
  stop?: number
  /** Rank 0 is the greatest score, or the last element. */
  reverse?: boolean
  /** Of a sorted set: only this score and greater ones. The ranks count within the range of scores. */
  from?: number
  /** Of a sorted set: only lesser scores. */
  before?: number
  /** Of a sorted set: only what follows this position, in the direction of the range. The ranks count from there. */
  cursor?: ScoreCursor
}

/** A position in the order of a sorted set. The set need not have the member. */
export interface ScoreCursor {
  score: number
  member: Uint8Array
}

export interface PartsOptions {
  /** Only fields or members after this one. */
  after?: Uint8Array
  limit: number
}

export interface Kinds {
  /** The parts of a collection in the byte order of their names, also where another type is shown. At most `limit` of them. */
  parts(key: Uint8Array, kind: Collection, options: PartsOptions): PartView[]
  /** The fields of a hash in byte order, at most `limit` of them. */
  fields(key: Uint8Array, options: PartsOptions): PartView[]
  members(key: Uint8Array, options: PartsOptions): PartView[]
  field(key: Uint8Array, field: Uint8Array): PartView | undefined
  /**
   * The parts of a sorted set or a list by rank, in pages. Which ones, their order and their scores are those of the moment of this
   * call; an element that is removed before its page is read is left out.
   */
  range(key: Uint8Array, kind: Collection, options: RangeOptions): Iterable<PartView[]>
  /** The score and the rank of a member of a sorted set. Rank 0 has the least score. */
  score(key: Uint8Array, member: Uint8Array): { score: number; rank: number } | undefined
  /** Whether a set has the member. */
  has(key: Uint8Array, member: Uint8Array): boolean
}

/** A range of keys in the order of their bytes. */
export interface KeyRange {
  prefix?: Uint8Array | undefined
  /** Only this key and greater ones. */
  from?: Uint8Array | undefined
  /** Only lesser keys. */
  before?: Uint8Array | undefined
}

export interface ScanOptions extends KeyRange {
  /** The greatest key first. */
  reverse?: boolean | undefined
  /** Only keys that follow this one in the order of the scan: the last key of the previous page. */
  after?: Uint8Array | undefined
  limit: number
}

export type CountOptions = Omit<ScanOptions, 'limit'>

export interface SelectOptions extends ScanOptions {
  /** Of keys that an index has chosen, so many are likely to be enough. */
  wanted: number
  /** The keys that an index is built of are all candidates. */
  judgesAll: boolean
}

export interface Candidates {
  /** There may be none, also before the last step. */
  entries: EntryView[]
  isLast: boolean
  /** The keys that this step has read for an index, and that are no candidates. */
  ruledOut?: number
}

/** The reads that a map and a view of it share. The published types lack `select`, so `Pick` alone would not compile there. */
export type MapReader = Pick<
  DaemonMap,
  keyof DaemonMap & ('get' | 'scan' | 'select' | 'quickCount' | 'kinds' | 'completeness' | 'order')
>

/**
 * The map as it was when the view was opened. Reads throw VIEW_ENDED after `close`, after two
 * minutes, or when the values that were overwritten since take too much memory.
 */
export interface ReadView extends MapReader {
  readonly id: string
  close(): void
}

/** One map of a daemon. While the daemon does not hold it, every member throws NO_SUCH_MAP. */
export interface DaemonMap {
  /** Operations that wait for other daemons, and questions about what they have. */
  readonly waits: {
    /** Whether everything that was written before this call is on every connected peer. */
    converged(options: WaitOptions): Promise<Converged>
    /** Whether everything that was written before this call is on all daemons that can be reached, also through others. */
    convergedFleet(options: WaitOptions): Promise<ConvergedFleet>
    /** `converged`, and then whether each leaf that holds the map has it all. Each step may take `timeoutMs`. Throws NOT_A_MEMBER. */
    convergedLeaves(options: LeavesWaitOptions): Promise<ConvergedLeaves>
    /**
     * The peers that have a write of this daemon on disk. Resolves when there are `peers` of them, or when the time is over.
     * The write stays here in either case.
     */
    confirm(
      key: Uint8Array,
      written: Written,
      options: WaitOptions & { peers: number },
    ): Promise<PeerId[]>
    /**
     * Resolves when the write that another daemon's token names can be read here. The result is the number of changes that the token
     * names: with 0, nothing was awaited. Throws BAD_TOKEN, NOT_HERE_YET.
     */
    arrival(key: Uint8Array, token: string, options: WaitOptions): Promise<number>
    /**
     * Resolves when this daemon has everything that every known peer had `staleMs` before this call, or later. Throws
     * TOO_STALE.
     */
    freshen(options: WaitOptions & { staleMs: number }): Promise<Freshness>
    /**
     * Resolves when this daemon has everything that the session with this token has written or seen. Throws BAD_TOKEN,
     * NOT_HERE_YET.
     */
    session(token: string, options: WaitOptions): Promise<void>
    /** @internal Waits as `session` does, and resolves with the positions of the token that are still missing. Throws BAD_TOKEN. */
    missingOfSession(token: string, options: WaitOptions): Promise<string[]>
    /** The token of a session that has seen all that is here now. With `isOpen`, also all that this process will get. */
    sessionToken(options?: { isOpen?: boolean }): string
  }
  /**
   * One atomic write to the local map, in the order of the calls. Resolves when it is on disk.
   *
   * A write whose token names values that have not arrived waits up to two seconds for them. Writes of other keys pass it,
   * unless they are given the same object as `stream`.
   */
  write(operations: readonly Operation[], stream?: object): Promise<Written[]>
  /**
   * Independent writes in their order, for bulk work: a refused one does not stop the others, and
   * none gets a token. Resolves when all are on disk. After STORE_FAILED, some of them may be.
   */
  writeBlock(operations: readonly BlockOperation[], stream?: object): Promise<BlockWritten>
  /** Writes a value, as `write` does. Without a token it replaces all values that this daemon has of the key. */
  put(key: Uint8Array, value: Uint8Array, options?: WriteOptions): Promise<Written>
  /** Deletes a key of any type, as `write` does. */
  delete(key: Uint8Array, options?: { token?: string }): Promise<Written>
  /** The key from memory; undefined if it is absent or has expired. */
  get(key: Uint8Array): EntryView | undefined
  /** Reads the contents of collections. */
  readonly kinds: Kinds
  /** Visible keys in byte order, at most `limit` of them. */
  scan(options: ScanOptions): EntryView[]
  /** @internal One step of a filtered listing: `scan`, without keys that an index rules out. It builds the indexes. A view lacks it. */
  select?(options: SelectOptions, query: IndexQuery): Candidates
  /** How many keys `scan` has, without reading them. Undefined if the indexes cannot tell. A view lacks it. */
  quickCount?(options: CountOptions): number | undefined
  /**
   * Changes of keys under `prefix` from now on, until `signal` aborts. They have the order of the writes. A slow reader
   * gets several changes of a key as one, in the place of the latest. A reader that is too far behind ends with WATCH_OVERFLOW, and must read
   * the keys again.
   *
   * `after` is a cursor of this daemon, also from before a restart: the reader first gets every key that has changed since, as
   * it is now. If the daemon does not know the cursor, or it is empty, the reader gets every key of the map. The word `now`
   * in its place means: from now on, with notices. Such a watch does not end with WATCH_OVERFLOW.
   */
  watch(
    prefix: Uint8Array,
    signal: AbortSignal,
    after?: string,
    notices?: WatchNotices,
  ): AsyncIterable<WatchEvent>
  readonly views: {
    /** Throws OVERLOADED if too many are open. */
    open(): ReadView
    /** Throws VIEW_ENDED. */
    get(id: string): ReadView
    /** Reads one collection as it is now until `signal` aborts, as far as the limits of views allow. */
    pin(key: Uint8Array, signal: AbortSignal): Kinds
  }
  completeness(): Completeness
  /** Whether the writes of other daemons show whole and in their order. */
  order(): OrderState
  /** How many bytes local writes may still add. `size` is present if the size of a named map is the limit, and `isOnDisk` if the disk is. Otherwise it is the daemon's memory. */
  room(): { free: number; size?: number; isOnDisk?: true }
  /** @internal The time from which a relative TTL counts. Throws CLOCK_NOT_SET. */
  ttlStart(): number
  /** @internal The producer of a position has stored a batch, or has found nothing to store. */
  noteAppendProgress(producerId: string): void
  status(): Promise<Status>
  peers(): PeerStatus[]
  /** Runs one anti-entropy session now, with the given peer or with every connected one. Throws UNKNOWN_PEER. */
  repair(peer?: PeerId): Promise<RepairReceipt[]>
  /** Large removals that are held back because nothing proves them (R13 removal-guard). */
  removals(): HeldRemovals
  /** Removes the keys, or writes their values again. Returns the number of keys. */
  decideRemovals(decision: RemovalDecision): number
  /** Makes a reader equal to its member, after it has saved what it drops. Throws BAD_REQUEST on any other daemon. */
  resync(): Promise<Resynced>
  /** Reads and checks the whole store. A damaged store is written again from memory. */
  verify(): Promise<StoreCheck>
  /** A consistent copy of the store, checked while it is made. Throws STORE_DAMAGED instead of ending. */
  snapshot(): AsyncIterable<SnapshotPart>
}

/** A running daemon. As a `DaemonMap` it is the map `default`. */
export interface Daemon extends DaemonMap {
  readonly peerId: PeerId
  /** Who belongs to the fleet. */
  readonly membership: Membership
  /** A map by its name. On a leaf, `own` stands for its own map. Throws NO_SUCH_MAP. */
  map(name: string): DaemonMap
  readonly maps: {
    /** The names of the maps that this daemon holds: `default` first, the others in order. */
    names(): string[]
    /** The maps that it should hold, but has not opened. `map(name)` throws the reason. */
    unopened(): string[]
    /** The name of the own map of a leaf. */
    own(): string | undefined
    /** These maps, with their sizes and problems. */
    list(): HeldMap[]
    /** What is wrong with them, by kind, the most serious first. */
    problems(): MapProblem[]
    /** Calls the listener when the daemon has begun or ceased to hold a map. Returns a function that ends that. */
    onChange(listener: (name: string) => void): () => void
  }
  lastHour(): LastHour
  /** All leaves of the fleet, whichever member they are connected to. Throws NOT_A_MEMBER. */
  leaves(filter?: LeafFilter): LeafList
  /** Why `default` or the map of `socket.map` cannot store writes; undefined while both can. */
  ailment(): string | undefined
  /** From now on Redis clients need the password that is in `redis.passwordFile`, if that is set. Throws BAD_CONFIG. */
  reloadRedisPassword(): void
  /** Dials a peer, and remembers its address. Throws BAD_ADDRESS, CONNECT_FAILED. */
  connect(address: string): Promise<PeerId>
  /** Prometheus text exposition of a status, by default that of the daemon. */
  metrics(status?: Status): Promise<string>
  /** Refuses new writes, waits until a peer has stored the last ones (`drainTimeout`), disconnects, and closes the store. */
  stop(): Promise<void>
  /**
   * Drains like `stop`, and tells the fleet not to expect this daemon any more. Resolves with the result of the drain. The
   * daemon then stops; `stop` waits for that.
   */
  leave(): Promise<Drained>
}
