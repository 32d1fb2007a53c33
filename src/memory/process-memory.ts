/** What V8 and the system say about the memory of this process, in bytes. `memory-monitor.ts` decides what follows from it. */
import { totalmem } from 'node:os'
import { constants, PerformanceObserver } from 'node:perf_hooks'
import type { PerformanceEntry } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { STREAMING_SOCKET_BYTES, streamingSockets } from './uncounted-memory.ts'
import { cgroupKernelBytes, cgroupLimit } from './cgroup-limit.ts'
import { oldGenerationLimit } from './heap-limit.ts'

export type GcKind = 'full' | 'young'

export const processMemory = {
  heapLimit: oldGenerationLimit,
  heapUsed,
  youngUsed: youngGenerationUsed,
  youngSize: youngGenerationSize,
  external: externalMemoryUsed,
  footprint,
  machineMemory: totalMemoryOrCgroupLimit,
  collect: collectGarbage,
  onCollections: observeGarbageCollections,
}

export type ProcessMemory = typeof processMemory

/** What is in use in the old generation of the heap. */
function heapUsed(): number {
  return usedBytesInSpaces((space) => !space.startsWith('new'))
}

/** What is in use in the young generation, with garbage. */
function youngGenerationUsed(): number {
  return usedBytesInSpaces((space) => space.startsWith('new'))
}

function usedBytesInSpaces(includesSpace: (space: string) => boolean): number {
  let bytes = 0
  for (const { space_name: name, space_used_size: used } of getHeapSpaceStatistics()) {
    if (includesSpace(name)) bytes += used
  }
  return bytes
}

/** What the young generation takes, in use or not. */
function youngGenerationSize(): number {
  return getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')!.space_size
}

/** Memory outside of the heap that objects on it refer to. */
function externalMemoryUsed(): number {
  return getHeapStatistics().external_memory
}

/** A large write asks for each of its keys. */
const ALLOCATED_MAX_AGE_MS = 1
const KERNEL_MAX_AGE_MS = 1_000
let allocated = { bytes: 0, at: -Infinity }
let kernel = { bytes: 0, at: -Infinity }

/**
 * The heap and what it refers to, with garbage, the kernel's memory, and what sockets may yet take.
 * Not the resident size: that stays high with what the allocator keeps for reuse, and would refuse requests for good.
 */
function footprint(): number {
  const at = performance.now()
  if (at - allocated.at > ALLOCATED_MAX_AGE_MS)
    allocated = { bytes: getHeapStatistics().total_physical_size + externalMemoryUsed(), at }
  if (at - kernel.at > KERNEL_MAX_AGE_MS) kernel = { bytes: cgroupKernelBytes(), at }
  return allocated.bytes + kernel.bytes + streamingSockets.count * STREAMING_SOCKET_BYTES
}

/**
 * Memory of the machine, or the least that a container, pod or slice allows. `process.constrainedMemory()` would
 * include the soft limit of cgroup v1, at which the kernel neither kills nor throttles.
 */
function totalMemoryOrCgroupLimit(): number {
  return Math.min(totalmem(), cgroupLimit())
}

let collector: ((options?: { type: 'minor' }) => void) | undefined

function collectGarbage(collection: GcKind = 'full'): void {
  if (collector === undefined) {
    // V8 offers the function only to contexts that are created after this call.
    setFlagsFromString('--expose-gc')
    collector = runInNewContext('gc') as () => void
  }
  allocated.at = -Infinity
  if (collection === 'full') collector()
  else collector({ type: 'minor' })
}

interface CollectionEntry extends PerformanceEntry {
  detail: { kind: number; flags: number }
}

/**
 * Reports garbage collections soon after they ended, except the young ones that `collectGarbage` forced:
 * those are no sign of load. Returns a function that ends the reports.
 */
function observeGarbageCollections(report: (collections: GcKind[]) => void): () => void {
  const observer = new PerformanceObserver((list) => {
    const entries = list.getEntries() as CollectionEntry[]
    report(
      entries.flatMap(({ detail }): GcKind[] => {
        if (detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR) return ['full']
        return detail.flags & constants.NODE_PERFORMANCE_GC_FLAGS_FORCED ? [] : ['young']
      }),
    )
  })
  observer.observe({ entryTypes: ['gc'] })
  return () => observer.disconnect()
}
