/** How the numbers of V8 and of the system are read. */
import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import { totalmem } from 'node:os'
import { mock } from 'node:test'
import v8 from 'node:v8'
import { processMemory } from '../../src/daemon/process-memory.ts'
import type { Collection } from '../../src/daemon/process-memory.ts'
import { until } from '../support/control.ts'

const MiB = 1024 * 1024

describe('the memory of the process', () => {
  afterEach(() => {
    mock.reset()
    syncBuiltinESMExports()
  })

  for (const [whole, old] of [
    [1048, 1000],
    [60, 20],
  ] as const) {
    it(`has ${old} MiB for old objects in a heap of ${whole} MiB`, () => {
      mock.method(v8, 'getHeapStatistics', () => ({ heap_size_limit: whole * MiB }))
      syncBuiltinESMExports()
      assert.equal(processMemory.heapLimit() / MiB, old)
    })
  }

  it('counts only old objects as in use', () => {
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

  for (const [title, allowed, expected] of [
    ['its container', MiB, MiB],
    ['the machine without a container', 0, totalmem()],
    ['the machine in a container without a limit', 2 ** 64, totalmem()],
  ] as const) {
    it(`is limited by ${title}`, () => {
      mock.method(process, 'constrainedMemory', () => allowed)
      assert.equal(processMemory.machineMemory(), expected)
    })
  }

  it('reports the collections of young garbage, and a full one on request', async () => {
    const seen: Collection[] = []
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
})
