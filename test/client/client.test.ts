/** The calls of the small client, with a daemon in this process. */
import assert from 'node:assert/strict'
import { connect, type Client } from '../../src/client/index.ts'
import { collect, utf8 } from '../support/control.ts'
import { daemonWorld, type ControlWorld } from '../support/control-worlds.ts'

describe('the small client', () => {
  let world: ControlWorld
  let map: Client
  before(async () => {
    world = await daemonWorld({ bootstrap: [] })
    map = await connect({ socket: world.socketPath })
  })
  after(() => world.close())

  it('writes, reads and deletes text and bytes', async () => {
    await map.put('text', 'grün')
    assert.deepEqual(
      [await map.get('text'), await map.getAll('text'), await map.get('text', { as: 'bytes' })],
      ['grün', ['grün'], utf8('grün')],
    )
    assert.deepEqual([await map.delete('text'), await map.delete('text')], [true, false])
    assert.deepEqual([await map.get('text'), await map.getAll('text')], [undefined, []])
  })

  it('keeps a hash, and says how to read it', async () => {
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

  it('keeps a set, and says how to read it', async () => {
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

  it('sets and ends an expiry, and refuses a misspelt one', async () => {
    const expiry = () => world.daemon.get(utf8('lease'))?.siblings[0]?.expiresAt
    await map.put('lease', 'v', { ttlMs: 600_000 })
    assert.notEqual(expiry(), undefined)
    await map.persist('lease')
    assert.equal(expiry(), undefined)
    await assert.rejects(map.put('lease', 'v', { ttl: 5 } as object), /did you mean "ttlMs"/)
  })

  it('lists and watches keys with their kinds, but no key that is not text', async () => {
    await world.daemon.put(Buffer.from('l/a\xff', 'latin1'), utf8('v'))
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
