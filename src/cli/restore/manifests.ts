/** What the commands choose from the maps of a backup, and what they say of them. */
import type { BackupManifest } from '../../api/daemon.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import { mapId } from '../../daemon/engine/cluster.ts'
import { HearsayError } from '../../errors.ts'
import { combineManifests, readBackupMaps } from '../../store/backup-dir.ts'
import type { BackedUpMap } from '../../store/backup-dir.ts'
import { formatCount } from '../../text/quantities.ts'
import { formatTruncatedList } from '../../text/some-of.ts'

export const mapNameOf = ({ mapName }: BackupManifest): string => mapName ?? DEFAULT_MAP

/** The map of this name, or all. Throws NO_SUCH_MAP, BAD_ARGUMENT, STORE_DAMAGED. */
export async function chooseMaps(directory: string, name?: string): Promise<BackedUpMap[]> {
  const all = await readBackupMaps(directory)
  const wrong = all.find(({ manifest }) => !isManifestConsistent(manifest))
  if (wrong !== undefined) {
    const message = `the backup in ${directory} is damaged: its manifest is wrong about the map ${mapNameOf(wrong.manifest)}. Use another one`
    throw new HearsayError('STORE_DAMAGED', message)
  }
  const chosen = all.filter(({ manifest }) => name === undefined || mapNameOf(manifest) === name)
  if (chosen.length > 0) return chosen
  const names = formatTruncatedList(all.map(({ manifest }) => mapNameOf(manifest)))
  const message = `the backup in ${directory} has no map ${JSON.stringify(name)}, only ${names}`
  throw new HearsayError('NO_SUCH_MAP', message)
}

/** The id of a named map follows from its name, so a changed name cannot lead its values into another map. */
function isManifestConsistent({ cluster, map, mapName, bytesMax }: BackupManifest): boolean {
  if (mapName === undefined) return bytesMax === undefined
  const id = Buffer.from(mapId(Buffer.from(cluster, 'hex'), mapName)).toString('hex')
  return id === map && bytesMax !== undefined
}

/** The manifest file. Beside `maps` it has the fields of the first map, for scripts that know only `default`. */
export function toManifestJson(maps: readonly BackupManifest[]): object {
  return { ...maps[0], ...combineManifests(maps) }
}

export function summarizeManifests(maps: readonly BackupManifest[]) {
  const { at, mapName } = maps[0]!
  const inOne = mapName === undefined ? '' : ` in the map ${mapName}`
  return {
    items: maps.reduce((sum, { items }) => sum + items, 0),
    dots: maps.reduce((sum, { dots }) => sum + dots, 0),
    /** The earliest moment. */
    asOf: new Date(at).toISOString(),
    inMaps: maps.length > 1 ? ` in ${formatCount(maps.length, 'map')}` : inOne,
  }
}
