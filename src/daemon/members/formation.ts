/**
 * How identical daemons bootstrap a fleet (`bootstrapExpect`). None of them is the first, and each may also be the
 * replacement of a pod in a fleet that has data.
 *
 * A daemon may call its empty map complete when enough new daemons have met, no member has ever been complete, and every
 * bootstrap address has answered. An address that is silent may belong to an existing fleet behind a partition.
 */
import type { MemberEntry } from '../../core/members/member-entry.ts'
import type { Formation } from '../../api/membership.ts'
import type { Endpoint } from '../../net/dial/bootstrap.ts'
import { isHiddenFromLists } from './member-states.ts'

const CHECK_MS = 200
/** How many addresses and members a status names. */
const NAMED_MAX = 100

/** What a new fleet still waits for. `entries` is the member list, with this daemon. */
export function fleetBootstrapProgress(
  expected: number,
  entries: readonly MemberEntry[],
  endpoints: readonly Endpoint[],
): Formation {
  const reachable = entries.filter(({ isReachable }) => isReachable)
  const present = new Set(reachable.map(({ record }) => record.peer))
  const unanswered = endpoints
    .filter(({ isOwn, peer = '' }) => !isOwn && !present.has(peer))
    .map(({ address, failure }) => ({ address, reason: failure?.reason ?? 'no answer yet' }))
  return {
    expected,
    met: reachable.filter(({ record }) => record.isNew && !record.isGone).length,
    unanswered: unanswered.slice(0, NAMED_MAX),
    existing: namesOfEstablishedMembers(entries).slice(0, NAMED_MAX),
  }
}

/** Whether nothing is known of an existing fleet. */
export function isNewFleet(entries: readonly MemberEntry[]): boolean {
  return namesOfEstablishedMembers(entries).length === 0
}

function namesOfEstablishedMembers(entries: readonly MemberEntry[]): string[] {
  return entries
    .filter((entry) => !entry.record.isNew && !isHiddenFromLists(entry))
    .filter(({ record, isReachable }) => isReachable || record.replacedBy === undefined)
    .map(({ record }) => (record.name === '' ? record.peer : record.name))
}

/**
 * Calls `onFormed` at each poll at which the new fleet waits for nothing, until `getProgress`
 * returns undefined. Returns a function that stops the polling.
 */
export function pollUntilFleetForms(
  getProgress: () => Formation | undefined,
  onFormed: () => void,
): () => void {
  const timer = setInterval(() => {
    const formation = getProgress()
    if (formation === undefined) return clearInterval(timer)
    const { expected, met, unanswered, existing } = formation
    if (met >= expected && unanswered.length === 0 && existing.length === 0) onFormed()
  }, CHECK_MS)
  return () => clearInterval(timer)
}
