/** The description of a command: how many words it needs, and what it does. */
import type { WriteTransaction } from '../../core/data-types/index.ts'
import type { Daemon } from '../../api/daemon.ts'
import type { AccessEvents } from '../pubsub/access-events.ts'
import type { Arguments } from './arguments.ts'
import type { KeySpec } from './keys.ts'
import type { Cursors } from '../db/cursors.ts'
import type { KeyspaceEvents, Notify } from '../pubsub/keyspace-events.ts'
import type { IndexedView } from '../db/read-view.ts'
import type { Budget } from '../resp/parser.ts'
import type { Password } from '../connection/password.ts'
import type { MapPort } from '../db/port.ts'
import type { FleetMessages } from '../pubsub/messages.ts'
import type { Protocol, Reply } from '../resp/reply.ts'
import type { Scripts } from '../scripts/scripts.ts'
import type { Stats } from '../monitoring/stats.ts'
import type { Subscriptions, Way } from '../pubsub/subscriptions.ts'

/** Called again if it yields (`core/data-types/write/step-limit.ts`). */
export type Write = (txn: WriteTransaction) => Reply

/** The daemon, as far as commands ask about other daemons. */
export type Fleet = Pick<Daemon, 'status'> & { waits: Pick<Daemon['waits'], 'converged'> }

/** What all clients share, as far as commands need it. */
export interface Shared {
  readonly fleet: Fleet
  readonly about: { name: string; version: string; peerId: string }
  readonly password: Password | undefined
  readonly isLoading: () => boolean
  readonly since: number
  readonly commands: Commands
  readonly clients: ReadonlyMap<number, Caller>
  readonly subscriptions: Subscriptions
  readonly messages: FleetMessages
  readonly events: KeyspaceEvents
  readonly accessEvents: AccessEvents
  readonly claims: { add(key: string, value: Uint8Array): void }
  readonly driver: Pick<MapPort, 'map'>
  readonly stats: Stats
  readonly scripts: Scripts
  readonly backlogs: Readonly<Record<'replies' | 'commands', Budget>>
  readonly memoryBytes: number
  readonly clientsMax: number
  /** 0 without TCP. */
  readonly tcpPort: number
}

/** The client that sent a command, as far as the command needs it. */
export interface Caller {
  readonly shared: Shared
  readonly id: number
  readonly address: string
  readonly localAddress: string
  /** Monotonic time of its latest command. */
  readonly activeAt: number
  readonly library: Record<'lib-name' | 'lib-ver', string>
  readonly since: number
  /** Its latest command. */
  readonly latest: string
  /** Commands that wait for EXEC; undefined outside of a transaction. */
  readonly queued: number | undefined
  readonly listens: Readonly<Record<Way, Set<string>>>
  /** Number of its subscriptions. */
  readonly subscribed: number
  /** In a command that waits for other daemons. */
  readonly isBlocked: boolean
  /** False while EXEC runs its commands. */
  readonly mayWait: boolean
  name: string
  database: number
  protocol: Protocol
  /** Has authenticated, or needs no password. */
  isAuthenticated: boolean
  sendReply(reply: Reply): void
  push(words: readonly Reply[]): void
  unsubscribe(way: Way, name: string): void
  watch(keys: readonly string[]): void
  unwatch(): void
  /** MULTI, EXEC and DISCARD. */
  begin(): void
  commit(): Reply | Promise<Reply>
  discard(): void
  /** It sends nothing more, or is gone. */
  readonly isLeaving: boolean
  /** How many other daemons have its writes on their disks, when so many have or the time is over. A transaction does not wait. */
  savedOn(daemons: number, withinMs: number): number | Promise<number>
  /** RESET. */
  forget(): void
  /** Ends the connection when all answers are sent. */
  end(): void
  /** Ends it at once. */
  kill(): void
  /** CLIENT REPLY. */
  setReplies(mode: 'ON' | 'OFF' | 'SKIP'): void
}

interface Common extends KeySpec {
  /** Counted as in Redis: including the command's own name; a negative number means at least this many. */
  readonly arity: number
}

export interface ReadCommand extends Common {
  readonly does: 'read'
  readonly run: (view: IndexedView, args: Arguments) => Reply
}

/** Reads many keys in steps. Others get their turn at each `yield`. */
export interface ScanCommand extends Common {
  readonly does: 'scan'
  readonly run: (view: IndexedView, args: Arguments, cursors: Cursors) => Generator<void, Reply>
}

export interface WriteCommand extends Common {
  readonly does: 'write'
  /** Reads the arguments, and throws if one is wrong. */
  readonly prepare: (args: Arguments, notify: Notify) => Write
}

/** Concerns the connection or the daemon. */
export interface ConnectionCommand extends Common {
  readonly does: 'connection'
  /** `undefined` if it has replied itself. A promise only where it is alone, or the caller `mayWait`. */
  readonly run: (caller: Caller, args: Arguments) => Reply | Promise<Reply> | undefined
  /** Refused inside MULTI. */
  readonly isAlone: boolean
  /** Begins when everything that the client wrote before is on the disk. */
  readonly waits: boolean
  /** The next commands of a transaction see another part of the map. */
  readonly isOfMap: boolean
  /** Whether a script may call it. */
  readonly inScript: boolean
  /** Of a command that sends a message: its reply, without sending. A script sends when its writes are on the disk. */
  readonly foresee: ((caller: Caller, args: Arguments) => Reply) | undefined
}

/** Runs a Lua script, which calls other commands. */
export interface ScriptCommand extends Common {
  readonly does: 'script'
  readonly given: 'source' | 'sha'
  readonly isReadOnly: boolean
}

export type Command = ReadCommand | ScanCommand | WriteCommand | ConnectionCommand | ScriptCommand
export type Commands = Readonly<Record<string, Command>>

export function hasArity({ arity }: Command, words: number): boolean {
  return arity > 0 ? words === arity : words >= -arity
}

const ONE_KEY = [1, 1, 1] as const
export const ALL_KEYS = [1, -1, 1] as const
export const NO_KEYS = [0, 0, 0] as const

export function withKeyCount<T extends Command>(keyCountAt: number, command: T): T {
  return { ...command, keyCountAt }
}

export function read(
  arity: number,
  run: ReadCommand['run'],
  keys: Common['keys'] = ONE_KEY,
): ReadCommand {
  return { does: 'read', arity, keys, run }
}

export function scanCommand(arity: number, run: ScanCommand['run']): ScanCommand {
  return { does: 'scan', arity, keys: NO_KEYS, run }
}

export function write(
  arity: number,
  prepare: WriteCommand['prepare'],
  keys: Common['keys'] = ONE_KEY,
): WriteCommand {
  return { does: 'write', arity, keys, prepare }
}

type ConnectionCommandOptions = Pick<
  ConnectionCommand,
  'isAlone' | 'waits' | 'isOfMap' | 'inScript' | 'foresee'
>

export const IN_SCRIPT = { inScript: true }

export function connectionCommand(
  arity: number,
  run: ConnectionCommand['run'],
  {
    isAlone = false,
    waits = false,
    isOfMap = false,
    inScript = false,
    foresee,
  }: Partial<ConnectionCommandOptions> = {},
): ConnectionCommand {
  return {
    does: 'connection',
    arity,
    keys: NO_KEYS,
    run,
    isAlone,
    waits,
    isOfMap,
    inScript,
    foresee,
  }
}
