/** Which requests are safe to repeat, and the loop that repeats them. */
import { setTimeout } from 'node:timers/promises'
import type { BlockOperation, Operation } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import type { ErrorCode } from '../../errors.ts'
import type { SentOperation } from '../format/mutation-json.ts'
import { isGatewayError, isRateLimited } from './proxy-error.ts'

const RETRY_MS = 100
/** After OVERLOADED the delay doubles up to this, or the retries of many calls would keep the daemon so. */
const OVERLOADED_RETRY_MS_MAX = 1_600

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
export function isIdempotent(operation: BlockOperation | SentOperation): boolean {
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

export type Repeatable = 'read' | 'idempotent' | 'write'

/**
 * Whether `hearsay/client` sends a request again. A gateway error does not say whether a daemon has
 * acted, so only an idempotent write is repeated after it. After a broken connection only a read is.
 */
export function mayRepeat(kind: Repeatable, error: unknown): boolean {
  if (failedBeforeDaemonActed(error) || hasCode(error, 'OVERLOADED', 'NOT_READY')) return true
  if (kind === 'read') return hasCode(error, 'DAEMON_FAILED')
  return kind === 'idempotent' && isGatewayError(error)
}

/** `lastMs` is 0 before the first retry. */
export function nextRetryDelayMs(error: unknown, lastMs: number): number {
  if (!hasCode(error, 'OVERLOADED')) return RETRY_MS
  return Math.min(Math.max(2 * lastMs, RETRY_MS), OVERLOADED_RETRY_MS_MAX)
}

/** Repeats `ask` while `isRepeatable` accepts its error. `timeoutMs` after the first one, it throws the last. */
export async function retry<T>(
  timeoutMs: number,
  isRepeatable: (error: unknown) => boolean,
  ask: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  let until: number | undefined
  for (let delayMs = 0; ;) {
    signal?.throwIfAborted()
    try {
      return await ask()
    } catch (error) {
      signal?.throwIfAborted()
      until ??= performance.now() + timeoutMs
      if (!isRepeatable(error) || performance.now() >= until) throw error
      delayMs = nextRetryDelayMs(error, delayMs)
    }
    await setTimeout(delayMs)
  }
}
