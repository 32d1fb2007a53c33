/**
 * Detects event loop stalls, and finds the cause.
 *
 * While the event loop stalls, the daemon reads, answers and decides nothing. There are two causes, which need
 * different help, and the CPU time tells them apart. Either the loop was busy (a large batch, garbage collection), or
 * the process got no CPU time (it was stopped or swapped out, or the machine was overloaded or paused).
 *
 * Other parts make sure that peers are not blamed for such a pause: `net/deadlines.ts`, and `PeerLinks.restartTimeouts` in the core.
 */
import type { Log } from '../../log.ts'

/** Ticks are rare, because each one wakes an idle process. */
const TICK_MS = 400
/**
 * Ten times as long as a large batch takes. Users notice such a pause, and after twice this time peers report this daemon
 * as silent.
 */
const STALL_MS_MIN = 1_000
/** How long a stall counts as recent. */
const RECENT_MS = 10 * 60_000
/** If the CPU time of a stall is a larger share of it than this, the loop itself was busy. */
const BUSY_SHARE_MIN = 0.5

export type StallCause = 'busy' | 'not-scheduled'

export interface Stalls {
  /** Stalls since the start. */
  count: number
  totalMs: number
  /** Stalls of the last ten minutes. */
  recent: { stalls: number; stalledMs: number }
  last?: { at: number; ms: number; cause: StallCause }
}

const EXPLAINED: Record<StallCause, string> = {
  busy: 'the event loop stalled: it was busy',
  'not-scheduled':
    'the event loop stalled: the process was paused or swapped out, or got no CPU time',
}

export class EventLoopMonitor {
  readonly #log: Log
  readonly #timer: NodeJS.Timeout
  readonly #beganAt = performance.now()
  #dueAt: number
  #cpuMs: number
  #count = 0
  #totalMs = 0
  #last: Stalls['last']
  /** The latest stalls, with the monotonic time at which each ended. They are few, because each takes at least a second. */
  #recent: { endedAt: number; ms: number }[] = []

  constructor(log: Log) {
    this.#log = log
    this.#dueAt = performance.now() + TICK_MS
    this.#cpuMs = cpuTimeMs()
    this.#timer = setInterval(() => this.#tick(), TICK_MS)
  }

  /** For how long the loop has been watched. */
  get upMs(): number {
    return Math.round(performance.now() - this.#beganAt)
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  stalls(): Stalls {
    this.#pruneOldStalls()
    return {
      count: this.#count,
      totalMs: Math.round(this.#totalMs),
      recent: {
        stalls: this.#recent.length,
        stalledMs: this.#recent.reduce((sum, { ms }) => sum + ms, 0),
      },
      ...(this.#last === undefined ? {} : { last: this.#last }),
    }
  }

  #pruneOldStalls(): void {
    const since = performance.now() - RECENT_MS
    this.#recent = this.#recent.filter(({ endedAt }) => endedAt >= since)
  }

  #tick(): void {
    const now = performance.now()
    const cpuMs = cpuTimeMs()
    const lateMs = now - this.#dueAt
    if (lateMs >= STALL_MS_MIN) this.#recordStall(lateMs, cpuMs - this.#cpuMs)
    this.#dueAt = now + TICK_MS
    this.#cpuMs = cpuMs
  }

  #recordStall(lateMs: number, cpuMs: number): void {
    this.#pruneOldStalls()
    const cause: StallCause = cpuMs >= lateMs * BUSY_SHARE_MIN ? 'busy' : 'not-scheduled'
    const ms = Math.round(lateMs)
    this.#count++
    this.#totalMs += lateMs
    // Human-readable. Decisions use the monotonic times in `recent`.
    this.#last = { at: Date.now(), ms, cause }
    this.#recent.push({ endedAt: performance.now(), ms })
    const fields = { code: 'EVENT_LOOP_STALLED', ms, cause, cpuTimeMs: Math.round(cpuMs) }
    this.#log.warn(fields, EXPLAINED[cause])
  }
}

/** CPU time of all threads of this process. */
function cpuTimeMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}
