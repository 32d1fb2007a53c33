/** Who is invited or removed, and who has not confirmed a removal. */
import { describeMemberState, describeTicket } from '../../text/roster.ts'
import { formatCount, formatNumber, formatTimeSpan } from '../../text/quantities.ts'
import type { RosterSummary } from '../../api/roster.ts'
import type { Level } from './member-state.ts'
import { Sign } from '../signs.tsx'
import { Table } from './table.tsx'

interface Row {
  name: string
  level: Level
  state: string
  detail: string
}

function rowsOf({ pending, invited, removed }: RosterSummary, now: number): Row[] {
  return [
    ...pending.map((member): Row => ({
      name: member.name,
      level: member.unconfirmed > 0 ? 'bad' : 'busy',
      state: member.joined ? 'Not confirmed' : 'Not joined',
      detail: describeMemberState(member),
    })),
    ...invited.map((ticket): Row => ({
      name: ticket.name,
      level: 'busy',
      state: 'Invited',
      detail: describeTicket(ticket, now),
    })),
    ...removed.map(({ name, at, unconfirmed }): Row => ({
      name,
      level: unconfirmed > 0 ? 'busy' : 'quiet',
      state: 'Removed',
      detail: `${formatTimeSpan(now - at)} ago, ${unconfirmed > 0 ? `not confirmed by ${formatCount(unconfirmed, 'member')}` : 'confirmed by all'}`,
    })),
  ]
}

export function Roster({ roster, now }: { roster: RosterSummary; now: number }) {
  const { members, invited, removed } = roster.counts
  const rows = rowsOf(roster, now)
  return (
    <section class="panel">
      <h3>
        Roster{' '}
        <span class="count">
          {formatCount(members, 'member')} · {formatNumber(invited)} invited ·{' '}
          {formatNumber(removed)} removed
        </span>
      </h3>
      {rows.length > 0 && (
        <Table titles={['Name', 'State', 'Details']} class="members">
          {rows.map(({ name, level, state, detail }, at) => (
            <tr key={at} class={level}>
              <th scope="row">{name}</th>
              <td class="state">
                <Sign level={level} /> {state}
              </td>
              <td class="details">{detail}</td>
            </tr>
          ))}
        </Table>
      )}
    </section>
  )
}
