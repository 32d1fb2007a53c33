/**
 * How large the old generation of the heap may become. V8 reports only its sum with the young generation, which is three
 * semi-spaces. Their size depends on options, on the version of V8 and on the memory of the machine.
 */
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'

const MiB = 1024 * 1024

/** Whether the heap sizes and the options of this V8 are known. Node 26 has V8 14. */
export const IS_KNOWN_V8 = Number.parseInt(process.versions.v8, 10) === 14

let limit: number | undefined
/** V8 chooses it at the start. Asking again would parse Node's options and read the files of the cgroup every second. */
export const oldGenerationLimit = (): number => (limit ??= readOldGenerationLimit())

function readOldGenerationLimit(): number {
  const whole = getHeapStatistics().heap_size_limit
  const given = readNodeSizeFlag('max-old-space-size')
  if (given !== undefined && given < whole) return given
  const semiSpace = readNodeSizeFlag('max-semi-space-size') ?? defaultSemiSpaceBytes()
  return Math.max(whole - 3 * 2 ** Math.ceil(Math.log2(semiSpace)), whole / 3)
}

/** The memory for which Node has sized the heap: that of the machine, or of the process's own cgroup. */
export function machineOrCgroupMemoryBytes(): number {
  const allowed = process.constrainedMemory()
  return allowed > 0 ? Math.min(allowed, totalmem()) : totalmem()
}

function defaultSemiSpaceBytes(): number {
  const memory = machineOrCgroupMemoryBytes()
  // The daemon takes too little for its maps if this is too large, and runs out of heap if it is too small.
  return Math.min(memory / 128, 32 * MiB) * (IS_KNOWN_V8 ? 1 : 4)
}

/** The value of a size option of Node, in bytes. The last one counts, and 0 means the default. */
export function readNodeSizeFlag(name: string): number | undefined {
  const options = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ').replaceAll('_', '-')
  const last = [...options.matchAll(new RegExp(`--${name}="?(\\d+)`, 'g'))].at(-1)
  return Number(last?.[1] ?? 0) * MiB || undefined
}
