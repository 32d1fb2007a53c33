/** Listings and watches of all maps that a pattern matches. Each line names its map. */
import { setMaxListeners } from 'node:events'
import type { Daemon, DaemonMap, WatchEvent, WatchNotices } from '../../api/daemon.ts'
import { isMapPattern, matchesMapPattern } from '../../api/maps.ts'
import { worstCompleteness } from '../../api/status.ts'
import { HearsayError } from '../../errors.ts'

/** Throws NO_SUCH_MAP if there is none. */
export function mapsMatching({ maps }: Daemon, pattern: string): string[] {
  const names = isMapPattern(pattern)
    ? maps.names().filter((name) => matchesMapPattern(pattern, name))
    : []
  if (names.length > 0) return names
  const message = `no map here matches ${JSON.stringify(pattern)}: "hearsay map list" shows all`
  throw new HearsayError('NO_SUCH_MAP', message)
}

/** Several maps are as complete and as ordered as the worst of them. */
export function worstSyncStateOf(maps: DaemonMap[]): Pick<DaemonMap, 'completeness' | 'order'> {
  return {
    completeness: () => worstCompleteness(maps),
    order: () => maps.map((map) => map.order()).find((state) => state !== 'kept') ?? 'kept',
  }
}

/** Adds the field `map` to each line. A chunk may end anywhere in a line. */
export async function* addMapNameToLines(
  map: string,
  chunks: AsyncIterable<string>,
): AsyncGenerator<string> {
  const start = `{"map":${JSON.stringify(map)},`
  let isAtStart = true
  for await (const chunk of chunks) {
    if (chunk === '') continue
    const text = chunk.replaceAll('\n{', () => `\n${start}`)
    yield isAtStart ? start + text.slice(1) : text
    isAtStart = chunk.endsWith('\n')
  }
}

interface MapWatch {
  map: string
  events: AsyncIterator<WatchEvent>
  /** Whether it has sent all that its map had when it began. */
  hasCaughtUp: boolean
}

type MapWatchResult = { source: MapWatch } & (
  { result: IteratorResult<WatchEvent> } | { error: unknown }
)

/**
 * The changes of all matching maps, also of those that appear later. A cursor belongs to one map, so these events have none, and
 * `after` is absent, `now` or empty. Each map has at most one event waiting, so a slow reader costs what it costs in one map.
 */
export class MultiMapWatch implements AsyncIterable<WatchEvent> {
  readonly #daemon: Daemon
  readonly #prefix: Uint8Array
  readonly #after: string | undefined
  readonly #notices: WatchNotices
  readonly #ended = new AbortController()
  readonly #results: MapWatchResult[] = []
  /** The maps of the beginning that have not caught up. */
  readonly #behind: Set<string>
  #wake: (() => void) | undefined

  /** Listens from this call on. Throws NO_SUCH_MAP, BAD_REQUEST. */
  constructor(
    daemon: Daemon,
    pattern: string,
    options: WatchNotices & { prefix: Uint8Array; after?: string; signal: AbortSignal },
  ) {
    const { prefix, after, signal, checkpoints, keysOnly } = options
    if (after !== undefined && after !== '' && after !== 'now') {
      const message = 'a cursor belongs to one map: with a pattern, after must be empty or "now"'
      throw new HearsayError('BAD_REQUEST', message)
    }
    this.#daemon = daemon
    this.#prefix = prefix
    this.#after = after
    this.#notices = { checkpoints, keysOnly }
    this.#behind = new Set(mapsMatching(daemon, pattern))
    const stopListening = daemon.maps.onChange((map) => {
      if (matchesMapPattern(pattern, map) && daemon.maps.names().includes(map))
        this.#startWatchingMap(map, '')
    })
    setMaxListeners(0, this.#ended.signal)
    this.#ended.signal.addEventListener('abort', () => {
      stopListening()
      this.#wake?.()
    })
    signal.addEventListener('abort', () => this.#ended.abort(), { once: true })
    for (const map of this.#behind) this.#startWatchingMap(map, after ?? 'now')
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<WatchEvent> {
    try {
      if (this.#after === '') yield { key: new Uint8Array(0), notice: 'anew' }
      while (!this.#ended.signal.aborted) {
        const step = this.#results.shift()
        if (step === undefined) await new Promise<void>((wake) => (this.#wake = wake))
        else yield* this.#emitEventsFor(step)
      }
    } finally {
      this.#ended.abort()
    }
  }

  *#emitEventsFor(outcome: MapWatchResult): Generator<WatchEvent> {
    const { source } = outcome
    if ('error' in outcome) {
      // The map was dropped, or this leaf has lost it.
      if (!(outcome.error instanceof HearsayError && outcome.error.code === 'NO_SUCH_MAP'))
        throw outcome.error
    } else if (outcome.result.done !== true) {
      const { notice, cursor: _cursor, ...change } = outcome.result.value
      if (notice === 'anew' && source.hasCaughtUp) {
        const message = `the map ${source.map} has changed too much before its changes were read`
        throw new HearsayError('WATCH_OVERFLOW', message)
      }
      if (change.key.length > 0) yield { ...change, map: source.map }
      else if (notice === 'checkpoint') yield { ...change, notice, map: source.map }
      source.hasCaughtUp ||= notice === 'caught-up'
      this.#requestNextEvent(source)
      if (!source.hasCaughtUp) return
    }
    const isLast = this.#behind.delete(source.map) && this.#behind.size === 0
    if (isLast && this.#after !== undefined) yield { key: new Uint8Array(0), notice: 'caught-up' }
  }

  #startWatchingMap(map: string, afterCursor: string): void {
    const events = this.#openMapWatch(map, afterCursor)
    this.#requestNextEvent({ map, events, hasCaughtUp: false })
  }

  /** A generator, so that a refusal becomes an error of the watch. Its first step runs at once. */
  async *#openMapWatch(map: string, afterCursor: string): AsyncGenerator<WatchEvent> {
    yield* this.#daemon.map(map).watch(this.#prefix, this.#ended.signal, afterCursor, this.#notices)
  }

  #requestNextEvent(source: MapWatch): void {
    const add = (outcome: MapWatchResult): void => {
      this.#results.push(outcome)
      this.#wake?.()
    }
    source.events.next().then(
      (result) => add({ source, result }),
      (error: unknown) => add({ source, error }),
    )
  }
}
