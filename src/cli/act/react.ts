/**
 * Reads, acts, and does both again when what was read has changed.
 *
 * Watches only say when to read again. The state always comes from a new reading, which says whether the map is complete,
 * so nothing has to be repaired after a restart of the daemon or a lost disk.
 */
import { setTimeout } from 'node:timers/promises'

import type { ControlClient, ReconnectingWatchEvent } from '../../control/client/client.ts'
import { bytesOfLatin1, latin1Of } from '../../util/latin1.ts'
import { SyncedMapReader } from './synced-map-reader.ts'
import type { TrackedMapView } from './tracked-map-view.ts'
import { backoffMs } from '../../core/base/backoff.ts'

/** Changes that never pause delay the action by at most this many debounce times. */
const DEBOUNCES_MAX = 10
/** A daemon takes a limited number of watchers. Beyond this, one watch of the common prefix replaces all. */
const WATCHES_MAX = 16
const RETRY_MS = { first: 1000, most: 60_000 }

export interface Timing {
  debounceMs: number
  /** How long to wait for a daemon that is absent or syncing. */
  timeoutMs: number
  /** How long a command may run. */
  commandTimeoutMs?: number
}

export interface Reaction<T> {
  /** Only reads; it may run without `act`. */
  read(view: TrackedMapView): Promise<T>
  /** Never runs twice at a time. `retry`: run again with backoff, even without a change. */
  act(result: T): Promise<'done' | 'retry'>
}

/** Runs the loop. It ends only with an error. */
export async function runOnChanges<T>(
  client: ControlClient,
  { debounceMs, timeoutMs }: Timing,
  reaction: Reaction<T>,
): Promise<never> {
  const reader = new SyncedMapReader(client, timeoutMs)
  const changes = new KeyDependencyWatcher(client, () => reader.onConnectionLost())
  const delayMs = DEBOUNCES_MAX * debounceMs
  let dueAt = performance.now() + delayMs
  let failures = 0
  try {
    for (;;) {
      const result = await reader.readWhenSynced(
        (view) => changes.trackReads(view, () => reaction.read(view)),
        () => changes.onSnapshotReadStart(),
      )
      // A change during the reading is debounced like any other.
      if (!changes.hasChangedSinceRead || performance.now() >= dueAt) {
        const isDone = (await reaction.act(result)) === 'done'
        await changes.waitForChange(
          isDone ? undefined : backoffMs(RETRY_MS.first, failures, RETRY_MS.most),
        )
        failures = isDone ? 0 : failures + 1
        dueAt = performance.now() + delayMs
      }
      await changes.waitUntilQuiet(debounceMs, dueAt)
    }
  } finally {
    changes.close()
  }
}

/** Watches the keys that the latest view has read. */
class KeyDependencyWatcher {
  readonly #client: ControlClient
  readonly #onConnectionLost: () => void
  /** The open watches, by their prefix as Latin-1. */
  readonly #watches = new Map<string, AbortController>()
  #view: TrackedMapView | undefined
  /** The latest event of each key, while a view is being read and cannot be compared yet. */
  #eventsDuringRead: Map<string, ReconnectingWatchEvent> | undefined
  /** Monotonic time of the latest change since the view was begun. */
  #changedAt: number | undefined
  #failure: { error: unknown } | undefined
  #wake: (() => void) | undefined

  constructor(client: ControlClient, onConnectionLost: () => void) {
    this.#client = client
    this.#onConnectionLost = onConnectionLost
  }

  get hasChangedSinceRead(): boolean {
    return this.#changedAt !== undefined
  }

  /** Called before each read. From then on, no change of a key that is read is missed. */
  onSnapshotReadStart(): void {
    this.#eventsDuringRead = new Map()
    this.#changedAt = undefined
  }

  /** Runs `read`, which fills `view`. */
  async trackReads<T>(view: TrackedMapView, read: () => Promise<T>): Promise<T> {
    try {
      const result = await read()
      // Nothing has reported the changes before a new watch began.
      if (await this.#ensureWatched(view.prefixesToWatch)) this.#changedAt = -Infinity
      this.#view = view
      const early = [...(this.#eventsDuringRead?.values() ?? [])]
      if (early.some((event) => view.isOutdatedBy(event))) this.#onChange()
      return result
    } finally {
      this.#eventsDuringRead = undefined
    }
  }

  /** Resolves when the view is outdated, or after `timeoutMs`. Throws what has ended a watch. */
  async waitForChange(timeoutMs: number | undefined): Promise<void> {
    if (!this.hasChangedSinceRead && this.#failure === undefined) {
      let timer: NodeJS.Timeout | undefined
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        if (timeoutMs !== undefined) timer = globalThis.setTimeout(resolve, timeoutMs)
      })
      clearTimeout(timer)
    }
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /** Resolves when nothing has changed for `ms`, or at `dueAt`. */
  async waitUntilQuiet(ms: number, dueAt: number): Promise<void> {
    for (;;) {
      const left = Math.min((this.#changedAt ?? -Infinity) + ms, dueAt) - performance.now()
      if (left <= 0) return
      await setTimeout(left)
    }
  }

  close(): void {
    for (const watch of this.#watches.values()) watch.abort()
    this.#watches.clear()
  }

  /**
   * Watches these prefixes, and returns whether a new watch began. Watches only widen, so a template that reads other keys
   * each time comes to rest.
   */
  async #ensureWatched(prefixes: string[]): Promise<boolean> {
    const watched = [...this.#watches.keys()]
    let missing = removeNestedPrefixes([...watched, ...prefixes]).filter(
      (one) => !this.#watches.has(one),
    )
    if (watched.length + missing.length > WATCHES_MAX) {
      missing = [commonPrefix([...watched, ...missing])]
      this.close()
    }
    for (const prefix of missing) await this.#watch(prefix)
    return missing.length > 0
  }

  async #watch(prefix: string): Promise<void> {
    const watch = new AbortController()
    const events = await this.#client.follow(bytesOfLatin1(prefix), { signal: watch.signal })
    this.#watches.set(prefix, watch)
    const consume = async (): Promise<void> => {
      for await (const event of events) this.#onWatchEvent(event)
    }
    consume().catch((error: unknown) => {
      this.#failure = { error }
      this.#wake?.()
    })
  }

  #onWatchEvent(event: ReconnectingWatchEvent): void {
    if (event.notice === 'caught-up') return
    if (event.notice !== undefined) {
      this.#onConnectionLost()
      this.#onChange()
    } else if (this.#eventsDuringRead !== undefined)
      this.#eventsDuringRead.set(latin1Of(event.key), event)
    else if (this.#view?.isOutdatedBy(event) === true) this.#onChange()
  }

  #onChange(): void {
    this.#changedAt = performance.now()
    this.#wake?.()
  }
}

/** The prefixes that do not begin with another one of them. */
function removeNestedPrefixes(prefixes: string[]): string[] {
  const kept: string[] = []
  for (const prefix of prefixes.toSorted()) {
    if (kept.length === 0 || !prefix.startsWith(kept.at(-1)!)) kept.push(prefix)
  }
  return kept
}

function commonPrefix(prefixes: string[]): string {
  return prefixes.reduce((common, prefix) => {
    let length = 0
    while (length < common.length && common[length] === prefix[length]) length++
    return common.slice(0, length)
  })
}
