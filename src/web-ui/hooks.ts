/** State that comes from outside: polled answers, the address of the page, the time. */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { RefObject } from 'preact'
import { Refused } from './server.ts'

export interface Polled<T> {
  /** The latest answer; it stays when a later question fails. */
  value?: T
  /** Wall clock when it came. */
  at?: number
  /** Why the latest question failed. */
  failure?: Refused
}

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
      try {
        const value = await ask()
        if (!ended) setPolled({ value, at: Date.now() })
      } catch (error) {
        const failure = error instanceof Refused ? error : new Refused('BAD_REQUEST', String(error))
        if (!ended) setPolled((before) => ({ ...before, failure }))
      }
      isAsking = false
      if (!ended) timer = window.setTimeout(() => void next(), everyMs)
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

/** What the address says: `#map/PREFIX/KEY`, where the parts are percent-encoded bytes. */
export interface Route {
  view: 'fleet' | 'leaves' | 'maps' | 'map'
  prefix: string
  key?: string
}

export function parseRoute(hash: string): Route {
  const [view, prefix = '', key] = hash.replace(/^#/, '').split('/')
  if (view !== 'map')
    return { view: view === 'leaves' || view === 'maps' ? view : 'fleet', prefix: '' }
  return { view, prefix, ...(key === undefined ? {} : { key }) }
}

export function formatRoute({ view, prefix, key }: Route): string {
  if (view !== 'map') return `#${view}`
  return `#map/${prefix}${key === undefined ? '' : `/${key}`}`
}

/** The address of a view of a map, by default of its keys. The page is loaded again, so that nothing of the earlier map stays. */
export function addressInMap(map: string, view: Route['view'] = 'map'): string {
  return `/?map=${encodeURIComponent(map)}${formatRoute({ view, prefix: '' })}`
}

export function useRoute(): [Route, (place: Route) => void] {
  const [hash, setHash] = useState(location.hash)
  useEffect(() => {
    const changed = (): void => setHash(location.hash)
    window.addEventListener('hashchange', changed)
    return () => window.removeEventListener('hashchange', changed)
  }, [])
  return [parseRoute(hash), (place) => (location.hash = formatRoute(place))]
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
