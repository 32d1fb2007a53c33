/**
 * How large the old generation of the heap may become. V8 reports only its sum with the young generation, which is three
 * semi-spaces. Their size depends on options, on the version of V8 and on the memory of the machine.
 */
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'

const MiB = 1024 * 1024
/** With at most this much memory, V8 up to 13 takes the smallest semi-space. */
const LOW_MEMORY_BYTES = 512 * MiB

/** Node 20, 22, 24 and 26 have V8 11, 12, 13 and 14. */
export const V8_MAJOR = Number.parseInt(process.versions.v8, 10)
/** Whether the heap sizes and the options of this V8 are known. */
export const IS_KNOWN_V8 = V8_MAJOR <= 14

/** V8 chooses it at the start. Asking again would read the files of the cgroup every second. */
let defaultSemiSpace: number | undefined

export function oldGenerationLimit(): number {
  const whole = getHeapStatistics().heap_size_limit
  const given = readNodeSizeFlag('max-old-space-size')
  if (given !== undefined && given < whole) return given
  const semiSpace =
    readNodeSizeFlag('max-semi-space-size') ?? (defaultSemiSpace ??= defaultSemiSpaceBytes())
  return Math.max(whole - 3 * 2 ** Math.ceil(Math.log2(semiSpace)), whole / 3)
}

/** The memory for which Node has sized the heap: that of the machine, or of the process's own cgroup. */
export function machineOrCgroupMemoryBytes(): number {
  const allowed = process.constrainedMemory()
  return allowed > 0 ? Math.min(allowed, totalmem()) : totalmem()
}

function defaultSemiSpaceBytes(): number {
  const memory = machineOrCgroupMemoryBytes()
  const largestKnown = Math.min(memory / 64, 64 * MiB)
  // The daemon takes too little for its maps if this is too large, and runs out of heap if it is too small.
  if (!IS_KNOWN_V8) return 2 * largestKnown
  if (V8_MAJOR === 14) return Math.min(memory / 128, 32 * MiB)
  if (memory <= LOW_MEMORY_BYTES) return MiB
  return V8_MAJOR === 13 ? largestKnown : Math.min(memory / 256, 16 * MiB)
}

/** The value of a size option of Node, in bytes. The last one counts, and 0 means the default. */
export function readNodeSizeFlag(name: string): number | undefined {
  const options = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ').replaceAll('_', '-')
  const last = [...options.matchAll(new RegExp(`--${name}="?(\\d+)`, 'g'))].at(-1)
  return Number(last?.[1] ?? 0) * MiB || undefined
}
