/** `put`, `get`, `del` and `list`, as a user types them. */
import assert from 'node:assert/strict'
import { once } from 'node:events'

import type { Written } from '../../../src/api/daemon.ts'
import type { EntryJson } from '../../harness/cli.ts'
import { homeWithDaemon, parseLines } from '../../harness/cli.ts'
import { InProcessHome } from '../../harness/in-process.ts'
import { until } from '../../harness/waits.ts'

describe('the CLI', function () {
  const { home } = homeWithDaemon(this, new InProcessHome())

  const json = async <T>(...args: string[]) => JSON.parse(await home.ok(...args, '--json')) as T

  /** Two concurrent values of `key`: the second write has not seen the first. */
  async function putSiblings(key: string, ...values: string[]): Promise<void> {
    const { out } = await home.hearsay('del', key, '--json')
    const { token } = JSON.parse(out) as Written
    for (const value of values) await home.ok('put', key, value, '--version-token', token)
  }

  describe('key commands:', () => {
    it('`put` and `get` round-trip a value, and print nothing else', async () => {
      assert.equal(await home.ok('put', 'greeting', 'hello'), '')
      const got = await home.run('hearsay', ['get', 'greeting'])
      assert.deepEqual([got.code, got.out, got.err], [0, 'hello', ''])
      assert.equal(await home.ok('del', 'greeting'), '')
      const gone = await home.run('hearsay', ['get', 'greeting'])
      assert.deepEqual([gone.code, gone.out], [3, ''])
      assert.match(gone.err, /NOT_FOUND/)
    })

    it('`del` exits with code 3 if the key is missing', async () => {
      const { code, err } = await home.hearsay('del', 'never')
      assert.equal(code, 3)
      assert.match(err, /nothing to delete: never/)
    })

    it('`put` reads a binary value from standard input', async () => {
      const value = Buffer.from(Array.from({ length: 70_000 }, (_, i) => (i * 7) % 256))
      assert.equal((await home.run('hearsay', ['put', 'blob', '-'], { input: value })).code, 0)
      assert((await home.run('hearsay', ['get', 'blob'])).bytes.equals(value))
      const key = Buffer.from('blob').toString('base64')
      assert.equal(await home.ok('get', key, '--base64'), `${value.toString('base64')}\n`)
    })

    it('--hex accepts keys and values in hexadecimal', async () => {
      await home.ok('put', '00ff0a', 'CAFE', '--hex')
      assert.equal(await home.ok('get', '00FF0A', '--hex'), 'cafe\n')
      assert((await home.hearsay('list', '--hex')).out.includes('00ff0a\n'))
      const fromInput = { input: '0a0b\n' }
      assert.equal((await home.run('hearsay', ['put', 'aa', '-', '--hex'], fromInput)).code, 0)
      assert.equal(await home.ok('get', 'aa', '--hex'), '0a0b\n')
      await home.ok('del', 'aa', '--hex')
      await home.ok('del', '00ff0a', '--hex')
    })

    it('keys and values may contain dashes, slashes, percent signs, newlines and non-Latin text', async () => {
      for (const [key, value] of [
        ['empty', ''],
        ['a/b?c=d&e#f%20+g', '%41'],
        ['..', 'dots'],
        ['two\nlines', 'a\nb\n'],
        ['ключ 🗝', '値'],
        ['-dash', '-'],
      ] as const) {
        const put = await home.run('hearsay', ['put', '--', key, value], {
          input: '-',
        })
        assert.equal(put.code, 0, put.err)
        assert.equal(await home.ok('get', '--', key), value, key)
        await home.ok('del', '--', key)
      }
    })

    it('`put` rejects an empty key with EMPTY_KEY', async () => {
      const { code, err } = await home.hearsay('put', '', 'x')
      assert.match(err, /EMPTY_KEY/)
      assert.equal(code, 1)
    })

    it('`put` rejects an oversized key or value with an error code', async () => {
      const key = await home.hearsay('put', 'k'.repeat(1025), 'x')
      assert.match(key.err, /KEY_TOO_LARGE/)
      assert.equal(key.code, 1)
      const input = Buffer.alloc(16 * 1024 * 1024 + 1)
      const value = await home.run('hearsay', ['put', 'k', '-'], { input })
      assert.match(value.err, /VALUE_TOO_LARGE/)
      assert.equal(value.code, 1)
    })

    it('a value written with `put --ttl` expires', async () => {
      const before = Date.now()
      await home.ok('put', 'short', 'life', '--ttl', '24h')
      const { siblings } = await json<EntryJson>('get', 'short')
      const ttl = (siblings[0]?.expiresAt ?? 0) - before
      assert(ttl >= 86_400_000 && ttl <= 86_400_000 + Date.now() - before, String(ttl))
      await home.ok('put', 'short', 'life', '--ttl', '1ms')
      await until('the expiry', async () =>
        (await home.hearsay('get', 'short')).code === 3 ? true : undefined,
      )
    })

    it('`get` shows siblings, and `put --version-token` resolves them', async () => {
      await putSiblings('contested', 'one', 'two')
      const one = await home.hearsay('get', 'contested')
      assert(['one', 'two'].includes(one.out))
      assert.match(one.err, /2 concurrent values/)
      const all = await home.ok('get', 'contested', '--all')
      assert.match(all, /value +(one|two)\nwritten .* by 12D3\w+\ndot +[0-9a-f]{32}:\d+\n\nvalue /)
      const { token, siblings, completeness } = await json<EntryJson>('get', 'contested')
      assert.deepEqual(new Set(siblings.map(({ value }) => value)), new Set(['one', 'two']))
      assert.equal(completeness.state, 'complete')
      assert(all.includes(`token    ${token}\n`))
      await home.ok('put', 'contested', 'settled', '--version-token', token ?? '')
      assert.equal((await json<EntryJson>('get', 'contested')).siblings.length, 1)
      assert.equal(await home.ok('get', 'contested'), 'settled')
      // The same token has not seen the new value, so a delete with it removes nothing.
      await home.hearsay('del', 'contested', '--version-token', token ?? '')
      assert.equal(await home.ok('get', 'contested'), 'settled')
    })

    it('the error for an invalid version token names the flag', async () => {
      for (const args of [
        ['put', 'k', 'v', '--version-token', 'abc'],
        ['del', 'k', '--version-token', ''],
        ['get', 'k', '--after', 'abc'],
      ]) {
        const { code, err } = await home.hearsay(...args)
        assert.match(err, new RegExp(`^hearsay: ${args.at(-2)}: .*BAD_TOKEN`))
        assert.equal(code, 1)
      }
    })

    it('error messages use CLI terms, without HTTP details', async () => {
      const long = 'k'.repeat(1100)
      for (const args of [
        ['get', ''],
        ['get', long],
        ['list', '--after', ''],
        ['list', long, '--limit', '9007199254740991'],
        ['get', 'k', '--max-staleness', '9007199254740991'],
        ['put', 'k', 'v', '--version-token', '*'],
        ['put', 'k', 'v', '--ttl', '3000000d', '--version-token', '"a", "b"'],
        ['repair', 'nobody'],
        ['remove', '--local', '/v2'],
        ['allow', 'remove', 'nobody'],
      ]) {
        const { err } = await home.hearsay(...args)
        assert.doesNotMatch(
          err,
          /\/v1\/|\b(query|parameter|body|header|If-Match|ETag|HTTP)/i,
          args.join(' '),
        )
      }
    })

    it('`del` deletes several keys at once, and names the missing keys', async () => {
      for (const key of ['d/1', 'd/2']) await home.ok('put', key, 'v')
      const { code, err } = await home.hearsay('del', 'd/1', 'd/none', 'd/2')
      assert.match(err, /nothing to delete: d\/none/)
      assert.equal(code, 3)
      assert.equal(await home.ok('list', 'd/'), '')
    })

    it('--json prints the result as JSON', async () => {
      const written = await json<Written>('put', 'j', 'v')
      assert.match(written.dot?.actor ?? '', /^[0-9a-f]{32}$/)
      const { out, code } = await home.hearsay('get', 'absent', '--json')
      assert.equal(code, 3)
      assert.deepEqual((JSON.parse(out) as EntryJson).siblings, [])
    })
  })

  describe('command `list`', () => {
    before(async () => {
      const lines = ['l/a', 'l/b', 'l/c'].map((key) => JSON.stringify({ key, value: `of ${key}` }))
      await home.run('hearsay', ['import', '-'], { input: lines.join('\n') })
    })

    it('prints keys in order, filtered by prefix, --after and --limit', async () => {
      assert.equal(await home.ok('list', 'l/'), 'l/a\nl/b\nl/c\n')
      assert.equal(await home.ok('list', 'l/', '--limit', '2'), 'l/a\nl/b\n')
      assert.equal(await home.ok('list', 'l/', '--after', 'l/a'), 'l/b\nl/c\n')
      assert.equal(await home.ok('list', 'none/'), '')
    })

    it('prints values with --values', async () => {
      assert.equal(await home.ok('list', 'l/', '--values', '--limit', '1'), 'l/a\tof l/a\n')
      const [first] = parseLines<{ key: string; value: string; siblingCount: number }>(
        await home.ok('list', 'l/', '--values', '--json'),
      )
      assert.deepEqual([first?.key, first?.value, first?.siblingCount], ['l/a', 'of l/a', 1])
    })

    it('escapes newlines and terminal control characters', async () => {
      await home.ok('put', 'l/x\n\u001b[31m', 'a\tb')
      assert.equal(await home.ok('list', 'l/x', '--values'), "$'l/x\\n\\x1b[31m'\ta\\tb\n")
      await home.ok('del', 'l/x\n\u001b[31m')
    })

    it('prints keys in a form that get, put and del accept', async () => {
      const keys = ['q/job\n', 'q/job\\n'].map((key) => Buffer.from(key))
      keys.push(Buffer.from('q/\0\xff', 'latin1'))
      for (const key of keys) await home.ok('put', key.toString('hex'), 'aa', '--hex')
      const shown = (await home.ok('list', 'q/')).split('\n').slice(0, -1)
      assert.equal(new Set(shown).size, keys.length)
      for (const [i, key] of shown.entries()) await home.ok('put', key, `number ${i}`)
      for (const [i, key] of shown.entries()) assert.equal(await home.ok('get', key), `number ${i}`)
      for (const key of shown) await home.ok('del', key)
      assert.equal(await home.ok('list', 'q/'), '')
    })

    it('exits silently when its output pipe is closed', async () => {
      const keys = Array.from({ length: 20_000 }, (_, i) =>
        JSON.stringify({ key: `pipe/${i}`, value: 'x'.repeat(40) }),
      )
      await home.run('hearsay', ['import', '-'], { input: keys.join('\n') })
      for (const args of [['list', 'pipe/', '--values'], ['export']]) {
        const child = home.spawn('hearsay', args)
        let err = ''
        child.stderr.on('data', (chunk: Buffer) => (err += chunk.toString()))
        const closed = once(child, 'close')
        await once(child.stdout, 'data')
        child.stdout.destroy()
        assert.deepEqual([await closed, err], [[0, null], ''])
      }
      await home.ok('id')
    })
  })
})
