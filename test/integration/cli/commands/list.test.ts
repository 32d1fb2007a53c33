/** What `list` selects, and how it shows keys to people and to programs. */
import assert from 'node:assert/strict'
import { databasePrefix } from '../../../../src/core/data-types/keys/databases.ts'
import { blind, utf8 } from '../../../harness/control.ts'
import { describeEachMap } from '../../../harness/each-map.ts'
import { lines, promptAtDaemon, said } from '../../../harness/prompt.ts'

describeEachMap('hearsay list', (served) => {
  const { daemon, shows, showsPeople, json } = promptAtDaemon(served)
  /** A second value of a key is concurrent with the first. */
  const add = (key: string, value: string | Uint8Array) =>
    daemon().put(utf8(key), Buffer.from(value), blind(utf8(key)))

  it('lists a Redis database, and prints its keys as Redis clients wrote them', async () => {
    for (const key of ['a1', 'a2', 'a3', 'b']) {
      await daemon().put(Buffer.from(databasePrefix(15) + key, 'latin1'), utf8('v'))
    }
    await shows('list --database 15 a', { out: lines('a1', 'a2', 'a3') })
    await shows('list --database 15 --after a1 --limit 1', { out: lines('a2') })
  })

  it('rejects a non-numeric database', () =>
    shows('list --database x', {
      code: 2,
      err: said('--database: expected a number from 0 to 15, got "x" (BAD_ARGUMENT)'),
    }))

  it('explains an empty result only on a terminal', async () => {
    await showsPeople('list', { err: said('there is no key') })
    await showsPeople('list a --after ab', {
      err: said('there is no key with the prefix a after that one'),
    })
    await showsPeople('list a*', {
      err: said('there is no key with the prefix a*; "list" takes a prefix, without a star'),
    })
    await showsPeople('list --json', {})
    await shows('list', {}, { terminals: ['err'] })
    await shows('list', {}, { terminals: ['out'] })
  })

  it('marks concurrent values only on a terminal', async () => {
    await add('a', '1')
    for (const value of ['3', '2']) await add('b', value)
    await showsPeople('list --values', { out: lines('a\t1', 'b\t2  (2 concurrent values)') })
    await shows('list --values', { out: lines('a\t1', 'b\t2') })
  })

  const x = (length: number): string => 'x'.repeat(length)
  const values: [what: string, value: string | Uint8Array, shown: string][] = [
    ['shows a 200-byte value in full', x(200), x(200)],
    ['truncates a 201-byte value', x(201), `${x(200)}… (201 bytes)`],
    ['truncates a value at a UTF-8 character boundary', `${x(197)}🗝`, `${x(197)}… (201 bytes)`],
    [
      'truncates a value of only UTF-8 continuation bytes',
      Buffer.alloc(300, 0x80),
      `$'${'\\x80'.repeat(196)}'… (300 bytes)`,
    ],
  ]
  for (const [what, value, shown] of values) {
    it(`${what} on a terminal`, async () => {
      await add('k', value)
      await showsPeople('list --values', { out: `k\t${shown}\n` })
    })
  }

  it('does not truncate values in a pipe', async () => {
    for (const key of ['a', 'b']) await add(key, x(70_000))
    await shows('list --values', { out: lines(`a\t${x(70_000)}`, `b\t${x(70_000)}`) })
  })

  it('prints JSON, with the value only if it is asked for', async () => {
    const { token } = await add('k', 'v')
    const { dot, time, writer } = daemon().get(utf8('k'))!.siblings[0]!
    const listed = { key: 'k', siblingCount: 1, token, dot, time, writer }
    assert.deepEqual(await json('list'), listed)
    assert.deepEqual(await json('list --values'), { ...listed, value: 'v' })
  })
})
