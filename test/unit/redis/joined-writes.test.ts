/**
 * Writes of many clients share a commit. Some are rejected, some need several commits, and each
 * client gets its own replies.
 */
import assert from 'node:assert/strict'
import { RedisWorld, shown } from '../../harness/redis.ts'
import { SCALE } from '../../harness/scale.ts'
import { Seeded } from '../../harness/seeded.ts'

const TOO_LONG = 'k'.repeat(1100)
const FIELDS = Array.from({ length: 1500 }, (_, at) => [at, at]).flat()

type Step = [command: (string | number)[], answer: RegExp]

describe('random pipelined commands from concurrent Redis clients', () => {
  const world = new RedisWorld()
  after(() => world.end())

  it('are answered in order for each client', async () => {
    const { socket } = await world.start()
    const run = async (name: string, random: Seeded): Promise<void> => {
      const client = world.client(socket)
      let count = 0
      const draw = (): Step[] => {
        const drawn = random.int(0, 9)
        if (drawn === 0) return [[['SET', TOO_LONG, 1], /^-ERR the key/]]
        if (drawn === 1) return [[['HSET', `h${name}`, ...FIELDS], /^:(0|1500)$/]]
        if (drawn === 2) return [[['DEL', `h${name}`], /^:[01]$/]]
        if (drawn === 3) return [[['GET', name], count === 0 ? /^\$-1$/ : RegExp(`^"${count}"$`)]]
        const increment: Step = [['INCR', name], RegExp(`^:${++count}$`)]
        if (drawn > 4) return [increment]
        const done = RegExp(`^\\*\\[:${count}\\]$`)
        return [
          [['MULTI'], /OK/],
          [increment[0], /QUEUED/],
          [['EXEC'], done],
        ]
      }
      for (let round = 0; round < 3 * SCALE; round++) {
        const steps = Array.from({ length: random.int(1, 10) }, draw).flat()
        const replies = await client.all(steps.map(([command]) => command))
        for (const [at, [, answer]] of steps.entries()) assert.match(shown(replies[at]!), answer)
      }
    }
    await Promise.all(Array.from({ length: 8 }, (_, at) => run(`n${at}`, new Seeded(at))))
  })
})
