/**
 * The health model of a map: which problems it can have, and the one detector of each. A daemon
 * applies it to every map, for its metrics, alerts and the reports of leaves. `status` and `doctor`
 * apply it to a status, and add only the wording.
 */
import { describeRecentGaps, describeStalled } from './appender-reasons.ts'
import type { MapProblemKind } from './problems.ts'
import type { PeerStatus, Status } from './status.ts'

const MINUTE_MS = 60_000
/** A map that is incomplete, behind or out of order for a shorter time is catching up as usual. */
export const LASTING_MS = 5 * MINUTE_MS
/** Changes that are in flight for a shorter time are not worth mentioning. */
export const LAG_SHOWN_MS = 5_000
/** Every map doubts its clock after its start: without peers for ten minutes. */
const CLOCK_TRUSTED_AFTER_MS = 15 * MINUTE_MS
/** Clocks that differ by this much are skewed: half of the default of expiry.skew. */
const CLOCK_SKEW_MS = 30_000
/** Longer than every timeout and retry of a pull. */
const STUCK_MS = 3 * MINUTE_MS
/** After the last change, everything has arrived within this time, and was compared twice. */
const QUIET_MS = 30_000
const DIFFERS_QUIET_MS = 2 * MINUTE_MS
/** During writes a comparison often differs, but not every comparison for this long. */
const DIFFERS_BUSY_MS = 60 * MINUTE_MS
/** For how long a value that arrived expired, or a gap of a journal, is reported. */
export const RECENT_MS = 24 * 60 * MINUTE_MS
/** Garbage that waits for absent members needs a person if it takes this share of what the map may take. */
const GARBAGE_SHARE = 0.1
/** A metric names at most this many of those members. */
export const AWAITED_MAX = 10

/** The reason of a map that is `full`, if the disk is its limit. */
export const DISK_NEARLY_FULL = 'the disk is nearly full'

/**
 * After how many milliseconds a state counts. The daemon's verdicts raise alerts, so it waits until
 * a state lasts. `doctor` answers a person who asks now, and scripts rely on its exit code.
 */
const THRESHOLDS = {
  // A disk answers within milliseconds, a bad one within a second.
  commit: { daemon: 10_000, doctor: 5_000 },
  unsettled: { daemon: LASTING_MS, doctor: 0 },
  behindMember: { daemon: LASTING_MS, doctor: LAG_SHOWN_MS },
  // A leaf on a slow link may need long to hand its writes over.
  behindLeaf: { daemon: Infinity, doctor: LAG_SHOWN_MS },
  catchingUp: { daemon: LASTING_MS, doctor: 5_000 },
  clockInDoubt: { daemon: CLOCK_TRUSTED_AFTER_MS, doctor: CLOCK_TRUSTED_AFTER_MS },
  clockInDoubtAndSkewed: { daemon: CLOCK_TRUSTED_AFTER_MS, doctor: 0 },
}

/** Who applies a rule: a column of `THRESHOLDS`. */
type Judge = 'daemon' | 'doctor'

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
  | 'appenders'
  | 'garbage'
> {
  order: Pick<Status['order'], 'state' | 'forMs'>
  context: Pick<Status['context'], 'dotsLost'>
  memory: Pick<
    Status['memory'],
    'nearlyFull' | 'boundBy' | 'mapBytes' | 'mapBytesMax' | 'valuesOnDisk'
  >
  store: Omit<Status['store'], 'sizeBytes' | 'freeBytes'>
}

interface MapRule {
  /** The evidence, or a falsy value. A string is shown as the reason. Absent if the daemon finds the problem outside of a running map. */
  detect?(health: MapHealth, judge: Judge, now: number): unknown
  /** It counts only after it has lasted this long, like `for` in an alerting rule. */
  forMs?(health: MapHealth, judge: Judge): number
  /** Nothing has to be done, so `doctor` does not fail. */
  isNote?: true
}

const counterDetector =
  (counter: string) =>
  ({ counters }: MapHealth): number | undefined =>
    counters[counter]

const unlessEmpty = <T>(some: T[] = []): T[] | undefined => (some.length > 0 ? some : undefined)

const whileUnsettled = (_: MapHealth, judge: Judge): number => THRESHOLDS.unsettled[judge]

const RULES = {
  unopened: {},
  'store-failing': { detect: ({ store }, judge) => storeProblem(store, judge) },
  'store-damaged': {
    detect({ store: { loss, check } }) {
      const failedCheck = unlessEmpty(check?.damage) && check
      return (loss ?? failedCheck) && { loss, failedCheck }
    },
  },
  'dot-conflict': { detect: counterDetector('dotConflicts') },
  'rolled-back': { detect: ({ store }) => store.rolledBack },
  'removals-held': { detect: ({ doubts }) => doubts.removalsHeld },
  'not-held': {},
  diverged: { detect: ({ map }) => map?.divergence },
  ahead: { detect: ({ map }) => map?.divergence === undefined && map?.changesAhead },
  'readers-diverged': { detect: ({ map }) => unlessEmpty(map?.readers?.diverged) },
  full: {
    detect: ({ memory }) => memory.nearlyFull && (memory.boundBy !== 'disk' || DISK_NEARLY_FULL),
  },
  'garbage-waits': {
    detect({ garbage, memory: { nearlyFull, mapBytes, mapBytesMax, valuesOnDisk } }) {
      // Beside large values on the disk, small keys can fill the memory with a small share of the map.
      const room = nearlyFull ? mapBytes - (valuesOnDisk?.bytes ?? 0) : mapBytesMax
      return garbage.bytes >= GARBAGE_SHARE * room && unlessEmpty(garbage.waitsFor)
    },
  },
  'journal-gap': { detect: ({ appenders }) => describeRecentGaps(appenders) },
  'append-stalled': {
    detect: ({ appenders = [] }) =>
      describeStalled(appenders.filter(({ quietMs = 0 }) => quietMs >= LASTING_MS)),
  },
  stuck: {
    detect: ({ peers }) => unlessEmpty(peers.filter(({ stuckMs = 0 }) => stuckMs >= STUCK_MS)),
  },
  'changes-lost': { forMs: whileUnsettled, detect: ({ context }) => context.dotsLost },
  'writers-doubted': { forMs: whileUnsettled, detect: ({ doubts }) => doubts.actorsDoubted },
  differs: { forMs: whileUnsettled, detect: (health) => unlessEmpty(differingPeers(health)) },
  incomplete: {
    forMs: whileUnsettled,
    detect: ({ completeness, map }) =>
      completeness.state !== 'complete' && map?.divergence === undefined && completeness,
  },
  behind: {
    detect: ({ peers }, judge) =>
      unlessEmpty(
        peers.filter(
          ({ role, behindMs = 0 }) =>
            behindMs >= THRESHOLDS[role ? 'behindLeaf' : 'behindMember'][judge],
        ),
      ),
  },
  'clock-in-doubt': {
    forMs({ peers }, judge) {
      const isSkewed = peers.some((peer) => isClockSkewed(peer.clockOffsetMs))
      return THRESHOLDS[isSkewed ? 'clockInDoubtAndSkewed' : 'clockInDoubt'][judge]
    },
    detect: ({ clock }) => clock.doubt,
  },
  'extensions-lost': { isNote: true, detect: counterDetector('extensionsLost') },
  'arrived-expired': {
    isNote: true,
    detect: (health, _, now) => unlessEmpty(leavesWithExpiredArrivals(health, now)),
  },
  overloaded: { isNote: true, detect: counterDetector('writesRefused') },
  'out-of-order': {
    isNote: true,
    detect({ order, counters: { orderWrittenOff = 0 } }, judge) {
      const isSuspended = order.state !== 'kept' && order.forMs >= THRESHOLDS.catchingUp[judge]
      return (isSuspended || orderWrittenOff > 0) && { isSuspended }
    },
  },
  resynced: { isNote: true },
  unlisted: { isNote: true },
} satisfies Record<MapProblemKind, MapRule>

export const MAP_RULES: Record<MapProblemKind, MapRule> = RULES

/** What the detector of a rule returns when it has found the problem. */
export type Evidence<Kind extends MapProblemKind> = (typeof RULES)[Kind] extends {
  detect(...args: never): infer Found
}
  ? Exclude<Found, false | undefined>
  : never

/**
 * Applies a rule as `doctor` does, to the status of a daemon. One status does not
 * tell how long a state has lasted, so the uptime stands in for that.
 */
export function detectInStatus<Kind extends MapProblemKind>(
  kind: Kind,
  status: Status,
  now: number,
): Evidence<Kind> | undefined {
  const rule = MAP_RULES[kind]
  if (status.upMs < (rule.forMs?.(status, 'doctor') ?? 0)) return undefined
  return (rule.detect?.(status, 'doctor', now) || undefined) as Evidence<Kind> | undefined
}

/** Why the store does not work. */
export function storeProblem(
  store: { failing?: string; commitMs?: number },
  judge: Judge = 'daemon',
): string | undefined {
  if (store.failing !== undefined) return `the store has failed: ${store.failing}`
  const { commitMs = 0 } = store
  if (commitMs < THRESHOLDS.commit[judge]) return undefined
  return `the disk has not finished a write for ${Math.round(commitMs / 1_000)} seconds`
}

export function isClockSkewed(offsetMs: number | undefined): boolean {
  return Math.abs(offsetMs ?? 0) >= CLOCK_SKEW_MS
}

/** The peers whose data has differed for long, although replication lag does not explain it. */
function differingPeers({ peers, quietMs }: MapHealth): PeerStatus[] {
  const limitMs = quietMs >= QUIET_MS ? DIFFERS_QUIET_MS : DIFFERS_BUSY_MS
  return peers.filter(
    ({ differsMs = 0, dotsBehind = 0, aheadStuckMs = Infinity }) =>
      differsMs >= limitMs && dotsBehind === 0 && aheadStuckMs >= DIFFERS_QUIET_MS,
  )
}

/** The leaves whose values have lately arrived expired. For members that is usual after a restart. */
export function leavesWithExpiredArrivals(
  { expiredOnArrival = [] }: Pick<Status, 'expiredOnArrival'>,
  now: number,
) {
  return expiredOnArrival.filter(({ isLeaf, at }) => isLeaf && now - at < RECENT_MS)
}
