/** Multi-commit commands with concurrent clients, expiry and store failures. */
import assert from 'node:assert/strict'
import { STEP_MUTATIONS_MAX } from '../../../src/core/data-types/write/commit-work-limit.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'
import type { MemoryClient } from '../../harness/redis-memory.ts'
import { writeTo } from '../../harness/writes.ts'

const COUNT = 2 * STEP_MUTATIONS_MAX + 100

function names(prefix: string, count = COUNT): string {
  return Array.from({ length: count }, (_, at) => `${prefix}${at}`).join(' ')
}

describe('a Redis command that writes thousands of elements', () => {
  const redis = MemoryRedis.forEachTest()

  /** Each is sent by a client of its own, while the first commit is still in progress. */
  async function begin(...lines: string[]): Promise<MemoryClient[]> {
    redis.holdDisk()
    const clients = lines.map(() => redis.client())
    for (const [at, client] of clients.entries()) {
      client.send(lines[at]!)
      await redis.settle()
    }
    return clients
  }

  async function nextCommit(): Promise<void> {
    redis.releaseDisk()
    redis.holdDisk()
    await redis.settle()
  }

  function end(clients: MemoryClient[], failure?: Error): Promise<string[]> {
    redis.releaseDisk(failure)
    return Promise.all(clients.map(async (client) => (await client.received()).join('; ')))
  }

  /** The replies are those of Redis if it gets the commands in this order. */
  const CASES: [lines: string[], replies: string[], check: string, state: string][] = [
    [['RENAME x y', 'RENAME x y'], ['+OK', '-ERR no such key'], 'SCARD y', `:${COUNT}`],
    [['RENAME x y', 'RENAME w y'], ['+OK', '+OK'], 'SCARD y; SISMEMBER y w0', `:${COUNT}; :1`],
    [['RENAME x y', 'RENAME y x'], ['+OK', '+OK'], 'SCARD x; SCARD y', `:${COUNT}; :0`],
    [['RENAME x y', 'SET y 1'], ['+OK', '+OK'], 'EXISTS x; GET y', ':0; "1"'],
    [['COPY x y', 'DEL x'], [':1', ':1'], 'SCARD y', `:${COUNT}`],
    [['DEL x', 'DEL x', 'SADD x a'], [':1', ':0', ':1'], 'SMEMBERS x', '*["a"]'],
    [['SUNIONSTORE y x', 'SUNIONSTORE y w'], [`:${COUNT}`, `:${COUNT}`], 'SCARD y', `:${COUNT}`],
    [
      ['COPY x x DB 1', 'MULTI; SELECT 1; SCARD x; EXEC'],
      [':1', `+OK; +QUEUED; +QUEUED; *[+OK :${COUNT}]`],
      'SCARD x',
      `:${COUNT}`,
    ],
    [
      ['RENAME x y', `EVAL return(redis.call('SCARD',KEYS[1])) 1 y`],
      ['+OK', `:${COUNT}`],
      'EXISTS x',
      ':0',
    ],
  ]
  for (const [lines, replies, check, state] of CASES) {
    it(`finishes before a conflicting command runs: "${lines.join('", then "')}"`, async () => {
      await redis.client().say(`SADD x ${names('x')}; SADD w ${names('w')}`)
      assert.deepEqual(await end(await begin(...lines)), replies)
      assert.equal(await redis.client().say(check), state)
    })
  }

  it('finishes before a concurrent non-Redis put to the same key can run', async () => {
    await redis.client().say(`SADD x ${names('x')}`)
    const renaming = await begin('RENAME x y')
    const put = writeTo(redis.driver, [{ op: 'put', key: 'y', value: Buffer.from('1') }])
    await redis.settle()
    assert.deepEqual(await end(renaming), ['+OK'])
    await put
    assert.equal(await redis.client().say('EXISTS x; GET y'), ':0; "1"')
  })

  it('delays only the clients that use its keys', async () => {
    await redis.client().say(`SADD x ${names('x')}`)
    const waiting = 'SADD y a; MULTI; INCR n; EXEC'
    const replies = await end(await begin('RENAME x y', waiting, 'INCR n'))
    assert.deepEqual(replies, ['+OK', ':1; +OK; +QUEUED; *[:2]', ':1'])
  })

  it('fails the commands queued behind it when the store fails', async () => {
    await redis.client().say(`SADD x ${names('x')}`)
    const clients = await begin('DEL x', 'SADD x a')
    await nextCommit()
    for (const reply of await end(clients, new Error('the disk is gone'))) {
      assert.match(reply, /^-.*the disk is gone/)
    }
  })

  it('(SET with a TTL over a large set) exposes the new string in its first commit', async () => {
    const reader = redis.client()
    await reader.say(`SADD x ${names('x')}`)
    const setting = await begin('SET x v PX 15000')
    await nextCommit()
    assert.ok(redis.driver.map.size > 1)
    assert.equal(await reader.say('GET x; PTTL x'), '"v"; :15000')
    assert.deepEqual(await end(setting), ['+OK'])
    assert.equal(redis.driver.map.size, 1)
  })

  for (const [add, large] of [
    ['RPUSH x old', `RPUSH x ${names('e')}`],
    ['ZADD x 0 old', `ZADD x ${names('1 m')}`],
  ] as const) {
    it(`does not recreate a key that expires while the command runs (${add.split(' ')[0]})`, async () => {
      const client = redis.client()
      await client.say(`${add}; PEXPIRE x 100`)
      redis.holdDisk()
      await client.say(large)
      redis.clock.tick(200)
      redis.releaseDisk()
      await client.received()
      assert.equal(await client.say('EXISTS x'), ':0')
    })
  }
})
