/** The whole roster as text, for `hearsay fleet status`. */
import type { RosterLeaf, RosterView } from '../../api/roster.ts'
import { formatSize } from '../../config/units.ts'
import { formatCount, formatTimeSpan } from '../../text/quantities.ts'
import {
  describeGrant,
  describeLosses,
  describeMemberState,
  OBEYS_OLD_KEY,
  describeTicket,
} from '../../text/roster.ts'
import { styleFor } from '../../terminal/output.ts'
import { formatTable } from '../../terminal/table.ts'
import { formatTruncatedList } from '../../text/some-of.ts'

/** Rows of each kind, in a fleet with leaves or maps. Members are always all shown. */
const ROWS_MAX = 10

export function formatRosterView(view: RosterView, showsAll: boolean, now: number): string[] {
  const { members, invited, removed, leaves = [], grants = [], maps = [], droppedMaps = [] } = view
  const rowsMax = showsAll || view.leaves === undefined ? Infinity : ROWS_MAX
  const leftOut: string[] = []
  const some = <T>(all: readonly T[], one: string, many?: string): T[] => {
    const rest = all.length - rowsMax
    if (rest > 0) leftOut.push(formatCount(rest, one, many))
    return all.slice(0, rowsMax)
  }
  const joinedLast = leaves.toSorted((a, b) => +isSettled(a) - +isSettled(b))
  const owned = new Set(leaves.flatMap(({ name, ownMap }) => (ownMap ? [name] : [])))
  const ownedLast = maps.toSorted((a, b) => +owned.has(a.name) - +owned.has(b.name))
  const peers = formatSection(
    ['NAME', 'STATE', 'PEER ID'],
    [
      ...members.map((member) => [member.name, describeMemberState(member), member.peer]),
      ...some(joinedLast, 'leaf', 'leaves').map((leaf) => [
        leaf.name,
        formatLeafState(leaf, now),
        leaf.peer,
      ]),
      ...some(invited, 'ticket').map((ticket) => [
        ticket.name,
        `invited, ${describeTicket(ticket, now)}`,
        '-',
      ]),
      ...some(removed, 'removal').map(({ name, peer, at, unconfirmed }) => [
        name,
        `removed ${formatTimeSpan(now - at)} ago${unconfirmed === 0 ? '' : `, not confirmed by ${unconfirmed}`}`,
        peer,
      ]),
    ],
  )
  const sections = [
    ...peers,
    ...formatSection(
      ['MAP', 'SIZE'],
      some(ownedLast, 'map').map(({ name, bytesMax }) => [name, formatSize(bytesMax)]),
    ),
    ...formatSection(
      ['GRANT'],
      some(grants, 'grant').map((grant) => [describeGrant(grant)]),
    ),
  ]
  const dropped = showsAll ? droppedMaps.join(', ') : formatTruncatedList(droppedMaps)
  return [
    ...sections,
    ...(dropped === '' ? [] : [`dropped maps: ${dropped}`]),
    ...(leftOut.length === 0 ? [] : [`not shown without --all: ${leftOut.join(', ')}`]),
    ...describeLosses(view).map((one) => `ALARM: ${one}`),
    formatTotals(view),
  ]
}

const isSettled = ({ joined, oldKey }: RosterLeaf): boolean => joined && oldKey !== true

function formatSection(titles: string[], rows: string[][]): string[] {
  if (rows.length === 0) return []
  const [head = '', ...lines] = formatTable([titles, ...rows])
  return [styleFor(process.stdout)('dim', head), ...lines, '']
}

function formatLeafState(leaf: RosterLeaf, now: number): string {
  const { ownMap, joined, connected, lastSeen, oldKey } = leaf
  const seen = lastSeen === undefined ? '' : `, seen ${formatTimeSpan(now - lastSeen)} ago`
  const link = connected === true ? ', connected' : seen
  const key = oldKey === true ? `, ${OBEYS_OLD_KEY}` : ''
  return `leaf${ownMap ? ' with its own map' : ''}${joined ? key : ', has not joined'}${link}`
}

function formatTotals(view: RosterView): string {
  const { members, leaves, maps = [], admin, isAdmin, isLeaf, recoveryKey } = view
  const more =
    leaves === undefined
      ? ''
      : `, ${formatCount(leaves.length, 'leaf', 'leaves')}, ${formatCount(maps.length, 'named map')}`
  const last =
    isLeaf === true
      ? 'this daemon is a leaf, and may not know the latest leaves and tickets'
      : `admin key ${admin} is ${isAdmin ? '' : 'not '}on this machine`
  const old = [...members, ...(leaves ?? [])].filter(({ oldKey }) => oldKey).length
  const keys =
    (recoveryKey === undefined ? '' : `; recovery key ${recoveryKey}`) +
    (old === 0 ? '' : `; ${formatCount(old, 'machine obeys', 'machines obey')} an old key`)
  return `${formatCount(members.length, 'member')}${more}; ${last}${keys}`
}
