/** Channels and patterns, as their subscribers see them. */
import assert from 'node:assert/strict'
import type { ServerState } from '../../../src/redis/server-state.ts'
import { dialogues } from '../../harness/redis-dialogues.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'

describe('Redis subscribers', () => {
  const redis = MemoryRedis.forEachTest()
  dialogues(redis, {
    'receive the messages of a channel until they unsubscribe': `
      ann: SUBSCRIBE a b                   *["subscribe" "a" :1]; *["subscribe" "b" :2]
      bob: SUBSCRIBE a                     *["subscribe" "a" :1]
      PUBLISH a hi; PUBLISH c hi           :2; :0
      PUBSUB NUMSUB a c                    *["a" :2 "c" :0]
      PUBSUB CHANNELS; PUBSUB CHANNELS b*  *["a" "b"]; *["b"]
      ann:                                 *["message" "a" "hi"]
      ann: UNSUBSCRIBE a c                 *["unsubscribe" "a" :1]; *["unsubscribe" "c" :1]
      PUBLISH a bye                        :1
      bob:                                 *["message" "a" "hi"]; *["message" "a" "bye"]
      ann: UNSUBSCRIBE                     *["unsubscribe" "b" :0]
      ann: UNSUBSCRIBE                     *["unsubscribe" $-1 :0]
      PUBSUB CHANNELS                      *["a"]`,
    'receive the messages of a pattern until they unsubscribe': `
      ann: PSUBSCRIBE a*                          *["psubscribe" "a*" :1]
      bob: PSUBSCRIBE a*                          *["psubscribe" "a*" :1]
      PUBLISH ab hi; PUBLISH b hi; PUBSUB NUMPAT  :2; :0; :1
      ann:                                        *["pmessage" "a*" "ab" "hi"]
      bob:                                        *["pmessage" "a*" "ab" "hi"]
      ann: PUNSUBSCRIBE                           *["punsubscribe" "a*" :0]
      PUBSUB NUMPAT                               :1
      bob: QUIT                                   +OK
      PUBSUB NUMPAT                               :0`,
    'are limited to subscription commands and PING in RESP2': `
      SUBSCRIBE a   *["subscribe" "a" :1]
      PING; PING x  *["pong" ""]; *["pong" "x"]
      GET a         -ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
  })

  it('receive messages of at most 1 MiB, with channel names of at most 60 KiB', async () => {
    const client = redis.client()
    const publish = (channel: number, message: number): Promise<string> =>
      client.say(`PUBLISH ${'c'.repeat(channel)} ${'x'.repeat(message)}`)
    assert.equal(await publish(61_440, 1_048_576), ':0')
    assert.match(await publish(61_441, 1), /^-ERR the channel has 61441 bytes, at most 61440 /)
    assert.match(
      await publish(1, 1_048_577),
      /^-ERR the message has 1048577 bytes, at most 1048576 /,
    )
  })

  it('can send any command in RESP3, and receive messages in order with the replies', async () => {
    const client = redis.client()
    await client.say('HELLO 3; SUBSCRIBE a')
    redis.holdDisk()
    assert.equal(await client.say('PING; INCR n'), '+PONG')
    await redis.client().say('PUBLISH a hi')
    redis.releaseDisk()
    assert.deepEqual(await client.received(), [':1', '>["message" "a" "hi"]'])
  })

  it('receive a message only after the preceding writes are durable', async () => {
    const listener = redis.client()
    await listener.say('SUBSCRIBE a')
    redis.holdDisk()
    await redis.client().say('SET k 1; PUBLISH a written')
    assert.deepEqual(await listener.received(), [])
    redis.releaseDisk()
    assert.deepEqual(await listener.received(), ['*["message" "a" "written"]'])
  })

  it('are counted on another daemon soon after each change, and receive its messages', async () => {
    const here: ServerState = redis.anotherServer({
      publishPubsub: (bytes) => there.messages.receive('here', bytes),
    })
    const there = redis.anotherServer({
      publishPubsub: (bytes) => here.messages.receive('there', bytes),
    })
    const [client, listener] = [redis.client(here), redis.client(there)]
    await redis.client(here).say('SUBSCRIBE a')
    for (const [change, counts, messages] of [
      ['SUBSCRIBE a', ':2; *["a" :2]; :0', 1],
      ['PSUBSCRIBE *', ':3; *["a" :2]; :1', 2],
      ['UNSUBSCRIBE', ':2; *["a" :1]; :1', 1],
      ['PUNSUBSCRIBE', ':1; *["a" :1]; :0', 0],
    ] as const) {
      await listener.say(change)
      redis.clock.tick(20)
      assert.equal(await client.say('PUBLISH a hi; PUBSUB NUMSUB a; PUBSUB NUMPAT'), counts)
      assert.equal((await listener.received()).length, messages, `messages after ${change}`)
    }
    assert.match(await listener.say('INFO stats'), /messages_received:4\r/)
  })
})
