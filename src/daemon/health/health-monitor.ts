/** What a daemon measures about itself besides the map: stalls, lasting differences, memory, the disk. */
import { getHeapStatistics } from 'node:v8'
import type { PeerStatus, Status } from '../../api/daemon.ts'
import { freeBytesForStores } from '../../store/disk-plan.ts'
import type { StoreDirectory } from '../../store/store-directory.ts'
import { measureVolume } from '../../store/volume.ts'
import type { EventLoopMonitor } from './event-loop-monitor.ts'
import { PeerMonitor } from './peer-monitor.ts'
import type { PeerStateDurations } from './peer-monitor.ts'
import { settlesWithin } from '../../util/settles-within.ts'

/** How long a status waits for the sizes on the disk. */
const SIZES_TIMEOUT_MS = 1_000

type DiskSizes = Pick<Status['store'], 'sizeBytes' | 'freeBytes' | 'freeInodes'>

export interface HealthSources {
  /** Shared by all maps of the daemon. */
  loop: EventLoopMonitor
  /** Number of changes seen. */
  dots(): number
}

export class HealthMonitor {
  readonly #sources: HealthSources
  readonly #loop: EventLoopMonitor
  readonly #peers = new PeerMonitor()
  #disk: DiskSizes = { sizeBytes: 0, freeBytes: 0 }
  #reading: Promise<void> | undefined

  constructor(sources: HealthSources) {
    this.#sources = sources
    this.#loop = sources.loop
  }

  /** Adds to each peer for how long it has been linked, behind or different. It also samples them, so call it every second or so. */
  samplePeerStatuses(peers: PeerStatus[]): PeerStatus[] {
    const mono = performance.now()
    this.#peers.observe(peers, this.#sources.dots(), mono)
    return peers.map((peer) => ({ ...peer, ...this.#peers.peerStateDurations(peer, mono) }))
  }

  /** For how long a peer has been linked, behind or different, by the last `samplePeerStatuses`. */
  peerStateDurations(peer: string): PeerStateDurations {
    return this.#peers.peerStateDurations({ peer }, performance.now())
  }

  /** Time since the map last changed, by the samples of `samplePeerStatuses`. */
  get msSinceMapChanged(): number {
    return this.#peers.msSinceMapChanged(performance.now())
  }

  /**
   * The size of the store, and the free space beside it. While the disk cannot be read or does not answer, they are as before:
   * whoever asks then has to learn what else is wrong.
   */
  async diskSizes(data: Pick<StoreDirectory, 'store' | 'path'>): Promise<DiskSizes> {
    await settlesWithin(this.measureDisk(data), SIZES_TIMEOUT_MS)
    return this.#disk
  }

  /** Call it at the start too. Otherwise the first status of a busy daemon would say that nothing is free. Never rejects. */
  measureDisk(data: Pick<StoreDirectory, 'store' | 'path'>): Promise<void> {
    return (this.#reading ??= this.#readDiskSizes(data).finally(() => (this.#reading = undefined)))
  }

  async #readDiskSizes({ store, path }: Pick<StoreDirectory, 'store' | 'path'>): Promise<void> {
    try {
      this.#disk = { sizeBytes: await store.sizeBytes(), ...(await freeSpace(path)) }
    } catch {}
  }

  runtimeStats() {
    const { count, totalMs, recent, last } = this.#loop.stalls()
    const { used_heap_size: heapUsedBytes, heap_size_limit: heapLimitBytes } = getHeapStatistics()
    return {
      upMs: this.#loop.upMs,
      quietMs: this.msSinceMapChanged,
      memory: { rssBytes: process.memoryUsage.rss(), heapUsedBytes, heapLimitBytes },
      eventLoop: {
        stalls: count,
        stalledMs: totalMs,
        recent,
        ...(last === undefined ? {} : { last }),
      },
    }
  }

  /** The stalls of the event loop, as counters for metrics. */
  counters(): Record<string, number> {
    const { count, totalMs } = this.#loop.stalls()
    return { eventLoopStalls: count, eventLoopStalledSeconds: totalMs / 1_000 }
  }
}

/** What this process may still write to the file system of `dir`. Inodes are named only if they are the tighter limit. */
export async function freeSpace(dir: string): Promise<Omit<DiskSizes, 'sizeBytes'>> {
  const volume = await measureVolume(dir)
  const { freeBytes, freeInodes } = volume
  if (freeBytes === Infinity) return { freeBytes: 0 }
  return { freeBytes, ...(freeBytesForStores(volume) < freeBytes && { freeInodes }) }
}
