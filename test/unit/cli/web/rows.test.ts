/** The folders of `hearsay web`: the pages together have each folder and each key exactly once, in order. */
import assert from 'node:assert/strict'
import { searchRows, listRows } from '../../../../src/cli/web/rows.ts'
import type { Row } from '../../../../src/api/web-ui.ts'
import type { ListOptions } from '../../../../src/control/client/client.ts'
import type { ListedKey } from '../../../../src/control/format/entry-json.ts'
import { percentDecode, percentEncode } from '../../../../src/control/format/percent.ts'
import { Seeded } from '../../../harness/seeded.ts'

/** Lists keys as a daemon does. */
function mapOf(names: Iterable<string>, ofEach: Partial<ListedKey> = {}) {
  const keys = [...new Set(names)]
    .map((name) => Buffer.from(name, 'latin1'))
    .sort((a, b) => Buffer.compare(a, b))
  let listed = 0
  const limits: number[] = []
  return {
    limits,
    get listed() {
      return listed
    },
    list({ prefix = new Uint8Array(), after, limit = Infinity, values }: ListOptions) {
      const some = keys
        .filter((key) => Buffer.compare(key.subarray(0, prefix.length), prefix) === 0)
        .filter((key) => after === undefined || Buffer.compare(key, after) > 0)
        .slice(0, limit)
        .map((key): ListedKey => {
          const about = { siblingCount: 1, token: '', writer: '', time: { ms: 1, tick: 0 } }
          const value = values === true ? { value: key } : {}
          return { key, dot: { actor: '', counter: 1 }, ...about, ...value, ...ofEach }
        })
      limits.push(limit)
      listed += some.length
      return Promise.resolve({
        completeness: { state: 'complete' } as const,
        async *[Symbol.asyncIterator]() {
          yield* some
        },
      })
    },
  }
}

async function allRows(map: ReturnType<typeof mapOf>, prefix = ''): Promise<Row[]> {
  const all: Row[] = []
  let after: Uint8Array | undefined
  for (;;) {
    const { rows, next } = await listRows(map, Buffer.from(prefix, 'latin1'), after)
    all.push(...rows)
    if (next === undefined) return all
    after = percentDecode(next, 'next')
  }
}

const nameOf = (row: Row): string => ('folder' in row ? `folder ${row.folder}` : `key ${row.key}`)

describe('the folder listing of the web UI', () => {
  it('lists each folder and key once and in order, for random keys', async () => {
    const random = new Seeded(1)
    const letters = ['a', 'b', '/', ':', '\xff']
    for (let round = 0; round < 60; round++) {
      const names = Array.from({ length: 1 + Math.floor(random.float() * 900) }, () => {
        const length = 1 + Math.floor(random.float() * 7)
        return Array.from({ length }, () => letters[Math.floor(random.float() * 5)]).join('')
      })
      const prefix = round % 3 === 0 ? 'a/' : round % 3 === 1 ? 'b' : ''
      const expected = new Set<string>()
      for (const name of [...new Set(names)].sort()) {
        if (!name.startsWith(prefix)) continue
        const separator = prefix.includes('/') ? /\// : /[/:]/
        const end = name.slice(prefix.length).search(separator) + prefix.length
        const isKey = end < prefix.length || end === name.length - 1
        const bytes = Buffer.from(isKey ? name : name.slice(0, end + 1), 'latin1')
        expected.add(`${isKey ? 'key' : 'folder'} ${percentEncode(bytes)}`)
      }
      const found = (await allRows(mapOf(names), prefix)).map(nameOf)
      assert.deepEqual(found, [...expected], `round ${round}`)
    }
  })

  it('skips over the keys of a folder instead of reading them all', async () => {
    const names = Array.from({ length: 50_000 }, (_, i) => `${i % 5}/${i}`)
    const map = mapOf(names)
    assert.equal((await allRows(map)).length, 5)
    assert.ok(map.listed < 300, `${map.listed} keys were read`)
  })

  it('previews a value on one line, truncated at a UTF-8 boundary', async () => {
    const [row] = await allRows(mapOf([Buffer.from(`\n${'é'.repeat(200)}`).toString('latin1')]))
    assert.ok(row !== undefined && 'preview' in row)
    assert.match(row.preview, /^ é{79}$/)
    assert.equal(row.bytes, 401)
  })

  it('strips the prefix from names, unless nothing would be left', async () => {
    const rows = await allRows(
      mapOf(['a/', 'a//x', 'a/b', 'a/c/', 'a/d/1', 'a/d/2', 'a/e', 'z']),
      'a/',
    )
    assert.deepEqual(
      rows.map((row) => `${'folder' in row ? 'folder' : 'key'} ${row.name}`),
      ['key a/', 'folder /', 'key b', 'key c/', 'folder d/', 'key e'],
    )
  })

  it('does not split at a colon inside an address or a time', async () => {
    const map = mapOf([
      '10.0.0.1:80',
      'a/10.0.0.1:80',
      'a/12:00',
      'a/web1:80',
      'b:10.0.0.1:80',
      'b:17:name',
      'b:[fd00::1]:80',
    ])
    const names = async (prefix: string) => (await allRows(map, prefix)).map(({ name }) => name)
    assert.deepEqual(await names(''), ['10.0.0.1:80', 'a/', 'b:'])
    assert.deepEqual(await names('a/'), ['10.0.0.1:80', '12:00', 'web1:80'])
    assert.deepEqual(await names('b:'), ['10.0.0.1:80', '17:', '[fd00::1]:80'])
  })

  it('searches keys by substring, page by page', async () => {
    const names = Array.from(
      { length: 900 },
      (_, i) => `a/${100 + i}/${i % 3 === 0 ? 'Mail' : 'name'}`,
    )
    const map = mapOf([...names, 'mail'])
    const search = { text: 'mAI', signal: new AbortController().signal }
    const first = await searchRows(map, Buffer.from('a/'), undefined, search)
    const second = await searchRows(
      map,
      Buffer.from('a/'),
      percentDecode(first.next!, 'next'),
      search,
    )
    assert.deepEqual([first.rows.length, second.next], [200, undefined])
    assert.deepEqual(
      [...first.rows, ...second.rows].map((row) => 'preview' in row && [row.name, row.preview]),
      names.filter((name) => name.endsWith('Mail')).map((name) => [name.slice(2), name]),
    )
    const left = { text: 'x', signal: AbortSignal.abort() }
    await assert.rejects(searchRows(map, new Uint8Array(), undefined, left), {
      name: 'AbortError',
    })
  })

  it('includes the type, size, expiry and preview of a key', async () => {
    const about = { kind: 'hash', size: 3, expiresAt: 9 } as const
    assert.deepEqual(await allRows(mapOf(['k'], { ...about, value: Buffer.from([0xff, 0x41]) })), [
      { key: 'k', name: 'k', siblings: 1, preview: '\\xffA', bytes: 2, time: 1, ...about },
    ])
  })

  it('restarts with a small batch of keys after a large folder, then doubles the batch size', async () => {
    const numbered = (start: string) => Array.from({ length: 300 }, (_, i) => `${start}${101 + i}`)
    const map = mapOf([...numbered('a/'), ...numbered('k')])
    const { rows, next } = await listRows(map, new Uint8Array(), undefined)
    assert.deepEqual(
      { rows: rows.length, next, limits: map.limits },
      { rows: 200, next: 'k299', limits: [200, 8, 16, 32, 64, 79] },
    )
  })

  it('previews a binary value that consists of UTF-8 continuation bytes', async () => {
    const [row] = await allRows(mapOf(['k'], { value: Buffer.alloc(200, 0xaa) }))
    assert.ok(row !== undefined && 'preview' in row)
    assert.match(row.preview, /^(\\xaa){157}$/)
  })
})
