/**
 * The maps that Redis clients use. Each has its own server state, so no subscription, script or
 * cursor spans two (N7 map-routing).
 *
 * A leaf may lose a map, and get it again with another engine. Its clients are disconnected then, and start afresh.
 */
import { committedView } from './db/read-view.ts'
import type { MapPort } from './db/port.ts'
import { ServerState } from './server-state.ts'
import type { ServerStateOptions } from './server-state.ts'

export interface ServedMap extends Pick<ServerStateOptions, 'driver' | 'fleet' | 'publishPubsub'> {
  isSyncing?: () => boolean
  wasRemoved?: () => boolean
  /** Calls the listener with the names of the core whose visible state may have changed. Returns a function that ends that. */
  onChange(listener: (names: Iterable<string>) => void): () => void
}

type Shared = Omit<ServerStateOptions, keyof ServedMap | 'isLoading'> & {
  loadsUntilReady: boolean
}

export class ServedMaps {
  readonly #mapOf: (name: string) => ServedMap
  readonly #shared: Shared
  /** By the driver, because `own` and the name of that map are the same. */
  readonly #served = new Map<MapPort, { name: string; state: ServerState; stop: () => void }>()

  #isStopped = false

  /** @param mapOf throws a `HearsayError` for a map that is not held */
  constructor(mapOf: (name: string) => ServedMap, shared: Shared) {
    this.#mapOf = mapOf
    this.#shared = shared
  }

  /** Throws as `mapOf`. */
  getOrCreateServerState(mapName: string): ServerState {
    const map = this.#mapOf(mapName)
    const { driver, fleet, publishPubsub, isSyncing, wasRemoved } = map
    const known = this.#served.get(driver)
    if (known !== undefined) return known.state
    const isLoading = this.#shared.loadsUntilReady ? isSyncing : undefined
    const own = { driver, fleet, publishPubsub, isSyncing, isLoading, wasRemoved }
    const state = new ServerState({ ...this.#shared, ...own })
    const stop = map.onChange((names) => {
      state.events.publishChanges(names, () => committedView(driver.map, Date.now()))
      state.claims.detectConflicts(names)
    })
    this.#served.set(driver, { name: mapName, state, stop })
    return state
  }

  /** Undefined while the map is not held, and after `stop`: peers still connect during the drain. */
  tryGetServerState(mapName: string): ServerState | undefined {
    if (this.#isStopped) return undefined
    try {
      return this.getOrCreateServerState(mapName)
    } catch {
      return undefined
    }
  }

  /** As `tryGetServerState`, but it creates no state: most maps of a hub never have a Redis client. */
  existingServerStateOf(mapName: string): ServerState | undefined {
    try {
      return this.#served.get(this.#mapOf(mapName).driver)?.state
    } catch {
      return undefined
    }
  }

  /** Ends the states of the maps that are no longer held, and returns them. */
  closeDroppedMaps(): ServerState[] {
    const lost = [...this.#served.values()].filter(
      ({ name, state }) => this.tryGetServerState(name) !== state,
    )
    return lost.map((one) => this.#stopServing(one))
  }

  stop(): void {
    this.#isStopped = true
    for (const one of this.#served.values()) this.#stopServing(one)
  }

  #stopServing({ state, stop }: { state: ServerState; stop: () => void }): ServerState {
    this.#served.delete(state.driver)
    stop()
    state.messages.stop()
    return state
  }
}
