/** An option that promises something is obeyed or refused, in every call. */
import assert from 'node:assert/strict'
import { connect, type Client } from '../../../src/client/index.ts'
import type { ConfirmOptions, ReadOptions } from '../../../src/client/index.ts'
import { encodeToken } from '../../../src/daemon/data/token.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { describeOneMap } from '../../harness/each-map.ts'
import { useReplacements } from '../../harness/replacements.ts'

type Table<Options> = Record<
  string,
  (map: Client, key: string, options: Options) => Promise<unknown>
>

const READS: Table<ReadOptions> = {
  get: (map, key, options) => map.get(key, options),
  getAll: (map, key, options) => map.getAll(key, options),
  update: (map, key, options) => map.update(key, () => 'v', options),
  hget: (map, key, options) => map.hget(key, 'f', options),
  hgetall: (map, key, options) => map.hgetall(key, options),
  smembers: (map, key, options) => map.smembers(key, options),
  sismember: (map, key, options) => map.sismember(key, 'm', options),
  zscore: (map, key, options) => map.zscore(key, 'm', options),
  zrange: (map, key, options) => map.zrange(key, options),
  lrange: (map, key, options) => map.lrange(key, options),
}

/** In this order each changes its key. */
const WRITES: Record<string, Table<ConfirmOptions>> = {
  string: {
    put: (map, key, options) => map.put(key, 'v', options),
    update: (map, key, options) => map.update(key, () => 'w', options),
    expire: (map, key, options) => map.expire(key, 600_000, options),
    persist: (map, key, options) => map.persist(key, options),
    delete: (map, key, options) => map.delete(key, options),
    incr: (map, key, options) => map.incr(key, 1, options),
    incrFloat: (map, key, options) => map.incrFloat(key, 0.5, options),
    append: (map, key, options) => map.append(`${key}/`, ['a', 'b'], options),
  },
  hash: {
    hset: (map, key, options) => map.hset(key, { a: '1', b: '2' }, options),
    hincr: (map, key, options) => map.hincr(key, 'c', 1, options),
    hincrFloat: (map, key, options) => map.hincrFloat(key, 'd', 0.5, options),
    hdel: (map, key, options) => map.hdel(key, 'a', options),
  },
  set: {
    sadd: (map, key, options) => map.sadd(key, 'a', 'b', options),
    srem: (map, key, options) => map.srem(key, 'a', options),
  },
  zset: {
    zadd: (map, key, options) => map.zadd(key, { a: 1 }, options),
    zincr: (map, key, options) => map.zincr(key, 'a', 1, options),
    zrem: (map, key, options) => map.zrem(key, 'a', options),
  },
  list: {
    lpush: (map, key, options) => map.lpush(key, 'a', 'b', 'c', 'd', options),
    rpush: (map, key, options) => map.rpush(key, 'e', options),
    ltrim: (map, key, options) => map.ltrim(key, 0, 3, options),
    lrem: (map, key, options) => map.lrem(key, 'b', 0, options),
    lpop: (map, key, options) => map.lpop(key, options),
    rpop: (map, key, options) => map.rpop(key, options),
  },
}

describeOneMap(
  'Node client: options',
  (world) => {
    let map: Client
    const replace = useReplacements()
    before(async () => {
      map = await connect({ socket: world.socketPath })
    })
    /** Of a write that never arrives. */
    const lost = encodeToken('k', [{ actor: 'sixteen  letters', counter: 300 }])

    for (const [name, read] of Object.entries(READS)) {
      it(`${name} waits for the token in after, and asks for the age in staleMs`, async () => {
        await assert.rejects(read(map, 'k', { after: lost, timeoutMs: 1 }), {
          code: 'NOT_HERE_YET',
          message: /within 1 ms/,
        })
        const asked: unknown[] = []
        replace(world.map.waits, 'freshen', (options: unknown) => {
          asked.push(options)
          return Promise.resolve({ ageMs: 0 })
        })
        await read(map, `fresh/${name}`, { staleMs: 5, timeoutMs: 7 })
        assert.deepEqual(asked, [{ staleMs: 5, timeoutMs: 7 }])
      })
    }

    for (const [type, writes] of Object.entries(WRITES)) {
      it(`each write of a ${type} waits for as many peers as wait says`, async () => {
        for (const [name, write] of Object.entries(writes)) {
          const unconfirmed = write(map, `two/${type}`, { wait: 2, timeoutMs: 1 })
          await assert.rejects(unconfirmed, { code: 'TOO_FEW_PEERS' }, name)
          await write(map, type, { wait: 1, timeoutMs: 50_000 })
          const [here, there] = [world.map, world.peer.map].map((one) => one.get(utf8(type))?.token)
          assert.equal(there, here, name)
        }
      })
    }

    it('a lease begins only if as many peers as wait says have its key', async () => {
      const unconfirmed = map.lease('lease/two', 'v', { wait: 2, timeoutMs: 1 })
      await assert.rejects(unconfirmed, { code: 'TOO_FEW_PEERS' })
      const lease = await map.lease('lease/one', 'v', {
        ttlMs: 600_000,
        wait: 1,
        timeoutMs: 50_000,
      })
      assert.ok(lease.held && world.peer.map.get(utf8('lease/one')))
      await lease.release()
    })

    it('append stores all its batches once, also if too few peers confirm them', async () => {
      const values = Array.from({ length: 1200 }, (_, at) => `${at}`)
      const appended = map.append('out/', values, { wait: 2, timeoutMs: 1 })
      await assert.rejects(appended, { code: 'TOO_FEW_PEERS', stored: 1200 })
      assert.equal(await map.count('out/'), 1200)
    })

    it('the retry of an append waits for peers, too', async () => {
      const request = { producer: 'p', sequence: 1, timeoutMs: 1 }
      const append = (wait?: number) =>
        world.client.append(utf8('again/'), [utf8('v')], { ...request, wait })
      await append()
      await assert.rejects(append(2), { code: 'TOO_FEW_PEERS' })
    })

    it('a listing does not take a token for the key of a page', async () => {
      const [put, deleted] = await map.batch([
        { op: 'put', key: 'posts/1', value: 'v' },
        { op: 'delete', key: 'posts/1' },
      ])
      for (const after of [lost, put!.token, deleted!.token]) {
        await assert.rejects(collect(map.list('posts/', { after })), /looks like a token/)
        await assert.rejects(map.count('posts/', { after }), /looks like a token/)
      }
      assert.equal(await map.count('posts/', { after: 'Anna' }), 0)
      const warnings: unknown[] = []
      replace(process, 'emitWarning', (message: unknown) => void warnings.push(message))
      await map.count('', { after: lost })
      assert.match(String(warnings), /looks like a token/)
    })

    it('an infinite bound is no bound', async () => {
      await map.rpush('all/list', 'a', 'b')
      await map.zadd('all/zset', { a: 1, b: 2 })
      const whole = { start: -Infinity, stop: Infinity, staleMs: Infinity }
      assert.deepEqual(await map.lrange('all/list', whole), ['a', 'b'])
      assert.equal((await map.zrange('all/zset', whole)).length, 2)
      assert.equal(await map.get('all/absent', { staleMs: Infinity }), undefined)
      assert.equal(await map.count('all/', { limit: Infinity }), 2)
      assert.equal((await collect(map.list('all/', { limit: Infinity }))).length, 2)
    })

    it('only a call that waits for other daemons refuses a timeout above a minute', async () => {
      const long = { timeoutMs: 120_000 }
      await map.hset('long/hash', { a: '1' }, long)
      for (const client of [map, map.session()])
        assert.deepEqual({ ...(await client.hgetall('long/hash', long)) }, { a: '1' })
      const refused = { code: 'BAD_REQUEST', message: /^timeoutMs must be/ }
      await assert.rejects(map.hgetall('long/hash', { ...long, staleMs: 5 }), refused)
      await assert.rejects(map.put('long/key', 'v', { ...long, wait: 1 }), refused)
    })

    it('a call refuses a guarantee that it cannot give, and writes nothing', async () => {
      const refused = { code: 'BAD_REQUEST', message: /does not take/ }
      await assert.rejects(collect(map.list('', { staleMs: 5 } as object)), refused)
      await assert.rejects(collect(map.watch('', { after: lost } as object)), refused)
      await assert.rejects(map.getMany(['k'], { after: lost } as object), refused)
      await assert.rejects(map.incr('no', 1, { ttlMs: 5 } as object), refused)
      await assert.rejects(map.hset('no', { a: '1' }, { token: lost } as object), refused)
      await assert.rejects(map.sadd('no', 'a', { ttlMs: 5 } as object), TypeError)
      assert.equal(world.map.get(utf8('no')), undefined)
    })
  },
  { hasPeer: true },
)
