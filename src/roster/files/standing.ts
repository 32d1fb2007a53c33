/**
 * A daemon refuses some things that its roster allows: to administer the fleet once it knows that it was removed, and
 * to act against a *lost change*. That is a change, such as a removal, which the roster lacks since a backup was
 * restored or the admin key was replaced. It counts until the operator restores or dismisses it.
 * Rules: docs/internals/admin-key.md#the-promises
 */
import { matchesMapPattern } from '../../api/maps.ts'
import { HearsayError } from '../../errors.ts'
import type { PeerId } from '../../net/transport.ts'
import type { RosterState } from './files.ts'
import { openChanges } from '../records/lost-changes.ts'

/** Call this before signing with the admin key (A16 removed-cannot-administer). Throws NOT_A_MEMBER. */
export function assertNotRemoved({ roster, wasRemoved }: RosterState, self: PeerId): void {
  if (wasRemoved !== true && roster.membershipOf(self) !== 'removed') return
  throw new HearsayError(
    'NOT_A_MEMBER',
    'this daemon was removed from the fleet, so it cannot change the roster: run this on a member. If a thief has removed it: "hearsay fleet rotate-key --recovery-key FILE"',
  )
}

/**
 * The listed peers that this daemon refuses because it knew them as removed. A peer stays on the list until the
 * operator has decided on the lost removal (A8 report-losses).
 */
export function keptOutPeers(state: RosterState): PeerId[] {
  const { keptOut = [] } = state
  if (keptOut.length === 0) return []
  const open = new Set(openChanges(state).map((one) => one.kind === 'removal' && one.peer))
  return keptOut.filter((peer) => open.has(peer))
}

/**
 * The maps that a leaf (a daemon that holds only some maps) could write until a lost change took that right away. It
 * must not open them read-only before the operator has decided, because that would discard its unsent writes
 * (A18 writes-await-decision).
 */
export function mapsAwaitingDecision(state: RosterState, leaf: PeerId): Set<string> {
  const name = state.roster.nameOf(leaf) ?? ''
  return new Set(
    openChanges(state).flatMap((one) => {
      if (one.kind === 'machine')
        return one.peer === leaf && one.ownMapBytes !== undefined ? [one.name] : []
      const isWrite = one.kind === 'grant' && one.access === 'write'
      return isWrite && matchesMapPattern(one.pattern, name) ? [one.map] : []
    }),
  )
}

/**
 * A join ticket whose revocation was lost admits nobody until the operator decides (A12 withdrawals-survive).
 * Throws NOT_READY.
 */
export function assertNotSuspended(state: RosterState, ticket: string): void {
  if (!openChanges(state).some((one) => one.kind === 'revocation' && one.ticket === ticket)) return
  throw new HearsayError(
    'NOT_READY',
    'the ticket is suspended, because a machine knows it as revoked: see "hearsay fleet review" on the inviter',
  )
}
