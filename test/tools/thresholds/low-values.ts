/**
 * Values at which a small world crosses a threshold that daemons reach only with large maps or fleets. No promise depends on these, so
 * every checker must still pass. Sizes that are options of the engine are drawn by the simulator itself (`harness/small-sizes.ts`).
 */
export const LOW_VALUES: Readonly<Record<string, number>> = {
  'anti-entropy/repair-session.ts PARALLEL_PULL_DOTS_MAX': 2,
  'anti-entropy/ranges/range-reconciliation-phase.ts PASSES_MAX': 4,
  'commits/commit-queue.ts BATCH_BYTES_MAX': 2_000,
  'commits/commit-queue.ts BATCH_WORKS_MAX': 2,
  'data-types/counter/tombstone-commands.ts SCAN_ITEMS_PER_COMMIT': 3,
  'data-types/keys/rank-indexes.ts SMALL_ITEMS_MAX': 2,
  'data-types/keys/subkey-counts.ts TRACKED_ACTORS_MAX': 1,
  'dots/context.ts CACHED_ENCODING_BYTES_MAX': 2,
  'dots/context.ts GAPLESS_ACTORS_MAX': 1,
  'dots/context.ts PENDING_HASHES_MAX': 1,
  'dots/mutable-sets.ts INSERT_BUFFER_MAX': 2,
  'dots/writer.ts CACHE_ENTRIES_MAX': 2,
  'expiry/expired-on-arrival-stats.ts TRACKED_WRITERS_MAX': 1,
  'expiry/expiry-purger.ts ITEMS_PER_PASS': 2,
  'expiry/key-deadlines.ts KEYS_PER_BATCH': 2,
  'gossip/recent-dots.ts RANGES_MAX': 2,
  'map/delta.ts SUPERSEDES_MAX': 2,
  'map/records/records.ts REWRITE_BATCH_RECORDS': 2,
  'map/removal-log.ts REMOVALS_MAX': 4,
  'map/second-hand-removals.ts ACTORS_MAX': 1,
  'map/second-hand-removals.ts INTERVALS_MAX': 1,
  'peers/catch-up.ts DISCONNECTED_MAX': 1,
  'readers/reader-links.ts PULLS_MAX': 1,
  'trust/dot-range-guard.ts TRACKED_ACTORS_MAX': 1,
  'writes/compaction-scheduler.ts SCAN_ITEMS': 3,
}
