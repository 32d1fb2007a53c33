/** One client, as its commands see and change it. `execution.ts` runs them. */
import { Answers } from './answers.ts'
import { BLOCKING } from '../monitoring/command-stats.ts'
import type { Caller } from '../commands/command.ts'
import type { ServerState } from '../server-state.ts'
import { failureOrThrow } from './failures.ts'
import { committedView } from '../db/read-view.ts'
import { Refusal } from '../monitoring/refusals.ts'
import { Failure, aggregate, multiReply } from '../resp/reply.ts'
import type { Output, Protocol, Reply } from '../resp/reply.ts'
import { ReplicaAcks } from './replica-acks.ts'
import { WAYS } from '../pubsub/subscriptions.ts'
import type { Way } from '../pubsub/subscriptions.ts'
import { Transaction, Watches } from './transaction.ts'
import { Writes } from './writes.ts'

/** Puts out no bytes. */
const NO_REPLY = multiReply(2, [])

export interface ClientHost {
  output: Output
  address: string
  localAddress: string
  /** No password is needed, or it was given. */
  isAuthenticated: boolean
  isReadOnly: boolean
  /** Runs the commands that wait for EXEC. */
  commit(): Promise<Reply> | Reply
  /** An answer is ready that others waited for. */
  answered(): void
  /** There is something to send. */
  wake(): void
  /** Closes the connection when all answers are sent. */
  end(): void
  /** Closes it at once. */
  kill(): void
  /** It sends nothing more, or is gone. */
  isLeaving(): boolean
}

export class Client implements Caller {
  readonly id: number
  readonly shared: ServerState
  readonly #host: ClientHost
  readonly since = Date.now()
  readonly watches = new Watches()
  database = 0
  protocol: Protocol = 2
  name = ''
  isAuthenticated: boolean
  transaction: Transaction | undefined
  readonly listens = {
    channels: new Set<string>(),
    patterns: new Set<string>(),
    shards: new Set<string>(),
  }
  readonly library = { 'lib-name': '', 'lib-ver': '' }
  activeAt = performance.now()
  #replies: 'ON' | 'OFF' | 'SKIP' = 'ON'
  /** The latest command gets no reply. */
  #isMuted = false
  readonly #saved = new ReplicaAcks()
  latest = ''
  readonly #answers: Answers
  readonly writes: Writes
  /** The replies of a command in a transaction: it stands at the command's place in the answer to EXEC. */
  #replied: Reply[] | undefined

  constructor(serverState: ServerState, host: ClientHost) {
    this.id = serverState.nextId()
    this.shared = serverState
    this.#host = host
    this.isAuthenticated = host.isAuthenticated
    this.#answers = new Answers(host.output, () => host.answered())
    this.writes = new Writes(serverState.driver, (dots, gone) => this.#saved.add(dots, gone))
  }

  /** How many of its commands are not answered. */
  get waiting(): number {
    return this.#answers.waiting
  }

  /** Nothing of this client is in progress. */
  get isQuiet(): boolean {
    return this.waiting === 0
  }

  get isBlocked(): boolean {
    return !this.isQuiet && BLOCKING.has(this.latest)
  }

  get mayWait(): boolean {
    return this.#replied === undefined
  }

  /** Its next command has come. */
  next(): void {
    this.activeAt = performance.now()
    this.#isMuted = this.#replies !== 'ON'
    if (this.#replies === 'SKIP') this.#replies = 'ON'
  }

  setReplies(mode: 'ON' | 'OFF' | 'SKIP'): void {
    if (mode !== 'SKIP' || this.#replies !== 'OFF') this.#replies = mode
    this.#isMuted = mode !== 'ON'
  }

  /** WATCH. */
  watch(keys: readonly string[]): void {
    const replica = this.shared.driver.read()
    this.watches.add(keys, replica, committedView(replica, Date.now()))
  }

  /** RESET: the client is like a new one. */
  forget(): void {
    this.database = 0
    this.protocol = 2
    this.name = ''
    this.isAuthenticated = this.#host.isAuthenticated
    this.setReplies('ON')
    this.discard()
    this.unsubscribeAll()
  }

  get isReadOnly(): boolean {
    return this.#host.isReadOnly
  }

  get address(): string {
    return this.#host.address
  }

  get localAddress(): string {
    return this.#host.localAddress
  }

  get queued(): number | undefined {
    return this.transaction?.queue.length
  }

  unwatch(): void {
    this.watches.clear()
  }

  begin(): void {
    this.transaction = new Transaction(this.shared.memory)
  }

  commit(): Promise<Reply> | Reply {
    return this.#host.commit()
  }

  discard(): void {
    this.transaction?.release()
    this.transaction = undefined
    this.unwatch()
  }

  end(): void {
    this.#host.end()
  }

  kill(): void {
    this.#host.kill()
    this.shared.leave(this)
  }

  get isLeaving(): boolean {
    return this.#host.isLeaving()
  }

  savedOn(daemons: number, withinMs: number): number | Promise<number> {
    if (!this.mayWait) return this.#saved.known
    return this.#saved.on(this.shared.driver, daemons, withinMs, () => this.isLeaving)
  }

  get subscribed(): number {
    return this.listens.channels.size + this.listens.patterns.size + this.listens.shards.size
  }

  unsubscribe(way: Way, name: string): void {
    if (!this.listens[way].delete(name)) return
    const { subscriptions } = this.shared
    if (way === 'patterns') subscriptions.removePattern(name, this)
    else subscriptions.removeChannel(name, this, way)
  }

  unsubscribeAll(): void {
    for (const way of WAYS) {
      for (const name of this.listens[way]) this.unsubscribe(way, name)
    }
  }

  sendReply(reply: Reply): void {
    if (this.#replied !== undefined) return void this.#replied.push(reply)
    this.note(this.latest, reply)
    if (!this.#isMuted) this.#answers.add(reply, this.protocol)
  }

  /** The reply to a command that does not begin. */
  reject(command: string, failure: Failure): void {
    this.note(command, failure, 'rejected')
    if (!this.#isMuted) this.#answers.add(failure, this.protocol)
  }

  /** Reserves the place of a later answer to the latest command. */
  deferReply(): (reply: Reply) => void {
    const answer = this.#answers.reserve(this.protocol)
    const command = this.latest
    const isMuted = this.#isMuted
    return (reply) => {
      this.note(command, reply)
      answer(isMuted ? NO_REPLY : reply)
    }
  }

  /** Every reply passes here once. */
  note(command: string, reply: Reply, how: 'failed' | 'rejected' = 'failed'): void {
    if (!(reply instanceof Failure)) return
    const { stats, commands } = this.shared
    stats.errorReplies++
    if (Object.hasOwn(commands, command)) stats.byCommand.of(command)[how]++
    if (reply instanceof Refusal) this.shared.refusals.note(this, command, reply)
  }

  /** A message, or the confirmation of a subscription. CLIENT REPLY mutes neither. */
  push(words: readonly Reply[]): void {
    const message = aggregate('push', words)
    if (this.#replied === undefined) this.#answers.addMessage(message, this.protocol)
    else this.#replied.push(message)
    this.#host.wake()
  }

  /** Captures the replies of `run` instead of sending them. */
  captureReplies(run: () => Reply | undefined): Reply[] {
    const replied: Reply[] = []
    this.#replied = replied
    try {
      const reply = run()
      if (reply !== undefined) replied.push(reply)
    } catch (error) {
      replied.push(failureOrThrow(error))
    } finally {
      this.#replied = undefined
    }
    return replied
  }

  /** Memory of the messages that wait behind an answer. */
  get messageBytes(): number {
    return this.#answers.messageBytes
  }
}
