/** One key: its values, version token and expiry, and keys of any bytes. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { percentEncode } from '../../../src/control/format/percent.ts'
import type { Completeness, Written } from '../../../src/api/daemon.ts'
import { VERSION } from '../../../src/version.ts'
import { coded, collect, plain, utf8 } from '../../harness/control.ts'
import { clear, describeEachMap } from '../../harness/each-map.ts'
import { useReplacements } from '../../harness/replacements.ts'
import type { ReplaceTyped } from '../../harness/replacements.ts'
import { SCALE } from '../../harness/scale.ts'

describeEachMap('control API: the key endpoint', (control) => {
  const replace: ReplaceTyped = useReplacements()
  beforeEach(() => clear(control))

  it('writes, reads and deletes, with the version token as ETag', async () => {
    const { client, raw } = control
    const written = await client.put(utf8('colour'), utf8('blue'))
    assert.equal(written.superseded, 0)
    assert.deepEqual(written.dot, control.map.get(utf8('colour'))?.siblings[0]?.dot)
    const found = await client.get(utf8('colour'))
    assert.ok(found.found)
    assert.deepEqual(Buffer.from(found.value), Buffer.from('blue'))
    assert.equal(found.token, written.token)
    assert.deepEqual(found.dot, written.dot)
    assert.equal(found.writer, control.daemon.peerId)
    assert.deepEqual(found.time, control.map.get(utf8('colour'))?.siblings[0]?.time)
    assert.equal(found.kind, 'register')
    const answer = await raw('GET', '/v1/keys/colour')
    assert.equal(answer.headers.etag, `"${written.token}"`)
    assert.equal(answer.headers['content-type'], 'application/octet-stream')
    assert.equal(answer.headers['hearsay-version'], VERSION)
    const head = await raw('HEAD', '/v1/keys/colour')
    assert.equal(head.headers.etag, `"${written.token}"`)
    assert.equal(head.headers['content-length'], '4')
    assert.equal((await client.delete(utf8('colour'))).superseded, 1)
    assert.equal((await client.get(utf8('colour'))).found, false)
    assert.equal((await client.delete(utf8('colour'))).dot, undefined)
  })

  it('keeps values as siblings if the If-Match token does not cover them', async () => {
    const { client, raw } = control
    const first = await client.put(utf8('k'), utf8('1'))
    await client.put(utf8('k'), utf8('2'), { token: first.token })
    await client.put(utf8('k'), utf8('3'), { token: first.token })
    const all = await client.getAll(utf8('k'))
    assert.deepEqual(all.entry?.siblings.map(({ value }) => Buffer.from(value).toString()).sort(), [
      '2',
      '3',
    ])
    assert.deepEqual(plain(all.entry), plain(control.map.get(utf8('k'))))
    assert.equal((await raw('GET', '/v1/keys/k')).headers['hearsay-siblings'], '2')
    // Without quotes, as people type it.
    const merged = await raw('PUT', '/v1/keys/k', {
      body: 'm',
      headers: { 'if-match': all.entry?.token ?? '' },
    })
    assert.equal((JSON.parse(String(merged.body)) as Written).superseded, 2)
    await client.put(utf8('k'), utf8('4'), { token: first.token })
    const removed = await client.delete(utf8('k'), {
      token: (JSON.parse(String(merged.body)) as Written).token,
    })
    assert.equal(removed.superseded, 1)
    const left = await client.get(utf8('k'))
    assert.equal(left.found && Buffer.from(left.value).toString(), '4')
  })

  it('rejects an If-Match that is not exactly one token', async () => {
    for (const header of ['*', '"a", "b"', 'W/"a"', '""', '"nonsense"']) {
      const answer = await control.raw('PUT', '/v1/keys/k', {
        body: 'v',
        headers: { 'if-match': header },
      })
      assert.equal(answer.status, 400, header)
      assert.equal((JSON.parse(String(answer.body)) as { code: string }).code, 'BAD_TOKEN')
    }
    await assert.rejects(
      control.client.delete(utf8('k'), { token: 'nonsense' }),
      coded('BAD_TOKEN', /not made for this key/),
    )
  })

  it('sets an expiry by duration or by time, but not both', async () => {
    const { client, raw } = control
    const before = Date.now()
    await client.put(utf8('ttl'), utf8('v'), { ttlMs: 60_000 })
    const found = await client.get(utf8('ttl'))
    assert.ok(found.found && found.expiresAt !== undefined)
    assert.ok(found.expiresAt >= before + 60_000 && found.expiresAt <= Date.now() + 60_000)
    await client.put(utf8('at'), utf8('v'), { expiresAt: before + 70_000 })
    assert.equal(
      (await raw('GET', '/v1/keys/at')).headers['hearsay-expires-at'],
      String(before + 70_000),
    )
    for (const query of ['ttl=1&expires-at=2', 'ttl=0', 'ttl=soon', 'ttl=1.5', 'tll=5']) {
      const answer = await raw('PUT', `/v1/keys/k?${query}`, { body: 'v' })
      assert.equal(answer.status, 400, query)
      assert.equal((JSON.parse(String(answer.body)) as { code: string }).code, 'BAD_REQUEST')
    }
  })

  it('warns of clock skew on a write with a TTL, even if the wait for replication times out', async () => {
    const { client, map, raw } = control
    const put = map.put.bind(map)
    const clockDoubt = 'peers are an hour ahead'
    replace(map, 'put', async (...args) => ({ ...(await put(...args)), clockDoubt }))
    const answer = await raw('PUT', '/v1/keys/k?ttl=60000', { body: 'v' })
    assert.equal(answer.headers['hearsay-clock-doubt'], clockDoubt, 'no header says so')
    assert.equal((JSON.parse(String(answer.body)) as Written).clockDoubt, clockDoubt)
    const inVain = client.put(utf8('k'), utf8('v'), { ttlMs: 60_000, wait: 2, timeoutMs: 1 })
    await assert.rejects(inVain, coded('TOO_FEW_PEERS', /peers are an hour ahead/))
  })

  it('accepts any body as raw bytes, also an empty one', async () => {
    const { client, raw } = control
    const types = ['application/json', 'application/x-www-form-urlencoded', 'text/plain', undefined]
    for (const type of types) {
      const headers: Record<string, string> = type === undefined ? {} : { 'content-type': type }
      assert.equal((await raw('PUT', '/v1/keys/k', { body: '{"not json', headers })).status, 200)
      const found = await client.get(utf8('k'))
      assert.equal(found.found && Buffer.from(found.value).toString(), '{"not json')
      assert.equal((await raw('PUT', '/v1/keys/k', { headers })).status, 200)
      const empty = await client.get(utf8('k'))
      assert.equal(empty.found && empty.value.length, 0)
    }
  })

  it('reports the sync state of the replica in every data response', async () => {
    const states: [Completeness, string, RegExp][] = [
      [{ state: 'complete' }, 'complete', /not in the map/],
      [
        { state: 'complete-as-of', asOf: 1_700_000_000_000 },
        'complete-as-of=1700000000000',
        /2023-11-14/,
      ],
      [{ state: 'syncing' }, 'syncing', /still syncing: the key may still arrive/],
    ]
    const status = await control.map.status()
    for (const [completeness, header, message] of states) {
      replace(control.map, 'completeness', () => completeness)
      replace(control.map, 'status', async () => ({ ...status, completeness }))
      await control.client.put(utf8('here'), utf8('v'))
      const requests: [string, string, string?][] = [
        ['GET', '/v1/keys/here'],
        ['GET', '/v1/keys/absent'],
        ['GET', '/v1/keys/%zz'],
        ['PUT', '/v1/keys/here', 'v'],
        ['DELETE', '/v1/keys/absent'],
        ['GET', '/v1/keys'],
        ['GET', '/v1/export'],
        ['POST', '/v1/write', ''],
        ['POST', '/v1/repair', ''],
        ['GET', '/v1/status'],
        ['GET', '/v1/ready'],
      ]
      for (const [method, target, body] of requests) {
        const answer = await control.raw(method, target, body === undefined ? {} : { body })
        assert.equal(answer.headers['hearsay-completeness'], header, `${method} ${target}`)
        assert.equal(answer.headers['hearsay-version'], VERSION, `${method} ${target}`)
      }
      const found = await control.client.get(utf8('absent'))
      assert.ok(!found.found)
      assert.match(found.message, message)
      assert.deepEqual(found.completeness, completeness)
      assert.deepEqual((await control.client.list()).completeness, completeness)
    }
  })

  describe('key encoding:', () => {
    const key = fc.uint8Array({ minLength: 1, maxLength: 40 })

    it('reads and listings return them unchanged', async () => {
      await fc.assert(
        fc.property(key, fc.uint8Array({ maxLength: 40 }), async (name, value) => {
          const { client } = control
          const written = await client.put(name, value)
          assert.deepEqual(
            Buffer.from(control.map.get(name)?.siblings[0]?.value ?? 'none'),
            Buffer.from(value),
          )
          const found = await client.get(name)
          assert.ok(found.found)
          assert.deepEqual(Buffer.from(found.value), Buffer.from(value))
          assert.equal(found.token, written.token)
          const [listed] = await collect(
            await client.list({ prefix: name, limit: 1, values: true }),
          )
          assert.deepEqual(Buffer.from(listed?.key ?? ''), Buffer.from(name))
          assert.deepEqual(Buffer.from(listed?.value ?? 'none'), Buffer.from(value))
          await client.delete(name)
          assert.equal(control.map.get(name), undefined)
        }),
        { numRuns: 15 * SCALE },
      )
    })

    it('"a/b", "a%2Fb" and "a%2fb" name the same key', async () => {
      const { raw, map } = control
      const spellings: [string, Buffer][] = [
        ['a/b', Buffer.from('a/b')],
        ['a%2Fb', Buffer.from('a/b')],
        ['a%2fb', Buffer.from('a/b')],
        ['%00', Buffer.from([0])],
        ['%FF%fe', Buffer.from([255, 254])],
        ['a+b', Buffer.from('a+b')],
        ['..', Buffer.from('..')],
        ['%25', Buffer.from('%')],
        ['a//', Buffer.from('a//')],
        [':key', Buffer.from(':key')],
        ['a%3Fb', Buffer.from('a?b')],
      ]
      for (const [spelling, bytes] of spellings) {
        const answer = await raw('PUT', `/v1/keys/${spelling}`, { body: spelling })
        assert.equal(answer.status, 200, spelling)
        assert.equal(String(Buffer.from(map.get(bytes)?.siblings[0]?.value ?? '')), spelling)
        assert.equal(String((await raw('GET', `/v1/keys/${percentEncode(bytes)}`)).body), spelling)
      }
    })

    it('an empty, overlong or badly escaped key gets an error code', async () => {
      const cases: [string, number, string][] = [
        ['/v1/keys/', 400, 'EMPTY_KEY'],
        ['/v1/keys/%zz', 400, 'BAD_REQUEST'],
        ['/v1/keys/abc%4', 400, 'BAD_REQUEST'],
        ['/v1/keys/%', 400, 'BAD_REQUEST'],
        [`/v1/keys/${'%61'.repeat(1025)}`, 413, 'KEY_TOO_LARGE'],
        ['/v1/keys?prefix=%zz', 400, 'BAD_REQUEST'],
        ['/v1/keys?prefx=a', 400, 'BAD_REQUEST'],
        ['/v1/keys?limit=0', 400, 'BAD_REQUEST'],
        ['/v1/keys?prefix=a&prefix=b', 400, 'BAD_REQUEST'],
        ['/v1/watch?prefix=%f', 400, 'BAD_REQUEST'],
      ]
      for (const [target, status, code] of cases) {
        const answer = await control.raw('GET', target)
        assert.equal(answer.status, status, target)
        assert.equal((JSON.parse(String(answer.body)) as { code: string }).code, code, target)
      }
      const longest = utf8('\u0001'.repeat(1024))
      await control.client.put(longest, utf8('v'))
      assert.equal((await control.client.get(longest)).found, true)
    })
  })
})
