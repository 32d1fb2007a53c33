/**
 * Measures the memory in use, and says how large the maps may become (`memory-budget.ts`, `core/memory/memory-limiter.ts`).
 *
 * Only what is left after a full garbage collection counts: garbage is no reason to refuse a write. So the old generation of the
 * heap is measured directly after each full collection; short-lived objects rarely get there. Between collections this part
 * can only look too large. So a measurement then may raise a limit, but never lowers it.
 *
 * V8 keeps the young generation of the heap as large as it was at the busiest moment: up to 32 MB. It only makes it smaller in a full
 * collection while little is allocated, and that hardly ever happens by itself. So this class requests one when the daemon is idle.
 *
 * Two things kill the process: a full heap, and a machine or container without free memory. By default V8 counts a heap as full
 * when more than four fifths stay in use and collecting frees little. Items are outside of the heap, and their indexes are on it.
 */
import type { MapSizeLimits } from '../core/memory/memory-limiter.ts'
import {
  daemonCaps,
  FILL_SHARES,
  HEAP_RESERVE,
  MACHINE,
  REQUESTS_MIN,
} from '../core/memory/memory-shares.ts'
import type { FreeMemory, RequestMemoryBudget } from '../core/memory/request-memory.ts'
import type { MapRoom } from '../api/daemon.ts'
import { runEverySecond } from '../util/every-second.ts'
import type { CacheBudget } from './cache-budget.ts'
import { MachineRoom } from './machine-room.ts'
import { processMemory } from './process-memory.ts'
import type { ProcessMemory } from './process-memory.ts'

const MiB = 1024 * 1024
/** What the process takes beside its maps and the values in transit. */
const PROGRAM_BYTES = 80 * MiB
/** Values in transit get at least this, however small the limit is: enough for one of 4 MiB. */
const TRANSIT_BYTES_MIN = 37 * MiB
/** How often a garbage collection may be requested, milliseconds: with a large map it takes up to a second. */
const COLLECT_INTERVAL_MS = 60_000
/** If the map is smaller than this share of what it was at the last one, the next is worth it at once. */
const SHRUNK_SHARE = 0.95
/** A collection is repeated after the requests in progress, if they take more than this share of the limit. */
const REQUESTS_SHARE_NOTABLE = 1 / 64
/** The daemon is idle when V8 has not collected young objects for this long. V8 counts the last seconds. */
const IDLE_MS = 20_000
/** An idle collection is worth its time if the young generation is at least this share of the old one: then it is short. */
const YOUNG_SHARE_MIN = 0.25

/** How much memory the daemon may use. `setting`: `limits.memory`. */
export function memoryLimit(setting: number | undefined, memory = processMemory): number {
  if (setting !== undefined) return setting
  const machine = memory.machineMemory()
  const reserve = Math.min(MACHINE.reserveBytes, machine / 2)
  return Math.floor(Math.min(machine * MACHINE.share, machine - reserve))
}

/** The memory of a machine whose default limit this is: what the whole process must stay within. */
function machineMemoryFor(limit: number): number {
  return Math.max(limit / MACHINE.share, limit + Math.min(MACHINE.reserveBytes, limit))
}

/** Moving values to the disk frees no heap. So it goes by the two kinds of memory apart. */
export interface SpillBounds {
  /** What the heap allows, for the memory of the maps together with their values on disk. */
  heap: MapSizeLimits
  /** What the limit and the machine allow, for the memory of the maps. */
  resident: number
}

export interface MemoryMonitorHost {
  /** `limits.memory`: limit for the heap in use and the memory that it refers to. If absent, the machine decides. */
  limit: number | undefined
  /** The memory of all maps, as the core estimates it. */
  mapBytes(): number
  /** The values of all maps that have left memory. */
  diskBytes?(): number
  /** Called before the measurement of each second. */
  everySecond?(): void
  requests: RequestMemoryBudget
  /** Their memory counts as free, because they yield it. */
  caches: CacheBudget
  /** Turns the holes that deletes left in the slabs into garbage. */
  compact(): void
  /** Takes the bounds of all maps together, and a function that says what is free for requests. */
  measured(bounds: MapSizeLimits, spare: () => FreeMemory, spill: SpillBounds): void
}

export class MemoryMonitor {
  readonly #host: MemoryMonitorHost
  readonly #memory: ProcessMemory
  readonly #machine: MachineRoom
  readonly #endObserving: () => void
  readonly #stopPolling: () => void
  readonly #limit: number
  #bounds: MapSizeLimits = { writes: 0, peers: 0 }
  #spillBounds: SpillBounds = { heap: { writes: 0, peers: 0 }, resident: 0 }
  /** Sizes of the map at which nothing would be left for requests. */
  #requestBounds: FreeMemory = { heap: 0, all: 0 }
  /** What requests took at most, before the latest full collection. */
  #requestPeak = 0
  readonly #requestsHeapMin: number
  #limitingResource: MapRoom['boundBy'] = 'heap'
  #collectedAt = -Infinity
  #mapAtCollection = 0
  #repeat: NodeJS.Immediate | undefined
  /** When young objects were last collected; Infinity if the daemon has had its idle collection since. */
  #busyAt = performance.now()

  constructor(host: MemoryMonitorHost, memory = processMemory) {
    this.#host = host
    this.#memory = memory
    this.#machine = new MachineRoom(memory, () => host.caches.dropAll())
    this.#limit = memoryLimit(host.limit, memory)
    this.#requestsHeapMin = REQUESTS_MIN.heapShare * memory.heapLimit()
    this.#endObserving = memory.onCollections((collections) => {
      if (collections.includes('young')) this.#busyAt = performance.now()
      if (!collections.includes('full')) return
      const hadRoom = this.#bounds.writes > host.mapBytes()
      this.#measure(true)
      // The measurement includes the garbage that was made meanwhile, as by building an index. That must refuse no write.
      if (hadRoom && this.#bounds.writes <= host.mapBytes()) this.collectGarbageIfDue()
    })
    this.#stopPolling = runEverySecond(() => {
      host.everySecond?.()
      this.#machine.free(0)
      this.#measure(false)
      this.#collectGarbageIfIdle()
    })
    this.#measure(true)
  }

  stop(): void {
    this.#stopPolling()
    this.#host.requests.ledger.onDrained = undefined
    clearImmediate(this.#repeat)
    this.#endObserving()
  }

  /** What limits the maps. */
  get limitingResource(): MapRoom['boundBy'] {
    return this.#limitingResource
  }

  /** Measures now, for a map that was loaded. If there is no room, collects garbage. */
  measure(): void {
    this.#measure(false)
    if (this.#bounds.writes <= this.#host.mapBytes()) this.collectGarbageIfDue()
  }

  /** Checks whether a garbage collection makes room, unless that was tried a moment ago. */
  collectGarbageIfDue(): void {
    const now = performance.now()
    const map = this.#host.mapBytes()
    const hasShrunk = map < SHRUNK_SHARE * this.#mapAtCollection
    if (now < this.#collectedAt + COLLECT_INTERVAL_MS && !hasShrunk) return
    this.#collectedAt = now
    this.#mapAtCollection = map
    // Otherwise only a commit compacts, and a refused write makes none.
    this.#host.compact()
    this.#collectAndMeasure()
    const { requests } = this.#host
    // Otherwise a pipeline that has long ended would keep the map full until the next one is due.
    if (requests.reservedBytes > REQUESTS_SHARE_NOTABLE * this.#limit)
      requests.ledger.onDrained = () =>
        void (this.#repeat = setImmediate(() => this.#collectAndMeasure()))
  }

  #collectAndMeasure(): void {
    this.#memory.collect()
    this.#measure(true)
  }

  /** The most that requests took around the latest collection. That is soon garbage, so it lowers no limit. */
  #takePeakRequestBytes(): number {
    const before = this.#requestPeak
    this.#requestPeak = this.#host.requests.takePeak()
    return Math.max(before, this.#requestPeak)
  }

  #memoryLeftForRequests(): FreeMemory {
    const map = this.#host.mapBytes()
    const { heap, all } = this.#requestBounds
    return {
      heap: Math.max(heap - map, this.#requestsHeapMin),
      all: Math.min(Math.max(all - map, REQUESTS_MIN.bytes), daemonCaps(this.#limit).requests),
      isExhausted: heap < map,
      // Not by measurement, which would count the garbage of the previous value.
      transit: Math.max(machineMemoryFor(this.#limit) - PROGRAM_BYTES - map, TRANSIT_BYTES_MIN),
      onMachine: this.#machine.free,
    }
  }

  #collectGarbageIfIdle(): void {
    if (performance.now() < this.#busyAt + IDLE_MS) return
    this.#busyAt = Infinity
    if (this.#memory.youngSize() >= YOUNG_SHARE_MIN * this.#memory.heapUsed())
      this.#memory.collect()
  }

  /**
   * V8 sweeps dead buffers concurrently, and counts them until its next collection begins. A young
   * collection promotes live objects, so none is forced while the heap is the tighter limit.
   */
  #collectYoungGenerationIfNeeded(): void {
    const allowed = this.#limit - this.#memory.external()
    if (allowed < FILL_SHARES.writes * this.#memory.heapLimit()) this.#memory.collect('young')
  }

  #measure(collected: boolean): void {
    const cached = this.#host.caches.footprint
    const heap = this.#memory.heapUsed() - cached.heap
    if (collected) this.#collectYoungGenerationIfNeeded()
    const all = heap + this.#memory.external() - cached.external
    const map = this.#host.mapBytes()
    const heapLimit = this.#memory.heapLimit()
    const reserve = Math.min(HEAP_RESERVE.bytes, HEAP_RESERVE.share * heapLimit)
    const ofHeap = (share: number): number => share * (heapLimit - reserve) - heap
    const ofAll = (share: number): number => (share / FILL_SHARES.writes) * this.#limit - all
    const onMachine = this.#machine.mapGrowth(cached.heap + cached.external)
    const found = {
      writes:
        map + Math.min(ofHeap(FILL_SHARES.writes), ofAll(FILL_SHARES.writes), onMachine.writes),
      peers:
        map + Math.min(ofHeap(FILL_SHARES.peersOnHeap), ofAll(FILL_SHARES.peers), onMachine.peers),
    }
    const passing = collected ? this.#takePeakRequestBytes() : 0
    const next = (old: number, now: number): number => Math.max(now, Math.min(old, now + passing))
    const follow = collected ? next : Math.max
    const [before, withDisk] = [this.#spillBounds, map + (this.#host.diskBytes?.() ?? 0)]
    this.#spillBounds = {
      heap: {
        writes: follow(before.heap.writes, withDisk + ofHeap(FILL_SHARES.writes)),
        peers: follow(before.heap.peers, withDisk + ofHeap(FILL_SHARES.peersOnHeap)),
      },
      resident: follow(
        before.resident,
        map + Math.min(ofAll(FILL_SHARES.writes), onMachine.writes),
      ),
    }
    if (collected || found.writes > this.#bounds.writes) {
      const { writes, peers } = this.#bounds
      this.#bounds = { writes: next(writes, found.writes), peers: next(peers, found.peers) }
      this.#requestBounds = {
        heap: next(this.#requestBounds.heap, map + ofHeap(FILL_SHARES.requests)),
        all: next(this.#requestBounds.all, map + ofAll(FILL_SHARES.requests)),
      }
      const other = this.#host.limit === undefined ? 'machine' : 'limits.memory'
      this.#limitingResource =
        ofHeap(FILL_SHARES.writes) <= ofAll(FILL_SHARES.writes) ? 'heap' : other
      if (found.writes === map + onMachine.writes) this.#limitingResource = 'machine'
    }
    this.#host.measured(this.#bounds, () => this.#memoryLeftForRequests(), this.#spillBounds)
  }
}
