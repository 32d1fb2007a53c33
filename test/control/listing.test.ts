/** Lists and exports of many keys. */
import assert from 'node:assert/strict'
import { ControlClient } from '../../src/control/client/client.ts'
import { collect, openControl, rawRequest, utf8, type Control } from '../support/control.ts'
import { daemonWorld } from '../support/control-worlds.ts'
import { WireClient } from '../support/redis.ts'

describe('control: listing', () => {
  let control: Control
  beforeEach(async () => {
    control = await openControl()
  })
  afterEach(() => control.close())

  it('honours prefix, after, limit and values', async () => {
    const { client, daemon } = control
    for (let n = 0; n < 1000; n++)
      await daemon.put(utf8(`k${String(n).padStart(4, '0')}`), utf8(`v${n}`))
    await daemon.put(utf8('other'), utf8('v'))
    const keys = async (options: Parameters<typeof client.list>[0]): Promise<string[]> =>
      (await collect(await client.list(options))).map(({ key }) => Buffer.from(key).toString())
    const all = await keys({})
    assert.deepEqual(
      all,
      daemon.scan({ limit: 2000 }).map(({ key }) => Buffer.from(key).toString()),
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
    await daemon.put(utf8('a b'), utf8('v'))
    assert.equal(
      String((await control.raw('GET', '/v1/keys?pre%66ix=a+b')).body)
        .trim()
        .split('\n').length,
      1,
    )
  })

  it('exports every sibling and its expiry', async () => {
    const { client, daemon } = control
    const expiresAt = Date.now() + 3_600_000
    const first = await daemon.put(utf8('k'), utf8('1'), { expiresAt })
    await daemon.put(utf8('k'), Buffer.from([255]), { token: '0' })
    assert.ok(first.dot)
    await daemon.put(Buffer.from([0, 255]), utf8('v'))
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

  it('sends keys whose values are larger than a chunk', async () => {
    const { client, daemon } = control
    const large = Buffer.alloc(300_000, 'x')
    for (const name of ['a', 'b', 'c']) {
      await daemon.put(utf8(name), large)
      await daemon.put(utf8(name), large, { token: '0' })
      await daemon.put(utf8(`${name}-small`), utf8('s'))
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
})

describe('control: databases of Redis clients', () => {
  it('are listed one by one, and exported all together', async () => {
    const world = await daemonWorld()
    try {
      const { daemon, socketPath } = world
      const visitor = new WireClient(socketPath.replace(/\.socket$/, '-redis.sock'))
      for (const line of ['SET a 0', 'SELECT 3', 'MSET a 3 b 3 c 3', 'SELECT 4', 'SET a 4'])
        await visitor.say(line)
      visitor.end()
      const keys = async (query: string): Promise<string[]> => {
        const { body } = await rawRequest(socketPath, 'GET', `/v1/keys?values=true&${query}`)
        const lines = String(body).split('\n').filter(Boolean)
        const listed = lines.map((line) => JSON.parse(line) as { key: string; value: string })
        return listed.map(({ key, value }) => `${key}=${value}`)
      }
      assert.deepEqual(await keys(''), ['a=0'])
      assert.deepEqual(await keys('database=3'), ['a=3', 'b=3', 'c=3'])
      assert.deepEqual(await keys('database=3&after=a&limit=1'), ['b=3'])
      assert.deepEqual(await keys('database=4&prefix=a'), ['a=4'])
      assert.deepEqual(await keys('database=5'), [])
      const exported = await collect(await new ControlClient({ socketPath }).export())
      assert.equal(exported.length, 5, 'an export has all of them')
      assert.equal(daemon.scan({ limit: 10 }).length, 1)
    } finally {
      await world.close()
    }
  })
})
