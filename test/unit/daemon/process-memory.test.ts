/** How memory statistics are read from V8 and the operating system. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { totalmem } from 'node:os'
import { mock } from 'node:test'
import v8 from 'node:v8'
import { processMemory } from '../../../src/memory/process-memory.ts'
import type { GcKind } from '../../../src/memory/process-memory.ts'
import { until } from '../../harness/waits.ts'

const MiB = 1024 * 1024

describe('the process memory probe', () => {
  afterEach(() => {
    mock.reset()
    syncBuiltinESMExports()
  })

  it("counts only V8's old generation as used heap", () => {
    const used = {
      old_space: 1,
      new_space: 20,
      large_object_space: 300,
      new_large_object_space: 4000,
    }
    mock.method(v8, 'getHeapSpaceStatistics', () =>
      Object.entries(used).map(([name, bytes]) => ({
        space_name: name,
        space_used_size: bytes,
        space_size: 2 * bytes,
      })),
    )
    syncBuiltinESMExports()
    assert.deepEqual(
      { old: processMemory.heapUsed(), young: processMemory.youngSize() },
      { old: 301, young: 40 },
    )
  })

  for (const [title, limit, expected] of [
    ["the container's hard limit", 16 * MiB, 16 * MiB],
    ['physical RAM if there is no container', '', totalmem()],
    ['physical RAM if the container has no limit', 2 ** 63, totalmem()],
  ] as const) {
    it(`caps the available memory at ${title}, whatever the soft limit of cgroup v1`, () => {
      const files: Record<string, string> = {
        '/proc/self/cgroup': '4:memory:/docker/1\n',
        '/sys/fs/cgroup/memory/memory.limit_in_bytes': `${limit}\n`,
        '/sys/fs/cgroup/memory/memory.soft_limit_in_bytes': `${MiB}\n`,
      }
      mock.method(process, 'constrainedMemory', () => MiB)
      mock.method(fs, 'readFileSync', (file: string) => files[file] ?? '')
      syncBuiltinESMExports()
      assert.equal(processMemory.machineMemory(), expected)
    })
  }

  it('caps the available memory at the limit of a parent cgroup', () => {
    const files: Record<string, string> = {
      '/proc/self/cgroup': '0::/pod/container\n',
      '/sys/fs/cgroup/pod/memory.max': `${MiB}\n`,
    }
    mock.method(fs, 'readFileSync', (file: string) => files[file] ?? 'max\n')
    syncBuiltinESMExports()
    assert.equal(processMemory.machineMemory(), MiB)
  })

  it('notifies its listener of minor GCs and of a forced major GC', async () => {
    const seen: GcKind[] = []
    const end = processMemory.onCollections((collections) => seen.push(...collections))
    try {
      processMemory.collect()
      await until('a full collection is reported', () => seen.includes('full'))
      await until('garbage causes a small one', () => {
        const garbage = Array.from({ length: 100_000 }, (_, i) => [i])
        return garbage.length > 0 && seen.includes('young')
      })
    } finally {
      end()
    }
  })

  it('does not notify its listener of a minor GC that the daemon itself forced', async () => {
    processMemory.collect('young')
    const seen: GcKind[] = []
    const end = processMemory.onCollections((collections) => seen.push(...collections))
    try {
      processMemory.collect('young')
      processMemory.collect()
      await until('a full collection is reported', () => seen.includes('full'))
      assert.equal(seen[0], 'full')
    } finally {
      end()
    }
  })
})
