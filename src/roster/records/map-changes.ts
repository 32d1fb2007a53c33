/**
 * Plans the roster records for `hearsay map` and `fleet grant`. A *grant* gives *leaves*, the daemons that hold only
 * some maps, access to a map. A plan is empty if the roster already has the requested state.
 */
import { MAP_BYTES } from '../../api/limits.ts'
import { DEFAULT_MAP, isMapName, isMapPattern, matchesMapPattern, OWN_MAP } from '../../api/maps.ts'
import type { GrantRequest, MapRequest } from '../../api/requests.ts'
import type { Granted } from '../../api/roster.ts'
import { formatSize } from '../../config/units.ts'
import { badArgumentError, HearsayError } from '../../errors.ts'
import { NAME_LENGTH_MAX } from './limits.ts'
import type { MapStatement } from './records.ts'
import { assertRosterCanGrow, assertRecordsFitRoster, assertRemovalFitsRoster } from './capacity.ts'
import type { Roster } from './roster.ts'

/** Throws BAD_ARGUMENT if the name is invalid for a map, or belongs to a dropped map. */
export function assertMapName({ maps }: Roster, name: string): void {
  if (!isMapName(name)) {
    throw badArgumentError(
      `the name of a map has 1 to ${NAME_LENGTH_MAX} letters, digits, dots, dashes and underscores, and is not "${DEFAULT_MAP}", "${OWN_MAP}", "." or ".."`,
    )
  }
  if (maps.droppedMaps.has(name)) {
    throw badArgumentError(
      `the map ${name} was dropped, and its name is never used again: a device that was offline would fill it with old data`,
    )
  }
}

/** Throws BAD_ARGUMENT. */
export function assertMapSize(bytes: number): void {
  const { least, most } = MAP_BYTES
  if (Number.isInteger(bytes) && bytes >= least && bytes <= most) return
  throw badArgumentError(`the size of a map is ${formatSize(least)} to ${formatSize(most)}`)
}

function assertMapExists({ maps }: Roster, map: string): void {
  if (maps.has(map)) return
  const message = maps.droppedMaps.has(map)
    ? `the map ${map} was dropped`
    : `the fleet has no map ${JSON.stringify(map)}: "hearsay map list" shows all, and "hearsay map create" makes one`
  throw new HearsayError('NO_SUCH_MAP', message)
}

/** Throws BAD_ARGUMENT, ROSTER_FULL. */
export function planMapCreation(roster: Roster, { name, bytesMax }: MapRequest): MapStatement[] {
  assertMapName(roster, name)
  if (bytesMax !== undefined) assertMapSize(bytesMax)
  const before = roster.maps.sizeLimitsByMap.get(name)
  if (before !== undefined && before >= (bytesMax ?? 0)) return []
  assertRosterCanGrow(roster, { map: before === undefined })
  return [{ type: 'map', map: name, bytesMax: bytesMax ?? MAP_BYTES.usual }]
}

export function mapsMatching({ maps }: Roster, pattern: string): string[] {
  return [...maps.sizeLimitsByMap.keys()].filter((map) => matchesMapPattern(pattern, map))
}

/**
 * Raises the size of each named map that the pattern matches. Each map gets a record of its own.
 * Throws BAD_ARGUMENT, NO_SUCH_MAP, ROSTER_FULL.
 */
export function statementsToResizeMaps(
  roster: Roster,
  { name: pattern, bytesMax }: MapRequest,
): MapStatement[] {
  const quoted = JSON.stringify(pattern)
  if (!isMapPattern(pattern))
    throw badArgumentError(`${quoted} is no pattern: give a prefix with one * at its end`)
  if (bytesMax === undefined)
    throw badArgumentError(`the pattern ${quoted} only resizes maps that exist: give their size`)
  assertMapSize(bytesMax)
  const maps = mapsMatching(roster, pattern)
  if (maps.length === 0) {
    const message = `no named map matches ${quoted}: "hearsay map list" shows all`
    throw new HearsayError('NO_SUCH_MAP', message)
  }
  const statements = maps
    .filter((map) => roster.maps.sizeLimitsByMap.get(map)! < bytesMax)
    .map((map): MapStatement => ({ type: 'map', map, bytesMax }))
  if (statements.length > 0) assertRecordsFitRoster(roster, statements)
  return statements
}

/** Throws BAD_ARGUMENT, NO_SUCH_MAP, ROSTER_FULL. */
export function planMapDrop(roster: Roster, map: string): MapStatement[] {
  if (map === DEFAULT_MAP) throw badArgumentError(`the map ${DEFAULT_MAP} cannot be dropped`)
  if (roster.maps.droppedMaps.has(map)) return []
  assertMapExists(roster, map)
  assertRemovalFitsRoster(roster)
  return [{ type: 'drop', map }]
}

/** Throws NO_SUCH_MAP, ROSTER_FULL. */
export function planMapResync(roster: Roster, map: string): MapStatement[] {
  assertMapExists(roster, map)
  assertRemovalFitsRoster(roster)
  return [{ type: 'resync', map }]
}

/** Throws BAD_ARGUMENT, NO_SUCH_MAP, ROSTER_FULL. */
export function statementsToGrantAccess(roster: Roster, request: GrantRequest): MapStatement[] {
  const { pattern, map, access, undo = false } = request
  if (!isMapPattern(pattern)) {
    throw badArgumentError(
      `${JSON.stringify(pattern)} is no pattern: give the name of a leaf, or a prefix with one * at its end`,
    )
  }
  if (map === DEFAULT_MAP && access === 'write') {
    throw badArgumentError(
      `only members write the map ${DEFAULT_MAP}: "hearsay map create" makes one that leaves may write`,
    )
  }
  assertMapExists(roster, map)
  const same = [...roster.maps.grantRecords].filter(
    ([, one]) => one.pattern === pattern && one.map === map && one.access === access,
  )
  if (undo) {
    if (same.length > 0) assertRemovalFitsRoster(roster)
    return same.map(([grant]) => ({ type: 'ungrant', grant }))
  }
  if (same.length > 0) return []
  assertRosterCanGrow(roster, { grant: true })
  return [{ type: 'grant', pattern, map, access }]
}

/** Counts the leaves that match the pattern and those that have the access, and lists the grants that give it. */
export function summariseMapAccess(
  { maps }: Roster,
  request: GrantRequest,
): Omit<Granted, 'changed'> {
  const { pattern, map, access } = request
  const suffices = (held: string | undefined): boolean => held === access || held === 'write'
  const leaves = maps.leafNodes().filter(({ name }) => matchesMapPattern(pattern, name))
  const overlaps = (other: string): boolean =>
    matchesMapPattern(other, pattern.replace(/\*$/, '')) ||
    matchesMapPattern(pattern, other.replace(/\*$/, ''))
  return {
    leaves: leaves.length,
    withAccess: leaves.filter(({ peer }) => suffices(maps.accessOf(peer).get(map))).length,
    grants: maps
      .grants()
      .filter((one) => one.map === map && suffices(one.access) && overlaps(one.pattern)),
  }
}
