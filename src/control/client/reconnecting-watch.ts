/**
 * A watch that survives a restart of its daemon. When the daemon stops, this client retries until it is back, and
 * continues after the last change that was read. Leaving the loop or aborting ends it.
 */
import { setTimeout } from 'node:timers/promises'
import type { WatchEvent, WatchNotices } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import type { ErrorCode } from '../../errors.ts'
import type { Stream } from './requests.ts'
import { hasCode } from './retries.ts'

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
  signal?: AbortSignal
}

/** `waiting`: the daemon has stopped, and the client tries to reach it. `caught-up` or `anew`: it is back. */
export type ReconnectingWatchEvent = Omit<WatchEvent, 'notice'> & {
  notice?: NonNullable<WatchEvent['notice']> | 'waiting'
}

type Cursor = { after?: string }
type Watch = (after: Cursor, signal: AbortSignal, isReopened?: true) => Promise<Stream<WatchEvent>>

export async function watchWithReconnect(
  watch: Watch,
  options: ReconnectingWatchOptions,
): Promise<Stream<ReconnectingWatchEvent>> {
  const { after = 'now', retryTimeoutMs = Infinity, signal: outer } = options
  const ended = new AbortController()
  const signal = outer === undefined ? ended.signal : AbortSignal.any([outer, ended.signal])
  const first = await watch({ after }, signal)
  return {
    completeness: first.completeness,
    async *[Symbol.asyncIterator]() {
      let changes: Stream<WatchEvent> | undefined = first
      // An empty cursor means every key, which is safe if the daemon stops before its first event.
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

/** Reopens the watch after an outage. Throws `loss` if no daemon is back in time. */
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
      return await watch({ after }, signal, true)
    } catch (error) {
      // The daemon of a session may have to catch up after its restart.
      if (!isOutage(error) && !hasCode(error, 'NOT_HERE_YET')) throw error
    }
  }
  throw loss
}

/** Whether the error is one of a daemon that is being restarted. */
export function isOutage(error: unknown): boolean {
  return error instanceof HearsayError && OUTAGES.has(error.code)
}
