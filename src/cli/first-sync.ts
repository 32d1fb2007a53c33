/** Commands whose request the daemon refuses during its first sync wait for the end of that. */
import type { ControlClient } from '../control/client/client.ts'
import { retry } from '../control/client/retries.ts'
import { HearsayError } from '../errors.ts'
import { parseDurationFlag } from '../terminal/durations.ts'
import { printToStderr } from '../terminal/output.ts'
import { formatTimeSpan } from '../text/quantities.ts'
import { once } from '../util/once.ts'
import { withClient } from './command.ts'
import type { GlobalOptions } from './command.ts'

export function parseFirstSyncTimeout(timeout: string | undefined): number {
  return parseDurationFlag('--timeout', timeout ?? '1m', { like: '90s' })
}

const isNotReady = (error: unknown): error is HearsayError =>
  error instanceof HearsayError && error.code === 'NOT_READY'

/** Repeats `ask` while it throws NOT_READY. Throws NOT_HERE_YET after the timeout. */
export async function afterFirstSync<T>(
  ask: () => Promise<T>,
  timeoutMs = parseFirstSyncTimeout(undefined),
): Promise<T> {
  const say = once(() => printToStderr('waiting for the daemon to finish syncing'))
  const isRepeatable = (error: unknown): boolean => {
    if (isNotReady(error)) say()
    return isNotReady(error)
  }
  try {
    return await retry(timeoutMs, isRepeatable, ask)
  } catch (error) {
    if (!isNotReady(error)) throw error
    throw new HearsayError(
      'NOT_HERE_YET',
      `nothing was done in ${formatTimeSpan(timeoutMs)}: ${error.message}`,
    )
  }
}

export const ALLOW_INCOMPLETE = [
  '--allow-incomplete',
  'do not wait for a daemon that is syncing',
] as const

/** As `withClient`, for reads: neither an exit code nor a listing can say that keys are yet to arrive. */
export function withSyncedClient<T>(
  options: GlobalOptions & { allowIncomplete?: boolean },
  read: (client: ControlClient) => Promise<T>,
  awaited?: string,
): Promise<T> {
  // With a condition to await, the daemon itself waits, for as long as the user has said.
  const refusesSyncing = options.allowIncomplete !== true && awaited === undefined
  const task = (client: ControlClient) => afterFirstSync(() => read(client))
  return withClient({ ...options, refusesSyncing }, task, awaited)
}
