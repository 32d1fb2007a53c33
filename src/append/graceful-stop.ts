/** Lets work finish after a signal. The signal is then sent again, so the shell sees the usual result. */
import { EXIT } from '../terminal/exit.ts'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/**
 * A signal aborts `stop`. When `work` has ended, or after `timeoutMs` or a second signal, `report`
 * runs and the process ends.
 */
export async function withGracefulStop(
  work: (stop: AbortSignal) => Promise<void>,
  timeoutMs: number,
  report: () => Promise<void>,
): Promise<void> {
  const stop = new AbortController()
  let giveUp: () => void
  const deadline = new Promise<void>((resolve) => (giveUp = resolve))
  const onSignal = (signal: NodeJS.Signals): void => {
    setTimeout(giveUp, stop.signal.aborted ? 0 : timeoutMs)
    stop.abort(signal)
  }
  // A closed output ends other commands with code 0. Here that would mean that all is stored.
  const onEarlyExit = (): void => void (process.exitCode = EXIT.failed)
  for (const signal of SIGNALS) process.on(signal, onSignal)
  process.on('exit', onEarlyExit)
  try {
    await Promise.race([work(stop.signal), deadline])
  } finally {
    for (const signal of SIGNALS) process.off(signal, onSignal)
    if (stop.signal.aborted) {
      await report()
      process.kill(process.pid, stop.signal.reason as NodeJS.Signals)
    }
    process.off('exit', onEarlyExit)
  }
}
