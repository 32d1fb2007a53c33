/** The setting `joinWait`: a join is repeated with exponential backoff until it succeeds. */
import { setTimeout as sleep } from 'node:timers/promises'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { TransientJoinError } from './join-protocol.ts'

const BACKOFF_MIN_MS = 500

interface Waiting {
  backoffMaxMs: number
  signal: AbortSignal | undefined
  log: Log
}

/** Throws the first error that is not transient, or STOPPING when the signal aborts. */
export async function retryJoin<T>(
  attempt: () => Promise<T>,
  { backoffMaxMs, signal, log }: Waiting,
): Promise<T> {
  const isStopping = (): boolean => signal?.aborted === true
  let logged: string | undefined
  for (let failures = 0; !isStopping(); failures++) {
    try {
      return await attempt()
    } catch (error) {
      if (!(error instanceof TransientJoinError)) throw error
      // A device may wait for weeks, and its log is on flash memory: only a new reason is logged.
      if (error.message !== logged && !isStopping())
        log.warn({ code: error.code }, `waiting to join: ${error.message}`)
      logged = error.message
    }
    // The jitter spreads a batch of devices that were switched on together.
    const ceilingMs = Math.min(BACKOFF_MIN_MS * 2 ** failures, backoffMaxMs)
    await sleep((ceilingMs * (1 + Math.random())) / 2, undefined, { signal }).catch(() => undefined)
  }
  throw new HearsayError('STOPPING', 'the daemon was stopped while it waited to join')
}
