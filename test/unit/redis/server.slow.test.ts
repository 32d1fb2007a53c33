/** Replies and effects of commands, in cases that need thousands of fields or cursors. */
import assert from 'node:assert/strict'
import { RedisWorld, shown } from '../../harness/redis.ts'
import type { WireReply } from '../../harness/redis.ts'

describe('the Redis server', () => {
  const world = new RedisWorld()
  after(() => world.end())

  it('keeps the order of writes when one needs several commits', async () => {
    const { socket } = await world.start()
    const client = world.client(socket)
    const fields = Array.from({ length: 5000 }, (_, at) => [at, at]).flat()
    await client.ask('HSET', 'h', ...fields)
    const replies = await client.all([
      ['DEL', 'h'],
      ['HSET', 'h', 1, 1],
      ['HLEN', 'h'],
      ['DEL', 'h'],
      ['SET', 'h', 'x'],
      ['GET', 'h'],
    ])
    assert.deepEqual(replies.map(shown), [':1', ':1', ':1', ':1', '+OK', '"x"'])
  })

  it('keeps a bounded number of abandoned SCAN cursors', async () => {
    const { socket } = await world.start()
    const client = world.client(socket)
    await client.say('MSET a 1 b 1')
    await client.say('HSET h f 1')
    const begin = ['SCAN', 0, 'COUNT', 1]
    const cursorOf = ({ items }: WireReply): string => items![0]!.text!
    const first = cursorOf(await client.ask(...begin))
    const cursors = (await client.all(Array.from({ length: 10_000 }, () => begin))).map(cursorOf)
    assert.equal(await client.say(`SCAN ${first}`), '-ERR invalid cursor')
    assert.equal(await client.say(`SCAN ${cursors[0]}`), '*["0" *["b" "h"]]')
    assert.equal(await client.say(`HSCAN h ${cursors[0]}`), '-ERR invalid cursor')
  })

  it('gives each client its own replies, even if writes of other clients are rejected', async () => {
    const { socket } = await world.start()
    const fields = Array.from({ length: 1200 }, (_, at) => [at, at]).flat()
    const long = 'x'.repeat(1025)
    const clients = Array.from({ length: 12 }, () => world.client(socket))
    const answers = await Promise.all(
      clients.map(async (client, at) => {
        const replies: WireReply[] = []
        for (let round = 0; round < 3; round++) {
          const own = [
            ['INCR', `n${at}`],
            ['HSET', `h${at}`, ...fields],
            ['INCR', 'n'],
            ['SET', long, 1],
            ['DEL', `h${at}`],
            ['APPEND', `a${at}`, round],
          ]
          // Most clients write one thing at a time, so that many of them share a commit.
          const few = at < 3 ? own : [own[0]!, own[2]!, own[5]!]
          if (at === 0) replies.push(...(await client.all(few)))
          else for (const command of few) replies.push(await client.ask(...command))
        }
        return replies.map(shown).map((one) => one.replace(/^-ERR the key .*/, 'too long'))
      }),
    )
    for (const [at, said] of answers.entries()) {
      const rounds = Array.from({ length: 3 }, (_, round) => round + 1)
      const few = rounds.flatMap((count) => [`:${count}`, `:${count}`])
      const all = rounds.flatMap((count) => [`:${count}`, ':1200', 'too long', ':1', `:${count}`])
      // What the shared counter shows depends on the others.
      const shared = at < 3 ? 6 : 3
      const own = said.filter((_, index) => index % shared !== (at < 3 ? 2 : 1))
      assert.deepEqual(own, at < 3 ? all : few)
      assert.equal(await clients[at]!.say(`GET a${at}`), '"012"')
    }
    assert.equal(await clients[0]!.say('GET n'), '"36"')
  })
})
