/** What the commands that write do to the map of a real daemon, and what they tell people. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { formatClockWarning } from '../../../../src/control/format/clock-warning.ts'
import { setImmediate } from 'node:timers/promises'
import { LINE_BYTES_MAX } from '../../../../src/control/format/limits.ts'
import { VALUE_BYTES_MAX } from '../../../../src/api/limits.ts'
import type { Written } from '../../../../src/api/daemon.ts'
import { utf8 } from '../../../harness/control.ts'
import { lines, promptAtDaemon, said } from '../../../harness/prompt.ts'
import { describeEachMap } from '../../../harness/each-map.ts'
import { HOUR_MS } from '../../../harness/status-fixture.ts'

describeEachMap('write commands', (served) => {
  const { daemon, file, replace, type, shows, showsPeople, json } = promptAtDaemon(served)
  const tells = (line: string, ...messages: string[]) =>
    showsPeople(line, { err: said(...messages) })
  const put = (key: string, value = 'v') => daemon().put(utf8(key), utf8(value))
  const siblingsOf = (key: string) => daemon().get(utf8(key))?.siblings ?? []
  const valuesOf = (key: string) =>
    siblingsOf(key)
      .map(({ value }) => Buffer.from(value).toString())
      .sort()
  const piped = (...chunks: string[]) => ({ input: chunks.map(utf8) })

  describe('such as "hearsay put"', () => {
    it('report on a terminal what was written, and how many peers acknowledged it', async () => {
      await tells('put k hello', 'wrote k, 5 bytes')
      replace(daemon().waits, 'confirm', async () => ['a', 'b'])
      await tells(
        'put k v --ttl 1h --wait 2',
        'wrote k, 1 byte; it expires in 1h; saved by 2 other daemons, too',
      )
    })

    it('strip a trailing newline from stdin only if the input is hex', async () => {
      await shows('put k -', {}, piped(' é', 'b\n'))
      assert.deepEqual(valuesOf('k'), [' éb\n'])
      await shows('put --hex 6b -', {}, piped('6869\n'))
      assert.deepEqual(valuesOf('k'), ['hi'])
    })

    it('prompt for the value if stdin is a terminal', () =>
      shows(
        'put k -',
        { err: said('type the value, and end it with Ctrl-D') },
        { ...piped('v'), terminals: ['in'] },
      ))

    it('reject input that is too large for a value in any encoding', () =>
      shows(
        'put k -',
        {
          code: 1,
          err: said(
            'standard input has more bytes than a value may have (16777216 bytes) (VALUE_TOO_LARGE)',
          ),
        },
        { input: [Buffer.alloc(2 * VALUE_BYTES_MAX), Buffer.alloc(3)] },
      ))

    it('warn that a curl-style @FILE value naming an existing file is stored literally', async () => {
      await tells(
        'put k @/dev/null',
        'the value is the text @/dev/null; to write the content of the file, type - < /dev/null',
        'wrote k, 10 bytes',
      )
      await tells('put k @anna', 'wrote k, 5 bytes')
      await tells('put k ./dev/null', 'wrote k, 10 bytes')
    })
  })

  describe('with --version-token', () => {
    it('overwrite or delete only the values that the token covers', async () => {
      const first = await put('k', 'first')
      const second = await put('k', 'second')
      await shows(`put k third --version-token ${first.token}`)
      assert.deepEqual(valuesOf('k'), ['second', 'third'])
      await tells(`del k --version-token ${second.token}`, 'deleted 1 value of k')
      assert.deepEqual(valuesOf('k'), ['third'])
    })

    it('reject an invalid token with an error that names the flag', async () => {
      assert.match(
        (await type('del k --version-token Aa')).err,
        /^hearsay: --version-token: .*\(BAD_TOKEN\)\n$/,
      )
      await shows('put k v --version-token a/b', {
        code: 1,
        err: said(
          '--version-token: expected a token, as "put --json" and "get --all" print it, found "a/b" (BAD_TOKEN)',
        ),
      })
    })
  })

  describe('such as "hearsay del"', () => {
    const keys = (length: number) => Array.from({ length }, (_, i) => `k${i}`)

    it('print the key name after deleting one key, and the count after deleting several', async () => {
      await Promise.all(['one', ...keys(17)].map((key) => put(key)))
      await tells('del one', 'deleted one')
      await tells(`del ${keys(17).join(' ')}`, 'deleted 17 keys')
      await shows('list')
    })

    it('delete the keys that exist, and list up to ten missing ones', async () => {
      const ten = `nothing to delete: ${keys(10).join(', ')}`
      await showsPeople(['del', ...keys(10)], { code: 3, err: said(`${ten} (NOT_FOUND)`) })
      await put('k12')
      await showsPeople(['del', ...keys(13)], {
        code: 3,
        err: said('deleted 1 key', `${ten} and 2 more (NOT_FOUND)`),
      })
    })
  })

  describe('such as "hearsay batch"', () => {
    const PUT = '{"op":"put","key":"k","value":"v"}\n'
    const INCR = '{"op":"incr","key":"n","by":5}\n'

    it('apply the operations in a file', async () => {
      writeFileSync(file('writes'), PUT + INCR)
      await tells(`batch ${file('writes')}`, 'done: 2 writes')
      const all = await json<Written[]>(`batch ${file('writes')}`)
      assert.deepEqual(
        all.map(({ value }) => value),
        [undefined, '10'],
      )
    })

    it('read stdin if the file is "-", and prompt if stdin is a terminal', async () => {
      await shows('batch -', {}, piped(PUT, INCR))
      const err = said('type the writes, one per line, and end with Ctrl-D')
      await shows('batch -', { err }, { ...piped(INCR), terminals: ['in'] })
      await shows('list --values', { out: lines('k\tv', 'n\t10') })
    })

    it('report invalid input, and write none of it', async () => {
      assert.match(
        (await type('batch -', piped(PUT, '{}'))).err,
        /^hearsay: standard input: line 2: .*\(BAD_REQUEST\)\n$/,
      )
      assert.match(
        (await type(`batch ${file('none')}`)).err,
        /^hearsay: \S+\/none: .*\(BAD_REQUEST\)\n$/,
      )
      await shows('list')
    })

    it('reject input that is too long', () =>
      shows(
        'batch -',
        { code: 1, err: said(`a batch has at most ${LINE_BYTES_MAX} bytes (WRITE_TOO_LARGE)`) },
        { input: [Buffer.alloc(LINE_BYTES_MAX), Buffer.alloc(1)] },
      ))
  })

  it('such as "hset" and "hdel" count the fields that they changed', async () => {
    await tells('hset h a 1 b 2', 'wrote 2 fields of h, 2 new')
    await tells('hset h b 3 c 4', 'wrote 2 fields of h, 1 new')
    await tells('hdel h a nothing', 'deleted 1 field of h')
    await shows('hgetall h', { out: lines('b\t3', 'c\t4') })
  })

  it('such as "sadd" and "srem" count the set members that they changed', async () => {
    await shows('sadd s a')
    await tells('sadd s a b c', 'added 2 of 3 to s; the others were there')
    await tells('srem s a nobody', 'removed 1 member from s')
    await shows('smembers s', { out: lines('b', 'c') })
  })

  it('such as "sadd" report only the added count if all set members are new', () =>
    tells('sadd s a b', 'added 2 of 2 to s'))

  for (const line of ['put k v --ttl 1h', 'expire k 1h']) {
    it(`such as "${line}" set the expiry to one hour from now`, async () => {
      await put('k')
      const before = Date.now()
      await shows(line)
      const from = (siblingsOf('k')[0]?.expiresAt ?? 0) - HOUR_MS
      assert.ok(before <= from && from <= Date.now(), `it counts from ${from}, not from ${before}`)
    })
  }

  const changes: [first: string, line: string][] = [
    ['put k v', 'del k'],
    ['put k v', 'expire k 1h'],
    ['put k v --ttl 1h', 'persist k'],
    ['hset k f v', 'hdel k f'],
    ['sadd k m', 'srem k m'],
  ]
  for (const [first, line] of changes) {
    // A new TTL replaces no value.
    const expected = /^(expire|persist) /.test(line) ? 0 : 1
    it(`such as "${line} --json" print only the daemon's response`, async () => {
      await shows(first)
      const all = [await json<Written | Written[]>(line)].flat()
      assert.deepEqual(
        all.map(({ superseded }) => ({ superseded })),
        [{ superseded: expected }],
      )
    })
  }

  for (const line of ['put k v', 'del k', 'incr n']) {
    it(`such as "${line} --wait" exit with code 5 if no other daemon acknowledges the write`, async () => {
      await put('k')
      replace(daemon().waits, 'confirm', async () => [])
      const { err, ...rest } = await type(`${line} --wait 2 --timeout 3s`)
      assert.match(err, /only 0 of 2 peers confirmed it within 3000 ms.*\(TOO_FEW_PEERS\)/)
      assert.deepEqual(rest, { code: 5, out: '' })
    })
  }

  for (const line of ['srem s a', 'del s', 'expire s 1h']) {
    it(`such as "${line}" wait for the first sync, and then act on what has arrived`, async () => {
      let arrival: Promise<unknown> | undefined
      let state: 'syncing' | 'complete' = 'syncing'
      const add = () => daemon().write([{ op: 'sadd', key: utf8('s'), member: utf8('a') }])
      replace(daemon(), 'completeness', () => {
        arrival ??= setImmediate()
          .then(add)
          .then(() => (state = 'complete'))
        return { state }
      })
      await shows(line, { err: said('waiting for the daemon to finish syncing') })
    })
  }

  describe('on a daemon with suspected clock skew', () => {
    const clockDoubt = 'peers are 1h ahead'
    const warning = { err: said(`warning: ${formatClockWarning(clockDoubt)}`) }

    beforeEach(async () => {
      const written = { ...(await put('k')), clockDoubt }
      replace(daemon(), 'put', async () => written)
      replace(daemon(), 'write', async (all) => all.map(() => written))
    })

    it('print a warning when "put" or "expire" sets a TTL', async () => {
      await shows('put k v --ttl 1h', warning)
      await shows('expire k 1h', warning)
    })

    it('print only one warning for a whole batch', async () => {
      const line = `{"op":"expire","key":"k","expiresAt":${Date.now() + HOUR_MS}}\n`
      await shows('batch -', warning, piped(line, line))
    })
  })
})
