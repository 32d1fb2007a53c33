/** The problems of all maps of a daemon, by kind. Its size does not grow with the number of maps. */
import { existsSync } from 'node:fs'
import type { MapProblem, MapsStatus } from '../../api/daemon.ts'
import { MAP_PROBLEMS } from '../../api/map-status.ts'
import type { MapProblemKind } from '../../api/map-status.ts'
import type { HearsayError } from '../../errors.ts'
import { FILES_RESERVED, openFilesLimit } from '../../store/open-files.ts'
import type { HostedMap } from '../maps/hosted-map.ts'
import type { HostedMaps } from '../maps/hosted-maps.ts'
import { nowOfProcess } from '../now.ts'
import { storeProblem } from './health.ts'
import { storeState } from './status.ts'

/** A map that is incomplete, behind or out of order for a shorter time is catching up as usual. */
export const LASTING_MS = 5 * 60_000
/** To see how long a state lasts, the maps are surveyed this often without a question, too. */
const EVERY_MS = 10_000
/** A survey is reused for this long per map, so polling costs the same share of the CPU for any number of maps. */
const REUSE_MS_PER_MAP = 5
const NAMED_MAX = 5
const LEAF_MAPS_MAX = 100
const FILES_PER_MAP = 5

export class MapSurvey {
  readonly #maps: HostedMaps
  readonly #inSettings: readonly string[]
  /** Monotonic time since which a map has not been complete. */
  readonly #incompleteSince = new WeakMap<HostedMap, number>()
  #latest = { at: -Infinity, held: 0, problems: [] as MapProblem[] }
  #filesMax: number | undefined

  /** @param inSettings the maps that sockets and tokens name */
  constructor(maps: HostedMaps, inSettings: readonly string[] = []) {
    this.#inSettings = inSettings
    this.#maps = maps
  }

  /** Call it every second. */
  poll(): void {
    this.#survey(EVERY_MS)
  }

  /** @param leaves how many leaves may connect; undefined on a leaf */
  status(leaves: number | undefined): MapsStatus {
    this.#survey(Math.min(EVERY_MS, REUSE_MS_PER_MAP * this.#latest.held))
    const { held, problems } = this.#latest
    if (leaves === undefined) {
      const each = this.#maps.held().slice(0, LEAF_MAPS_MAX).map(stateOf)
      return { held, problems, each }
    }
    const needed = FILES_RESERVED + leaves + FILES_PER_MAP * (held + this.#maps.failures.size)
    const limit = (this.#filesMax ??= openFilesLimit())
    return { held, problems, ...(limit < Infinity && { openFiles: { needed, limit } }) }
  }

  #survey(reuseMs: number): void {
    const at = nowOfProcess().mono
    if (at - this.#latest.at < reuseMs) return
    const found = new Map<MapProblemKind, MapProblem>()
    const add = (kind: MapProblemKind, name: string, reason: string | true): void => {
      const problem = found.get(kind) ?? { kind, count: 0, names: [] }
      if (problem.count === 0 && reason !== true) problem.reason = reason
      if (problem.count++ < NAMED_MAX) problem.names.push(name)
      found.set(kind, problem)
    }
    for (const [name, { message }] of this.#maps.failures) add('unopened', name, message)
    for (const name of this.#inSettings) {
      try {
        this.#maps.get(name)
      } catch (error) {
        if ((error as HearsayError).code === 'NO_SUCH_MAP') add('not-held', name, true)
      }
    }
    const held = this.#maps.held()
    for (const map of held) {
      const signs = this.#signsOf(map)
      for (const kind of MAP_PROBLEMS) if (signs[kind]) add(kind, map.name, signs[kind])
    }
    const problems = MAP_PROBLEMS.flatMap((kind) => found.get(kind) ?? [])
    this.#latest = { at, held: held.length, problems }
  }

  /** For each problem that the map has: true, or its reason. */
  #signsOf(map: HostedMap): Partial<Record<MapProblemKind, string | boolean | undefined>> {
    const now = nowOfProcess()
    const { view } = map.driver
    const { resyncFile } = map
    const order = view.order(now)
    if (map.completeness().state === 'complete') this.#incompleteSince.delete(map)
    else if (!this.#incompleteSince.has(map)) this.#incompleteSince.set(map, now.mono)
    const isDiverged = view.divergence !== undefined
    return {
      'store-failing': storeProblem(storeState(map.driver)),
      'store-damaged': map.wasDamaged,
      'removals-held': view.doubts().removals > 0,
      resynced: resyncFile !== undefined && existsSync(resyncFile) && resyncFile,
      diverged: isDiverged,
      'readers-diverged': view.readers().some((reader) => reader.isDiverged),
      full: map.driver.room.nearlyFull,
      incomplete:
        !isDiverged && now.mono - (this.#incompleteSince.get(map) ?? Infinity) >= LASTING_MS,
      // A leaf on a slow link may need long to hand its writes over.
      behind: map.peers().some(({ role, behindMs = 0 }) => !role && behindMs >= LASTING_MS),
      'out-of-order':
        (order.state !== 'kept' && order.forMs >= LASTING_MS) ||
        (view.counters()['orderWrittenOff'] ?? 0) > 0,
    }
  }
}

function stateOf(map: HostedMap): NonNullable<MapsStatus['each']>[number] {
  const { name, role, driver } = map
  const diverged = driver.view.divergence !== undefined
  return { name, role, completeness: map.completeness(), diverged }
}
