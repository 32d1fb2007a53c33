/** Lists and exports of many keys. */
import assert from 'node:assert/strict'
import { blind, collect, utf8 } from '../../harness/control.ts'
import { clear, describeEachMap } from '../../harness/each-map.ts'
import { WireClient } from '../../harness/redis.ts'

describeEachMap('control API: listing', (control) => {
  beforeEach(() => clear(control))

  it('honours the parameters prefix, after, limit and values', async () => {
    const { client, map } = control
    await Promise.all(
      Array.from({ length: 1000 }, (_, n) =>
        map.put(utf8(`k${String(n).padStart(4, '0')}`), utf8(`v${n}`)),
      ),
    )
    await map.put(utf8('other'), utf8('v'))
    const keys = async (options: Parameters<typeof client.list>[0]): Promise<string[]> =>
      (await collect(await client.list(options))).map(({ key }) => Buffer.from(key).toString())
    const all = await keys({})
    assert.deepEqual(
      all,
      map.scan({ limit: 2000 }).map(({ key }) => Buffer.from(key).toString()),
    )
    assert.equal(all.length, 1001)
    assert.equal((await keys({ prefix: utf8('k00') })).length, 100)
    assert.deepEqual(await keys({ prefix: utf8('k'), after: utf8('k0997') }), ['k0998', 'k0999'])
    assert.deepEqual(await keys({ after: utf8('k0998'), limit: 2 }), ['k0999', 'other'])
    assert.equal((await keys({ limit: 300 })).length, 300)
    const [bare] = await collect(await client.list({ limit: 1 }))
    assert.equal(bare?.value, undefined)
    assert.equal(bare?.siblingCount, 1)
    // The name of a parameter may be escaped too, and `+` is a space.
    await map.put(utf8('a b'), utf8('v'))
    assert.equal(
      String((await control.raw('GET', '/v1/keys?pre%66ix=a+b')).body)
        .trim()
        .split('\n').length,
      1,
    )
  })

  it('exports every sibling and its expiry', async () => {
    const { client, map } = control
    const expiresAt = Date.now() + 3_600_000
    const first = await map.put(utf8('k'), utf8('1'), { expiresAt })
    await map.put(utf8('k'), Buffer.from([255]), blind(utf8('k')))
    assert.ok(first.dot)
    await map.put(Buffer.from([0, 255]), utf8('v'))
    const lines = await collect(await client.export())
    assert.equal(lines.length, 2)
    const [odd, k] = lines.map((line) => JSON.parse(line) as Record<string, unknown>)
    assert.equal(odd?.keyBase64, 'AP8=')
    assert.equal(k?.key, 'k')
    const siblings = k?.siblings as Record<string, unknown>[]
    assert.deepEqual(
      new Set(siblings.map((one) => one.value ?? one.valueBase64)),
      new Set(['1', '/w==']),
    )
    assert.deepEqual(siblings.map((one) => one.expiresAt).filter(Boolean), [expiresAt])
  })

  it('sends keys whose values are larger than a response chunk', async () => {
    const { client, map } = control
    const large = Buffer.alloc(300_000, 'x')
    for (const name of ['a', 'b', 'c']) {
      await map.put(utf8(name), large)
      await map.put(utf8(name), large, blind(utf8(name)))
      await map.put(utf8(`${name}-small`), utf8('s'))
    }
    const listed = await collect(await client.list({ values: true }))
    assert.deepEqual(
      listed.map(({ value }) => value?.length),
      [300_000, 1, 300_000, 1, 300_000, 1],
    )
    const exported = (await collect(await client.export())).map(
      (line) => JSON.parse(line) as { siblings: [] },
    )
    assert.deepEqual(
      exported.map(({ siblings }) => siblings.length),
      [2, 1, 2, 1, 2, 1],
    )
    const { entry } = await client.getAll(utf8('b'))
    assert.deepEqual(
      entry?.siblings.map(({ value }) => value.length),
      [300_000, 300_000],
    )
  })

  it('lists Redis databases separately, and exports them together', async () => {
    const { client, map, raw } = control
    const visitor = new WireClient(control.redisSocket)
    for (const line of ['SET a 0', 'SELECT 3', 'MSET a 3 b 3 c 3', 'SELECT 4', 'SET a 4'])
      await visitor.say(line)
    visitor.end()
    const keys = async (query: string): Promise<string[]> => {
      const { body } = await raw('GET', `/v1/keys?values=true&${query}`)
      const lines = String(body).split('\n').filter(Boolean)
      const listed = lines.map((line) => JSON.parse(line) as { key: string; value: string })
      return listed.map(({ key, value }) => `${key}=${value}`)
    }
    assert.deepEqual(await keys(''), ['a=0'])
    assert.deepEqual(await keys('database=3'), ['a=3', 'b=3', 'c=3'])
    assert.deepEqual(await keys('database=3&after=a&limit=1'), ['b=3'])
    assert.deepEqual(await keys('database=4&prefix=a'), ['a=4'])
    assert.deepEqual(await keys('database=5'), [])
    const exported = await collect(await client.export())
    assert.equal(exported.length, 5, 'an export has all of them')
    assert.equal(map.scan({ limit: 10 }).length, 1)
  })
})
