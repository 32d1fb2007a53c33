/** Every leaf of the fleet, those with problems first. */
import { useMemo, useState } from 'preact/hooks'
import type { Leaf, LeafList } from '../../api/daemon.ts'
import { formatLeafRow, formatLeafProblem, adviseOnLeafProblem } from '../../text/leaves.ts'
import { formatNumber } from '../../text/quantities.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { addressInMap, usePolling } from '../hooks.ts'
import { fetchJson } from '../server.ts'
import { Sign } from '../signs.tsx'
import { Table } from './table.tsx'

const EVERY_MS = 3_000

export const askLeaves = (): Promise<LeafList> => fetchJson('/v1/leaves')

const COLUMNS = [
  ['member', 'Member'],
  ['seen', 'Seen'],
  ['version', 'Version'],
  ['clock', 'Clock'],
  ['backlog', 'Backlog'],
  ['map', 'Own map'],
] as const

export function LeavesView() {
  const { value: list, failure } = usePolling(askLeaves, EVERY_MS)
  const [search, setSearch] = useState('')
  // The frame renders every second, and there may be 4,096 rows.
  const rows = useMemo(
    () =>
      (list?.leaves ?? [])
        .filter((leaf) => matches(leaf, search.trim().toLowerCase()))
        .toSorted((a, b) => urgencyOf(b) - urgencyOf(a))
        .map((leaf) => <Row key={leaf.peer} leaf={leaf} />),
    [list, search],
  )
  if (list === undefined) return failure === undefined ? null : <p>{failure.message}</p>
  const troubled = list.leaves.filter(({ problems }) => problems.length > 0).length
  return (
    <section class="panel listing leaves">
      <h3>
        Leaves{' '}
        <span class="count">
          {formatNumber(list.listed)} · {formatNumber(list.connected)} connected ·{' '}
          {formatNumber(troubled)} with problems
        </span>
      </h3>
      <input
        type="search"
        aria-label="Filter the leaves"
        placeholder="Filter by any column"
        onInput={({ currentTarget }) => setSearch(currentTarget.value)}
      />
      {list.unheard.length > 0 && list.connected < list.listed && (
        <p>
          Leaves of {formatTruncatedList(list.unheard)} look offline: a member that is away reports
          none.
        </p>
      )}
      <Table titles={['Name', ...COLUMNS.map(([, title]) => title), 'Problems']}>{rows}</Table>
    </section>
  )
}

function matches({ name, member, release, problems }: Leaf, text: string): boolean {
  const words = [name, member?.name, release, ...problems.map(({ kind }) => kind)]
  return words.some((word) => word?.toLowerCase().includes(text))
}

function urgencyOf({ problems, connected }: Leaf): number {
  return problems.length > 0 ? 2 : Number(!connected)
}

function Row({ leaf }: { leaf: Leaf }) {
  const cells = formatLeafRow(leaf)
  const level = leaf.problems.length > 0 ? 'bad' : leaf.connected ? 'good' : 'quiet'
  return (
    <tr class={level}>
      <th scope="row">
        <Sign level={level} />{' '}
        {leaf.ownMap === undefined ? (
          leaf.name
        ) : (
          <a href={addressInMap(leaf.name)} title={`The keys of the map ${leaf.name}`}>
            {leaf.name}
          </a>
        )}
      </th>
      {COLUMNS.map(([key, title]) => (
        <td key={key} data-title={title}>
          {cells[key]}
        </td>
      ))}
      <td class="problems">
        {leaf.problems.map((problem) => (
          <div key={problem.kind}>
            <strong>{problem.kind}</strong>: {formatLeafProblem(problem)}
            <small>{adviseOnLeafProblem(leaf.name, problem)}</small>
          </div>
        ))}
      </td>
    </tr>
  )
}
