/** The file descriptors of the process. */
import { readFileSync } from 'node:fs'

/** LevelDB's lock, manifest, log and info log. It bounds the open tables of all stores itself. */
export const FILES_PER_STORE = 4
/** For `default`, clients, peers and the runtime. */
export const FILES_RESERVED = 256

/** RLIMIT_NOFILE; Infinity where it is not known. */
export function openFilesLimit(): number {
  try {
    const limits = readFileSync('/proc/self/limits', 'utf8')
    return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity)
  } catch {
    return Infinity
  }
}
