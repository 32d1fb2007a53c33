/**
 * Keys that expire while the fleet is partitioned. Both sides know them before. Then one side gives them an end that comes soon, and
 * the other side, which does not learn of it, goes on writing to them:
 *
 * - it does nothing about their TTL: they are gone everywhere, with what it wrote.
 * - it gives them a longer TTL, or removes their end: they are there, with everything that it knew.
 *
 * Others have an end that both sides know. The first side makes their TTL longer, and the other one writes to them when they have
 * expired there: they are there, with what both sides had, and without a TTL, because what was written again has none.
 */
import assert from 'node:assert/strict'
import type { Operation } from '../../../../src/api/daemon.ts'
import { bytes, until } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { WAIT_MS } from '../../../harness/waits.ts'

const LONG_MS = 3_600_000
const KEYS_OF_EACH = 4
/** After the beginning of the partition, on a slow machine, too. */
const KNOWN_MS = WAIT_MS
const OUTCOMES = ['goes on elsewhere', 'ends', 'lasts longer', 'never ends'] as const

/** A set, and a hash that counts how many members were added. */
class Life {
  readonly set: Uint8Array
  readonly hash: Uint8Array
  readonly members: string[] = []
  expiresAt: number | undefined

  constructor(name: string) {
    this.set = bytes(`set ${name}`)
    this.hash = bytes(`hash ${name}`)
  }

  async write({ client }: TestDaemon, peers?: number): Promise<void> {
    const member = `member ${this.members.length}`
    const operations: Operation[] = [
      { op: 'sadd', key: this.set, member: bytes(member) },
      { op: 'hincr', key: this.hash, field: bytes('n') },
    ]
    await client.batch(operations, peers === undefined ? {} : { wait: peers })
    this.members.push(member)
  }

  async end({ client }: TestDaemon, expiresAt: number | undefined, peers?: number): Promise<void> {
    const ends = [this.set, this.hash].map((key): Operation =>
      expiresAt === undefined ? { op: 'persist', key } : { op: 'expire', key, expiresAt },
    )
    await client.batch(ends, peers === undefined ? {} : { wait: peers })
    this.expiresAt = expiresAt
  }
}

export class Lives {
  readonly #lives = OUTCOMES.flatMap((outcome) =>
    Array.from({ length: KEYS_OF_EACH }, (_, i) => ({
      outcome,
      life: new Life(`${outcome} ${i}`),
    })),
  )

  /** Returns when every daemon has them. */
  async begin(daemon: TestDaemon, peers: number): Promise<void> {
    for (const { life } of this.#lives) await life.write(daemon, peers)
    const end = Date.now() + KNOWN_MS
    for (const life of this.#known()) await life.end(daemon, end, peers)
  }

  #known(): Life[] {
    return this.#lives.flatMap(({ life, outcome }) => (outcome === OUTCOMES[0] ? [life] : []))
  }

  /** During the partition: `here` they get their ends, and `there` they are written to before and after that. */
  async run(here: TestDaemon, there: TestDaemon): Promise<void> {
    const known = this.#known()
    const end = Math.max(...known.map(({ expiresAt = 0 }) => expiresAt))
    for (const life of known) await life.end(here, Date.now() + LONG_MS)
    assert.ok(Date.now() < end, 'the cut began before the keys expired')
    for (const { life, outcome } of this.#lives) {
      if (known.includes(life)) continue
      await life.write(there)
      await life.end(here, end)
      await life.write(there)
      // An EXPIRE after its deadline would be a delete, and a write after it would outlive it.
      assert.ok(Date.now() < end, 'both came before the deadline')
      if (outcome === 'ends') continue
      await life.end(there, outcome === 'never ends' ? undefined : Date.now() + LONG_MS)
      await life.write(there)
    }
    await until('the end that both sides know', () => Date.now() > end)
    for (const life of known) {
      await life.write(there)
      life.expiresAt = undefined
    }
  }

  /** When all daemons agree. */
  async check({ client, name }: TestDaemon): Promise<void> {
    const { kinds } = client
    for (const { outcome, life } of this.#lives) {
      const { set, hash, members, expiresAt } = life
      const where = `${Buffer.from(set).toString()} on ${name}`
      if (outcome === 'ends') {
        await until(`the end of ${where}`, async () => {
          const found = await Promise.all([set, hash].map((key) => kinds.about(key)))
          return found.every((about) => !about.found)
        })
        continue
      }
      const held: string[] = []
      for await (const member of await kinds.members(set)) held.push(Buffer.from(member).toString())
      assert.deepEqual(held.sort(), members, where)
      const count = await kinds.field(hash, bytes('n'))
      assert.equal(count.found && Buffer.from(count.value).toString(), `${members.length}`, where)
      const about = await kinds.about(set)
      assert.equal(about.found && about.expiresAt, expiresAt, where)
    }
  }
}
