/**
 * Runs the commands of one client.
 *
 * Writes are sent to the core without waiting for each other. A command that reads after one of them runs in the same
 * commit, so it sees the write. Nothing else begins before everything that it must see is on the disk. Until then the
 * client is `isBusy`, and its connection reads no further.
 */
import { noMemoryFor, SMALL_BYTES } from '../../core/map/request-memory.ts'
import { loadingRefusal, readOnlyRefusal } from './access.ts'
import { Arguments, wrongNumber } from '../commands/arguments.ts'
import { Client } from './client.ts'
import type { ClientHost } from './client.ts'
import type { Call } from '../monitoring/command-stats.ts'
import { hasArity } from '../commands/command.ts'
import { keysOf } from '../commands/keys.ts'
import type { Command, ScanCommand, ScriptCommand } from '../commands/command.ts'
import type { ServerState } from '../server-state.ts'
import { failureOrThrow } from './failures.ts'
import { committedView } from '../db/read-view.ts'
import type { CommittedReadView } from '../db/read-view.ts'
import { commandFootprint, reserveReply } from '../resp/footprints.ts'
import type { Request } from '../resp/parser.ts'
import { PendingRead, PendingWrite } from './pending.ts'
import { flushRefusal, Refusal, UnknownCommand } from '../monitoring/refusals.ts'
import { Failure, Status, aggregate, multiReply } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { commandOf } from '../commands/table.ts'
import type { Found } from '../commands/table.ts'
import type { WriteTransaction } from '../../core/data-types/index.ts'
import { evaluate } from '../scripts/evaluation.ts'
import type { Queued } from './transaction.ts'
import { orFailure, AtomicWrite } from './atomic-write.ts'

/** How many answers one client may wait for. After that its next commands wait. */
const WAITING_MAX = 4096
const QUEUED_BYTES_MAX = 64 * 1024 * 1024
const QUEUED = new Status('QUEUED')
/** These run at once, also inside a transaction. */
const AT_ONCE = new Set(['exec', 'discard', 'multi', 'watch', 'quit', 'reset'])
/** These drop a transaction, so its size does not matter. */
const DISCARDING = new Set(['discard', 'quit', 'reset'])
/** What a client may send in RESP2 while it is subscribed: its other answers could not be told from messages. */
const FOR_SUBSCRIBERS = new Set([
  'subscribe',
  'psubscribe',
  'unsubscribe',
  'punsubscribe',
  'ssubscribe',
  'sunsubscribe',
  'ping',
  'quit',
  'reset',
])
/** The daemon keeps their arguments. */
const KEEPING = new Set(['subscribe', 'psubscribe', 'ssubscribe', 'watch'])
const BEFORE_AUTH = new Set(['auth', 'hello', 'quit', 'reset'])

export class Execution {
  readonly client: Client
  readonly #serverState: ServerState
  readonly #wake: () => void
  #view: CommittedReadView | undefined
  /** Heap of its commands that wait for their replies. */
  #heldBytes = 0
  /** The latest command, until its latency is counted or left to its later reply. */
  #call: Call | undefined
  /** A command takes its time. */
  #isWaiting = false
  /** What begins when everything before it is answered. */
  #next: (() => Promise<Reply> | Reply | undefined) | undefined

  /** `wake` is also called when the client can continue. */
  constructor(serverState: ServerState, host: Omit<ClientHost, 'commit' | 'answered'>) {
    this.#serverState = serverState
    this.#wake = () => host.wake()
    this.client = new Client(serverState, {
      ...host,
      commit: () => commit(this.client),
      answered: () => this.#answered(),
    })
  }

  /** Whether the next command has to wait. */
  get isBusy(): boolean {
    if (this.#isWaiting || this.#next !== undefined) return true
    if (this.client.waiting >= WAITING_MAX) return true
    return this.#heldBytes > SMALL_BYTES && this.#serverState.memory().isTight
  }

  execute({ args, tooLarge, lacksMemory }: Request): void {
    const { client } = this
    client.next()
    const found = commandOf(args)
    const refusal = lacksMemory ? noMemory('command') : this.#refusal(found, args, tooLarge)
    if (refusal !== undefined) return this.#refuse(refusal, found)
    const { name, command } = found as Found
    client.latest = name
    if (client.transaction === undefined || AT_ONCE.has(name)) {
      this.#call = { name, args, began: client.activeAt }
      this.#begin(command, args)
      if (this.#next === undefined) this.#ended()
      this.#serverState.stats.commands++
    } else if (client.transaction.add(name, command, args)) client.sendReply(QUEUED)
    else this.#refuse(noMemory('transaction'), found)
  }

  #refuse(refusal: Failure, found: Found | Failure): void {
    const { client } = this
    const name = nameOf(found)
    if (name === 'exec') {
      client.discard()
      const why = refusal.message.replace(/^ERR /, '')
      const message = `EXECABORT Transaction discarded because of: ${why}`
      const failure = refusal instanceof Refusal ? new Refusal(message, why) : new Failure(message)
      return client.reject(name, failure)
    }
    client.transaction?.abort()
    client.reject(name, refusal)
  }

  #refusal(
    found: Failure | Found,
    args: readonly Uint8Array[],
    tooLarge: number | undefined,
  ): Failure | undefined {
    if (tooLarge !== undefined) {
      const { argumentBytes } = this.#serverState.limits
      const message = `ERR an argument has ${tooLarge} bytes, at most ${argumentBytes} are taken, and fewer while much else is being sent`
      return new Refusal(message)
    }
    if (found instanceof Failure) return found
    const { client } = this
    const { name, command } = found
    if (!hasArity(command, args.length)) return wrongNumber(name)
    if (!client.isAuthenticated && !BEFORE_AUTH.has(name))
      return new Refusal('NOAUTH Authentication required.')
    const denied = this.#denial(found)
    if (denied !== undefined) return denied
    if (client.subscribed > 0 && client.protocol === 2 && !FOR_SUBSCRIBERS.has(name)) {
      return new Failure(
        `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
      )
    }
    if (KEEPING.has(name) && this.#serverState.memory().isExhausted) {
      return new Refusal(`OOM ${noMemoryFor('more subscriptions and watched keys', 'end some')}`)
    }
    const noFlush = flushRefusal(name, this.#serverState)
    if (noFlush !== undefined) return noFlush
    if (client.transaction === undefined || DISCARDING.has(name)) return undefined
    if (command.does === 'connection' && command.isAlone) {
      return new Refusal('ERR Command not allowed inside a transaction')
    }
    if (client.transaction.bytes <= QUEUED_BYTES_MAX) return undefined
    return new Refusal(`ERR a transaction has at most ${QUEUED_BYTES_MAX} bytes`)
  }

  #denial({ name, command }: Found): Failure | undefined {
    const { isReadOnly, transaction } = this.client
    const refusal = isReadOnly ? readOnlyRefusal(name, command) : undefined
    if (refusal !== undefined || !this.#serverState.isLoading()) return refusal
    // The first daemon of a fleet syncs again when it meets a peer that has more.
    const queued = name === 'exec' ? (transaction?.queue ?? []) : []
    return loadingRefusal([name, ...queued.map((one) => one.name)])
  }

  #begin(command: Command, words: readonly Uint8Array[]): void {
    const { client } = this
    try {
      const args = new Arguments(words, client.database)
      const { isQuiet } = client
      if (command.does === 'write') {
        const write = new PendingWrite(command, args, this.#serverState)
        return client.writes.add(write.answeredBy(this.#later()))
      }
      if (command.does === 'script') {
        return void runScript(client, command, args).then(this.#later())
      }
      if (command.does === 'read') {
        const { lookups } = this.#serverState.stats
        if (isQuiet) {
          const view = this.#now()
          return client.sendReply(this.#sendable(view, lookups.read(command, view, args)))
        }
        return client.writes.add(new PendingRead(command, args, lookups, this.#later()))
      }
      const run = (): Promise<Reply> | Reply | undefined =>
        command.does === 'connection' ? command.run(client, args) : this.#scanCommand(command, args)
      const waits = command.does === 'scan' || command.waits
      if (waits && !isQuiet) this.#next = run
      else this.#connectionCommand(run)
    } catch (error) {
      client.sendReply(failureOrThrow(error))
    }
  }

  /** The next command may depend on this one: on a SELECT or HELLO in a transaction, for example. */
  #connectionCommand(run: () => Promise<Reply> | Reply | undefined): void {
    try {
      const reply = run()
      if (reply instanceof Promise) this.#wait(reply)
      else if (reply !== undefined) this.client.sendReply(reply)
    } catch (error) {
      this.client.sendReply(failureOrThrow(error))
    }
  }

  #ended(): void {
    if (this.#call !== undefined) this.#serverState.stats.byCommand.ended(this.#call, this.client)
    this.#call = undefined
  }

  #later(): (reply: Reply) => void {
    const call = this.#call!
    this.#call = undefined
    const answer = this.client.deferReply()
    const memory = this.#serverState.memory()
    const footprint = commandFootprint(call.args)
    memory.hold(footprint)
    this.#heldBytes += footprint.heap
    return (reply) => {
      memory.release(footprint)
      this.#heldBytes -= footprint.heap
      this.#serverState.stats.byCommand.ended(call, this.client)
      answer(reply)
    }
  }

  #wait(reply: Promise<Reply>): void {
    const answer = this.#later()
    this.#isWaiting = true
    void reply.catch(failureOrThrow).then((value) => {
      this.#isWaiting = false
      answer(value)
    })
  }

  #answered(): void {
    const next = this.#next
    if (next !== undefined && this.client.isQuiet) {
      this.#next = undefined
      this.#connectionCommand(next)
      this.#ended()
    }
    this.#wake()
  }

  /** The map in this turn of the event loop, in which it does not change: the commands of a pipeline share it. */
  #now(): CommittedReadView {
    if (this.#view === undefined) {
      this.#view = committedView(this.#serverState.driver.read(), Date.now())
      queueMicrotask(() => (this.#view = undefined))
    }
    return this.#view.forNextCommand()
  }

  /** Throws a `Refusal` if memory has no room to send it. */
  #sendable(view: CommittedReadView, reply: Reply): Reply {
    if (typeof reply !== 'object' || reply instanceof Uint8Array) return reply
    return reserveReply(view, reply, this.#serverState.backlogs.replies.taken)
  }

  /** At once if it is short. */
  #scanCommand(command: ScanCommand, args: Arguments): Reply | Promise<Reply> {
    const view = committedView(this.#serverState.driver.read(), Date.now())
    const steps = command.run(view, args, this.#serverState.cursors)
    const first = steps.next()
    if (first.done === true) return this.#sendable(view, first.value)
    return finish(steps, view).then((reply) => this.#sendable(view, reply))
  }
}

function noMemory(what: 'command' | 'transaction'): Refusal {
  return new Refusal(`OOM ${noMemoryFor(`a ${what} of this size`, 'send several smaller ones')}`)
}

function nameOf(found: Found | Failure): string {
  if (found instanceof UnknownCommand) return found.command
  return found instanceof Failure ? '' : found.name
}

async function finish(steps: Generator<void, Reply>, view: CommittedReadView): Promise<Reply> {
  const { requests } = view.committed.memory
  for (;;) {
    requests.hold(view.budget)
    await new Promise((resolve) => setImmediate(resolve))
    requests.release(view.budget)
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

/** EXEC: the queued commands in one commit. */
function commit(client: Client): Reply | Promise<Reply> {
  const { transaction, database } = client
  if (transaction === undefined) return new Failure('ERR EXEC without MULTI')
  client.transaction = undefined
  const isTouched = client.watches.take()
  const { queue, bytes, isAborted } = transaction
  if (isAborted) {
    return new Failure('EXECABORT Transaction discarded because of previous errors.')
  }
  const events = client.shared.events.begin()
  let write: AtomicWrite
  /** For each command, the messages of its script. */
  const effects: (() => unknown)[][] = []
  const run = (txn: WriteTransaction): Reply => {
    write = new AtomicWrite(client, txn, events.notify)
    if (isTouched(txn)) return aggregate('none', [])
    return queue.map((one, at) => {
      const reply = reserveReply(txn, inside(write, one))
      effects[at] = write.afterwards.splice(0)
      return reply
    })
  }
  const keys = (): string[] =>
    queue.flatMap(({ command, args }) => keysOf(command, new Arguments(args, database)))
  return client.writes.atomic(run, bytes, keys).then((value) => {
    transaction.release()
    const isDone = !(value instanceof Failure)
    if (isDone) write.done()
    else client.database = database
    const answer = Array.isArray(value)
      ? afterwards(client, queue, value as Reply[], effects)
      : value
    events.end(isDone)
    return answer
  })
}

/** EVAL. Later commands of the client need not wait: the scripts of a pipeline share a commit. */
async function runScript(client: Client, command: ScriptCommand, args: Arguments): Promise<Reply> {
  const events = client.shared.events.begin()
  let write: AtomicWrite
  let reply: Reply = null
  const run = (txn: WriteTransaction): null => {
    write = new AtomicWrite(client, txn, events.notify)
    reply = orFailure(() => reserveReply(txn, evaluate(write, command, args)))
    return null
  }
  const refusal = await client.writes.atomic(run, args.bytesOfAll, () => keysOf(command, args))
  if (refusal === null) write!.done()
  events.end(refusal === null)
  if (refusal !== null) return refusal
  for (const effect of write!.afterwards) effect()
  return reply
}

/** Commands that do not concern the map run when the others are on the disk. So a failed write has no side effects. */
function inside(write: AtomicWrite, { name, command, args: words }: Queued): Reply {
  const { client } = write
  const args = new Arguments(words, client.database)
  write.commands.push(name)
  if (command.does === 'script') return orFailure(() => evaluate(write, command, args))
  if (command.does !== 'connection') return write.run(command, args)
  return command.isOfMap ? orFailure(() => command.run(client, args) as Reply) : null
}

function afterwards(
  client: Client,
  queue: readonly Queued[],
  replies: readonly Reply[],
  effects: readonly (() => unknown)[][],
): Reply {
  return queue.map(({ name, command, args }, at) => {
    for (const effect of effects[at]!) effect()
    const replied =
      command.does !== 'connection' || command.isOfMap
        ? [replies[at]!]
        : client.captureReplies(
            () => command.run(client, new Arguments(args, client.database)) as Reply | undefined,
          )
    for (const reply of replied) client.note(name, reply)
    return multiReply(client.protocol, replied)
  })
}
