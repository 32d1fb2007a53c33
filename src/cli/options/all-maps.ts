/** For the commands that mean all maps unless one is chosen. */
import { DEFAULT_MAP } from '../../api/maps.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { daemonAddress } from '../command.ts'
import type { GlobalOptions } from '../command.ts'

/** A client for the chosen map, or else for each map that the daemon should hold. There is at least one. */
export async function clientsByMap(
  client: ControlClient,
  options: GlobalOptions,
): Promise<Map<string, ControlClient>> {
  const { map } = daemonAddress(options)
  if (map !== undefined) return new Map([[map, client]])
  const names = await client.mapNames()
  if (names.every((name) => name === DEFAULT_MAP)) return new Map([[DEFAULT_MAP, client]])
  return new Map(names.map((name) => [name, client.map(name)]))
}
