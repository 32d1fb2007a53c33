/** What `fleet grant` and `hearsay map` do in the daemon. */
import type { GrantRequest, MapRequest } from '../../api/requests.ts'
import type { Granted, MapChanged } from '../../api/roster.ts'
import {
  mapsMatching,
  planMapCreation,
  planMapDrop,
  planMapResync,
  statementsToGrantAccess,
  statementsToResizeMaps,
  summariseMapAccess,
} from '../records/map-changes.ts'
import type { MapStatement } from '../records/records.ts'
import type { Roster } from '../records/roster.ts'

interface MapAdminHost {
  roster(): Roster
  /** Signs and saves the records of `plan`, and returns whether there were any. `prepare` runs after all checks. */
  signAndCommit(
    plan: (roster: Roster) => MapStatement[],
    prepare?: () => Promise<void>,
  ): Promise<boolean>
  createStore(map: string): Promise<void>
}

export class MapAdmin {
  readonly #host: MapAdminHost

  constructor(host: MapAdminHost) {
    this.#host = host
  }

  async grant(mapAccess: GrantRequest): Promise<Granted> {
    const changed = await this.#host.signAndCommit((roster) =>
      statementsToGrantAccess(roster, mapAccess),
    )
    return { changed, ...summariseMapAccess(this.#host.roster(), mapAccess) }
  }

  async createMap(request: MapRequest): Promise<MapChanged> {
    const { name } = request
    if (name.endsWith('*')) return this.#resizeMaps(request)
    // The store is created even if the roster has the map, because its creator may have died before any peer had a
    // copy, and new replicas wait for a first sync (N1 map-creation).
    const create = (): Promise<void> => this.#host.createStore(name)
    const changed = await this.#host.signAndCommit(
      (roster) => planMapCreation(roster, request),
      create,
    )
    return this.#buildMapChangeResult(name, changed)
  }

  /** All maps are resized in one commit, so that each connected daemon gets one update of the roster. */
  async #resizeMaps(request: MapRequest): Promise<MapChanged> {
    let resized = 0
    const changed = await this.#host.signAndCommit((roster) => {
      const statements = statementsToResizeMaps(roster, request)
      resized = statements.length
      return statements
    })
    const { name } = request
    return {
      name,
      changed,
      matched: mapsMatching(this.#host.roster(), name).length,
      resized,
    }
  }

  async dropMap(name: string): Promise<MapChanged> {
    const changed = await this.#host.signAndCommit((roster) => planMapDrop(roster, name))
    return this.#buildMapChangeResult(name, changed)
  }

  async resyncMap(name: string): Promise<MapChanged> {
    const changed = await this.#host.signAndCommit((roster) => planMapResync(roster, name))
    return this.#buildMapChangeResult(name, changed)
  }

  #buildMapChangeResult(name: string, changed: boolean): MapChanged {
    const bytesMax = this.#host.roster().maps.sizeLimitsByMap.get(name)
    return { name, changed, ...(bytesMax !== undefined && { bytesMax }) }
  }
}
