/**
 * A watch that survives a restart of its daemon. When the daemon stops, this client retries until it is back, and
 * continues after the last change that was read. Leaving the loop or aborting ends it.
 *
 * A daemon of version 0.1.0 has no cursors. A watch of one ends with it, unless the next daemon is a later version. That
 * one then sends every key.
 */
import { setTimeout } from 'node:timers/promises'
import type { WatchEvent, WatchNotices } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import type { ErrorCode } from '../../errors.ts'
import type { Stream } from './requests.ts'

/** How often it tries to reach a daemon that has stopped, milliseconds. */
const RETRY_MS = 200

/** Errors of a daemon that is being restarted. */
const OUTAGES = new Set<ErrorCode>([
  'STOPPING',
  'NO_DAEMON',
  'DAEMON_FAILED',
  'TIMEOUT',
  'OVERLOADED',
])

export interface ReconnectingWatchOptions extends WatchNotices {
  /** A cursor after which to continue; empty to get every key first; `now` if absent. */
  after?: string
  /**
   * For how long to wait for a daemon that has stopped, milliseconds; forever if absent. After that it throws the reason of
   * the end.
   */
  retryTimeoutMs?: number
  /** The older name of `retryTimeoutMs`, which wins if both are given. */
  patienceMs?: number
  signal?: AbortSignal
}

/** `waiting`: the daemon has stopped, and the client tries to reach it. `caught-up` or `anew`: it is back. */
export type ReconnectingWatchEvent = Omit<WatchEvent, 'notice'> & {
  notice?: NonNullable<WatchEvent['notice']> | 'waiting'
}

type Watch = (after: { after?: string }, signal: AbortSignal) => Promise<Stream<WatchEvent>>

export async function watchWithReconnect(
  watch: Watch,
  options: ReconnectingWatchOptions,
): Promise<Stream<ReconnectingWatchEvent>> {
  const { after = 'now', signal: outer } = options
  const retryTimeoutMs = options.retryTimeoutMs ?? options.patienceMs ?? Infinity
  const ended = new AbortController()
  const signal = outer === undefined ? ended.signal : AbortSignal.any([outer, ended.signal])
  const first = await openWatch(watch, after, signal)
  return {
    completeness: first.completeness,
    async *[Symbol.asyncIterator]() {
      let changes: Stream<WatchEvent> | undefined = first
      // An empty cursor means every key: it is used after a daemon that gives none.
      let cursor = after === 'now' ? '' : after
      try {
        while (!signal.aborted) {
          let loss: unknown
          try {
            for await (const event of changes) {
              yield event
              if (event.notice === 'anew') cursor = ''
              cursor = event.cursor ?? cursor
            }
          } catch (error) {
            loss = error
          }
          if (signal.aborted) return
          loss ??= new HearsayError('DAEMON_FAILED', 'the daemon ended the watch without a reason')
          if (!isOutage(loss) || retryTimeoutMs === 0) throw loss
          yield { key: new Uint8Array(0), notice: 'waiting' }
          changes = await reopenWatch(watch, cursor, signal, { loss, retryTimeoutMs })
        }
      } catch (error) {
        // A caller that ended it need not learn that the wait was interrupted.
        if (!signal.aborted) throw error
      } finally {
        ended.abort()
      }
    },
  }
}

/** Opens the first watch. A daemon of 0.1.0 refuses `after`, so its notice is made here. */
async function openWatch(
  watch: Watch,
  after: string,
  signal: AbortSignal,
): Promise<Stream<WatchEvent>> {
  try {
    return await watch({ after }, signal)
  } catch (error) {
    if (after !== 'now' || !hasErrorCode(error, 'BAD_REQUEST')) throw error
  }
  const changes = await watch({}, signal)
  return {
    completeness: changes.completeness,
    async *[Symbol.asyncIterator]() {
      yield { key: new Uint8Array(0), notice: 'caught-up' as const }
      yield* changes
    },
  }
}

/** Reopens the watch after an outage. Throws `loss` if no daemon is back in time, or if the new one has no cursors. */
async function reopenWatch(
  watch: Watch,
  after: string,
  signal: AbortSignal,
  { loss, retryTimeoutMs }: { loss: unknown; retryTimeoutMs: number },
): Promise<Stream<WatchEvent>> {
  const until = performance.now() + retryTimeoutMs
  while (performance.now() < until) {
    await setTimeout(RETRY_MS, undefined, { signal })
    try {
      return await watch({ after }, signal)
    } catch (error) {
      if (hasErrorCode(error, 'BAD_REQUEST')) break
      // The daemon of a session may have to catch up after its restart.
      if (!isOutage(error) && !hasErrorCode(error, 'NOT_HERE_YET')) throw error
    }
  }
  throw loss
}

/** Whether the error is one of a daemon that is being restarted. */
export function isOutage(error: unknown): boolean {
  return error instanceof HearsayError && OUTAGES.has(error.code)
}

function hasErrorCode(error: unknown, code: ErrorCode): boolean {
  return error instanceof HearsayError && error.code === code
}
