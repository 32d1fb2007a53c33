/**
 * What a client may send on a read-only socket, and while the daemon is loading. Both are lists of what is allowed, so a new
 * command is refused until it is added. Commands that `read` or `scan` need no entry: they get no way to write. Nor do scripts:
 * each command that they call is checked.
 */
import type { Command } from '../commands/command.ts'
import { Refusal } from '../monitoring/refusals.ts'
import { Failure } from '../resp/reply.ts'

/** Commands that do not read the map, and change only their own connection. */
const OF_CONNECTION = [
  'auth',
  'hello',
  'quit',
  'reset',
  'select',
  'echo',
  'time',
  'info',
  'cluster',
  'client|id',
  'client|getname',
  'client|setname',
  'client|setinfo',
  'client|info',
  'client|reply',
  'config|get',
  'latency|latest',
  'latency|histogram',
  'slowlog|len',
  'module|list',
  'command',
  'command|count',
  'command|info',
  'command|docs',
  // Each command of a transaction is checked when it is queued.
  'multi',
  'exec',
  'discard',
  'watch',
  'unwatch',
  'subscribe',
  'psubscribe',
  'unsubscribe',
  'punsubscribe',
  'ssubscribe',
  'sunsubscribe',
  'pubsub|shardchannels',
  'pubsub|shardnumsub',
  'pubsub|channels',
  'pubsub|numsub',
  'pubsub|numpat',
  'hearsay.status',
  'hearsay.converged',
  'hearsay.session',
]

const READ_ONLY = new Set([
  ...OF_CONNECTION,
  'ping',
  'wait',
  'script|load',
  'script|exists',
  'script|kill',
])

/** The commands that work while the daemon is loading. PING is refused, as by Redis: health checks rely on that. */
const WHILE_LOADING = new Set([
  ...OF_CONNECTION,
  'client|list',
  'client|kill',
  'config|set',
  'slowlog|get',
  'slowlog|reset',
  'publish',
  'spublish',
])

export function checkReadOnlyAccess(name: string, { does }: Command): Failure | undefined {
  if (does === 'read' || does === 'scan' || does === 'script' || READ_ONLY.has(name))
    return undefined
  return new Refusal(
    `NOPERM this user has no permissions to run the '${name}' command: the socket is read-only`,
    'the socket is read-only',
  )
}

/** The LOADING error, unless all these commands are allowed. It is no `Refusal`: clients ask again until it ends, and the log need not name that. */
export function errorIfForbiddenWhileLoading(commandNames: readonly string[]): Failure | undefined {
  return commandNames.every((name) => WHILE_LOADING.has(name)) ? undefined : loadingError()
}

export function loadingError(): Failure {
  return new Failure('LOADING Redis is loading the dataset in memory')
}
