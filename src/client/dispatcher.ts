/**
 * Queues and sends the requests of calls, and retries them if that is safe.
 *
 * A *turn* is a write's place in the FIFO queues of its keys. A *wait target* identifies the other daemons for which a
 * request may have to wait. Each wait target has its own queue, called a *lane*; the other requests use the *no-wait
 * lanes*.
 *
 * 1. A write is sent only when it is first in the queues of its keys, or in one request with the writes before it. It
 *    keeps its turn while it is retried, and is not retried once a later write may have been applied.
 * 2. A request in a no-wait lane never waits for other daemons: its timeouts are 0.
 * 3. The caller's `timeoutMs` counts from when the request is sent. If the time to wait for other daemons runs out in
 *    the queue, as it does shortly before the deadline, the request moves to a no-wait lane.
 */
import assert from 'node:assert/strict'
import { WAIT_MS_MAX, WAIT_TIMEOUT_MS } from '../api/limits.ts'
import type { ControlClient } from '../control/client/client.ts'
import { isGatewayError } from '../control/client/proxy-error.ts'
import { hasCode, mayRepeat, nextRetryDelayMs } from '../control/client/retries.ts'
import type { Repeatable } from '../control/client/retries.ts'
import type { SentOperation } from '../control/format/mutation-json.ts'
import { HearsayError } from '../errors.ts'
import type { Call } from './call.ts'
import type { ConfirmOptions, ReadOptions } from './options.ts'
import { RequestQueue } from './request-queue.ts'
import type { Load, Ticket } from './request-queue.ts'

/** Bounds the cache of wait targets that recently timed out. */
const TIMED_OUT_TARGETS_MAX = 1_024

export interface SessionWait {
  /**
   * The ids of the daemon processes whose state the session has seen, except the one that last answered this client,
   * joined by commas. The session may have to wait for their writes.
   */
  waitTarget: () => string
  timeoutMs: number | undefined
  /** After `timeoutMs` the daemon serves the request anyway. */
  allowsBehind: boolean
}

type Wait = Partial<Omit<SessionWait, 'waitTarget'>>

export interface Request<T> {
  control: ControlClient
  session: SessionWait | undefined
  /** Decides which errors allow a retry. `once` is a write that only its caller retries. */
  kind: Repeatable | 'once'
  options: ReadOptions & ConfirmOptions
  /** Sends the request without sharing it with other writes. `timeoutMs` replaces that of the options. */
  ask(control: ControlClient, timeoutMs: number | undefined): Promise<T>
  bytes?: number
  /** The operation of a write that may share an HTTP request with other writes. The result is then a `Written`. */
  shared?: SentOperation | undefined
}

interface Job extends Load {
  call: Call
  request: Request<unknown>
  /** In the state `applied`, the daemon has committed the write, and the request only waits for peers to confirm it. */
  state: 'blocked' | 'queued' | 'sent' | 'applied' | 'paused' | 'done'
  /** Identifies the daemons that the current attempt may wait for. It is undefined in a no-wait lane. */
  waitTarget: string | undefined
  /**
   * Whether the daemon has answered NOT_HERE_YET in a no-wait lane: it lacks writes that the session has seen on a
   * different daemon. The retry then gets a wait target, so that the daemon has time to catch up.
   */
  hasMoved: boolean
  isOutOfTime: boolean
  ticket: Ticket<Job> | undefined
  timer: NodeJS.Timeout | undefined
  retry: { untilAt: number; delayMs: number } | undefined
  resolve(result: unknown): void
  reject(error: unknown): void
}

type Outcome = { result: unknown } | { error: unknown }

export class Dispatcher {
  readonly #retryTimeoutMs: number
  readonly #queue = new RequestQueue<Job>({
    send: (jobs) => this.#send(jobs),
    followers: (job) => (job.call.turn?.hasFollowers === true ? this.#followers(job) : []),
    abandon: (unsent, timedOut, timeout) => this.#abandon(unsent, timedOut, timeout),
  })
  /** The jobs that wait for their turn. */
  readonly #blocked = new Map<Call, Job>()
  /** For each wait target whose latest wait has timed out, the time at which it did. */
  readonly #timedOutAt = new Map<string, number>()
  /**
   * When the current outage of the daemon began. `#lastOutageAt` is when a request last failed because of any outage.
   */
  #outageSince: number | undefined
  #lastOutageAt = -Infinity

  constructor(retryTimeoutMs: number) {
    this.#retryTimeoutMs = retryTimeoutMs
  }

  /** A call has one request at a time. */
  send<T>(call: Call, request: Request<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      call.throwIfFailed()
      assert(call.onFailure === undefined, 'the requests of one call overlap')
      const job: Job = {
        call,
        request,
        state: 'paused',
        bytes: request.bytes ?? 0,
        sharesWith: undefined,
        waitTarget: undefined,
        hasMoved: false,
        isOutOfTime: false,
        ticket: undefined,
        timer: undefined,
        retry: undefined,
        resolve,
        reject,
      }
      call.onFailure = (error) => this.#settle(job, { error })
      this.#submit(job)
      call.hasWaited = true
    })
  }

  #submit(job: Job): void {
    const { call, request } = job
    this.#leave(job, 'queued')
    if (call.turn?.isFirst === false) {
      job.state = 'blocked'
      this.#blocked.set(call, job)
      call.turn.onFirst = () => job.state === 'blocked' && this.#submit(job)
      return
    }
    this.#chooseLane(job)
    job.ticket = { job }
    this.#queue.add(job.ticket, request.kind === 'read' ? 'reads' : 'writes', job.waitTarget)
    if (job.state !== 'queued' || job.waitTarget === undefined) return
    job.timer = setTimeout(() => this.#onLongQueued(job), this.#longestQueuedMs(job)).unref()
  }

  /** Removes a job from its lane or from the blocked jobs, cancels its timer, and sets its new state. */
  #leave(job: Job, state: Job['state']): void {
    if (job.state === 'blocked') this.#blocked.delete(job.call)
    if (job.ticket !== undefined) job.ticket.job = undefined
    clearTimeout(job.timer)
    job.ticket = job.timer = undefined
    job.state = state
  }

  #chooseLane(job: Job): void {
    const { control, session, options, shared } = job.request
    job.waitTarget = job.isOutOfTime ? undefined : waitTargetOf(job)
    const mayShare = shared && job.waitTarget === undefined && options.wait === undefined
    const isBehind = job.isOutOfTime && session?.allowsBehind === true
    job.sharesWith = mayShare && !isBehind ? control : undefined
  }

  *#followers({ call }: Job): Generator<Job> {
    for (const { owner } of call.turn?.followers() ?? []) {
      const job = this.#blocked.get(owner)
      if (job === undefined) return
      this.#chooseLane(job)
      yield job
    }
  }

  // The next methods compute how long a request may still wait for other daemons.

  /**
   * Returns how long the daemon may still wait for other daemons. Time in the queue is deducted in two cases: if the
   * request is to be served anyway after the wait (`allowsBehind`), and if it has the default timeout and another wait
   * for the same target has timed out meanwhile. Time before the end of an outage of the daemon is never deducted.
   */
  #restMs({ call, waitTarget }: Job, { timeoutMs, allowsBehind }: Wait): number {
    if (waitTarget === undefined) return 0
    const now = performance.now()
    const from = Math.max(call.waitsFrom, this.#lastOutageAt)
    const hasTimedOut =
      timeoutMs === undefined && (this.#timedOutAt.get(waitTarget) ?? -Infinity) >= from
    const usedMs = call.hasWaited && (allowsBehind === true || hasTimedOut) ? now - from : 0
    const restMs = Math.min((timeoutMs ?? WAIT_TIMEOUT_MS) - usedMs, call.waitsEndAt - now)
    return Math.max(0, Math.floor(restMs))
  }

  /**
   * Returns how long the job may stay in its lane before its time is checked again, or 0 if it has no time left to
   * wait.
   */
  #longestQueuedMs(job: Job): number {
    const { session, options } = job.request
    const queuedMs = (wait: Wait): number =>
      this.#restMs(job, wait.timeoutMs && !wait.allowsBehind ? { timeoutMs: WAIT_MS_MAX } : wait)
    return Math.max(session ? queuedMs(session) : 0, waitsItself(options) ? queuedMs(options) : 0)
  }

  #onLongQueued(job: Job): void {
    const restMs = this.#longestQueuedMs(job)
    if (restMs > 0) {
      job.timer = setTimeout(() => this.#onLongQueued(job), restMs).unref()
      return
    }
    job.isOutOfTime = true
    this.#submit(job)
  }

  // The next methods send one attempt, and handle its outcome.

  async #send(jobs: Job[]): Promise<Error | undefined> {
    for (const job of jobs) {
      this.#leave(job, 'sent')
      job.call.setWriting(job.request.kind !== 'read')
    }
    const outcomes: Outcome[] = []
    let timeout: Error | undefined
    try {
      if (jobs.length === 1) outcomes.push({ result: await this.#askAlone(jobs[0]!) })
      else await askTogether(jobs, outcomes)
    } catch (error) {
      while (outcomes.length < jobs.length) outcomes.push({ error })
      if (hasCode(error, 'TIMEOUT')) timeout = error as Error
    }
    this.#conclude(jobs, outcomes)
    // After a timeout the writes keep their turns until the next iteration of the event loop. The queue may call
    // `#abandon` before that, which needs the turns to find and fail the writes behind them.
    if (timeout === undefined) for (const { call } of jobs) call.setWriting(false)
    else setImmediate(() => jobs.forEach(({ call }) => call.setWriting(false)))
    return timeout
  }

  #askAlone(job: Job): Promise<unknown> {
    const { call, request, waitTarget } = job
    const { control, session, options, kind } = request
    const timeoutMs = waitsItself(options) ? this.#restMs(job, options) : undefined
    if (kind !== 'read' && session === undefined && options.wait === undefined)
      return request.ask(control, timeoutMs)
    const attempt = control.forAttempt({
      // An aborted write keeps its connection, because the next write of its key must wait for the answer.
      signal: kind === 'read' ? call.signal : undefined,
      sessionTimeoutMs: session && this.#restMs(job, session),
      allowsBehind: session?.allowsBehind === true && (waitTarget !== undefined || job.isOutOfTime),
      onApplied:
        options.wait === undefined || call.turn === undefined
          ? undefined
          : () => {
              if (job.state === 'sent') job.state = 'applied'
              call.turn?.release()
              return call.signal
            },
    })
    return request.ask(attempt, timeoutMs)
  }

  #conclude(jobs: Job[], outcomes: Outcome[]): void {
    const delays = new Map<Job, number>()
    // A failed write is not retried if a later write of its key may have been applied (rule 1). `overtaker` is the
    // nearest such later write. Comparing with it suffices, because a request has the writes of one key in a row.
    let overtaker: Job | undefined
    for (let at = jobs.length - 1; at >= 0; at--) {
      const job = jobs[at]!
      const outcome = outcomes[at]!
      this.#observe(job, outcome)
      if ('error' in outcome) {
        const isOvertaken = overtaker !== undefined && hasSameKey(job, overtaker)
        const delayMs = this.#retryDelayMs(job, outcome.error, isOvertaken)
        if (delayMs !== undefined) delays.set(job, delayMs)
        else if (isGatewayError(outcome.error)) overtaker = job
      } else overtaker = job
    }
    for (const [at, job] of jobs.entries()) {
      const delayMs = delays.get(job)
      if (delayMs === undefined) this.#settle(job, outcomes[at]!)
      else {
        job.state = 'paused'
        if (delayMs === 0) queueMicrotask(() => job.state === 'paused' && this.#submit(job))
        else job.timer = setTimeout(() => this.#submit(job), delayMs)
      }
    }
  }

  #observe({ waitTarget }: Job, outcome: Outcome): void {
    const error = 'error' in outcome ? outcome.error : undefined
    if (isOutage(error)) {
      this.#lastOutageAt = performance.now()
      this.#outageSince ??= this.#lastOutageAt
      return
    }
    this.#outageSince = undefined
    if (waitTarget === undefined) return
    if ('result' in outcome) this.#timedOutAt.delete(waitTarget)
    if (!hasCode(error, 'NOT_HERE_YET', 'TOO_STALE', 'TOO_FEW_PEERS')) return
    if (this.#timedOutAt.size >= TIMED_OUT_TARGETS_MAX) this.#timedOutAt.clear()
    this.#timedOutAt.set(waitTarget, performance.now())
  }

  /** Prepares the next attempt and returns its delay, or returns undefined if the error is final. */
  #retryDelayMs(job: Job, error: unknown, isOvertaken: boolean): number | undefined {
    const { call, request, state, waitTarget } = job
    if (state !== 'sent') return undefined
    if (hasCode(error, 'NOT_HERE_YET') && request.session && !waitTarget && !job.isOutOfTime) {
      job.hasMoved = true
      return 0
    }
    if (request.kind === 'once' || isOvertaken || !mayRepeat(request.kind, error)) return undefined
    const now = performance.now()
    // The retry timeout counts from the start of the outage, also for a write that was waiting for its turn then.
    const since = Math.max(call.startedAt, this.#outageSince ?? now)
    job.retry ??= { untilAt: since + this.#retryTimeoutMs, delayMs: 0 }
    if (now >= job.retry.untilAt) return undefined
    if (isOutage(error)) job.isOutOfTime = false
    return (job.retry.delayMs = nextRetryDelayMs(error, job.retry.delayMs))
  }

  #settle(job: Job, outcome: Outcome): void {
    if (job.state === 'done') return
    this.#leave(job, 'done')
    job.call.onFailure = undefined
    if ('result' in outcome) job.resolve(outcome.result)
    else job.reject(outcome.error)
  }

  #abandon(unsent: Job[], timedOut: Job[], cause: Error): void {
    const message = 'the call was not sent, because the daemon does not answer earlier ones'
    const error = new HearsayError('TIMEOUT', message, { cause })
    const followers = [...timedOut, ...unsent].flatMap(({ call: { turn } }) =>
      turn?.isFirst === true ? [...turn.followers()] : [],
    )
    for (const { owner } of followers)
      if (!timedOut.some(({ call }) => call === owner)) owner.fail(error)
    for (const job of unsent) this.#settle(job, { error })
  }
}

/**
 * Sends several writes in one request, and appends an outcome for each answer that arrives. The calls are settled only
 * after the response has ended, because the session token comes last.
 */
async function askTogether(jobs: readonly Job[], outcomes: Outcome[]): Promise<void> {
  const { control, session } = jobs[0]!.request
  const attempt = session === undefined ? control : control.forAttempt({ sessionTimeoutMs: 0 })
  for await (const answer of attempt.writeEach(jobs.map(({ request }) => request.shared!)))
    outcomes.push('written' in answer ? { result: answer.written } : { error: answer.error })
}

function hasSameKey({ request: one }: Job, { request: other }: Job): boolean {
  return Buffer.compare(one.shared!.key, other.shared!.key) === 0
}

function isOutage(error: unknown): boolean {
  return hasCode(error, 'NO_DAEMON', 'STOPPING', 'DAEMON_FAILED')
}

function waitsItself({ wait, after, staleMs }: ReadOptions & ConfirmOptions): boolean {
  return (wait ?? after ?? staleMs) !== undefined
}

/**
 * Returns a key that is equal for requests that wait for the same daemons, or undefined if the request waits for none.
 */
function waitTargetOf({ request: { session, options }, hasMoved }: Job): string | undefined {
  const runs = session?.waitTarget() || (hasMoved ? 'moved' : '')
  if (runs === '' && !waitsItself(options)) return undefined
  const { wait, after, staleMs } = options
  // Characters 7 to 27 of a version token identify its first writer (`daemon/data/token.ts`).
  return [runs, wait, `${after}`.slice(7, 28), staleMs === undefined ? '' : 'fresh'].join(' ')
}
