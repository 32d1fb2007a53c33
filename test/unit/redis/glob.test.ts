/** The patterns of KEYS, SCAN and PSUBSCRIBE. */
import assert from 'node:assert/strict'
import { compileGlob } from '../../../src/redis/resp/glob.ts'

const CASES: [pattern: string, matches: string[], others: string[]][] = [
  ['ab', ['ab'], ['', 'a', 'b', 'abc', 'xab']],
  ['a?', ['ab', 'a?'], ['a', 'abc']],
  ['a**', ['a', 'abc'], ['', 'ba']],
  ['ab*bc', ['abbc', 'abxbbc', 'abbcbc'], ['abc', 'abbcx']],
  ['abc*bcd', ['abcbcd'], ['abcd']],
  ['*a*b', ['ab', 'xaxb'], ['ba', 'xb']],
  ['\\*\\?', ['*?'], ['a?', '*a', '\\*\\?']],
  ['a\\', ['a\\'], ['a']],
  ['[ace]x', ['ax', 'cx', 'ex'], ['bx', 'a', ']x']],
  ['[^a]', ['b', '^'], ['a', '']],
  ['[b-d]', ['b', 'c', 'd'], ['a', 'e', '-']],
  ['[d-b]', ['b', 'c', 'd'], ['a', 'e']],
  ['[\\]a]', [']', 'a'], ['\\']],
  ['[a\\-c]', ['a', '-', 'c'], ['b']],
  ['[ab', ['a', 'b'], ['[', '[ab']],
  ['[a-', ['a', '-'], ['b']],
  ['[a\\', ['a', '\\'], ['b']],
]

describe('the Redis glob pattern', () => {
  for (const [pattern, matches, others] of CASES) {
    it(`"${pattern}" matches "${matches.join('" and "')}" but not "${others.join('" or "')}"`, () => {
      assert.deepEqual([...matches, ...others].filter(compileGlob(pattern)), matches)
    })
  }
})
