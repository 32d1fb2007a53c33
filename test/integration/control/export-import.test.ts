/** An import of an export gives the same map, whatever it contains. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'

import { ImportRun } from '../../../src/import/import-run.ts'
import { SkipReport } from '../../../src/import/file-key.ts'
import { readKeys } from '../../../src/import/read-file.ts'
import type { Mutation } from '../../../src/api/daemon.ts'
import { collect } from '../../harness/control.ts'
import { clear, describeEachMap } from '../../harness/each-map.ts'
import { SCALE } from '../../harness/scale.ts'

const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 20 }),
  fc.string({ unit: 'binary', maxLength: 10 }).map((text) => Buffer.from(text)),
  fc
    .constantFrom('', '{"key":"a"}', '\r\n', '\ufeff', 'a,b', '#', '"')
    .map((text) => Buffer.from(text)),
)
const later = fc.integer({ min: 4_000_000_000_000, max: 2 ** 48 - 1 })
const value = fc.record({ value: bytes, expiresAt: later }, { requiredKeys: ['value'] })
const map = fc.uniqueArray(
  fc.record({
    // A key that begins with 00 ff is reserved.
    key: bytes.filter((key) => key.length > 0 && !(key[0] === 0 && key[1] === 0xff)),
    values: fc.array(value, { minLength: 1, maxLength: 4 }),
  }),
  { selector: ({ key }) => Buffer.from(key).toString('latin1'), maxLength: 8 },
)

describeEachMap('export, then import', (served) => {
  async function exported(): Promise<string[]> {
    const { client } = served
    const lines = await collect(await client.export())
    return lines.map((line) => line.replaceAll(/,"time":\{.*?"writer":"[^"]*"/g, ''))
  }

  it('reproduces the original keys and values', async () => {
    const { client } = served
    await fc.assert(
      fc.property(map, fc.integer({ min: 1, max: 300 }), async (entries, size) => {
        await clear(served)
        for (const { key, values } of entries) {
          // All with the same token: none has seen another.
          const { token } = await client.delete(key)
          const puts = values.map((one): Mutation => ({ op: 'put', key, token, ...one }))
          for (const answer of await collect(client.write(puts))) assert('written' in answer)
        }
        const lines = await exported()
        assert.equal(lines.length, entries.length)

        const text = Buffer.from((await collect(await client.export())).join('\n'))
        async function* file(): AsyncGenerator<Buffer> {
          for (let at = 0; at < text.length; at += size) yield text.subarray(at, at + size)
        }
        await clear(served)
        const leftOut = new SkipReport()
        const { keys } = await readKeys(file(), leftOut)
        const written = await new ImportRun(client, 'x', { lines: true, existing: 'replace' }).run(
          keys,
          () => undefined,
        )
        assert.equal(written, entries.length)
        assert.deepEqual([...leftOut.counts], [])
        assert.deepEqual(await exported(), lines)
      }),
      { seed: 26, numRuns: 8 * SCALE },
    )
  })
})
