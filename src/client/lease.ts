/**
 * A key that exists while its holder runs and is healthy.
 *
 * Each renewal writes the value again with its TTL. So the key also returns after it has expired, was deleted, or was lost
 * with the daemon's disk. No failure ends a lease: it tries again until it is released.
 */
import { setTimeout } from 'node:timers/promises'

import type { ControlClient } from '../control/client/client.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../api/limits.ts'
import { HearsayError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'
import { onAbort } from './call.ts'
import type { Call } from './call.ts'
import { withTimeout } from './calls.ts'
import type { MapCalls } from './calls.ts'
import { createUrlHealthCheck } from './health-check.ts'
import type { HealthCheck } from './health-check.ts'
import type { ConfirmOptions } from './options.ts'
import type { Written } from './results.ts'

const DAY_MS = 86_400_000
export const LEASE_TTL_MS = { usual: 15_000, least: 100, most: 30 * DAY_MS }
/** With three renewals for each TTL, one may be lost. */
const RENEWALS_PER_TTL = 3
/** However long the TTL is, a failing service is noticed this soon. */
const CHECK_INTERVAL_MS_MAX = 10_000
/** The time between attempts while the key is not held. */
const RETRY_MS = 500
/** A stalled daemon must not keep a service from exiting. */
const RELEASE_MS = 3000
/** The limit for all leases of one client. They renew together, and must not exhaust the daemon's request slots. */
const CONCURRENT_REQUESTS_MAX = 64

/** After these errors, trying again would not help. */
const PERMANENT_ERRORS = new Set<ErrorCode>(['RESERVED_KEY', 'KEY_TOO_LARGE', 'VALUE_TOO_LARGE'])

/** With `wait`, the first write must reach so many other daemons, or the lease does not begin. */
export interface LeaseOptions extends ConfirmOptions {
  /** The key expires this long after the last renewal. 15,000 if absent. */
  ttlMs?: number
  /**
   * Runs before each renewal; while it fails, the key is deleted. An `http:` or `https:` URL must answer with a status below
   * 400, and a `tcp:` URL must accept a connection.
   */
  check?: string | URL | HealthCheck
  /** So many failed checks in a row leave a held key in place. 0 if absent. */
  toleratedFailures?: number
  /** Called when the lease becomes held, and whenever it is not held for a new reason. */
  onStatus?: (status: LeaseStatus) => void
}

/**
 * `error` is a `HearsayError` if the write failed, and any other error if the check did. `clockDoubt` says why the
 * daemon's clock, and so the expiry, may be wrong.
 */
export type LeaseStatus = { held: true; clockDoubt?: string } | { held: false; error: Error }

export interface Lease {
  /** Whether the latest renewal succeeded. */
  readonly held: boolean
  /** Stops renewing, and deletes the value. If no daemon answers, it resolves anyway, and the value expires. */
  release(): Promise<void>
}

type Put = (ttlMs: number) => Promise<Written>

/** @internal */
export class LeaseKeeper implements Lease {
  readonly #control: ControlClient
  readonly #key: Uint8Array
  readonly #value: Uint8Array
  readonly #ttlMs: number
  readonly #intervalMs: number
  readonly #check: HealthCheck | undefined
  readonly #toleratedFailures: number
  /** Counts the failed checks since one passed. It starts at Infinity, so none is tolerated before the first pass. */
  #failures = Infinity
  readonly #onStatus: LeaseOptions['onStatus']
  readonly #released = new AbortController()
  #status: LeaseStatus | undefined
  /**
   * The version token of the latest write. A delete passes it, so that it does not remove the value of a later holder.
   */
  #token: string | undefined
  #running: Promise<void> | undefined

  /** Writes nothing yet. Throws for a key, a value or an option that can never work. */
  constructor(control: ControlClient, key: Uint8Array, value: Uint8Array, options: LeaseOptions) {
    const { ttlMs = LEASE_TTL_MS.usual, check, toleratedFailures = 0, onStatus } = options
    validateLeaseArguments(key, value, ttlMs)
    if (!Number.isSafeInteger(toleratedFailures) || toleratedFailures < 0) {
      const message = `toleratedFailures: expected an integer from 0, found ${toleratedFailures}`
      throw new HearsayError('BAD_ARGUMENT', message)
    }
    this.#toleratedFailures = toleratedFailures
    this.#control = control
    this.#key = key
    this.#value = value
    this.#ttlMs = ttlMs
    const most = check === undefined ? Infinity : CHECK_INTERVAL_MS_MAX
    this.#intervalMs = Math.min(Math.floor(ttlMs / RENEWALS_PER_TTL), most)
    this.#check =
      check === undefined || typeof check === 'function'
        ? check
        : createUrlHealthCheck(check, 'check')
    this.#onStatus = onStatus
  }

  get held(): boolean {
    return this.#status?.held === true && !this.#released.signal.aborted
  }

  /**
   * Resolves after the first attempt to write the key, even if that has failed. It ends the lease and rejects only if the daemon
   * will never take the write, or if `confirmedPut` fails.
   * @param confirmedPut a put that waits for other daemons, for use in the first attempt
   */
  async start(confirmedPut?: Put): Promise<void> {
    const began = performance.now()
    const first = this.#renew(confirmedPut)
    this.#running = first.then(() => this.#renewUntilReleased(began))
    const status = await first
    if (status.held) return
    const isPermanent =
      status.error instanceof HearsayError && PERMANENT_ERRORS.has(status.error.code)
    if (!isPermanent && confirmedPut === undefined) return
    await this.release()
    throw status.error
  }

  releaseOn(signal: AbortSignal): void {
    const unsubscribe = onAbort(signal, () => void this.release())
    this.#released.signal.addEventListener('abort', unsubscribe)
  }

  async release(): Promise<void> {
    this.#released.abort()
    const done = new AbortController()
    const late = setTimeout(RELEASE_MS, undefined, { signal: done.signal }).catch(() => undefined)
    await Promise.race([this.#running, late])
    done.abort()
  }

  async #renewUntilReleased(acquiredAt: number): Promise<void> {
    const { signal } = this.#released
    for (let began = acquiredAt; ;) {
      const interval = this.held ? this.#intervalMs : Math.min(this.#intervalMs, RETRY_MS)
      const pause = Math.max(0, began + interval - performance.now())
      // The timer is unreferenced, because a lease alone must not keep the process running.
      await setTimeout(pause, undefined, { signal, ref: false }).catch(() => undefined)
      if (signal.aborted) return this.#deleteOwnValue()
      began = performance.now()
      await this.#renew()
    }
  }

  async #renew(put: Put = (ttlMs) => this.#put(ttlMs)): Promise<LeaseStatus> {
    const status = await this.#writeKeyIfHealthy(put)
    const hasChanged =
      this.#status === undefined || failureSummary(this.#status) !== failureSummary(status)
    this.#status = status
    // The listener runs in its own microtask, so that its exceptions reach the program and do not end the renewals.
    if (hasChanged && !this.#released.signal.aborted) queueMicrotask(() => this.#onStatus?.(status))
    return status
  }

  async #writeKeyIfHealthy(put: Put): Promise<LeaseStatus> {
    try {
      await this.#runHealthCheck()
      this.#failures = 0
    } catch (cause) {
      if (++this.#failures > this.#toleratedFailures) {
        await this.#deleteOwnValue()
        const error = new Error(`the health check failed: ${errorMessageOf(cause)}`, { cause })
        return { held: false, error }
      }
    }
    try {
      const { token, clockDoubt } = await put(this.#ttlMs)
      this.#token = token
      return { held: true, ...(clockDoubt === undefined ? {} : { clockDoubt }) }
    } catch (error) {
      return { held: false, error: error as Error }
    }
  }

  #put(ttlMs: number): Promise<Written> {
    return runWithConcurrencyLimit(this.#control, () => {
      this.#released.signal.throwIfAborted()
      return this.#control.put(this.#key, this.#value, { ttlMs })
    })
  }

  async #runHealthCheck(): Promise<void> {
    if (this.#check === undefined) return
    const ended = new AbortController()
    const end = (): void => ended.abort()
    const { signal } = ended
    this.#released.signal.addEventListener('abort', end)
    const late = setTimeout(this.#intervalMs, undefined, { signal }).then(() => {
      throw new Error(`no answer within ${this.#intervalMs} ms`)
    })
    try {
      const result = await Promise.race([late, (async () => this.#check?.(signal))()])
      if (result === false) throw new Error('it returned false')
    } finally {
      this.#released.signal.removeEventListener('abort', end)
      end()
    }
  }

  async #deleteOwnValue(): Promise<void> {
    const token = this.#token
    if (token === undefined) return
    try {
      await runWithConcurrencyLimit(this.#control, () => this.#control.delete(this.#key, { token }))
      this.#token = undefined
    } catch {
      // The next failed check tries again, and the TTL removes the value in any case.
    }
  }
}

/** The latest requests of each client's leases, as promises that never reject. */
const latestRequests = new WeakMap<ControlClient, Promise<unknown>[]>()

/** Each request waits for the one that came CONCURRENT_REQUESTS_MAX before it. */
function runWithConcurrencyLimit<T>(control: ControlClient, request: () => Promise<T>): Promise<T> {
  const latest = latestRequests.get(control) ?? []
  latestRequests.set(control, latest)
  const before = latest.length < CONCURRENT_REQUESTS_MAX ? undefined : latest.shift()
  const answer = Promise.resolve(before).then(request)
  latest.push(answer.catch(() => undefined))
  return answer
}

function validateLeaseArguments(key: Uint8Array, value: Uint8Array, ttlMs: number): void {
  const { least, most } = LEASE_TTL_MS
  if (!Number.isInteger(ttlMs) || ttlMs < least || ttlMs > most) {
    const message = `ttlMs: expected whole milliseconds from ${least} to ${most}, found ${ttlMs}`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  if (key.length === 0) {
    throw new HearsayError('EMPTY_KEY', 'the key is empty: give at least one byte')
  }
  if (key.length > KEY_BYTES_MAX) {
    const message = `the key has ${key.length} bytes; at most ${KEY_BYTES_MAX} are allowed`
    throw new HearsayError('KEY_TOO_LARGE', message)
  }
  if (value.length > VALUE_BYTES_MAX) {
    const message = `the value has ${value.length} bytes; at most ${VALUE_BYTES_MAX} are allowed`
    throw new HearsayError('VALUE_TOO_LARGE', message)
  }
}

function failureSummary(status: LeaseStatus): string {
  if (status.held) return ''
  return status.error instanceof HearsayError ? status.error.code : status.error.message
}

/** A failed connection to a name with several addresses has a code, but no message. */
function errorMessageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  return error.message || ((error as NodeJS.ErrnoException).code ?? error.name)
}

/** @internal `lease` of the client. Its deadline and signal cover the first attempt; the end of the client releases the lease. */
export async function acquireLease(
  calls: MapCalls,
  call: Call,
  key: Uint8Array,
  value: Uint8Array,
  options: LeaseOptions,
): Promise<Lease> {
  call.throwIfFailed()
  const lease = new LeaseKeeper(calls.controlOfWrite(options), key, value, options)
  lease.releaseOn(call.signal)
  if (calls.settings.signal !== undefined) lease.releaseOn(calls.settings.signal)
  const confirmedPut: Put = (ttlMs) =>
    calls.attempt(call, options, value.length, (control, timeoutMs) =>
      control.put(key, value, { ...withTimeout(options, timeoutMs), ttlMs }),
    )
  await lease.start(options.wait ? confirmedPut : undefined)
  return lease
}
