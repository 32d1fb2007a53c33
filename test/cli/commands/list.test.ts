/** What `list` selects, and how it shows keys to people and to programs. */
import assert from 'node:assert/strict'
import { prefixOf } from '../../../src/core/data-types/cells/databases.ts'
import type { EntryView } from '../../../src/api/daemon.ts'
import { utf8 } from '../../support/control.ts'
import { entry, sibling } from '../../support/entry-views.ts'
import { lines, promptAtMap, said } from '../../support/prompt.ts'

describe('list', () => {
  const { daemon, replace, shows, showsPeople, json } = promptAtMap()
  const holds = (...all: EntryView[]) =>
    replace(daemon, 'scan', ({ after }) =>
      all.filter(({ key }) => !after || Buffer.compare(key, after) > 0),
    )

  it('selects within a database of Redis clients, and prints the keys as they wrote them', async () => {
    for (const key of ['a1', 'a2', 'a3', 'b']) {
      await daemon.put(Buffer.from(prefixOf(15) + key, 'latin1'), utf8('v'))
    }
    await shows('list --database 15 a', { out: lines('a1', 'a2', 'a3') })
    await shows('list --database 15 --after a1 --limit 1', { out: lines('a2') })
  })

  it('refuses a database that is no number', () =>
    shows('list --database x', {
      code: 2,
      err: said('--database: expected a number from 0 to 15, got "x" (BAD_ARGUMENT)'),
    }))

  it('tells only people why it prints nothing', async () => {
    holds()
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

  it('marks concurrent values only for people', async () => {
    holds(entry('a', sibling('1')), entry('b', sibling('2'), sibling('3')))
    await showsPeople('list --values', { out: lines('a\t1', 'b\t2  (2 concurrent values)') })
    await shows('list --values', { out: lines('a\t1', 'b\t2') })
  })

  const x = (length: number): string => 'x'.repeat(length)
  const values: [what: string, value: string | Uint8Array, shown: string][] = [
    ['all of 200 bytes', x(200), x(200)],
    ['the beginning of 201 bytes', x(201), `${x(200)}… (201 bytes)`],
    ['no half character', `${x(197)}🗝`, `${x(197)}… (201 bytes)`],
    [
      'the beginning of bytes in which no character begins',
      Buffer.alloc(300, 0x80),
      `$'${'\\x80'.repeat(196)}'… (300 bytes)`,
    ],
  ]
  for (const [what, value, shown] of values) {
    it(`shows people ${what}`, async () => {
      holds(entry('k', sibling(value)))
      await showsPeople('list --values', { out: `k\t${shown}\n` })
    })
  }

  it('gives a pipe whole values', async () => {
    holds(entry('a', sibling(x(70_000))), entry('b', sibling(x(70_000))))
    await shows('list --values', { out: lines(`a\t${x(70_000)}`, `b\t${x(70_000)}`) })
  })

  it('prints JSON, with the value only if it is asked for', async () => {
    holds(entry('k', sibling('v')))
    const { dot, time, writer } = sibling('v')
    const listed = { key: 'k', siblingCount: 1, token: 'TOKEN', dot, time, writer }
    assert.deepEqual(await json('list'), listed)
    assert.deepEqual(await json('list --values'), { ...listed, value: 'v' })
  })
})
