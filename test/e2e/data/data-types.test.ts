/** Counters, hashes and sets of real daemons, as people and programs use them. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import type { Operation, Written } from '../../../src/api/daemon.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { bytes, converged, until, useFleet } from '../../harness/daemons.ts'
import { hearsay } from '../../harness/in-process.ts'
import { relayedSides } from '../../harness/relayed.ts'

/** More than one question to a peer takes, and than one commit of a deletion. */
const MANY = 1_200

async function ok(daemon: TestDaemon, ...args: string[]): Promise<string> {
  const ran = await hearsay(daemon, ...args)
  assert.equal(ran.code, 0, `hearsay ${args.join(' ')}: ${ran.err}`)
  return ran.out
}

async function refused(daemon: TestDaemon, code: string, ...args: string[]): Promise<number> {
  const ran = await hearsay(daemon, ...args)
  assert.match(ran.err, new RegExp(`\\(${code}\\)`), `hearsay ${args.join(' ')}`)
  return ran.code
}

describe('counters, hashes and sets on real daemons', () => {
  const fleet = useFleet()

  it('support their CLI commands and expiry, and reject commands of another type', async () => {
    const a = await fleet().embed()
    assert.equal(await ok(a, 'incr', 'visits'), '1\n')
    assert.equal(await ok(a, 'incr', 'visits', '9007199254740993'), '9007199254740994\n')
    assert.equal(await ok(a, 'decr', 'visits', '9007199254740990'), '4\n')
    assert.equal(await ok(a, 'get', 'visits'), '4')
    assert.equal(await ok(a, 'type', 'visits'), 'counter\n')
    await ok(a, 'put', 'text', 'x')
    assert.equal(await refused(a, 'NOT_AN_INTEGER', 'incr', 'text'), 1)
    assert.equal(await refused(a, 'OUT_OF_RANGE', 'incr', 'visits', '9223372036854775807'), 1)
    assert.equal(await refused(a, 'BAD_ARGUMENT', 'incr', 'visits', '1.5'), 2)

    await ok(a, 'hset', 'anna', 'name', 'Anna', 'city', 'Bern')
    assert.equal(await ok(a, 'hincr', 'anna', 'logins', '2'), '2\n')
    assert.equal(await ok(a, 'hget', 'anna', 'city'), 'Bern')
    assert.equal(await ok(a, 'hgetall', 'anna'), 'city\tBern\nlogins\t2\nname\tAnna\n')
    await ok(a, 'hdel', 'anna', 'city', 'nothing')
    assert.equal(await refused(a, 'NOT_FOUND', 'hdel', 'anna', 'city'), 3)
    assert.equal(await refused(a, 'NOT_FOUND', 'hget', 'anna', 'city'), 3)

    await ok(a, 'sadd', 'online', 'anna', 'ben')
    await ok(a, 'srem', 'online', 'ben')
    assert.equal(await ok(a, 'smembers', 'online'), 'anna\n')
    assert.equal(await ok(a, 'sismember', 'online', 'anna'), 'yes\n')
    const no = await hearsay(a, 'sismember', 'online', 'ben')
    assert.deepEqual([no.code, no.out], [3, 'no\n'])

    assert.equal(await refused(a, 'WRONG_KIND', 'sadd', 'anna', 'x'), 1)
    assert.equal(await refused(a, 'WRONG_KIND', 'hget', 'online', 'x'), 1)
    assert.equal(await refused(a, 'WRONG_KIND', 'smembers', 'text'), 1)
    assert.equal(await refused(a, 'NOT_FOUND', 'smembers', 'nobody'), 3)
    const { token } = JSON.parse(await ok(a, 'get', 'anna', '--json')) as Written
    assert.equal(await refused(a, 'WRONG_KIND', 'put', 'anna', 'x', '--version-token', token), 1)

    assert.equal(await ok(a, 'ttl', 'anna'), 'never expires\n')
    await ok(a, 'expire', 'anna', '1h')
    assert.match(await ok(a, 'ttl', 'anna'), /^59m|^1h/)
    await ok(a, 'persist', 'anna')
    assert.equal(await ok(a, 'ttl', 'anna'), 'never expires\n')
    await ok(a, 'expire', 'anna', '99999999d')
    await ok(a, 'persist', 'anna')
    await ok(a, 'expire', 'online', '300ms')
    await until('the set to expire', async () => (await hearsay(a, 'type', 'online')).code === 3)
    assert.equal(await refused(a, 'NOT_FOUND', 'expire', 'online', '1h'), 3)

    assert.equal(await ok(a, 'list'), 'anna\ntext\nvisits\n')
    assert.equal((await a.client.status()).keys - 1, 3, 'one of them has expired')
    await ok(a, 'put', 'anna', 'a string now')
    assert.equal(await ok(a, 'type', 'anna'), 'string\n')
    await ok(a, 'del', 'visits')
    assert.equal(await refused(a, 'NOT_FOUND', 'get', 'visits'), 3)
    assert.equal((await a.client.status()).keys - 1, 2, 'a deleted counter is no key')
    assert.equal(await ok(a, 'incr', 'visits'), '1\n')
  })

  it('can be overwritten by a string, and the key then supports siblings as usual', async () => {
    const a = await fleet().embed()
    await ok(a, 'incr', 'k', '5')
    const tokenOf = async (): Promise<string> =>
      (JSON.parse(await ok(a, 'get', 'k', '--json')) as Written).token
    assert.equal(
      await refused(a, 'WRONG_KIND', 'put', 'k', 'x', '--version-token', await tokenOf()),
      1,
    )
    await ok(a, 'put', 'k', 'one')
    const seen = await tokenOf()
    await ok(a, 'put', 'k', 'two', '--version-token', seen)
    await ok(a, 'put', 'k', 'three', '--version-token', seen)
    const values = async (): Promise<string[]> => {
      const { entry } = await a.client.getAll(bytes('k'))
      return (entry?.siblings ?? []).map(({ value }) => Buffer.from(value).toString())
    }
    assert.deepEqual(await values(), ['three', 'two'])
    await ok(a, 'put', 'k', 'merged', '--version-token', await tokenOf())
    assert.deepEqual(await values(), ['merged'])
    await ok(a, 'del', 'k', '--version-token', await tokenOf())
    assert.equal(await refused(a, 'NOT_FOUND', 'get', 'k'), 3)
    assert.equal(await ok(a, 'incr', 'k'), '1\n')
  })

  it('support binary keys, fields and members', async () => {
    const a = await fleet().embed()
    await ok(a, 'hset', '--hex', '0061ff', '00ff', 'cafe')
    assert.equal(await ok(a, 'hgetall', '--hex', '0061ff'), '00ff\tcafe\n')
    const shown = (await ok(a, 'list')).trim()
    assert.equal(await ok(a, 'hget', '--hex', '0061ff', '00ff'), 'cafe\n')
    assert.equal(await ok(a, 'hgetall', shown), String.raw`$'\x00\xff'` + '\t\\xca\\xfe\n')
    const [line] = (await ok(a, 'hgetall', shown, '--json')).trim().split('\n')
    assert.deepEqual(JSON.parse(line!), {
      fieldBase64: 'AP8=',
      siblingCount: 1,
      kind: 'register',
      valueBase64: 'yv4=',
    })
    await ok(a, 'sadd', '--base64', 'AAA=', '/w==', '')
    assert.deepEqual((await ok(a, 'smembers', '--base64', 'AAA=')).split('\n'), ['', '/w==', ''])
  })

  it('merge exactly after increments, adds and removes on both sides of a partition', async () => {
    const { network, daemons } = await relayedSides(fleet())
    const [a, b] = daemons as [TestDaemon, TestDaemon]
    const begin: Operation[] = [
      { op: 'incr', key: bytes('n'), by: 10n },
      { op: 'sadd', key: bytes('s'), member: bytes('both') },
      { op: 'sadd', key: bytes('s'), member: bytes('goes') },
      { op: 'hset', key: bytes('h'), field: bytes('same'), value: bytes('0') },
    ]
    await a.client.batch(begin, { wait: 1 })
    network.partition(0, 1)
    network.partition(1, 0)
    const sides = [a, b].map(async (one, i) => {
      for (let step = 0; step < 50; step++) {
        await one.client.batch([
          { op: 'incr', key: bytes('n') },
          { op: 'hincr', key: bytes('h'), field: bytes('count'), by: 2n },
          { op: 'sadd', key: bytes('s'), member: bytes(`${one.name}${step % 5}`) },
        ])
      }
      const field = bytes(`of ${one.name}`)
      await one.client.batch([{ op: 'hset', key: bytes('h'), field, value: bytes(`${i}`) }])
    })
    await Promise.all(sides)
    // One removes a member that the other one adds again: it stays.
    await a.client.batch([{ op: 'srem', key: bytes('s'), member: bytes('both') }])
    await a.client.batch([{ op: 'srem', key: bytes('s'), member: bytes('goes') }])
    await b.client.batch([{ op: 'sadd', key: bytes('s'), member: bytes('both') }])
    await ok(a, 'put', 'met', 'text')
    await ok(b, 'sadd', 'met', 'member')
    assert.equal(await ok(a, 'get', 'n'), '60')
    assert.equal(await ok(b, 'get', 'n'), '60')
    network.heal()
    await converged(daemons, { waitMs: 60_000 })
    for (const one of daemons) {
      assert.equal(await ok(one, 'get', 'n'), '110')
      assert.equal(await ok(one, 'hget', 'h', 'count'), '200')
      assert.equal(await ok(one, 'hgetall', 'h'), 'count\t200\nof a\t0\nof b\t1\nsame\t0\n')
      assert.equal(await ok(one, 'get', 'met'), 'text', 'two kinds met: one is shown')
      assert.match(
        await ok(one, 'get', 'met', '--all'),
        /text\n[^]*\(set, 1 member\)[^]*\n  member\n/,
      )
      const members = ['a0', 'a1', 'a2', 'a3', 'a4', 'b0', 'b1', 'b2', 'b3', 'b4', 'both']
      assert.deepEqual((await ok(one, 'smembers', 's')).trim().split('\n'), members)
    }
  })

  it('are reported as whole keys by a watch on a peer, both when written and when they expire', async () => {
    const [a, b] = (await fleet().startMany(2)) as [TestDaemon, TestDaemon]
    const ending = new AbortController()
    const changes = await b.client.watch(bytes('h'), { signal: ending.signal })
    await ok(a, 'hset', 'h', 'f', '1', 'g', '2')
    await ok(a, 'expire', 'h', '1s')
    const told: string[] = []
    for await (const { key, entry } of changes) {
      const [shown] = entry?.siblings ?? []
      told.push(`${Buffer.from(key).toString()} ${shown?.kind ?? 'gone'} ${shown?.size ?? ''}`)
      if (shown === undefined) break
    }
    ending.abort()
    assert.deepEqual([...new Set(told)], ['h hash 2', 'h gone '])
    assert.ok(told.length <= 4, told.join())
  })

  it('are replicated with all their elements when --wait returns, and support read-your-writes with --after', async () => {
    const [a, b] = (await fleet().startMany(2)) as [TestDaemon, TestDaemon]
    const members = Array.from({ length: MANY }, (_, i) => bytes(`m${i}`))
    const adding = members.map((member) => ({ op: 'sadd' as const, key: bytes('s'), member }))
    const added = await a.client.batch(adding, { wait: 1 })
    assert.deepEqual(added.at(-1)?.durableOn, [b.peerId])
    assert.equal((await ok(b, 'smembers', 's')).trim().split('\n').length, MANY)
    assert.equal((await b.client.status()).keys, 1, 'a set is one key')
    await ok(a, 'del', 's', '--wait', '1')
    assert.equal((await hearsay(b, 'type', 's')).code, 3)
    const { token } = JSON.parse(await ok(a, 'hset', 'h', 'f', '1', '--json'))[0] as Written
    assert.equal((await hearsay(b, 'get', 'h', '--after', token)).code, 0)
    await b.kill()
    const few = await hearsay(a, 'incr', 'n', '--wait', '1', '--timeout', '300ms')
    assert.equal(few.code, 5, few.err)
    assert.equal(await ok(a, 'get', 'n'), '1')
  })

  it('support the `wait` replication option in streamed and batched writes', async () => {
    const [a, b] = (await fleet().startMany(2)) as [TestDaemon, TestDaemon]
    const lines: Operation[] = [
      { op: 'incr', key: bytes('n') },
      { op: 'put', key: bytes('k'), value: bytes('v') },
      { op: 'delete', key: bytes('nothing') },
    ]
    for await (const answer of a.client.write(lines, { wait: 1 })) {
      assert.ok('written' in answer)
      assert.deepEqual(answer.written.durableOn, answer.line === 3 ? undefined : [b.peerId])
    }
    assert.equal(await ok(b, 'get', 'n'), '1')
    const plain = Array.from({ length: MANY }, (_, i): Operation => {
      return { op: 'put', key: bytes(`k${i}`), value: bytes('v') }
    })
    const [first] = await a.client.batch([...plain, lines[2]!], { wait: 1 })
    assert.deepEqual(first!.durableOn, [b.peerId])
    assert.equal((await b.client.status()).keys, MANY + 2)
    await b.kill()
    for await (const answer of a.client.write([lines[0]!], { wait: 1, timeoutMs: 100 })) {
      assert.ok('error' in answer)
      assert.equal(answer.error.code, 'TOO_FEW_PEERS')
    }
    assert.equal(await ok(a, 'get', 'n'), '2')
  })

  it('return the same results for streamed and for batched writes', async () => {
    const [a] = (await fleet().embedMany(1)) as [TestDaemon]
    const key = bytes('jobs')
    const elements = [bytes('{"id":1}\n'), Uint8Array.of(0xff), bytes('x')]
    const lines: Operation[] = [
      ...elements.map((value): Operation => ({ op: 'rpush', key, value })),
      { op: 'lpop', key },
      { op: 'lpop', key },
      { op: 'lrem', key, value: bytes('x') },
    ]
    const fields = ({ value, valueBase64, size, count }: Written): unknown[] =>
      [value, valueBase64, size, count].filter((one) => one !== undefined)
    const expected = [[1], [2], [3], ['{"id":1}\n'], ['/w=='], [1]]
    assert.deepEqual((await a.client.batch(lines)).map(fields), expected)
    const streamed = []
    for await (const answer of a.client.write(lines)) {
      streamed.push('written' in answer ? fields(answer.written) : answer.error)
    }
    assert.deepEqual(streamed, expected)
  })

  it('spare the first equal elements of a list with skip, which must not be negative', async () => {
    const [a] = (await fleet().embedMany(1)) as [TestDaemon]
    const [key, value] = [bytes('l'), bytes('x')]
    await ok(a, 'rpush', 'l', ...'x1x2x3x4x'.split(''))
    const remove = async (count: number, skip: number): Promise<string> => {
      await a.client.batch([{ op: 'lrem', key, value, count, skip }])
      return (await ok(a, 'lrange', 'l')).replaceAll('\n', '')
    }
    await assert.rejects(remove(1, -1), /skip must not be negative/)
    assert.equal(await remove(1, 5), 'x1x2x3x4x')
    assert.equal(await remove(1, 1), 'x12x3x4x')
    assert.equal(await remove(-1, 1), 'x12x34x')
    assert.equal(await remove(0, 1), 'x1234')
  })

  it('keep all concurrent values of a field in an export and in a backup', async () => {
    const { network, daemons } = await relayedSides(fleet())
    const [a, b] = daemons as [TestDaemon, TestDaemon]
    await a.client.batch([{ op: 'sadd', key: bytes('s'), member: bytes('x') }], { wait: 1 })
    network.partition(0, 1)
    network.partition(1, 0)
    await ok(a, 'hset', 'h', 'f', 'one', 'g', 'only')
    await ok(b, 'hset', 'h', 'f', 'two')
    network.heal()
    await converged(daemons, { waitMs: 60_000 })
    const values = async ({ client }: TestDaemon): Promise<string[]> => {
      const found: string[] = []
      for await (const { name, siblings } of await client.kinds.fieldsWithAll(bytes('h'))) {
        const texts = siblings.map(({ value }) => Buffer.from(value).toString())
        found.push(`${Buffer.from(name).toString()}: ${texts.join()}`)
      }
      return found
    }
    assert.deepEqual(await values(a), ['f: two,one', 'g: only'])
    const [file, backup] = ['export', 'backup'].map((name) => path.join(fleet().dir, name))
    await ok(a, 'export', file!)
    await ok(a, 'backup', backup!)
    const c = await fleet().start()
    await ok(c, 'import', file!)
    assert.deepEqual(await values(c), ['f: two,one', 'g: only'])
    await ok(a, 'del', 'h')
    await ok(a, 'restore', backup!, '--revive')
    assert.deepEqual(await values(a), ['f: two,one', 'g: only'])
  })

  it('change atomically in a batch', async () => {
    const a = await fleet().embed()
    await ok(a, 'sadd', 'open', '42')
    const client = a.client
    const move: Operation[] = [
      { op: 'srem', key: bytes('open'), member: bytes('42') },
      { op: 'sadd', key: bytes('done'), member: bytes('42') },
      { op: 'incr', key: bytes('count') },
    ]
    await assert.rejects(
      client.batch([
        ...move,
        { op: 'hset', key: bytes('done'), field: bytes('x'), value: bytes('') },
      ]),
      { code: 'WRONG_KIND', message: /write 4 of 4/ },
    )
    assert.equal(await ok(a, 'list'), 'open\n')
    const all = await client.batch(move)
    assert.deepEqual(
      all.map(({ value, added }) => value ?? added),
      [undefined, true, '1'],
    )
    assert.equal(await ok(a, 'list'), 'count\ndone\n')
  })
  it('can be restored from an export and from a backup', async () => {
    const [a, b] = [await fleet().start(), await fleet().start()]
    const members = Array.from({ length: MANY }, (_, i) => bytes(`member ${i}`))
    await a.client.batch(members.map((member) => ({ op: 'sadd', key: bytes('s'), member })))
    await ok(a, 'hset', 'h', 'f', '1', 'g', '2')
    await ok(a, 'hincr', 'h', 'f', '4')
    await ok(a, 'expire', 'h', '1h')
    await ok(a, 'incr', 'n', '5')
    await ok(a, 'put', 'text', 'x')
    // As a Redis client writes it to database 1: no listing has it.
    const hidden = Buffer.from('\0\xff\0d\x01k', 'latin1')
    await a.client.put(hidden, bytes('of database 1'))
    const file = path.join(fleet().dir, 'export')
    await ok(a, 'export', file)
    // 0.1.0 refuses a sibling without a value, and would take one with an empty value for an empty string.
    const hash = JSON.parse(readFileSync(file, 'utf8').split('\n')[0]!) as { siblings: object[] }
    const about = ['dot', 'expiresAt', 'kind', 'size', 'time', 'writer']
    assert.deepEqual(Object.keys(hash.siblings[0]!).sort(), about)
    const backup = path.join(fleet().dir, 'backup')
    await ok(a, 'backup', backup)

    const check = async (one: TestDaemon): Promise<void> => {
      assert.equal(await ok(one, 'list'), 'h\nn\ns\ntext\n')
      assert.equal(await ok(one, 'hgetall', 'h'), 'f\t5\ng\t2\n')
      assert.match(await ok(one, 'ttl', 'h'), /^5\dm/)
      assert.deepEqual([await ok(one, 'type', 'n'), await ok(one, 'get', 'n')], ['counter\n', '5'])
      assert.equal(await ok(one, 'smembers', 's'), await ok(a, 'smembers', 's'))
      assert.ok((await one.client.get(hidden)).found)
    }
    await ok(b, 'hset', 'h', 'old', 'goes')
    const ending = new AbortController()
    const changes = await b.client.watch(bytes(''), { signal: ending.signal })
    await ok(b, 'import', file)
    await check(b)
    const told: string[] = []
    for await (const { key, entry } of changes) {
      told.push(`${Buffer.from(key).toString()} ${entry?.siblings[0]?.kind}`)
      if (told.at(-1) === 'text register') break
    }
    for (const one of told) assert.match(one, /^(h|n|s|text) /)
    ending.abort()

    for (const key of ['h', 'n', 's', 'text']) await ok(a, 'del', key)
    await a.client.delete(hidden)
    await ok(a, 'restore', backup, '--revive')
    await check(a)
  })
})
