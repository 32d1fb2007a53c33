/** What INFO counts, since the start of the daemon. */
import { keyPositions } from '../commands/keys.ts'
import type { KeySpec } from '../commands/keys.ts'
import type { Arguments } from '../commands/arguments.ts'
import { CommandStats } from './command-stats.ts'
import type { IndexedView } from '../db/read-view.ts'
import type { Reply } from '../resp/reply.ts'
import { readStringValueBytes, keyExists } from '../db/values.ts'

/** What is needed of a `ReadCommand`. */
interface Read extends KeySpec {
  readonly run: (view: IndexedView, args: Arguments) => Reply
}

/** Keys that reading commands found, and did not find. */
export class KeyspaceHitStats {
  hits = 0
  misses = 0
  readonly #onMiss: ((key: string) => void) | undefined
  /** The keys that were not found, kept for `merge` if there is no `onMiss`. */
  readonly #missed: string[] = []

  constructor(onMiss?: (key: string) => void) {
    this.#onMiss = onMiss
  }

  /** Runs the command, and counts its keys. */
  runReadAndCountHits(command: Read, view: IndexedView, args: Arguments): Reply {
    let reply: Reply = null
    try {
      reply = command.run(view, args)
      return reply
    } finally {
      // A value proves that its key exists. That saves the most common read a second lookup.
      if (reply instanceof Uint8Array && reply.length > 0) this.hits++
      else this.#countHitsAndMisses(command, view, args)
    }
  }

  /** The fast path of `runReadAndCountHits` for GET. */
  readStringAndCountHit(view: IndexedView, key: string): Uint8Array | null {
    let value: Uint8Array | null | undefined
    try {
      return (value = readStringValueBytes(view, key))
    } finally {
      // A key of the wrong type is a hit.
      if (value === null) this.#recordMiss(key)
      else this.hits++
    }
  }

  /** Adds the lookups of a read inside a write. It may be run again, so they count only when the write is done. */
  merge(other: KeyspaceHitStats): void {
    this.hits += other.hits
    for (const key of other.#missed) this.#recordMiss(key)
  }

  #recordMiss(key: string): void {
    this.misses++
    if (this.#onMiss === undefined) this.#missed.push(key)
    else this.#onMiss(key)
  }

  #countHitsAndMisses(command: Read, view: IndexedView, args: Arguments): void {
    for (const at of keyPositions(command, args)) {
      const key = args.key(at)
      if (keyExists(view, key)) this.hits++
      else this.#recordMiss(key)
    }
  }
}

export class Stats {
  connections = 0
  rejectedConnections = 0
  /** Commands that have run, without those that were refused before they began. */
  commands = 0
  errorReplies = 0
  inputBytes = 0
  outputBytes = 0
  readonly lookups: KeyspaceHitStats
  readonly byCommand = new CommandStats()

  constructor(onMiss: (key: string) => void) {
    this.lookups = new KeyspaceHitStats(onMiss)
  }
}
