/** `append` in the CLI, HTTP and the Node client, with a hub and a leaf in this process. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'

import { VALUE_BYTES_MAX } from '../../../src/api/limits.ts'
import { connect } from '../../../src/client/index.ts'
import type { Client } from '../../../src/client/index.ts'
import { Producer } from '../../../src/control/client/producer.ts'
import { HearsayError } from '../../../src/errors.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { ControlClient, Daemon } from '../../../src/index.ts'
import { appended, numbered, receiptsIn, valuesIn } from '../../harness/appended.ts'
import { useCannedDaemon } from '../../harness/canned-daemon.ts'
import { utf8 } from '../../harness/control.ts'
import { MapFleet } from '../../harness/map-fleet.ts'
import { replacements } from '../../harness/replacements.ts'
import { printed, typingAt } from '../../harness/typing.ts'
import type { Shown } from '../../harness/typing.ts'
import { until } from '../../harness/waits.ts'

const MIB = 2 ** 20
const TOKENS = { write: 'w'.repeat(40), read: 'r'.repeat(40) }

describe('an append operation', () => {
  const fleet = new MapFleet()
  const socketOf = (name: string): string => defaultConfig(fleet.path(name)).socket.path
  let hub: Daemon
  let url: string
  /** Each test has a new map of 1 MiB. */
  let maps = 0
  let name: string
  let control: ControlClient
  let client: Client

  const type = (line: string, ...input: (string | Buffer)[]): Promise<Shown> => {
    const chunks = input.map((chunk) => Buffer.from(chunk))
    return typingAt(socketOf('hub'), { input: chunks })(`--map ${name} ${line}`)
  }

  async function post(path: string, body: string | Buffer, token = TOKENS.write) {
    const headers = { authorization: `Bearer ${token}` }
    const response = await fetch(new URL(path, url), { method: 'POST', headers, body })
    return { status: response.status, json: (await response.json()) as Record<string, unknown> }
  }

  /** Fills the map to the last byte with keys that no append has made. */
  async function fillUp(): Promise<void> {
    const map = hub.map(name)
    await map.put(utf8('filler'), Buffer.alloc(0))
    for (let size = 0, step = MIB; step >= 1; step /= 2) {
      const put = map.put(utf8('filler'), Buffer.alloc(size + step))
      size += await put.then(() => step).catch(() => 0)
    }
  }

  before(async () => {
    const tokens = (['write', 'read'] as const).map((access) => {
      writeFileSync(fleet.path(access), TOKENS[access], { mode: 0o600 })
      return { file: fleet.path(access), access, map: 'web' }
    })
    hub = await fleet.found({ http: { listen: '/ip4/127.0.0.1/tcp/0', tokens } })
    url = (await hub.status()).http!.url
    await fleet.admin.createMap({ name: 'web' })
  })
  beforeEach(async () => {
    name = `map-${++maps}`
    await fleet.admin.createMap({ name, bytesMax: MIB })
    await until('the map to open', () => hub.maps.names().includes(name))
    control = fleet.client('hub', name)
    client = await connect({ socket: socketOf('hub'), map: name })
  })
  after(() => fleet.end())

  describe('in the CLI', () => {
    it('accepts CRLF, empty lines, binary data, lines across chunks, and an unterminated last line', async () => {
      const binary = Buffer.from([0xff, 0, 0xc3, 10])
      printed(await type('append out/', 'a\r', '\n\nb\rc\r\r\n', binary, 'la', 'st'))
      assert.deepEqual(await valuesIn(control), ['a', '', 'b\rc\r', '\xff\0\xc3', 'last'])
      assert.equal(await receiptsIn(control), 0)
      assert.deepEqual(await valuesIn(fleet.client('hub')), [])
    })

    it('stores one value under a timestamped key, with a TTL', async () => {
      const before = Date.now()
      const { out } = await type('append out/ two\nlines --ttl 1h --fixed --json')
      const [{ key, value }] = (await appended(control)) as [{ key: string; value: string }]
      assert.equal(value, 'two\nlines')
      assert.deepEqual(JSON.parse(out), { stored: 1, skipped: 0, dropped: 0, last: key.slice(4) })
      const compact = (ms: number): string => new Date(ms).toISOString().replaceAll(/[-:]/g, '')
      assert.ok(`out/${compact(before)}` < key && key < `out/${compact(Date.now() + 1)}`, key)
      const setAt = hub.map(name).get(utf8(key))!.siblings[0]!.expiresAt! - 3_600_000
      assert.ok(before <= setAt && setAt <= Date.now())
    })

    it('skips and reports a line that exceeds the value or map size limit, and exits with 1', async () => {
      const overlong = Array.from({ length: VALUE_BYTES_MAX / MIB + 1 }, () => 'x'.repeat(MIB))
      const shown = await type('append out/', 'a\n', ...overlong, `\nb\n${'y'.repeat(MIB)}\nc\n`)
      assert.equal(shown.code, 1)
      assert.match(shown.err, /skipped line 2: it has more than 16777216 bytes\n/)
      assert.match(shown.err, /skipped line 4: .* more than half of the map's size/)
      assert.match(shown.err, /stored 3 lines; skipped 2 long lines/)
      assert.deepEqual(await valuesIn(control), ['a', 'b', 'c'])
    })

    it('rejects bad arguments before it reads a line', async () => {
      for (const [line, code, cause] of [
        ['append ', 1, /the prefix is empty/],
        ['append .', 1, /overlaps \.append\//],
        ['append out/ --fixed', 2, /--fixed needs --ttl/],
        ['append out/ a b', 2, /too many arguments/],
        ['append out/ --journal 21.5', 2, /21.5 is no match/],
        ['append out/ --journal -- -u a -n 10', 2, /does not take -n, only --unit/],
        ['append out/ --journal -- --unit', 2, /--unit needs a value/],
        ['append out/ --journal -- A=1 +', 2, /between two matches/],
        ['append out/ --map absent', 1, /NO_SUCH_MAP/],
      ] as const) {
        const shown = await type(line)
        assert.match(shown.err, cause)
        assert.equal(shown.code, code, line)
      }
    })
  })

  describe('on a full map:', () => {
    it('the command blocks until a consumer frees space, and reports the wait', async () => {
      const lines = numbered(1_500, 1_000)
      const typed = type('append out/', lines.join('\n'))
      // The command's own stream: it is restored when the command ends.
      const write = process.stderr.write.bind(process.stderr)
      await new Promise((resolve) => {
        process.stderr.write = (text: string) => {
          resolve(text)
          return write(text)
        }
      })
      const consumed: string[] = []
      await until('all lines to be consumed', async () => {
        const batch = await appended(control)
        await hub.map(name).write(batch.map(({ key }) => ({ op: 'delete', key: utf8(key) })))
        return consumed.push(...batch.map(({ value }) => value)) >= lines.length
      })
      const { code, err } = await typed
      assert.equal(code, 0, err)
      assert.match(err, /waiting for room in the map: .*MEMORY_FULL.*\nhearsay: appending again\n/)
      assert.deepEqual(consumed, lines)
    })

    it('the "fail" policy stops the command, and reports how many lines were stored', async () => {
      const lines = numbered(1_500, 1_000)
      const { code, err } = await type('append out/ --when-full fail', lines.join('\n'))
      const stored = await valuesIn(control)
      assert.equal(code, 1)
      assert.match(err, new RegExp(`stopped: stored ${stored.length} lines\n.*MEMORY_FULL`))
      assert.deepEqual(stored, lines.slice(0, stored.length))
    })

    it('the "drop-oldest" policy evicts only as many of the oldest appended keys as needed', async () => {
      await client.put('out/1-by-hand', 'stays')
      await client.append('other/', 'stays')
      const lines = numbered(3_000, 1_000)
      const { code, out, err } = await type(
        'append out/ --when-full drop-oldest --json',
        lines.join('\n'),
      )
      assert.equal(code, 0, err)
      const { dropped } = JSON.parse(out.trimEnd().split('\n').at(-1)!) as { dropped: number }
      assert.deepEqual(await valuesIn(control), ['stays', ...lines.slice(dropped)])
      assert.deepEqual(await valuesIn(control, 'other/'), ['stays'])
      assert.match(err.replaceAll(',', ''), new RegExp(`3000 lines; dropped ${dropped} old keys\n`))
      assert.ok(hub.map(name).room().free < MIB / 20)
    })

    it('the "drop-oldest" policy reports the exact number of evicted keys, even with concurrent writers', async () => {
      const all = await Promise.all(
        ['a', 'b', 'c'].map((tag) =>
          client.append('out/', numbered(1_000, 1_000, tag), { whenFull: 'drop-oldest' }),
        ),
      )
      const dropped = all.reduce((sum, one) => sum + one.dropped, 0)
      assert.equal(dropped + (await valuesIn(control)).length, 3_000)
    })

    it('the "drop-oldest" policy makes room for both the value and its deduplication record', async () => {
      await client.append('out/', ['a', 'b', 'c', 'd', 'e'])
      await fillUp()
      const { dropped } = await client.append('out/', 'f', { whenFull: 'drop-oldest' })
      assert.ok(dropped > 1)
      assert.deepEqual(await valuesIn(control), ['a', 'b', 'c', 'd', 'e', 'f'].slice(dropped))
    })

    it('if eviction cannot free enough space, "drop-oldest" evicts nothing and waits for space', async () => {
      await client.append('out/', 'a')
      await fillUp()
      const stop = new AbortController()
      const onWait = (cause: Error): void => stop.abort(cause)
      await assert.rejects(
        client.append('out/', 'b', { whenFull: 'drop-oldest', onWait, signal: stop.signal }),
        { code: 'MEMORY_FULL', stored: 0 },
      )
      assert.deepEqual(await valuesIn(control), ['a'])
      await client.append('out/', 'b', { onWait: () => void hub.map(name).delete(utf8('filler')) })
      assert.deepEqual(await valuesIn(control), ['a', 'b'])
    })
  })

  describe('in the Node client', () => {
    it('stores values with newlines and binary data unchanged', async () => {
      const answer = await client.append('out/', ['a\nb', 'c\r', '', Uint8Array.of(0xff)])
      assert.equal(answer.stored, 4)
      assert.deepEqual(await valuesIn(control), ['a\nb', 'c\r', '', '\xff'])
      assert.equal((await appended(control)).at(-1)!.key, `out/${answer.last}`)
      await assert.rejects(client.append('out/', 'a', { ttl: 1 } as object), /ttl/)
    })

    it('keeps the order of each writer, on one daemon and on two', async () => {
      const leaf = await fleet.join({ name: 'pump', leaf: true, ownMap: true, bytesMax: 4 * MIB })
      await until('the own map', () =>
        [hub, leaf].every((one) => one.maps.names().includes('pump')),
      )
      const writers = [
        ['a', 'pump', 'own'],
        ['b', 'pump', 'own'],
        ['c', 'hub', 'pump'],
      ] as const
      await Promise.all(
        writers.map(async ([tag, daemon, map]) => {
          const writer = await connect({ socket: socketOf(daemon), map })
          await writer.append('out/', numbered(2_100, 0, tag))
        }),
      )
      const onHub = fleet.client('hub', 'pump')
      const all = await until('the hub to have all lines and no receipt', async () => {
        const values = await valuesIn(onHub)
        return values.length >= 6_300 && (await receiptsIn(onHub)) === 0 && values
      })
      for (const [tag] of writers) {
        const own = all.filter((value) => value.startsWith(tag))
        assert.deepEqual(own, numbered(2_100, 0, tag))
      }
    })
  })

  describe('from an idempotent producer', () => {
    const send = (producer: string, sequence: number, value = 'v') =>
      control.append(utf8('out/'), [utf8(value)], { producer, sequence })

    it('stores a retried batch only once, and rejects an outdated sequence number', async () => {
      const [first, retry] = await Promise.all([send('p', 1, 'a'), send('p', 1, 'a')])
      assert.deepEqual(retry, first)
      await send('p', 2, 'b')
      await assert.rejects(send('p', 1, 'a'), /already stored batch 2/)
      assert.deepEqual(await valuesIn(control), ['a', 'b'])
    })

    it('keeps deduplication records only for the 128 most recent producers', async () => {
      for (let n = 0; n < 150; n++) await send(`p${n}`, 1)
      assert.equal(await receiptsIn(control), 128)
      await send('p22', 1)
      assert.equal((await valuesIn(control)).length, 150)
    })

    it('rejects a repeated sequence number with another body or prefix', async () => {
      await control.append(utf8('out/'), [utf8('a'), utf8('bc')], { producer: 'p', sequence: 1 })
      for (const [prefix, ...values] of [
        ['out/', 'a'],
        ['out/', 'ab', 'c'],
        ['other/', 'a', 'bc'],
      ]) {
        const sent = control.append(utf8(prefix!), values.map(utf8), { producer: 'p', sequence: 1 })
        await assert.rejects(sent, { code: 'BAD_REQUEST', message: /batch 1 with another body/ })
      }
      assert.deepEqual(await valuesIn(control), ['a', 'bc'])
    })

    it('recognises a retry by a receipt of 0.5.0, and leaves other keys of .append/ alone', async () => {
      const answer = { stored: 1, dropped: 0, last: '20261228T013148.123Z-0007-5f3a9c01b2de' }
      await client.put('.append/old', JSON.stringify({ sequence: 3, ...answer }))
      await client.put('.append/by-hand', 'stays')
      assert.deepEqual(await send('old', 3), answer)
      for (let n = 0; n < 130; n++) await send(`p${n}`, 1)
      await assert.rejects(send('by-hand', 1), /holds no receipt/)
    })

    it('keeps the receipt that was written last, whatever the clock does', async () => {
      for (let n = 0; n < 128; n++) await send(`p${n}`, 1)
      const { replace, restore } = replacements()
      replace(Date, 'now', () => 60_000)
      await send('p0', 2, 'once').finally(restore)
      for (let n = 0; n < 127; n++) await send(`q${n}`, 1)
      await send('p0', 2, 'once')
      assert.equal((await valuesIn(control)).filter((value) => value === 'once').length, 1)
    })

    it('stores each value once if an attempt arrives after a shorter retry was refused', async () => {
      const { replace, restore } = replacements()
      const append = control.append.bind(control)
      let late: Parameters<typeof append> | undefined
      replace(control, 'append', async (...request: Parameters<typeof append>) => {
        if (late === undefined) {
          late = request
          throw new HearsayError('TIMEOUT', 'no answer')
        }
        restore()
        await append(...late)
        throw new HearsayError('MEMORY_FULL', 'refused before that')
      })
      const producer = new Producer(control, utf8('out/'), {
        whenFull: 'wait',
        retryTimeoutMs: 1e6,
      })
      await producer.send(numbered(10).map(utf8))
      assert.deepEqual(await valuesIn(control), numbered(10))
    })
  })

  describe('with a position', () => {
    const send = (sequence: number, at: string, ...values: string[]) =>
      control.append(utf8('out/'), values.map(utf8), { producer: 'p', sequence, position: { at } })
    const stored = () => client.hget('.append/~p', 'at')

    it('stores it with the values or alone, and not if they are refused', async () => {
      assert.deepEqual(await send(1, 'start'), { stored: 0, dropped: 0 })
      assert.deepEqual(await send(1, 'start'), { stored: 0, dropped: 0 })
      await send(2, 'one', 'a\nb')
      await assert.rejects(send(2, 'two', 'a\nb'), /another body/)
      await fillUp()
      await assert.rejects(send(3, 'two', 'c', 'd'), { code: 'MEMORY_FULL' })
      assert.deepEqual([await stored(), await valuesIn(control)], ['one', ['a\nb']])
    })

    it('keeps it beside any number of receipts, and from "forward"', async () => {
      await send(1, 'one', 'a')
      for (let n = 0; n < 130; n++)
        await control.append(utf8('out/'), [utf8('v')], { producer: `p${n}`, sequence: 1 })
      assert.doesNotMatch((await type('forward . --dry-run')).out, /~p/)
      assert.equal(await stored(), 'one')
    })
  })

  describe('over HTTP', () => {
    it('needs a bearer token with write access to the target map', async () => {
      assert.equal((await post('/v1/append?prefix=out/', 'a\r\nb')).json['stored'], 2)
      assert.equal((await post('/v1/append?prefix=out/&format=value', 'c\nd\n')).json['stored'], 1)
      const remote = await connect({ url, tokenFile: fleet.path('write') })
      await remote.append('out/', 'e')
      const other = await post(`/v1/maps/${name}/append?prefix=out/`, 'x')
      assert.equal(other.json['code'], 'NO_SUCH_MAP')
      assert.equal(
        (await post('/v1/append?prefix=out/', 'x', TOKENS.read)).json['code'],
        'READ_ONLY',
      )
      assert.deepEqual(await valuesIn(fleet.client('hub', 'web')), ['a', 'b', 'c\nd\n', 'e'])
      assert.equal(await receiptsIn(fleet.client('hub', 'web')), 0)
      assert.deepEqual(await valuesIn(control), [])
    })

    it('stores nothing from an invalid request', async () => {
      for (const [query, body, cause] of [
        ['', 'a\n'.repeat(10_001), /more than 10000 lines/],
        ['&format=base64', 'YQ==\n!', /line 2/],
        ['&producer=p', 'a', /give both/],
        ['&position=true', '{}\na', /a position needs producer/],
        ['&position=true&producer=p&sequence=1', '{"at":1}\na', /no position/],
        ['&position=true&producer=p&sequence=1', '{"receipt":""}\na', /no position/],
        ['&fixed=true', 'a', /needs a TTL/],
      ] as const) {
        const { status, json } = await post(`/v1/append?prefix=bad/${query}`, body)
        assert.equal(status, 400)
        assert.match(String(json['message']), cause)
      }
      assert.deepEqual(await valuesIn(fleet.client('hub', 'web'), 'bad/'), [])
    })
  })

  describe('such as "rpush --stdin" or "sadd --stdin"', () => {
    it('substitutes the whole input for the argument "-"', async () => {
      for (const line of ['lpush l -', 'rpush l a -', 'hset h f -', 'sadd s -', 'zadd z 1 -'])
        printed(await type(`${line} --stdin`, 'x\n', 'y'))
      assert.deepEqual(await client.lrange('l'), ['x\ny', 'a', 'x\ny'])
      assert.equal(await client.hget('h', 'f'), 'x\ny')
      for (const [line, out] of [
        ['sismember s -', 'yes\n'],
        ['zincr z -', '2\n'],
        ['zscore z -', '2\n'],
        ['lrem l -', ''],
        ['srem s -', ''],
        ['zrem z -', ''],
      ])
        assert.equal(printed(await type(`${line} --stdin`, 'x\ny')), out)
    })

    it('needs the placeholder "-" exactly once among its arguments', async () => {
      for (const line of ['rpush l', 'rpush l a', 'rpush l - -']) {
        const { code, err } = await type(`${line} --stdin`, 'x')
        assert.equal(code, 2)
        assert.match(err, /--stdin needs .*"-"/)
      }
    })
  })
})

describe('append on a daemon of version 0.4.0', () => {
  const daemon = useCannedDaemon()

  it("fails with an error that names the daemon's version, also with --map", async () => {
    for (const [flags, path] of [
      ['', '/v1/append'],
      [' --map own', '/v1/maps/own/append'],
    ] as const) {
      daemon.answers[path] = (response: ServerResponse) => {
        response.removeHeader('hearsay-completeness')
        response.writeHead(404, { 'hearsay-version': '0.4.0' })
        response.end(JSON.stringify({ code: 'BAD_REQUEST', message: `there is no ${path}` }))
      }
      const { code, err } = await daemon.type(`append out/ a${flags}`)
      assert.equal(code, 1)
      assert.match(err, /still runs version 0\.4\.0, which does not understand this request/)
    }
  })
})
