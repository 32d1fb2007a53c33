/** The public library, as a program that embeds a daemon uses it. */
import assert from 'node:assert/strict'

import { defaultConfig, HearsayError } from '../../../src/index.ts'
import type { Operation, ScanOptions, SnapshotPart } from '../../../src/index.ts'
import { until } from '../../harness/daemons.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { freePort } from '../../harness/free-port.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const text = (value: Uint8Array | undefined): string => new TextDecoder().decode(value)

describe('a daemon embedded as a library', () => {
  const daemons = new EmbeddedCluster()
  afterEach(() => daemons.end())

  it('writes, reads, scans and deletes', async () => {
    const daemon = await daemons.start('a')
    await daemon.put(bytes('b'), bytes('2'))
    const written = await daemon.put(bytes('a'), bytes('1'))
    assert.equal(written.superseded, 0)
    assert.equal(text(daemon.get(bytes('a'))?.siblings[0]?.value), '1')
    assert.equal(daemon.get(bytes('a'))?.token, written.token)
    const keys = daemon.scan({ limit: 10 }).map(({ key }) => text(key))
    assert.deepEqual(keys, ['a', 'b'])
    await daemon.put(bytes('aa'), bytes('3'))
    const scan = (options: ScanOptions): string[] =>
      daemon.scan(options).map(({ key }) => text(key))
    assert.deepEqual(scan({ limit: 2 }), ['a', 'aa'])
    assert.deepEqual(scan({ limit: 2, after: bytes('a') }), ['aa', 'b'])
    assert.deepEqual(scan({ limit: 9, prefix: bytes('a') }), ['a', 'aa'])
    assert.deepEqual(scan({ limit: 9, prefix: bytes('a'), after: bytes('0') }), ['a', 'aa'])
    assert.equal((await daemon.delete(bytes('a'))).superseded, 1)
    assert.equal(daemon.get(bytes('a')), undefined)
    assert.equal((await daemon.delete(bytes('a'))).dot, undefined)
  })

  it('needs no logger', async () => {
    const daemon = await daemons.start('quiet', {}, {})
    await daemon.put(bytes('a'), bytes('1'))
    assert.equal(text(daemon.get(bytes('a'))?.siblings[0]?.value), '1')
  })

  it('accepts addresses as host:port', async () => {
    const ports = [await freePort(), await freePort()]
    const [first, other] = [
      await daemons.start('a'),
      await daemons.start('b', { bootstrap: [`127.0.0.1:${ports[0]}`, `localhost:${ports[1]}`] }),
    ]
    const { bootstrap } = await other.status()
    assert.deepEqual(
      bootstrap,
      ports.map((one) => `/ip4/127.0.0.1/tcp/${one}`),
    )
    const port = /tcp\/(\d+)/.exec((await first.status()).addresses[0]!)?.[1]
    assert.equal(await other.connect(`127.0.0.1:${port}`), (await first.status()).peerId)
    await assert.rejects(daemons.start('c', { bootstrap: ['nowhere:99999'] }), {
      code: 'BAD_ADDRESS',
    })
  })

  it('runs anti-entropy with one peer or with all, and rejects a peer that is not connected', async () => {
    const a = await daemons.start('a')
    const ids: string[] = []
    for (const name of ['b', 'c']) {
      const other = await daemons.start(name)
      await other.connect((await a.status()).addresses[0]!)
      ids.push(other.peerId)
    }
    const repaired = async (only?: string) => (await a.repair(only)).map(({ peer }) => peer)
    assert.deepEqual(await repaired(), ids)
    assert.deepEqual(await repaired(ids[1]), [ids[1]])
    await assert.rejects(repaired(a.peerId), { code: 'UNKNOWN_PEER' })
  })

  it('refuses to connect to a daemon that started a separate cluster', async () => {
    const [a, b] = [await daemons.start('a'), await daemons.start('b')]
    for (const one of [a, b]) await one.put(bytes('k'), bytes('v'))
    await assert.rejects(b.connect((await a.status()).addresses[0]!), { code: 'CONNECT_FAILED' })
  })

  it('keeps both values as siblings if a put has an outdated version token', async () => {
    const daemon = await daemons.start('a')
    const first = await daemon.put(bytes('k'), bytes('1'))
    await daemon.put(bytes('k'), bytes('2'), { token: first.token })
    await daemon.put(bytes('k'), bytes('3'), { token: first.token })
    const values = daemon.get(bytes('k'))?.siblings.map(({ value }) => text(value))
    assert.deepEqual(values?.sort(), ['2', '3'])
    await assert.rejects(
      daemon.put(bytes('other'), bytes('4'), { token: first.token }),
      (error) => error instanceof HearsayError && error.code === 'BAD_TOKEN',
    )
  })

  it('rejects a whole batch if one operation is invalid', async () => {
    const daemon = await daemons.start('a')
    const good = { op: 'put' as const, key: bytes('good'), value: bytes('1') }
    await assert.rejects(
      daemon.write([good, { ...good, key: new Uint8Array(0) }]),
      (error) => error instanceof HearsayError && error.code === 'EMPTY_KEY',
    )
    assert.equal(daemon.get(bytes('good')), undefined)
  })

  it('rejects only the write with a mistyped argument, and names the argument', async () => {
    const daemon = await daemons.start('a')
    const key = bytes('k')
    const wrong: [object, RegExp][] = [
      [{ op: 'sadd', key }, /^member must be a Uint8Array, not undefined$/],
      [{ op: 'incr', key, by: 1 }, /^by must be a bigint, not a number$/],
      [{ op: 'hset', key, field: bytes('f'), value: 'text' }, /^value must .* not a string$/],
      [{ op: 'put', key: 'a key of 16 byte', value: key }, /^key must .* not a string$/],
      [{ op: 'put', key, value: null }, /^value must .* not null$/],
      [{ op: 'put', key, value: key, expiresAt: Infinity }, /^expiresAt must .* not Infinity$/],
      [{ op: 'put', key, value: key, expiresAt: -1 }, /^expiresAt must .* not -1$/],
      [{ op: 'put', key, value: key, token: 1 }, /^token must be a string, not a number$/],
      [{ op: 'expire', key }, /^expiresAt must .* not undefined$/],
      [{ op: 'del', key }, /^op must .* not del$/],
    ]
    const others = wrong.map(async ([operation, message]) => {
      const refused = assert.rejects(daemon.write([operation as Operation]), {
        name: 'TypeError',
        message,
      })
      await daemon.write([{ op: 'sadd', key: bytes('others'), member: bytes(message.source) }])
      await refused
    })
    await Promise.all(others)
    assert.equal(daemon.get(key), undefined)
    assert.equal(daemon.get(bytes('others'))?.siblings[0]?.size, wrong.length)
  })

  it('rejects a read with a string in place of bytes, but takes an empty string as a prefix', async () => {
    const daemon = await daemons.start('a')
    const key = bytes('k')
    await daemon.put(key, key)
    const [string, empty] = ['k', ''] as unknown as [Uint8Array, Uint8Array]
    const view = daemon.views.open()
    const reads: [string, () => unknown][] = [
      ['key', () => daemon.get(string)],
      ['key', () => view.get(string)],
      ['key', () => daemon.kinds.members(string, { limit: 1 })],
      ['field', () => daemon.kinds.field(key, string)],
      ['member', () => daemon.kinds.has(key, string)],
      ['prefix', () => daemon.scan({ prefix: string, limit: 1 })],
      ['after', () => daemon.scan({ prefix: empty, after: string, limit: 1 })],
      ['prefix', () => daemon.watch(string, AbortSignal.abort())],
    ]
    for (const [name, read] of reads)
      assert.throws(read, new TypeError(`${name} must be a Uint8Array, not a string`))
    assert.equal(daemon.scan({ prefix: empty, limit: 10 }).length, 1)
  })

  it('returns the new counter value or the "added" flag for each operation of a batch', async () => {
    const daemon = await daemons.start('a')
    const [n, hash, set] = ['n', 'hash', 'set'].map(bytes) as [Uint8Array, Uint8Array, Uint8Array]
    const field = bytes('f')
    const operations: [Operation, { value?: string; added?: boolean }][] = [
      [{ op: 'incr', key: n, by: 5n }, { value: '5' }],
      [{ op: 'incr', key: n }, { value: '6' }],
      [{ op: 'hincr', key: hash, field: bytes('n'), by: -2n }, { value: '-2' }],
      [{ op: 'hset', key: hash, field, value: bytes('v') }, { added: true }],
      [{ op: 'hset', key: hash, field, value: bytes('w') }, { added: false }],
      [{ op: 'sadd', key: set, member: bytes('m') }, { added: true }],
      [{ op: 'sadd', key: set, member: bytes('m') }, { added: false }],
      [{ op: 'srem', key: set, member: bytes('m') }, {}],
      [{ op: 'put', key: bytes('k'), value: bytes('v') }, {}],
    ]
    const isTogether = await daemon.write(operations.map(([operation]) => operation))
    const told = isTogether.map(({ dot: _dot, token: _token, superseded: _gone, ...rest }) => rest)
    assert.deepEqual(
      told,
      operations.map(([, expected]) => expected),
    )
    const [alone] = await daemon.write([{ op: 'incr', key: n }])
    assert.equal(alone?.value, '7')
    assert.equal(text(daemon.kinds.field(hash, field)?.siblings[0]?.value), 'w')
    assert.equal(daemon.kinds.has(set, bytes('m')), false)
  })

  it('truncates an expiry time to whole milliseconds, and stores a missing value as empty', async () => {
    const daemon = await daemons.start('a')
    const expiresAt = Date.now() + 60_000
    await daemon.write([{ op: 'put', key: bytes('k'), expiresAt: expiresAt + 0.5 } as Operation])
    const [sibling] = daemon.get(bytes('k'))?.siblings ?? []
    assert.equal(sibling?.expiresAt, expiresAt)
    assert.equal(sibling.value.length, 0)
  })

  it('notifies a watcher of a write made on another daemon', async () => {
    const a = await daemons.start('a')
    const b = await daemons.start('b', { bootstrap: [(await a.status()).addresses[0]!] })
    const stop = new AbortController()
    const events = b.watch(bytes('watched/'), stop.signal)
    await a.put(bytes('other'), bytes('0'))
    await a.put(bytes('watched/1'), bytes('1'))
    for await (const { key, entry } of events) {
      assert.equal(text(key), 'watched/1')
      assert.equal(text(entry?.siblings[0]?.value), '1')
      assert.equal(entry?.siblings[0]?.writer, a.peerId)
      break
    }
    stop.abort()
  })

  it('resumes a watch from its cursor, also across a restart', async () => {
    const before = await daemons.start('a')
    const stop = new AbortController()
    const events = before.watch(bytes('w/'), stop.signal)
    await before.put(bytes('w/1'), bytes('1'))
    let cursor: string | undefined
    for await (const event of events) {
      cursor = event.cursor
      break
    }
    await before.put(bytes('w/2'), bytes('2'))
    await before.delete(bytes('w/1'))
    await before.stop()
    const after = await daemons.start('a')
    const told: string[] = []
    for await (const { key, entry, notice } of after.watch(bytes('w/'), stop.signal, cursor)) {
      if (notice === 'caught-up') break
      told.push(`${text(key)}=${text(entry?.siblings[0]?.value)}`)
    }
    assert.deepEqual(told.sort(), ['w/1=', 'w/2=2'])
  })

  it('reports the sync state "complete-as-of" (possibly stale) once its only peer has stopped', async () => {
    const { repair } = defaultConfig('')
    const a = await daemons.start('a')
    const b = await daemons.start('b', {
      bootstrap: (await a.status()).addresses,
      repair: { ...repair, interval: 50 },
    })
    const isIn = (state: string) => async (): Promise<boolean> =>
      b.completeness().state === state && (await b.status()).completeness.state === state
    await until('b has the map of a', isIn('complete'))
    await a.stop()
    await until('b says as of when it had it', isIn('complete-as-of'))
  })

  it('streams a snapshot of the store, with a manifest that names its origin', async () => {
    const daemon = await daemons.start('a')
    await daemon.put(bytes('k'), bytes('v'))
    const parts: SnapshotPart[] = []
    for await (const part of daemon.snapshot()) parts.push(part)
    const last = parts.pop()
    assert.ok(last !== undefined && 'manifest' in last, 'the manifest is not the last part')
    const { cluster, digest, completeness, ...status } = await daemon.status()
    const { manifest } = last
    const { name, peerId, version } = manifest
    assert.deepEqual([name, peerId, version], [status.name, status.peerId, status.version])
    assert.deepEqual([manifest.cluster, manifest.completeness], [cluster.id, completeness])
    assert.match(manifest.map, /^[0-9a-f]{32}$/)
    assert.deepEqual([manifest.items, manifest.dots], [digest.items, digest.dots])
    assert.deepEqual([manifest.context, manifest.fingerprint], [digest.context, digest.fingerprint])
    const records = parts.flatMap((part) => ('records' in part ? part.records : []))
    assert.equal(records.length, manifest.records)
  })

  it('keeps its peer id and data across a restart', async () => {
    const before = await daemons.start('a')
    await before.put(bytes('k'), bytes('v'))
    await before.stop()
    const after = await daemons.start('a')
    assert.equal(after.peerId, before.peerId)
    assert.equal(text(after.get(bytes('k'))?.siblings[0]?.value), 'v')
  })
})
