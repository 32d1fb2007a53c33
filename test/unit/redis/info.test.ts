/** The numbers of INFO. Where a redis-server is installed, it gives the expected ones. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { Change } from '../../../src/core/map/change.ts'
import { commandsOf, MemoryRedis } from '../../harness/redis-memory.ts'
import type { MemoryClient } from '../../harness/redis-memory.ts'
import { RedisWorld } from '../../harness/redis.ts'

function fieldsOf(text: string): Record<string, string> {
  return Object.fromEntries(Array.from(text.matchAll(/^(\w+):(.*)$/gm), ([, a, b]) => [a!, b!]))
}

describe('the INFO command', () => {
  const world = new RedisWorld()
  after(() => world.end())

  const SCRIPT = [
    'GET a; SET a 1; GET a; SET e "" EX 100; GET e; MGET a b e; EXISTS a a b; TTL a; TYPE b',
    'HSET h f 1; HGET h f; HGET h g; HGETALL none; SADD s m; SISMEMBER s x; SUNION s none',
    'GETRANGE none 0 1; STRLEN a; GET h; INCR h; NONE; GET; INCR n; DEL none',
    'MULTI; GET a; GET b; INCR h; PING; EXEC; MULTI; GET a; DISCARD',
    'SELECT 3; SET a 1; SADD s m; EXPIRE s 100; SET gone 1; DEL gone; DBSIZE',
  ]
  const SAME = `connected_clients blocked_clients maxclients maxmemory_policy tcp_port evicted_keys
    total_connections_received rejected_connections total_commands_processed total_error_replies
    total_net_input_bytes total_net_output_bytes keyspace_hits keyspace_misses pubsub_channels
    pubsub_patterns db0 db1 db3`.split(/\s+/)

  it('reports the same counters as redis-server', async function () {
    const redis = await world.redisServer()
    if (redis === undefined) this.skip()
    const after = async (socket: string): Promise<object> => {
      const client = world.client(socket)
      for (const line of SCRIPT) await client.all(commandsOf(line))
      await world.client(socket).all(commandsOf('SUBSCRIBE a; PSUBSCRIBE b*'))
      const fields = fieldsOf((await client.ask('INFO')).text!)
      // Redis estimates the average from samples.
      return Object.fromEntries(SAME.map((name) => [name, fields[name]?.replace(/,avg_ttl.*/, '')]))
    }
    assert.deepEqual(await after((await world.start()).socket), await after(redis))
  })
})

describe('INFO', () => {
  const redis = MemoryRedis.forEachTest()
  const info = async (client: MemoryClient, line = 'INFO') => fieldsOf(await client.say(line))

  it('inside MULTI reports the value of hearsay_order at EXEC, not the value after the disk write', async () => {
    const client = redis.client()
    const { watermarks } = redis.driver.map
    await client.say('SET a 0')
    redis.holdDisk()
    await client.say('MULTI; SET a 1; INFO replication; EXEC')
    mock.getter(watermarks, 'verdict', () => 'catching-up')
    redis.releaseDisk()
    assert.equal((await info(client, ''))['hearsay_order'], 'kept')
    assert.equal((await info(client))['hearsay_order'], 'catching-up')
  })

  it('reflects uncommitted writes in its write-ordering status (hearsay_order)', () => {
    const change = new Change(redis.driver.map)
    const actor = 'a'.repeat(16)
    change.markSeen(actor, 2)
    assert.equal(change.watermarks.orderGuarantee, 'catching-up')
    change.markSeen(actor, 1)
    change.watermarks.markAppliedUpTo(actor, 2)
    assert.equal(change.watermarks.orderGuarantee, 'kept')
  })

  it('reports the same maxmemory as CONFIG GET', async () => {
    const client = redis.client(redis.anotherServer({ memoryBytes: 256 * 2 ** 20 }))
    const fields = await info(client, `SET a ${'x'.repeat(10_000)}; INFO`)
    assert.deepEqual([fields['maxmemory'], fields['maxmemory_human']], ['268435456', '256.00M'])
    assert.equal(Math.floor(Number(fields['used_memory_dataset']) / 10_000), 1)
    assert.equal(await client.say('CONFIG GET maxmemory'), '*["maxmemory" "268435456"]')
  })

  it('counts the keys that have not expired, also in a transaction', async () => {
    const client = redis.client()
    const line = 'SET a 1; SET b 1 PX 1000; HSET h f 1 g 2; PEXPIRE h 3000; INFO'
    assert.equal((await info(client, line))['db0'], 'keys=3,expires=2,avg_ttl=2000')
    redis.clock.tick(1000)
    const later = await info(client, 'MULTI; INFO; EXEC')
    assert.equal(later['db0'], 'keys=2,expires=1,avg_ttl=2000')
  })

  it('estimates the average TTL of many keys within a hundredth', async () => {
    const sets = Array.from({ length: 999 }, (_, at) => `SET k${at} 1 EX ${at + 1}; `)
    const { db0 = '' } = await info(redis.client(), `${sets.join('')}INFO`)
    assert.ok(Math.abs(Number(db0.split('avg_ttl=')[1]) - 500_000) < 5_000, db0)
  })

  it('counts a client in WAIT as blocked', async () => {
    const [waiting, client] = [redis.client(), redis.client()]
    await waiting.say('SET a 1; WAIT 1 100')
    assert.equal((await info(client))['blocked_clients'], '1')
    await redis.clock.tickAsync(100)
    await redis.settle()
    assert.equal((await info(client))['blocked_clients'], '0')
  })
})
