/** The memory limit that control groups put on this process. Node reads only that of its own group, not of a slice or pod above. */
import { readFileSync } from 'node:fs'
import path from 'node:path'

/** The lowest limit in bytes; Infinity without one. `root` is that of the file system. */
export function cgroupLimit(root = '/'): number {
  const read = (...names: string[]): string => readIfPresent(root, ...names)
  const limits: (string | undefined)[] = []
  for (const line of read('proc/self/cgroup').split('\n')) {
    const [, controllers, own] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? []
    if (controllers === undefined || own === undefined) continue
    for (const group of listCgroupAncestors(own)) {
      if (controllers === '') {
        // Version 2. Above `memory.high` the process is throttled until it hardly runs.
        limits.push(read('sys/fs/cgroup', group, 'memory.max'))
        limits.push(read('sys/fs/cgroup', group, 'memory.high'))
      } else if (controllers.split(',').includes('memory')) {
        const stat = read('sys/fs/cgroup/memory', group, 'memory.stat')
        limits.push(/^hierarchical_memory_limit (\d+)$/m.exec(stat)?.[1])
        limits.push(read('sys/fs/cgroup/memory', group, 'memory.limit_in_bytes'))
      }
    }
  }
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0))
}

/**
 * What the kernel holds for the process's own group of version 2, and cannot reclaim. That includes
 * what a client of a Unix socket has not read, also after the daemon has closed its end.
 */
export function cgroupKernelBytes(root = '/'): number {
  const own = /^0::(.*)$/m.exec(readIfPresent(root, 'proc/self/cgroup'))?.[1]
  const group = own === undefined ? undefined : listCgroupAncestors(own).at(-1)
  const stat = group === undefined ? '' : readIfPresent(root, 'sys/fs/cgroup', group, 'memory.stat')
  const field = (name: string): number =>
    Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(stat)?.[1] ?? 0)
  return Math.max(0, field('kernel') - field('slab_reclaimable')) + field('sock')
}

function readIfPresent(...names: string[]): string {
  try {
    return readFileSync(path.join(...names), 'utf8')
  } catch {
    // Another system, a group without the controller, or one outside of the container.
    return ''
  }
}

/** A group and all above it. None for a group outside of the cgroup namespace: the visible ones are not its parents. */
function listCgroupAncestors(group: string): string[] {
  const names = group.split('/').filter((name) => name !== '')
  if (names.includes('..')) return []
  return Array.from({ length: names.length + 1 }, (_, depth) => names.slice(0, depth).join('/'))
}
