/** State that comes from outside: polled answers, the address of the page, the time. */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { RefObject } from 'preact'
import type { RowFilter } from '../api/web-ui.ts'
import { isOutage, Refused } from './server.ts'

export interface Polled<T> {
  /** The latest answer; it stays when a later question fails. */
  value?: T
  /** Wall clock when it came. */
  at?: number
  /** Why the latest question failed. */
  failure?: Refused
}

const OUTAGE_RETRY_MS = 2_000

/** Asks now and `everyMs` after each answer, but not while the page is hidden. */
export function usePolling<T>(
  ask: () => Promise<T>,
  everyMs: number,
): Polled<T> & { again: () => void } {
  const [polled, setPolled] = useState<Polled<T>>({})
  const again = useRef(() => {})
  useEffect(() => {
    let timer = 0
    let isAsking = false
    let ended = false
    const next = async (): Promise<void> => {
      if (isAsking || ended || document.hidden) return
      clearTimeout(timer)
      isAsking = true
      let pauseMs = everyMs
      try {
        const value = await ask()
        if (!ended) setPolled({ value, at: Date.now() })
      } catch (error) {
        const failure = error instanceof Refused ? error : new Refused('BAD_REQUEST', String(error))
        if (!ended) setPolled((before) => ({ ...before, failure }))
        if (isOutage(failure)) pauseMs = Math.min(everyMs, OUTAGE_RETRY_MS)
      }
      isAsking = false
      if (!ended) timer = window.setTimeout(() => void next(), pauseMs)
    }
    const onVisibility = (): void => void next()
    again.current = onVisibility
    onVisibility()
    document.addEventListener('visibilitychange', onVisibility)
    return () => {
      ended = true
      clearTimeout(timer)
      document.removeEventListener('visibilitychange', onVisibility)
    }
  }, [everyMs])
  return { ...polled, again: () => again.current() }
}

/** What the address says: `#map/PREFIX/KEY?FILTER`, where the parts are percent-encoded bytes. */
export interface Route {
  view: 'fleet' | 'leaves' | 'maps' | 'map'
  prefix: string
  key?: string | undefined
  filter?: RowFilter
}

export function parseRoute(hash: string): Route {
  const [path = '', query] = hash.replace(/^#/, '').split('?')
  const [view, prefix = '', key] = path.split('/')
  if (view !== 'map')
    return { view: view === 'leaves' || view === 'maps' ? view : 'fleet', prefix: '' }
  return { view, prefix, key, filter: Object.fromEntries(new URLSearchParams(query)) }
}

export function formatRoute({ view, prefix, key, filter }: Route): string {
  if (view !== 'map') return `#${view}`
  const query = formatFilter(filter)
  return `#map/${prefix}${key === undefined ? '' : `/${key}`}${query && `?${query}`}`
}

/** A query string; empty if nothing is filtered. */
export function formatFilter(filter: RowFilter = {}): string {
  return String(new URLSearchParams(Object.entries(filter).filter(([, text]) => text !== '')))
}

/** The address of a view of a map, by default of its keys. The page is loaded again, so that nothing of the earlier map stays. */
export function addressInMap(map: string, view: Route['view'] = 'map'): string {
  return `/?map=${encodeURIComponent(map)}${formatRoute({ view, prefix: '' })}`
}

/** With `replace`, the browser's history gets no new entry. */
export type Go = (place: Route, how?: 'assign' | 'replace') => void

export function useRoute(): [Route, Go] {
  const [hash, setHash] = useState(location.hash)
  useEffect(() => {
    const changed = (): void => setHash(location.hash)
    window.addEventListener('hashchange', changed)
    return () => window.removeEventListener('hashchange', changed)
  }, [])
  const go: Go = (place, how = 'assign') => {
    location[how](formatRoute(place))
    setHash(location.hash)
  }
  return [parseRoute(hash), go]
}

/** Focuses the control at which the user begins. */
export function useFocus<T extends HTMLElement>(): RefObject<T | null> {
  const control = useRef<T>(null)
  useEffect(() => control.current?.focus(), [])
  return control
}

/** The wall clock, read again every second. */
export function useNow(): number {
  const [now, setNow] = useState(Date.now())
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1_000)
    return () => clearInterval(timer)
  }, [])
  return now
}
