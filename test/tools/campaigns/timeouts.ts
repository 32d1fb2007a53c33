/** Timeouts for a busy machine or a bad line. Only a failure needs all of the time. */
import { until, WAIT_MS } from '../../harness/daemons.ts'

export const TIMEOUT_MS = 10 * WAIT_MS

export function eventually<T>(
  what: string,
  attempt: Parameters<typeof until<T>>[1],
  onFailure: () => string = () => '',
): Promise<T> {
  return until<T>(what, attempt, { waitMs: TIMEOUT_MS, onFailure })
}
