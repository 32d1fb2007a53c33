/**
 * Holds the state of one call of the client: its deadline, its signals, and its *turn*, the place of a write in the
 * FIFO queues of its keys. A burst keeps thousands of calls alive, so optional parts are allocated on first use.
 */
import { HearsayError } from '../errors.ts'
import type { Turn } from './key-order.ts'

/** The greatest delay of a timer. */
const TIMER_MS_MAX = 2 ** 31 - 1
/**
 * A wait for other daemons ends this long before the deadline, so that the caller gets the daemon's specific error
 * instead of TIMEOUT.
 */
const ANSWER_MARGIN = { msMax: 500, share: 1 / 4 }

export class Call {
  readonly startedAt = performance.now()
  /** When the daemon must stop waiting for other daemons on behalf of this call. */
  readonly waitsEndAt: number
  /** The moment from which the option `timeoutMs` counts. */
  waitsFrom = this.startedAt
  /** Whether the call has already waited for its turn, for a slot in the queue or for an answer. */
  hasWaited = false
  turn: Turn<Call> | undefined
  /**
   * The call invokes this when it fails, to cancel its pending request, or its wait for the callback of an `update`.
   */
  onFailure: ((reason: unknown) => void) | undefined
  readonly #deadlineMs: number
  readonly #onEnd: () => void
  #unsubscribes: (() => void)[] | undefined
  #reject: ((reason: unknown) => void) | undefined
  #timer: NodeJS.Timeout | undefined
  #aborter: AbortController | undefined
  #failure: { reason: unknown } | undefined
  #isOver = false
  #isWriting = false

  constructor(deadlineMs: number, onEnd: () => void) {
    const { msMax, share } = ANSWER_MARGIN
    this.#deadlineMs = deadlineMs
    this.waitsEndAt = this.startedAt + deadlineMs - Math.min(msMax, share * deadlineMs)
    this.#onEnd = onEnd
    if (deadlineMs !== Infinity) this.#expireAfter(deadlineMs)
  }

  failOn(signal: AbortSignal): void {
    this.#unsubscribes ??= []
    this.#unsubscribes.push(onAbort(signal, () => this.fail(signal.reason)))
  }

  /** This signal aborts when the call fails. It is created on first use, because most writes need none. */
  get signal(): AbortSignal {
    this.#aborter ??= new AbortController()
    if (this.#failure !== undefined) this.#aborter.abort(this.#failure.reason)
    return this.#aborter.signal
  }

  /** Settles as `work` does, or earlier if the call fails. With `keepsOpen`, success does not end the call. */
  race<T>(work: (call: Call) => Promise<T>, keepsOpen = false): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#reject = reject
      const succeed = (result: T): void => {
        resolve(result)
        if (!keepsOpen) this.end()
      }
      try {
        work(this).then(succeed, (error: unknown) => this.fail(error))
      } catch (error) {
        this.fail(error)
      }
    })
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.reason
  }

  /** A write in flight keeps its turn even after the call has failed: it may still be applied. */
  setWriting(isWriting: boolean): void {
    this.#isWriting = isWriting
    if (this.#isOver && !isWriting) this.turn?.release()
  }

  cancelDeadline(): void {
    clearTimeout(this.#timer)
  }

  fail(reason: unknown): void {
    if (this.#isOver) return
    this.#failure = { reason }
    this.#reject?.(reason)
    this.onFailure?.(reason)
    this.#aborter?.abort(reason)
    this.end()
  }

  end(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.cancelDeadline()
    this.#onEnd()
    this.#unsubscribes?.forEach((unsubscribe) => unsubscribe())
    if (!this.#isWriting) this.turn?.release()
  }

  #expireAfter(restMs: number): void {
    this.#timer = setTimeout(Call.#onTime, Math.min(restMs, TIMER_MS_MAX), this, restMs).unref()
  }

  static #onTime(this: void, call: Call, restMs: number): void {
    if (restMs > TIMER_MS_MAX) return call.#expireAfter(restMs - TIMER_MS_MAX)
    const message = `the call has not ended within its deadline of ${call.#deadlineMs} ms (deadlineMs). If this was a write, it may be done or not`
    call.fail(new HearsayError('TIMEOUT', message))
  }
}

const subscriptions = new WeakMap<AbortSignal, { all: Set<() => void>; notify: () => void }>()

/**
 * Returns a function that unsubscribes. All subscribers of a signal share one listener: Node warns
 * about more than ten, and searches them all for each new one.
 */
export function onAbort(signal: AbortSignal, subscriber: () => void): () => void {
  let subscription = subscriptions.get(signal)
  if (subscription === undefined) {
    const all = new Set<() => void>()
    // Subscribers are notified in reverse order. Otherwise an aborted write would pass its turn to the next one, which
    // would be sent before its own abort.
    subscription = { all, notify: () => [...all].reverse().forEach((one) => one()) }
    subscriptions.set(signal, subscription)
    signal.addEventListener('abort', subscription.notify)
  }
  const { all, notify } = subscription
  all.add(subscriber)
  return () => {
    if (!all.delete(subscriber) || all.size > 0) return
    subscriptions.delete(signal)
    signal.removeEventListener('abort', notify)
  }
}
