/**
 * A fleet of three. Repeatedly, one daemon is stopped, damaged and started, while the other two continue.
 *
 * Whatever was done to its files, the daemon must recover by itself, or refuse to start with one line and a code. Then its
 * operator does what that line says. At the end all three agree, and have the contents of the ledger: no acknowledged write
 * is lost anywhere, and nothing deleted returns, because before the damage all three had everything.
 */
import assert from 'node:assert/strict'
import { cpSync, existsSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { converged, until } from '../../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../../harness/daemons.ts'
import { Ledger } from '../../../harness/ledger.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { DAMAGES, corrupt } from './corrupt.ts'
import type { Damage } from './corrupt.ts'
import { agreeWith } from './killed.ts'

const KEYS_FIRST = 300
const WRITES_MAX = 12
/** Several blocks of LevelDB's log, which are 32 KiB. */
const LARGE_BYTES = 40_000

/** The result for one damaged daemon. */
export interface Outcome {
  damage: Damage
  /** Absent if there was nothing to damage, such as a log without commits. */
  done: string | undefined
  /** `unnoticed`: nothing was missing, or nothing that the daemon needs. `healed`: it reported a loss, and peers repaired it. */
  end: 'unnoticed' | 'healed' | `refused ${string}`
  /** Items that it found missing. */
  items: number
  rolledBack: boolean
}

export class Damaged {
  readonly #ledger = new Ledger()
  readonly #daemons: readonly TestDaemon[]
  readonly #victim: TestDaemon
  readonly #older: string
  #isNew = true

  private constructor(daemons: readonly TestDaemon[]) {
    this.#daemons = daemons
    // The last one, because it has the others as bootstrap peers, whatever happens to its address book.
    this.#victim = daemons.at(-1)!
    this.#older = path.join(this.#victim.dir, 'older')
  }

  static async start(fleet: ProcessCluster): Promise<Damaged> {
    const daemons = await fleet.startMany(3)
    const damaged = new Damaged(daemons)
    const { client } = damaged.#victim
    let more = KEYS_FIRST
    await damaged.#ledger.stream(client, 'first-', () => more-- > 0, 200)
    // With an allow list, so that its file exists.
    await client.changeAllowList({ add: daemons.slice(0, -1).map(({ peerId }) => peerId) })
    await converged(daemons)
    return damaged
  }

  async run(seed: number): Promise<Outcome> {
    const random = new Seeded(seed, 'damage')
    const damage = DAMAGES[seed % DAMAGES.length]!
    const victim = this.#victim
    const all = this.#daemons
    // A new store has everything in its log. After it was opened again, the data is in tables.
    if (this.#isNew) await victim.restart()
    await this.#write(seed, random)
    this.#keepOlder()
    await this.#write(seed, random)
    await converged(all)
    if (random.chance(0.5)) await victim.stop()
    else await victim.kill()
    const done = corrupt(victim.data, this.#older, damage, random)
    const end = await this.#startAgain()
    const { loss } = await until('the loss to be made up for', async () => {
      const { store } = await victim.client.status()
      return store.loss?.madeUp === false ? undefined : store
    })
    await agreeWith(this.#ledger, all)
    this.#isNew = end !== undefined || loss !== undefined
    const { counters } = await victim.client.status()
    return {
      damage,
      done,
      end: end ?? (loss === undefined ? 'unnoticed' : 'healed'),
      items: loss?.items ?? 0,
      rolledBack: (counters['storeRolledBack'] ?? 0) > 0,
    }
  }

  async #write(seed: number, random: Seeded): Promise<void> {
    const ledger = this.#ledger
    for (let i = random.int(1, WRITES_MAX); i > 0; i--) {
      const { client } = random.pick(this.#daemons)
      const op = random.pick(['own', 'put', 'delete'] as const)
      if (op === 'own') await ledger.putOwn(client, `own-${seed}-${random.int(0, 1e9)}`)
      else await ledger.replace(client, `shared-${random.int(0, 20)}`, op)
    }
    if (!random.chance(0.3)) return
    let more = random.int(1, 3)
    const prefix = `large-${seed}-${random.int(0, 1e9)}-`
    await ledger.stream(this.#victim.client, prefix, () => more-- > 0, LARGE_BYTES)
  }

  /** Like a copy that is made while the daemon runs, between two of its writes. */
  #keepOlder(): void {
    for (;;) {
      rmSync(this.#older, { recursive: true, force: true })
      try {
        cpSync(this.#victim.data, this.#older, { recursive: true })
        return
      } catch (error) {
        // A file was replaced, or merged into another one, while it was copied.
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
      }
    }
  }

  /** Undefined if it started. Otherwise how it refused, before its operator did what it said. */
  async #startAgain(): Promise<`refused ${string}` | undefined> {
    const victim = this.#victim
    const before = victim.log.length
    try {
      await victim.start()
      return undefined
    } catch (error) {
      const exit = victim.unexpectedExits.pop()
      assert.ok(exit !== undefined, String(error))
      const said = victim.log.slice(before)
      assert.deepEqual(exit, { code: 1, signal: null }, said)
      const refusal = said.split('\n').filter((line) => line.startsWith('hearsayd: '))
      assert.equal(refusal.length, 1, `one line says why:\n${said}`)
      assert.doesNotMatch(said, /\n\s+at /, 'no stack')
      const code = /\(([A-Z_]+)\)$/.exec(refusal[0]!)?.[1]
      assert.ok(code !== undefined, said)
      this.#doAsTold(refusal[0]!)
      await victim.start()
      return `refused ${code}`
    }
  }

  /** What the error message of the start tells the operator to do. */
  #doAsTold(line: string): void {
    const { data } = this.#victim
    const restored = ['identity.key', 'allow.json'].find((name) => line.includes(name))
    if (restored !== undefined) {
      cpSync(path.join(this.#older, restored), path.join(data, restored))
    } else if (line.includes('write this line to the file')) {
      writeFileSync(path.join(data, 'format'), /to the file: "(.*?)"/.exec(line)![1]! + '\n')
    } else {
      assert.match(line, /[Mm]ove \S+store/)
      const aside = path.join(this.#victim.dir, `aside-${Date.now()}`)
      if (existsSync(path.join(data, 'store'))) renameSync(path.join(data, 'store'), aside)
    }
  }
}
