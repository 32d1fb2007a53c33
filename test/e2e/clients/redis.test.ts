/** Redis clients of a fleet: writes on all machines are merged, and a published message reaches all machines. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import path from 'node:path'
import { promisify } from 'node:util'
import { PARTITION_SETTINGS } from '../../harness/partition-cases.ts'
import { synced, converged, PROJECT_ROOT, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { Relays } from '../../harness/network.ts'
import { shown, WireClient } from '../../harness/redis.ts'

const run = promisify(execFile)
const HEARSAY = path.join(PROJECT_ROOT, 'bin/hearsay')

describe('Redis clients of a fleet', () => {
  const fleet = useFleet()
  const socketOf = ({ dir }: TestDaemon): string => path.join(dir, 's-redis.sock')

  function clientOf(daemon: TestDaemon): WireClient {
    const client = new WireClient(socketOf(daemon))
    fleet().onClose(() => client.end())
    return client
  }

  it('lose no write across a partition and a kill', async () => {
    const network = await Relays.create(fleet())
    const daemons = await fleet().startMany(2, PARTITION_SETTINGS, (i) => network.options(i))
    const b = daemons[1]!
    const clients = daemons.map(clientOf)
    const [first] = clients as [WireClient]
    await first.all([
      ['INCRBY', 'n', 10],
      ['SADD', 's', 'all'],
      ['SELECT', 5],
      ['SET', 'k', 'five'],
      ['SELECT', 0],
    ])
    await converged(daemons)
    network.partition(0, 1)
    network.partition(1, 0)
    for (const [at, client] of clients.entries()) {
      const writes = Array.from({ length: 100 }, () => ['INCR', 'n'])
      await client.all([...writes, ['SADD', 's', `by ${at}`], ['HSET', 'h', `by ${at}`, at]])
    }
    assert.equal(await first.say('SREM s all'), ':1')
    await b.kill()
    network.heal()
    await b.start()
    daemons.push(await fleet().start({ settings: { bootstrap: [b.address] } }))
    await converged(daemons, { waitMs: 60_000 })
    await synced(daemons)
    for (const daemon of daemons) {
      const client = clientOf(daemon)
      assert.equal(await client.say('GET n'), '"210"')
      assert.equal(await client.say('SMEMBERS s'), '*["by 0" "by 1"]')
      assert.equal(await client.say('HGETALL h'), '*["by 0" "0" "by 1" "1"]')
      assert.equal(await client.say('KEYS *'), '*["h" "n" "s"]')
      await client.say('SELECT 5')
      assert.equal(await client.say('GET k'), '"five"')
    }
    const listed: string[] = []
    for await (const { key } of await daemons[0]!.client.list()) listed.push(String(key))
    assert.deepEqual(listed.sort(), ['h', 'n', 's'])
  })

  it('lose no Lua increment in a partition, and doctor reports their conflicting SET NX locks', async () => {
    const network = await Relays.create(fleet())
    const daemons = await fleet().startMany(2, PARTITION_SETTINGS, (i) => network.options(i))
    const clients = daemons.map(clientOf)
    await converged(daemons)
    network.partition(0, 1)
    network.partition(1, 0)
    const limiter =
      "if redis.call('incr', KEYS[1]) == 1 then redis.call('expire', KEYS[1], 600) end"
    for (const [at, client] of clients.entries()) {
      await client.all(Array.from({ length: 50 }, () => ['EVAL', limiter, 1, 'n']))
      assert.equal(await client.say(`SET lock ${at} NX EX 600`), '+OK')
      await client.all([
        ['SETNX', 'same', 'value'],
        ['SET', 'plain', at],
        ['SET', `own${at}`, at, 'NX'],
        ['BLPOP', 'jobs', 0],
      ])
    }
    network.heal()
    await converged(daemons, { waitMs: 60_000 })
    for (const [at, daemon] of daemons.entries()) {
      assert.equal(await clients[at]!.say('GET n'), '"100"')
      assert.match(await clients[at]!.say('TTL n'), /^:[56]\d\d$/)
      const hearsay = (command: string) =>
        run(process.execPath, [HEARSAY, '--socket', daemon.socket, command])
      // The data can be equal before a comparison has confirmed it, and `doctor` fails until then.
      const passed = await until('doctor to pass', () => hearsay('doctor').catch(() => undefined))
      const doctor = passed.stdout.replaceAll(/\s+/g, ' ')
      assert.match(doctor, /1 time since the start, SET NX .* to "lock"\. .*two holders/)
      assert.match(doctor, /BLPOP \(1 time\): .*Keep job queues on Redis/)
      const { stdout } = await hearsay('metrics')
      for (const line of [
        'clients 1',
        'nx_conflicts_total 1',
        'refused_total{command="BLPOP"} 1',
        'commands_total{command="INCR"} 50',
        'latency_seconds_bucket{kind="script",le="+Inf"} 50',
        'latency_seconds_count{kind="script"} 50',
      ]) {
        assert.ok(stdout.includes(`\nhearsay_redis_${line}\n`), line)
      }
    }
  })

  it('receive SPUBLISH messages from other machines through SSUBSCRIBE, but not through PSUBSCRIBE', async () => {
    const daemons = await fleet().embedMany(2)
    const [sender, listener] = daemons.map(clientOf) as [WireClient, WireClient]
    await listener.all([
      ['PSUBSCRIBE', '*'],
      ['SSUBSCRIBE', 'room'],
    ])
    const isKnown = async () => (await sender.say('PUBSUB SHARDNUMSUB room')) === '*["room" :1]'
    await until('the subscriber to be known', isKnown)
    assert.equal(await sender.say('SPUBLISH room hello'), ':1')
    assert.deepEqual((await listener.next()).map(shown), ['*["smessage" "room" "hello"]'])
    assert.equal(await listener.say('PING'), '*["pong" ""]')
  })

  it('block in WAIT until other machines have their writes', async () => {
    const daemons = await fleet().embedMany(3)
    const client = clientOf(daemons[0]!)
    await client.all([
      ['SET', 'a', 1],
      ['SADD', 's', 'm'],
      ['DEL', 'a'],
    ])
    assert.equal(await client.say('WAIT 2 30000'), ':2')
    await client.all(Array.from({ length: 1500 }, (_, at) => ['SET', at, at]))
    assert.equal(await client.say('WAIT 2 30000'), ':2')
    for (const other of daemons.slice(1)) {
      assert.equal(await clientOf(other).say('DBSIZE'), ':1501')
    }
    assert.equal(await client.say('WAIT 3 100'), ':2')
    assert.equal(await client.say('WAIT 0 0'), ':2')
  })

  it('receive Pub/Sub messages and keyspace notifications on every machine', async () => {
    const daemons = await fleet().embedMany(3)
    const clients = daemons.map(clientOf)
    const listeners = daemons.map(clientOf)
    for (const listener of listeners) {
      await listener.say('CONFIG SET notify-keyspace-events KA')
      await listener.say('SUBSCRIBE news')
      await listener.say('PSUBSCRIBE __key*')
    }
    for (const client of clients) {
      await until('it knows all who listen', async () => {
        return (await client.say('PUBSUB NUMSUB news')) === '*["news" :3]'
      })
    }
    assert.equal(await clients[1]!.say('PUBLISH news hello'), ':3')
    for (const listener of listeners) {
      assert.equal(shown((await listener.next())[0]!), '*["message" "news" "hello"]')
    }
    for (const [command, events] of [
      ['SET a 1', ['a" "set']],
      ['INCR n', ['n" "incrby']],
      ['HSET h f 1', ['h" "hset']],
      ['SADD s m', ['s" "sadd']],
      ['EXPIRE s 100', ['s" "expire']],
      ['DEL a', ['a" "del']],
      ['SREM s m', ['s" "srem', 's" "del']],
    ] as const) {
      await clients[0]!.say(command)
      for (const [at, listener] of listeners.entries()) {
        const found = (await listener.next(events.length)).map(shown)
        const expected = events.map((event) => `*["pmessage" "__key*" "__keyspace@0__:${event}"]`)
        assert.deepEqual(found, expected, `${command}, at ${daemons[at]!.name}`)
      }
    }
    listeners[2]!.end()
    await until('its absence is known', async () => {
      return (await clients[0]!.say('PUBSUB NUMSUB news')) === '*["news" :2]'
    })
  })
})
