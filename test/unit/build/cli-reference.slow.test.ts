/** A long test, so that the page need not be renewed at each edit of the help. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'

import { renderReferencePages } from '../../../src/build/reference-pages.ts'
import { PROJECT_ROOT } from '../../harness/daemons.ts'

describe('the generated pages', () => {
  it('are up to date with the help, the error codes and the metrics', async () => {
    const pages = await renderReferencePages()
    assert.equal(pages.size, 3)
    for (const [file, text] of pages)
      assert.equal(
        readFileSync(file, 'utf8'),
        text,
        `${file} is stale: run "npm run cli-reference"`,
      )
  })
})

describe('docs/reference/cli.md', () => {
  const page = readFileSync(path.join(PROJECT_ROOT, 'docs/reference/cli.md'), 'utf8')

  for (const name of ['hearsayd', 'hearsay put', 'hearsay fleet invite']) {
    it(`has the options and examples that "${name} --help" prints`, () => {
      const [program = '', ...words] = name.split(' ')
      const help = execFileSync(path.join(PROJECT_ROOT, 'bin', program), [...words, '--help'], {
        encoding: 'utf8',
      })
      const flags = help.split('Global Options:')[0]!.match(/(?<=^ {2})--[\w-]+/gm) ?? []
      const examples = help.split('Examples:\n')[1]?.trimEnd().split('\n') ?? []
      const section = page.split(/^#+ /m).find((one) => one.startsWith(`${name}\n`)) ?? ''
      assert.ok(flags.length > 3)
      assert.deepEqual(
        [...flags, ...examples].filter((part) => !section.includes(part)),
        [],
        'run "npm run cli-reference"',
      )
    })
  }
})
