/** Years of writes in seconds: the product's own commands on one replica, in virtual time. */
import { compactInternalKey } from '../../src/core/data-types/write/compaction.ts'
import { runCommandStep } from '../../src/core/data-types/write/command-step.ts'
import type { Command } from '../../src/core/data-types/write/transaction.ts'
import { toBinaryString } from '../../src/core/dots/bytes.ts'
import type { WriterState } from '../../src/core/dots/writer.ts'
import { Change } from '../../src/core/map/change.ts'
import type { Delta } from '../../src/core/map/delta.ts'
import type { Hash } from '../../src/core/items/item.ts'
import { Replica } from '../../src/core/map/replica.ts'
import type { Seeded } from './seeded.ts'

export const DAY_MS = 86_400_000

const LIMITS = { valueBytes: 1024 * 1024, siblings: 64 }

export interface HistoryOptions {
  hash: Hash
  random: Seeded
  /** The wall clock of the first write. */
  beginsAt: number
  /** Infinity gives the layout of counters that releases up to 0.8.0 write. */
  shardsPerItem?: number
}

/** One start of a daemon. */
export interface Run {
  readonly writer: WriterState
  /** A daemon doubts its clock until a peer has confirmed it. */
  clockInDoubt: boolean
}

export class History {
  readonly replica: Replica
  readonly random: Seeded
  wall: number
  readonly #options: HistoryOptions

  constructor(options: HistoryOptions) {
    this.#options = options
    this.replica = new Replica(options.hash)
    this.random = options.random
    this.wall = options.beginsAt
  }

  newPeerHash(): string {
    return toBinaryString(this.random.bytes(8))
  }

  /** A start of the daemon with this hash of its peer id; by default of a new identity. */
  start(peerHash = this.newPeerHash()): Run {
    const actor = toBinaryString(this.random.bytes(8)) + peerHash
    return { writer: { actor, head: 0 }, clockInDoubt: false }
  }

  /** Commits one atomic command. */
  write<T>(
    { writer, clockInDoubt }: Run,
    command: Command<T>,
  ): { value: T; deltas: readonly Delta[] } {
    const { hash, shardsPerItem: shardsPerItemMax } = this.#options
    const { wall } = this
    const change = new Change(this.replica, wall)
    const host = { change, writer, wall, latestWall: wall, clockInDoubt, hash, limits: LIMITS }
    const step = runCommandStep({ ...host, isWhole: true, shardsPerItemMax }, command)
    if ('refusal' in step) throw new Error(step.refusal.message)
    if (!step.isDone) throw new Error('an atomic command took several commits')
    change.apply()
    return step
  }

  /** The run trusts its clock from now on, and gives its increments of these internal keys a timestamp. */
  trustClock(run: Run, ...counters: string[]): void {
    run.clockInDoubt = false
    this.write(run, (txn) => counters.forEach((name) => compactInternalKey(txn, name)))
  }

  /** Stands for this many writes of the run, which later ones have all replaced. */
  skipWrites({ writer }: Run, count: number): void {
    const change = new Change(this.replica, this.wall)
    change.markSeen(writer.actor, writer.head + 1, (writer.head += count))
    change.apply()
  }
}
