/** The options of the client's calls. `arguments.ts` checks them. */
import type { HearsayError } from '../errors.ts'
import type { Scored } from './results.ts'
import type { Value } from './text.ts'

/** Asks for values as bytes. Without it they are text. */
export interface AsBytes {
  as: 'bytes'
}

export interface AsText {
  as?: 'text'
}

export interface As {
  as?: 'text' | 'bytes'
}

/** The options of every call except a watch. A write that its deadline or signal ends may still be applied. */
export interface CallOptions {
  /**
   * The call throws TIMEOUT after this time, whatever it waits for. The default is the deadline of the session or of
   * `connect`, or else ten minutes.
   */
  deadlineMs?: number | undefined
  /** Aborting this signal makes the call throw the signal's reason. */
  signal?: AbortSignal | undefined
}

/** The options of every read. A *session* sees all that it has written or read, so its daemon may have to catch up. */
export interface AnyReadOptions extends CallOptions {
  /** In a session: if the daemon cannot catch up within 250 ms, answer with what it has, and set `session.behind`. */
  allowBehind?: boolean
}

/** What a read of one key, of any type, waits for. */
export interface ReadOptions extends AnyReadOptions {
  /** Wait until the write that returned this token has arrived, whichever daemon took it. Throws NOT_HERE_YET. */
  after?: string
  /** Answer only if the data is at most this old. Throws TOO_STALE. */
  staleMs?: number
  /** How long the daemon waits for other daemons, from when it has the request. 10,000 if absent. */
  timeoutMs?: number
}

export interface GetOptions extends ReadOptions, As {}

export interface ConfirmOptions extends CallOptions {
  /** Resolve when this many other daemons have the change on disk, too. Throws TOO_FEW_PEERS; the change is made anyway. */
  wait?: number
  /** How long the daemon waits for other daemons, from when it has the request. 10,000 if absent. */
  timeoutMs?: number
  /**
   * In a session: if the daemon cannot catch up within 250 ms, write anyway, and set `session.behind`. A value that the
   * daemon has not received yet then stays beside the new one.
   */
  allowWriteBehind?: boolean
}

export interface DeleteOptions extends ConfirmOptions {
  /** Replace only the values that this token names: that of `getAll`, or of a write. Concurrent values stay. */
  token?: string | undefined
}

export interface PutOptions extends DeleteOptions {
  /** The value expires after this time. */
  ttlMs?: number
  /** Makes the TTL unchangeable, which makes the expiry cheaper. It suits readings, log lines and caches. */
  fixed?: boolean
}

export interface UpdateOptions
  extends Omit<ReadOptions, 'allowBehind'>, Omit<PutOptions, 'token'> {}

export interface AppendOptions extends Omit<PutOptions, 'token'> {
  /** What to do when the map is full: wait for room (the default), drop the oldest values, or throw MEMORY_FULL. */
  whenFull?: 'wait' | 'drop-oldest' | 'fail'
  /** Called before each wait for room or for the daemon. Without it, a full map causes a process warning. */
  onWait?: (cause: HearsayError) => void
}

/** Chooses among the keys with a prefix. `from` and `before` are whole keys, so they begin with the prefix. */
export interface QueryOptions extends AnyReadOptions {
  /** Only this key and greater ones. */
  from?: string
  /** Only lesser keys. */
  before?: string
  /** The greatest key first. */
  reverse?: boolean
  /** The last key or folder of the previous page. Unlike in `get`, it is not a version token. */
  after?: string
  limit?: number
  /** Keys that contain this text after the prefix are grouped, up to that text, into one *folder* entry. */
  delimiter?: string
  /** Only hashes that meet all these conditions, such as `category=shoes` and `price<50`. */
  where?: string | readonly string[]
  /** Only JSON values and hashes that meet all these conditions, such as `size.width<50`, `added>=2026-03-01` and `tags=sale`. */
  whereJson?: string | readonly string[]
  /** Only keys that have siblings, also in a field of a hash. */
  siblings?: boolean
  /** Gets the number of keys that the daemon read, at the end of a count or of a listing with a filter. */
  onScanned?: (keys: number) => void
}

export interface ListOptions extends QueryOptions {
  as?: 'text' | 'bytes'
  /** Also returns the fields of each hash. */
  fields?: boolean
}

/** Indexes from 0, with `stop` included. Negative ones count from the end. All if absent. */
export interface RangeOptions extends GetOptions {
  start?: number
  stop?: number
  /** Counts from the other end: index 0 is the greatest score, or the last element. */
  reverse?: boolean
}

/** `start` and `stop` count within the range of scores that `from` and `before` select. */
export interface ScoreRangeOptions extends RangeOptions {
  /** Only this score and greater ones. */
  from?: number
  /** Only lesser scores. */
  before?: number
  /** The next page: only what follows this result of the previous one, even if it was removed since. */
  cursor?: Scored<Value> | undefined
}

export interface SessionOptions {
  /** How long each call waits for the daemon to catch up with the session. 10,000 if absent. */
  timeoutMs?: number
  /** The default deadline of the session's calls. */
  deadlineMs?: number
  /** The default of `allowBehind` for the session's reads and watches. */
  allowBehind?: boolean
  /** The default of `allowWriteBehind` for the session's writes and updates. */
  allowWriteBehind?: boolean
}

export interface ReadyOptions extends CallOptions {
  waitMs?: number
}

export interface WatchOptions {
  as?: 'text' | 'bytes'
  /** Leave out the values that are there when the loop begins. Throws WATCH_OVERFLOW if the daemon stops while it lists them. */
  changesOnly?: boolean
  /** Ends the loop without an error. */
  signal?: AbortSignal
}

export type BatchOptions = Omit<WatchOptions, 'changesOnly'>
