/** The members of the fleet as aligned lines: missing ones first, with the reason. */
import type { Member } from '../../api/membership.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { createDisplayNameLookup, joinFirstFew } from './names.ts'
import { formatTable } from '../../terminal/table.ts'
import type { Style } from '../../terminal/output.ts'
import { formatLagSuffix } from './peer-lines.ts'
import { formatCount, formatNumber, stripPeerId, formatTimeSpan } from '../../text/quantities.ts'
import { isMissing } from '../../api/missing-member.ts'

/** The top of a longer table has scrolled off the screen, so the missing members are named below it. */
const SCREEN_ROWS = 25
/** How many reasons are shown if there are more than a screen holds. */
const REASONS_SHOWN = 10

export function formatMemberTable(
  members: readonly Member[],
  now: number,
  style: Style,
  silent: readonly Member[] = [],
): string[] {
  const nameOf = createMemberNameLookup(members)
  const missing = members.filter(isMissing)
  const header = ['NAME', 'STATE', 'BEHIND', 'VERSION', 'ADDRESS']
  const rows = members.map((member) => [
    nameOf(member),
    formatMemberState(member, nameOf, members, now),
    formatLag(member, members),
    sanitizeForTerminal(member.release ?? '?'),
    stripPeerId(member.addresses[0] ?? '?'),
  ])
  const [first = '', ...lines] = formatTable([header, ...rows])
  const coloured = lines.map((line, i) => (isMissing(members[i]!) ? style('yellow', line) : line))
  return [
    style('dim', first),
    ...coloured,
    '',
    ...formatTotals(members, silent),
    ...(members.length > SCREEN_ROWS && missing.length > 0
      ? [`missing: ${joinFirstFew(missing.map(nameOf))}`]
      : []),
    ...formatAbsenceReasons(members, nameOf),
  ]
}

/** This daemon is as far behind as the member that is furthest ahead of it. */
function formatLag({ state, behind, behindMs }: Member, members: readonly Member[]): string {
  if (state !== 'self')
    return behind === undefined ? '?' : formatNumber(behind) + formatLagSuffix(behindMs)
  const most = (field: 'ahead' | 'aheadMs'): number =>
    members.reduce((max, member) => Math.max(max, member[field] ?? 0), 0)
  return formatNumber(most('ahead')) + formatLagSuffix(most('aheadMs'))
}

export type MemberNameLookup = (member: Member) => string

/** Names of members. A member of which only the address is known is called by its address. */
export function createMemberNameLookup(members: readonly Partial<Member>[]): MemberNameLookup {
  const nameOf = createDisplayNameLookup(members)
  return (member) => nameOf(member) ?? member.addresses[0] ?? '?'
}

/** For how long it has been away, as text; empty if that is not known. */
export function formatAbsence({ lastSeen }: Member, now: number): string {
  return lastSeen === undefined ? '' : ` for ${formatTimeSpan(now - lastSeen)}`
}

const STATES: Record<Member['state'], string> = {
  self: 'this daemon',
  linked: 'connected',
  known: 'known, but not connected',
  away: 'away',
  refused: 'refused',
  unreached: 'never reached',
  replaced: 'replaced',
}

function formatMemberState(
  member: Member,
  nameOf: MemberNameLookup,
  members: readonly Member[],
  now: number,
): string {
  const { state, cause, replacedBy } = member
  if (state === 'away') return `away${formatAbsence(member, now)}`
  if (state === 'refused' && cause === 'network-key') return 'other network key'
  const successor = members.find(({ peer }) => peer !== undefined && peer === replacedBy)
  return successor === undefined ? STATES[state] : `replaced by ${nameOf(successor)}`
}

function formatTotals(members: readonly Member[], silent: readonly Member[]): string[] {
  const present = members.filter(({ state }) => state !== 'replaced')
  const missing = present.filter(isMissing).length
  const all = formatCount(present.length, 'daemon')
  if (silent.length === 0) return [`${all}, ${missing === 0 ? 'none is' : missing} missing`]
  return [
    missing === 0 ? all : `${all}, ${missing} missing`,
    `silent for longer than members.forgetAfter, and not listed: ${silent.map(createMemberNameLookup(silent)).join(', ')}`,
  ]
}

function formatAbsenceReasons(members: readonly Member[], nameOf: MemberNameLookup): string[] {
  const lines = members.flatMap((member) =>
    member.reason === undefined
      ? []
      : [`  ${nameOf(member)}: ${sanitizeForTerminal(member.reason)}`],
  )
  if (lines.length <= SCREEN_ROWS) return lines
  const rest = lines.splice(REASONS_SHOWN)
  return [...lines, `  and ${formatNumber(rest.length)} more reasons: "hearsay members --json"`]
}
