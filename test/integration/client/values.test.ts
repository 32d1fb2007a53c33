/** Version tokens, merges, typed values and reads of many keys. */
import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import * as z from 'zod'
import { connect, type Client } from '../../../src/client/index.ts'
import { blind, collect, utf8 } from '../../harness/control.ts'
import { describeEachMap } from '../../harness/each-map.ts'
import { until } from '../../harness/waits.ts'

const Profile = z.object({ name: z.string(), tags: z.array(z.string()).default([]) })

describeEachMap('Node client: values', (world) => {
  let map: Client
  before(async () => {
    map = await connect({ socket: world.socketPath })
  })
  const addSibling = (key: string, value: string) =>
    world.map.put(utf8(key), utf8(value), blind(utf8(key)))
  const sorted = async (key: string) => (await map.getAll(key)).toSorted()

  it('replaces only what was read, with the token of getAll', async () => {
    const writes = {
      put: (key: string, token?: string) => map.put(key, 'merged', { token }),
      batch: (key: string, token?: string) =>
        map.batch([{ op: 'put', key, value: 'merged', token }]),
      delete: (key: string, token?: string) => map.delete(key, { token }),
    }
    for (const [key, write] of Object.entries(writes)) {
      for (const value of ['a', 'b']) await addSibling(key, value)
      const { token } = await map.getAll(key)
      await addSibling(key, 'unseen')
      await write(key, token)
      assert.deepEqual(await sorted(key), key === 'delete' ? ['unseen'] : ['merged', 'unseen'])
    }
  })

  it('keeps an edit that arrives during an update, also of an absent key', async () => {
    const edit = (value: string) => async (values: string[]) => {
      await addSibling('bio', value)
      return `[${values.sort().join('+')}]`
    }
    await map.update('bio', edit('a'))
    assert.deepEqual(await sorted('bio'), ['[]', 'a'])
    await map.update('bio', edit('b'))
    assert.deepEqual(await sorted('bio'), ['[[]+a]', 'b'])
  })

  it('updates bytes with a TTL, and a key that has expired', async () => {
    await map.put('gone', 'v', { ttlMs: 1 })
    await until('it has expired', () => world.map.get(utf8('gone')) === undefined)
    await map.update('gone', (all) => Uint8Array.of(all.length, 255), {
      as: 'bytes',
      ttlMs: 600_000,
    })
    const [only, ...more] = world.map.get(utf8('gone'))!.siblings
    assert.deepEqual([[...only!.value], only!.expiresAt! > Date.now(), more], [[0, 255], true, []])
  })

  it('runs the updates of a key in turn, also those of many sessions, and in order with its puts', async () => {
    const guests = Array.from({ length: 200 }, (_, at) => `${at}`)
    await Promise.all([
      map.put('party', 'host'),
      ...guests.map((guest, at) =>
        (at % 2 === 0 ? map : map.session()).update('party', async (all) => [...all, guest].join()),
      ),
    ])
    assert.deepEqual(await map.getAll('party'), [['host', ...guests].join()])
    await Promise.all([map.update('party', () => 'over'), map.put('party', 'last')])
    assert.deepEqual(await map.getAll('party'), ['last'])
  })

  it('lets a merge write its own key, and goes on after one that never ends', async () => {
    await map.update('nested', async () => {
      await map.update('nested', () => 'inner')
      return 'outer'
    })
    assert.deepEqual(await sorted('nested'), ['inner', 'outer'])
    const stuck = map.update('nested', () => new Promise(() => undefined), { deadlineMs: 50 })
    await Promise.all([assert.rejects(stuck, { code: 'TIMEOUT' }), map.put('nested', 'later')])
    assert.deepEqual(await sorted('nested'), ['later'])
  })

  it('writes nothing if the merge fails or returns nothing', async () => {
    await map.put('kept', 'v')
    await assert.rejects(
      map.update('kept', () => Promise.reject(new Error('no'))),
      /no/,
    )
    await assert.rejects(
      map.update('kept', () => undefined as never),
      TypeError,
    )
    assert.deepEqual(await map.getAll('kept'), ['v'])
  })

  it('reads many keys in the order of the call', async () => {
    const large = 'x'.repeat(200_000)
    await map.batch([
      { op: 'put', key: 'm/empty', value: '' },
      { op: 'put', key: 'm/large', value: large },
      { op: 'incr', key: 'm/n', by: 3 },
      { op: 'sadd', key: 'm/set', member: 'a' },
    ])
    const keys = ['m/n', 'm/none', 'm/large', 'm/empty', 'm/n']
    assert.deepEqual(await map.getMany(keys), ['3', undefined, large, '', '3'])
    assert.deepEqual(await map.getMany(['m/n'], { as: 'bytes' }), [utf8('3')])
    assert.deepEqual(await map.getMany([]), [])
    await assert.rejects(map.getMany(['m/set']), { code: 'WRONG_KIND' })
    await assert.rejects(map.getMany('m/n' as never), TypeError)
    const many = Array.from({ length: 10_001 }, (_, at) => `none/${at}`)
    assert.equal((await map.getMany(many.slice(1))).length, 10_000)
    await assert.rejects(map.getMany(many), /at most 10000 keys/)
  })

  it('reads many keys at one moment, beside a writer', async () => {
    const keys = Array.from({ length: 20 }, (_, at) => `moment/${at}`)
    const seen = new Set<string | undefined>()
    const write = async (): Promise<void> => {
      for (let round = 0; seen.size < 5; round++)
        await map.batch(keys.map((key) => ({ op: 'put', key, value: `${round}`.padEnd(20_000) })))
    }
    const writing = write()
    while (seen.size < 5) {
      const values = new Set(await map.getMany(keys))
      for (const value of values) seen.add(value)
      assert.equal(values.size, 1)
    }
    await writing
  })

  it('types and checks JSON in reads, writes and updates', async () => {
    const profiles = map.json(Profile)
    await profiles.put('j/anna', { name: 'Anna' })
    assert.equal(await map.get('j/anna'), '{"name":"Anna","tags":[]}')
    const tags: string[] | undefined = (await profiles.get('j/anna'))?.tags
    assert.deepEqual(tags, [])
    await addSibling('j/anna', '{"name":"Anna","tags":["sea"]}')
    assert.equal((await profiles.getAll('j/anna')).token, (await map.getAll('j/anna')).token)
    await profiles.update('j/anna', (all) => ({ name: 'A', tags: all.flatMap((one) => one.tags) }))
    assert.deepEqual(await profiles.getAll('j/anna'), [{ name: 'A', tags: ['sea'] }])
    assert.deepEqual(await profiles.getMany(['j/none', 'j/anna']), [
      undefined,
      { name: 'A', tags: ['sea'] },
    ])
    // @ts-expect-error: the name is no string
    await assert.rejects(profiles.put('j/ben', { name: 5 }), {
      code: 'INVALID_VALUE',
      message: /^the value of j\/ben does not match the schema: name: /,
    })
    assert.equal(await map.get('j/ben'), undefined)
    await assert.rejects(profiles.get('j/anna', { as: 'bytes' } as object), /get does not take as/)
    assert.throws(() => map.json({} as never), TypeError)
  })

  it('applies a typed put in the order of its call, with the value that it had then', async () => {
    const slow = z.object({ n: z.number() }).refine(() => setImmediate(true))
    const typed = map.json(slow)
    await Promise.all([typed.put('o/deleted', { n: 1 }), map.delete('o/deleted')])
    assert.equal(await map.get('o/deleted'), undefined)
    const [, expires] = await Promise.all([
      typed.put('o/ttl', { n: 1 }),
      map.expire('o/ttl', 600_000),
    ])
    assert.equal(expires, true)
    const value = { n: 100 }
    const calls = [
      typed.put('o/sum', value),
      assert.rejects(typed.put('o/sum', {} as never), { code: 'INVALID_VALUE' }),
      typed.update('o/sum', ([one]) => ({ n: one!.n + 1 })),
    ]
    value.n = 0
    await Promise.all(calls)
    assert.deepEqual(await typed.getAll('o/sum'), [{ n: 101 }])
  })

  it('writes the bytes that a reused buffer had at the call', async () => {
    const buffer = Buffer.alloc(2)
    const texts = Array.from({ length: 90 }, (_, at) => `${at + 10}`)
    await Promise.all(
      texts.flatMap((text) => {
        buffer.write(text)
        return [
          map.put(`b/${text}`, buffer),
          map.rpush('b/list', buffer),
          map.append('b/log/', buffer),
        ]
      }),
    )
    assert.deepEqual(await map.getMany(texts.map((text) => `b/${text}`)), texts)
    assert.deepEqual(await map.lrange('b/list'), texts)
    assert.deepEqual((await collect(map.list('b/log/'))).map(({ value }) => value).sort(), texts)
  })

  it('takes an asynchronous schema, and null as a value', async () => {
    const maybe = map.json(z.null().refine(() => Promise.resolve(true)))
    await maybe.put('null/a', null)
    assert.deepEqual(await collect(maybe.list('null/')), [{ key: 'null/a', value: null }])
  })

  it('throws for an invalid value in a listing or a watch, or reports and skips it', async () => {
    const profiles = map.json(Profile)
    await map.put('i/a', 'not JSON')
    await profiles.put('i/b', { name: 'Ben' })
    const ben = { key: 'i/b', value: { name: 'Ben', tags: [] } }
    const invalid = { code: 'INVALID_VALUE', message: 'the value of i/a is not JSON' }
    await assert.rejects(profiles.get('i/a'), invalid)
    await assert.rejects(collect(profiles.list('i/')), invalid)
    await assert.rejects(collect(profiles.watch('i/')), invalid)

    const reported: string[] = []
    const options = { onInvalid: (_: unknown, key: string) => void reported.push(key) }
    const changes = [{ key: 'i/a', value: undefined }, ben]
    assert.deepEqual(await collect(profiles.list('i/', options)), [ben])
    const watched = []
    for await (const change of profiles.watch('i/', options)) if (watched.push(change) === 2) break
    assert.deepEqual(watched, changes)
    for await (const batch of profiles.watchBatches('i/', options)) {
      assert.deepEqual(batch.changes, changes)
      break
    }
    assert.deepEqual(reported, ['i/a', 'i/a', 'i/a'])
  })
})
