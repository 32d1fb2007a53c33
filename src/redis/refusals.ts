/** Commands that fail here and would work with Redis, or with the right password. Libraries swallow errors, so the log names them. */
import type { Log } from '../net/log.ts'
import { Failure } from './reply.ts'
import { ThrottledLog } from './throttled-log.ts'

/** Clients send these to find out what a server can do, and expect an error. */
const PROBES = new Set(['client|maint_notifications'])
/** Other names are garbage, or data in the wrong place. */
const NAME = /^[a-z][\w.-]{0,31}(?:\|[a-z][\w-]{0,31})?$/

export class Refusal extends Failure {
  /** For the log. It repeats no argument, because these hold the data of users. */
  readonly reason: string

  constructor(message: string, reason = message.replace(/^ERR /, '')) {
    super(message)
    this.reason = reason
  }
}

export class UnknownCommand extends Refusal {
  /** In lower case; a subcommand is called `config|get`. */
  readonly command: string

  constructor(command: string, message: string) {
    super(message, 'hearsay does not have it. docs/redis.md says what to use instead')
    this.command = command
  }
}

/** Also inside a script. */
export function flushRefusal(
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
  isKnown: boolean
}

export class RefusalLog {
  readonly #log: ThrottledLog

  constructor(log: Pick<Log, 'warn'>) {
    this.#log = new ThrottledLog(log)
  }

  note({ id, address, name, isKnown }: Sender, command: string, refusal: Refusal): void {
    // Before the password, an unknown word may be the password.
    if (PROBES.has(command) || (!isKnown && refusal instanceof UnknownCommand)) return
    const shown = NAME.test(command) ? command.replace('|', ' ').toUpperCase() : '(unreadable)'
    // Reasons that differ only in their numbers are one kind.
    const kind = `${shown} ${refusal.reason.replaceAll(/\d+/g, '')}`
    const fields = { command: shown, client: { id, address, name } }
    this.#log.warn(kind, fields, `refused the Redis command ${shown}: ${refusal.reason}`)
  }
}
