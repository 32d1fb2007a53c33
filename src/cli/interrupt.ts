/**
 * What a command must still do when a signal kills it: show the cursor again, remove an incomplete file, report how far it
 * came.
 *
 * In Node, a program that listens to a signal is no longer ended by it. So the signal is sent again after these actions,
 * and the shell sees the usual result.
 */
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

const actions = new Set<() => void>()

/** Returns a function that removes the action. Actions run at once, the latest first; they cannot wait for anything. */
export function onInterrupt(action: () => void): () => void {
  if (actions.size === 0) for (const signal of SIGNALS) process.on(signal, cleanUpAndResendSignal)
  actions.add(action)
  return () => {
    if (actions.delete(action) && actions.size === 0) stopListening()
  }
}

function stopListening(): void {
  for (const signal of SIGNALS) process.off(signal, cleanUpAndResendSignal)
}

function cleanUpAndResendSignal(signal: NodeJS.Signals): void {
  for (const action of [...actions].toReversed()) action()
  actions.clear()
  stopListening()
  process.kill(process.pid, signal)
}
