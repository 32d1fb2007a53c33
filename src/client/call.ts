/**
 * One call of the client: its deadline, its signals, and its turn among the writes of its keys. A burst
 * keeps thousands alive, so it allocates what only some need on use.
 */
import { HearsayError } from '../errors.ts'
import type { Turn } from './key-order.ts'

/** The greatest delay of a timer. */
const TIMER_MS_MAX = 2 ** 31 - 1
/** A wait for other daemons ends so long before the deadline, so that the error of the daemon can name the cause. */
const ANSWER_MARGIN = { msMax: 500, share: 1 / 4 }

export class Call {
  readonly startedAt = performance.now()
  /** When the daemon must stop waiting for others. */
  readonly waitsEndAt: number
  /** From when `timeoutMs` counts. */
  waitsFrom = this.startedAt
  /** False until it has waited for a turn, a slot or an answer. */
  hasWaited = false
  turn: Turn<Call> | undefined
  /** Withdraws the request of the current step. */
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

  /** Aborts when the call fails. It is made on use, since a write needs none. */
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
    // The latest first: an earlier write that ends passes its turn on, and the next would be sent.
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
