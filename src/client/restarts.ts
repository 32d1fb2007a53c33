/** Retries calls across a restart of the daemon. */
import { setTimeout } from 'node:timers/promises'

import { HearsayError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'

/** How often to try again while no daemon runs, in milliseconds. */
const RETRY_MS = 100

/** The daemon has not received the request. */
const NOT_TAKEN: readonly ErrorCode[] = ['NO_DAEMON', 'STOPPING']
/** The daemon may have received it before the connection broke. Reading twice does no harm. */
const NOT_READ: readonly ErrorCode[] = [...NOT_TAKEN, 'DAEMON_FAILED', 'NOT_READY']

/** Tries again for `retryTimeoutMs` while no daemon accepts the request. Then it throws the last error. */
export function retrying<T>(retryTimeoutMs: number, ask: () => Promise<T>): Promise<T> {
  return again(retryTimeoutMs, NOT_TAKEN, ask)
}

/** The same for a request that changes nothing. */
export function retryingRead<T>(retryTimeoutMs: number, ask: () => Promise<T>): Promise<T> {
  return again(retryTimeoutMs, NOT_READ, ask)
}

async function again<T>(
  retryTimeoutMs: number,
  codes: readonly ErrorCode[],
  ask: () => Promise<T>,
): Promise<T> {
  const until = performance.now() + retryTimeoutMs
  for (;;) {
    try {
      return await ask()
    } catch (error) {
      const isOutage = error instanceof HearsayError && codes.includes(error.code)
      if (!isOutage || performance.now() >= until) throw error
    }
    await setTimeout(RETRY_MS)
  }
}
