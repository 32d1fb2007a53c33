/**
 * Tracks whether packets reach an address: the state of its *path*. A *probe* is a TCP connect that is reset at once:
 * it costs one SYN while nothing answers, and no handshake when something does.
 *
 * A path is probed until it answers. All probes share one rate limit, in which *urgent* paths, such as those of links
 * that just failed, come first. Only a change from `down` to `up` triggers a dial: an address that answers from the
 * start says nothing about the peer behind it, which may hang or refuse. An address that has answered without leading
 * to a link is probed with backoff (`answer-backoff.ts`).
 */
import type { AnswerBackoff } from './answer-backoff.ts'

/** Probes send at most three SYNs a second: 222 B/s with IPv4, and 282 with IPv6. */
const MS_PER_SYN = 1_000 / 3
/** The kernel repeats a SYN after this time at the earliest. */
export const SYN_RETRY_MS = 1_000
/** A probe times out before the kernel's first retransmission, so that it costs one SYN. */
const PROBE_TIMEOUT_MS = 900
/**
 * While the round trip of a path is unknown, one in this many probes has the long timeout, so that a distant peer can
 * answer.
 */
const LONG_PROBE_EVERY = 8
const LONG_PROBE_TIMEOUT_MS = 5_000
/**
 * A peer that shuts down closes its port within this time after its links. An earlier probe would be answered, and the
 * path would wrongly count as up.
 */
const SHUTDOWN_MS = 1_000
/** One probe in so many goes to a path that is not urgent, if one is due. */
const NOT_URGENT_EVERY = 4

export type PathState = 'unknown' | 'down' | 'up'
export type ProbeResult = 'answered' | 'refused' | 'silent'

export interface Probe {
  readonly address: string
  readonly beganAt: number
  readonly timeoutMs: number
}

export interface PathInterest {
  address: string
  /** Infinite if the path is not to be probed now. */
  intervalMs: number
  isUrgent: boolean
  roundTripMs: number | undefined
}

interface Path extends PathInterest {
  state: PathState
  /** When a probe was last answered. The timeout of a probe that began earlier does not mark the path as down. */
  answeredAt: number
  probedAt: number
  probes: number
}

export class Paths {
  readonly #paths = new Map<string, Path>()
  #nextProbeAt = -Infinity
  #probes = 0
  readonly #backoff: Pick<AnswerBackoff, 'probeDueAt'>

  constructor(backoff: Pick<AnswerBackoff, 'probeDueAt'>) {
    this.#backoff = backoff
  }

  stateOf(address: string): PathState {
    return this.#paths.get(address)?.state ?? 'unknown'
  }

  /**
   * Paths without a known round trip do not count: they never carried a link, so their silence is no sign of an outage.
   */
  get isAnyUrgentPathDown(): boolean {
    return [...this.#paths.values()].some(
      ({ isUrgent, roundTripMs, state }) =>
        isUrgent && roundTripMs !== undefined && state === 'down',
    )
  }

  /**
   * Replaces the set of watched paths. A new path is first probed after its interval, and not within `SHUTDOWN_MS`. If
   * an address is listed twice, the first entry counts.
   */
  watch(interests: readonly PathInterest[], now: number): void {
    const watched = new Set<string>()
    for (const interest of interests) {
      if (watched.has(interest.address)) continue
      watched.add(interest.address)
      const path = this.#paths.get(interest.address)
      if (path !== undefined) Object.assign(path, interest)
      else {
        // Each path starts with a different count. Otherwise the long probes of all paths would fall into the same
        // round.
        const probes = this.#paths.size
        const probedAt = now + Math.max(0, SHUTDOWN_MS - interest.intervalMs)
        const fresh = { answeredAt: -Infinity, probedAt, probes }
        this.#paths.set(interest.address, { ...interest, ...fresh, state: 'unknown' })
      }
    }
    for (const address of this.#paths.keys()) if (!watched.has(address)) this.#paths.delete(address)
  }

  /** Probes a path without waiting for its interval. */
  probeSoon(address: string, state: PathState): void {
    const path = this.#paths.get(address)
    if (path !== undefined) Object.assign(path, { state, probedAt: -Infinity })
  }

  /** The machine is on another network, so every path counts as down, and is probed at once. */
  restart(): void {
    for (const address of this.#paths.keys()) this.probeSoon(address, 'down')
    this.#nextProbeAt = -Infinity
  }

  /**
   * A dial got no answer at this address. A path that was up is probed again, and one that has never answered counts as
   * down.
   */
  onDialUnanswered(address: string): void {
    const path = this.#paths.get(address)
    if (path?.state === 'up') path.state = 'unknown'
    else if (path?.answeredAt === -Infinity) path.state = 'down'
  }

  onAnswer(address: string, now: number): void {
    const path = this.#paths.get(address)
    if (path === undefined) return
    // The other paths have probably returned too, so the next probe need not wait for the rate limit.
    this.#nextProbeAt = -Infinity
    Object.assign(path, { state: 'up', answeredAt: now })
  }

  onSilence({ address, beganAt }: Probe): void {
    const path = this.#paths.get(address)
    if (path !== undefined && beganAt > path.answeredAt) path.state = 'down'
  }

  /** The port is closed, as a probe or a dial has found. */
  onRefusal(address: string): void {
    const path = this.#paths.get(address)
    if (path !== undefined) path.state = 'down'
  }

  /** Begins the next probe, if one is due and the rate limit allows it. */
  takeProbe(now: number): Probe | undefined {
    if (now < this.#nextProbeAt) return undefined
    const wantsUrgent = (this.#probes + 1) % NOT_URGENT_EVERY !== 0
    const rank = ({ isUrgent }: Path): number => Number(isUrgent !== wantsUrgent)
    let next: Path | undefined
    for (const path of this.#paths.values()) {
      if (this.#dueAtOf(path) > now) continue
      if (next === undefined || (rank(path) - rank(next) || path.probedAt - next.probedAt) < 0)
        next = path
    }
    if (next === undefined) return undefined
    this.#probes++
    next.probes++
    next.probedAt = now
    // A long probe delays the following ones, so there is none while an urgent path is down.
    const timeoutMs = timeoutOf(next, !this.isAnyUrgentPathDown)
    this.#nextProbeAt = now + MS_PER_SYN * synsWithin(timeoutMs)
    return { address: next.address, beganAt: now, timeoutMs }
  }

  nextProbeAt(): number {
    let dueAt = Infinity
    for (const path of this.#paths.values()) dueAt = Math.min(dueAt, this.#dueAtOf(path))
    return Math.max(dueAt, this.#nextProbeAt)
  }

  #dueAtOf({ address, state, probedAt, intervalMs }: Path): number {
    if (state === 'up' || intervalMs === Infinity) return Infinity
    return Math.max(probedAt + intervalMs, this.#backoff.probeDueAt(address))
  }
}

/** How many SYNs an unanswered connect sends at most. */
export function synsWithin(ms: number): number {
  return Math.max(1, Math.ceil(ms / SYN_RETRY_MS))
}

function timeoutOf({ roundTripMs, probes }: Path, mayWait: boolean): number {
  if (roundTripMs !== undefined) return Math.max(PROBE_TIMEOUT_MS, 2 * roundTripMs)
  const isLong = mayWait && probes % LONG_PROBE_EVERY === 0
  return isLong ? LONG_PROBE_TIMEOUT_MS : PROBE_TIMEOUT_MS
}
