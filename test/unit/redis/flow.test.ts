/** Backpressure on a connection: what it buffers, when it stops reading, and how it closes. */
import assert from 'node:assert/strict'
import type { MapPort } from '../../../src/redis/db/port.ts'
import { ServedMaps } from '../../../src/redis/served-maps.ts'
import type { ServerState } from '../../../src/redis/server-state.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'
import type { MemoryClient } from '../../harness/redis-memory.ts'

const MIB = 1024 * 1024
const VALUE = 'x'.repeat(60_000)

const times = (count: number, command: string): string => Array(count).fill(command).join('; ')

describe('the Redis connection handler', () => {
  const redis = MemoryRedis.forEachTest()

  async function publish(bytes: number): Promise<void> {
    for (let sent = 0; sent < bytes; sent += VALUE.length)
      redis.serverState.subscriptions.deliver('a', VALUE)
    await redis.settle()
  }

  const stateOf = ({ socket }: MemoryClient): string => {
    if (socket.destroyed) return 'closed'
    return socket.isPaused() ? 'paused' : 'reading'
  }

  it('sends the replies to a pipeline in one socket write', async () => {
    const client = redis.client()
    for (const line of [`PING; ECHO ${VALUE}; PING`, 'INCR n; INCR n']) {
      client.send(line)
      await redis.settle()
      assert.equal(client.socket.writes.splice(0).length, 1, 'writes to the socket')
    }
  })

  describe('with a non-reading client', () => {
    /** 4 MiB of replies and 4 MiB of commands for all clients, and half of that for one. */
    const smallServer = (password?: string): ServerState =>
      redis.anotherServer({ memoryBytes: 64 * MIB, password })

    /** Sends numbered commands with large replies, as long as they are read. */
    async function flood(client: MemoryClient): Promise<string[]> {
      const expected: string[] = []
      while (stateOf(client) === 'reading') {
        const text = `${expected.length}${VALUE}`
        expected.push(`"${text}"`, `:${expected.length / 2 + 1}`)
        await client.say(`ECHO ${text}; INCR n`)
      }
      return expected
    }

    async function receive(client: MemoryClient, count: number): Promise<string[]> {
      while (client.socket.readableLength > 0 || stateOf(client) === 'paused') await redis.settle()
      const replies = await client.received()
      assert.equal(replies.length, count, 'replies')
      return replies
    }

    it('executes the whole pipeline, and sends the replies in order once the client reads', async () => {
      const client = redis.client()
      await client.say(`SET a ${VALUE}`)
      const read = client.socket.block()
      for (let round = 0; round < 30; round++) await client.say('GET a; INCR n')
      assert.equal(stateOf(client), 'reading')
      assert.equal(await redis.client().say('GET n'), '"30"')
      read()
      const expected = Array.from({ length: 30 }, (_, at) => [`"${VALUE}"`, `:${at + 1}`])
      assert.deepEqual(await client.received(), expected.flat())
      redis.clock.tick(60_000)
      assert.equal(stateOf(client), 'reading')
    })

    it('buffers commands when the reply buffer is full', async () => {
      const serverState = smallServer()
      const client = redis.client(serverState)
      await client.say(`SET a ${VALUE}`)
      const read = client.socket.block()
      for (let round = 0; round < 20; round++) await client.say(times(10, 'GET a'))
      assert.equal(stateOf(client), 'reading')
      assert.ok(serverState.backlogs.replies.taken < 3.1 * MIB, 'bytes of replies')
      read()
      await receive(client, 200)
    })

    it('stops reading when the reply and command buffers are full, and loses nothing if the client reads in time', async () => {
      const serverState = smallServer()
      const client = redis.client(serverState)
      const read = client.socket.block()
      const expected = await flood(client)
      assert.equal(Math.round(((expected.length / 2) * VALUE.length) / MIB), 4, 'MiB taken')
      redis.clock.tick(4_999)
      read()
      assert.deepEqual(await receive(client, expected.length), expected)
      assert.deepEqual(
        [serverState.backlogs.replies.taken, serverState.backlogs.commands.taken],
        [0, 0],
      )
    })

    it('disconnects the client 5 seconds after the reply and command buffers fill up, and logs why', async () => {
      const serverState = smallServer()
      const client = redis.client(serverState)
      await client.say('CLIENT SETNAME importer')
      client.socket.block()
      await flood(client)
      redis.clock.tick(5_000)
      await redis.settle()
      assert.equal(stateOf(client), 'closed')
      const line = redis.log.take('warn', /disconnected: its pipeline does not fit/)
      assert.deepEqual(line['client'], { id: 1, address: 'unix:0', name: 'importer' })
      assert.deepEqual(
        [serverState.backlogs.replies.taken, serverState.backlogs.commands.taken],
        [0, 0],
      )
    })

    it('bounds the buffers of all clients together, and resumes when other clients free space', async () => {
      const serverState = smallServer()
      const clients = [
        redis.client(serverState),
        redis.client(serverState),
        redis.client(serverState),
      ] as const
      for (const client of clients) {
        client.socket.block()
        await flood(client)
        redis.clock.tick(1)
      }
      const { replies, commands } = serverState.backlogs
      assert.ok(replies.taken + commands.taken < 8.3 * MIB, 'bytes in the buffers')
      assert.equal(await redis.client(serverState).say('PING'), '+PONG')
      await redis.clock.tickAsync(5_000)
      await redis.settle()
      assert.deepEqual(clients.map(stateOf), ['closed', 'closed', 'reading'])
    })

    it('bounds the buffers of the clients of all maps together', async () => {
      const { about, fleet, memoryBytes } = smallServer()
      const { driver, log } = redis
      // A new port is another map to `ServedMaps`.
      const newPort = (): MapPort => ({
        map: driver.map,
        replicaForClientRead: () => driver.replicaForClientRead(),
        submitQuery: (question) => driver.submitQuery(question),
        submitCommand: (run, options) => driver.submitCommand(run, options),
      })
      const maps = new ServedMaps(() => ({ driver: newPort(), fleet, onChange: () => () => {} }), {
        about,
        memoryBytes,
        password: undefined,
        allowFlush: false,
        loadsUntilReady: false,
        valueBytesMax: MIB,
        log: log.logger,
      })
      const clients = ['a', 'b', 'c'].map((name) => redis.client(maps.getOrCreateServerState(name)))
      for (const client of clients) {
        client.socket.block()
        await flood(client)
        redis.clock.tick(1)
      }
      await redis.clock.tickAsync(5_000)
      await redis.settle()
      assert.deepEqual(clients.map(stateOf), ['closed', 'closed', 'reading'])
      maps.stop()
    })

    it('stops reading commands at once if the client has not authenticated', async () => {
      const client = redis.client(smallServer('secret'))
      client.socket.block()
      await client.say(times(1000, 'PING'))
      assert.equal(stateOf(client), 'paused')
    })

    for (const [last, end] of Object.entries<(client: MemoryClient) => unknown>({
      'has half-closed': ({ socket }) => socket.push(null),
      'sends a malformed request': ({ socket }) => socket.push('*x\r\nPING\r\n'),
    })) {
      it(`sends all replies before closing, when the client ${last}`, async () => {
        const client = redis.client(smallServer())
        await client.say(`SET a ${VALUE}`)
        const read = client.socket.block()
        for (let round = 0; round < 10; round++) await client.say(times(10, 'GET a'))
        end(client)
        await redis.settle()
        read()
        while (stateOf(client) !== 'closed') await redis.settle()
        const values = (await client.received()).filter((reply) => reply === `"${VALUE}"`)
        assert.equal(values.length, 100)
      })
    }
  })

  it('disconnects a client that has not read for a minute, and logs why', async () => {
    const client = redis.client()
    client.socket.block()
    await client.say(`ECHO ${VALUE}`)
    redis.clock.tick(50_000)
    client.connection.end()
    assert.equal(stateOf(client), 'reading')
    redis.clock.tick(20_000)
    assert.equal(stateOf(client), 'closed')
    redis.log.take('warn', /disconnected: it does not read its replies$/)
  })

  it('applies backpressure while the disk stalls, and answers all commands afterwards', async () => {
    const client = redis.client()
    redis.holdDisk()
    await client.say('SET a 1')
    let pings = 0
    for (; stateOf(client) === 'reading'; pings += 500) {
      assert.ok(pings < 100_000, 'it buffers without limit')
      client.socket.push('PING\n'.repeat(500))
      await redis.settle()
    }
    assert.equal(stateOf(client), 'paused')
    redis.releaseDisk()
    assert.deepEqual(await client.received(), ['+OK', ...Array<string>(pings).fill('+PONG')])
    assert.equal(await client.say('GET a'), '"1"')
  })

  it('serves other clients during a long KEYS', async () => {
    const [client, other] = [redis.client(), redis.client()]
    const keys = Array.from({ length: 2001 }, (_, at) => `k${at}`)
    await client.say(`MSET ${keys.join(' 1 ')} 1`)
    client.send('KEYS *999')
    await new Promise((resolve) => setImmediate(resolve))
    other.send('KEYS a*')
    assert.deepEqual([client.socket.writes.join(''), other.socket.writes.join('')], ['', '*0\r\n'])
    assert.deepEqual(await client.received(), ['*["k1999" "k999"]'])
  })

  for (const why of ['does not read', 'is blocked in WAIT']) {
    it(`disconnects a subscriber that ${why}, above 32 MiB of queued messages`, async () => {
      const client = redis.client()
      await client.say('HELLO 3; SUBSCRIBE a')
      if (why === 'does not read') client.socket.block()
      else await client.say('SET k 1; WAIT 1 0')
      await publish(31.5 * MIB)
      assert.notEqual(stateOf(client), 'closed')
      await publish(MIB)
      assert.equal(stateOf(client), 'closed')
      redis.log.take('warn', /disconnected: more than 32 MiB of messages wait/)
    })
  }

  it('disconnects subscribers that do not read when their messages together outgrow the memory', async () => {
    const { requests } = redis.driver.map.memory
    requests.setFreeMemoryProbe(() => ({ heap: Infinity, all: 32 * MIB }))
    // The driver's monitor would put the real numbers back.
    requests.setFreeMemoryProbe = () => undefined
    const reader = redis.client()
    const stalled = Array.from({ length: 4 }, () => redis.client())
    for (const client of [reader, ...stalled]) await client.say('SUBSCRIBE a')
    for (const client of stalled) client.socket.block()
    for (let round = 0; round < 7; round++) await publish(MIB / 2)
    assert.equal(stateOf(reader), 'reading')
    assert.deepEqual(stalled.map(stateOf).sort(), ['closed', 'closed', 'reading', 'reading'])
    redis.log.take('warn', /disconnected: it does not keep up with its replies or messages/)
    for (const client of stalled) client.socket.destroy()
    await redis.settle()
    assert.equal(requests.freeHeap, 32 * MIB)
  })

  it('disconnects clients that have stopped reading when their large replies together outgrow the memory', async () => {
    const { requests } = redis.driver.map.memory
    await redis.client().say(`SET a ${VALUE}`)
    requests.setFreeMemoryProbe(() => ({ heap: Infinity, all: 32 * MIB }))
    requests.setFreeMemoryProbe = () => undefined
    const server = redis.anotherServer({ memoryBytes: 64 * MIB })
    const stalled = Array.from({ length: 4 }, () => redis.client(server))
    for (const client of stalled) {
      client.socket.block()
      await client.say(`MGET${' a'.repeat(60)}`)
    }
    assert.ok(!stalled.map(stateOf).includes('closed'))
    redis.clock.tick(2_000)
    assert.deepEqual(stalled.map(stateOf).sort(), ['closed', 'closed', 'reading', 'reading'])
    redis.log.take('warn', /disconnected: it does not keep up with its replies or messages/)
    for (const client of stalled) client.socket.destroy()
    await redis.settle()
    assert.equal(requests.freeHeap, 32 * MIB)
  })

  it('buffers a reply above 32 MiB for a client that is not a subscriber', async () => {
    const client = redis.client()
    await client.say(`SET a ${VALUE}`)
    client.socket.block()
    await client.say(`MGET${' a'.repeat(600)}`)
    assert.equal(stateOf(client), 'reading')
  })

  for (const [when, end] of Object.entries<(client: MemoryClient) => unknown>({
    'the client half-closes': ({ socket }) => socket.push(null),
    'the server closes': ({ connection }) => connection.end(),
  })) {
    it(`answers in-flight writes and closes when ${when}`, async () => {
      const clients = [redis.client(), redis.client()] as const
      redis.holdDisk()
      await clients[0].say('INCR n')
      for (const client of clients) end(client)
      await redis.settle()
      assert.deepEqual(clients.map(stateOf), ['reading', 'closed'])
      redis.releaseDisk()
      assert.deepEqual(await clients[0].received(), [':1'])
      assert.equal(stateOf(clients[0]), 'closed')
    })
  }

  it('replies with a protocol error and closes after a malformed request', async () => {
    const client = redis.client()
    client.socket.push('PING\r\n*x\r\nPING\r\n')
    assert.deepEqual(await client.received(), [
      '+PONG',
      '-ERR Protocol error: invalid multibulk length',
    ])
    assert.equal(stateOf(client), 'closed')
  })

  it('rejects a long argument before authentication', async () => {
    const client = redis.client(redis.anotherServer({ password: 'secret' }))
    assert.equal(
      await client.say(`AUTH ${VALUE}`),
      '-ERR Protocol error: unauthenticated bulk length',
    )
  })

  it('keeps the connection open after rejecting an oversized value', async () => {
    const client = redis.client(redis.anotherServer({ valueBytesMax: 4 }))
    assert.match(
      await client.say('SET a 12345; GET a'),
      /^-ERR an argument has 5 bytes, at most 4 are taken.*; \$-1$/,
    )
  })

  it('releases the buffers and subscriptions of a reset connection', async () => {
    const client = redis.client()
    client.socket.push('SUBSCRIBE a\r\n*2\r\n$4\r\nPING\r\n$100\r\nthe beginning')
    await redis.settle()
    client.socket.destroy(new Error('reset by the client'))
    await redis.settle()
    assert.equal(
      redis.serverState.memory.ledger.commandInput.taken,
      0,
      'bytes that are reserved for its command',
    )
    assert.equal(await redis.client().say('PUBSUB CHANNELS'), '*[]')
  })

  it('finishes the transaction of a disconnected client, and drops its other commands', async () => {
    const client = redis.client()
    redis.holdDisk()
    await client.say('HELLO 3; MULTI; INCR n; SUBSCRIBE a; EXEC; INCR n')
    client.socket.destroy()
    await redis.settle()
    redis.releaseDisk()
    await redis.settle()
    assert.equal(await redis.client().say('GET n; PUBSUB CHANNELS'), '"1"; *[]')
  })

  it('runs each command against the current data and clock, not those of an earlier command', async () => {
    const client = redis.client()
    assert.equal(await client.say('GET a'), '$-1')
    await redis.client().say('SET a 1 PX 100')
    assert.equal(await client.say('GET a'), '"1"')
    redis.clock.tick(100)
    assert.equal(await client.say('GET a'), '$-1')
  })
})
