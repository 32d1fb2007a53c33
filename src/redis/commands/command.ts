/** The description of a command: how many arguments it needs, and what it does. */
import type { WriteTransaction } from '../../core/data-types/index.ts'
import type { Daemon } from '../../api/daemon.ts'
import type { AccessEvents } from '../pubsub/access-events.ts'
import type { Arguments } from './arguments.ts'
import type { KeySpec } from './keys.ts'
import type { ScanCursors } from '../db/scan-cursors.ts'
import type { KeyspaceEvents, Notify } from '../pubsub/keyspace-events.ts'
import type { IndexedView } from '../db/read-view.ts'
import type { ByteQuota } from '../../core/memory/request-memory.ts'
import type { Password } from '../connection/password.ts'
import type { MapPort } from '../db/port.ts'
import type { PubsubGossip } from '../pubsub/messages.ts'
import type { Protocol, Reply } from '../resp/reply.ts'
import type { Scripts } from '../scripts/scripts.ts'
import type { Stats } from '../monitoring/stats.ts'
import type { Subscriptions, SubscriptionKind } from '../pubsub/subscriptions.ts'

/** A prepared write. It is called again if it yields (`core/data-types/write/commit-work-limit.ts`), so it keeps its progress in its closure. */
export type Write = (txn: WriteTransaction) => Reply

/** The daemon, as far as commands ask about other daemons. */
export type Fleet = Pick<Daemon, 'status'> & {
  waits: Pick<Daemon['waits'], 'converged' | 'session' | 'sessionToken'>
  readonly hasOlderMember?: boolean
}

/** What all clients share, as far as commands need it. */
export interface Shared {
  readonly fleet: Fleet
  readonly about: { name: string; version: string; peerId: string }
  readonly password: Password | undefined
  readonly isLoading: () => boolean
  readonly wasRemoved: () => boolean
  readonly since: number
  readonly commands: Commands
  readonly clients: ReadonlyMap<number, Caller>
  readonly subscriptions: Subscriptions
  readonly messages: PubsubGossip
  readonly events: KeyspaceEvents
  readonly accessEvents: AccessEvents
  /** Detects concurrent values of keys that SET NX created. */
  readonly claims: { trackWrittenValue(key: string, value: Uint8Array): void }
  /** During the first sync, what is absent may only seem so. */
  readonly isSyncing: () => boolean
  readonly driver: Pick<MapPort, 'map'>
  readonly stats: Stats
  readonly scripts: Scripts
  readonly backlogs: Readonly<Record<'replies' | 'commands', ByteQuota>>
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
  readonly lastCommand: string
  /** Commands that wait for EXEC; undefined outside of a transaction. */
  readonly queuedCommandCount: number | undefined
  readonly subscribedTo: Readonly<Record<SubscriptionKind, Set<string>>>
  readonly subscriptionCount: number
  /** Whether it is in a command that waits for other daemons. */
  readonly isBlocked: boolean
  /** False while EXEC runs its commands. */
  readonly isBlockingAllowed: boolean
  name: string
  database: number
  protocol: Protocol
  /** Whether it has authenticated, or needs no password. */
  isAuthenticated: boolean
  sendReply(reply: Reply): void
  sendPushMessage(elements: readonly Reply[]): void
  unsubscribe(kind: SubscriptionKind, name: string): void
  watch(keys: readonly string[]): void
  unwatch(): void
  multi(): void
  exec(): Reply | Promise<Reply>
  discard(): void
  /** Whether it sends nothing more, or is gone. */
  readonly isDisconnecting: boolean
  /** How many other daemons have its writes on their disks, when so many have or the time is over. A transaction does not wait. */
  waitForReplicas(daemons: number, withinMs: number): number | Promise<number>
  reset(): void
  /** Ends the connection when all answers are sent. */
  end(): void
  /** Ends the connection at once. */
  kill(): void
  /** CLIENT REPLY. */
  setReplyMode(mode: 'ON' | 'OFF' | 'SKIP'): void
}

interface Common extends KeySpec {
  /** Counted as in Redis: including the command's own name; a negative number means at least this many. */
  readonly arity: number
}

export interface ReadCommand extends Common {
  readonly does: 'read'
  readonly run: (view: IndexedView, args: Arguments) => Reply
}

/** A command that reads many keys in steps. Other clients get their turn at each `yield`. */
export interface ScanCommand extends Common {
  readonly does: 'scan'
  readonly run: (view: IndexedView, args: Arguments, cursors: ScanCursors) => Generator<void, Reply>
}

export interface WriteCommand extends Common {
  readonly does: 'write'
  /** Reads the arguments, and throws if one is wrong. */
  readonly prepare: (args: Arguments, notify: Notify) => Write
}

/** A command that concerns the connection or the daemon. */
export interface ConnectionCommand extends Common {
  readonly does: 'connection'
  /** Returns undefined if it has replied itself. It may return a promise only if `isRefusedInMulti`, or if the caller has `isBlockingAllowed`. */
  readonly run: (caller: Caller, args: Arguments) => Reply | Promise<Reply> | undefined
  readonly isRefusedInMulti: boolean
  /** Whether it begins only when everything that the client wrote before is on the disk. */
  readonly waitsForWrites: boolean
  /** Whether EXEC runs it in its place among the writes, because the next commands depend on it. Others run after the commit. */
  readonly runsInWrite: boolean
  /** Whether a script may call it. */
  readonly inScript: boolean
  /** The reply of a command that sends a message, without sending it. A script sends when its writes are on the disk. */
  readonly previewReply: ((caller: Caller, args: Arguments) => Reply) | undefined
}

/** Runs a Lua script, which calls other commands. */
export interface ScriptCommand extends Common {
  readonly does: 'script'
  readonly given: 'source' | 'sha'
  readonly isReadOnly: boolean
}

export type Command = ReadCommand | ScanCommand | WriteCommand | ConnectionCommand | ScriptCommand
export type Commands = Readonly<Record<string, Command>>

export function hasArity({ arity }: Command, argumentCount: number): boolean {
  return arity > 0 ? argumentCount === arity : argumentCount >= -arity
}

const ONE_KEY = [1, 1, 1] as const
export const ALL_KEYS = [1, -1, 1] as const
export const NO_KEYS = [0, 0, 0] as const

/** For a command such as ZUNION, whose `numkeys` argument is at position `keyCountAt`. */
export function withNumkeysPosition<T extends Command>(keyCountAt: number, command: T): T {
  return { ...command, keyCountAt }
}

export function defineReadCommand(
  arity: number,
  run: ReadCommand['run'],
  keys: Common['keys'] = ONE_KEY,
): ReadCommand {
  return { does: 'read', arity, keys, run }
}

export function defineScanCommand(
  arity: number,
  run: ScanCommand['run'],
  keys: Common['keys'] = ONE_KEY,
): ScanCommand {
  return { does: 'scan', arity, keys, run }
}

export function defineWriteCommand(
  arity: number,
  prepare: WriteCommand['prepare'],
  keys: Common['keys'] = ONE_KEY,
): WriteCommand {
  return { does: 'write', arity, keys, prepare }
}

type ConnectionCommandOptions = Pick<
  ConnectionCommand,
  'isRefusedInMulti' | 'waitsForWrites' | 'runsInWrite' | 'inScript' | 'previewReply'
>

export const IN_SCRIPT = { inScript: true }

export function defineConnectionCommand(
  arity: number,
  run: ConnectionCommand['run'],
  {
    isRefusedInMulti = false,
    waitsForWrites = false,
    runsInWrite = false,
    inScript = false,
    previewReply,
  }: Partial<ConnectionCommandOptions> = {},
): ConnectionCommand {
  return {
    does: 'connection',
    arity,
    keys: NO_KEYS,
    run,
    isRefusedInMulti,
    waitsForWrites,
    runsInWrite,
    inScript,
    previewReply,
  }
}
