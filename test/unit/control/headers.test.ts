/** The values of headers, and the parts of a URL. */
import assert from 'node:assert/strict'
import {
  formatSyncStateHeader,
  parseSyncStateHeader,
  parseIfMatch,
} from '../../../src/control/format/headers.ts'
import { stripOrigin } from '../../../src/control/server/key-path.ts'
import {
  percentDecode,
  queryParamBytes,
  formatQueryString,
} from '../../../src/control/format/percent.ts'

describe('control API: headers', () => {
  it('round-trip each replica state: complete, syncing and complete-as-of', () => {
    for (const [text, state] of [
      ['complete', { state: 'complete' }],
      ['syncing', { state: 'syncing' }],
      ['complete-as-of=17', { state: 'complete-as-of', asOf: 17 }],
    ] as const) {
      assert.deepEqual([formatSyncStateHeader(state), parseSyncStateHeader(text)], [text, state])
    }
  })

  it('yield no replica state if the completeness header is missing or malformed', () => {
    for (const text of [undefined, 'partial', 'complete-as-of=soon']) {
      assert.equal(parseSyncStateHeader(text), undefined, text)
    }
  })

  it('accept If-Match only with exactly one token, either fully quoted or unquoted', () => {
    assert.deepEqual(['"abc"', 'W/"abc"', 'abc', undefined].map(parseIfMatch), [
      { token: 'abc' },
      { token: 'abc' },
      { token: 'abc' },
      {},
    ])
    for (const text of ['', '""', '"', '"abc', 'abc"', '*', 'a,b', 'a b', 'W/abc']) {
      assert.throws(() => parseIfMatch(text), { code: 'BAD_TOKEN' }, text)
    }
  })
})

describe('control API: URLs', () => {
  it('have the path / if they name only a host', () => {
    const urls = ['http://localhost', 'http://localhost?a=1', 'http://localhost/v1?a=1']
    assert.deepEqual(urls.map(stripOrigin), ['/', '/?a=1', '/v1?a=1'])
  })

  it('contain only the parameters that are set, with minimal escaping', () => {
    assert.equal(formatQueryString({ all: false, wait: undefined }), '')
    const prefix = Buffer.from('a-/\xff', 'latin1')
    assert.equal(
      formatQueryString({ prefix, after: 'a&b', timeout: 0 }),
      '?prefix=a-%2F%FF&after=a%26b&timeout=0',
    )
  })

  it('decode a parameter to bytes', () => {
    for (const [url, field] of [
      ['/k?field=a+%62c', 'a bc'],
      ['/k?all=true&field=a=b', 'a=b'],
      ['/k?field', ''],
      ['/k?fields=a', undefined],
      ['/k&field=a', undefined],
    ] as const) {
      assert.deepEqual(
        queryParamBytes(url, 'field'),
        field === undefined ? field : Buffer.from(field),
        url,
      )
    }
  })

  it('are rejected with a hint if a percent sign is not escaped', () => {
    const message = 'key: "%of" is not a percent-encoded byte; write a percent sign as %25'
    assert.throws(() => percentDecode('50%off', 'key'), { code: 'BAD_REQUEST', message })
  })
})
