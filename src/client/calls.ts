/**
 * The life of a call: `Calls` admits it and sets its deadline, `MapCalls` queues a write behind earlier ones of its
 * keys, and the dispatcher sends its requests. All maps and sessions of one `connect` share one `Calls`. A *session*
 * gives causal consistency across daemons: a daemon first *catches up* with all that the session has seen.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Written } from '../api/daemon.ts'
import { BEHIND_WAIT_MS } from '../api/limits.ts'
import type { ControlClient } from '../control/client/client.ts'
import { hasCode, isIdempotent } from '../control/client/retries.ts'
import { SessionTracker } from '../control/client/session.ts'
import type { SentOperation } from '../control/format/mutation-json.ts'
import { HearsayError } from '../errors.ts'
import { checkSessionRanges } from './arguments.ts'
import { Call } from './call.ts'
import { Dispatcher } from './dispatcher.ts'
import type { Request, SessionWait } from './dispatcher.ts'
import { KeyOrder } from './key-order.ts'
import type { CallOptions, ConfirmOptions, ReadOptions, SessionOptions } from './options.ts'
import { decodeUtf8 } from './text.ts'

/** Limits the unfinished calls, because each keeps its arguments in memory. */
const CALLS_MAX = 100_000
/**
 * The default deadline is this time plus `retryTimeoutMs`. It suffices for `CALLS_MAX` calls, even if each needs its
 * own commit.
 */
const DEADLINE_MS = 10 * 60_000

export interface Settings {
  /** The name of the map that `connect` has opened. */
  map?: string
  retryTimeoutMs: number
  deadlineMs?: number | undefined
  /** Aborting this signal ends the client and all its calls. */
  signal?: AbortSignal | undefined
}

export class Calls {
  readonly settings: Settings
  readonly dispatcher: Dispatcher
  /** The id of the daemon process that last served a session of this client. A restart changes it. */
  run: string | undefined
  readonly #order = new KeyOrder<Call>()
  /**
   * Writes that the `merge` callback of an update makes have separate key queues. Otherwise they would wait for the
   * update, which waits for them.
   */
  readonly #merge = new AsyncLocalStorage<{ order: KeyOrder<Call> | undefined }>()
  #merges = 0
  #unfinished = 0
  readonly #onEnd = (): void => void this.#unfinished--

  constructor(settings: Settings) {
    this.settings = settings
    this.dispatcher = new Dispatcher(settings.retryTimeoutMs)
  }

  get order(): KeyOrder<Call> {
    return this.#merge.getStore()?.order ?? this.#order
  }

  /** Throws OVERLOADED, TIMEOUT, or the reason of a signal. */
  begin(deadlineMs: number, signal: AbortSignal | undefined): Call {
    const { signal: ofClient } = this.settings
    if (signal?.aborted === true) throw signal.reason
    if (ofClient?.aborted === true) throw ofClient.reason
    if (deadlineMs <= 0)
      throw new HearsayError(
        'TIMEOUT',
        `the call was not sent, because its deadlineMs is ${deadlineMs}`,
      )
    if (this.#unfinished >= CALLS_MAX) {
      const message = `${CALLS_MAX} calls of this client are unfinished, so this one was not sent: await some before you make more`
      throw new HearsayError('OVERLOADED', message)
    }
    this.#unfinished++
    const call = new Call(deadlineMs, this.#onEnd)
    if (signal !== undefined) call.failOn(signal)
    if (ofClient !== undefined) call.failOn(ofClient)
    return call
  }

  /** Runs the `merge` of an update. The time that it takes is not deducted from the call's `timeoutMs`. */
  async merge<T>(call: Call, merge: () => Promise<T>): Promise<T> {
    const began = performance.now()
    const scope: { order: KeyOrder<Call> | undefined } = { order: new KeyOrder() }
    this.#merges++
    try {
      // The callback may never return, so a deadline or an abort of the call must end this wait too.
      return await new Promise<T>((resolve, reject) => {
        call.throwIfFailed()
        call.onFailure = reject
        this.#merge.run(scope, merge).then(resolve, reject)
      })
    } finally {
      call.onFailure = scope.order = undefined
      call.waitsFrom += performance.now() - began
      // An enabled AsyncLocalStorage slows down every promise of the process.
      if (--this.#merges === 0) this.#merge.disable()
    }
  }
}

interface SessionState extends SessionOptions {
  tracker: SessionTracker
  waitTarget: () => string
  /** When the daemon last refused a write of this session because it could not catch up in time. */
  refusedAt?: number
  /** The writes that wait until the daemon has caught up with the session. */
  catchingUp: KeyOrder<Call>
}

export type Ask<T> = Request<T>['ask']

/** A write, or several that are one, with the request that sends it alone. */
type Prepared = [SentOperation | SentOperation[], Ask<Written>]

/** The calls of one map, or of one session in it. */
export class MapCalls {
  readonly control: ControlClient
  readonly #calls: Calls
  /** This prefix separates the key queues of different maps. It is empty for the map of `connect`. */
  readonly #keyPrefix: string
  readonly #session: SessionState | undefined

  constructor(calls: Calls, control: ControlClient, keyPrefix = '', session?: SessionState) {
    this.control = control
    this.#calls = calls
    this.#keyPrefix = keyPrefix
    this.#session = session
  }

  get settings(): Settings {
    return this.#calls.settings
  }

  ofMap(name: string): MapCalls {
    return new MapCalls(
      this.#calls,
      this.control.map(name),
      name === this.settings.map ? '' : `\0${name}\0`,
    )
  }

  /** Throws BAD_TOKEN. */
  ofSession(token: string | undefined, options: SessionOptions): [MapCalls, SessionTracker] {
    const calls = this.#calls
    const { timeoutMs } = options
    const tracker = new SessionTracker(token, { timeoutMs, onRun: (run) => (calls.run = run) })
    const waitTarget = (): string => tracker.runsOtherThan(calls.run).sort().join()
    const session = { ...options, tracker, waitTarget, catchingUp: new KeyOrder<Call>() }
    return [new MapCalls(calls, this.control.inSession(tracker), this.#keyPrefix, session), tracker]
  }

  /** Returns the client for a watch, which has no deadline and bypasses the request queue. */
  controlOfWatch(): ControlClient {
    this.#checkSession()
    if (this.#session?.allowBehind !== true) return this.control
    return this.control.forAttempt({ allowsBehind: true })
  }

  /** Runs `work` as one call. `defaultMs` is its deadline if neither it, its session nor its client has one. */
  run<T>(options: CallOptions, work: (call: Call) => Promise<T>, defaultMs?: number): Promise<T> {
    try {
      return this.#begin(options, defaultMs).race(work)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  read<T>(options: ReadOptions, ask: Ask<T>): Promise<T> {
    return this.run(options, (call) => this.#read(call, options, ask))
  }

  /** Runs a read whose result is a stream. The deadline covers the iteration only if the call's own options set it. */
  async *stream<T>(options: ReadOptions, open: Ask<AsyncIterable<T>>): AsyncGenerator<T, void> {
    const call = this.#begin(options)
    try {
      const items = await call.race(() => this.#read(call, options, open), true)
      if (options.deadlineMs === undefined) call.cancelDeadline()
      // The caller may abandon the stream without closing it, and the call would then count as unfinished for ever.
      if ((options.deadlineMs ?? options.signal ?? this.settings.signal) === undefined) call.end()
      for await (const item of items) {
        call.throwIfFailed()
        yield item
      }
    } catch (error) {
      call.throwIfFailed()
      throw error
    } finally {
      call.end()
    }
  }

  /** Runs one write. `ask` is used if the write is sent in a request of its own. */
  write(operation: SentOperation, options: ConfirmOptions, ask: Ask<Written>): Promise<Written> {
    return this.#write([operation], options, ask)
  }

  /** Runs a write that joins the queue of its key now, and is sent when `prepare` has produced its operation. */
  writeWhenReady(
    key: Uint8Array,
    options: ConfirmOptions,
    prepare: () => Promise<Prepared>,
  ): Promise<Written> {
    return this.run(options, async (call) => {
      const turn = this.#takeTurn(call, [{ key }], options)
      const [[operation, ask]] = await Promise.all([prepare(), turn])
      return this.#sendWrites(call, [operation].flat(), options, ask)
    })
  }

  /** Applies the operations atomically. */
  async batch(operations: readonly SentOperation[], options: ConfirmOptions): Promise<Written[]> {
    if (operations.length === 0) return []
    const ask: Ask<Written[]> = (control, timeoutMs) =>
      control.batch(operations, withTimeout(options, timeoutMs))
    if (operations.length > 1) return this.#write(operations, options, ask)
    return [await this.#write(operations, options, async (...args) => (await ask(...args))[0]!)]
  }

  /**
   * Reads and then writes a key, with no other write of this client to it in between. `merge` makes the write from what
   * `read` has found.
   */
  update<Found>(
    key: Uint8Array,
    options: ReadOptions & ConfirmOptions,
    read: (control: ControlClient, options: ReadOptions) => Promise<Found>,
    merge: (found: Found) => Promise<Prepared>,
  ): Promise<Written> {
    const { wait: _wait, ...reading } = options
    const { after: _after, staleMs: _staleMs, ...writing } = options
    const session = this.#waitOfWrite(options)
    return this.run(options, async (call) => {
      // The wait for other daemons happens before the update joins the queue of its key, so that it delays no other
      // write.
      if ((options.after ?? options.staleMs) !== undefined)
        await this.#send(call, 'read', reading, session, (control, ms) =>
          read(control, withTimeout(reading, ms)),
        )
      await this.#takeTurn(call, [{ key }], options)
      const found = await this.#send(call, 'read', {}, session, (control) => read(control, {}))
      const [operation, ask] = await this.#calls.merge(call, () => merge(found))
      return this.#sendWrites(call, [operation].flat(), writing, ask)
    })
  }

  /** Sends one request of a write that joins no key queue. The caller handles its retries. */
  attempt<T>(call: Call, options: ConfirmOptions, bytes: number, ask: Ask<T>): Promise<T> {
    call.waitsFrom = performance.now()
    return this.#send(call, 'once', options, this.#waitOfWrite(options), ask, bytes)
  }

  /** Returns the client for writes that bypass the request queue. `timeoutMs` replaces that of the session. */
  controlOfWrite(options: ConfirmOptions, timeoutMs?: number): ControlClient {
    const wait = this.#waitOfWrite(options)
    if (wait === undefined || (!wait.allowsBehind && timeoutMs === undefined)) return this.control
    const sessionTimeoutMs = timeoutMs ?? wait.timeoutMs
    return this.control.forAttempt({ sessionTimeoutMs, allowsBehind: wait.allowsBehind })
  }

  #waitOfWrite({ allowWriteBehind }: ConfirmOptions): SessionWait | undefined {
    return this.#waitOfSession(allowWriteBehind ?? this.#session?.allowWriteBehind)
  }

  /**
   * Returns how long the daemon may try to catch up with the session. With `allowsBehind` it then serves the request
   * anyway, and `behindMs` replaces the short default for that wait.
   */
  #waitOfSession(allowsBehind = false, behindMs?: number): SessionWait | undefined {
    if (this.#session === undefined) return undefined
    const { waitTarget, timeoutMs } = this.#session
    if (!allowsBehind) return { waitTarget, timeoutMs, allowsBehind }
    return {
      waitTarget,
      timeoutMs: behindMs ?? Math.min(timeoutMs ?? Infinity, BEHIND_WAIT_MS),
      allowsBehind,
    }
  }

  #checkSession(): void {
    if (this.#session !== undefined) checkSessionRanges(this.#session)
  }

  #begin({ deadlineMs, signal }: CallOptions, defaultMs?: number): Call {
    this.#checkSession()
    const { settings } = this.#calls
    const given = deadlineMs ?? this.#session?.deadlineMs ?? settings.deadlineMs
    return this.#calls.begin(given ?? defaultMs ?? DEADLINE_MS + settings.retryTimeoutMs, signal)
  }

  #read<T>(call: Call, options: ReadOptions, ask: Ask<T>): Promise<T> {
    const allowsBehind = options.allowBehind ?? this.#session?.allowBehind
    return this.#send(
      call,
      'read',
      options,
      this.#waitOfSession(allowsBehind, options.timeoutMs),
      ask,
    )
  }

  #write<T>(
    operations: readonly SentOperation[],
    options: ConfirmOptions,
    ask: Ask<T>,
  ): Promise<T> {
    return this.run(options, (call) => {
      const send = (): Promise<T> => this.#sendWrites(call, operations, options, ask)
      return this.#takeTurn(call, operations, options)?.then(send) ?? send()
    })
  }

  /**
   * Adds the call to the queues of its keys, so that its later requests wait for earlier writes. If the session has
   * seen writes on another daemon, that happens only after this daemon has caught up, and a promise is returned.
   */
  #takeTurn(
    call: Call,
    writes: readonly { key: Uint8Array }[],
    options: ConfirmOptions,
  ): Promise<void> | undefined {
    const { order } = this.#calls
    const session = this.#session
    const keys = writes.map(({ key }) => this.#keyPrefix + decodeUtf8(key))
    if (session === undefined || (session.catchingUp.isEmpty && session.waitTarget() === '')) {
      call.turn = order.take(keys, call)
      return undefined
    }
    return this.#catchUp(call, session, this.#waitOfWrite(options)!).then(() => {
      call.throwIfFailed()
      const ofSession = call.turn
      call.turn = order.take(keys, call)
      return ofSession?.release()
    })
  }

  /**
   * Waits until the daemon has all writes that the session has seen. That may never happen, so a write waits here
   * before it joins the queues of its keys, where it would block others. The writes of a session pass one by one, which
   * keeps their order.
   */
  async #catchUp(call: Call, session: SessionState, wait: SessionWait): Promise<void> {
    const turn = (call.turn = session.catchingUp.take([''], call))
    if (!turn.isFirst) {
      await new Promise<void>((resolve) => (turn.onFirst = resolve))
      call.hasWaited = true
    }
    if (session.waitTarget() === '') return
    // If an earlier write of the session timed out here while this one queued, the daemon was already trying to catch
    // up then. That time is deducted, so that queued writes do not each wait for a whole timeout.
    const usedMs = Math.max(0, (session.refusedAt ?? 0) - call.startedAt)
    const timeoutMs = wait.timeoutMs && Math.max(0, wait.timeoutMs - usedMs)
    try {
      await this.#send(call, 'read', {}, { ...wait, timeoutMs }, (control) => control.catchUp())
    } catch (error) {
      if (hasCode(error, 'NOT_HERE_YET')) session.refusedAt = performance.now()
      throw error
    }
  }

  #sendWrites<T>(
    call: Call,
    operations: readonly SentOperation[],
    options: ConfirmOptions,
    ask: Ask<T>,
  ): Promise<T> {
    const [only, second] = operations as [SentOperation, SentOperation?]
    // A write with a version token is sent alone. It may wait for the values that the token names, and would delay the
    // answers to later writes in the same request.
    const shared = second === undefined && !('token' in only && only.token) ? only : undefined
    const kind = operations.every(isIdempotent) ? 'idempotent' : 'write'
    return this.#send(
      call,
      kind,
      options,
      this.#waitOfWrite(options),
      ask,
      sizeOf(operations),
      shared,
    )
  }

  #send<T>(
    call: Call,
    kind: Request<T>['kind'],
    options: Request<T>['options'],
    session: SessionWait | undefined,
    ask: Ask<T>,
    bytes = 0,
    shared?: SentOperation,
  ): Promise<T> {
    const { control } = this
    const request = { control, session, kind, options, ask, bytes, shared }
    return this.#calls.dispatcher.send(call, request)
  }
}

/** The options for one attempt, which has only `timeoutMs` left. */
export function withTimeout<T extends object>(
  options: T,
  timeoutMs: number | undefined,
): T & { timeoutMs?: number } {
  return timeoutMs === undefined ? options : { ...options, timeoutMs }
}

/** Sums the sizes of the operations' binary fields, such as keys and values. */
function sizeOf(operations: readonly SentOperation[]): number {
  let bytes = 0
  for (const operation of operations)
    for (const name in operation) {
      const one: unknown = operation[name as keyof SentOperation]
      if (ArrayBuffer.isView(one)) bytes += one.byteLength
    }
  return bytes
}
