/** How `get` and the other commands that read one key show it. */
import assert from 'node:assert/strict'
import type { SiblingView } from '../../../src/api/daemon.ts'
import { utf8 } from '../../support/control.ts'
import { ACTOR, entry, sibling } from '../../support/entry-views.ts'
import { lines, promptAtMap, said, SYNCING } from '../../support/prompt.ts'
import { HOUR_MS, NOW } from '../../support/status-fixture.ts'

const HASH = sibling('', { kind: 'hash', size: 1 })
const SET = sibling('', { kind: 'set', size: 1 })
const JUST_NOW = '2026-01-02T03:00:00.000Z (0ms ago)'

const block = (value: string, written = `${JUST_NOW} by WRITER`, ...more: string[]): string =>
  lines(`value    ${value}`, `written  ${written}`, `dot      ${ACTOR}:7`, ...more, '')

describe('reading one key', () => {
  const { daemon, replace, type, shows, showsPeople, json } = promptAtMap()
  const holds = (...siblings: SiblingView[]) =>
    replace(daemon, 'get', () => entry('k', ...siblings))

  function hasParts(...cities: string[]): void {
    const city = { name: utf8('city'), siblings: cities.map((name) => sibling(name)) }
    replace(daemon.kinds, 'field', () => city)
    replace(daemon.kinds, 'parts', (_key, kind, { after }) =>
      after ? [] : kind === 'hash' ? [city] : [{ name: utf8('anna'), siblings: [] }],
    )
  }

  describe('get', () => {
    const escaped = said(
      'the value is not plain text, so it is shown escaped; a file or pipe gets its bytes',
    )
    const values: [value: string, out: string, err: string][] = [
      ['hello', 'hello\n', ''],
      ['a\tb\nc\n', 'a\tb\nc\n', ''],
      ['', '', said('the value is empty')],
      ['\x1b[2J', "$'\\x1b[2J'\n", escaped],
    ]
    for (const [value, out, err] of values) {
      it(`gives ${JSON.stringify(value)} unchanged to a pipe, and readable to people`, async () => {
        holds(sibling(value))
        await shows('get k', { out: value })
        await showsPeople('get k', { out, err })
      })
    }

    it('prints bytes in the form in which the key was typed', async () => {
      holds(sibling(Uint8Array.of(0xff)))
      await shows('get --hex 6b', { out: 'ff\n' })
      await shows('get --base64 aw==', { out: '/w==\n' })
      await showsPeople('get k', { out: "$'\\xff'\n", err: escaped })
    })

    it('prints the latest of concurrent values, and says that there are more', async () => {
      holds(sibling('new'), sibling('old'))
      await shows('get k', {
        out: 'new',
        err: said('2 concurrent values; this is the latest; --all shows all'),
      })
    })

    it('proposes "list" only if the missing key looks like the beginning of keys', async () => {
      const missing = (hint: string) => ({
        code: 3,
        err: said(`the key is not in the map${hint} (NOT_FOUND)`),
      })
      await shows('get user', missing(''))
      await shows('get user --all', missing(''))
      await shows('get user:', missing('; "hearsay list user:" prints the keys with this prefix'))
      await shows('get user*', missing('; "hearsay list user" prints the keys with this prefix'))
    })

    it('prints the entry and its completeness as JSON', async () => {
      holds(sibling('new'), sibling('old'))
      assert.deepEqual(await json('get k'), {
        key: 'k',
        token: 'TOKEN',
        siblings: ['new', 'old'].map((value) => ({ ...sibling(''), value })),
        completeness: { state: 'complete' },
      })
    })

    it('prints JSON for a missing key, too', () =>
      shows('get k --json', {
        code: 3,
        out: lines('{"key":"k","siblings":[],"completeness":{"state":"complete"}}'),
        err: lines('{"error":{"code":"NOT_FOUND","message":"the key is not in the map"}}'),
      }))
  })

  describe('get --all', () => {
    const TOKEN = lines('token    TOKEN')

    it('prints each value with its time, writer, dot and expiry', async () => {
      holds(
        sibling('new', { expiresAt: NOW + HOUR_MS }),
        sibling('old', { time: { ms: NOW - HOUR_MS, tick: 2 } }),
      )
      await shows('get k --all', {
        out:
          block('new', undefined, 'expires  2026-01-02T04:00:00.000Z (in 1h)') +
          block('old', '2026-01-02T02:00:00.000Z (1h ago) by WRITER') +
          TOKEN,
      })
    })

    it('gives people the name of the writer and the exact value, and a pipe the peer id', async () => {
      holds(sibling('a\nb'))
      replace(daemon.membership, 'members', () => [
        { peer: 'WRITER', name: 'edge', state: 'linked', addresses: [] },
      ])
      await showsPeople('get k --all', { out: block("$'a\\nb'", `${JUST_NOW} by edge`) + TOKEN })
      await shows('get k --all', { out: block('a\\nb') + TOKEN })
    })

    it('prints a time that no calendar has as a number', async () => {
      const ms = NOW + 100_000_000 * 24 * HOUR_MS
      holds(sibling('v', { time: { ms, tick: 2 } }))
      await shows('get k --all', { out: block('v', `${ms} ms (in 100000000d) by WRITER`) + TOKEN })
    })

    it('prints fields and members that a value of another kind hides', async () => {
      holds(sibling('?', { kind: 'unknown' }), HASH, SET)
      hasParts('Bern', 'Oslo')
      await shows('get k --all', {
        out:
          block('(this version does not know its type)') +
          block('(hash, 1 field)') +
          block('(set, 1 member)') +
          lines('fields', '  city\tBern', '  city\tOslo', '', 'members', '  anna', '') +
          TOKEN,
      })
    })
  })

  it('hget says that a field has concurrent values', async () => {
    holds(HASH)
    hasParts('Bern', 'Oslo')
    await shows('hget k city', {
      out: 'Bern',
      err: said('2 concurrent values; this is the latest; "get --all" shows all'),
    })
  })

  it('ttl prints the time that is left', async () => {
    holds(sibling('v', { expiresAt: NOW + 90_000 }))
    await shows('ttl k', { out: '1m 30s\n' })
    assert.deepEqual(await json('ttl k'), { ttlMs: 90_000, expiresAt: NOW + 90_000 })
  })

  for (const line of ['get k', 'get k --all', 'hgetall k', 'smembers k']) {
    it(`${line} prints all of a large key to a slow reader`, async () => {
      const names = Array.from({ length: 140 }, (_, i) => `part${i}`.padEnd(1000, 'x'))
      const parts = names.map((name) => ({ name: utf8(name), siblings: [sibling('v')] }))
      const kinds = line.endsWith('--all') ? [HASH, SET] : [line === 'smembers k' ? SET : HASH]
      holds(...kinds)
      replace(daemon.kinds, 'parts', (_key, kind, { after }) =>
        after ? [] : parts.map((part) => (kind === 'hash' ? part : { ...part, siblings: [] })),
      )
      assert.deepEqual(
        (await type(line)).out.match(/part\w+/g),
        kinds.flatMap(() => names),
      )
    })
  }

  describe('while the daemon is syncing', () => {
    beforeEach(() => replace(daemon, 'completeness', () => ({ state: 'syncing' })))

    const reads: [line: string, held: SiblingView, out: string][] = [
      ['get k', sibling('v'), 'v'],
      ['get k --all', sibling('v'), `${block('v')}token    TOKEN\n`],
      ['hget k city', HASH, 'Bern'],
      ['hgetall k', HASH, 'city\tBern\n'],
      ['smembers k', SET, 'anna\n'],
    ]
    for (const [line, held, out] of reads) {
      it(`${line} warns`, async () => {
        holds(held)
        hasParts('Bern')
        await shows(line, { out, err: said(SYNCING) })
      })
    }

    it('sismember warns only with a no', async () => {
      holds(SET)
      await shows('sismember k anna', { code: 3, out: 'no\n', err: said(SYNCING) })
      replace(daemon.kinds, 'has', () => true)
      await shows('sismember k anna', { out: 'yes\n' })
    })

    it('type and ttl warn that a missing key may still arrive', async () => {
      const missing = { code: 3, err: said(SYNCING, 'the key is not there (NOT_FOUND)') }
      await shows('type k', missing)
      await shows('ttl k', missing)
    })
  })
})
