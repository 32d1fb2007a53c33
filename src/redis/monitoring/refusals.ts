/** Commands that fail here and would work with Redis, or with the right password. Libraries swallow errors, so they are logged and counted. */
import type { Log } from '../../log.ts'
import type { RedisStatus } from '../../api/status.ts'
import { Failure } from '../resp/reply.ts'
import { ThrottledLog } from '../../util/throttled-log.ts'

/** Clients send these to find out what a server can do, and expect an error. */
const PROBES = new Set(['client|maint_notifications'])
/** What a command's name looks like. Other words are garbage, or data in the wrong place. */
const NAME = /^[a-z][\w.-]{0,31}(?:\|[a-z][\w-]{0,31})?$/

/** How many commands are counted apart. Further ones are counted together, because they are labels of a metric. */
const COMMANDS_COUNTED_MAX = 100

const NO_QUEUES =
  'hearsay has no blocking pops and no moves between lists, because two machines could take the same job. Keep job queues on Redis'
const NO_STREAMS =
  'hearsay has no streams, because machines cannot agree on one order of entries, and two could take the same job. Keep streams and job queues on Redis'
const NO_EDITS =
  'hearsay changes lists only by pushes and removals, because an index or a neighbour can be another element on another machine. Use a hash or a sorted set'

/** Commands whose promise no leaderless map can keep, with the reason. */
export const UNSUPPORTED_BY_DESIGN: ReadonlyMap<string, string> = new Map([
  ...'blpop brpop blmpop bzpopmin bzpopmax bzmpop lmove blmove rpoplpush brpoplpush'
    .split(' ')
    .map((name) => [name, NO_QUEUES] as const),
  ['lset', NO_EDITS],
  ['linsert', NO_EDITS],
  ...'xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim'
    .split(' ')
    .map((name) => [name, NO_STREAMS] as const),
])

export class Refusal extends Failure {
  /** The reason for the log. It repeats no argument, because these hold the data of users. */
  readonly reason: string

  constructor(message: string, reason = message.replace(/^ERR /, '')) {
    super(message)
    this.reason = reason
  }
}

export class UnknownCommand extends Refusal {
  /** Its name in lower case; a subcommand is called `config|get`. */
  readonly command: string

  constructor(
    command: string,
    message: string,
    reason = 'hearsay does not have it. docs/reference/redis.md says what to use instead',
  ) {
    super(message, reason)
    this.command = command
  }
}

/** The error for FLUSHDB and FLUSHALL where they are not allowed, also inside a script. */
export function checkFlushAllowed(
  name: string,
  { allowFlush }: { allowFlush: boolean },
): Refusal | undefined {
  if (allowFlush || (name !== 'flushdb' && name !== 'flushall')) return undefined
  return new Refusal(
    `ERR ${name.toUpperCase()} would delete all keys on all machines: it is allowed with the setting redis.allowFlush`,
  )
}

interface Sender {
  id: number
  address: string
  name: string
  isAuthenticated: boolean
}

export class RefusalLog {
  readonly #log: ThrottledLog
  readonly #counted = new Map<string, RedisStatus['refused'][number]>()

  constructor(log: Pick<Log, 'warn'>) {
    this.#log = new ThrottledLog(log)
  }

  get countsByCommand(): RedisStatus['refused'] {
    return [...this.#counted.values()]
  }

  recordRejectedCommand(
    { id, address, name, isAuthenticated }: Sender,
    command: string,
    refusal: Refusal,
  ): void {
    // Before the password, an unknown word may be the password.
    if (PROBES.has(command) || (!isAuthenticated && refusal instanceof UnknownCommand)) return
    const shown = NAME.test(command) ? command.replace('|', ' ').toUpperCase() : '(unreadable)'
    const hasRoom = this.#counted.has(shown) || this.#counted.size < COMMANDS_COUNTED_MAX
    const label = hasRoom ? shown : '(others)'
    const count = (this.#counted.get(label)?.count ?? 0) + 1
    this.#counted.set(label, { command: label, count, reason: refusal.reason, at: Date.now() })
    // Reasons that differ only in their numbers are one kind.
    const kind = `${shown} ${refusal.reason.replaceAll(/\d+/g, '')}`
    const fields = { command: shown, client: { id, address, name } }
    this.#log.warn(kind, fields, `refused the Redis command ${shown}: ${refusal.reason}`)
  }
}
