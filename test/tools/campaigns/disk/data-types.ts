/** One key of each data type, and the commands that a full map must still take for them. */
import assert from 'node:assert/strict'
import type { Typing } from '../../../harness/typing.ts'

const UPDATES = [
  { write: (n: number) => `put t:string ${n}`, read: 'get t:string' },
  { write: () => 'incr t:counter', read: 'get t:counter' },
  { write: (n: number) => `hset t:hash field ${n}`, read: 'hget t:hash field' },
  { write: () => 'hincr t:hash count', read: 'hget t:hash count' },
  { write: (n: number) => `zadd t:ranks ${n} anna`, read: 'zscore t:ranks anna' },
]
/** The increments bring a counter to the same number. All numbers up to 999 have one length. */
const FIRST = 100

export class TypedKeys {
  readonly #type: Typing
  readonly #values = UPDATES.map(() => FIRST)

  constructor(type: Typing) {
    this.#type = type
  }

  async create(): Promise<void> {
    const commands = [
      ...UPDATES.map(({ write }) => write(FIRST)),
      `incr t:counter ${FIRST - 1}`,
      `hincr t:hash count ${FIRST - 1}`,
      'sadd t:set member',
      'rpush t:list first second',
    ]
    for (const command of commands) assert.equal((await this.#type(command)).code, 0, command)
  }

  /** Overwrites each key with a value of the same size. Returns the refusals. */
  async update(): Promise<string[]> {
    const refusals: string[] = []
    const attempt = async (command: string): Promise<boolean> => {
      const { code, err } = await this.#type(command)
      if (code !== 0) refusals.push(`${command}: ${err.trim()}`)
      return code === 0
    }
    for (const [at, { write }] of UPDATES.entries())
      if (await attempt(write(this.#values[at]! + 1))) this.#values[at]!++
    await attempt('sadd t:set member')
    return refusals
  }

  async check(type = this.#type): Promise<void> {
    const shown = async (command: string): Promise<string> => (await type(command)).out.trim()
    for (const [at, { read }] of UPDATES.entries())
      assert.equal(await shown(read), String(this.#values[at]), read)
    assert.equal(await shown('smembers t:set'), 'member')
    assert.equal(await shown('lrange t:list'), 'first\nsecond')
  }
}
