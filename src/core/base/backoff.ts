/** Exponential backoff: `baseMs`, doubled for each earlier attempt, up to `maxMs`. */
export function backoffMs(baseMs: number, attempts: number, maxMs: number): number {
  return Math.min(baseMs * 2 ** attempts, maxMs)
}
