/**
 * Deadlines for peers, measured in time during which this process was awake.
 *
 * After a stall of this process (a long computation, a stopped process, a machine without CPU time), timers run
 * before sockets are read. A plain timer would blame the peer although its answer has arrived and is only unread. So a
 * deadline is waited for in slices, and a slice that ends late does not count. After a stall of any length, the peer has at
 * least one whole slice in which its answer can be read.
 */

/** Longest slice. After each stall, a peer may get up to this much more time than was asked for. */
const SLICE_MS_MAX = 1_000
/** Garbage collection and a large batch take tens of milliseconds. If a slice is later than this, the process has stalled. */
export const LATE_MS = 500

/** Calls `expired` after `ms` awake milliseconds, unless the returned function is called before. */
export function setPauseAwareTimeout(ms: number, expired: () => void): () => void {
  let leftMs = ms
  let timer: NodeJS.Timeout
  const wait = (): void => {
    const sliceMs = Math.min(leftMs, SLICE_MS_MAX)
    const dueAt = performance.now() + sliceMs
    timer = setTimeout(() => {
      if (performance.now() - dueAt < LATE_MS) leftMs -= sliceMs
      if (leftMs > 0) wait()
      else expired()
    }, sliceMs)
  }
  wait()
  return () => clearTimeout(timer)
}

/**
 * A signal that aborts with a TimeoutError after `ms` awake milliseconds, or when one of `until` aborts. The caller must call
 * `clear`.
 */
export function timeoutSignal(
  ms: number,
  ...until: (AbortSignal | undefined)[]
): { signal: AbortSignal; clear: () => void } {
  const controller = new AbortController()
  const cancel = setPauseAwareTimeout(ms, () =>
    controller.abort(new DOMException('no answer in time', 'TimeoutError')),
  )
  const end = ({ target }: Event): void => controller.abort((target as AbortSignal).reason)
  for (const one of until) one?.addEventListener('abort', end)
  const clear = (): void => {
    cancel()
    for (const one of until) one?.removeEventListener('abort', end)
  }
  return { signal: controller.signal, clear }
}
