/**
 * How a daemon divides its memory. `memory-plan.ts` has the buffers of one map. `memory-plan.test.ts` checks the order of
 * these shares, and bounds the sum of both files. docs/internals/daemon.md#memory has the overview.
 */

const MiB = 1024 * 1024

/**
 * The default of `limits.memory` is `share` of the machine or container. The rest is for garbage, the program and the system.
 * A small machine keeps `reserveBytes`, but at most half: garbage, code and the store's buffers take about 110 MiB beside a full
 * map, whatever its size, and changes of peers may exceed the limit.
 */
export const MACHINE = { share: 0.75, reserveBytes: 192 * MiB }

/**
 * Values leave memory when all maps together have these shares of their bound. Each second the map that holds most gives some
 * up, so a commit has to only in a burst.
 */
export const SPILL_SHARES = { background: 0.65, commit: 0.7 }

/**
 * How full the heap may get, in rising order. For memory as a whole, `writes` stands for `limits.memory`, and the others are in
 * proportion. Expiry records get a margin beyond the first three (`memory-limiter.ts`).
 */
export const FILL_SHARES = {
  /** Local writes may make the maps larger up to here. */
  writes: 0.7,
  /** So may changes of peers. With expiry records and the buffers of a pull, the heap must stay below `load`. */
  peersOnHeap: 0.72,
  /** The same for memory as a whole. */
  peers: 0.74,
  /** A start refuses a map beyond this. V8 gives up when more of the heap stays in use, and collecting frees little. */
  load: 0.8,
  /** The maps and the requests in progress together (`request-memory.ts`). */
  requests: 0.82,
}

/**
 * Commits and the buffers of gossip and pulls have minimum sizes, which the rest of a small heap would not hold. So the shares
 * of a running daemon apply to the heap less this much, or less this share of it.
 */
export const HEAP_RESERVE = { bytes: 16 * MiB, share: 1 / 8 }

/** Requests get at least this, however full the maps are: enough to write the largest value. */
export const REQUESTS_MIN = { heapShare: 0.06, bytes: 72 * MiB }

/** Slow readers get this share of the memory of requests. The rest of the smallest budget is enough to write the largest value. */
export const SLOW_READERS_SHARE = 1 / 4

/**
 * Named maps grow until all maps together have these shares of what local writes to `default` may take. With the margin for
 * expiry records they still stay below it.
 */
export const NAMED_SHARES = { writes: 0.9, peers: 0.94 }

/**
 * Many named maps can use up that margin together, with their pulls and caches. So `default` may always grow by this share of
 * the heap or the limit, from where it was when they last had room.
 */
export const DEFAULT_RESERVE_SHARE = 1 / 32

/** The indexes of filters get what the maps leave of this share of what local writes may take. */
export const INDEXES_SHARE = 0.95

/** Each log or cache of a map may take this share of the heap or the limit. Deletes fill them, also when all else is full. */
export const HEAP_SHARE = 1 / 64

export const NAMED_MEMTABLES_BYTES_MAX = 64 * MiB

/** The caps, in bytes, of what all maps of a daemon share. `limitBytes` is its `limits.memory`. */
export function daemonCaps(
  limitBytes: number,
): Record<'requests' | 'namedMemtables' | 'gossipCache', number> {
  return {
    requests: Math.max(limitBytes / 2, REQUESTS_MIN.bytes),
    // The store of `default` has memtables of its own.
    namedMemtables: Math.min(limitBytes / 8, NAMED_MEMTABLES_BYTES_MAX),
    gossipCache: limitBytes / 32,
  }
}
