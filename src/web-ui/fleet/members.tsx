/** Each daemon of the fleet: its state and its replication lag. */
import { useState } from 'preact/hooks'
import { formatNumber } from '../../text/quantities.ts'
import type { Member, PeerStatus, Status } from '../../api/daemon.ts'
import { memberState } from './member-state.ts'
import type { Level } from './member-state.ts'
import type { NameOf } from '../names.ts'
import { Sign } from '../signs.tsx'
import { isMissing } from '../../api/missing-member.ts'

/** A longer list begins with its exceptions, and is folded, so that the findings below it stay in sight. */
const ROWS_MAX = 25
const URGENCY: Record<Level, number> = { bad: 0, busy: 1, good: 2, quiet: 3 }

interface Context {
  status: Status
  /** Every daemon has what was written before the latest question. */
  keepsUp: boolean
  nameOf: NameOf
  now: number
}

export function Members({ members, ...context }: Context & { members: readonly Member[] }) {
  const { status, keepsUp } = context
  const peers = new Map(status.peers.map((peer) => [peer.peer, peer]))
  const present = members.filter(({ state }) => state !== 'replaced')
  const missing = present.filter(isMissing).length
  const behind = present.filter((one) => !isMissing(one) && behindOf(one, keepsUp) > 0).length
  const counts = [
    formatNumber(present.length),
    ...(missing === 0 ? [] : [`${formatNumber(missing)} missing`]),
    ...(behind === 0 ? [] : [`${formatNumber(behind)} behind`]),
  ]
  const [showsAll, setShowsAll] = useState(false)
  const urgencyOf = (member: Member): number =>
    URGENCY[memberState(member, peers.get(member.peer ?? ''), context).level]
  const sorted =
    members.length > ROWS_MAX ? members.toSorted((a, b) => urgencyOf(a) - urgencyOf(b)) : members
  const rows = showsAll ? sorted : sorted.slice(0, ROWS_MAX)
  return (
    <section class="panel">
      <h3>
        Daemons <span class="count">{counts.join(' · ')}</span>
      </h3>
      <div class="scroll">
        <table class="members">
          <thead>
            <tr>
              <th scope="col">Name</th>
              <th scope="col">State</th>
              <th scope="col">Details</th>
              <th
                scope="col"
                class="number"
                title="Replication lag: changes that this daemon has and that one lacks"
              >
                Behind
              </th>
              <th scope="col" class="wide">
                Address
              </th>
              <th scope="col" class="wide">
                Version
              </th>
            </tr>
          </thead>
          <tbody>
            {rows.map((member) => (
              <Row
                key={member.peer ?? member.addresses[0]}
                member={member}
                peer={peers.get(member.peer ?? '')}
                {...context}
              />
            ))}
          </tbody>
        </table>
      </div>
      {rows.length < members.length && (
        <p>
          The first {formatNumber(rows.length)} of {formatNumber(members.length)}.{' '}
          <button type="button" onClick={() => setShowsAll(true)}>
            Show all
          </button>
        </p>
      )}
    </section>
  )
}

/** The replication lag of a member. Changes in flight do not count. */
function behindOf({ state, behind = 0 }: Member, keepsUp: boolean): number {
  return keepsUp && state === 'linked' ? 0 : behind
}

function Row({
  member,
  peer,
  ...context
}: Context & { member: Member; peer: PeerStatus | undefined }) {
  const { level, state, details, reason } = memberState(member, peer, context)
  const { behind, addresses, release } = member
  return (
    <tr class={level}>
      <th scope="row">{context.nameOf(member)}</th>
      <td class="state">
        <Sign level={level} /> {state}
      </td>
      <td class="details">
        {details}
        {reason !== undefined && <small>{reason}</small>}
      </td>
      <td class="number">
        {behind === undefined ? '–' : formatNumber(behindOf(member, context.keepsUp))}
      </td>
      <td class="wide mono">{addresses[0]?.replace(/\/p2p\/.*/, '') ?? '–'}</td>
      <td class="wide">{release ?? '–'}</td>
    </tr>
  )
}
