/** `where-json` on large values answers or refuses, and lets other work run meanwhile. */
import assert from 'node:assert/strict'
import { RequestMemoryBudget } from '../../../src/core/memory/request-memory.ts'
import { utf8 } from '../../harness/control.ts'
import { clear, describeOneMap } from '../../harness/each-map.ts'
import { objectsOf } from '../../harness/entry-views.ts'
import { until } from '../../harness/waits.ts'

const MiB = 1024 * 1024

describeOneMap('control API: where-json on large values', (served) => {
  beforeEach(() => clear(served))

  async function withHeap(heap: number) {
    const budget = new RequestMemoryBudget()
    budget.setFreeMemoryProbe(() => ({ heap, all: Infinity }))
    const { raw } = await served.listen({ memory: budget })
    const count = async (condition: string) => {
      const { body } = await raw('GET', `/v1/keys?count=true&where-json=${condition}`)
      return objectsOf(String(body))[0] as { count?: number; error?: Record<string, string> }
    }
    return { budget, count }
  }

  it('needs little memory for a long string of digits', async () => {
    const { count } = await withHeap(16 * MiB)
    const pixels = '0 1 '.repeat(MiB)
    await served.map.put(utf8('k'), utf8(`{"mean":0.30000000000000004,"pixels":"${pixels}"}`))
    assert.equal((await count('mean=0.30000000000000004')).count, 1)
  })

  it('names the value that it has no memory for, and passes over one that is no JSON', async () => {
    const { budget, count } = await withHeap(8 * MiB)
    await served.map.put(utf8('binary'), Buffer.alloc(8 * MiB, 0xff))
    assert.equal((await count('a=1')).count, 0)
    await served.map.put(utf8('objects'), utf8(`[${'{},'.repeat(200_000)}{"a":1}]`))
    const { error } = await count('a=1')
    assert.equal(error?.['code'], 'MEMORY_FULL')
    assert.match(String(error['message']), /where-json .*objects/)
    assert.equal(budget.freeHeap, 8 * MiB)
  })

  it('lets other work run within one value', async () => {
    const { budget, count } = await withHeap(256 * MiB)
    await served.map.put(utf8('k'), utf8(`{"a":[${'1.5,'.repeat(300_000)}7]}`))
    const counted = count('a>2')
    await until('a timer runs while the value is held', () => budget.freeHeap < 256 * MiB)
    assert.equal((await counted).count, 1)
    assert.equal(budget.freeHeap, 256 * MiB)
  })
})
