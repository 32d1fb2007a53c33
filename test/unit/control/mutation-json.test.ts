/** The lines of a batch, and the expiry times in them. */
import assert from 'node:assert/strict'
import { requirePlausibleExpiry } from '../../../src/control/format/json.ts'
import { LINE_BYTES_MAX } from '../../../src/control/format/limits.ts'
import { formatMutationJson } from '../../../src/control/format/mutation-json.ts'
import { utf8 } from '../../harness/control.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { parseMutationLines } from '../../../src/control/format/request-lines.ts'

const key = utf8('k')

describe('control API: the lines of a batch', () => {
  it('may have blank lines between them, and no trailing newline', () => {
    const text = '\n{"op":"incr","key":"k","by":-5}\r\n \r\n{"op":"delete","key":"k"}'
    assert.deepEqual(parseMutationLines(utf8(text)), [
      { op: 'incr', key, by: -5n },
      { op: 'delete', key },
    ])
  })

  for (const [text, message] of [
    ['\n\n', 'there is no write in it'],
    ['\n{"op":"delete"}', 'line 2: "key" or "keyBase64" is missing'],
    ['\n\n\xff\n', 'line 3: not UTF-8; for bytes that are not text, use keyBase64'],
  ] as const) {
    it(`are rejected with the error "${message}" for the input ${JSON.stringify(text)}`, () => {
      assert.throws(() => parseMutationLines(Buffer.from(text, 'latin1')), {
        code: 'BAD_REQUEST',
        message,
      })
    })
  }

  it('are rejected with a size error if they are too long', () => {
    const message = `line 1: longer than ${LINE_BYTES_MAX} bytes`
    assert.throws(() => parseMutationLines(Buffer.alloc(LINE_BYTES_MAX + 1)), { message })
  })

  it('are rejected without a spelling suggestion if the op resembles no known one', () => {
    assert.throws(
      () => parseMutationLines(utf8('{"op":"constructor"}')),
      /must be one of [a-z, ]+$/,
    )
  })

  it('omit the hset option "beside" (keep existing values as siblings) when it is false', () => {
    const line = formatMutationJson({ op: 'hset', key, field: key, value: key, beside: false })
    assert.equal(line, '{"op":"hset","key":"k","field":"k","value":"k"}')
  })
})

describe('control API: an expiry time', () => {
  const time = useStoppedTime()
  const earliest = Date.UTC(2020, 0)
  const unit = 'in the year 1970: it must be in milliseconds since 1970'

  it('may be in the past, back to the year 2020', () => {
    assert.equal(requirePlausibleExpiry(earliest, 'end'), earliest)
    assert.throws(() => requirePlausibleExpiry(earliest - 1, 'end'), /in the year 2019/)
  })

  it('in 1970 is rejected, and the error suggests milliseconds only if the value looks like seconds', () => {
    assert.throws(() => requirePlausibleExpiry(earliest / 1000, 'end'), {
      message: `end is 1577836800, ${unit}; if it is in seconds, write 1577836800000 (2020-01-01T00:00:00.000Z)`,
    })
    assert.throws(() => requirePlausibleExpiry(30_000, 'end'), { message: `end is 30000, ${unit}` })
  })

  it('before 2020 is accepted if the system clock is also before 2020', () => {
    time.setWallClock(earliest - 1)
    assert.equal(requirePlausibleExpiry(30_000, 'end'), 30_000)
    time.tick(1)
    assert.throws(() => requirePlausibleExpiry(30_000, 'end'), { code: 'BAD_REQUEST' })
  })
})
