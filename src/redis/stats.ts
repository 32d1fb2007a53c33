/** What INFO counts, since the start of the daemon. */
import type { Arguments } from './arguments.ts'
import type { WholeLook } from './look.ts'
import type { Reply } from './reply.ts'
import { isThere } from './values.ts'

/** What is needed of a `ReadCommand`. */
interface Read {
  readonly keys: readonly [first: number, last: number, step: number]
  readonly run: (look: WholeLook, args: Arguments) => Reply
}

/** Keys that reading commands found, and did not find. */
export class Lookups {
  hits = 0
  misses = 0

  /** Runs the command, and counts its keys. */
  read(command: Read, look: WholeLook, args: Arguments): Reply {
    let reply: Reply = null
    try {
      reply = command.run(look, args)
      return reply
    } finally {
      // A value proves that its key exists. That saves the most common read a second lookup.
      if (reply instanceof Uint8Array && reply.length > 0) this.hits++
      else this.#count(command, look, args)
    }
  }

  /** For reads inside a write, which may be run again: they count when the write is done. */
  add({ hits, misses }: Lookups): void {
    this.hits += hits
    this.misses += misses
  }

  #count({ keys: [first, last, step] }: Read, look: WholeLook, args: Arguments): void {
    if (first === 0) return
    const end = last < 0 ? args.length + last : last
    for (let at = first; at <= end; at += step) {
      if (isThere(look, args.key(at))) this.hits++
      else this.misses++
    }
  }
}

export class Stats {
  connections = 0
  rejectedConnections = 0
  /** Without those that were refused before they began. */
  commands = 0
  errorReplies = 0
  inputBytes = 0
  outputBytes = 0
  readonly lookups = new Lookups()
}
