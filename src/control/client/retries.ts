/** Which requests are safe to repeat, and the loop that repeats them. */
import { setTimeout } from 'node:timers/promises'
import type { BlockOperation, Operation } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import type { ErrorCode } from '../../errors.ts'
import { isRateLimited } from './proxy-error.ts'

const RETRY_MS = 100

const IDEMPOTENT = new Set<Operation['op']>([
  'put',
  'delete',
  'hset',
  'hdel',
  'sadd',
  'srem',
  'zadd',
  'zrem',
  'expire',
  'persist',
])

/** With a token or `beside`, a repeated write would add a sibling. A repeated restore must get the same answer. */
export function isIdempotent(operation: BlockOperation): boolean {
  if (operation.op === 'restore') {
    const { existing, offset = 0, more = false } = operation
    return offset === 0 ? existing === 'replace' : more
  }
  const { token, beside } = operation as { token?: string; beside?: boolean }
  return IDEMPOTENT.has(operation.op) && token === undefined && beside !== true
}

export function hasCode(error: unknown, ...codes: ErrorCode[]): boolean {
  return error instanceof HearsayError && codes.includes(error.code)
}

/** Whether no daemon has acted on the request, so that even an increment can be repeated. */
export function failedBeforeDaemonActed(error: unknown): boolean {
  return hasCode(error, 'NO_DAEMON', 'STOPPING') || isRateLimited(error)
}

/** Repeats `ask` while `mayRepeat` accepts its error. After `timeoutMs` it throws the last one. */
export async function retry<T>(
  timeoutMs: number,
  mayRepeat: (error: unknown) => boolean,
  ask: () => Promise<T>,
): Promise<T> {
  const until = performance.now() + timeoutMs
  for (;;) {
    try {
      return await ask()
    } catch (error) {
      if (!mayRepeat(error) || performance.now() >= until) throw error
    }
    await setTimeout(RETRY_MS)
  }
}
