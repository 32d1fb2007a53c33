/** Connections that carry tens of megabytes. */
import assert from 'node:assert/strict'
import { encodeCommand, RedisWorld, shown } from '../../harness/redis.ts'

describe('a Redis connection', () => {
  const world = new RedisWorld()
  after(() => world.end())

  it('cancels the stall timeout once a slow client has caught up', async () => {
    const { socket } = await world.start({}, { stallMs: 300 })
    const [slow, silent] = [world.client(socket), world.client(socket)]
    await slow.ask('SET', 'a', 'x'.repeat(1_000_000))
    // More than the buffers of the sockets take.
    const reads = Buffer.concat(Array.from({ length: 20 }, () => encodeCommand(['GET', 'a'])))
    slow.socket.write(reads)
    await slow.next(20)
    // The timeout of this one begins later. So when it is over, that with the other would be, too.
    await silent.say('CLIENT SETNAME silent')
    silent.socket.pause().write(reads)
    const other = world.client(socket)
    while ((await other.ask('CLIENT', 'LIST')).text!.includes('name=silent'));
    assert.equal(await slow.say('PING'), '+PONG')
  })

  it('limits the size of a transaction', async () => {
    const { socket } = await world.start()
    const client = world.client(socket)
    const value = Buffer.alloc(16 * 1024 * 1024)
    await client.say('MULTI')
    const queued: string[] = []
    while (queued.length < 10 && !queued.at(-1)?.startsWith('-')) {
      queued.push(shown(await client.ask('SET', 'a', value)))
    }
    assert.deepEqual(queued.splice(-1), ['-ERR a transaction has at most 67108864 bytes'])
    assert.deepEqual(new Set(queued), new Set(['+QUEUED']))
    assert.match(await client.say('EXEC'), /^-EXECABORT/)
    assert.equal(await client.say('EXISTS a'), ':0')
  })

  it('frees the resources of clients that disconnect mid-command', async () => {
    const { socket } = await world.start()
    const value = 16 * 1024 * 1024
    const transaction = (...words: string[]) => ['MULTI', 'INCR n', ...words, 'EXEC']
    const lines = [
      ...transaction('SUBSCRIBE inside'),
      ...Array.from({ length: 10 }, () => transaction()).flat(),
      'SUBSCRIBE behind',
      `*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${value}`,
      'the beginning',
    ]
    const client = world.client(socket)
    // So many values are all that clients together may have begun to send.
    for (let count = 0; count < 16; count++) {
      const gone = world.client(socket)
      await gone.say('PING')
      gone.socket.write(lines.join('\r\n'))
      gone.end()
    }
    while ((await client.ask('CLIENT', 'LIST')).text!.split('\n').length > 2);
    for (let count = 0; count < 50; count++) await client.say('INCR n')
    assert.equal(await client.say('PUBSUB NUMSUB inside behind'), '*["inside" :0 "behind" :0]')
    assert.equal((await client.ask('ECHO', Buffer.alloc(value))).text!.length, value)
  })
})
