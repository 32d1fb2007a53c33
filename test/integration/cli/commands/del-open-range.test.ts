/** A range with one bound and no prefix reaches to an end of the map. */
import assert from 'node:assert/strict'
import { utf8 } from '../../../harness/control.ts'
import { promptAtDaemon } from '../../../harness/prompt.ts'
import { describeEachMap } from '../../../harness/each-map.ts'

describeEachMap('hearsay del of a key range', (served) => {
  const { type, daemon } = promptAtDaemon(served)
  beforeEach(() => Promise.all(['a', 'b', 'c'].map((key) => daemon().put(utf8(key), utf8('1')))))

  const asks = /^hearsay: .* to the end of the map\. Delete 2 keys\? \[y\/N\] /
  const refuses = /without --prefix, .* add --force/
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
      'rejects the mistyped flag --dry as the value of --from',
      '--from --dry',
      null,
      /--from needs a value/,
      2,
      'abc',
    ],
    [
      'rejects the mistyped flag --dryrun as the value of --from',
      '--from --dryrun',
      null,
      /--from needs a value/,
      2,
      'abc',
    ],
    ['deletes an open-ended range if the user confirms with "y"', '--from b', 'y\n', asks, 0, 'a'],
    ['deletes nothing after "no" at the prompt', '--from b', 'no\n', asks, 1, 'abc'],
    ['deletes nothing after an empty answer at the prompt', '--from b', '\n', asks, 1, 'abc'],
    ['deletes nothing after EOF at the prompt', '--from b', '', asks, 1, 'abc'],
    [
      'deletes all keys below the --before bound if the user confirms with "YES"',
      '--before b',
      'YES\n',
      /from the start of the map.* Delete 1 key\?/,
      0,
      'bc',
    ],
    [
      'refuses instead of prompting if only --from is given and stdin is not a terminal',
      '--from b',
      null,
      refuses,
      2,
      'abc',
    ],
    [
      'refuses instead of prompting if only --before is given and stdin is not a terminal',
      '--before b',
      null,
      refuses,
      2,
      'abc',
    ],
    ['refuses instead of prompting with --json', '--from b --json', '', refuses, 2, 'abc'],
    ['refuses a script even if no key matches today', '--from d', null, refuses, 2, 'abc'],
    ['deletes for a script with --force', '--before b --force', null, silent, 0, 'bc'],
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
