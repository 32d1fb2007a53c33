/** How daemons exchange Pub/Sub messages and subscriber counts. */
import assert from 'node:assert/strict'
import type { Clock } from '@sinonjs/fake-timers'
import { Post } from '../../../src/core/wire/messages.ts'
import { PubsubGossip } from '../../../src/redis/pubsub/messages.ts'
import { GOSSIP_BYTES_MAX } from '../../../src/net/transport.ts'
import type { RedisServer } from '../../../src/redis/server.ts'
import { stoppedClock } from '../../harness/redis-memory.ts'
import { encodeCommand, RedisWorld, shown } from '../../harness/redis.ts'
import type { WireClient } from '../../harness/redis.ts'
import { until } from '../../harness/waits.ts'

const nobody = {
  order: { lastDot: () => undefined, isApplied: () => true, follow: () => Promise.resolve(true) },
  deliver: () => undefined,
}

function subscribe({ audience }: PubsubGossip, name: string, count = 1): void {
  audience.onChanged({ kind: 'channels', name, count })
}

describe('Pub/Sub messages between daemons', () => {
  const world = new RedisWorld()
  afterEach(() => world.end())

  /** Two servers. What one of them publishes reaches the other, and is noted. */
  async function pair() {
    const sizes: number[] = []
    const servers: Record<string, RedisServer> = {}
    const start = async (name: string, other: string): Promise<WireClient> => {
      const publishPubsub = (bytes: Uint8Array): void => {
        sizes.push(bytes.length)
        assert.equal(
          servers[other]?.pubsubOf('default')?.receive(name, bytes) ?? true,
          true,
          'the other server takes no post',
        )
      }
      const { server, socket } = await world.start({}, { publishPubsub })
      servers[name] = server
      return world.client(socket)
    }
    const [a, b] = [await start('a', 'b'), await start('b', 'a')]
    const listener = world.client(servers['b']!.socket!)
    return { a, b, listener, sizes, servers }
  }

  const saysSoon = async (client: WireClient, question: string, answer: string): Promise<void> => {
    while ((await client.say(question)) !== answer);
  }

  it('reach remote channel and pattern subscribers, and are counted in INFO stats', async () => {
    const { a, b, listener, servers } = await pair()
    await listener.say('SUBSCRIBE news')
    await listener.say('PSUBSCRIBE n?ws')
    await saysSoon(a, 'PUBSUB NUMSUB news other', '*["news" :1 "other" :0]')
    assert.equal(await a.say('PUBSUB CHANNELS'), '*["news"]')
    assert.equal(await a.say('PUBSUB CHANNELS x*'), '*[]')
    assert.equal(await a.say('PUBSUB NUMPAT'), ':1')
    assert.equal(await a.say('PUBLISH news hello'), ':2')
    assert.equal(await a.say('PUBLISH nows hello'), ':1')
    assert.deepEqual((await listener.next(3)).map(shown), [
      '*["message" "news" "hello"]',
      '*["pmessage" "n?ws" "news" "hello"]',
      '*["pmessage" "n?ws" "nows" "hello"]',
    ])
    assert.match(await a.say('INFO stats'), /messages_sent:2\r\n.*received:0\r\n.*dropped:0/s)
    assert.match(await b.say('INFO stats'), /messages_sent:0\r\n.*received:2\r\n/s)
    await servers['b']!.close()
    assert.equal(await a.say('PUBLISH news hello'), ':0', 'a server that has ended has listeners')
    assert.equal(servers['a']!.pubsubOf('default')?.receive('b', Uint8Array.of(255)), false)
  })

  it('are batched into payloads within the gossip size limit', async () => {
    const { a, listener, sizes } = await pair()
    const names = Array.from({ length: 100 }, (_, at) => `${at}`.padEnd(1000))
    await listener.say('SUBSCRIBE news')
    listener.socket.write(encodeCommand(['SUBSCRIBE', ...names]))
    await listener.next(names.length)
    await saysSoon(a, 'PUBSUB NUMSUB news', '*["news" :1]')
    const texts = Array.from({ length: 20 }, (_, at) => String.fromCharCode(65 + at).repeat(25_000))
    await a.all(texts.map((text) => ['PUBLISH', 'news', text]))
    const heard = (await listener.next(texts.length)).map(({ items }) => items![2]!.text)
    assert.deepEqual(heard, texts)
    assert.ok(Math.max(...sizes) <= GOSSIP_BYTES_MAX, `a post has ${Math.max(...sizes)} bytes`)
    const before = sizes.length
    await a.all(Array.from({ length: 100 }, () => ['PUBLISH', 'news', 'x']))
    assert.ok(sizes.length - before < 10, `${sizes.length - before} posts for 100 small messages`)
  })

  it('are rate-limited, to leave bandwidth for replication', () => {
    let bytes = 0
    const messages = new PubsubGossip({ ...nobody, send: (payload) => (bytes += payload.length) })
    // The limit is for each second, and another second may begin meanwhile.
    for (let count = 0; count < 500; count++) messages.publish('news', 'x'.repeat(60_000))
    messages.stop()
    const { sent, dropped } = messages.counters
    assert.equal(sent + dropped, 500)
    assert.ok(bytes < 20_000_000, `${bytes} bytes were sent at once`)
  })

  it('have no receivers on a peer that last announced its subscribers a minute ago', () => {
    const messages = new PubsubGossip({ ...nobody, send: () => undefined })
    const audience = {
      channels: [{ name: Buffer.from('news'), count: 2 }],
      patterns: [],
      shards: [],
    }
    messages.receive('a', Post.encode({ said: [], audience }))
    const now = performance.now.bind(performance)
    try {
      performance.now = () => now() + 60_000
      assert.equal(messages.audience.receiverCount('news'), 0)
    } finally {
      performance.now = now
    }
  })

  it('include an empty subscriber list at startup, which clears the counts that peers kept from before a crash', async () => {
    const sent: Uint8Array[] = []
    const messages = new PubsubGossip({ ...nobody, send: (bytes) => sent.push(bytes) })
    const other = new PubsubGossip({ ...nobody, send: () => undefined })
    const before = { channels: [{ name: Buffer.from('news'), count: 2 }], patterns: [], shards: [] }
    other.receive('a', Post.encode({ said: [], audience: before }))
    assert.equal(other.audience.receiverCount('news'), 2)
    subscribe(messages, 'a', 0)
    await until('it is told', () => sent.length === 1)
    other.receive('a', sent[0]!)
    assert.equal(other.audience.receiverCount('news'), 0)
    subscribe(messages, 'a', 0)
    await new Promise((resolve) => setTimeout(resolve, 40))
    assert.equal(sent.length, 1)
    messages.stop()
    other.stop()
  })
})

describe('the Pub/Sub relay of a daemon', () => {
  let clock: Clock
  beforeEach(() => {
    clock = stoppedClock()
  })
  afterEach(() => clock.uninstall())

  const turn = () => new Promise((resolve) => setImmediate(resolve))

  /** `sent` has a line for each payload: its time, and the channels of its messages or listeners. */
  function daemon() {
    const sent: string[] = []
    const send = (bytes: Uint8Array): void => {
      assert.ok(bytes.length <= GOSSIP_BYTES_MAX, `a post has ${bytes.length} bytes`)
      const { said, audience } = Post.decode(bytes)
      const names = audience?.channels.map(({ name }) => name) ?? said.map(({ channel }) => channel)
      const texts = names.map((name) => Buffer.from(name).toString())
      sent.push(
        `${performance.now()} ms: ${audience ? 'listeners' : 'messages'} [${texts.join(' ')}]`,
      )
    }
    return {
      messages: new PubsubGossip({
        ...nobody,
        send,
      }),
      sent,
    }
  }

  function listeners(
    channels: Record<string, number>,
    patterns: Record<string, number> = {},
  ): Uint8Array {
    const listed = (counts: Record<string, number>) =>
      Object.entries(counts).map(([name, count]) => ({ name: Buffer.from(name), count }))
    return Post.encode({
      said: [],
      audience: { channels: listed(channels), patterns: listed(patterns), shards: [] },
    })
  }

  it('batches the messages of one event loop turn, up to the payload size limit', async () => {
    const { messages, sent } = daemon()
    for (const channel of 'abcde') messages.publish(channel, 'x'.repeat(25_000))
    await turn()
    assert.deepEqual(sent, ['0 ms: messages [a b]', '0 ms: messages [c d]', '0 ms: messages [e]'])
  })

  it('stays within the gossip size limit with 8,000 short channel names', () => {
    const names = Array.from({ length: 8000 }, (_, at) => `channel${at}`)
    const { messages, sent } = daemon()
    for (const name of names) subscribe(messages, name)
    clock.tick(200)
    assert.ok(sent.splice(0).length > 1)
    for (const name of names) messages.publish(name, '')
    messages.stop()
    assert.deepEqual(sent.join().match(/channel\d+/g), names)
  })

  it('drops and counts messages above 8 MiB per second, and resumes in the next second', () => {
    const { messages } = daemon()
    const say = () => messages.publish('a', 'x'.repeat(32 * 1024))
    clock.tick(1000)
    for (let count = 0; count < 320; count++) say()
    const { sent, dropped } = messages.counters
    assert.deepEqual([Math.round(sent / 32), sent + dropped], [8, 320])
    clock.tick(1000)
    say()
    messages.stop()
    assert.deepEqual([messages.counters.sent, messages.counters.dropped], [sent + 1, dropped])
  })

  it('announces its subscribers soon after a change, and every 5 seconds while there are any', () => {
    const { messages, sent } = daemon()
    messages.reannounceSubscriptionsSoon()
    subscribe(messages, 'a')
    clock.tick(10)
    subscribe(messages, 'a', 2)
    clock.tick(5990)
    subscribe(messages, 'a', 0)
    clock.tick(20)
    assert.equal(clock.countTimers(), 0, 'timers without a listener')
    messages.stop()
    assert.deepEqual(sent, [
      '20 ms: listeners [a]',
      '5020 ms: listeners [a]',
      '6020 ms: listeners []',
    ])
  })

  it('resumes its periodic subscriber announcements when the first client subscribes', () => {
    const { messages, sent } = daemon()
    subscribe(messages, 'a', 0)
    clock.tick(100)
    subscribe(messages, 'a')
    clock.tick(5020)
    assert.deepEqual(sent, [
      '20 ms: listeners []',
      '120 ms: listeners [a]',
      '5120 ms: listeners [a]',
    ])
  })

  it('flushes pending messages on stop, and announces an empty subscriber list', () => {
    const { messages, sent } = daemon()
    subscribe(messages, 'a')
    messages.publish('b', 'bye')
    messages.stop()
    subscribe(messages, 'b')
    clock.tick(10_000)
    assert.deepEqual(sent, ['0 ms: messages [b]', '0 ms: listeners []'])
  })

  it('keeps the subscriber counts of a remote daemon for 17.5 seconds', () => {
    const { messages } = daemon()
    messages.receive('b', listeners({ news: 1 }, { 'n*': 2 }))
    clock.tick(17_500)
    messages.receive('c', listeners({ news: 4 }, { 'x*': 8 }))
    assert.deepEqual([...messages.audience.subscriberCounts('channels')], [['news', 5]])
    assert.deepEqual(Object.fromEntries(messages.audience.subscriberCounts('patterns')), {
      'n*': 2,
      'x*': 8,
    })
    assert.equal(messages.audience.receiverCount('news'), 7, 'listeners')
    clock.tick(1)
    assert.equal(messages.audience.receiverCount('news'), 4, 'listeners')
  })

  it('keeps the subscriber counts of at most 10,000 daemons, evicting the oldest', () => {
    const { messages } = daemon()
    const news = listeners({ news: 1 })
    messages.receive('oldest', listeners({ old: 1 }))
    for (let count = 0; count < 10_000; count++) messages.receive(`daemon ${count}`, news)
    messages.receive('without listeners', listeners({}))
    assert.deepEqual([...messages.audience.subscriberCounts('channels')], [['news', 10_000]])
  })
})
