/** The line formats and the splitting of lines, tested with random bytes and chunks. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { HearsayError } from '../../../src/errors.ts'
import type { EntryView, KindMutation, Mutation, SiblingView } from '../../../src/api/daemon.ts'
import * as entryJson from '../../../src/control/format/entry-json.ts'
import { parseImportedKey } from '../../../src/control/format/import-json.ts'
import { formatBytesField, parseObject } from '../../../src/control/format/json.ts'
import { formatMutationJson } from '../../../src/control/format/mutation-json.ts'
import { LineSplitter } from '../../../src/control/format/lines.ts'
import {
  percentDecode,
  percentEncode,
  queryParamBytes,
} from '../../../src/control/format/percent.ts'
import { parseMutationJson } from '../../../src/control/format/request-lines.ts'

const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 50 }),
  fc.string({ unit: 'binary', maxLength: 20 }).map((text) => new Uint8Array(Buffer.from(text))),
)
const instant = fc.integer({ min: Date.UTC(2020, 0), max: Number.MAX_SAFE_INTEGER })
const same = (a: Uint8Array, b: Uint8Array): boolean => Buffer.from(a).equals(Buffer.from(b))
/** Bytes as text, so that a Buffer equals a Uint8Array. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex')
  if (Array.isArray(value)) return value.map(plain)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, plain(one)]))
}

const sibling: fc.Arbitrary<SiblingView> = fc
  .record({
    value: bytes,
    writer: fc.string(),
    expiresAt: fc.option(instant, { nil: undefined }),
    ms: fc.nat(),
    unknown: fc.boolean(),
  })
  .map(({ value, writer, expiresAt, ms, unknown }) => ({
    dot: { actor: 'a'.repeat(32), counter: 1 + ms },
    kind: unknown ? 'unknown' : 'register',
    value,
    time: { ms, tick: 3 },
    writer,
    ...(expiresAt === undefined ? {} : { expiresAt }),
  }))
const entry: fc.Arbitrary<EntryView> = fc.record({
  key: bytes,
  token: fc.string(),
  siblings: fc.array(sibling, { minLength: 1, maxLength: 4 }),
})

function refusal(text: string, read: (text: string) => unknown): HearsayError {
  try {
    read(text)
  } catch (error) {
    assert.ok(error instanceof HearsayError, String(error))
    return error
  }
  throw new Error(`taken: ${text}`)
}

describe('control API: the JSON encoding', () => {
  it('round-trips every mutation', async () => {
    const mutation: fc.Arbitrary<Mutation> = fc
      .record({
        key: bytes,
        value: bytes,
        token: fc.option(fc.string()),
        expiresAt: fc.option(instant),
        put: fc.boolean(),
      })
      .map(({ key, value, token, expiresAt, put }) => ({
        ...(put
          ? { op: 'put', value, ...(expiresAt === null ? {} : { expiresAt }) }
          : { op: 'delete' }),
        key,
        ...(token === null ? {} : { token }),
      }))
    await fc.assert(
      fc.property(mutation, (given) => {
        const line = formatMutationJson(given)
        assert.ok(!line.includes('\n'))
        assert.deepEqual(plain(parseMutationJson(line)), plain(given))
      }),
    )
  })

  it('round-trips every change of a counter, a hash or a set', async () => {
    const by = fc.option(fc.bigInt(-(2n ** 63n) + 1n, 2n ** 63n - 1n))
    const operation: fc.Arbitrary<KindMutation> = fc
      .record({ key: bytes, part: bytes, value: bytes, by, expiresAt: instant, at: fc.nat(8) })
      .map(({ key, part, value, by: n, expiresAt, at }) => {
        const sum = n === null ? {} : { by: n }
        const all: KindMutation[] = [
          { op: 'incr', key, ...sum },
          { op: 'hincr', key, field: part, ...sum },
          { op: 'hset', key, field: part, value },
          { op: 'hset', key, field: part, value, beside: true },
          { op: 'hdel', key, field: part },
          { op: 'sadd', key, member: part },
          { op: 'srem', key, member: part },
          { op: 'expire', key, expiresAt },
          { op: 'persist', key },
        ]
        return all[at]!
      })
    await fc.assert(
      fc.property(operation, (given) => {
        assert.deepEqual(plain(parseMutationJson(formatMutationJson(given))), plain(given))
      }),
    )
  })

  it('round-trips every entry, change and listed key, and imports what was exported', async () => {
    await fc.assert(
      fc.property(entry, (given) => {
        const { key, siblings, token } = given
        const told = [...entryJson.formatChangeJsonChunks({ key, entry: given })].join('')
        assert.deepEqual(
          plain(entryJson.parseWatchEventJson(parseObject(told))),
          plain({ key, entry: given }),
        )
        const gone = [...entryJson.formatChangeJsonChunks({ key })].join('')
        assert.deepEqual(plain(entryJson.parseWatchEventJson(parseObject(gone))), plain({ key }))
        const read = (text: string) => parseImportedKey(parseObject(text))
        const imported = read([...entryJson.formatEntryJsonChunks(given)].join(''))
        assert.ok(same(imported.key, key))
        const contents = siblings.map(({ value, expiresAt, kind }) => ({
          value,
          ...(expiresAt === undefined ? {} : { expiresAt }),
          ...(kind === 'unknown' ? { unknownKind: true } : {}),
        }))
        assert.deepEqual(plain(imported.siblings), plain(contents))
        const listed = entryJson.parseListingLine(
          entryJson.formatListedKeyJson(given, { values: true }),
        )
        assert.ok('key' in listed)
        assert.equal(listed.token, token)
        assert.equal(listed.siblingCount, siblings.length)
        assert.ok(same(listed.value ?? Buffer.from('none'), siblings[0]?.value ?? Buffer.alloc(0)))
        assert.deepEqual(
          read(entryJson.formatListedKeyJson(given, { values: true })).siblings.length,
          1,
        )
      }),
    )
  })

  it('writes UTF-8 as a string, and other bytes as base64 in a separate field', () => {
    const cases: [Uint8Array, string][] = [
      [Buffer.from('grüße 🌍\t\r\n"\\'), '"key":"grüße 🌍\\t\\r\\n\\"\\\\"'],
      [Buffer.from('\ufeffa\u2028\u007f'), '"key":"\ufeffa\u2028\u007f"'],
      [Buffer.alloc(0), '"key":""'],
      [Buffer.from([0xff]), '"keyBase64":"/w=="'],
      [Buffer.from([0]), '"keyBase64":"AA=="'],
      [Buffer.from([0xed, 0xa0, 0x80]), '"keyBase64":"7aCA"'],
    ]
    for (const [given, written] of cases) assert.equal(formatBytesField('key', given), written)
  })

  it('accepts base64 with or without padding and base64url, and rejects everything else', () => {
    for (const text of ['/+8=', '/+8', '_-8', '_-8=']) {
      const { key } = parseMutationJson(`{"op":"delete","keyBase64":"${text}"}`)
      assert.deepEqual([...key], [0xff, 0xef])
    }
    const bad: [string, RegExp][] = [
      ['not json', /not JSON/],
      ['[]', /not a JSON object/],
      ['null', /not a JSON object/],
      ['{}', /"op"/],
      ['{"op":"inc","key":"a"}', /"op" must be one of .*; did you mean "incr"\?/],
      ['{"op":"set","key":"a","value":"1"}', /; did you mean "put"\?/],
      ['{"op":"DEL","key":"a"}', /; did you mean "delete"\?/],
      ['{"op":"incr","key":"a","by":1.5}', /"by" must be an integer/],
      ['{"op":"incr","key":"a","by":"0x1"}', /"by" must be an integer/],
      ['{"op":"hset","key":"a","value":"b"}', /"field" or "fieldBase64" is missing/],
      ['{"op":"sadd","key":"a","field":"b"}', /unknown field "field"/],
      ['{"op":"expire","key":"a"}', /"expiresAt" is missing/],
      ['{"op":"put","key":"a"}', /"value"/],
      ['{"op":"put","value":"a"}', /"key"/],
      ['{"op":"delete","key":1}', /must be a string/],
      ['{"op":"delete","key":"a","keyBase64":"YQ=="}', /both/],
      ['{"op":"delete","keyBase64":"Y"}', /not base64/],
      ['{"op":"delete","keyBase64":"Y Q="}', /not base64/],
      ['{"op":"delete","keyBase64":"YQ=a"}', /not base64/],
      ['{"op":"delete","keyBase64":7}', /must be a string/],
      ['{"op":"delete","key":"\\ud800"}', /surrogate/],
      ['{"op":"delete","key":"a","token":5}', /"token"/],
      ['{"op":"put","key":"a","value":"","expiresAt":1.5}', /expiresAt/],
      ['{"op":"put","key":"a","value":"","expiresAt":"1"}', /expiresAt/],
      ['{"op":"put","key":"a","value":"","expiresAt":-1}', /expiresAt/],
      [
        '{"op":"put","key":"a","value":"","expiresAt":1893456000}',
        /in the year 1970.*milliseconds/,
      ],
      ['{"op":"put","key":"a","value":"","ttl":1}', /unknown field "ttl"; did you mean "ttlMs"/],
      ['{"op":"delete","key":"a","value":"b"}', /unknown field "value"/],
    ]
    for (const [text, message] of bad) {
      const error = refusal(text, parseMutationJson)
      assert.equal(error.code, 'BAD_REQUEST', text)
      assert.match(error.message, message, text)
    }
    for (const text of [
      '{"key":"a","siblings":[]}',
      '{"key":"a","siblings":[1]}',
      '{"key":"a"}',
      'x',
    ]) {
      assert.equal(
        refusal(text, (line) => parseImportedKey(parseObject(line))).code,
        'BAD_REQUEST',
        text,
      )
    }
  })
})

describe('control API: percent-encoding', () => {
  it('round-trips any bytes, in paths and in queries', async () => {
    await fc.assert(
      fc.property(bytes, bytes, (a, b) => {
        assert.match(percentEncode(a), /^[A-Za-z0-9\-_.~%]*$/)
        assert.ok(same(percentDecode(percentEncode(a), 'key'), a))
        const url = `/v1/keys?prefix=${percentEncode(a)}&after=${percentEncode(b)}`
        assert.ok(same(queryParamBytes(url, 'prefix') ?? Buffer.from('none'), a))
        assert.ok(same(queryParamBytes(url, 'after') ?? Buffer.from('none'), b))
        assert.equal(queryParamBytes(url, 'limit'), undefined)
        assert.ok(
          same(
            percentDecode(encodeURIComponent(Buffer.from(a).toString('base64')), 'key'),
            Buffer.from(Buffer.from(a).toString('base64')),
          ),
        )
      }),
    )
  })
})

describe('control API: the line splitter', () => {
  it('yields the same lines however the bytes are chunked', async () => {
    const text = fc.array(
      fc.string({ unit: 'binary', maxLength: 12 }).map((one) => one.replaceAll('\n', '')),
      { maxLength: 8 },
    )
    const cuts = fc.array(fc.nat(60), { maxLength: 6 })
    await fc.assert(
      fc.property(text, cuts, fc.boolean(), (lines, places, closed) => {
        const whole = Buffer.from(lines.join('\n') + (closed ? '\n' : ''))
        const splitter = new LineSplitter(1000)
        const got = []
        const sorted = [
          0,
          ...places.map((place) => Math.min(place, whole.length)),
          whole.length,
        ].sort((a, b) => a - b)
        for (let n = 1; n < sorted.length; n++)
          got.push(...splitter.push(whole.subarray(sorted[n - 1], sorted[n])))
        got.push(...splitter.end())
        const expected = whole.toString('utf8').split('\n')
        if (expected.at(-1) === '') expected.pop()
        assert.deepEqual(
          got,
          expected.map((one, n) => ({ number: n + 1, text: one })),
        )
      }),
    )
  })

  it('yields an error for an overlong or non-UTF-8 line, and keeps the other lines intact', () => {
    for (const size of [1, 3, 1000]) {
      const splitter = new LineSplitter(10)
      const whole = Buffer.concat([
        Buffer.from(`a\n${'x'.repeat(11)}\nb\n`),
        Buffer.from([0xff, 10]),
        Buffer.from(`c\n${'é'.repeat(5)}\n${'é'.repeat(6)}\n${'y'.repeat(30)}`),
      ])
      const got = []
      for (let at = 0; at < whole.length; at += size) {
        got.push(...splitter.push(whole.subarray(at, at + size)))
        assert.ok(splitter.bufferedBytes <= 10)
      }
      got.push(...splitter.end())
      assert.deepEqual(
        got.map(({ number, text, fault }) => [number, fault ?? text]),
        [
          [1, 'a'],
          [2, 'too-long'],
          [3, 'b'],
          [4, 'not-utf8'],
          [5, 'c'],
          [6, 'ééééé'],
          [7, 'too-long'],
          [8, 'too-long'],
        ],
      )
    }
  })

  it('yields short lines as text and longer lines as raw bytes, and rejects lines over the maximum length', () => {
    const lines = new LineSplitter(2, 4).push(Buffer.from('abc\nab\nabcd\nabcde\n'))
    assert.deepEqual(lines, [
      { number: 1, text: '', bytes: Buffer.from('abc') },
      { number: 2, text: 'ab' },
      { number: 3, text: '', bytes: Buffer.from('abcd') },
      { number: 4, text: '', fault: 'too-long' },
    ])
  })

  it('keeps correct line numbers after invalid UTF-8 followed by a blank line', () => {
    const splitter = new LineSplitter(10)
    splitter.push(Buffer.from('a\n\xff\n\n', 'latin1'))
    assert.deepEqual(splitter.push(Buffer.from('b\n')), [{ number: 4, text: 'b' }])
  })

  it('frees the buffer of a line that is dropped midway, and reports the drop', () => {
    const splitter = new LineSplitter(10)
    splitter.push(Buffer.from('abc'))
    splitter.dropPartialLine()
    assert.equal(splitter.bufferedBytes, 0)
    assert.deepEqual(splitter.end(), [{ number: 1, text: '', fault: 'dropped' }])
  })
})
