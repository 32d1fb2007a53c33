/**
 * The fast path of GET behaves like the general path. A mixed-case spelling forces the general
 * path.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { Execution } from '../../../src/redis/connection/execution.ts'
import { encodeCommand } from '../../harness/redis.ts'
import { commandsOf, MemoryRedis } from '../../harness/redis-memory.ts'

const KEYS = ['a', 'n', 's', 'empty', 'big', 'none', '""', '\0\xffa', '\xe4\r\n', 'k'.repeat(60)]
const OTHERS = (
  'GET; GET a a; SET a 2; DEL a; MULTI; EXEC; SELECT 1; HELLO 3; RESET; ' +
  'SUBSCRIBE c; CLIENT REPLY SKIP; CLIENT REPLY OFF; AUTH secret; CLIENT INFO'
).split('; ')
const FILL = `FLUSHALL; MSET a 1 empty "" big ${'v'.repeat(5_000)} \xe4\r\n 3; INCR n; SADD s m`
const SETTINGS = 'CONFIG SET slowlog-log-slower-than 0 notify-keyspace-events Em; PSUBSCRIBE *'

const sessions = fc.record({
  lines: fc.array(
    fc.oneof(fc.constantFrom(...KEYS.map((key) => `GET ${key}`)), fc.constantFrom(...OTHERS)),
    { maxLength: 12, size: 'max' },
  ),
  cut: fc.nat(200),
  password: fc.oneof(
    { weight: 5, arbitrary: fc.constant(undefined) },
    { weight: 1, arbitrary: fc.constant('secret') },
  ),
  isLoading: fc.nat(7).map((one) => one === 3),
  name: fc.constantFrom('GET', 'get'),
})
type Session = typeof sessions extends fc.Arbitrary<infer T> ? T : never

describe('the fast path of GET', () => {
  const redis = MemoryRedis.forEachTest()

  async function outcomeOf({ lines, cut, password, isLoading, name }: Session): Promise<unknown> {
    await redis.client().say(FILL)
    const server = redis.anotherServer({ password, isLoading: () => isLoading, valueBytesMax: 50 })
    const [listener, client] = [redis.client(server), redis.client(server)]
    await listener.say(`AUTH secret; ${SETTINGS}`)
    const commands = commandsOf(lines.map((line) => line.replace('GET', name)).join('; '))
    const bytes = Buffer.concat(commands.map(encodeCommand))
    for (const piece of [bytes.subarray(0, cut), bytes.subarray(cut)]) {
      client.socket.push(piece)
      await redis.settle()
    }
    const replies = Buffer.concat(client.socket.writes)
      .toString('latin1')
      .replaceAll(/get/gi, 'get')
    const { lookups, byCommand, ...counts } = server.stats
    const slow = JSON.stringify(byCommand.slowLog).replaceAll(/gEt/g, name)
    const events = await listener.received()
    return [replies, events, counts, lookups.hits, lookups.misses, byCommand.all, slow]
  }

  it('gives the same replies, events and statistics as the general path', async () => {
    const { runGetFastPath: getAll } = Object.getOwnPropertyDescriptors(Execution.prototype)
    let taken = 0
    Execution.prototype.runGetFastPath = function (next) {
      const hasAnswered = getAll.value!.call(this, next)
      if (hasAnswered) taken++
      return hasAnswered
    }
    const isSame = async (session: Session): Promise<void> => {
      const fast = await outcomeOf(session)
      const lines = session.lines.map((line) => line.replace('GET', 'gEt'))
      assert.deepEqual(fast, await outcomeOf({ ...session, lines }))
    }
    try {
      await fc.assert(fc.property(sessions, isSame), { seed: 1, numRuns: 150 })
    } finally {
      Execution.prototype.runGetFastPath = getAll.value!
    }
    assert.ok(taken > 100, `the fast path was taken ${taken} times`)
  })
})
