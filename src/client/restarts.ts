/** Retries calls across a restart of the daemon. */
import { setTimeout } from 'node:timers/promises'

import { HearsayError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'

/** How often to try again while no daemon runs, in milliseconds. */
const RETRY_MS = 100

/** After these errors the daemon has not received the request. */
const WRITE_RETRY_CODES: readonly ErrorCode[] = ['NO_DAEMON', 'STOPPING']
/** After these errors the daemon may have received the request. Reading twice does no harm. */
const READ_RETRY_CODES: readonly ErrorCode[] = [...WRITE_RETRY_CODES, 'DAEMON_FAILED', 'NOT_READY']

/** Tries again for `retryTimeoutMs` while no daemon accepts the request. Then it throws the last error. */
export function retryWrite<T>(retryTimeoutMs: number, ask: () => Promise<T>): Promise<T> {
  return retryOn(retryTimeoutMs, WRITE_RETRY_CODES, ask)
}

/** Retries a read. Unlike a write, it is also repeated if the connection broke after it was sent. */
export function retryRead<T>(retryTimeoutMs: number, ask: () => Promise<T>): Promise<T> {
  return retryOn(retryTimeoutMs, READ_RETRY_CODES, ask)
}

async function retryOn<T>(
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
