/** The commands that ask about other daemons: HEARSAY.* and WAIT. */
import assert from 'node:assert/strict'
import type { CoreRequest } from '../../../src/core/contract/core-requests.ts'
import { encodeSubkey } from '../../../src/core/data-types/keys/subkeys.ts'
import type { Fleet } from '../../../src/redis/commands/command.ts'
import { dialogues, WRONG_TYPE } from '../../harness/redis-dialogues.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'
import type { MemoryClient } from '../../harness/redis-memory.ts'
import { peer, status } from '../../harness/status-fixture.ts'

describe('Redis commands about the fleet:', () => {
  const redis = MemoryRedis.forEachTest()

  function clientOfFleet(
    isConverged: (timeoutMs: number) => boolean | Promise<boolean>,
  ): MemoryClient {
    const peers = [3, 5].map((dotsBehind) => ({ ...peer, dotsBehind }))
    const fleet = {
      status: async () => ({ ...status, peers, members: { known: 4, missing: 1, named: [] } }),
      waits: {
        converged: async ({ timeoutMs = 0 }) => ({ converged: await isConverged(timeoutMs) }),
      },
    }
    return redis.client(redis.anotherServer({ fleet: fleet as unknown as Fleet }))
  }

  dialogues(redis, {
    'HEARSAY.SIBLINGS reads a string, or a field of a hash': `
      SET a 1; HSET h f 2                       +OK; :1
      HEARSAY.SIBLINGS a; HEARSAY.SIBLINGS h f  *["1"]; *["2"]
      HEARSAY.SIBLINGS x; HEARSAY.SIBLINGS h x  *[]; *[]
      HEARSAY.SIBLINGS h                        ${WRONG_TYPE}
      HEARSAY.SIBLINGS a f                      ${WRONG_TYPE}`,
    'HEARSAY.SIBLINGS omits expired values, also after the key is recreated': `
      HSET h f old; PEXPIRE h 100         :1; :1
      INCRBY n 5; PEXPIRE n 100           :5; :1
      100 ms later                        (nothing)
      HEARSAY.SIBLINGS h f                *[]
      HSET h g new; HEARSAY.SIBLINGS h f  :1; *[]
      INCR n; HEARSAY.SIBLINGS n          :1; *["1"]`,
    'if too few replicas acknowledge, WAIT blocks the connection until the timeout': `
      SET a 1; WAIT 1 700; SET a 2  +OK
      699 ms later                  (nothing)
      other: GET a                  "1"
      1 ms later                    :0; +OK`,
  })

  it('HEARSAY.SIBLINGS lists concurrent values, the winner first', async () => {
    const client = redis.client()
    await client.say('HSET h f early')
    redis.clock.tick(1)
    const value = Buffer.from('late')
    await redis.driver.submitCommand((txn) =>
      txn.replaceItems(encodeSubkey('h', 'f', 'f'), [], { value }),
    )
    assert.equal(await client.say('HGET h f; HEARSAY.SIBLINGS h f'), '"late"; *["late" "early"]')
  })

  it('HEARSAY.STATUS reports how far this daemon lags behind its peers', async () => {
    assert.match(
      await clientOfFleet(() => true).say('HEARSAY.STATUS'),
      / "peers" :2 "missing" :1 "behind" :5\]$/,
    )
  })

  it('HEARSAY.CONVERGED checks only once by default, and polls until convergence if it is given a timeout', async () => {
    const client = clientOfFleet(() => performance.now() >= 1000)
    assert.equal(await client.say('HEARSAY.CONVERGED; HEARSAY.CONVERGED 0'), ':0; :0')
    assert.equal(await client.say('HEARSAY.CONVERGED -1'), '-ERR timeout is negative')
    assert.equal(await client.say('HEARSAY.CONVERGED 5000'), '')
    await redis.clock.tickAsync(1000)
    assert.deepEqual(await client.received(), [':1'])
  })

  for (const [command, ms] of [
    ['HEARSAY.CONVERGED', 5000],
    ['HEARSAY.CONVERGED 100', 100],
    ['HEARSAY.CONVERGED 6000', 6000],
  ] as const) {
    it(`"${command}" waits ${ms} ms for an unresponsive peer`, async () => {
      const client = clientOfFleet(
        (timeoutMs) => new Promise((resolve) => setTimeout(resolve, timeoutMs, false)),
      )
      redis.clock.tick(1000)
      await client.say(command)
      await redis.clock.tickAsync(ms - 1)
      assert.deepEqual(await client.received(), [])
      await redis.clock.tickAsync(1)
      assert.deepEqual(await client.received(), [':0'])
    })
  }

  for (const how of ['half-closes', 'is gone']) {
    it(`HEARSAY.CONVERGED stops polling when its client ${how}`, async () => {
      const askedAt: number[] = []
      const client = clientOfFleet(() => {
        askedAt.push(performance.now())
        return false
      })
      await client.say('HEARSAY.CONVERGED 60000')
      if (how === 'is gone') client.socket.destroy()
      else client.socket.push(null)
      client.socket.read(0)
      await redis.settle()
      await redis.clock.tickAsync(2000)
      assert.deepEqual(askedAt, [0, 500])
    })
  }

  it('WAIT waits only for the writes of its own connection', async () => {
    const asked: unknown[] = []
    const submitQuery = async ({ target }: CoreRequest<'confirm'>) => {
      asked.push(...target.dots)
      return { peers: ['b', 'c'] }
    }
    Object.assign(redis.driver, { submitQuery })
    await redis.client().say('SET other 1')
    assert.equal(await redis.client().say('SET own 1; WAIT 1 0'), '+OK; :2')
    assert.deepEqual(
      asked,
      redis.driver.map.siblings('own').map(({ actor, counter }) => ({ actor, counter })),
    )
  })

  it('if too few replicas acknowledge, WAIT with timeout 0 blocks until the daemon stops', async () => {
    const client = redis.client()
    await client.say('SET a 1; WAIT 1 0')
    await redis.clock.tickAsync(2000)
    await redis.driver.stop()
    assert.deepEqual(await client.received(), ['-ERR the daemon is stopping'])
  })
})
