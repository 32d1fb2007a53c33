import { DEFAULT_MAP } from '../api/maps.ts'
import { DRAIN_TIMEOUT_MS, processEnvironment } from '../config/config.ts'
import { findDaemon } from '../config/find-daemon.ts'
import type { MapOptions, UrlOptions } from '../config/find-daemon.ts'
import { awaitReady } from '../control/client/await-ready.ts'
import { notReadyError } from '../control/client/http.ts'
import { ControlClient } from '../control/client/client.ts'
import { mayRepeat, retry } from '../control/client/retries.ts'
import { HearsayError, REMOVED_FROM_FLEET } from '../errors.ts'
import { once } from '../util/once.ts'
import { validateArguments, CONNECT, rejectMapPattern } from './arguments.ts'
import { Calls, MapCalls } from './calls.ts'
import { Client } from './client.ts'

/**
 * The default covers an orderly restart: the daemon closes its sockets, tries for up to `DRAIN_TIMEOUT_MS` to hand its
 * last writes to a peer, and starts again.
 */
const RETRY_TIMEOUT_MS = DRAIN_TIMEOUT_MS + 15_000

export interface ConnectOptions extends UrlOptions, MapOptions {
  /** Path of the daemon's socket. If absent, it is found as the command `hearsay` finds it, also by `HEARSAY_URL` or `HEARSAY_SOCKET`. */
  socket?: string
  /**
   * How long each call waits for a daemon that does not run, `connect` itself included. If absent, `connect` fails at once, and later
   * calls wait for 35,000, which covers an orderly restart.
   */
  retryTimeoutMs?: number
  /**
   * True if absent: no read is answered from a map that is still syncing. `connect` waits until the daemon has copied the map. If the daemon
   * later gets a new disk, reads wait for `retryTimeoutMs` and then throw NOT_READY.
   */
  waitForReady?: boolean
  /** How long `connect` waits for the first sync before it throws NOT_READY. If absent, it waits forever. */
  readyTimeoutMs?: number
  /** The default deadline of the client's calls. */
  deadlineMs?: number
  /** Ends the client: `connect` and every call throw its reason, watches end, and leases are released. */
  signal?: AbortSignal
}

/** The map of the daemon on this machine, or of the one at a URL. Throws NO_DAEMON if none runs. */
export function connect(options?: ConnectOptions): Promise<Client>
export async function connect(...args: unknown[]): Promise<Client> {
  const [options = {}] = validateArguments('connect', CONNECT, args) as [ConnectOptions?]
  const {
    socket: named,
    waitForReady = true,
    readyTimeoutMs = Infinity,
    retryTimeoutMs,
    deadlineMs,
    signal,
  } = options
  if (named === '') {
    throw new HearsayError('BAD_ARGUMENT', 'socket: the path is empty; is a variable not set?')
  }
  const address = findDaemon(processEnvironment(), options)
  rejectMapPattern(address.map)
  const onRemoved = once(() =>
    process.emitWarning(REMOVED_FROM_FLEET, { type: 'HearsayWarning', code: 'REMOVED_FROM_FLEET' }),
  )
  const control = new ControlClient({ ...address, refusesSyncing: waitForReady, onRemoved })
  try {
    const attempt = control.forAttempt({ signal })
    await retry(
      retryTimeoutMs ?? 0,
      (error) => mayRepeat('idempotent', error),
      () => attempt.id(),
      signal,
    )
    // If the daemon does not hold the map, `connect` fails here, and not the first call.
    if (address.map !== undefined) await attempt.ready()
    const answer = waitForReady ? await awaitReady(attempt, readyTimeoutMs, signal) : undefined
    // A removed daemon still has its map. Only a caller that asks for readiness is refused.
    if (
      answer?.ready === false &&
      (options.waitForReady ?? answer.completeness.state === 'syncing')
    )
      throw notReadyError(answer)
  } catch (error) {
    signal?.throwIfAborted()
    throw error instanceof HearsayError && error.code === 'NO_DAEMON' && 'socketPath' in address
      ? withStartHint(error, address.others)
      : error
  }
  const socket = 'url' in address ? address.url : address.socketPath
  const calls = new Calls({
    retryTimeoutMs: retryTimeoutMs ?? RETRY_TIMEOUT_MS,
    deadlineMs,
    signal,
    map: address.map ?? DEFAULT_MAP,
  })
  return new Client(new MapCalls(calls, control), socket)
}

function withStartHint(error: HearsayError, others: string[] = []): HearsayError {
  const tried = others.length === 0 ? '' : `, and there is none at ${others.join(', ')}`
  return new HearsayError(
    'NO_DAEMON',
    `${error.message}${tried}. Start hearsayd, or name its socket: connect({ socket }) or HEARSAY_SOCKET`,
    { cause: error },
  )
}
