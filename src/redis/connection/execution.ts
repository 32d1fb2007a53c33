/**
 * Runs the commands of one client.
 *
 * Writes are sent to the core without waiting for each other. A read behind a pending write goes through the commit
 * queue too, so it sees the write. Nothing else begins before everything that it must see is on the disk. Until then the
 * client is `isBusy`, and its connection reads no further.
 *
 * GET has a fast path, which must equal the general one: `test/unit/redis/plain-get.test.ts` compares them.
 */
import { outOfMemoryMessage, SMALL_REQUEST_BYTES } from '../../core/memory/request-memory.ts'
import { errorIfForbiddenWhileLoading, checkReadOnlyAccess } from './access.ts'
import { Arguments, wrongArityError } from '../commands/arguments.ts'
import { Client } from './client.ts'
import type { ClientHost } from './client.ts'
import type { Call } from '../monitoring/command-stats.ts'
import { hasArity } from '../commands/command.ts'
import type { Command, ScanCommand } from '../commands/command.ts'
import type { ServerState } from '../server-state.ts'
import { toFailureOrRethrow } from './failures.ts'
import { committedView } from '../db/read-view.ts'
import type { CommittedReadView } from '../db/read-view.ts'
import { commandFootprint, reserveReplyMemory } from '../resp/footprints.ts'
import { withDatabasePrefix } from '../db/databases.ts'
import type { FastPathGetCommand, Request } from '../resp/parser.ts'
import { PendingRead, PendingWrite } from './pending.ts'
import { checkFlushAllowed, Refusal, UnknownCommand } from '../monitoring/refusals.ts'
import { Failure, Status } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { lookupCommand } from '../commands/table.ts'
import type { Found } from '../commands/table.ts'
import { exec, runScript } from './exec.ts'

/** How many replies one client may wait for. After that its next commands wait. */
const WAITING_MAX = 4096
const QUEUED_BYTES_MAX = 64 * 1024 * 1024
const QUEUED = new Status('QUEUED')
/** Commands that run at once, also after MULTI. */
const NOT_QUEUED = new Set(['exec', 'discard', 'multi', 'watch', 'quit', 'reset'])
/** Commands that drop a transaction, so its size does not matter. */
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
/** Commands whose arguments stay in memory after their reply. */
const KEEPING_ARGUMENTS = new Set(['subscribe', 'psubscribe', 'ssubscribe', 'watch'])
const BEFORE_AUTH = new Set(['auth', 'hello', 'quit', 'reset'])

export class Execution {
  readonly client: Client
  readonly #serverState: ServerState
  readonly #wake: () => void
  /** The map and its time for the commands of one run. */
  #view: CommittedReadView | undefined
  /** When the latest command of this run ended, if it was answered at once. The next one begins then, which saves a clock read. */
  #endedAt: number | undefined
  /** Heap bytes of the arguments of unanswered commands. */
  #heldBytes = 0
  /** The latest command, until its latency is counted or left to its later reply. */
  #call: Call | undefined
  /** Whether a command has returned a promise, which the next one must wait for. */
  #isAwaitingReply = false
  /** The command that begins when everything before it is answered. */
  #whenIdle: (() => Promise<Reply> | Reply | undefined) | undefined

  /** `host.wake` is called when there is a reply to send, and when `isBusy` may have ended. */
  constructor(serverState: ServerState, host: Omit<ClientHost, 'exec' | 'onReplyReady'>) {
    this.#serverState = serverState
    this.#wake = () => host.wake()
    this.client = new Client(serverState, {
      ...host,
      exec: () => exec(this.client),
      onReplyReady: () => this.#onReplyReady(),
    })
  }

  /** Whether the next command has to wait. */
  get isBusy(): boolean {
    if (this.#isAwaitingReply || this.#whenIdle !== undefined) return true
    if (this.client.pendingReplies >= WAITING_MAX) return true
    return this.#heldBytes > SMALL_REQUEST_BYTES && this.#serverState.memory.isTight
  }

  /** Runs a request, queues it for EXEC, or refuses it. */
  execute(request: Request): void {
    const { args, tooLarge, lacksMemory } = request
    const { client } = this
    client.beginCommand(this.#endedAt ?? performance.now())
    this.#endedAt = undefined
    const found = lookupCommand(args)
    const refusal = lacksMemory
      ? outOfMemoryError('command')
      : this.#validateCommand(found, args, tooLarge)
    if (refusal !== undefined) return this.#rejectCommand(refusal, found)
    const { name, command } = found as Found
    client.lastCommand = name
    if (client.transaction === undefined || NOT_QUEUED.has(name)) {
      this.#call = { name, request, began: client.activeAt }
      this.#dispatch(command, args)
      if (this.#whenIdle === undefined) this.#endedAt = this.#recordLatency()
      this.#serverState.stats.commands++
    } else if (client.transaction.add(name, command, args)) client.sendReply(QUEUED)
    else this.#rejectCommand(outOfMemoryError('transaction'), found)
  }

  /** Whether nothing would refuse, queue or defer a GET. */
  get canUseGetFastPath(): boolean {
    const { isIdle, isAuthenticated, transaction, subscriptionCount } = this.client
    const isPlain = isIdle && transaction === undefined && subscriptionCount === 0
    return isPlain && isAuthenticated && !this.#serverState.isLoading()
  }

  /**
   * The fast path of the most common command. It answers GETs while `next` gives one, and returns false if there was none. It does what
   * `execute` would, without the words and the checks. Reading the clock costs as much as a lookup, so the GETs share their time.
   */
  runGetFastPath(next: () => FastPathGetCommand | undefined): boolean {
    let request = next()
    if (request === undefined) return false
    const { client } = this
    const { stats } = this.#serverState
    const view = this.#readView()
    const began = this.#endedAt ?? performance.now()
    const requests: FastPathGetCommand[] = []
    client.lastCommand = 'get'
    for (; request !== undefined; request = next()) {
      requests.push(request)
      client.beginCommand(began)
      try {
        client.sendReply(
          stats.lookups.readStringAndCountHit(
            view,
            withDatabasePrefix(client.database, request.key),
          ),
        )
      } catch (error) {
        client.sendReply(toFailureOrRethrow(error))
      }
    }
    this.#endedAt = performance.now()
    stats.byCommand.recordBatchedCalls('get', requests, client, this.#endedAt - began)
    stats.commands += requests.length
    return true
  }

  /** Ends a run of commands, before the connection does other work. Their writes go to the core together. */
  endCommandBatch(): void {
    this.#view = undefined
    this.#endedAt = undefined
    this.client.writes.submitBatch()
  }

  /** Replies with an error to a command that does not begin. This also fails its transaction. */
  #rejectCommand(refusal: Failure, found: Found | Failure): void {
    const { client } = this
    const name = commandName(found)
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

  /** Why a command must not begin, if it must not. */
  #validateCommand(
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
    if (!hasArity(command, args.length)) return wrongArityError(name)
    if (!client.isAuthenticated && !BEFORE_AUTH.has(name))
      return new Refusal('NOAUTH Authentication required.')
    const denied = this.#checkAccess(found)
    if (denied !== undefined) return denied
    if (client.subscriptionCount > 0 && client.protocol === 2 && !FOR_SUBSCRIBERS.has(name)) {
      return new Failure(
        `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
      )
    }
    if (KEEPING_ARGUMENTS.has(name) && this.#serverState.memory.isExhausted) {
      return new Refusal(
        `OOM ${outOfMemoryMessage('more subscriptions and watched keys', 'end some')}`,
      )
    }
    const noFlush = checkFlushAllowed(name, this.#serverState)
    if (noFlush !== undefined) return noFlush
    if (client.transaction === undefined || DISCARDING.has(name)) return undefined
    if (command.does === 'connection' && command.isRefusedInMulti) {
      return new Refusal('ERR Command not allowed inside a transaction')
    }
    if (client.transaction.bytes <= QUEUED_BYTES_MAX) return undefined
    return new Refusal(`ERR a transaction has at most ${QUEUED_BYTES_MAX} bytes`)
  }

  /** The error for a command that a read-only socket or a loading daemon does not allow. */
  #checkAccess({ name, command }: Found): Failure | undefined {
    const { isReadOnly, transaction } = this.client
    const refusal = isReadOnly ? checkReadOnlyAccess(name, command) : undefined
    if (refusal !== undefined || !this.#serverState.isLoading()) return refusal
    // A daemon that took itself for the first begins its first sync when it meets the fleet.
    const queued = name === 'exec' ? (transaction?.queue ?? []) : []
    return errorIfForbiddenWhileLoading([name, ...queued.map((one) => one.name)])
  }

  /** Starts a command. A write joins the client's batch. A read is answered at once, unless it must see writes of that batch. */
  #dispatch(command: Command, words: readonly Uint8Array[]): void {
    const { client } = this
    try {
      const args = new Arguments(words, client.database)
      const { isIdle } = client
      if (command.does === 'write') {
        const write = new PendingWrite(command, args, this.#serverState)
        return client.writes.add(write.setReplyCallback(this.#deferReply()))
      }
      if (command.does === 'script') {
        return void runScript(client, command, args).then(this.#deferReply())
      }
      if (command.does === 'read') {
        const { lookups } = this.#serverState.stats
        if (isIdle) {
          const view = this.#readView()
          return client.sendReply(
            this.#reserveReplyMemory(view, lookups.runReadAndCountHits(command, view, args)),
          )
        }
        return client.writes.add(new PendingRead(command, args, lookups, this.#deferReply()))
      }
      const run = (): Promise<Reply> | Reply | undefined =>
        command.does === 'connection' ? command.run(client, args) : this.#scan(command, args)
      const waits = command.does === 'scan' || command.waitsForWrites
      if (waits && !isIdle) this.#whenIdle = run
      else this.#runAndReply(run)
    } catch (error) {
      client.sendReply(toFailureOrRethrow(error))
    }
  }

  /** Runs a scan or a connection command. The next command waits for it, because it may depend on it: on a SELECT in a transaction, for example. */
  #runAndReply(run: () => Promise<Reply> | Reply | undefined): void {
    try {
      const reply = run()
      if (reply instanceof Promise) this.#replyLater(reply)
      else if (reply !== undefined) this.client.sendReply(reply)
    } catch (error) {
      this.client.sendReply(toFailureOrRethrow(error))
    }
  }

  /** Counts the latest command, unless its later reply will. Returns when it has ended. */
  #recordLatency(): number | undefined {
    if (this.#call === undefined) return undefined
    const now = performance.now()
    this.#serverState.stats.byCommand.onCommandEnded(this.#call, this.client, now)
    this.#call = undefined
    return now
  }

  /** Keeps the place of the current command's reply, and the memory of its arguments. Returns the function that sends the reply. */
  #deferReply(): (reply: Reply) => void {
    const call = this.#call!
    this.#call = undefined
    const answer = this.client.deferReply()
    const memory = this.#serverState.memory
    const footprint = commandFootprint(call.request.args)
    memory.hold(footprint)
    this.#heldBytes += footprint.heap
    return (reply) => {
      memory.release(footprint)
      this.#heldBytes -= footprint.heap
      this.#serverState.stats.byCommand.onCommandEnded(call, this.client, performance.now())
      answer(reply)
    }
  }

  /** Sends a reply when it is ready, and starts no other command until then. */
  #replyLater(reply: Promise<Reply>): void {
    const answer = this.#deferReply()
    this.#isAwaitingReply = true
    void reply.catch(toFailureOrRethrow).then((value) => {
      this.#isAwaitingReply = false
      answer(value)
    })
  }

  #onReplyReady(): void {
    const next = this.#whenIdle
    if (next !== undefined && this.client.isIdle) {
      this.#whenIdle = undefined
      this.#runAndReply(next)
      this.#recordLatency()
    }
    this.#wake()
  }

  #readView(): CommittedReadView {
    this.#view ??= committedView(this.#serverState.driver.replicaForClientRead(), Date.now())
    return this.#view.resetMemoryBudget()
  }

  /** Returns the reply, or throws a `Refusal` if memory has no room to send it. */
  #reserveReplyMemory(view: CommittedReadView, reply: Reply): Reply {
    if (typeof reply !== 'object' || reply instanceof Uint8Array) return reply
    return reserveReplyMemory(view, reply, this.#serverState.backlogs.replies.taken)
  }

  /** Runs a scan. It returns a promise if it has more than one step. */
  #scan(command: ScanCommand, args: Arguments): Reply | Promise<Reply> {
    const view = committedView(this.#serverState.driver.replicaForClientRead(), Date.now())
    const steps = command.run(view, args, this.#serverState.cursors)
    const first = steps.next()
    if (first.done === true) return this.#reserveReplyMemory(view, first.value)
    return runScanIncrementally(steps, view).then((reply) => this.#reserveReplyMemory(view, reply))
  }
}

function outOfMemoryError(what: 'command' | 'transaction'): Refusal {
  return new Refusal(
    `OOM ${outOfMemoryMessage(`a ${what} of this size`, 'send several smaller ones')}`,
  )
}

function commandName(found: Found | Failure): string {
  if (found instanceof UnknownCommand) return found.command
  return found instanceof Failure ? '' : found.name
}

/** Runs the remaining steps of a scan, each in a turn of the event loop. Between them, what it has collected stays charged. */
async function runScanIncrementally(
  steps: Generator<void, Reply>,
  view: CommittedReadView,
): Promise<Reply> {
  const { requests } = view.committed.memory
  for (;;) {
    requests.hold(view.budget)
    await new Promise((resolve) => setImmediate(resolve))
    requests.release(view.budget)
    const step = steps.next()
    if (step.done === true) return step.value
  }
}
