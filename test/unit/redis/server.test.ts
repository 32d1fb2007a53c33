/** Replies and effects of commands, in cases that cannot be compared with redis-server. */
import assert from 'node:assert/strict'
import { HearsayError } from '../../../src/errors.ts'
import type { Fleet } from '../../../src/redis/commands/command.ts'
import { RedisWorld, shown } from '../../harness/redis.ts'

describe('the Redis server', () => {
  const world = new RedisWorld()
  after(() => world.end())

  it('replies in order, and reads see earlier writes', async () => {
    const { socket } = await world.start()
    const client = world.client(socket)
    const numbers = Array.from({ length: 500 }, (_, at) => at)
    const commands = numbers.flatMap((at) => [
      ['INCR', 'n'],
      ['GET', 'n'],
      ['PING', at],
    ])
    const replies = await client.all([...commands, ['DBSIZE'], ['INCR', 'n']])
    const expected = numbers.flatMap((at) => [`:${at + 1}`, `"${at + 1}"`, `"${at}"`])
    assert.deepEqual(replies.map(shown), [...expected, ':1', ':501'])
  })

  it('runs a transaction that is pipelined after a rejected write', async () => {
    const { socket } = await world.start()
    const tooLong = 'k'.repeat(2_000)
    const commands = [['SET', tooLong, 'x'], ['MULTI'], ['INCR', 'n'], ['EXEC']]
    const replies = await world.client(socket).all(commands)
    assert.deepEqual(replies.slice(1).map(shown), ['+OK', '+QUEUED', '*[:1]'])
  })

  it('rejects only the invalid writes of a pipeline', async () => {
    const { socket } = await world.start()
    const client = world.client(socket)
    const many = Array.from({ length: 2500 }, (_, at) => [at, at]).flat()
    const long = 'x'.repeat(1025)
    const replies = await client.all([
      ['SET', 'a', 1],
      ['HSET', 'h', 'f', 1, long, 1],
      ['SADD', 'a', 1],
      ['INCR', 'a'],
      ['HSET', 'big', ...many, long, 1],
      ['SET', long, 1],
      ['INCR', 'a'],
      ['EXISTS', 'h'],
      ['SET', 'b', 1, 'NX', 'GET'],
      ['SET', 'b', 2, 'NX', 'GET'],
    ])
    const tooLong = /^-ERR the key .* at most 102[04] are possible$/
    const said = replies.map(shown).map((one) => (tooLong.test(one) ? 'too long' : one))
    const wrongType = '-WRONGTYPE Operation against a key holding the wrong kind of value'
    const expected = [
      '+OK',
      'too long',
      wrongType,
      ':2',
      'too long',
      'too long',
      ':3',
      ':0',
      '$-1',
      '"1"',
    ]
    assert.deepEqual(said, expected)
    assert.equal(await client.say('GET b'), '"1"')
  })

  it('accepts a delete when memory is full, also in a pipeline with rejected writes', async () => {
    const { socket, driver } = await world.start()
    const client = world.client(socket)
    await client.all([
      ['SET', 'a', 'x'.repeat(1000)],
      ['SET', 'b', 1],
    ])
    const replica = driver.map
    replica.memory.set({ writes: replica.bytes, peers: Infinity })
    const replies = await client.all([
      ['SET', 'c', 'x'.repeat(10_000)],
      ['INCR', 'n'],
      ['DEL', 'a'],
      ['SET', 'd', 1],
      ['DBSIZE'],
    ])
    const said = replies.map((reply) => shown(reply).split(' ')[0])
    assert.deepEqual(said, ['-OOM', '-OOM', ':1', '+OK', ':2'])
  })

  it('emits one keyspace event per successful write when another write of the pipeline is rejected', async () => {
    const { socket } = await world.start()
    const [client, listener] = [world.client(socket), world.client(socket)]
    await listener.say('CONFIG SET notify-keyspace-events KA')
    await listener.say('PSUBSCRIBE *')
    await client.all([
      ['SET', 'a', 1],
      ['SADD', 's', 'm', 'x'.repeat(1025)],
      ['INCR', 'a'],
    ])
    await client.say('SET last 1')
    const events = (await listener.next(3)).map((event) => shown(event).replace(/.*@0__:/, ''))
    assert.deepEqual(events, ['a" "set"]', 'a" "incrby"]', 'last" "set"]'])
  })

  it('emits each keyspace event once for a remote change, inferring the event from the changed data', async () => {
    const { driver, socket } = await world.start()
    const [here, listener] = [world.client(socket), world.client(socket)]
    await listener.say('CONFIG SET notify-keyspace-events KA')
    await listener.say('PSUBSCRIBE *')
    // Several of its own at once, one of them refused. After that, others' changes of the same key are told again.
    await here.all([
      ['INCR', 'a'],
      ['SADD', 's', 'm', 'x'.repeat(1025)],
      ['INCR', 'a'],
      ['DEL', 'a'],
    ])
    await listener.next(3)
    // Another server of the same map: what its clients write is not told by this one as their command.
    const elsewhere = world.client((await world.start({}, { driver })).socket)
    for (const [command, ...events] of [
      ['SET a 1', 'a set'],
      ['INCRBY n 5', 'n incrby'],
      ['HSET h f 1 g 1', 'h hset'],
      ['HDEL h f', 'h hdel'],
      ['HDEL h g', 'h hdel', 'h del'],
      ['SADD s x y', 's sadd'],
      ['EXPIRE s 1000', 's expire'],
      ['PERSIST s', 's persist'],
      ['SREM s x', 's srem'],
      ['DEL s', 's srem', 's del'],
      ['DEL a none', 'a del'],
      ['SET late 1 PXAT 1'],
      ['SET lease 1 EX 1000', 'lease set'],
    ] as const) {
      await elsewhere.say(command)
      await here.say('SET last 1')
      const told: string[] = []
      while (told.at(-1) !== 'last set') {
        const [event] = await listener.next()
        const [, , channel, name] = event!.items!.map(({ text }) => text)
        told.push(`${channel!.replace('__keyspace@0__:', '')} ${name}`)
      }
      assert.deepEqual(told.slice(0, -1), events, `after ${command}`)
    }
    // A TTL may be over before its write is on the disk. Then there is no `set`.
    await elsewhere.say('SET short 1 PX 1')
    await elsewhere.say('SET longer 1 PX 300')
    const expired: string[] = []
    while (expired.at(-1) !== '__keyspace@0__:longer') {
      const [, , channel, name] = (await listener.next())[0]!.items!.map(({ text }) => text)
      if (name === 'expired') expired.push(channel!)
    }
    assert.deepEqual(expired, ['__keyspace@0__:short', '__keyspace@0__:longer'])
  })

  it('aborts a transaction if a watched key has expired', async () => {
    const { socket } = await world.start()
    const client = world.client(socket)
    // On a busy machine a short TTL is over before the WATCH.
    let ttl = 25
    do {
      await client.all([['UNWATCH'], ['SET', 'k', 'v', 'PX', (ttl *= 2)], ['WATCH', 'k']])
    } while ((await client.say('EXISTS k')) === ':0')
    while ((await client.say('EXISTS k')) === ':1');
    await client.say('MULTI')
    await client.say('SET done 1')
    assert.equal(await client.say('EXEC'), '*-1')
    assert.equal(await client.say('EXISTS done'), ':0')
  })

  it('continues a transaction after a command fails, and aborts a transaction whose watched key changed', async () => {
    const { socket } = await world.start()
    const [one, two] = [world.client(socket), world.client(socket)]
    assert.deepEqual(
      (
        await one.all([
          ['SET', 's', 'x'],
          ['MULTI'],
          ['INCR', 'n'],
          ['INCR', 's'],
          ['HSET', 'n', 'a', 1],
          ['GET', 'n'],
          ['SELECT', 1],
          ['DBSIZE'],
          ['EXEC'],
          ['SELECT', 0],
        ])
      )
        .map(shown)
        .at(-2),
      '*[:1 -ERR value is not an integer or out of range -WRONGTYPE Operation against a key holding the wrong kind of value "1" +OK :0]',
    )
    for (const [write, expected] of [
      ['SET other 1', '*[+OK]'],
      ['INCR n', '*-1'],
      ['DEL n', '*-1'],
      ['HSET h f 1', '*-1'],
      ['HDEL h f', '*-1'],
      ['SADD z m', '*[+OK]'],
    ] as const) {
      await one.say('WATCH n h')
      await two.say(write)
      await one.say('MULTI')
      await one.say('SET done 1')
      assert.equal(await one.say('EXEC'), expected, write)
    }
  })

  it('does not treat a JavaScript method name as a command', async () => {
    const { socket } = await world.start()
    const client = world.client(socket)
    assert.equal(
      await client.say('COMMAND INFO constructor get'),
      '*[*-1 *["get" :2 *[+readonly] :1 :1 :1 *[] *[] *[] *[]]]',
    )
    assert.match(await client.say('constructor a b'), /^-ERR unknown command 'constructor'/)
  })

  it('counts exactly under concurrent INCR from many clients', async () => {
    const { socket } = await world.start()
    const clients = Array.from({ length: 20 }, () => world.client(socket))
    await Promise.all(
      clients.map(async (client) => {
        for (let round = 0; round < 5; round++) {
          await client.all(Array.from({ length: 20 }, () => ['INCR', 'n']))
        }
      }),
    )
    assert.equal(await clients[0]!.say('GET n'), '"2000"')
  })

  it('returns every key from SCAN while scanned keys are deleted', async () => {
    const { socket } = await world.start()
    const client = world.client(socket)
    const names = Array.from({ length: 300 }, (_, at) => `k${at}`)
    await client.all(names.map((name, at) => (at % 3 === 0 ? ['SADD', name, 1] : ['SET', name, 1])))
    const found: string[] = []
    let cursor = '0'
    do {
      const { items = [] } = await client.ask('SCAN', cursor, 'COUNT', 7, 'MATCH', 'k*')
      const page = items[1]!.items!.map(({ text }) => text!)
      found.push(...page)
      if (page.length > 0) await client.ask('DEL', ...page)
      cursor = items[0]!.text!
    } while (cursor !== '0')
    assert.deepEqual(found.sort(), names.sort())
    assert.equal(await client.say('SCAN 123'), '-ERR invalid cursor')
  })

  it('isolates databases from each other', async () => {
    const { socket } = await world.start()
    const client = world.client(socket)
    const commands = [
      'SET a 0',
      'SELECT 1',
      'GET a',
      'HSET a f 1',
      'SADD b m',
      'SELECT 15',
      'DBSIZE',
    ]
    const back = ['SELECT 1', 'DBSIZE', 'KEYS *', 'TYPE a', 'SELECT 0', 'KEYS *', 'DBSIZE', 'GET a']
    const said: string[] = []
    for (const line of [...commands, ...back]) said.push(await client.say(line))
    const expected = ['+OK', '+OK', '$-1', ':1', ':1', '+OK', ':0', '+OK', ':2', '*["a" "b"]']
    assert.deepEqual(said, [...expected, '+hash', '+OK', '*["a"]', ':1', '"0"'])
  })

  it('starts with the keyspace events of its settings, and refuses a wrong letter', async () => {
    const client = world.client((await world.start({ notifyKeyspaceEvents: 'KEA' })).socket)
    assert.equal(await client.say('CONFIG GET notify-*'), '*["notify-keyspace-events" "AKE"]')
    await assert.rejects(world.start({ notifyKeyspaceEvents: 'Q' }), { code: 'BAD_CONFIG' })
  })

  it('allows FLUSHDB only with redis.allowFlush', async () => {
    const names = Array.from({ length: 2500 }, (_, at) => ['SET', `k${at}`, at])
    for (const allowFlush of [false, true]) {
      const { socket } = await world.start({ allowFlush })
      const client = world.client(socket)
      await client.all([...names, ['HSET', 'h', 'f', 1], ['SADD', 's', 'm'], ['EXPIRE', 's', 100]])
      await client.all([
        ['SELECT', 1],
        ['SET', 'other', 1],
        ['SELECT', 0],
      ])
      const answer = await client.say('FLUSHDB')
      assert.match(answer, allowFlush ? /^\+OK$/ : /^-ERR .*redis\.allowFlush/)
      assert.equal(await client.say('DBSIZE'), allowFlush ? ':0' : ':2502')
      assert.equal(await client.say('SADD s n'), ':1')
      assert.equal(await client.say('SMEMBERS s'), allowFlush ? '*["n"]' : '*["m" "n"]')
      await client.say('SELECT 1')
      assert.equal(await client.say('KEYS *'), '*["other"]')
    }
  })

  it('does not keep the TTL of an expired key when the key is written again', async () => {
    const { socket } = await world.start()
    const client = world.client(socket)
    for (const [begin, write, answer] of [
      ['INCR k', 'SET k v KEEPTTL', '+OK'],
      ['INCR k', 'APPEND k v', ':1'],
      ['HSET k f 1', 'SET k v KEEPTTL', '+OK'],
      ['SADD k m', 'APPEND k v', ':1'],
    ] as const) {
      assert.equal(await client.say(begin), ':1')
      assert.equal(await client.say('PEXPIRE k 20'), ':1')
      while ((await client.say('EXISTS k')) !== ':0');
      assert.equal(await client.say(write), answer)
      assert.equal(await client.say('GET k'), '"v"', `${begin}, ${write}`)
      assert.equal(await client.say('TTL k'), ':-1')
      await client.say('DEL k')
    }
  })

  it('replies with the cause when the fleet status is unavailable', async () => {
    const failed = () => Promise.reject(new HearsayError('STORE_FAILED', 'the disk failed'))
    const waits = { converged: failed } as unknown as Fleet['waits']
    const { socket } = await world.start({}, { fleet: { status: failed, waits } })
    const client = world.client(socket)
    assert.equal(await client.say('HEARSAY.STATUS'), '-MISCONF the disk failed')
    assert.equal(await client.say('HEARSAY.CONVERGED'), '-MISCONF the disk failed')
  })
})
