/**
 * Takes each request of a call from its turn, through the queue, to its answer, and repeats it if that is safe.
 *
 * 1. A write is sent only when it has the first turn of its keys, or behind those turns in one request.
 *    It keeps its turn while it is retried, and is not repeated once a later write may be applied.
 * 2. A request in a prompt lane never waits for other daemons: its timeouts are 0.
 * 3. A `timeoutMs` of the caller counts from when the request is sent. A request whose time for such waits
 *    ends in the queue, as before its deadline, moves to a prompt lane.
 */
import assert from 'node:assert/strict'
import { WAIT_MS_MAX, WAIT_TIMEOUT_MS } from '../api/limits.ts'
import type { ControlClient } from '../control/client/client.ts'
import { isGatewayError } from '../control/client/proxy-error.ts'
import { hasCode, isTtlUnknown, mayRepeat, nextRetryDelayMs } from '../control/client/retries.ts'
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
  /** The runs of other daemons that the session may have to wait for. Empty if there is none. */
  waitTarget: () => string
  timeoutMs: number | undefined
  /** After `timeoutMs` the daemon serves the request anyway. */
  allowsBehind: boolean
}

type Wait = Partial<Omit<SessionWait, 'waitTarget'>>

export interface Request<T> {
  control: ControlClient
  session: SessionWait | undefined
  /** `once`: a write that is retried by its own rules. */
  kind: Repeatable | 'once'
  options: ReadOptions & ConfirmOptions
  /** Sends it alone. `timeoutMs` replaces that of the options. */
  ask(control: ControlClient, timeoutMs: number | undefined): Promise<T>
  bytes?: number
  /** Present if it may share a request with other writes. Its result is then a `Written`. */
  shared?: SentOperation | undefined
}

interface Job extends Load {
  call: Call
  request: Request<unknown>
  /** `applied`: a write that only waits for peers any more. */
  state: 'blocked' | 'queued' | 'sent' | 'applied' | 'paused' | 'done'
  /** What the current attempt may wait for. Undefined in a prompt lane. */
  waitTarget: string | undefined
  /** The daemon has turned out not to be the one of the session. */
  hasMoved: boolean
  isOutOfTime: boolean
  isAlone: boolean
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
  /** The causes whose latest wait was in vain, with its end. */
  readonly #timedOutAt = new Map<string, number>()
  /** The first failure of the current outage of the daemon, and the latest of any. */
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
        isAlone: false,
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

  /** Takes a job out of wherever it waits. */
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
    const mayShare =
      shared && job.waitTarget === undefined && options.wait === undefined && !job.isAlone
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

  // The time to wait for other daemons.

  /**
   * How long the daemon may wait for others. The time in the queue counts only before an answer that
   * may be behind, and for the default behind waits that were in vain. An outage of the daemon never counts.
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

  /** How long the job stays in its lane before its time is checked again. 0 if it has none left. */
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

  // One attempt.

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
    // `#abandon` must still find the followers of writes that have timed out.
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
      // The connection of a write stays, because its answer ends the turn.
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
    // The next write that may be applied. Those of one key are consecutive in a request.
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

  /** Undefined if the error is final. Otherwise it prepares the next attempt. */
  #retryDelayMs(job: Job, error: unknown, isOvertaken: boolean): number | undefined {
    const { call, request, state, waitTarget } = job
    if (state !== 'sent') return undefined
    if (hasCode(error, 'NOT_HERE_YET') && request.session && !waitTarget && !job.isOutOfTime) {
      job.hasMoved = true
      return 0
    }
    if (job.sharesWith !== undefined && isTtlUnknown(error)) {
      job.isAlone = true
      return 0
    }
    if (request.kind === 'once' || isOvertaken || !mayRepeat(request.kind, error)) return undefined
    const now = performance.now()
    // A write that has waited for its turn during the outage has used that time.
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

/** Adds the outcomes as far as the response goes. They are passed on at its end, which has the token of a session. */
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

/** Requests with the same cause wait for the same daemons. Undefined if it waits for none. */
function waitTargetOf({ request: { session, options }, hasMoved }: Job): string | undefined {
  const runs = session?.waitTarget() || (hasMoved ? 'moved' : '')
  if (runs === '' && !waitsItself(options)) return undefined
  const { wait, after, staleMs } = options
  // These characters of a version token are of its first writer (`daemon/data/token.ts`).
  return [runs, wait, `${after}`.slice(7, 28), staleMs === undefined ? '' : 'fresh'].join(' ')
}
