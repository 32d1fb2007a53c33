/**
 * Checks that the roster, the fleet's signed membership list, has room for new records. Each machine with the admin key
 * checks only its own copy, so a merge may exceed a limit.
 */
import { HearsayError } from '../../errors.ts'
import { GRANTS_MAX, LEAVES_MAX, MAP_LINKS_MAX, MEMBERS_MAX, ROSTER_BYTES_MAX } from './limits.ts'
import type { Statement } from './records.ts'
import type { Roster } from './roster.ts'
import { toAsciiJson } from './signed.ts'

/** An upper bound on the bytes of a record besides its statement: the hash of one predecessor, and the signature. */
const RECORD_OVERHEAD_BYTES = 150

type RosterAdditions = Partial<Record<'member' | 'leaf' | 'map' | 'grant', boolean>>

const rosterFullError = (why: string): HearsayError =>
  new HearsayError('ROSTER_FULL', `the roster is full: ${why}`)

/** Checks the room for a record that adds something, such as a ticket, a peer, a map or a grant. Throws ROSTER_FULL. */
export function assertRosterCanGrow(roster: Roster, adds: RosterAdditions = {}): void {
  const { maps: table } = roster
  const members = roster.members().length + Number(adds.member === true)
  if (adds.member === true && members > MEMBERS_MAX)
    throw rosterFullError(`it has at most ${MEMBERS_MAX} members`)
  if (adds.leaf === true && table.leafCount >= LEAVES_MAX)
    throw rosterFullError(`it has at most ${LEAVES_MAX} leaves`)
  if (adds.grant === true && table.grantRecords.size >= GRANTS_MAX)
    throw rosterFullError(
      `it has at most ${GRANTS_MAX} grants; one grant for a prefix serves many leaves`,
    )
  const mapsMax = Math.floor(MAP_LINKS_MAX / Math.max(1, members - 1))
  const addsLinks = adds.member === true || adds.map === true
  if (addsLinks && table.mapsInUse + Number(adds.map === true) > mapsMax)
    throw rosterFullError(`a fleet of ${members} members has at most ${mapsMax} named maps`)
  assertRosterBytesBelow(roster, ROSTER_BYTES_MAX.invite)
}

/** Checks the room for many records at once. They must not use the reserve for removals. Throws ROSTER_FULL. */
export function assertRecordsFitRoster(roster: Roster, statements: readonly Statement[]): void {
  const bytes = statements.reduce(
    (sum, one) => sum + toAsciiJson(one).length + RECORD_OVERHEAD_BYTES,
    roster.bytes,
  )
  assertRosterBytesBelow({ bytes }, ROSTER_BYTES_MAX.invite)
}

/**
 * Checks the room for a removal, a revocation or a key change. These have a higher size limit, so that they still fit
 * when additions are refused. Throws ROSTER_FULL.
 */
export function assertRemovalFitsRoster(roster: Roster): void {
  assertRosterBytesBelow(roster, ROSTER_BYTES_MAX.remove)
}

function assertRosterBytesBelow({ bytes }: Pick<Roster, 'bytes'>, bytesMax: number): void {
  if (bytes < bytesMax) return
  throw rosterFullError(
    `its history has ${bytesMax / 2 ** 20} MiB. "hearsay fleet rotate-key" creates one without history`,
  )
}
