/**
 * The maps that the roster gives a daemon: how each is opened, and what a new record changes in those that run.
 *
 * Rules: docs/internals/maps.md#the-daemon
 */
import type { Logger } from 'pino'
import { MAP_BYTES } from '../../api/limits.ts'
import { OWN_MAP } from '../../api/maps.ts'
import type { MapRole } from '../../api/maps.ts'
import type { RosterMap } from '../../api/roster.ts'
import type { DaemonConfig } from '../../config/config.ts'
import type { EngineOptions } from '../../core/contract/settings.ts'
import type { MapNetwork } from '../../net/map-network.ts'
import type { PeerId, Transport } from '../../net/transport.ts'
import type { FleetRoster } from '../../roster/fleet-roster.ts'
import type { WantedMap } from '../../roster/admin/views.ts'
import {
  mapPath,
  openMapDirectory,
  readMapMetadata,
  removeMapDirectories,
  findStoredMaps,
  writeMapMetadata,
} from '../../store/map-directory.ts'
import { readRestoredAt } from '../../store/markers.ts'
import { StoreResourceBudget } from '../../store/store-budget.ts'
import type { StoreDirectory } from '../../store/store-directory.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { VERSION } from '../../version.ts'
import { mapId } from '../engine/cluster.ts'
import type { Cluster } from '../engine/cluster.ts'
import type { SpillPlan } from '../../core/items/value-disk.ts'
import { loadEngine } from '../engine/load-engine.ts'
import { namedMapEngineOptions } from '../engine/options.ts'
import { MapMembers } from '../members/map-members.ts'
import { NO_MEMBERS } from '../members/map-membership.ts'
import { memoryLimit } from '../../memory/memory-monitor.ts'
import type { MapParts } from './hosted-map.ts'
import type { HostedMaps, MapSource } from './hosted-maps.ts'

export interface RosterMapsParts {
  config: DaemonConfig
  cluster: Cluster
  /** The path of the data directory. */
  data: string
  roster: FleetRoster
  network: MapNetwork
  /** Those of `default`. */
  options: EngineOptions
  /** By the member list of `default`, which a leaf does not have. */
  isGone?: (peer: PeerId) => boolean
  log: Logger
}

export class RosterMaps implements MapSource {
  readonly #parts: RosterMapsParts
  readonly #budget: StoreResourceBudget
  #maps: HostedMaps | undefined
  #wanted: { all: readonly WantedMap[]; byName: Map<string, WantedMap> } | undefined
  /** The wanted maps, and how many were dropped, at the latest sweep. */
  #swept: { wanted: ReadonlyMap<string, WantedMap>; dropped: number } | undefined
  #unlisted: string[] = []

  constructor(parts: RosterMapsParts) {
    this.#parts = parts
    this.#budget = new StoreResourceBudget(memoryLimit(parts.config.limits.memory))
  }

  /** From now on the maps follow the roster. */
  followRoster(maps: HostedMaps): void {
    this.#maps = maps
    this.#parts.roster.onChange(() => {
      this.refreshMemberLists()
      void maps.reconcileWithRoster()
    })
  }

  /** Call it when the roster has changed, or a member is gone (N3 holder-list). */
  refreshMemberLists(): void {
    for (const { membership } of this.#maps?.runningMaps() ?? []) membership.refreshMapWriters?.()
  }

  wantedMaps(): ReadonlyMap<string, WantedMap> {
    const all = this.#parts.roster.maps()
    if (this.#wanted?.all !== all)
      this.#wanted = { all, byName: new Map(all.map((map) => [map.name, map])) }
    return this.#wanted.byName
  }

  /** The size limit of a named map. A map that is not in the roster is being created or dropped. */
  sizeLimitOf(name: string): number {
    return this.wantedMaps().get(name)?.bytesMax ?? MAP_BYTES.least
  }

  mapOwnedByThisLeaf(): string | undefined {
    return this.#parts.roster.mapOwnedByThisLeaf()
  }

  explainMissingMap(name: string): string {
    const { roster } = this.#parts
    if (name === OWN_MAP && roster.isLeaf && roster.droppedMaps().has(this.#parts.config.name))
      return 'the own map of this leaf was dropped'
    if (name === OWN_MAP)
      return 'this daemon has no own map: only a leaf that was invited with --own-map has one'
    const quoted = JSON.stringify(name)
    if (roster.droppedMaps().has(name)) return `the map ${quoted} was dropped`
    if (this.wantedMaps().has(name)) return `the map ${quoted} is being opened: try again`
    if (this.#unlisted.includes(name))
      return `the map ${quoted} is on this disk, but the roster does not give it to this daemon: see "hearsay doctor"`
    if (!roster.isLeaf) return `there is no map ${quoted}: "hearsay map list" shows all`
    const own =
      roster.mapOwnedByThisLeaf() === undefined ? '' : `, and --map ${OWN_MAP} chooses its own`
    return `this leaf has no grant for the map ${quoted}: "hearsay map list" shows those that it holds${own}`
  }

  async open(name: string, role: MapRole, spillPlan?: SpillPlan): Promise<MapParts> {
    const { cluster, network } = this.#parts
    const log = this.#parts.log.child({ map: name })
    const map = mapId(cluster.id, name)
    const bytesMax = (): number => this.sizeLimitOf(name)
    const takeShare = () => this.#budget.allocateToStore(bytesMax)
    const data = await openMapDirectory(mapPath(this.#parts.data, map), takeShare)
    const transport = network.transportOf(name)
    try {
      const wasReader = await this.prepareStoreForRole(data, name, role)
      const members = role === 'reader' ? undefined : this.#createMapMembers(name, transport)
      const options = {
        ...namedMapEngineOptions(this.#parts.options, { map, role, members: members?.list }),
        restoredAt: await readRestoredAt(data.path),
        wasReader,
      }
      const loaded = await loadEngine(data, options, log, spillPlan)
      const membership = members ?? NO_MEMBERS
      return { name, data, options, loaded, transport, membership, bytesMax, log }
    } catch (error) {
      await transport.close()
      await data.close()
      throw error
    }
  }

  /**
   * Notes the role in which a store is opened. A reader that may write now begins with an empty store, and a former writer owes a
   * resync (L9 fixed-role). Returns whether the store of a reader was emptied.
   */
  async prepareStoreForRole(data: StoreDirectory, name: string, role: MapRole): Promise<boolean> {
    const before = await readMapMetadata(data.path)
    if (before?.role === role) return false
    if (before === undefined || before.role === 'reader') await data.setAwaitsFirstCommit(true)
    if (before?.role === 'reader') await data.replaceStore([], 'store.replaced')
    const resyncs = before === undefined ? (this.wantedMaps().get(name)?.resyncs ?? 0) : -1
    await writeMapMetadata(data.path, { name, role, resyncs })
    return before?.role === 'reader'
  }

  unlistedMaps(): readonly string[] {
    return this.#unlisted
  }

  async sweepUnlistedMaps(): Promise<void> {
    const { roster, cluster, data } = this.#parts
    const dropped = [...roster.droppedMaps()]
    // A map that was dropped a moment ago is closed by the next update.
    const running = new Set(this.#maps?.runningMaps().map(({ name }) => name))
    const ids = dropped.filter((name) => !running.has(name)).map((name) => mapId(cluster.id, name))
    const wanted = this.wantedMaps()
    if (this.#swept?.wanted === wanted && this.#swept.dropped === ids.length) return
    await this.#findAndReportUnlistedMaps().catch((err: unknown) => {
      this.#parts.log.warn({ err }, 'a map that is not served could not be examined')
    })
    await removeMapDirectories(data, ids)
    this.#swept = { wanted, dropped: ids.length }
  }

  /** The restored maps of this fleet that its roster does not know. */
  async findRestoredMapsNotInRoster(): Promise<RosterMap[]> {
    const { roster, cluster, data } = this.#parts
    return (await this.#findUnwantedMaps())
      .filter(({ at, name }) => at === mapPath(data, mapId(cluster.id, name)))
      .filter(({ name }) => !roster.droppedMaps().has(name))
      .flatMap(({ name, restoredBytesMax: bytesMax }) => (bytesMax ? [{ name, bytesMax }] : []))
  }

  #findUnwantedMaps(): ReturnType<typeof findStoredMaps> {
    const { cluster, data } = this.#parts
    return findStoredMaps(
      data,
      Array.from(this.wantedMaps().keys(), (name) => mapId(cluster.id, name)),
    )
  }

  /**
   * A map is hidden after a restore, after a join of another roster, or when a leaf loses its
   * grant. Only the store of a reader cannot be the last copy of a write.
   */
  async #findAndReportUnlistedMaps(): Promise<void> {
    const { roster, log } = this.#parts
    const found = (await this.#findUnwantedMaps()).filter(({ role }) => role !== 'reader')
    const isDropped = (name: string): boolean => roster.droppedMaps().has(name)
    const dropped = found
      .flatMap(({ name, restoredBytesMax }) => (restoredBytesMax && isDropped(name) ? [name] : []))
      .sort()
    const before = new Set(this.#unlisted)
    this.#unlisted = found.flatMap(({ name }) => (isDropped(name) ? [] : [name])).sort()
    const unlisted = this.#unlisted.filter((name) => !before.has(name))
    if (dropped.length > 0) {
      log.warn(
        { code: 'NO_SUCH_MAP' },
        `restored maps are deleted, because the fleet has dropped them: ${formatTruncatedList(dropped)}. "hearsay --map NEW restore BACKUP --revive --from OLD" writes their values into another map`,
      )
    }
    if (unlisted.length > 0) {
      log.warn(
        { code: 'NO_SUCH_MAP' },
        `maps are kept, but not served until the roster gives them to this daemon: ${formatTruncatedList(unlisted)}. ` +
          (roster.isLeaf
            ? `To deliver their writes, run "hearsay fleet grant ${this.#parts.config.name} --write ${unlisted[0]}" on a member`
            : `After the loss of all disks run "hearsay fleet init", or else "hearsay map create ${unlisted[0]}"`),
      )
    }
  }

  #createMapMembers(name: string, transport: Transport): MapMembers {
    const { config, cluster, roster, options, isGone } = this.#parts
    return new MapMembers({
      self: { peer: options.peerId, name: config.name, release: VERSION },
      hash: cluster.hash,
      forgetAfterMs: config.members?.forgetAfter,
      transport,
      holders: () => roster.membersAndWritersOf(name),
      isLeaf: (peer) => roster.grants.isLeaf(peer),
      ...(isGone && { isGone }),
    })
  }
}
