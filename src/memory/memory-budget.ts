/**
 * Divides the memory of a daemon among its maps. The monitor says how much all maps together may take. Each map may take
 * what the others leave, and a named one no more than its size.
 *
 * The shares are set every second. In between, several maps may take the same free memory. So named maps stop growing before
 * `default` does, and that margin also keeps `default` writable (N4 map-isolation).
 */
import type { MapRoom } from '../api/daemon.ts'
import type { MapSizeLimits } from '../core/memory/memory-limiter.ts'
import {
  DEFAULT_RESERVE_SHARE,
  HEAP_SHARE,
  INDEXES_SHARE,
  NAMED_SHARES,
  SPILL_SHARES,
} from '../core/memory/memory-shares.ts'
import type { Replica } from '../core/map/replica.ts'
import { RequestMemoryBudget } from '../core/memory/request-memory.ts'
import type { FreeMemory } from '../core/memory/request-memory.ts'
import type { SpillPlan, ValueDisk } from '../core/items/value-disk.ts'
import { CacheBudget } from './cache-budget.ts'
import { MemoryMonitor, memoryLimit } from './memory-monitor.ts'
import type { SpillBounds } from './memory-monitor.ts'
import { processMemory } from './process-memory.ts'
import { excessOfLoad, spillInBackground } from './spill.ts'
import type { SpillingReplica } from './spill.ts'

/** Peers may fill a named map beyond its size by this factor, so that concurrent writes near the limit still converge. */
const PEERS_FACTOR = 1.25
/** If less than this share of a map's budget is free, an operator should act. */
const NEARLY_FULL_SHARE = 0.05
/** After a refused write a map counts as nearly full for this long, even if a garbage collection has made some room. */
const REFUSED_RECENTLY_MS = 60_000

/** A new map below this size gets its share of the latest measurement. A measurement visits all maps, and a start may open thousands. */
const SMALL_MAP_BYTES = 1024 * 1024

type MeasuredValueDisk = ValueDisk & { readonly sizeBytes: number; wantedBytes: number }

export interface BudgetedMap {
  replica(): Pick<Replica, 'bytes' | 'memory'> & { compact(): void } & SpillingReplica
  /** The size of a named map. */
  bytesMax?: (() => number) | undefined
  /** Called about once a second. */
  onMeasured?(): void
}

export interface MemoryShare {
  room(): MapRoom
  /** A write was refused because the map is full. */
  onWriteRefused(): void
  /** Lets the caches yield what the map has grown by, without waiting for the next measurement. */
  onCommitted(): void
  stop(): void
}

export class MemoryBudget {
  /** For the requests of all maps and listeners, and the messages of peers that are kept in part. */
  readonly requests = new RequestMemoryBudget()
  /** A collection that has begun still counts a dropped cache. As with the peak of requests, that must lower no limit. */
  readonly caches = new CacheBudget((bytes) => (this.requests.ledger.peakBytes += bytes))
  readonly #setting: number | undefined
  readonly #limit: number
  readonly #memory: typeof processMemory
  readonly #disk: MeasuredValueDisk | undefined
  /** What all maps together may keep in memory, by the latest measurement. */
  #residentBound = Infinity
  /** The memory of the open maps, and of those that are being loaded. */
  #openBytes = 0
  #loadingBytes = 0
  /** The limit, or the heap if that is less. */
  readonly #tighterLimit: number
  /** The memory of `default` when named maps last had room, or less if it has shrunk since. */
  #defaultBaseBytes = 0
  readonly #maps = new Set<BudgetedMap>()
  /** It runs while there are maps. */
  #monitor: MemoryMonitor | undefined
  /** Sets the bounds of one map, by the latest measurement. */
  #setBounds: (map: BudgetedMap) => void = () => undefined

  /**
   * @param limit the setting `limits.memory`
   * @param disk where the values of all maps go that leave memory
   */
  constructor(limit: number | undefined, memory = processMemory, disk?: MeasuredValueDisk) {
    this.#disk = disk
    this.#setting = limit
    this.#limit = memoryLimit(limit, memory)
    this.#memory = memory
    this.#tighterLimit = Math.min(this.#limit, memory.heapLimit())
    this.requests.ledger.setLimit(this.#limit)
  }

  /** Keeps the bounds of a map up to date, until `stop`. */
  registerMap(map: BudgetedMap): MemoryShare {
    this.#maps.add(map)
    map.replica().memory.requests = this.requests
    const monitor = (this.#monitor ??= this.#startMonitor())
    if (this.#maps.size > 1 && map.replica().bytes < SMALL_MAP_BYTES) this.#setBounds(map)
    else monitor.measure()
    /** The latest refused write. It says nothing about a map that was resized since. */
    let refused: { at: number; size: number | undefined; isByDisk: boolean } | undefined
    const wasRefused = (): boolean =>
      refused !== undefined &&
      refused.size === map.bytesMax?.() &&
      performance.now() < refused.at + REFUSED_RECENTLY_MS
    const isAtSize = (): boolean => map.replica().memory.capacity === map.bytesMax?.()
    let committedBytes = memoryBytesOf(map.replica())
    return {
      room: () => {
        const { bytes: mapBytes, diskBytes, memory } = map.replica()
        const disk = this.#disk
        const mapBytesMax = Math.max(0, Math.floor(memory.forecastCapacity))
        const freeBytes = Math.floor(memory.capacity) - mapBytes
        const isTight = memory.isBoundByDisk
          ? mapBytesMax - mapBytes <= NEARLY_FULL_SHARE * mapBytesMax
          : freeBytes <= NEARLY_FULL_SHARE * Math.max(0, memory.budgetBytes)
        // The room on a disk is exact, so a refusal counts only while that write would not fit.
        const isRefusing =
          wasRefused() && (!refused!.isByDisk || freeBytes < memory.lastRejectedWriteBytes)
        const nearlyFull = isTight || isRefusing || memory.isSkippingItems
        const isByDisk = nearlyFull && memory.isBoundByDisk
        const other =
          memory.forecastCapacity === map.bytesMax?.() ? 'size' : monitor.limitingResource
        return {
          mapBytes,
          mapBytesMax,
          nearlyFull,
          boundBy: isByDisk ? 'disk' : other,
          ...(disk && {
            valuesOnDisk: {
              bytes: diskBytes,
              fileBytes: disk.sizeBytes,
              roomBytes: disk.roomBytes,
            },
          }),
        }
      },
      onWriteRefused: () => {
        const isByDisk = map.replica().memory.isBoundByDisk
        refused = { at: performance.now(), size: map.bytesMax?.(), isByDisk }
        if (!isAtSize() && !isByDisk) monitor.collectGarbageIfDue()
      },
      onCommitted: () => {
        const bytes = memoryBytesOf(map.replica())
        this.caches.takeRoom(bytes - committedBytes)
        committedBytes = bytes
      },
      stop: () => {
        // Its last commit may never end.
        map.replica().memory.releaseCommitReservations()
        if (!this.#maps.delete(map) || this.#maps.size > 0) return
        monitor.stop()
        this.#monitor = undefined
      },
    }
  }

  /** Applies the sizes that the maps have now, without waiting for the next measurement. */
  applyMapSizeLimits(): void {
    this.#maps.forEach(this.#setBounds)
  }

  /** Runs the load of a further map. Loads that overlap share what the open maps leave. */
  async withSpillPlan<T>(load: (plan: SpillPlan | undefined) => Promise<T>): Promise<T> {
    let ownBytes = 0
    const excessBytes = (bytes: number): number => {
      this.caches.takeRoom(bytes - ownBytes)
      this.#loadingBytes += bytes - ownBytes
      ownBytes = bytes
      const bound = SPILL_SHARES.commit * this.#residentBound
      return excessOfLoad(this.#disk!, this.#openBytes + this.#loadingBytes, bound, this.#limit)
    }
    try {
      return await load(this.#disk && { disk: this.#disk, excessBytes })
    } finally {
      this.#loadingBytes -= ownBytes
      this.#openBytes += ownBytes
    }
  }

  #sum(of: (replica: ReturnType<BudgetedMap['replica']>) => number): number {
    let total = 0
    for (const map of this.#maps) total += of(map.replica())
    return total
  }

  #spill(): void {
    const disk = this.#disk
    if (disk === undefined) return
    const excess = this.#sum(memoryBytesOf) - SPILL_SHARES.background * this.#residentBound
    // Deletes lower what the loads still need. New writes must not raise it again.
    disk.wantedBytes = Math.min(disk.wantedBytes, disk.usedBytes + this.#loadingBytes + excess)
    const replicas = Array.from(this.#maps, (map) => map.replica())
    if (spillInBackground(disk, replicas, excess)) this.#monitor?.collectGarbageIfDue()
  }

  #startMonitor(): MemoryMonitor {
    const host = {
      limit: this.#setting,
      mapBytes: () => this.#sum(memoryBytesOf),
      diskBytes: () => this.#sum(diskBytesOf),
      everySecond: () => this.#spill(),
      requests: this.requests,
      caches: this.caches,
      compact: () => this.#maps.forEach((map) => map.replica().compact()),
      measured: (bounds: MapSizeLimits, spare: () => FreeMemory, spill: SpillBounds) =>
        this.#divideBudget(bounds, spare, spill),
    }
    return new MemoryMonitor(host, this.#memory)
  }

  #divideBudget(bounds: MapSizeLimits, spare: () => FreeMemory, spill: SpillBounds): void {
    const total = (this.#openBytes = this.#sum(memoryBytesOf))
    const heapBounds = shifted(spill.heap, -this.#sum(diskBytesOf))
    this.#residentBound = spill.resident
    this.caches.setRoom(INDEXES_SHARE * bounds.writes - total)
    this.requests.setFreeMemoryProbe(spare)
    this.#setBounds = (map) => {
      const { memory, diskBytes } = map.replica()
      const own = memoryBytesOf(map.replica())
      const size = map.bytesMax?.() ?? Infinity
      const others = size === Infinity ? this.#chargedToDefault(own, total, bounds) : total - own
      const shareOf = ({ writes, peers }: MapSizeLimits): MapSizeLimits =>
        size === Infinity
          ? { writes, peers }
          : { writes: NAMED_SHARES.writes * writes, peers: NAMED_SHARES.peers * writes }
      memory.residentBytesMax = SPILL_SHARES.commit * spill.resident - (total - own)
      memory.heapShareBytes = HEAP_SHARE * this.#tighterLimit
      memory.set(
        { writes: size, peers: PEERS_FACTOR * size },
        shifted(shareOf(bounds), -others),
        shifted(shareOf(heapBounds), diskBytes - others),
      )
      map.onMeasured?.()
    }
    this.#maps.forEach(this.#setBounds)
  }

  /** The memory of named maps, less what they have taken of the reserve of `default`. */
  #chargedToDefault(own: number, total: number, { writes }: MapSizeLimits): number {
    const haveRoom = total < NAMED_SHARES.peers * writes
    this.#defaultBaseBytes = haveRoom ? own : Math.min(own, this.#defaultBaseBytes)
    const named = total - own
    const reserve = Math.min(named, DEFAULT_RESERVE_SHARE * this.#tighterLimit)
    return named === 0 ? 0 : Math.min(named, writes - this.#defaultBaseBytes - reserve)
  }
}

function shifted({ writes, peers }: MapSizeLimits, bytes: number): MapSizeLimits {
  return { writes: writes + bytes, peers: peers + bytes }
}

function diskBytesOf({ diskBytes }: SpillingReplica): number {
  return diskBytes
}

function memoryBytesOf({ bytes, memory }: ReturnType<BudgetedMap['replica']>): number {
  return bytes - memory.overcountBytes
}
