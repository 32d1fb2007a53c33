/** What all Redis clients of one map share. */
import type { RequestMemoryBudget } from '../core/memory/request-memory.ts'
import type { Log } from '../log.ts'
import { AccessEvents } from './pubsub/access-events.ts'
import { SetNxConflictDetector } from './monitoring/set-nx-conflict-detector.ts'
import type { Caller, Fleet, Shared } from './commands/command.ts'
import { ScanCursors } from './db/scan-cursors.ts'
import type { RequestLimits } from './resp/parser.ts'
import { KeyspaceEvents } from './pubsub/keyspace-events.ts'
import { committedView } from './db/read-view.ts'
import type { Password } from './connection/password.ts'
import type { MapPort } from './db/port.ts'
import { PubsubGossip } from './pubsub/messages.ts'
import { RefusalLog } from './monitoring/refusals.ts'
import { Scripts } from './scripts/scripts.ts'
import { Stats } from './monitoring/stats.ts'
import { Subscriptions } from './pubsub/subscriptions.ts'
import { COMMANDS } from './commands/table.ts'
import { ThrottledLog } from '../util/throttled-log.ts'

/** The default of `maxclients` in Redis. */
export const CLIENTS_MAX = 10_000

/** The size of one command: many arguments cost as much as a large one. */
const REQUEST_BYTES_MAX = 64 * 1024 * 1024
const ARGUMENTS_MAX = 1024 * 1024

export interface ServerStateOptions {
  driver: MapPort
  password: Password | undefined
  allowFlush: boolean
  notifyKeyspaceEvents?: string | undefined
  /** Whether commands that need the map are answered with LOADING now. */
  isLoading?: (() => boolean) | undefined
  isSyncing?: (() => boolean) | undefined
  /** Whether the daemon was removed from its fleet. */
  wasRemoved?: (() => boolean) | undefined
  valueBytesMax: number
  /** How much memory the daemon may use. */
  memoryBytes: number
  clientsMax?: number | undefined
  log: Pick<Log, 'warn'>
  /** Sends to all other daemons; absent where there is no gossip. */
  publishPubsub?: ((bytes: Uint8Array) => void) | undefined
  fleet: Fleet
  about: { name: string; version: string; peerId: string }
}

export class ServerState implements Shared {
  readonly about: ServerStateOptions['about']
  readonly fleet: Fleet
  readonly password: Password | undefined
  readonly allowFlush: boolean
  readonly isLoading: () => boolean
  readonly isSyncing: () => boolean
  readonly wasRemoved: () => boolean
  readonly driver: MapPort
  readonly memoryBytes: number
  readonly clientsMax: number
  readonly stats = new Stats((key) => this.accessEvents.emit('keymiss', key))
  readonly accessEvents = new AccessEvents((channel, text) =>
    this.subscriptions.deliver(channel, text),
  )
  readonly claims = new SetNxConflictDetector(() => committedView(this.driver.map, Date.now()))
  readonly scripts = new Scripts()
  readonly commands = COMMANDS
  readonly cursors = new ScanCursors()
  readonly clients = new Map<number, Caller>()
  readonly since = Date.now()
  readonly limits: RequestLimits
  readonly memory: RequestMemoryBudget
  readonly backlogs: Shared['backlogs']
  readonly disconnects: ThrottledLog
  readonly scriptLog: ThrottledLog
  readonly refusals: RefusalLog
  readonly subscriptions = new Subscriptions((kind, name, count) =>
    this.messages.audience.onChanged({ kind, name, count }),
  )
  readonly messages: PubsubGossip
  readonly events = new KeyspaceEvents((channel, text) => this.subscriptions.deliver(channel, text))
  tcpPort = 0
  #nextId = 1

  constructor(options: ServerStateOptions) {
    this.about = options.about
    this.fleet = options.fleet
    this.password = options.password
    this.allowFlush = options.allowFlush
    this.events.enabledEventFlags = this.accessEvents.letters = options.notifyKeyspaceEvents ?? ''
    this.isLoading = options.isLoading ?? (() => false)
    this.isSyncing = options.isSyncing ?? (() => false)
    this.wasRemoved = options.wasRemoved ?? (() => false)
    this.driver = options.driver
    this.memory = options.driver.map.memory.requests
    const { valueBytesMax, publishPubsub, memoryBytes, log } = options
    this.memoryBytes = memoryBytes
    this.clientsMax = options.clientsMax ?? CLIENTS_MAX
    this.backlogs = this.memory.ledger.backlogs
    this.disconnects = new ThrottledLog(log)
    this.scriptLog = new ThrottledLog(log)
    this.refusals = new RefusalLog(log)
    this.messages = new PubsubGossip({
      send: publishPubsub,
      order: {
        lastDot: () => this.driver.map.watermarks.lastDot,
        isApplied: (dot) => this.driver.map.watermarks.covers(dot),
        follow: async (author, dot) =>
          (await this.driver.submitQuery({ type: 'follow', author, dot })).missing === 0,
      },
      hasOlderMember: () => this.fleet.hasOlderMember === true,
      deliver: (channel, text, kind) => this.subscriptions.deliver(channel, text, kind),
    })
    this.limits = {
      arguments: ARGUMENTS_MAX,
      argumentBytes: valueBytesMax,
      bytes: REQUEST_BYTES_MAX,
    }
  }

  nextId(): number {
    return this.#nextId++
  }

  addClient(client: Caller): void {
    this.stats.connections++
    this.clients.set(client.id, client)
  }

  removeClient(client: Caller): void {
    this.clients.delete(client.id)
  }
}
