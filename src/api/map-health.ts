/**
 * The health model of a map: which problems it can have, and how each is detected. A daemon applies
 * it to every map, `default` included. Status, doctor, metrics, alerts and the reports of leaves
 * all take their verdicts from here.
 */
import type { MapProblemKind } from './problems.ts'
import type { PeerStatus, Status } from './status.ts'

const MINUTE_MS = 60_000
/** A map that is incomplete, behind or out of order for a shorter time is catching up as usual. */
export const LASTING_MS = 5 * MINUTE_MS
/** Every map doubts its clock after its start: without peers for ten minutes. */
export const CLOCK_TRUSTED_AFTER_MS = 15 * MINUTE_MS
/** A disk answers within milliseconds, a bad one within a second. */
const COMMIT_TIMEOUT_MS = 10_000
/** Longer than every timeout and retry of a pull. */
const STUCK_MS = 3 * MINUTE_MS
/** After the last change, everything has arrived within this time, and was compared twice. */
const QUIET_MS = 30_000
const DIFFERS_QUIET_MS = 2 * MINUTE_MS
/** During writes a comparison often differs, but not every comparison for this long. */
const DIFFERS_BUSY_MS = 60 * MINUTE_MS
/** For how long a value that arrived expired is reported. */
const RECENT_MS = 24 * 60 * MINUTE_MS
/** The store needs this much in any case: for its journal, and one batch of the largest values. */
const FREE_BYTES_MIN = 64 * 1024 * 1024

/** The part of a status that the rules read. It takes no I/O and no digest. */
export interface MapHealth extends Pick<
  Status,
  | 'completeness'
  | 'clock'
  | 'doubts'
  | 'peers'
  | 'counters'
  | 'quietMs'
  | 'map'
  | 'expiredOnArrival'
> {
  order?: Pick<NonNullable<Status['order']>, 'state' | 'forMs'>
  context: Pick<Status['context'], 'dotsLost'>
  memory: Pick<Status['memory'], 'nearlyFull'>
  store: Omit<Status['store'], 'sizeBytes' | 'freeBytes'>
}

export interface MapRule {
  /** True, or the reason. Absent if the daemon finds the problem outside of a running map. */
  detect?(health: MapHealth, now: number): boolean | string | undefined
  /** It counts only after it has lasted this long, like `for` in an alerting rule. */
  forMs?: number
  /** Nothing has to be done, so `doctor` does not fail. */
  isNote?: true
}

const counterDetector =
  (counter: string) =>
  ({ counters }: MapHealth): boolean =>
    (counters[counter] ?? 0) > 0

export const MAP_RULES: Record<MapProblemKind, MapRule> = {
  unopened: {},
  'store-failing': { detect: ({ store }) => storeProblem(store) },
  'store-damaged': {
    detect: ({ store }) => store.loss !== undefined || (store.check?.damage.length ?? 0) > 0,
  },
  'dot-conflict': { detect: counterDetector('dotConflicts') },
  'rolled-back': { detect: ({ store }) => store.rolledBack !== undefined },
  'removals-held': { detect: ({ doubts }) => doubts.removalsHeld > 0 },
  'not-held': {},
  diverged: { detect: ({ map }) => map?.divergence !== undefined },
  'readers-diverged': { detect: ({ map }) => (map?.readers?.diverged.length ?? 0) > 0 },
  full: { detect: ({ memory }) => memory.nearlyFull },
  stuck: { detect: ({ peers }) => stuckPeers(peers).length > 0 },
  'changes-lost': { forMs: LASTING_MS, detect: ({ context }) => context.dotsLost > 0 },
  'writers-doubted': { forMs: LASTING_MS, detect: ({ doubts }) => doubts.actorsDoubted > 0 },
  differs: { forMs: LASTING_MS, detect: (health) => differingPeers(health).length > 0 },
  incomplete: {
    forMs: LASTING_MS,
    detect: ({ completeness, map }) =>
      completeness.state !== 'complete' && map?.divergence === undefined,
  },
  // A leaf on a slow link may need long to hand its writes over.
  behind: { detect: ({ peers }) => lagBehindMembers(peers) >= LASTING_MS },
  'clock-in-doubt': { forMs: CLOCK_TRUSTED_AFTER_MS, detect: ({ clock }) => clock.doubt },
  'extensions-lost': { isNote: true, detect: counterDetector('extensionsLost') },
  'arrived-expired': {
    isNote: true,
    detect: (health, now) => leavesWithExpiredArrivals(health, now).length > 0,
  },
  overloaded: { isNote: true, detect: counterDetector('writesRefused') },
  'out-of-order': {
    isNote: true,
    detect: ({ order, counters }) =>
      (order !== undefined && order.state !== 'kept' && order.forMs >= LASTING_MS) ||
      (counters['orderWrittenOff'] ?? 0) > 0,
  },
  resynced: { isNote: true },
  unlisted: { isNote: true },
}

/** Why the store does not work. */
export function storeProblem(store: { failing?: string; commitMs?: number }): string | undefined {
  if (store.failing !== undefined) return `the store has failed: ${store.failing}`
  const { commitMs = 0 } = store
  if (commitMs < COMMIT_TIMEOUT_MS) return undefined
  return `the disk has not finished a write for ${Math.round(commitMs / 1_000)} seconds`
}

/** The free space that a store needs: during a compaction the old and the new file both exist. */
export function freeBytesNeeded(sizeBytes: number): number {
  return Math.max(FREE_BYTES_MIN, sizeBytes / 2)
}

export function stuckPeers(peers: readonly PeerStatus[]): PeerStatus[] {
  return peers.filter(({ stuckMs = 0 }) => stuckMs >= STUCK_MS)
}

/** The peers whose data has differed for long, although replication lag does not explain it. */
export function differingPeers({ peers, quietMs }: MapHealth): PeerStatus[] {
  const limitMs = quietMs >= QUIET_MS ? DIFFERS_QUIET_MS : DIFFERS_BUSY_MS
  return peers.filter(
    ({ differsMs = 0, dotsBehind = 0, aheadStuckMs = Infinity }) =>
      differsMs >= limitMs && dotsBehind === 0 && aheadStuckMs >= DIFFERS_QUIET_MS,
  )
}

/** The longest replication lag behind a connected member, milliseconds. */
export function lagBehindMembers(peers: readonly PeerStatus[]): number {
  return peers.reduce((most, { role, behindMs = 0 }) => (role ? most : Math.max(most, behindMs)), 0)
}

/** The leaves whose values have lately arrived expired. For members that is usual after a restart. */
export function leavesWithExpiredArrivals(
  { expiredOnArrival = [] }: Pick<Status, 'expiredOnArrival'>,
  now: number,
) {
  return expiredOnArrival.filter(({ isLeaf, at }) => isLeaf && now - at < RECENT_MS)
}
