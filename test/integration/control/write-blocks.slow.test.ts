/** Bulk writes in blocks: each write ends as it would alone, and `import` and `del --prefix` use them. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import * as fc from 'fast-check'
import type { DaemonMap, Operation } from '../../../src/api/daemon.ts'
import { MAP_BYTES } from '../../../src/api/limits.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import type { GroupedWriteResult } from '../../../src/control/client/streaming-writes.ts'
import { TRANSACTION_BYTES_MAX } from '../../../src/control/format/limits.ts'
import { collect, rawRequest, utf8 } from '../../harness/control.ts'
import { describeEachMap } from '../../harness/each-map.ts'
import { MapFleet, sees, textOf } from '../../harness/map-fleet.ts'
import { typingAt } from '../../harness/typing.ts'

const LATER = Date.now() + 3_600_000

const put = (key: string, value = 'v'): Operation => ({
  op: 'put',
  key: utf8(key),
  value: utf8(value),
})
const remove = (key: string): Operation => ({ op: 'delete', key: utf8(key) })
const times = <T>(length: number, make: (n: number) => T): T[] =>
  Array.from({ length }, (_, n) => make(n))

/** How many writes changed something, and the line and code of each refusal. */
async function summary(answers: AsyncIterable<GroupedWriteResult>) {
  const all = { lines: 0, changed: 0, refused: [] as string[] }
  for await (const answer of answers) {
    if ('error' in answer) all.refused.push(`${answer.line} ${answer.error.code}`)
    else all.changed += answer.changed
    all.lines += 'error' in answer ? 1 : answer.writes
    assert.equal(answer.line, all.lines)
  }
  return all
}

/** The keys under a prefix, without that, and without dots and times. */
function contents(map: DaemonMap, prefix: string): unknown[] {
  return map.scan({ prefix: utf8(prefix), limit: Infinity }).map(({ key, siblings }) => [
    String(Buffer.from(key)).slice(prefix.length),
    siblings.map(({ kind, value, size, expiresAt }) => {
      return [kind, String(Buffer.from(value)), size, expiresAt]
    }),
  ])
}

const bytes = fc.constantFrom('1', 'x', 'y').map(utf8)
const is = fc.constant
const write = fc.oneof(
  fc.record({ op: is('put'), value: bytes }),
  fc.record({ op: is('put'), value: bytes, expiresAt: is(LATER), fixed: fc.boolean() }),
  fc.record({ op: is('put'), value: bytes, fixed: is(true) }),
  fc.record({ op: is('delete') }),
  fc.record({ op: is('delete'), token: is('nonsense') }),
  fc.record({ op: is('incr'), by: is(2n) }),
  fc.record({ op: is('hset'), field: bytes, value: bytes }),
  fc.record({ op: is('hdel'), field: bytes }),
  fc.record({ op: fc.constantFrom('sadd', 'srem'), member: bytes }),
  fc.record({ op: is('zadd'), member: bytes, score: fc.nat(3) }),
  fc.record({ op: is('rpush'), value: bytes }),
  fc.record({ op: is('lpop') }),
  fc.record({ op: is('expire'), expiresAt: is(LATER + 1) }),
  fc.record({ op: is('persist') }),
)

describeEachMap('bulk writes', (served) => {
  const client = () => new ControlClient({ socketPath: served.socketPath })

  it('give the same result as the same writes one by one', async () => {
    let run = 0
    const writes = fc.array(fc.tuple(fc.nat(3), write), { minLength: 30, maxLength: 60 })
    const property = fc.property(writes, async (all) => {
      const [alone, together] = [`alone${++run}/`, `together${run}/`]
      const under = (prefix: string) =>
        all.map(([key, one]) => ({ ...one, key: utf8(prefix + key) }))
      const answers = await collect(client().write(under(alone)))
      assert.deepEqual(await summary(client().writeBlocks(under(together))), {
        lines: all.length,
        changed: answers.filter((one) => 'written' in one && one.written.dot).length,
        refused: answers.flatMap((one) => ('error' in one ? `${one.line} ${one.error.code}` : [])),
      })
      assert.deepEqual(contents(served.map, together), contents(served.map, alone))
    })
    await fc.assert(property, { numRuns: 15 })
  })

  it('are acknowledged with one response for consecutive successful writes, and one error for each rejected line', async () => {
    const line = (key: string) => `{"op":"put","key":"${key}","value":"v"}\n`
    const body = `${line('a')}\n${line('b')}nonsense\n${line('c')}${line('')}${line('d')}{"op":"delete","key":"e"}\n`
    const answer = await rawRequest(served.socketPath, 'POST', '/v1/write?blocks=true', { body })
    assert.deepEqual(
      String(answer.body)
        .replaceAll(/,"message".*/g, '')
        .split('\n'),
      [
        '{"line":3,"writes":2,"changed":2}',
        '{"line":4,"error":{"code":"BAD_REQUEST"',
        '{"line":5,"writes":1,"changed":1}',
        '{"line":6,"error":{"code":"EMPTY_KEY"',
        '{"line":8,"writes":2,"changed":1}',
        '',
      ],
    )
  })

  it('cannot be combined with the parameter "wait"', async () => {
    const { status } = await rawRequest(served.socketPath, 'POST', '/v1/write?blocks=true&wait=1')
    assert.equal(status, 400)
  })

  it('stay in order even if they include a large value or a delete that takes several commits', async () => {
    const key = utf8('large')
    const members = times(2500, (n): Operation => ({ op: 'sadd', key, member: utf8(`${n}`) }))
    assert.equal((await summary(client().writeBlocks(members))).changed, members.length)
    const long = 'x'.repeat(2 * TRANSACTION_BYTES_MAX)
    const all = [put('k', '1'), remove('large'), members[0]!, put('k', long), put('k', '2')]
    assert.deepEqual(await summary(client().writeBlocks(all)), {
      lines: 5,
      changed: 5,
      refused: [],
    })
    assert.deepEqual([textOf(served.map, 'k'), served.map.get(key)?.siblings[0]?.size], ['2', 1])
  })
})

describe('bulk writes', () => {
  const fleet = new MapFleet()
  afterEach(() => fleet.end())

  it('survive a restart (puts over the HTTP port, then a delete by prefix)', async () => {
    const tokenFile = fleet.path('token')
    writeFileSync(tokenFile, 't'.repeat(43), { mode: 0o600 })
    const tokens = [{ file: tokenFile, access: 'write' as const }]
    const daemon = await fleet.start('a', { http: { listen: '127.0.0.1:0', tokens } })
    const { http, socket } = await daemon.status()
    const remote = new ControlClient({ url: http!.url, tokenFile })
    const puts = times(9000, (n) => put(n === 8500 ? '' : `k${n}`))
    assert.deepEqual(await summary(remote.writeBlocks(puts)), {
      lines: 9000,
      changed: 8999,
      refused: ['8501 EMPTY_KEY'],
    })
    const { err } = await typingAt(socket!)(['del', '--prefix', 'k1'])
    assert.equal(err, 'hearsay: deleted 1,111 keys\n')
    await fleet.stop()
    assert.equal((await fleet.start('a')).scan({ limit: Infinity }).length, 8999 - 1111)
  })

  it('report the line that a nearly full map rejects, and still write the smaller keys', async () => {
    const hub = await fleet.found()
    await fleet.admin.createMap({ name: 'small', bytesMax: MAP_BYTES.least })
    const values = ['1', 'x'.repeat(MAP_BYTES.least), '3']
    const file = fleet.path('keys.ndjson')
    writeFileSync(
      file,
      values.map((value, n) => `${JSON.stringify({ key: `k${n}`, value })}\n`).join(''),
    )
    const hearsay = typingAt((await hub.status()).socket!)
    assert.match(
      (await hearsay(['--map', 'small', 'import', file])).err,
      /keys\.ndjson:2: this map is nearly full.*before this line: 1 key, and 1 key after it.*--from-line 2 \(MEMORY_FULL\)/,
    )
    const fill = await summary(
      fleet.client('hub', 'small').writeBlocks(times(1000, (n) => put(`k${n}`))),
    )
    assert.ok(fill.changed > 100 && fill.refused.length > 100)
    assert.equal(hub.map('small').scan({ limit: Infinity }).length, fill.changed)
    const { err } = await hearsay(['--map', 'small', 'del', '--prefix', 'k'])
    assert.equal(err, `hearsay: deleted ${fill.changed} keys\n`)
  })

  it('replicate to a read-only leaf, but are rejected if sent to it', async () => {
    await fleet.found()
    const leaf = await fleet.join({ name: 'shop', leaf: true })
    await fleet.admin.grant({ pattern: 'shop', map: 'default', access: 'read' })
    await summary(fleet.client('hub').writeBlocks(times(600, (n) => put(`k${n}`))))
    await sees(leaf, 'default', 'k599', 'v')
    const { refused } = await summary(fleet.client('shop').writeBlocks([put('a'), remove('k1')]))
    assert.deepEqual(refused, ['1 READ_ONLY', '2 READ_ONLY'])
  })
})
