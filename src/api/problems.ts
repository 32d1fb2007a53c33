/** The kinds of problem that a map or a leaf can have. `map-health.ts` detects those of maps. */

/** The most serious first. */
export const MAP_PROBLEMS = [
  'unopened',
  'store-failing',
  'store-damaged',
  'dot-conflict',
  'rolled-back',
  'removals-held',
  'not-held',
  'diverged',
  'ahead',
  'readers-diverged',
  'full',
  'garbage-waits',
  'journal-gap',
  'append-stalled',
  'stuck',
  'changes-lost',
  'writers-doubted',
  'differs',
  'incomplete',
  'behind',
  'clock-in-doubt',
  'extensions-lost',
  'arrived-expired',
  'overloaded',
  'out-of-order',
  'resynced',
  'unlisted',
] as const
export type MapProblemKind = (typeof MAP_PROBLEMS)[number]

/** These do not depend on a link, so a leaf reports them to its member. */
export const REPORTED_MAP_PROBLEMS = [
  'unopened',
  'store-failing',
  'store-damaged',
  'dot-conflict',
  'rolled-back',
  'removals-held',
  'not-held',
  'diverged',
  'ahead',
  'full',
  'journal-gap',
  'append-stalled',
] as const satisfies readonly MapProblemKind[]

/** The most serious first. */
export const LEAF_PROBLEMS = [
  'cloned',
  'outdated',
  'cannot-adopt',
  'clock-skew',
  'undelivered',
  ...REPORTED_MAP_PROBLEMS,
  'disk-low',
  'old-key',
  'silent',
] as const
export type LeafProblemKind = (typeof LEAF_PROBLEMS)[number]
