/** The map: folders and keys on one side, the chosen key on the other. */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { Row, RowFilter } from '../../api/web-ui.ts'
import { folderEndOffsets } from '../../text/folders.ts'
import { formatNumber } from '../../text/quantities.ts'
import type { Member, Status } from '../../api/daemon.ts'
import { DATABASE_NUMBERS, databaseOf, prefixOfDatabase, withoutDatabase } from './databases.ts'
import { NEW_KEY } from './draft.ts'
import type { Drafts } from './draft.ts'
import { Entry } from './entry.tsx'
import { askLeaves } from '../fleet/leaves.tsx'
import { usePolling } from '../hooks.ts'
import type { Go, Route } from '../hooks.ts'
import { List } from './list.tsx'
import { createNameResolver } from '../names.ts'
import { NewKey } from './new-key.tsx'
import { fetchJson, percentDecode, percentEncode, percentEncodeText, formatKey } from '../server.ts'

const TYPING_PAUSE_MS = 200
const REFRESH_MS = 30_000

const askCount = (): Promise<number> => fetchJson('/count')

interface Props {
  place: Route
  go: Go
  drafts: Drafts
  status: Status | undefined
  members: readonly Member[]
}

export function MapView({ place, go, drafts, status, members }: Props) {
  const { prefix, key, filter = {} } = place
  const [version, setVersion] = useState(0)
  const [isNew, setNew] = useState(false)
  const [opensFirst, setOpensFirst] = useState(false)
  const search = useRef<HTMLInputElement>(null)
  const list = useRef<HTMLDivElement>(null)
  // The keys of the status include those of the other databases.
  const count = usePolling(askCount, REFRESH_MS)
  useEffect(count.again, [status?.keys])
  const leaves = usePolling(askLeaves, REFRESH_MS)
  useEffect(leaves.again, [status?.leaves?.listed])
  const nameOf = useMemo(
    () => createNameResolver([...members, ...(leaves.value?.leaves ?? [])]),
    [members, leaves.value],
  )
  const [typed, setTyped] = useState(filter.search ?? '')
  const [where, setWhere] = useState(filter.where ?? '')
  useEffect(() => setTyped(filter.search ?? ''), [filter.search])
  useEffect(() => setWhere(filter.where ?? ''), [filter.where])
  const setFilter = (change: RowFilter): void =>
    go({ ...place, filter: { ...filter, search: typed, ...change } }, 'replace')
  const latestSetFilter = useRef(setFilter)
  latestSetFilter.current = setFilter
  useEffect(() => {
    if (typed === (filter.search ?? '')) return undefined
    const timer = setTimeout(() => latestSetFilter.current({}), TYPING_PAUSE_MS)
    return () => clearTimeout(timer)
  }, [typed])
  const onSearchKey = (event: KeyboardEvent): void => {
    if (event.isComposing || !['Enter', 'ArrowDown'].includes(event.key)) return
    event.preventDefault()
    // A search reads every name. A prefix is found at once, however large the map is.
    if (event.shiftKey && event.key === 'Enter') {
      setTyped('')
      return go({ view: 'map', prefix: prefix + percentEncodeText(typed) })
    }
    setFilter({})
    setOpensFirst(event.key === 'Enter')
    list.current!.focus()
  }
  const label =
    formatKey(prefix) === '' ? 'Search key names' : `Search key names in ${formatKey(prefix)}`
  const show = (shown: string | undefined): void => {
    setNew(shown === NEW_KEY)
    if (shown !== NEW_KEY) go({ ...place, key: shown })
  }
  const open = (row: Row | undefined): void => {
    setOpensFirst(false)
    if (row === undefined) return
    if ('key' in row) return show(row.key)
    setNew(false)
    go({ view: 'map', prefix: row.folder })
  }
  useEffect(() => setNew(false), [key])
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent): void => {
      if ((event.target as Element).closest('input, textarea, dialog') !== null) return
      if (event.key === 'Escape') show(undefined)
      if (event.key !== '/') return
      event.preventDefault()
      search.current?.select()
    }
    document.addEventListener('keydown', onKeyDown)
    return () => document.removeEventListener('keydown', onKeyDown)
  })
  const isOpen = isNew || key !== undefined
  return (
    <div class={`map ${isOpen ? 'open' : ''}`}>
      <section class="panel browse">
        <div class="tools">
          <input
            ref={search}
            type="search"
            aria-label={label}
            placeholder="Search names…  ( / )"
            value={typed}
            autocomplete="off"
            spellcheck={false}
            onInput={({ currentTarget }) => setTyped(currentTarget.value)}
            onKeyDown={onSearchKey}
          />
          <button type="button" class="writes" onClick={() => show(NEW_KEY)}>
            New key
          </button>
          <input
            aria-label="Filter by field"
            placeholder="Filter by field: price<50"
            value={where}
            spellcheck={false}
            onInput={({ currentTarget }) => setWhere(currentTarget.value)}
            onChange={({ currentTarget }) => setFilter({ where: currentTarget.value })}
          />
          <label>
            <input
              type="checkbox"
              checked={filter.conflicts === 'true'}
              onChange={({ currentTarget }) =>
                setFilter({ conflicts: currentTarget.checked ? 'true' : '' })
              }
            />{' '}
            Conflicts
          </label>
        </div>
        <div class="place">
          <Crumbs prefix={prefix} keys={count.value} />
          <select
            aria-label="Database"
            title="Redis clients choose a database with SELECT"
            value={databaseOf(prefix)}
            onChange={({ currentTarget }) => {
              setNew(false)
              go({ view: 'map', prefix: prefixOfDatabase(Number(currentTarget.value)) })
            }}
          >
            {DATABASE_NUMBERS.map((one) => (
              <option key={one} value={one}>
                Database {one}
              </option>
            ))}
          </select>
        </div>
        <List
          {...{ prefix, filter, opensFirst, open }}
          box={list}
          selected={key}
          up={() => go({ view: 'map', prefix: parentOf(prefix) })}
          changed={(keys) => {
            if (keys === undefined || key === undefined || keys.includes(key)) {
              setVersion((n) => n + 1)
            }
          }}
        />
        {drafts.unwritten.length > 0 && (
          <p class="notice drafts writes">
            Not written yet:{' '}
            {drafts.unwritten.map((name) => (
              <button key={name} type="button" onClick={() => show(name)}>
                {name === NEW_KEY ? '(new key)' : formatKey(name)}
              </button>
            ))}
          </p>
        )}
      </section>
      {isNew ? (
        <NewKey prefix={prefix} drafts={drafts} close={() => setNew(false)} made={show} />
      ) : key === undefined ? (
        <section class="panel entry none">
          <p class="empty">Select a key to see its value, who wrote it, and when.</p>
        </section>
      ) : (
        <Entry
          key={key}
          name={key}
          {...{ version, nameOf, drafts }}
          close={() => show(undefined)}
        />
      )}
    </div>
  )
}

/** The folders of a prefix, and what follows the last one. */
function partsOf(prefix: string): string[] {
  const bytes = percentDecode(withoutDatabase(prefix))
  const ends = [...folderEndOffsets(bytes), bytes.length]
  return ends
    .map((end, i) => percentEncode(bytes.subarray(ends[i - 1] ?? 0, end)))
    .filter((part) => part !== '')
}

/** The folder around a prefix. */
function parentOf(prefix: string): string {
  return prefixOfDatabase(databaseOf(prefix)) + partsOf(prefix).slice(0, -1).join('')
}

function Crumbs({ prefix, keys }: { prefix: string; keys: number | undefined }) {
  const parts = partsOf(prefix)
  const root = prefixOfDatabase(databaseOf(prefix))
  return (
    <nav class="crumbs" aria-label="Folders">
      <a href={`#map/${root}`}>
        All keys{keys === undefined || root !== '' ? '' : ` (${formatNumber(keys)})`}
      </a>
      {parts.map((part, i) => (
        <a key={i} href={`#map/${root}${parts.slice(0, i + 1).join('')}`}>
          {formatKey(part)}
        </a>
      ))}
    </nav>
  )
}
