/** The maps that the daemon holds, those with problems first. */
import { useMemo, useState } from 'preact/hooks'
import type { HeldMap } from '../../api/held-maps.ts'
import { MAP_RULES } from '../../api/map-health.ts'
import type { MapProblemKind } from '../../api/problems.ts'
import { formatMapRow } from '../../text/maps.ts'
import { formatNumber } from '../../text/quantities.ts'
import { addressInMap, usePolling } from '../hooks.ts'
import { fetchJson } from '../server.ts'
import { Sign } from '../signs.tsx'
import { Table } from './table.tsx'

const EVERY_MS = 3_000
const PAGE_ROWS = 200

const COLUMNS = [
  ['role', 'Role'],
  ['keys', 'Keys'],
  ['used', 'Used'],
  ['size', 'Size'],
  ['state', 'State'],
] as const

/** The most urgent first. */
const LEVELS = ['bad', 'busy', 'good'] as const

interface Entry {
  name: string
  level: (typeof LEVELS)[number]
  problems: string[]
  /** Absent for a map that is not open. */
  cells?: ReturnType<typeof formatMapRow>
}

async function askMaps(): Promise<Entry[]> {
  const { maps, unopened = [] } = await fetchJson<{ maps: HeldMap[]; unopened?: string[] }>(
    '/v1/maps',
  )
  return [
    ...unopened.map((name): Entry => ({ name, level: 'bad', problems: ['unopened'] })),
    ...maps.map(entryOf),
  ].toSorted((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level))
}

function entryOf(map: HeldMap): Entry {
  const { name, problems = [], completeness } = map
  const needsAttention = problems.some((kind) => MAP_RULES[kind as MapProblemKind]?.isNote !== true)
  const level = needsAttention ? 'bad' : completeness.state === 'complete' ? 'good' : 'busy'
  return { name, level, problems, cells: formatMapRow(map, Date.now()) }
}

export function MapsView() {
  const { value: all, failure } = usePolling(askMaps, EVERY_MS)
  const [search, setSearch] = useState('')
  const [rowsMax, setRowsMax] = useState(PAGE_ROWS)
  // The frame renders every second.
  const [rows, matching] = useMemo(() => {
    const found = (all ?? []).filter((map) => matches(map, search.trim().toLowerCase()))
    return [found.slice(0, rowsMax).map((map) => <Row key={map.name} map={map} />), found.length]
  }, [all, search, rowsMax])
  if (all === undefined) return failure === undefined ? null : <p>{failure.message}</p>
  const troubled = all.filter(({ level }) => level === 'bad').length
  return (
    <section class="panel listing maps">
      <h3>
        Maps{' '}
        <span class="count">
          {formatNumber(all.length)} · {formatNumber(troubled)} with problems
        </span>
      </h3>
      <input
        type="search"
        aria-label="Filter the maps"
        placeholder="Filter by name, state or problem"
        onInput={({ currentTarget }) => {
          setSearch(currentTarget.value)
          setRowsMax(PAGE_ROWS)
        }}
      />
      {matching > rows.length && (
        <p>
          The first {formatNumber(rows.length)} of {formatNumber(matching)}.{' '}
          <button type="button" onClick={() => setRowsMax(rowsMax + PAGE_ROWS)}>
            Show more
          </button>
        </p>
      )}
      <Table titles={['Name', ...COLUMNS.map(([, title]) => title), 'Problems']}>{rows}</Table>
    </section>
  )
}

function matches({ name, cells, problems }: Entry, text: string): boolean {
  return [name, cells?.state, ...problems].some((word) => word?.toLowerCase().includes(text))
}

function Row({ map: { name, level, problems, cells } }: { map: Entry }) {
  return (
    <tr class={level}>
      <th scope="row">
        <Sign level={level} /> <a href={addressInMap(name)}>{name}</a>
      </th>
      {COLUMNS.map(([key, title]) => (
        <td key={key} data-title={title}>
          {cells?.[key] ?? '-'}
        </td>
      ))}
      <td class="problems">
        {problems.length > 0 && (
          <a href={addressInMap(name, 'fleet')} title="What to do">
            {problems.join(', ')}
          </a>
        )}
      </td>
    </tr>
  )
}
