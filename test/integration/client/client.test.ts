/** The calls of the small client, with a daemon in this process. */
import assert from 'node:assert/strict'
import { connect, type Client } from '../../../src/client/index.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { describeEachMap } from '../../harness/each-map.ts'

/** The client warns once in a process, and this suite runs for each kind of map. */

describeEachMap('Node client', (world) => {
  let map: Client
  before(async () => {
    map = await connect({ socket: world.socketPath })
  })

  it('writes, reads and deletes text and bytes', async () => {
    await map.put('text', 'grün')
    assert.deepEqual(
      [await map.get('text'), await map.getAll('text'), await map.get('text', { as: 'bytes' })],
      ['grün', ['grün'], utf8('grün')],
    )
    assert.deepEqual([await map.delete('text'), await map.delete('text')], [true, false])
    assert.deepEqual([await map.get('text'), await map.getAll('text')], [undefined, []])
  })

  it('stores a hash, and names the right method in a wrong-type error', async () => {
    await map.hset('hash', { a: '1', b: '2' })
    assert.deepEqual([await map.hget('hash', 'a'), await map.hget('hash', 'c')], ['1', undefined])
    assert.deepEqual(
      [await map.hgetall('hash'), await map.hgetall('none')],
      [{ a: '1', b: '2' }, {}],
    )
    await assert.rejects(map.get('hash'), {
      code: 'WRONG_KIND',
      message: 'hash is a hash: read it with hgetall',
    })
    await assert.rejects(map.smembers('hash'), { code: 'WRONG_KIND' })
  })

  it('stores a set, and names the right method in a wrong-type error', async () => {
    assert.deepEqual(
      [await map.sadd('set', 'a', 'b'), await map.sadd('set'), await map.srem('set', 'b', 'c')],
      [2, 0, 1],
    )
    assert.deepEqual(await map.smembers('set'), ['a'])
    await assert.rejects(map.getAll('set'), {
      code: 'WRONG_KIND',
      message: 'set is a set: read it with smembers',
    })
    await assert.rejects(map.hset('set', { a: '1' }), { code: 'WRONG_KIND' })
  })

  it('sets and clears an expiry, and rejects a misspelt TTL option', async () => {
    const expiry = () => world.map.get(utf8('lease'))?.siblings[0]?.expiresAt
    await map.put('lease', 'v', { ttlMs: 600_000 })
    assert.notEqual(expiry(), undefined)
    await map.persist('lease')
    assert.equal(expiry(), undefined)
    await assert.rejects(map.put('lease', 'v', { ttl: 5 } as object), /did you mean "ttlMs"/)
  })

  describe('called from untyped JavaScript', () => {
    type Loose = Record<keyof Client, (...args: unknown[]) => Promise<unknown>>
    const loose = () => map as unknown as Loose
    const wrong: [what: string, method: keyof Client, ...args: unknown[]][] = [
      ['a number in place of the options', 'put', 'loose', 'v', 60_000],
      ['Redis-style EX arguments', 'put', 'loose', 'v', 'EX', 60],
      ['an extra argument', 'put', 'loose', 'v', {}, 1],
      ['a positional start and stop', 'lrange', 'loose', 0, 0],
      ['a positional count', 'lpop', 'loose', 2],
      ['a positional field and value', 'hset', 'loose', 'field', 'v'],
      ['a Map of fields', 'hset', 'loose', new Map([['field', 'v']])],
      ['a second field', 'hdel', 'loose', 'a', 'b'],
      ['the score before the member', 'zadd', 'loose', 1, 'member'],
      ['a second key', 'delete', 'loose', 'other'],
      ['an unknown value of the option "as"', 'get', 'loose', { as: 'buffer' }],
      ['a number in place of the options', 'ready', 5000],
      ['a non-numeric waitMs', 'ready', { waitMs: '5s' }],
      ['an onStatus that is not a function', 'lease', 'loose', 'v', { onStatus: true }],
    ]
    for (const [what, method, ...args] of wrong) {
      it(`throws a TypeError for ${method}() with ${what}`, async () => {
        await assert.rejects(loose()[method](...args), TypeError)
        assert.equal(world.map.get(utf8('loose')), undefined)
      })
    }

    it('rejects arguments of the wrong shape for connect(), list() and lrange()', async () => {
      await assert.rejects(connect(world.socketPath as never), TypeError)
      await assert.rejects(collect(map.list('', 10 as never)), TypeError)
      await assert.rejects(collect(map.list('', { where: { a: 1 } } as object)), TypeError)
      await assert.rejects(loose().lrange('loose', { count: 1 }), { code: 'BAD_REQUEST' })
    })

    it('accepts a TTL given as a string, and ignores the extra arguments that Array.map passes to get()', async () => {
      await loose().put('digits', 'v', { ttlMs: '600000' }, undefined)
      assert.notEqual(world.map.get(utf8('digits'))?.siblings[0]?.expiresAt, undefined)
      assert.deepEqual(await Promise.all(['none', 'digits'].map(loose().get, map)), [
        undefined,
        'v',
      ])
    })

    it('refuses an unknown option, and changes nothing', async () => {
      await map.put('kept', 'v')
      await assert.rejects(loose().delete('kept', { versionToken: 'x' }), {
        code: 'BAD_REQUEST',
        message: /^delete does not take versionToken; /,
      })
      await assert.rejects(loose().get('kept', { stalems: 5 }), /did you mean "staleMs"\?/)
      assert.equal(await map.get('kept'), 'v')
    })
  })

  it('lists and watches keys with their types, and skips binary keys', async () => {
    await world.map.put(Buffer.from('l/a\xff', 'latin1'), utf8('v'))
    await map.batch([
      { op: 'put', key: 'l/b', value: 'v' },
      { op: 'incr', key: 'l/c', by: 5 },
      { op: 'hset', key: 'l/d', field: 'f', value: 'v' },
      { op: 'sadd', key: 'l/e', member: 'm' },
    ])
    const all = [
      { key: 'l/b', value: 'v' },
      { key: 'l/c', value: '5', kind: 'counter' },
      { key: 'l/d', value: '', kind: 'hash' },
      { key: 'l/e', value: '', kind: 'set' },
    ]
    assert.deepEqual(await collect(map.list('l/')), all)
    assert.deepEqual(await collect(map.list('l/', { after: 'l/b', limit: 2 })), all.slice(1, 3))
    const watched = []
    for await (const change of map.watch('l/')) if (watched.push(change) === all.length) break
    assert.deepEqual(watched, all)
  })
})
