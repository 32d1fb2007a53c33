/** A command in a hint can be pasted into a shell. */
import assert from 'node:assert/strict'
import { typed } from '../../src/cli/shell-words.ts'
import { swapsOfEachTest } from '../support/swaps.ts'

describe('the daemon is typed', () => {
  const swap = swapsOfEachTest()
  const cases: [directory: string, word: string][] = [
    ['/usr/bin', 'hearsayd'],
    ['/app/node_modules/.bin', 'npx hearsayd'],
    ['/app/bin', 'bin/hearsayd'],
    ["/app/anna's bin", "'anna'\\''s bin/hearsayd'"],
    ['/app', './hearsayd'],
  ]
  for (const [directory, word] of cases) {
    it(`as ${word} in /app, if the programs are in ${directory}`, () => {
      swap(process, 'argv', ['node', `${directory}/hearsay`])
      swap(process, 'env', { PATH: '/bin:/usr/bin' })
      swap(process, 'cwd', () => '/app')
      assert.equal(typed('hearsayd'), word)
    })
  }
})
