/** Reading a YAML file: its size and encoding, and what an error shows of it. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { readYamlFile } from '../../../src/config/yaml-file.ts'

const TOO_LARGE = { message: 'x: larger than 1048576 bytes: this is not a file of settings' }

describe('a YAML file', () => {
  let file: string
  beforeEach(() => (file = path.join(mkdtempSync(path.join(tmpdir(), 'hs-')), 'x')))
  afterEach(() => rmSync(path.dirname(file), { recursive: true }))

  function read(content: string | Buffer, { secret = false } = {}) {
    writeFileSync(file, content)
    return readYamlFile(file, 'BAD_CONFIG', { shown: 'x', secret })
  }

  it('may be as large as 1 MiB', () => {
    const most = '\na: 1'.padStart(1024 * 1024, '#')
    assert.deepEqual(read(most).content, { a: 1 })
    assert.throws(() => read(`${most}\n`), TOO_LARGE)
  })

  it('is not read to its end if it is huge', () => {
    writeFileSync(file, '')
    // A sparse file needs no room on the disk.
    truncateSync(file, 3 * 1024 ** 3)
    assert.throws(() => readYamlFile(file, 'BAD_CONFIG', { shown: 'x' }), TOO_LARGE)
  })

  it('may be big-endian UTF-16', () => {
    assert.deepEqual(read(Buffer.from('\ufeffa: é', 'utf16le').swap16()).content, { a: 'é' })
  })

  it('reports the line of the alias as the position of an aliased key', () => {
    assert.equal(read('a: &one {k: 1}\n\nb: *one').whereKey(['b'], 'k'), 'x:3')
  })

  it('gets a one-line message for a syntax error', () => {
    assert.throws(() => read('a: 1\na: 2'), { message: /^x:2:1: .*unique$/ })
    assert.throws(() => read('a: *nothing'), { message: /^x: .*nothing$/ })
  })

  it('with secrets does not leak its contents in syntax errors', () => {
    const messages = {
      'a: [hidden': 'x:1:11: this is not YAML, or not closed',
      'a: *hidden': 'x: an alias in it leads nowhere',
      'a: hid\u200bden':
        'x:1:7: an unusual space (U+200B), as web pages have; type an ordinary one',
    }
    for (const [content, message] of Object.entries(messages)) {
      assert.throws(() => read(content, { secret: true }), { message })
    }
  })
})
