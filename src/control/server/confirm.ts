/** Waits until other daemons have a write on disk. The routes that write use it. */
import type { DaemonMap, Written } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import type { PeerId } from '../../api/membership.ts'
import { formatClockWarning } from '../format/clock-warning.ts'
import { WAIT_TIMEOUT_MS } from '../../api/limits.ts'
import type { WaitQuery } from '../schemas/parameters.ts'

/**
 * Resolves with the peers that have the write on disk. Undefined without `wait`, or if nothing was written. Throws
 * TOO_FEW_PEERS. `supervise` gets the wait, and may end it without a result.
 */
export async function awaitConfirmations(
  map: DaemonMap,
  key: Uint8Array,
  written: Written,
  { wait: peers, timeout: timeoutMs = WAIT_TIMEOUT_MS }: WaitQuery,
  supervise = (wait: Promise<PeerId[]>): Promise<PeerId[] | undefined> => wait,
): Promise<PeerId[] | undefined> {
  if (peers === undefined || written.dot === undefined) return undefined
  const durableOn = await supervise(map.waits.confirm(key, written, { peers, timeoutMs }))
  if (durableOn === undefined) {
    const message = `saved here, but the daemon stops before ${peers} peers have confirmed it; it will still reach the others by itself`
    throw new HearsayError('TOO_FEW_PEERS', message)
  }
  if (durableOn.length >= peers) return durableOn
  const { clockDoubt } = written
  const who = durableOn.length === 0 ? '' : ` (${durableOn.join(', ')})`
  const message = `saved here, but only ${durableOn.length} of ${peers} peers${who} confirmed it within ${timeoutMs} ms; it will still reach the others by itself${clockDoubt === undefined ? '' : `. ${formatClockWarning(clockDoubt)}`}`
  throw new HearsayError('TOO_FEW_PEERS', message)
}
