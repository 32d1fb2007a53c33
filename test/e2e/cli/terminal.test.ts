/** What `hearsay` prints only for people on a terminal. */
import assert from 'node:assert/strict'
import path from 'node:path'

import { homeWithDaemon } from '../../harness/cli.ts'
import { skipBecause } from '../../harness/daemons.ts'
import { canMakeTerminals, Terminal } from '../../harness/terminal.ts'
import { until } from '../../harness/waits.ts'

describe('the CLI', function () {
  before(function () {
    if (!canMakeTerminals()) skipBecause(this, 'needs script')
  })
  const { home, daemon } = homeWithDaemon(this)

  /** `words` are typed into a shell. */
  function type(words: string): Terminal {
    const program = path.resolve('bin/hearsay')
    const line = `${process.execPath} ${program} --socket ${daemon().ready.socket} ${words}`
    return new Terminal(line, { HOME: home.dir })
  }

  async function said(words: string, code = 0): Promise<string> {
    const terminal = type(words)
    await until(`an end of ${words}`, () => Promise.resolve(terminal.code))
    assert.equal(terminal.code, code, terminal.out)
    // On a busy machine any command can give this notice. It has a test of its own.
    return terminal.out
      .replaceAll('\r', '')
      .replace(/^hearsay: waiting for the daemon at .*\n/m, '')
  }

  it('confirms each command with a message on a terminal', async () => {
    assert.equal(await said('put greeting hello'), 'hearsay: wrote greeting, 5 bytes\n')
    assert.match(await said('put greeting hello --ttl 90m'), /; it expires in 1h 30m\n$/)
    assert.equal(await said('del greeting'), 'hearsay: deleted greeting\n')
    assert.equal(await said('list gr'), 'hearsay: there is no key with the prefix gr\n')
    assert.equal(await said("put empty ''"), 'hearsay: wrote empty, 0 bytes\n')
    assert.equal(await said('get empty'), 'hearsay: the value is empty\n')
  })

  it('prints hints on a terminal for syntax of other tools: globs, prefixes and @file', async () => {
    await home.ok('put', 'user:1', 'ann')
    assert.match(
      await said("keys 'user:*'"),
      /no key with the prefix user:\*; .* without a star\n$/,
    )
    assert.match(await said('get user:', 3), /not in the map; "hearsay list user:" prints the keys/)
    const file = path.resolve('package.json')
    assert.match(
      await said(`put config @${file}`),
      /the value is the text @.*, type - < .*\n.*wrote/,
    )
  })

  it('shows on a terminal which daemon wrote a value', async () => {
    await home.ok('put', 'k', 'v')
    const { name } = JSON.parse(await home.ok('id', '--json')) as { name: string }
    assert.ok((await said('get k --all')).includes(` by ${name}\n`))
    assert.match(await home.ok('get', 'k', '--all'), / by 12D3\w+\n/)
  })

  it('prints no confirmation if the output is piped or --json is set', async () => {
    assert.equal(await said('put k v | cat'), '')
    assert.equal(await said('del k 2>&1 | cat'), '')
    assert.doesNotMatch(await said('put k v --json'), /wrote/)
  })

  it('prints a multi-line value as one shell-quoted line on a terminal', async () => {
    await home.ok('put', 'lines', 'a\nb')
    assert.equal(await said('list lines --values'), "lines\t$'a\\nb'\n")
  })

  it('prints a waiting notice on a terminal while the daemon is suspended by SIGSTOP', async () => {
    await home.ok('put', 'k', 'v')
    daemon().child.kill('SIGSTOP')
    const terminal = type('get k')
    try {
      await until('a word', () =>
        Promise.resolve(/waiting for the daemon at .*paused/.test(terminal.out) || undefined),
      )
    } finally {
      daemon().child.kill('SIGCONT')
    }
    await until('an end', () => Promise.resolve(terminal.code))
    assert.match(terminal.out, /\nv\r\n$/)
  })
})
