import { setTimeout } from 'node:timers/promises'

/** Waits for so long, or until the signal aborts. Unlike Node's `setTimeout`, it does not reject then. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return setTimeout(ms, undefined, { signal }).catch(() => undefined)
}
