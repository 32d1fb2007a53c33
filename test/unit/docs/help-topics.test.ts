/** Marked sections of the manual become text for a terminal. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { extractTopicSections, writeHelpTopics } from '../../../src/build/help-topics.ts'

const MARKED = '## Title\n\n<!-- help: expiry -->\n\n'
const shown = (...lines: string[]): string[] =>
  extractTopicSections('page.md', MARKED + lines.join('\n'))[0]!
    .text.split('\n')
    .slice(2)

describe('the converter from Markdown to terminal help', () => {
  it('extracts the text between a <!-- help --> comment and the next heading, and lists the linked pages', () => {
    const page =
      '# Page\n\nNo.\n\n## Set a TTL\n\n<!-- help: a, b -->\n\nSee [this](../reference/http.md#keys), [it](near.md), [that](../../README.md).\n\n### More\n\nNo.'
    assert.deepEqual(extractTopicSections('guides/page.md', page), [
      {
        page: 'guides/page.md',
        topics: ['a', 'b'],
        text: 'SET A TTL\n\nSee this, it, that.',
        linkedPages: ['reference/http.md', 'guides/near.md'],
      },
    ])
  })

  it('strips markup, and puts inline commands in quotation marks', () => {
    assert.deepEqual(shown('**Run** `hearsay ttl` or\n`get` with `--json`: a < b & "c".'), [
      'Run "hearsay ttl" or "get" with --json: a < b & "c".',
    ])
  })

  it('indents lists, and keeps the lines of code blocks', () => {
    const long = 'x'.repeat(75)
    assert.deepEqual(shown(`1. ${long} y`, '2. z', '', '```sh', '# a  comment', '```'), [
      `  1. ${long}`,
      '     y',
      '  2. z',
      '',
      '  # a  comment',
    ])
  })

  it('prints a narrow table in columns, and a wide table as a list', () => {
    assert.deepEqual(shown('|a|b|', '|-|-|', '|`put`|c|'), ['  a    b', '  ---  -', '  put  c'])
    const long = 'x'.repeat(71)
    assert.deepEqual(shown('|a|b|c|', '|-|-|-|', `|put|${long}|d|`, '|get||e|').slice(2), [
      '  put',
      `      b: ${long}`,
      '      c: d',
      '  get',
      '      c: e',
    ])
  })

  it('throws on HTML, on a topic without a section, and on a section in the wrong page', () => {
    assert.throws(() => shown('<img src="a.png">'), /cannot show this: <img/)
    const manual = mkdtempSync(path.join(tmpdir(), 'hearsay-manual-'))
    try {
      assert.throws(() => writeHelpTopics(manual, manual), /has no section for the help topic/)
      writeFileSync(path.join(manual, 'web.md'), `${MARKED}Text.`)
      assert.throws(() => writeHelpTopics(manual, manual), /web\.md is not a page of .* expiry/)
    } finally {
      rmSync(manual, { recursive: true })
    }
  })
})
