/** Lines of an export that are too long to be parsed at once. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'

import { SkipReport } from '../../../src/import/file-key.ts'
import { hearsay } from '../../../src/import/hearsay.ts'
import { parseOversizedExportLine } from '../../../src/import/long-line.ts'
import { formatEntryJsonChunks } from '../../../src/control/format/entry-json.ts'
import type { JsonObject } from '../../../src/control/format/json.ts'
import { LineSplitter } from '../../../src/control/format/lines.ts'
import { HearsayError } from '../../../src/errors.ts'
import { parseJson } from '../../../src/control/format/json-fault.ts'

const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 12 }),
  fc
    .string({ unit: fc.constantFrom('"', '\\', '{', '}', ']', ',', 'é', '"siblings":[', '\n') })
    .map((text) => Buffer.from(text)),
)
const entry = fc.record({
  key: bytes.filter(({ length }) => length > 0),
  siblings: fc.array(
    fc.record(
      { value: bytes, expiresAt: fc.integer({ min: 1_900_000_000_000, max: 2_000_000_000_000 }) },
      { requiredKeys: ['value'] },
    ),
    { minLength: 1, maxLength: 5 },
  ),
})

const lineOf = ({ key, siblings }: { key: Uint8Array; siblings: { value: Uint8Array }[] }) =>
  [
    ...formatEntryJsonChunks({
      key,
      siblings: siblings.map((sibling, counter) => ({
        kind: 'register',
        time: { ms: 1, tick: 0 },
        dot: { actor: 'a', counter },
        writer: 'w',
        ...sibling,
      })),
    }),
  ].join('')

describe('import: a very long JSON line', () => {
  it('is parsed to the same entry as by the ordinary parser', async () => {
    await fc.assert(
      fc.property(entry, (one) => {
        const line = lineOf(one)
        const expected = hearsay.read(parseJson(line) as JsonObject, new SkipReport())
        assert.deepEqual(
          parseOversizedExportLine(Buffer.from(line), hearsay, new SkipReport()),
          expected,
        )
      }),
      { seed: 26, numRuns: 300 },
    )
  })

  it('is split between its sibling values, never at a brace inside a value', () => {
    const siblings = ['"},{', '\\', ''].map((text) => ({ value: Buffer.from(text) }))
    const one = { key: Buffer.from('k'), siblings }
    assert.deepEqual(
      parseOversizedExportLine(Buffer.from(lineOf(one)), hearsay, new SkipReport()),
      one,
    )
  })

  it('is rejected if it is corrupt, and is not quoted in the error', async () => {
    const line = lineOf({ key: Buffer.from('k'), siblings: [{ value: Buffer.from('hunter2') }] })
    const spoilt = fc.record({
      at: fc.nat(line.length),
      gone: fc.nat(3),
      put: fc.constantFrom('', '"', '{', '}', ']', ',', '\\'),
    })
    const read = (text: string) =>
      parseOversizedExportLine(Buffer.from(text), hearsay, new SkipReport())
    await fc.assert(
      fc.property(spoilt, ({ at, gone, put }) => {
        const text = line.slice(0, at) + put + line.slice(at + gone)
        try {
          read(text)
        } catch (error) {
          assert(error instanceof HearsayError, String(error))
          assert(!/hunter|unter2/.test(error.message), error.message)
          return
        }
        // Accepted only if it is right.
        assert.doesNotThrow(() => JSON.parse(text), text)
      }),
      { seed: 26, numRuns: 500 },
    )
    assert.throws(() => read(line.slice(0, -9)), /truncated/)
    assert.throws(() => read('{"key":"a","value":"b"}'), /no value can be that long/)
  })

  it('is yielded as bytes by the line splitter, while short lines are yielded as text', () => {
    for (const size of [1, 7, 100]) {
      const splitter = new LineSplitter(4, 10)
      const whole = Buffer.from('abcd\nabcde\néé\nééé\n01234567890\nab')
      const got = []
      for (let at = 0; at < whole.length; at += size) {
        got.push(...splitter.push(whole.subarray(at, at + size)))
      }
      got.push(...splitter.end())
      assert.deepEqual(
        got.map((line) => [line.text, line.bytes?.toString(), line.fault].filter(Boolean)),
        [['abcd'], ['abcde'], ['éé'], ['ééé'], ['too-long'], ['ab']],
      )
      assert.deepEqual(
        got.map((line) => line.bytes !== undefined),
        [false, true, false, true, false, false],
      )
    }
  })

  for (const [name, values, message] of [
    ['no comma between two values', '{"value":"a"} {"value":"b"}]}', /need one comma/],
    ['a trailing comma', '{"value":"a"},]}', /need one comma/],
    ['a truncated value', '{"value":"a', /truncated/],
    ['no closing brace', '{"value":"a"}]', /not JSON/],
    ['invalid UTF-8', '{"value":"\xff"}]}', /not UTF-8/],
  ] as const) {
    it(`is rejected if it has ${name}`, () => {
      const line = Buffer.from(`{"key":"k","siblings":[${values}`, 'latin1')
      assert.throws(() => parseOversizedExportLine(line, hearsay, new SkipReport()), message)
    })
  }
})
