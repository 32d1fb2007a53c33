/** Whether the roster has room for one more record. Each admin machine checks alone, so a merge may exceed a limit. */
import { HearsayError } from '../errors.ts'
import { GRANTS_MAX, LEAVES_MAX, MAP_LINKS_MAX, MEMBERS_MAX, ROSTER_BYTES_MAX } from './limits.ts'
import type { Statement } from './records.ts'
import type { Roster } from './roster.ts'
import { toAsciiJson } from './signed.ts'

/** What a record has besides its statement, at most: the hash of its predecessor, and its signature. */
const RECORD_OVERHEAD_BYTES = 150

type RosterAdditions = Partial<Record<'member' | 'leaf' | 'map' | 'grant', boolean>>

const rosterFullError = (why: string): HearsayError =>
  new HearsayError('ROSTER_FULL', `the roster is full: ${why}`)

/** For a record that gives something. Throws ROSTER_FULL. */
export function assertRosterCanGrow(roster: Roster, adds: RosterAdditions = {}): void {
  const { maps: table } = roster
  const members = roster.members().length + Number(adds.member === true)
  const maps = table.sizeLimitsByMap.size + Number(adds.map === true)
  if (adds.member === true && members > MEMBERS_MAX)
    throw rosterFullError(`it has at most ${MEMBERS_MAX} members`)
  if (adds.leaf === true && table.leafCount >= LEAVES_MAX)
    throw rosterFullError(`it has at most ${LEAVES_MAX} leaves`)
  if (adds.grant === true && table.grantRecords.size >= GRANTS_MAX)
    throw rosterFullError(
      `it has at most ${GRANTS_MAX} grants; one grant for a prefix serves many leaves`,
    )
  const mapsMax = Math.floor(MAP_LINKS_MAX / Math.max(1, members - 1))
  if ((adds.member === true || adds.map === true) && maps > mapsMax)
    throw rosterFullError(
      `a fleet of ${members} members has at most ${mapsMax} named maps${describeMapsOfRemovedLeaves(roster)}`,
    )
  assertRosterBytesBelow(roster, ROSTER_BYTES_MAX.invite)
}

/** An own map outlives its leaf, and every member keeps it open until it is dropped. */
function describeMapsOfRemovedLeaves(roster: Roster): string {
  const { maps } = roster
  const removed = [...roster.removals.values()].map(({ name }) => name)
  const unwritten = new Set(
    removed.filter((name) => maps.sizeLimitsByMap.has(name) && maps.writersOf(name).length === 0),
  )
  const [first] = unwritten
  if (first === undefined) return ''
  return `. Revoked devices have left ${unwritten.size} of them, which "hearsay map drop ${first}" and so on delete`
}

/** For many records at once, which must leave the room for removals free. Throws ROSTER_FULL. */
export function assertRecordsFitRoster(roster: Roster, statements: readonly Statement[]): void {
  const bytes = statements.reduce(
    (sum, one) => sum + toAsciiJson(one).length + RECORD_OVERHEAD_BYTES,
    roster.bytes,
  )
  assertRosterBytesBelow({ bytes }, ROSTER_BYTES_MAX.invite)
}

/** For a record that takes something away. Throws ROSTER_FULL. */
export function assertRemovalFitsRoster(roster: Roster): void {
  assertRosterBytesBelow(roster, ROSTER_BYTES_MAX.remove)
}

function assertRosterBytesBelow({ bytes }: Pick<Roster, 'bytes'>, bytesMax: number): void {
  if (bytes < bytesMax) return
  throw rosterFullError(
    `its history has ${bytesMax / 2 ** 20} MiB. "hearsay fleet rotate-key" creates one without history`,
  )
}
