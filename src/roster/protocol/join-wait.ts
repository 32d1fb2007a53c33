/** The setting `joinWait`: a join is repeated with exponential backoff until it succeeds. */
import pRetry from 'p-retry'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { TransientJoinError } from './join-protocol.ts'

const BACKOFF_MIN_MS = 250

interface Waiting {
  backoffMaxMs: number
  signal: AbortSignal | undefined
  log: Log
}

/** Throws the first error that is not transient, or STOPPING when the signal aborts. */
export function retryJoin<T>(
  attempt: () => Promise<T>,
  { backoffMaxMs, signal, log }: Waiting,
): Promise<T> {
  let logged: string | undefined
  const shouldRetry = ({ error }: { error: Error }): boolean => {
    if (!(error instanceof TransientJoinError)) return false
    // A device may wait for weeks, and its log is on flash memory: only a new reason is logged.
    if (error.message !== logged && signal?.aborted !== true)
      log.warn({ code: error.code }, `waiting to join: ${error.message}`)
    logged = error.message
    return true
  }
  // The jitter spreads a batch of devices that were switched on together.
  const backoff = { minTimeout: BACKOFF_MIN_MS, maxTimeout: backoffMaxMs, randomize: true }
  return pRetry(attempt, { ...backoff, retries: Infinity, shouldRetry, signal }).catch(
    (error: unknown) => {
      if (error !== signal?.reason) throw error
      throw new HearsayError('STOPPING', 'the daemon was stopped while it waited to join')
    },
  )
}
