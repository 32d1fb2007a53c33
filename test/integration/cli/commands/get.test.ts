/** How `get` and the other commands that read one key show it. */
import assert from 'node:assert/strict'
import type { Operation, PartView, SiblingView } from '../../../../src/api/daemon.ts'
import { blind, utf8 } from '../../../harness/control.ts'
import { describeEachMap, describeOneMap } from '../../../harness/each-map.ts'
import { ACTOR, entry, sibling } from '../../../harness/entry-views.ts'
import { lines, promptAtDaemon, promptAtStubs, said, SYNCING } from '../../../harness/prompt.ts'
import { HOUR_MS, NOW } from '../../../harness/status-fixture.ts'

const HASH = sibling('', { kind: 'hash', size: 1 })
const SET = sibling('', { kind: 'set', size: 1 })
const JUST_NOW = '2026-01-02T03:00:00.000Z (0ms ago)'

const block = (value: string, written = `${JUST_NOW} by WRITER`, ...more: string[]): string =>
  lines(`value    ${value}`, `written  ${written}`, `dot      ${ACTOR}:7`, ...more, '')

const key = utf8('k')
/** Each is concurrent with the ones before it. */
const strings = (...values: (string | Uint8Array)[]): Operation[] =>
  values.map((value) => ({ op: 'put', key, value: Buffer.from(value), ...blind(key) }))
const cities = (...names: string[]): Operation[] =>
  names.map((name) => ({ op: 'hset', key, field: utf8('city'), value: utf8(name), beside: true }))
const member = (name: string): Operation => ({ op: 'sadd', key, member: utf8(name) })

const PARTS = Array.from({ length: 140 }, (_, i) => `part${100 + i}`.padEnd(1000, 'x'))

describeEachMap('read commands', (served) => {
  const { daemon, replace, type, shows, showsPeople, json } = promptAtDaemon(served)

  async function holds(writes: Operation[]) {
    for (const write of writes) await daemon().write([write])
    return daemon().get(key)!
  }

  describe('such as "hearsay get"', () => {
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
      it(`print the value ${JSON.stringify(value)} unchanged to a pipe, and in readable form on a terminal`, async () => {
        await holds(strings(value))
        await shows('get k', { out: value })
        await showsPeople('get k', { out, err })
      })
    }

    it('print bytes in the encoding in which the key was given', async () => {
      await holds(strings(Uint8Array.of(0xff)))
      await shows('get --hex 6b', { out: 'ff\n' })
      await shows('get --base64 aw==', { out: '/w==\n' })
      await showsPeople('get k', { out: "$'\\xff'\n", err: escaped })
    })

    it('print the latest concurrent value, and mention its siblings', async () => {
      await holds(strings('old', 'new'))
      await shows('get k', {
        out: 'new',
        err: said('2 concurrent values; this is the latest; --all shows all'),
      })
    })

    it('suggest "hearsay list" only if a missing key looks like a prefix', async () => {
      const missing = (hint: string) => ({
        code: 3,
        err: said(`the key is not in the map${hint} (NOT_FOUND)`),
      })
      await shows('get user', missing(''))
      await shows('get user --all', missing(''))
      await shows('get user:', missing('; "hearsay list user:" prints the keys with this prefix'))
      await shows('get user*', missing('; "hearsay list user" prints the keys with this prefix'))
    })

    it('print the values and the sync state of the replica as JSON', async () => {
      const { token, siblings } = await holds(strings('old', 'new'))
      assert.deepEqual(await json('get k'), {
        key: 'k',
        token,
        siblings: ['new', 'old'].map((value, at) => ({ ...siblings[at], value })),
        completeness: { state: 'complete' },
      })
    })

    it('print JSON for a missing key, too', () =>
      shows('get k --json', {
        code: 3,
        out: lines('{"key":"k","siblings":[],"completeness":{"state":"complete"}}'),
        err: lines('{"error":{"code":"NOT_FOUND","message":"the key is not in the map"}}'),
      }))
  })

  it('such as "hearsay get --all" print each value with its writer and dot, and the version token', async () => {
    const { siblings, token } = await holds(strings('old', 'new'))
    const blocks = ['new', 'old'].map((value, at) => {
      const { dot, time } = siblings[at]!
      const written = `${new Date(time.ms).toISOString()} by ${served.daemon.peerId}`
      return lines(
        `value    ${value}`,
        `written  ${written}`,
        `dot      ${dot.actor}:${dot.counter}`,
        '',
      )
    })
    const { out, ...rest } = await type('get k --all')
    assert.deepEqual(
      { ...rest, out: out.replaceAll(/ \(.*\)/g, '') },
      { code: 0, err: '', out: blocks.join('') + lines(`token    ${token}`) },
    )
  })

  it('such as "hearsay hget" report that a field has concurrent values', async () => {
    await holds(cities('Oslo', 'Bern'))
    await shows('hget k city', {
      out: 'Bern',
      err: said('2 concurrent values; this is the latest; "get --all" shows all'),
    })
  })

  it('such as "hearsay ttl" print when the key expires', async () => {
    const expiresAt = Date.now() + 10.5 * HOUR_MS
    await daemon().put(key, utf8('v'), { expiresAt })
    assert.match((await type('ttl k')).out, /^10h \d+m\n$/)
    assert.equal((await json<{ expiresAt: number }>('ttl k')).expiresAt, expiresAt)
  })

  for (const line of ['get k', 'get k --all', 'hgetall k', 'smembers k']) {
    it(`such as "hearsay ${line}" print their full output to a slow pipe`, async () => {
      const field = (name: string): Operation => ({
        op: 'hset',
        key,
        field: utf8(name),
        value: key,
      })
      await daemon().write(PARTS.map(line === 'smembers k' ? member : field))
      assert.deepEqual((await type(line)).out.match(/part\w+/g), PARTS)
    })
  }

  describe('during the initial sync:', () => {
    /** The key arrives, and the sync ends, after the command has been told twice that the daemon is syncing. */
    function arrivesLater(held: Operation[]): void {
      let [asked, isSynced] = [0, false]
      replace(daemon(), 'completeness', () => {
        if (++asked === 2) void holds(held).then(() => (isSynced = true))
        return { state: isSynced ? 'complete' : 'syncing' }
      })
    }

    const reads: [line: string, held: Operation[], out: RegExp][] = [
      ['get k', strings('v'), /^v$/],
      ['get k --all', strings('v'), /^value +v\nwritten .*\ndot .*\n\ntoken .*\n$/],
      ['list k', strings('v'), /^k\n$/],
      ['list k --count', strings('v'), /^1\n$/],
      ['type k', strings('v'), /^string\n$/],
      ['hget k city', cities('Bern'), /^Bern$/],
      ['hgetall k', cities('Bern'), /^city\tBern\n$/],
      ['smembers k', [member('anna')], /^anna\n$/],
      ['sismember k anna', [member('anna')], /^yes\n$/],
    ]
    for (const [line, held, expected] of reads) {
      it(`"hearsay ${line}" waits for what is yet to arrive`, async () => {
        arrivesLater(held)
        const { out, ...rest } = await type(line)
        assert.match(out, expected)
        assert.deepEqual(rest, { code: 0, err: said('waiting for the daemon to finish syncing') })
      })
    }

    it('--allow-incomplete answers at once, with a warning', async () => {
      await holds(strings('v'))
      replace(daemon(), 'completeness', () => ({ state: 'syncing' }))
      await shows('get k --allow-incomplete', { out: 'v', err: said(SYNCING) })
      await shows('list k --allow-incomplete', { out: 'k\n', err: said(SYNCING) })
    })
  })
})

describeOneMap('CLI output:', (served) => {
  const { daemon, replace, type, shows, showsPeople, json } = promptAtStubs(served)
  const holds = (...siblings: SiblingView[]) =>
    replace(daemon(), 'get', () => entry('k', ...siblings))

  function hasParts(fields: PartView[], members: string[]): void {
    const { views, kinds } = daemon()
    replace(views, 'pin', () => kinds)
    replace(kinds, 'parts', (_key, kind, { after }) =>
      after
        ? []
        : kind === 'hash'
          ? fields
          : members.map((name) => ({ name: utf8(name), siblings: [] })),
    )
  }

  describe('"hearsay get --all"', () => {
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

    it("prints the writer's name and the exact value on a terminal, and the peer id to a pipe", async () => {
      holds(sibling('a\nb'))
      replace(daemon().membership, 'members', () => [
        { peer: 'WRITER', name: 'edge', state: 'linked', addresses: [] },
      ])
      await showsPeople('get k --all', { out: block("$'a\\nb'", `${JUST_NOW} by edge`) + TOKEN })
      await shows('get k --all', { out: block('a\\nb') + TOKEN })
    })

    it('prints an out-of-range timestamp as a number', async () => {
      const ms = NOW + 100_000_000 * 24 * HOUR_MS
      holds(sibling('v', { time: { ms, tick: 2 } }))
      await shows('get k --all', { out: block('v', `${ms} ms (in 100000000d) by WRITER`) + TOKEN })
    })

    it('prints hash fields and set members even if a concurrent value of another type hides them', async () => {
      holds(sibling('?', { kind: 'unknown' }), HASH, SET)
      hasParts([{ name: utf8('city'), siblings: [sibling('Bern'), sibling('Oslo')] }], ['anna'])
      await shows('get k --all', {
        out:
          block('(this version does not know its type)') +
          block('(hash, 1 field)') +
          block('(set, 1 member)') +
          lines('fields', '  city\tBern', '  city\tOslo', '', 'members', '  anna', '') +
          TOKEN,
      })
    })

    it('prints all elements of two large collections to a slow reader', async () => {
      holds(HASH, SET)
      hasParts(
        PARTS.map((name) => ({ name: utf8(name), siblings: [sibling('v')] })),
        PARTS,
      )
      assert.deepEqual((await type('get k --all')).out.match(/part\w+/g), [...PARTS, ...PARTS])
    })
  })

  it('"hearsay ttl" prints the time until the key expires', async () => {
    holds(sibling('v', { expiresAt: NOW + 90_000 }))
    await shows('ttl k', { out: '1m 30s\n' })
    assert.deepEqual(await json('ttl k'), { ttlMs: 90_000, expiresAt: NOW + 90_000 })
  })
})
