/** Waits until other daemons have the data of a stopping one (`core/convergence/drain.ts`), and logs the result. */
import type { Drained } from '../../api/daemon.ts'
import type { DrainResult } from '../../core/answers.ts'
import type { Log } from '../../log.ts'
import type { CoreDriver } from '../engine/core-driver.ts'

/** A drain usually takes milliseconds. After this time the log says why the daemon is still running. */
const SLOW_MS = 1_000

export interface DrainHost {
  driver: Pick<CoreDriver, 'endWrites' | 'ask'>
  timeoutMs: number
  /** False for a daemon without a fleet, and for the last member: nobody is expected to have its data. */
  hasFleet: boolean
  leaves: boolean
  log: Log
}

export async function drain({
  driver,
  timeoutMs,
  hasFleet,
  leaves,
  log,
}: DrainHost): Promise<Drained> {
  await driver.endWrites()
  const by = performance.now() + timeoutMs
  const slow = setTimeout(() => {
    log.warn({ timeoutMs }, 'draining: waiting for peers to store the latest changes')
  }, SLOW_MS)
  const ask = async (): Promise<DrainResult> => {
    const withinMs = Math.max(0, by - performance.now())
    // A store that is opened again replaces the engine, and with it the question.
    return driver.ask({ type: 'drain', withinMs, leaves }).then(({ result }) => result, ask)
  }
  const result = await ask()
  clearTimeout(slow)
  if (!hasFleet) return result
  report(result, leaves, log)
  return result.outcome === 'no-peer' ? { ...result, hasFleet } : result
}

function report({ outcome, peers, unconfirmed }: DrainResult, leaves: boolean, log: Log): void {
  if (outcome === 'stored') return log.info({ peers }, 'drained: a running peer has all changes')
  if (outcome === 'exchanged') {
    return log.info({ peers }, 'drained: all peers are stopping too, and have all changes')
  }
  if (leaves) {
    log.warn(
      { peers },
      'no peer has confirmed that this daemon leaves. If it is listed as missing, run "hearsay remove" there',
    )
  }
  if (outcome === 'no-peer' && unconfirmed === 0) {
    return log.info({}, 'not drained: no peer is connected, and there is nothing to hand over')
  }
  const why =
    outcome === 'no-peer' ? 'no peer is connected' : 'no peer confirmed within drainTimeout'
  const what =
    unconfirmed === 0
      ? 'the latest changes'
      : `up to ${unconfirmed} change${unconfirmed === 1 ? '' : 's'}`
  log.warn(
    { code: 'NOT_DRAINED', unconfirmed, peers },
    `not handed over: ${what} may be only on this disk, because ${why}. Start the daemon with this data directory again to pass them on`,
  )
}
