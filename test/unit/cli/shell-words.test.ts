/** A command in a hint can be pasted into a shell. */
import assert from 'node:assert/strict'
import { shellCommandFor } from '../../../src/cli/output/shell-words.ts'
import { useReplacements } from '../../harness/replacements.ts'

describe('with /app as the working directory,', () => {
  const replace = useReplacements()
  const cases: [directory: string, word: string][] = [
    ['/usr/bin', 'hearsayd'],
    ['/app/node_modules/.bin', 'npx hearsayd'],
    ['/app/bin', 'bin/hearsayd'],
    ["/app/anna's bin", "'anna'\\''s bin/hearsayd'"],
    ['/app', './hearsayd'],
  ]
  for (const [directory, word] of cases) {
    it(`the CLI suggests the command "${word}" if hearsay is installed in "${directory}"`, () => {
      replace(process, 'argv', ['node', `${directory}/hearsay`])
      replace(process, 'env', { PATH: '/bin:/usr/bin' })
      replace(process, 'cwd', () => '/app')
      assert.equal(shellCommandFor('hearsayd'), word)
    })
  }
})
