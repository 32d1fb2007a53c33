/** A wrong command line gets the error, a hint if one fits, and the usage. */
import assert from 'node:assert/strict'
import { lines, prompt } from '../../harness/prompt.ts'

describe('CLI usage errors:', () => {
  const { type, shows } = prompt()

  it('an error is printed once, with the usage of the subcommand', () =>
    shows('allow remove', {
      code: 2,
      err: lines(
        "hearsay: missing required argument 'peer'",
        'usage: hearsay allow remove [options] <peer...>',
        '(--help explains, with examples)',
      ),
    }))

  it('a missing subcommand prints only the help', async () => {
    const { out } = await type('allow --help', { slowReader: false })
    await shows('allow', { code: 2, err: out })
  })

  it('repeating an option with a different value prints a warning', async () => {
    const warning = 'hearsay: warning: --check is given more than once; only the last one counts'
    const warnings = async (options: string) =>
      (await type(`render ${options}`)).err.split('\n').filter((line) => line.includes('warning'))
    assert.deepEqual(await warnings('--check a --check b --check c'), [warning])
    assert.deepEqual(await warnings('--check a --check a --timeout 1s'), [])
  })

  it('refuses a second bound or prefix, which would replace the first', async () => {
    for (const line of [
      'export --prefix x/ --prefix y/',
      'del --prefix t/ --before b --before z',
    ]) {
      const { code, err } = await type(line)
      assert.match(err, /^hearsay: --\w+ is given more than once; give it once\n/)
      assert.equal(code, 2)
    }
  })

  const cases: [line: string, hint?: string][] = [
    ['put k two words', 'a value with spaces needs quotes around it'],
    ['get two words'],
    ['put k', '"-" as the value reads it from standard input'],
    ['put'],
    ['hset k field'],
    ['get k --recursive', '"list" and "watch" take a prefix'],
    ['put k -x', 'write text that begins with a dash after --: put -- …'],
    ['status -x'],
    ['get k --al', 'Did you mean --all?'],
    ['sttus', 'Did you mean status?'],
    ['start', '"hearsayd" starts a daemon'],
    ['expiry', '"hearsay help expiry" explains expiry'],
  ]
  for (const [line, hint] of cases) {
    it(`the invalid command "hearsay ${line}" ${hint ? `gets the hint '${hint}'` : 'gets no hint'}`, async () => {
      const { code, out, err } = await type(line)
      const hints = err.slice(0, err.indexOf('\nusage: ')).split('\n').slice(1)
      assert.deepEqual({ code, out, hints }, { code: 2, out: '', hints: hint ? [`(${hint})`] : [] })
    })
  }
})
