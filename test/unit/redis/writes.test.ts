/** Writes that share a commit, need several commits, or are refused. */
import assert from 'node:assert/strict'
import { MUTATION_OVERHEAD_BYTES } from '../../../src/core/commits/work.ts'
import { dialogues } from '../../harness/redis-dialogues.ts'
import { liveBytes } from '../../harness/live-memory.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'
import type { MemoryClient } from '../../harness/redis-memory.ts'
import { HearsayError } from '../../../src/errors.ts'
import { STEP_MUTATIONS_MAX } from '../../../src/core/data-types/write/commit-work-limit.ts'

/** More than one commit changes. */
const COUNT = STEP_MUTATIONS_MAX + 2
const NAMES = Array.from({ length: COUNT }, (_, at) => `m${at}`)
const MEMBERS = NAMES.join(' ')
const LONG = 'k'.repeat(1025)
const TOO_LONG = '-ERR the key has 1025 bytes, at most 1024 are possible'

describe('writes of a Redis client', () => {
  const redis = MemoryRedis.forEachTest()
  dialogues(redis, {
    'are applied and notified exactly once, even if another write in the pipeline is rejected': `
      SADD s m; MSET a 1 ${LONG} 1; INCR a  :1; ${TOO_LONG}; :1  sadd s, incrby a
      SCARD s; GET a                        :1; "1"
      remote: DEL s a                       :2                   srem s, del s, del a`,
    'keep their order after a rejected one': `
      SET ${LONG} 1; SET n 5; MULTI; INCR n; EXEC  ${TOO_LONG}; +OK; +OK; +QUEUED; *[:6]`,
    'are all applied before a later DBSIZE': `
      ${'DEL a; '.repeat(128)}SET ${LONG} 1; SET a 1; DBSIZE  ${':0; '.repeat(128)}${TOO_LONG}; +OK; :1`,
    'wait for a preceding DEL of a large set to finish': `
      SADD s ${MEMBERS}              :${COUNT}
      DEL s; SADD s new; SMEMBERS s  :1; :1; *["new"]`,
    'are applied once and in order if their pipeline contains a large DEL': `
      SADD s ${MEMBERS}                                   :${COUNT}
      INCR n; DEL s; INCR n; MULTI; SCARD s; GET n; EXEC  :1; :1; :2; +OK; +QUEUED; +QUEUED; *[:0 "2"]`,
    'can delete a large set inside MULTI': `
      SADD s ${MEMBERS}           :${COUNT}
      MULTI; INCR n; DEL s; EXEC  +OK; +QUEUED; +QUEUED; *[:1 :1]`,
    'can set and clear the TTL of a large set with EXPIRE NX and PERSIST': `
      SADD s ${MEMBERS}       :${COUNT}
      EXPIRE s 100 NX; TTL s  :1; :100
      PERSIST s; TTL s        :1; :-1`,
    'can move a large set with RENAMENX': `
      SADD s ${MEMBERS}               :${COUNT}
      RENAMENX s t; SCARD s; SCARD t  :1; :0; :${COUNT}`,
    'can duplicate a large set with COPY': `
      SADD s ${MEMBERS}  :${COUNT}
      COPY s t; SCARD t  :1; :${COUNT}`,
    'can overwrite a large set with a subset of itself (SDIFFSTORE)': `
      SADD s ${MEMBERS}; SADD t m1  :${COUNT}; :1
      SDIFFSTORE s s t; SCARD s     :${COUNT - 1}; :${COUNT - 1}`,
  })

  it('are acknowledged and visible to other clients only once they are durable', async () => {
    const client = redis.client()
    redis.holdDisk()
    assert.equal(await client.say('SET a 1; GET a; PING; DBSIZE; DEL a'), '')
    assert.equal(await redis.client().say('GET a'), '$-1')
    redis.releaseDisk()
    assert.deepEqual(await client.received(), ['+OK', '"1"', '+PONG', ':1', ':1'])
  })

  it('share one commit when they arrive together', async () => {
    await redis.client().say('INCR n; SADD n m; INCR n; GET n')
    assert.equal(redis.commits, 1, 'commits')
  })

  it('share one commit although some of them are rolled back', async () => {
    const member = 'm'.repeat(1025)
    const replies = await redis
      .client()
      .say(
        `INCR n; ZADD z 1 a 2 b; SADD s a; MSET n 9 s 9 ${LONG} 1; ZADD z 3 a 0 c 1 ${member}; ` +
          `SADD t a ${member}; INCR n; ZRANGE z 0 -1; SCARD s; EXISTS t; DBSIZE`,
      )
    assert.match(replies, /^:1; :2; :1; (-ERR the key[^;]*; ){3}:2; \*\["a" "b"\]; :1; :0; :3$/)
    assert.equal(redis.commits, 1, 'commits')
    const stored = await redis.client().say('GET n; ZRANGE z 0 -1; SMEMBERS s; DBSIZE')
    assert.equal(stored, '"2"; *["a" "b"]; *["a"]; :3')
  })

  it('are submitted for commit in batches of 128, with their memory estimate', async () => {
    const { driver } = redis
    const command = driver.submitCommand.bind(driver)
    const sizes: unknown[] = []
    driver.submitCommand = (run, options) => {
      sizes.push(options?.bytes)
      return command(run, options)
    }
    await redis.client().say(Array(256).fill('DEL a').join('; '))
    // The core adds the overhead of one write by itself.
    const bytes = 128 * 'DELa'.length + 127 * MUTATION_OVERHEAD_BYTES
    assert.deepEqual(sizes, [bytes, bytes])
  })

  it('do not stay in memory after they were refused, although the client stays connected', async () => {
    redis.driver.submitCommand = () =>
      Promise.reject(new HearsayError('STORE_FAILED', 'the disk is full'))
    const client = redis.client()
    const [rounds, value] = [64, 'v'.repeat(512 * 1024)]
    const before = liveBytes()
    for (let round = 0; round < rounds; round++)
      assert.equal(await client.say(`SET a ${value}`), '-MISCONF the disk is full')
    const kept = liveBytes() - before
    assert.ok(kept < (rounds * value.length) / 4, `${kept} bytes are kept`)
    assert.equal(await client.say('PING'), '+PONG')
  })

  it('are rejected when memory is full, unless they free memory', async () => {
    const client = redis.client()
    await client.say('SET a 1')
    const { map } = redis.driver
    map.memory.set({ writes: map.bytes, peers: Infinity })
    assert.match(await client.say(`SET b ${LONG}; DEL a; DBSIZE`), /^-OOM .*; :1; :0$/)
  })

  for (const [line, refused] of [
    [`SET b ${LONG}`, 1],
    [`SET b ${LONG}; SET c ${LONG}`, 2],
    [`SET b ${LONG}; DEL a`, 1],
    ['COPY a b; COPY a c', 2],
    [`MULTI; SET b ${LONG}; SET c ${LONG}; EXEC`, 1],
    [`EVAL redis.call('set','b','${LONG}') 0`, 1],
  ] as const) {
    it(`add ${refused} to the OOM error count if "${line.replaceAll(LONG, 'v')}" is sent while memory is full`, async () => {
      const client = redis.client()
      await client.say('SET a 1')
      const { memory, bytes } = redis.driver.map
      memory.set({ writes: bytes, peers: Infinity })
      memory.set = () => undefined
      const replies = (await client.say(line)).match(/-OOM /g)?.length
      const { refusals, stats } = redis.serverState
      assert.deepEqual(
        [replies, memory.writesRefused, refusals.countsByCommand[0]?.count, stats.errorReplies],
        Array(4).fill(refused),
      )
    })
  }

  it('get an error with the actual length and the limit if the key is too long', async () => {
    const key = 'k'.repeat(1_020)
    for (const database of [0, 3]) {
      assert.equal(
        await redis.client().say(`SELECT ${database}; RPUSH ${key} x; ZADD ${key} 1 m`),
        '+OK; -ERR the key has 1020 bytes, at most 985 are possible for a list; ' +
          '-ERR the key and the field or member together have 1021 bytes, at most 1016 are possible',
      )
    }
  })

  it('are rejected if a ZADD score underflows a double, as in Redis', async () => {
    assert.equal(
      await redis.client().say('ZADD z 1e-400 a; ZADD z 0.0e-400 a 5e-324 b'),
      '-ERR value is not a valid float; :2',
    )
  })

  describe('that need several commits', () => {
    /** The monitor of the driver would put the real bounds back. */
    async function filled(room: number) {
      const client = redis.client()
      await client.say(`RPUSH feed ${Array(2_500).fill('x').join(' ')}; RPUSH copy old`)
      const { memory, bytes } = redis.driver.map
      memory.set({ writes: bytes * (1 + room), peers: Infinity })
      memory.set = () => undefined
      return client
    }

    it('change nothing if COPY or RENAME has too little memory to finish', async () => {
      const client = await filled(0.6)
      assert.match(await client.say('COPY feed copy REPLACE'), /^-OOM /)
      assert.equal(await client.say('LLEN copy'), ':1')
      const long = 'k'.repeat(400)
      assert.match(await client.say(`RENAME feed ${long}`), /^-OOM /)
      assert.equal(await client.say(`LLEN feed; LLEN ${long}`), ':2500; :0')
    })

    it('succeed if the result fits in memory once the old destination is freed', async () => {
      const client = await filled(1.2)
      assert.equal(await client.say('COPY feed copy REPLACE'), ':1')
      assert.equal(await client.say('COPY feed copy REPLACE; LLEN copy'), ':1; :2500')
    })

    it('finish even if other writes use up the memory meanwhile', async () => {
      const client = await filled(1.2)
      redis.holdDisk()
      await client.say('COPY feed copy REPLACE')
      await redis.client().say(`SET other ${'v'.repeat(redis.driver.map.bytes / 2)}`)
      redis.releaseDisk()
      assert.deepEqual(await client.received(), [':1'])
      assert.equal(await client.say('LLEN copy; EXISTS other'), ':2500; :1')
    })

    for (const [add, store, size] of [
      [`SADD s ${MEMBERS}`, 'SUNIONSTORE # s', 'SCARD'],
      [`ZADD s 1 ${NAMES.join(' 1 ')}`, 'ZUNIONSTORE # 1 s WEIGHTS 0.5', 'ZCARD'],
    ] as const) {
      it(`leave the destination unchanged if ${store.split(' ')[0]} runs out of memory`, async () => {
        const client = redis.client()
        await client.say(`${add}; SET t old`)
        const { memory, bytes } = redis.driver.map
        const set = memory.set.bind(memory)
        memory.set = () => undefined
        set({ writes: 1.6 * bytes, peers: Infinity })
        assert.match(await client.say(store.replace('#', 't')), /^-OOM /)
        assert.equal(await client.say('GET t'), '"old"')
        set({ writes: bytes / 2, peers: bytes / 2 })
        assert.match(await client.say(store.replace('#', 's')), /^-OOM /)
        assert.equal(await client.say(`${size} s`), `:${COUNT}`)
      })
    }

    it('can shrink a set with SINTERSTORE when memory is full', async () => {
      const client = redis.client()
      await client.say(`SADD s ${MEMBERS} ${NAMES.join('+ ')}; SADD t ${MEMBERS}`)
      const { memory } = redis.driver.map
      memory.set({ writes: 1, peers: 1 })
      memory.set = () => undefined
      assert.equal(await client.say('SINTERSTORE s s t; SCARD s'), `:${COUNT}; :${COUNT}`)
    })

    it('can RENAME a large list to a much longer name if the difference fits', async () => {
      const client = await filled(3)
      const long = 'k'.repeat(100)
      assert.equal(await client.say(`RENAME feed ${long}`), '+OK')
      assert.equal(await client.say(`LLEN feed; LLEN ${long}`), ':0; :2500')
    })

    it('can RENAME a large list even when memory is full', async () => {
      const client = await filled(-0.1)
      assert.equal(await client.say('RENAME feed past'), '+OK')
      assert.equal(await client.say('LLEN feed; LLEN past'), ':0; :2500')
      assert.match(await client.say('RPUSH past x'), /^-OOM /)
    })
  })

  it('all get an error, and cause no event, when the disk fails', async () => {
    const [client, listener] = [redis.client(), redis.client()]
    await listener.say('CONFIG SET notify-keyspace-events KA; PSUBSCRIBE *')
    redis.holdDisk()
    await client.say('SET a 1; INCR n')
    redis.releaseDisk(new Error('no space'))
    const failure =
      '-MISCONF the store failed (no space); whether this write is on disk is not known'
    assert.deepEqual(await client.received(), [failure, failure])
    assert.deepEqual(await listener.received(), [])
    assert.equal(
      await client.say('SET b 1'),
      '-MISCONF the store failed (no space); this write was not made',
    )
  })

  describe('when a commit fails:', () => {
    const received = async (client: MemoryClient): Promise<string> =>
      (await client.received()).map((one) => one.replace(/^-MISCONF .*/, '-MISCONF')).join('; ')

    it('a pipelined read returns the durable value, not the failed write', async () => {
      const client = redis.client()
      await client.say('SET a old')
      redis.holdDisk()
      await client.say('SET a new; GET a; SET b 1; EXISTS b; HGET a f')
      redis.releaseDisk(new Error('no space'))
      assert.match(await received(client), /^-MISCONF; "old"; -MISCONF; :0; -WRONGTYPE /)
      client.send('SET a new; GET a')
      assert.equal(await received(client), '-MISCONF; "old"')
      const { hits, misses } = redis.serverState.stats.lookups
      assert.deepEqual([hits, misses], [3, 1])
    })

    for (const [later, expected] of [
      ['', /^\+OK; -ERR full; "1"$/],
      ['SET a 3', /^\+OK; -ERR full; ("1"|-ERR full); \+OK$/],
    ] as const) {
      it(`a pipelined read ${later === '' ? 'still sees the last successful write' : 'never sees a later write'}`, async () => {
        const { driver } = redis
        const client = redis.client()
        redis.holdDisk()
        await redis.client().say('SET other 1')
        await client.say('SET a 1')
        const command = driver.submitCommand.bind(driver)
        driver.submitCommand = () => Promise.reject(new HearsayError('OVERLOADED', 'full'))
        await client.say('SET a 2; GET a')
        driver.submitCommand = command
        await client.say(later)
        redis.releaseDisk()
        assert.match(await received(client), expected)
      })
    }

    for (const [owner, other] of [
      ['the same client', ''],
      ['another client', `SET other ${'v'.repeat(5e6)}`],
    ] as const) {
      it(`an earlier durable write is still acknowledged if the failed commit belongs to ${owner}`, async () => {
        const client = redis.client()
        await client.say(`SADD s ${MEMBERS}`)
        redis.holdDisk()
        await client.say('INCR n; GET n; DEL s; INCR n; GET n')
        await redis.client().say(other)
        redis.releaseDisk()
        redis.holdDisk()
        await redis.settle()
        redis.releaseDisk(new Error('no space'))
        assert.equal(await received(client), ':1; "1"; -MISCONF; -MISCONF; "1"')
      })
    }

    it('the later writes of the same pipeline get the error too', async () => {
      const client = redis.client()
      await client.say(`SADD s ${MEMBERS}`)
      redis.holdDisk()
      await client.say('INCR n; GET n; DEL s')
      redis.releaseDisk(new Error('no space'))
      assert.equal(await received(client), '-MISCONF; $-1; -MISCONF')
    })
  })

  for (const [command, fill] of [
    ['FLUSHDB', `MSET ${NAMES.join(' 1 ')} 1`],
    ['COPY s t', `SADD s ${MEMBERS}`],
  ] as const) {
    it(`are split into several commits for a large ${command.split(' ')[0]}`, async () => {
      const client = redis.client()
      await client.say(fill)
      const before = redis.commits
      await client.say(command)
      const commits = redis.commits - before
      assert.ok(commits >= 2 && commits <= 5, `${commits} commits`)
    })
  }
})
