/** What `hearsay del --prefix` deletes, and what it refuses. */
import assert from 'node:assert/strict'
import { utf8 } from '../../../harness/control.ts'
import { describeEachMap } from '../../../harness/each-map.ts'
import { ended } from '../../../harness/file-commands.ts'
import { promptAtDaemon } from '../../../harness/prompt.ts'

describeEachMap('hearsay del --prefix', (served) => {
  const { type: hearsay, daemon } = promptAtDaemon(served)
  const put = (key: string) => daemon().put(utf8(key), utf8('1'))
  const keys = () =>
    daemon()
      .scan({ limit: Infinity })
      .map(({ key }) => Buffer.from(key).toString())
  const KEYS = ['old', 'old/a', 'old/b', 'old0']
  beforeEach(() => Promise.all(KEYS.map(put)))

  it('deletes all keys with the prefix, and no other', async () => {
    await Promise.all(Array.from({ length: 1001 }, (_, n) => put(`old/${n}`)))
    assert.deepEqual(await hearsay('del --prefix old/'), ended(0, 'deleted 1,003 keys'))
    assert.deepEqual(keys(), ['old', 'old0'])
  })

  it('only prints the matching keys with --dry-run', async () => {
    assert.deepEqual(await hearsay('del --prefix old/ --dry-run'), {
      ...ended(0, 'would delete 2 keys'),
      out: 'old/a\nold/b\n',
    })
    const { out } = await hearsay('del --prefix old/a --dry-run --json')
    assert.deepEqual([out, keys()], ['{"key":"old/a"}\n', KEYS])
  })

  const refused: [what: string, line: string, code: number, message: RegExp][] = [
    ['a prefix that matches no key', 'del --prefix new/', 3, /no key has the prefix new\//],
    ['an empty prefix', 'del --prefix=', 2, /--prefix is empty/],
    ['both a prefix and a key', 'del --prefix old/ old', 2, /keys or --prefix, not both/],
    ['a version token', 'del --prefix old/ --version-token 0', 2, /cannot be used with/],
    ['--dry-run without a prefix', 'del old --dry-run', 2, /--dry-run needs --prefix/],
    ['neither a key nor a prefix', 'del', 2, /missing required argument 'key'/],
  ]
  for (const [what, line, code, message] of refused) {
    it(`fails and deletes nothing if given ${what}`, async () => {
      const shown = await hearsay(line)
      assert.match(shown.err, message)
      assert.deepEqual([shown.code, keys()], [code, KEYS])
    })
  }
})
