/** During the initial sync, a conditional write may miss a key that the fleet already has. */
import assert from 'node:assert/strict'
import { COMMANDS } from '../../../src/redis/commands/table.ts'
import { RedisWorld } from '../../harness/redis.ts'

const CONDITIONAL = [
  'SET k v EX 9 nx',
  'SETNX k v',
  'MSETNX k v l w',
  'HSETNX k f v',
  'ZADD k CH NX 1 m',
  'RENAMENX old k',
  'COPY old k',
  'EXPIRE old 9 NX',
  'MULTI; SETNX k v; EXEC',
  "EVAL return(redis.call('setnx','k','v')) 0",
]

describe('conditional (NX) Redis writes:', () => {
  const world = new RedisWorld()
  afterEach(() => world.end())

  /** The last answer, and whether k exists then. */
  async function resultOf(lines: string, isSyncing = true): Promise<[string, string]> {
    const { socket } = await world.start(
      { loadingUntilReady: false },
      { isSyncing: () => isSyncing },
    )
    const client = world.client(socket)
    let answer = ''
    for (const line of `SET old v; ${lines}`.split('; ')) answer = await client.say(line)
    return [answer, await client.say('EXISTS k')]
  }

  for (const line of CONDITIONAL) {
    it(`during the first sync, "${line}" gets LOADING even if other commands do not`, async () => {
      const [answer, exists] = await resultOf(line)
      assert.match(answer, /LOADING/)
      assert.equal(exists, ':0')
    })
  }

  it('the test cases cover every command whose name ends in NX', () => {
    for (const name of Object.keys(COMMANDS).filter((one) => one.endsWith('nx')))
      assert.ok(
        CONDITIONAL.some((line) => line.startsWith(name.toUpperCase())),
        name,
      )
  })

  it('they are taken after the first sync, and other kinds of write during it', async () => {
    assert.deepEqual(await resultOf('SETNX k v', false), [':1', ':1'])
    for (const line of [
      'SET nx nx',
      'SET old w XX',
      'ZADD z 1 nx',
      'COPY old k REPLACE',
      'EXPIRE old 9',
    ])
      assert.doesNotMatch((await resultOf(line))[0], /^-/, line)
  })
})
