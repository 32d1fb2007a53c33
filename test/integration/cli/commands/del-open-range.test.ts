/** A range with one bound and no prefix reaches to an end of the map. */
import assert from 'node:assert/strict'
import { utf8 } from '../../../harness/control.ts'
import { promptAtDaemon } from '../../../harness/prompt.ts'
import { describeEachMap } from '../../../harness/each-map.ts'

describeEachMap('hearsay del with one bound and no prefix', (served) => {
  const { type, daemon } = promptAtDaemon(served)
  beforeEach(() => Promise.all(['a', 'b', 'c'].map((key) => daemon().put(utf8(key), utf8('1')))))

  const asks = /^hearsay: .* to the end of the map\. Delete 2 keys\? \[y\/N\] /
  const warns = /^hearsay: warning: without --prefix/
  const silent = /^hearsay: (deleted|would delete|nothing to delete)/
  /** Without an answer, standard input is no terminal. */
  const cases: [flags: string, answer: string | null, says: RegExp, code: number, left: string][] =
    [
      ['--from --dry', null, /--from needs a value/, 2, 'abc'],
      ['--from --dryrun', null, /--from needs a value/, 2, 'abc'],
      ['--from b', 'y\n', asks, 0, 'a'],
      ['--from b', 'no\n', asks, 1, 'abc'],
      ['--from b', '\n', asks, 1, 'abc'],
      ['--from b', '', asks, 1, 'abc'],
      ['--before b', 'YES\n', /from the start of the map.* Delete 1 key\?/, 0, 'bc'],
      ['--from b', null, warns, 0, 'a'],
      ['--before b', null, warns, 0, 'bc'],
      ['--from b --json', '', warns, 0, 'a'],
      ['--from b --force', '', silent, 0, 'a'],
      ['--from b --dry-run', '', silent, 0, 'abc'],
      ['--from b --before c', '', silent, 0, 'ac'],
      ['--from b --prefix b', '', silent, 0, 'ac'],
      ['--from d', '', silent, 3, 'abc'],
    ]
  for (const [flags, answer, says, code, left] of cases) {
    const where = answer === null ? 'in a script' : `with the input ${JSON.stringify(answer)}`
    it(`${flags} ${where} leaves ${left}`, async () => {
      const shown = await type(`del ${flags}`, {
        terminals: answer === null ? ['out', 'err'] : ['in', 'out', 'err'],
        input: [utf8(answer ?? '')],
        slowReader: false,
      })
      const keys = daemon()
        .scan({ limit: 9 })
        .map(({ key }) => key)
      assert.match(shown.err, says)
      assert.deepEqual([shown.code, Buffer.concat(keys).toString()], [code, left])
    })
  }
})
