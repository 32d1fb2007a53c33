/** Client libraries swallow errors, so the daemon logs the commands that it rejects. */
import assert from 'node:assert/strict'
import { MemoryRedis } from '../../harness/redis-memory.ts'

const LONG_KEY = 'k'.repeat(2000)

describe('a rejected Redis command', () => {
  const redis = MemoryRedis.forEachTest()
  const lines = (): number => redis.log.text().split('\n').length - 1

  for (const [what, line, message] of [
    ['an unknown command', 'geoadd private 1 1 x', /command GEOADD: hearsay does not have it/],
    ['an unknown subcommand', 'CLIENT tracking private', /command CLIENT TRACKING: hearsay does/],
    ['an unknown command in a transaction', 'MULTI; PFADD private 1; EXEC', /command PFADD: /],
    ['a command name with control characters', 'private\u001b[2J', /command \(unreadable\): /],
    ['FLUSHDB without redis.allowFlush', 'FLUSHDB', /command FLUSHDB: .*redis\.allowFlush$/],
    ['an overlong key', `SET ${LONG_KEY} private; GET a`, /command SET: .* has 2000 bytes/],
    [
      'an overlong key in a transaction',
      `MULTI; SET ${LONG_KEY} 1; EXEC`,
      /command EXEC: .* 2000 b/,
    ],
    ['an empty key', 'SET "" private', /command SET: the key is empty/],
    ['an empty key in a transaction', 'MULTI; INCR ""; EXEC', /command INCR: the key is empty/],
    [
      'an oversized value',
      `SET private ${'x'.repeat(70_000)}`,
      /command SET: an argument has 70000/,
    ],
    [
      'an overlong channel name',
      `PUBLISH ${'x'.repeat(62_000)} private`,
      /command PUBLISH: the channel/,
    ],
    [
      'an unsupported CONFIG SET',
      'CONFIG SET requirepass private',
      /command CONFIG SET: only notify-keyspace/,
    ],
    ['FLUSHALL without redis.allowFlush', 'FLUSHALL', /command FLUSHALL: .*redis\.allowFlush$/],
    [
      'an unsupported blocking pop',
      'BLPOP private 0',
      /command BLPOP: .*two machines could take the same job/,
    ],
    [
      'an unsupported list edit (LSET)',
      'LSET private 0 a',
      /command LSET: .*only by pushes and removals, bec/,
    ],
    [
      'an unsupported stream command',
      'XADD private * a 1',
      /command XADD: hearsay has no streams, because/,
    ],
    [
      'an unsupported CLUSTER command',
      'CLUSTER SLOTS',
      /command CLUSTER: .*cluster support disabled/,
    ],
    ['a wrong password', 'AUTH somebody private', /command AUTH: WRONGPASS/],
  ] as const) {
    it(`is logged without its arguments when the cause is ${what}`, async () => {
      await redis
        .client(redis.anotherServer({ allowFlush: false, valueBytesMax: 65_000 }))
        .say(line)
      assert.doesNotMatch(redis.log.text(), /private/i)
      redis.log.take('warn', message)
      assert.equal(redis.log.text(), '')
    })
  }

  it('is logged without its name if it is unknown and precedes AUTH, since the name may be a password', async () => {
    await redis.client(redis.anotherServer({ password: 'private' })).say('private; GET a')
    assert.doesNotMatch(redis.log.text(), /private/i)
    redis.log.take('warn', /command GET: NOAUTH/)
  })

  it('is not logged if real Redis rejects it too, or if client libraries use it for feature detection', async () => {
    const line = 'SET a x; INCR a; HGET a b; GET; SET a b c; CLIENT MAINT_NOTIFICATIONS ON'
    await redis.client().say(line)
    assert.equal(redis.log.text(), '')
  })

  it('is logged once a minute, with its client and the number of suppressed lines', async () => {
    const client = redis.client()
    await client.say('CLIENT SETNAME shop; FCALL a 0; fcall b 0; FCALL c 0')
    const first = redis.log.take('warn', /FCALL/)
    assert.deepEqual(
      [first['command'], first['client']],
      ['FCALL', { id: 1, address: 'unix:0', name: 'shop' }],
    )
    redis.clock.tick(59_999)
    await redis.client().say('FCALL a 0')
    assert.equal(lines(), 0)
    redis.clock.tick(1)
    await client.say('FCALL a 0')
    const second = redis.log.take('warn', /FCALL/)
    assert.deepEqual([second['suppressed'], second['client']], [3, first['client']])
  })

  it('is not logged beyond the limit of 20 distinct commands per minute', async () => {
    await redis.client().say(Array.from({ length: 100 }, (_, at) => `X${at}`).join('; '))
    assert.equal(lines(), 20)
  })
})
