/** Parsing of bytes, numbers, durations and peers on the command line, and its errors. */
import assert from 'node:assert/strict'
import { parseKey } from '../../../src/terminal/bytes.ts'
import type { Encoding } from '../../../src/terminal/bytes.ts'
import { parseCount } from '../../../src/cli/options/numbers.ts'
import { parseDurationFlag } from '../../../src/terminal/durations.ts'
import { findPeer } from '../../../src/cli/options/peer-argument.ts'
import { parseConfirmOptions, parseReadOptions } from '../../../src/cli/options/waiting.ts'
import type { Member } from '../../../src/api/membership.ts'

function refuses(parse: () => unknown, message: string): void {
  assert.throws(parse, { code: 'BAD_ARGUMENT', message })
}

describe('CLI arguments:', () => {
  it('a key can be given as text, as case-insensitive hex, or as base64 with optional padding', () => {
    const forms: [string, Encoding][] = [
      ['é', 'text'],
      ['C3a9', 'hex'],
      ['w6k=', 'base64'],
      ['w6k', 'base64'],
    ]
    for (const [text, form] of forms)
      assert.deepEqual(parseKey(text, form, 'KEY'), Buffer.from('é'), text)
  })

  it('a key is rejected if it is invalid UTF-8, hex or base64', () => {
    refuses(
      () => parseKey('\uFFFD', 'text', 'KEY'),
      'KEY is not valid UTF-8 text; give it with --hex or --base64',
    )
    for (const text of ['abc', 'xy', "$'\\n'"]) {
      refuses(
        () => parseKey(text, 'hex', 'KEY'),
        `KEY is not hexadecimal, two digits a byte: ${text}`,
      )
    }
    for (const text of ['AB', 'AA===', '?'.repeat(80)]) {
      refuses(() => parseKey(text, 'base64', 'KEY'), `KEY is not base64: ${text}`)
    }
    refuses(
      () => parseKey('?'.repeat(81), 'base64', 'KEY'),
      `KEY is not base64: ${'?'.repeat(80)}…`,
    )
  })

  it('a count is a positive safe integer in decimal digits', () => {
    assert.deepEqual(
      ['1', '250'].map((text) => parseCount(text, '--n')),
      [1, 250],
    )
    for (const text of ['0', '1e3', '0x10', '9007199254740993']) {
      refuses(() => parseCount(text, '--n'), `--n: expected an integer from 1, found ${text}`)
    }
  })

  it('a duration needs a unit, and its limits are inclusive', () => {
    const parse = (text: string) =>
      parseDurationFlag('--t', text, { like: '5s', least: 1000, most: 60_000 })
    assert.deepEqual(['1s', '1m'].map(parse), [1000, 60_000])
    refuses(() => parse('999ms'), '--t: expected a duration from 1s, found 999ms')
    refuses(() => parse('61s'), '--t: expected a duration of at most 1m, found 61s')
    refuses(
      () => parse('7'),
      '--t: expected a duration such as 5s, found 7, which lacks a unit: 7s is seconds',
    )
  })

  it('a duration needs no unit if the flag has a default unit', () => {
    const plain = { name: 'seconds', ms: 1000 }
    const parse = (text: string) =>
      parseDurationFlag('--t', text, { like: '5s', most: 60_000, plain })
    assert.deepEqual(['7', '7ms'].map(parse), [7000, 7])
    refuses(() => parse('soon'), '--t: expected seconds, or a duration such as 5s, found soon')
    refuses(() => parse('61'), '--t: expected a duration of at most 1m, found 61')
  })

  it('--wait, the number of peers that must acknowledge a write, is at most 4096', () => {
    assert.deepEqual(parseConfirmOptions({ wait: '4096', timeout: '2s' }), {
      wait: 4096,
      timeoutMs: 2000,
    })
    refuses(() => parseConfirmOptions({ wait: '4097' }), '--wait: at most 4096 peers, found 4097')
  })

  it('a read accepts --timeout with --after or --max-staleness', () => {
    assert.deepEqual(parseReadOptions({}), {})
    assert.deepEqual(parseReadOptions({ after: 'T', timeout: '2s' }), {
      after: 'T',
      timeoutMs: 2000,
    })
    assert.deepEqual(parseReadOptions({ maxStaleness: '0', timeout: '2s' }), {
      staleMs: 0,
      timeoutMs: 2000,
    })
  })

  it('a peer with a duplicate name is selected by its display name, or by six characters of its id', () => {
    const members: Member[] = [
      { peer: 'old-12345678', name: 'edge', state: 'away', addresses: [] },
      { peer: 'new-abcdefgh', name: 'edge', state: 'linked', addresses: [] },
    ]
    for (const text of ['edge …abcdefgh', '…abcdefgh', 'cdefgh'])
      assert.equal(findPeer(members, text), 'new-abcdefgh')
    assert.throws(() => findPeer(members, 'defgh'), { code: 'UNKNOWN_PEER' })
    refuses(
      () => findPeer(members, 'edge'),
      '2 daemons have the name "edge"; use the peer id: old-12345678 (away), new-abcdefgh (linked)',
    )
  })
})
