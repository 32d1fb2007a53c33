/** A commit is atomic, so a crash leaves the map as it was after one of them. These tests read it after each. */
import assert from 'node:assert/strict'
import { toBinaryString } from '../../../src/core/dots/bytes.ts'
import { COLLECTIONS, isCollection } from '../../../src/api/data-types.ts'
import {
  mergedValueBytes,
  visibleElements,
  visibleKeyType,
  readMergedValue,
  runStep,
  readVisibleValues,
  UNFINISHED,
  createCommittedView,
} from '../../../src/core/data-types/index.ts'
import { databasePrefix } from '../../../src/core/data-types/keys/databases.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'
import { Arguments } from '../../../src/redis/commands/arguments.ts'
import type { WriteCommand } from '../../../src/redis/commands/command.ts'
import { COMMANDS } from '../../../src/redis/commands/table.ts'

const words = (each: (at: number) => string, from = 0, to = 2_400): string =>
  Array.from({ length: to - from }, (_, at) => each(from + at)).join(' ')
const set = (key: string, ...range: number[]): string =>
  `SADD ${key} ${words((at) => `m${at}`, ...range)}`
const zset = (key: string, ...range: number[]): string =>
  `ZADD ${key} ${words((at) => `${at + 1} m${at}`, ...range)}`
const HASH = `HSET a ${words((at) => `m${at} ${at}`)}`
const LIST = `RPUSH a ${words((at) => `m${at % 2 === 0 ? at : ''}`)}`

/** What fills the keys `a` and `b`, and a command of several commits. */
type Case = [fill: string, command: string]

const CASES: Case[] = [
  [`${set('a')}; ${set('b', 2_000, 3_000)}`, 'SUNIONSTORE a a b'],
  [`${set('a')}; ${set('b', 2_000, 3_000)}; EXPIRE a 100`, 'SUNIONSTORE a b a'],
  [`${set('a')}; ${set('b', 2_300, 2_500)}`, 'SINTERSTORE a a b'],
  [`${set('a')}; ${set('b', 0, 1_200)}`, 'SDIFFSTORE a a b'],
  [`${set('a')}; ${set('b', 1_200, 3_600)}`, 'SUNIONSTORE a b'],
  [`${set('a')}; SET b text`, 'RENAME a b'],
  [`${HASH}; EXPIRE a 100; ${set('b', 3_000, 4_500)}`, 'RENAME a b'],
  [`SET a text; ${set('b')}`, 'RENAME a b'],
  [HASH, 'RENAMENX a b'],
  [`${HASH}; ${set('b', 3_000, 4_500)}`, 'COPY a b REPLACE'],
  [`${HASH}; SET b stays`, 'DEL a'],
  [`${HASH}; SET b stays`, 'SET a text'],
  [`${HASH}; SET b stays`, 'SET a text EX 100'],
  [`${HASH}; SET b old`, 'MSET a text b new'],
  [`${HASH}; SELECT 1; SET b stays; SELECT 0`, 'FLUSHDB'],
  [zset('a'), 'ZUNIONSTORE a 1 a WEIGHTS 0.5'],
  [`${zset('a')}; EXPIRE a 100; ZINCRBY a 5 m7`, 'ZUNIONSTORE a 1 a WEIGHTS 2'],
  [`${zset('a')}; ${zset('b', 1_200, 3_000)}`, 'ZINTERSTORE a 2 a b'],
  [`${zset('a')}; ${set('b', 0, 2_300)}`, 'ZDIFFSTORE a 2 a b'],
  [zset('a'), 'ZRANGESTORE a a -100 -1'],
  [`${set('a')}; ${zset('b', 2_000, 3_000)}`, 'ZUNIONSTORE a 2 a b'],
  [`${HASH}; ${zset('b', 3_000, 4_500)}`, 'ZRANGESTORE a b 0 -1'],
  [zset('a'), 'RENAME a b'],
  [LIST, 'RENAME a b'],
  [zset('a'), 'ZPOPMIN a 2000'],
  [zset('a'), 'ZMPOP 1 a MAX COUNT 2000'],
  [zset('a'), 'ZREMRANGEBYRANK a 0 1999'],
  [zset('a'), 'ZREMRANGEBYSCORE a 0 2000'],
  [LIST, 'LTRIM a 0 99'],
  [LIST, 'LREM a 0 m'],
  [LIST, 'RPOP a 2000'],
]

/** The values of each member, field, element and string of a key, of whatever type. */
type Parts = Map<string, string[]>

describe(`multi-commit Redis commands:`, () => {
  const redis = MemoryRedis.forEachTest()

  function partsOf(keys: readonly string[]): Parts {
    const view = createCommittedView(redis.driver.map)
    const parts: Parts = new Map()
    const add = (name: string, value: string): unknown =>
      parts.set(name, [...(parts.get(name) ?? []), value])
    for (const key of keys) {
      const string = readMergedValue(view, key, key, Date.now())
      if (string !== undefined) add('', toBinaryString(mergedValueBytes(string)))
      for (const { kind, tag } of Object.values(COLLECTIONS)) {
        for (const { field, value } of visibleElements(view, key, tag, Date.now())) {
          const text = toBinaryString(mergedValueBytes(value))
          add(kind === 'list' ? text : field, `${kind} ${text}`)
        }
      }
    }
    return parts
  }

  async function check(command: string): Promise<void> {
    const groups = command.startsWith('RENAME')
      ? [['a', 'b']]
      : [['a'], ['b'], [`${databasePrefix(1)}b`]]
    const client = redis.client()
    const states = [groups.map(partsOf)]
    redis.holdDisk()
    client.send(command)
    let replies: string[]
    while ((replies = await client.received()).length === 0) {
      states.push(groups.map(partsOf))
      redis.releaseDisk()
      redis.holdDisk()
    }
    redis.releaseDisk()
    assert.doesNotMatch(replies[0]!, /^-/)
    assert.ok(states.length > 2, 'the command took one commit')
    for (const [at, after] of groups.map(partsOf).entries()) {
      const before = states[0]![at]!
      const kept = [...before.keys()].filter((name) => after.has(name))
      for (const [commit, state] of states.entries()) {
        const isLost = (name: string): boolean =>
          ![...before.get(name)!, ...after.get(name)!].some(
            (value) => state[at]!.get(name)?.includes(value) === true,
          )
        assert.equal(kept.filter(isLost).length, 0, `parts lost after commit ${commit - 1}`)
      }
    }
  }

  /** The result is that of the same command on a key that is no input. */
  async function checkStore(command: string, makeTight: () => void): Promise<void> {
    const client = redis.client()
    const size = await client.say(command.replace(' a ', ' expected '))
    makeTight()
    await check(command)
    assert.deepEqual(partsOf(['a']), partsOf(['expected']))
    assert.ok(isCollection(visibleKeyType(createCommittedView(redis.driver.map), 'a', Date.now())))
    assert.equal(await client.say(`${command[0]}CARD a; TTL a`), `${size}; :-1`)
  }

  for (const [fill, command] of CASES) {
    const isRepeated = CASES.filter(([, other]) => other === command).length > 1
    const setup = fill.replaceAll(/( \d* ?m\d*( \d+(?= m|;|$))?)+/g, ' …')
    const suffix = isRepeated ? ` (setup: "${setup}")` : ''
    const title = `a crash during "${command}" loses no data that the command should keep${suffix}`
    if (!command.includes('STORE')) {
      it(title, async () => {
        await redis.client().say(fill)
        await check(command)
      })
      continue
    }
    it(title, async () => {
      await redis.client().say(fill)
      await checkStore(command, () => undefined)
    })
    it(`with little free memory, ${title}`, async () => {
      await redis.client().say(fill)
      const { map } = redis.driver
      await checkStore(command, () =>
        map.memory.set({ writes: 1.6 * map.bytes, peers: 1.7 * map.bytes }),
      )
    })
  }

  it('SUNIONSTORE clears the TTL of a key that is both source and destination', async () => {
    const client = redis.client()
    await client.say(`${set('a')}; EXPIRE a 100; SUNIONSTORE a a`)
    redis.clock.setSystemTime(Date.now() + 1_000_000)
    assert.equal(await client.say('SCARD a'), ':2400')
  })
})

describe('after a crash during a large Redis RENAME:', () => {
  const redis = MemoryRedis.forEachTest()
  const say = (line: string): Promise<string> => redis.client().say(line)

  /** Commits the steps of `RENAME a b` until `b` has some parts of `a`, and then forgets the command. */
  async function crashInRename(size: string): Promise<void> {
    const args = new Arguments(
      ['rename', 'a', 'b'].map((word) => Buffer.from(word)),
      0,
    )
    const rename = (COMMANDS['rename'] as WriteCommand).prepare(args, () => undefined)
    while ((await say(`${size} a`)) === ':2400') {
      await redis.driver.submitCommand((txn) => assert.equal(runStep(rename, txn), UNFINISHED))
    }
    assert.equal(await say('EXISTS a b; DBSIZE'), ':2; :2')
  }

  for (const [type, fill, size, read] of [
    ['set', set('a'), 'SCARD', 'SMEMBERS #'],
    ['hash', HASH, 'HLEN', 'HGETALL #'],
    ['sorted set', zset('a'), 'ZCARD', 'ZRANGE # 0 -1 WITHSCORES'],
    ['list', LIST, 'LLEN', 'LRANGE # 0 -1'],
  ] as const) {
    it(`a retry keeps the already moved elements of a ${type}`, async () => {
      await say(`${fill}; EXPIRE a 100; ${set('b', 3_000, 4_500)}`)
      const before = await say(read.replace('#', 'a'))
      await crashInRename(size)
      assert.equal(await say(`RENAME a b; ${size} b; TTL b; DBSIZE`), '+OK; :2400; :100; :1')
      assert.equal(await say(read.replace('#', 'b')), before)
      assert.deepEqual(redis.driver.map.siblings('a'), [])
    })
  }

  it('if the source key was recreated, a retry leaves only the new elements in the destination', async () => {
    await say(set('a'))
    await crashInRename('SCARD')
    assert.equal(await say('DEL a; SADD a x; RENAME a b; SMEMBERS b'), ':1; :1; +OK; *["x"]')
  })

  it('if the destination key was recreated, a retry overwrites it', async () => {
    await say(set('a'))
    await crashInRename('SCARD')
    assert.equal(await say('DEL b; SADD b x; RENAME a b; SISMEMBER b x'), ':1; :1; +OK; :0')
  })

  it('DEL removes the half-moved source key completely', async () => {
    await say(set('a'))
    await crashInRename('SCARD')
    assert.equal(await say('DEL a; KEYS *; DBSIZE'), ':1; *["b"]; :1')
    assert.deepEqual(readVisibleValues(redis.driver.map, 'a', Date.now()), [])
    assert.equal(await say('INCR a; INCR a; GET a'), ':1; :2; "2"')
  })
})
