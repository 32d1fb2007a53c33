/**
 * The history of the last hour: a sample every ten seconds, and since when the fleet has been
 * settled or not. It is kept in memory, and begins with the daemon.
 */
import type { Now } from '../../core/base/now.ts'
import type { HourSample, LastHour, Member, Status } from '../../api/daemon.ts'
import { isMissing } from '../../api/missing-member.ts'

const SAMPLE_EVERY_MS = 10_000
const SAMPLES_MAX = 360
/** A change is everywhere within a second, unless something is wrong. */
const ARRIVED_MS = 10_000

export interface FleetSyncStatus extends Pick<Status, 'completeness' | 'quietMs' | 'peers'> {
  members: readonly Member[]
  /** Since the start: changes that were seen, and values that repair brought or removed. */
  totals: Pick<HourSample, 'changes' | 'repaired'>
}

export class SyncHistoryRecorder {
  /** Within this time after the last change, all daemons have it and have been compared. */
  readonly #comparedMs: number
  readonly #samples: HourSample[] = []
  #totals: FleetSyncStatus['totals'] | undefined
  /** The greatest numbers since the latest sample. */
  #peaks = ZERO_PEAKS
  #sampledAt = 0
  #settled = false
  #since: number

  constructor(repairIntervalMs: number, { wall }: Now) {
    this.#comparedMs = Math.max(ARRIVED_MS, 2 * repairIntervalMs)
    this.#since = wall
  }

  lastHourHistory(): LastHour {
    const samples = [...this.#samples]
    return { intervalMs: SAMPLE_EVERY_MS, settled: this.#settled, since: this.#since, samples }
  }

  /** Call this every second or so. */
  recordStatus(status: FleetSyncStatus, { wall, mono }: Now): void {
    const settled = isFleetInSync(status, this.#comparedMs)
    if (settled !== this.#settled) {
      this.#settled = settled
      this.#since = Math.floor(wall)
    }
    this.#peaks = updateBacklogPeaks(this.#peaks, status)
    const { totals } = status
    const before = this.#totals
    if (before !== undefined) {
      if (mono - this.#sampledAt < SAMPLE_EVERY_MS) return
      this.#appendSample(totals, before, Math.floor(wall))
    }
    this.#totals = totals
    this.#sampledAt = mono
  }

  #appendSample(
    totals: FleetSyncStatus['totals'],
    previousTotals: FleetSyncStatus['totals'],
    at: number,
  ): void {
    this.#samples.push({
      at,
      // What a daemon has seen becomes less when its store is read again after a failure.
      changes: Math.max(0, totals.changes - previousTotals.changes),
      repaired: Math.max(0, totals.repaired - previousTotals.repaired),
      ...this.#peaks,
    })
    if (this.#samples.length > SAMPLES_MAX) this.#samples.shift()
    this.#peaks = ZERO_PEAKS
  }
}

const ZERO_PEAKS = { lackedHere: 0, lackedElsewhere: 0, missing: 0 }

function updateBacklogPeaks(
  peaks: typeof ZERO_PEAKS,
  { peers, members }: FleetSyncStatus,
): typeof ZERO_PEAKS {
  const present = members.filter(({ state }) => state !== 'replaced')
  return {
    lackedHere: Math.max(peaks.lackedHere, ...peers.map(({ dotsBehind = 0 }) => dotsBehind)),
    lackedElsewhere: Math.max(peaks.lackedElsewhere, ...present.map(({ behind = 0 }) => behind)),
    missing: Math.max(peaks.missing, present.filter(isMissing).length),
  }
}

/** Nobody is missing, and all daemons have the same, or get what is being written within moments. */
function isFleetInSync(
  { completeness, quietMs, peers, members }: FleetSyncStatus,
  comparedMs: number,
): boolean {
  if (completeness.state !== 'complete' || members.some(isMissing)) return false
  return peers.every(({ lastDigest, behindMs = 0 }) => {
    if (lastDigest?.agreed === true) return true
    return lastDigest !== undefined && quietMs < comparedMs && behindMs < ARRIVED_MS
  })
}
