/** The warning after a removal: the removed daemon may have had the only copy of what this one skipped. */
import type { Status } from '../../api/daemon.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { withClient } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printToStderr } from '../../terminal/output.ts'

/** @param bringBack how the removed daemon returns, as an instruction */
export async function warnIfSkippingValues(
  options: GlobalOptions,
  bringBack: string,
): Promise<void> {
  // The removal has happened, so a failure here must not change the exit code.
  const maps = await withClient(options, fetchSkippingMaps).catch(() => [])
  if (maps.length === 0) return
  printToStderr(
    `this daemon has skipped values of ${maps.join(', ')} for lack of room. If no other member has them, make room here, and ${bringBack}: it comes back with them`,
  )
}

/** Of many full maps, the status names only the first few. */
async function fetchSkippingMaps(client: ControlClient): Promise<string[]> {
  const status = await client.status()
  const own = status.map?.name ?? DEFAULT_MAP
  const full = status.maps?.problems.find(({ kind }) => kind === 'full')?.names ?? []
  const skipping: string[] = []
  for (const name of new Set([DEFAULT_MAP, own, ...full])) {
    if (isSkipping(name === own ? status : await client.map(name).status())) skipping.push(name)
  }
  return skipping
}

/** A map counts as nearly full for as long as it lacks a skipped value. */
function isSkipping({ memory, counters }: Status): boolean {
  return memory.nearlyFull && (counters['itemsLeftOut'] ?? 0) > 0
}
