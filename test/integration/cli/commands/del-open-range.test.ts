/** A range with one bound and no prefix reaches to an end of the map. */
import assert from 'node:assert/strict'
import { utf8 } from '../../../harness/control.ts'
import { promptAtDaemon } from '../../../harness/prompt.ts'
import { describeEachMap } from '../../../harness/each-map.ts'

describeEachMap('hearsay del of an open-ended key range', (served) => {
  const { type, daemon } = promptAtDaemon(served)
  beforeEach(() => Promise.all(['a', 'b', 'c'].map((key) => daemon().put(utf8(key), utf8('1')))))

  const asks = /^hearsay: .* to the end of the map\. Delete 2 keys\? \[y\/N\] /
  const warns = /^hearsay: warning: without --prefix/
  const silent = /^hearsay: (deleted|would delete|nothing to delete)/
  /** Without an answer, standard input is no terminal. */
  const cases: [
    title: string,
    flags: string,
    answer: string | null,
    says: RegExp,
    code: number,
    left: string,
  ][] = [
    [
      'rejects --dry as the value of --from',
      '--from --dry',
      null,
      /--from needs a value/,
      2,
      'abc',
    ],
    [
      'rejects --dryrun as the value of --from',
      '--from --dryrun',
      null,
      /--from needs a value/,
      2,
      'abc',
    ],
    ['deletes after "y" at the prompt', '--from b', 'y\n', asks, 0, 'a'],
    ['deletes nothing after "no" at the prompt', '--from b', 'no\n', asks, 1, 'abc'],
    ['deletes nothing after an empty answer at the prompt', '--from b', '\n', asks, 1, 'abc'],
    ['deletes nothing after EOF at the prompt', '--from b', '', asks, 1, 'abc'],
    [
      'deletes with --before after "YES" at the prompt',
      '--before b',
      'YES\n',
      /from the start of the map.* Delete 1 key\?/,
      0,
      'bc',
    ],
    ['warns and deletes with --from if stdin is no terminal', '--from b', null, warns, 0, 'a'],
    ['warns and deletes with --before if stdin is no terminal', '--before b', null, warns, 0, 'bc'],
    ['warns instead of prompting with --json', '--from b --json', '', warns, 0, 'a'],
    ['does not prompt with --force', '--from b --force', '', silent, 0, 'a'],
    ['neither prompts nor deletes with --dry-run', '--from b --dry-run', '', silent, 0, 'abc'],
    ['does not prompt if both bounds are given', '--from b --before c', '', silent, 0, 'ac'],
    ['does not prompt if a prefix is given', '--from b --prefix b', '', silent, 0, 'ac'],
    ['exits with 3 without a prompt if no key matches', '--from d', '', silent, 3, 'abc'],
  ]
  for (const [title, flags, answer, says, code, left] of cases) {
    it(title, async () => {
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
