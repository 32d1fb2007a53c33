/** Version tokens: what they name, and that nothing else is accepted as a token. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { decodeObservedDots, encodeToken, parseToken } from '../../../src/daemon/data/token.ts'

const dot = (letter: string, counter: number) => ({ actor: letter.repeat(16), counter })
const OBSERVED = [dot('a', 1), dot('b', 300), dot('c', 2 ** 40)]
const BAD = { code: 'BAD_TOKEN' }

describe('a version token', () => {
  it('encodes the dots of the observed values', () => {
    for (const dots of [[], OBSERVED.slice(0, 1), OBSERVED]) {
      assert.deepEqual(decodeObservedDots('k', encodeToken('k', dots)), dots)
      assert.deepEqual(parseToken('k', encodeToken('k', dots)), {
        observed: dots,
        made: [],
        gone: [],
      })
    }
  })

  it('encodes only the first 256 dots, so that it fits into a header', () => {
    const dots = Array.from({ length: 300 }, (_, i) => dot('a', 2 ** 40 + i))
    const token = encodeToken('k', dots)
    assert.deepEqual(decodeObservedDots('k', token), dots.slice(0, 256))
    assert(token.length < 8192)
  })

  it('encodes the dot of a delete, the removed dots and the observed dots separately', () => {
    const made = dot('d', 7)
    for (const gone of [[], [dot('e', 8), dot('f', 2 ** 33)]]) {
      for (const observed of [[], OBSERVED]) {
        const token = encodeToken('k', observed, { made, gone })
        assert.deepEqual(parseToken('k', token), { observed, made: [made], gone })
        assert.deepEqual(decodeObservedDots('k', token), observed)
      }
    }
  })

  it('is rejected if it is for another key, altered, truncated, or of a later format', () => {
    const tokens = [
      encodeToken('k', OBSERVED),
      encodeToken('k', OBSERVED, { made: dot('d', 7), gone: [dot('e', 8)] }),
    ]
    for (const token of tokens) {
      assert.throws(() => parseToken('other', token), BAD)
      const bytes = Buffer.from(token, 'base64url')
      for (let length = 0; length < bytes.length; length++) {
        assert.throws(() => parseToken('k', bytes.subarray(0, length).toString('base64url')), BAD)
      }
      for (let at = 1; at < bytes.length; at++) {
        const changed = Buffer.from(bytes)
        changed[at]! ^= 1
        assert.throws(() => parseToken('k', changed.toString('base64url')), BAD)
      }
      const later = Buffer.from(bytes)
      later[0] = 3
      assert.throws(() => parseToken('k', later.toString('base64url')), BAD)
    }
  })

  it('is rejected if its payload is malformed, even with a valid checksum', () => {
    const sealed = (format: number, payload: number[]): string => {
      const sum = createHash('sha256').update('k\0').update(Buffer.from(payload)).digest()
      return Buffer.from([format, ...sum.subarray(0, 4), ...payload]).toString('base64url')
    }
    const actor = [...Buffer.from('a'.repeat(16))]
    const dots = (count: number): number[] =>
      Array.from({ length: count }, () => [...actor, 1]).flat()
    assert.equal(parseToken('k', sealed(2, [...dots(1), 0x80, 2, ...dots(256)])).gone.length, 256)
    const wrong = {
      'half an actor': sealed(1, actor.slice(8)),
      'half a counter': sealed(1, [...actor, 0x81]),
      'the counter 0': sealed(1, [...actor, 0]),
      'an endless counter': sealed(1, [...actor, ...Buffer.alloc(20, 0x81), 1]),
      '257 values': sealed(1, dots(257)),
      'a delete without a dot': sealed(2, []),
      'a delete with the counter 0': sealed(2, [...actor, 0, 0]),
      'a delete of 257 values': sealed(2, [...dots(1), 0x81, 2, ...dots(257)]),
      'a delete with fewer values than it says': sealed(2, [...dots(1), 2, ...dots(1)]),
      'a delete with a byte too many': sealed(2, [...dots(1), 0, 1]),
    }
    for (const [what, token] of Object.entries(wrong))
      assert.throws(() => parseToken('k', token), BAD, what)
  })
})
