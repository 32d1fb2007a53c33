/** Waits until other daemons have the data of a stopping one (`core/convergence/drain.ts`), and logs the result. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Drained } from '../../api/daemon.ts'
import type { DrainResult } from '../../core/contract/query-results.ts'
import type { Log } from '../../log.ts'
import type { CoreDriver } from '../engine/core-driver.ts'

/** A drain usually takes milliseconds. After this time the log says why the daemon is still running. */
const SLOW_MS = 1_000
const RETRY_MS = 50

/** How many maps a result names. */
const MAPS_NAMED_MAX = 100

const UNCONFIRMED: DrainResult = { outcome: 'timeout', peers: [], unconfirmed: 0 }

export interface DrainedMap {
  name: string
  driver: Pick<CoreDriver, 'drainWrites' | 'submitQuery'>
  /** False without a fleet, for the last member, and for a reader: nobody is expected to take its data. */
  hasFleet: boolean
}

export interface DrainHost {
  /** They are drained side by side, under one deadline. The first is `default`. */
  maps: readonly DrainedMap[]
  timeoutMs: number
  leaves: boolean
  log: Log
}

export async function drain({ maps, timeoutMs, leaves, log }: DrainHost): Promise<Drained> {
  await Promise.all(maps.map(({ driver }) => driver.drainWrites()))
  const by = performance.now() + timeoutMs
  const slow = setTimeout(() => {
    log.warn({ timeoutMs }, 'draining: waiting for peers to store the latest changes')
  }, SLOW_MS)
  const ask = async (map: DrainedMap): Promise<DrainResult> => {
    const withinMs = Math.max(0, by - performance.now())
    // A store that is opened again replaces the engine, and with it the question. An engine that has crashed refuses each.
    return map.driver.submitQuery({ type: 'drain', withinMs, leaves }).then(
      ({ result }) => result,
      () => (withinMs === 0 ? UNCONFIRMED : sleep(RETRY_MS).then(() => ask(map))),
    )
  }
  const results = await Promise.all(maps.map(async (map) => ({ map, result: await ask(map) })))
  clearTimeout(slow)
  const shared = results.filter(({ map }) => map.hasFleet)
  if (shared.length === 0) return results[0]!.result
  const result = combineDrainResults(shared, maps.length > 1)
  logDrainResult(result, leaves, log)
  return result.outcome === 'no-peer' ? { ...result, hasFleet: true } : result
}

const SEVERITY = { stored: 0, exchanged: 1, 'no-peer': 2, timeout: 3 }

/** A daemon is drained only if all of its maps are. */
function combineDrainResults(
  all: { map: DrainedMap; result: DrainResult }[],
  namesMaps: boolean,
): Drained {
  const severity = ({ result }: (typeof all)[number]): number => SEVERITY[result.outcome]
  const { result } = all.reduce((worst, one) => (severity(one) > severity(worst) ? one : worst))
  const failed = all.filter((one) => severity(one) > SEVERITY.exchanged)
  if (failed.length === 0 || !namesMaps) return result
  return {
    ...result,
    unconfirmed: failed.reduce((sum, one) => sum + one.result.unconfirmed, 0),
    maps: failed.slice(0, MAPS_NAMED_MAX).map(({ map }) => map.name),
  }
}

function logDrainResult(
  { outcome, peers, unconfirmed, maps }: Drained,
  leaves: boolean,
  log: Log,
): void {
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
    { code: 'NOT_DRAINED', unconfirmed, peers, ...(maps && { maps }) },
    `not handed over: ${what} may be only on this disk, because ${why}. Start the daemon with this data directory again to pass them on`,
  )
}
