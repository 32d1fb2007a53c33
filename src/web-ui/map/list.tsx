/** Folders and keys. Only the rows on the screen are in the document, however many there are. */
import type { RefObject } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { collectionSummary, formatCounter } from '../../text/data-types.ts'
import { isCollection } from '../../api/data-types.ts'
import type { KeyRow, Row, RowFilter } from '../../api/web-ui.ts'
import { formatByteSize, formatCount, formatNumber } from '../../text/quantities.ts'
import { formatFilter } from '../hooks.ts'
import { databaseOf, prefixOfDatabase } from './databases.ts'
import { RowPages } from './row-pages.ts'
import { streamChanges, fetchRows, formatKey } from '../server.ts'
import { Exact } from './value.tsx'

const ROW_PX = 34
const ROWS_BESIDE = 10
const REFRESH_EVERY_MS = 500
/** After it has repeated a search, the list rests this many times as long, to spare the daemon. */
const SEARCH_REST = 4
/** How long a changed row is marked; the style sheet has the same time. */
const MARKED_MS = 2_000

interface Props {
  prefix: string
  filter: RowFilter
  box: RefObject<HTMLDivElement | null>
  selected: string | undefined
  /** Asks for a call of `open` with the first row, as soon as that is known. */
  opensFirst: boolean
  open: (row: Row | undefined) => void
  up: () => void
  /** Keys that have changed; undefined: perhaps any. */
  changed: (keys: string[] | undefined) => void
}

export function List({ prefix, filter, box, selected, opensFirst, open, up, changed }: Props) {
  const query = formatFilter(filter)
  const [top, setTop] = useState(0)
  const [height, setHeight] = useState(600)
  const [, draw] = useState(0)
  const [active, setActive] = useState(0)
  // A search may read the whole map, so it must end when nobody waits for it.
  const left = useMemo(() => new AbortController(), [prefix, query])
  useEffect(() => () => left.abort(), [left])
  const pages = useMemo(
    () =>
      new RowPages(
        (after) => fetchRows(prefix, query, after, left.signal),
        () => draw((n) => n + 1),
      ),
    [left],
  )
  const marked = useRef(new Map<string, number>())
  const first = Math.max(0, Math.floor(top / ROW_PX) - ROWS_BESIDE)
  const last = Math.ceil((top + height) / ROW_PX) + ROWS_BESIDE
  const shown = useRef([first, last] as [number, number])
  shown.current = [first, last]

  useEffect(() => {
    setActive(0)
    box.current!.scrollTop = 0
  }, [pages])
  useEffect(() => void pages.loadRange(first, last), [pages, first, last])
  useEffect(() => {
    const sized = new ResizeObserver(([entry]) => setHeight(entry!.contentRect.height))
    sized.observe(box.current!)
    return () => sized.disconnect()
  }, [])
  useEffect(() => {
    if (opensFirst && (pages.isLoaded || pages.failure !== undefined)) open(pages.at(0))
  })
  // The open key may be outside of the folder. A second watch would take another of the browser's few connections.
  const isOutside = selected !== undefined && !selected.startsWith(prefix)
  useChanges(isOutside ? prefixOfDatabase(databaseOf(selected)) : prefix, async (keys) => {
    const until = Date.now() + MARKED_MS
    for (const [key, end] of marked.current) if (end < Date.now()) marked.current.delete(key)
    for (const key of keys ?? []) marked.current.set(key, until)
    changed(keys)
    const wanted = filter.search?.toLowerCase() ?? ''
    if (keys?.some((key) => formatKey(key).toLowerCase().includes(wanted)) === false) return
    const began = performance.now()
    await pages.refresh(...shown.current)
    if (query !== '') await pause(SEARCH_REST * (performance.now() - began))
  })

  const move = (to: number): void => {
    const next = Math.max(0, Math.min(pages.length - 1, to))
    setActive(next)
    const element = box.current!
    const y = next * ROW_PX
    if (y < element.scrollTop) element.scrollTop = y
    else if (y + ROW_PX > element.scrollTop + height) element.scrollTop = y + ROW_PX - height
  }
  const onKeyDown = (event: KeyboardEvent): void => {
    const pageRows = Math.max(1, Math.floor(height / ROW_PX) - 1)
    const steps: Record<string, () => void> = {
      ArrowDown: () => move(active + 1),
      ArrowUp: () => move(active - 1),
      PageDown: () => move(active + pageRows),
      PageUp: () => move(active - pageRows),
      Home: () => move(0),
      End: () => move(pages.length - 1),
      ArrowLeft: up,
      Backspace: up,
      ArrowRight: () => choose(active),
      Enter: () => choose(active),
    }
    const step = event.ctrlKey || event.metaKey || event.altKey ? undefined : steps[event.key]
    if (step === undefined) return
    event.preventDefault()
    step()
  }
  const choose = (index: number): void => {
    setActive(index)
    open(pages.at(index))
  }
  const end = Math.min(last, pages.length)
  const indices = Array.from({ length: Math.max(0, end - first) }, (_, i) => first + i)
  return (
    <div
      ref={box}
      class="list"
      role="listbox"
      aria-label="Keys"
      tabIndex={0}
      aria-activedescendant={pages.length > 0 ? `row-${active}` : undefined}
      onKeyDown={onKeyDown}
      onScroll={() => setTop(box.current!.scrollTop)}
    >
      <div class="space" style={{ height: `${pages.length * ROW_PX}px` }}>
        {indices.map((index) => {
          const row = pages.at(index)
          return (
            <div
              key={index}
              id={`row-${index}`}
              role="option"
              aria-selected={row !== undefined && 'key' in row && row.key === selected}
              class={`row ${index === active ? 'active' : ''} ${isMarked(row, marked.current) ? 'changed' : ''}`}
              style={{ top: `${index * ROW_PX}px` }}
              onClick={() => choose(index)}
            >
              {row !== undefined && <RowText row={row} />}
            </div>
          )
        })}
      </div>
      {pages.length === 0 && <Nothing pages={pages} prefix={prefix} query={query} />}
    </div>
  )
}

function isMarked(row: Row | undefined, marked: ReadonlyMap<string, number>): boolean {
  if (row === undefined || marked.size === 0) return false
  const now = Date.now()
  if ('key' in row) return (marked.get(row.key) ?? 0) > now
  return [...marked].some(([key, until]) => until > now && key.startsWith(row.folder))
}

function Nothing({ pages, prefix, query }: { pages: RowPages; prefix: string; query: string }) {
  if (pages.failure !== undefined) return <p class="empty">{pages.failure.message}</p>
  if (!pages.isLoaded && query !== '') {
    return <p class="empty">Searching… Shift+Enter searches by prefix only.</p>
  }
  if (!pages.isLoaded) return <p class="empty">Loading…</p>
  if (query !== '') return <p class="empty">No key here matches.</p>
  if (formatKey(prefix) === '' && prefix !== '') return <p class="empty">This database is empty.</p>
  if (prefix !== '') return <p class="empty">No key has this prefix.</p>
  return (
    <p class="empty">
      The map is empty. Write the first key here, or with <code>hearsay put greeting hello</code>.
    </p>
  )
}

function RowText({ row }: { row: Row }) {
  if ('folder' in row) {
    return (
      <>
        <span class="name folder">{row.name}</span>
        {row.keys !== undefined && (
          <span class="value">
            {row.hasMore ? `${formatNumber(row.keys)}+ keys` : formatCount(row.keys, 'key')}
          </span>
        )}
        <span class="more" aria-hidden="true">
          ›
        </span>
      </>
    )
  }
  const { name, siblings, expiresAt } = row
  return (
    <>
      <span class="name">
        <Exact text={name} />
      </span>
      <span class="value">{contentOf(row)}</span>
      {expiresAt !== undefined && <span class="tag">expires</span>}
      {siblings > 1 && <span class="tag siblings">{siblings} values</span>}
    </>
  )
}

function contentOf({ kind, size = 0, preview, bytes }: KeyRow): string {
  if (isCollection(kind)) return collectionSummary(kind, size)
  if (kind === 'counter') return formatCounter(preview)
  if (preview === '') return bytes === 0 ? '(empty)' : formatByteSize(bytes)
  return preview
}

/** Tells which keys have changed, at most twice a second, while the page is visible. */
function useChanges(prefix: string, onChange: (keys: string[] | undefined) => Promise<void>): void {
  const latest = useRef(onChange)
  latest.current = onChange
  useEffect(() => {
    let watch = new AbortController()
    const run = async ({ signal }: AbortController): Promise<void> => {
      while (!signal.aborted) {
        // Before it begins, anything may have changed.
        let isFirst = true
        try {
          for await (const { keys, more, notice } of streamChanges(prefix, signal)) {
            const isAny = isFirst || more === true || notice === 'back'
            isFirst = false
            if (keys.length === 0 && !isAny) continue
            await latest.current(isAny ? undefined : keys)
            await pause(REFRESH_EVERY_MS)
          }
        } catch {
          // The frame of the page says that nobody answers.
        }
        await pause(1_000)
      }
    }
    const onVisibility = (): void => {
      watch.abort()
      watch = new AbortController()
      // A browser has only six connections to one server, and a hidden page needs none of them.
      if (!document.hidden) void run(watch)
    }
    onVisibility()
    document.addEventListener('visibilitychange', onVisibility)
    return () => {
      watch.abort()
      document.removeEventListener('visibilitychange', onVisibility)
    }
  }, [prefix])
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
