/** During the initial sync, a conditional write may miss a key that the fleet already has. */
import assert from 'node:assert/strict'
import { COMMANDS } from '../../../src/redis/commands/table.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { RedisWorld } from '../../harness/redis.ts'

const WARNING = /during the first sync.*redis\.loadingUntilReady/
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

  async function logOf(lines: string, isSyncing = true): Promise<CollectedLog> {
    const log = new CollectedLog()
    const { socket } = await world.start({}, { log: log.logger, isSyncing: () => isSyncing })
    const client = world.client(socket)
    for (const line of `SET old v; ${lines}`.split('; '))
      assert.doesNotMatch(await client.say(line), /^-/, line)
    return log
  }

  for (const line of CONDITIONAL) {
    it(`before the initial sync finishes, "${line}" logs a warning once`, async () => {
      const log = await logOf(`${line}; DEL k l; SET old v; ${line}`)
      log.take('warn', WARNING)
      assert.equal(log.has(WARNING), false)
    })
  }

  it('the test cases cover every command whose name ends in NX', () => {
    for (const name of Object.keys(COMMANDS).filter((one) => one.endsWith('nx')))
      assert.ok(
        CONDITIONAL.some((line) => line.startsWith(name.toUpperCase())),
        name,
      )
  })

  it('no warning is logged after the initial sync, or for other kinds of write', async () => {
    assert.equal((await logOf('SETNX k v', false)).has(WARNING), false)
    const others = 'SET nx nx; SET old w XX; ZADD z 1 nx; COPY old k REPLACE; EXPIRE k 9'
    assert.equal((await logOf(others)).has(WARNING), false)
  })
})
