/** Calls of the handlers of a transport. */
import type { Log } from '../log.ts'

/** If a handler throws, its owner has a bug. That must not close a connection or crash the process. */
export function callCatchingErrors<T>(log: Log, name: string, call: () => T): T | undefined {
  try {
    return call()
  } catch (error) {
    log.error({ err: error, handler: name }, 'a transport handler threw')
    return undefined
  }
}
