/**
 * The bytes of one client.
 *
 * A blocking client sends its whole pipeline before it reads, so unread replies must not stop the reading. They are buffered,
 * as by Redis. When their backlog is full, further commands are buffered and run later. Only when that backlog is full too,
 * the reading stops: a client that reads is slowed down by that, and one that does not is disconnected.
 *
 * The reading also stops while commands wait for the daemon. That ends without the client.
 */
import type { Socket } from 'node:net'
import { Reservation } from '../../core/map/request-memory.ts'
import { Backlog } from './backlog.ts'
import type { ServerState } from '../server-state.ts'
import { Execution } from './execution.ts'
import { ProtocolFault, RequestParser, UNAUTHENTICATED_LIMITS } from '../resp/parser.ts'
import { Failure, isPooled, Output } from '../resp/reply.ts'

/** Answers that are made before the first of them is sent. */
const OUTPUT_BYTES_MAX = 1024 * 1024
/** A client that reads nothing for this long, although there is something to read, is disconnected. */
const STALL_MS = 60_000
/** The same while both of its backlogs are full. */
const DEADLOCK_MS = 5_000
/**
 * Messages do not wait for their reader. One that lags behind by so much is disconnected, as by Redis, also if they wait
 * behind an answer.
 */
const UNREAD_BYTES_MAX = 32 * 1024 * 1024

const REASONS = {
  stalled: 'it does not read its replies',
  pipeline:
    'its pipeline does not fit into the buffers, and it does not read its replies. Send fewer commands at once',
  subscriber: `more than ${UNREAD_BYTES_MAX >> 20} MiB of messages wait for it`,
}

export interface ConnectionOptions {
  address: string
  needsPassword: boolean
  isReadOnly?: boolean
  stallMs?: number
}

export class Connection {
  readonly #socket: Socket
  readonly #serverState: ServerState
  readonly #execution: Execution
  readonly #parser: RequestParser
  readonly #output = new Output()
  readonly #replies: Backlog
  readonly #commands: Backlog
  readonly #stallMs: number
  /** Of the socket; 0 for none. */
  #timeoutMs = 0
  #isFlushing = false
  /** The next piece of the backlog waits until other clients have had their turn. */
  #isYielding = false
  /** Accepts no more commands, and ends with the last answer. */
  #isEnding = false
  /** The client sends nothing more, and may still read. */
  #hasAll = false

  constructor(
    socket: Socket,
    serverState: ServerState,
    { address, needsPassword, isReadOnly = false, stallMs = STALL_MS }: ConnectionOptions,
  ) {
    this.#socket = socket
    this.#serverState = serverState
    this.#stallMs = stallMs
    this.#replies = new Backlog(serverState.backlogs.replies)
    this.#commands = new Backlog(serverState.backlogs.commands)
    const execution = new Execution(serverState, {
      output: this.#output,
      address,
      localAddress:
        socket.localPort === undefined ? address : `${socket.localAddress}:${socket.localPort}`,
      isAuthenticated: !needsPassword,
      isReadOnly,
      wake: () => this.#soon(),
      end: () => (this.#isEnding = true),
      kill: () => {
        this.#isEnding = true
        socket.destroy()
      },
      isLeaving: () => this.#hasAll || socket.destroyed,
    })
    this.#execution = execution
    const { client } = execution
    serverState.enter(client)
    this.#parser = new RequestParser(
      () => (client.isAuthenticated ? serverState.limits : UNAUTHENTICATED_LIMITS),
      serverState.input,
      new Reservation(serverState.memory),
    )
    socket.on('data', (chunk) => {
      serverState.stats.inputBytes += chunk.length
      if (this.#isEnding) return
      if (this.#commands.bytes === 0) this.#commands.keep(chunk)
      else this.#commands.copy(chunk)
      this.#work()
    })
    socket.on('end', () => {
      this.#hasAll = true
      this.#work()
    })
    socket.on('drain', () => {
      this.#setTimeout(0)
      this.#work()
    })
    socket.on('timeout', () => this.#timedOut())
    socket.on('error', () => socket.destroy())
    socket.on('close', () => {
      this.#isEnding = true
      this.#parser.release()
      client.discard()
      this.#replies.clear()
      this.#commands.clear()
      client.unsubscribeAll()
      serverState.leave(client)
    })
  }

  /** Has authenticated, or needs no password. */
  get isAuthenticated(): boolean {
    return this.#execution.client.isAuthenticated
  }

  /** Answers the commands in progress, and ends. */
  end(): void {
    this.#isEnding = true
    this.#work()
  }

  /** Whether commands have to wait until the client reads. Before the password it gets no share of the budgets. */
  get #isBlocked(): boolean {
    const mayBuffer = this.#execution.client.isAuthenticated && this.#replies.hasRoom
    return this.#socket.writableNeedDrain && !mayBuffer
  }

  /** Whether the reading has to wait until the client reads. */
  get #isFull(): boolean {
    const mayBuffer = this.#execution.client.isAuthenticated && this.#commands.hasRoom
    return this.#isBlocked && !mayBuffer && !this.#isEnding
  }

  /** All answers of one turn are sent in one write. */
  #soon(): void {
    if (this.#isFlushing) return
    this.#isFlushing = true
    process.nextTick(() => {
      this.#isFlushing = false
      this.#work()
    })
  }

  #work(): void {
    const execution = this.#execution
    const { client } = execution
    const socket = this.#socket
    let hasNews = false
    while (!this.#isEnding && !execution.isBusy && !this.#isBlocked) {
      if (!this.#next() && !this.#feed()) {
        this.#isEnding = this.#hasAll && this.#commands.bytes === 0
        break
      }
      if (this.#output.bytes >= OUTPUT_BYTES_MAX) hasNews = this.#flush()
    }
    hasNews = this.#flush() || hasNews
    this.#watchReader(hasNews)
    if (this.#isEnding) {
      // The rest is read and dropped, or a blocking client would never get to its replies.
      this.#commands.clear()
      socket.resume()
      if (client.isQuiet && this.#replies.bytes === 0) socket.destroySoon()
      // The transaction that was in progress may have subscribed since the connection closed.
      if (socket.closed) client.unsubscribeAll()
      return
    }
    const wantsMore = this.#isBlocked ? !this.#isFull : this.#commands.bytes === 0
    if (execution.isBusy || !wantsMore) socket.pause()
    else if (socket.isPaused()) socket.resume()
  }

  /** Whether there was a command. */
  #next(): boolean {
    try {
      const request = this.#parser.next()
      if (request === undefined) return false
      this.#execution.execute(request)
    } catch (error) {
      if (!(error instanceof ProtocolFault)) throw error
      this.#execution.client.reject('', new Failure(`ERR Protocol error: ${error.message}`))
      this.#isEnding = true
    }
    return true
  }

  /** Whether the parser got more bytes. */
  #feed(): boolean {
    const piece = this.#isYielding ? undefined : this.#commands.shift()
    if (piece === undefined) return false
    // The socket and the backlog make only Buffers.
    this.#parser.feed(piece as Buffer)
    if (this.#commands.bytes > 0) {
      this.#isYielding = true
      setImmediate(() => {
        this.#isYielding = false
        this.#work()
      })
    }
    return true
  }

  /** Whether there were new replies. */
  #flush(): boolean {
    const { bytes } = this.#output
    this.#serverState.stats.outputBytes += bytes
    const pieces = this.#output.take()
    const socket = this.#socket
    const replies = this.#replies
    if (socket.destroyed) return false
    // TLS would copy all of a large reply at once.
    if (replies.bytes === 0 && !socket.writableNeedDrain && bytes <= 2 * OUTPUT_BYTES_MAX) {
      if (pieces.length > 1) socket.cork()
      for (const piece of pieces) socket.write(piece)
      if (pieces.length > 1) socket.uncork()
    } else {
      for (const piece of pieces) {
        if (isPooled(piece)) replies.copy(piece)
        else replies.keep(piece)
      }
      socket.cork()
      while (replies.bytes > 0 && !socket.writableNeedDrain) socket.write(replies.shift()!)
      socket.uncork()
    }
    const { subscribed, messageBytes } = this.#execution.client
    const unread = socket.writableLength + replies.bytes + messageBytes
    if (unread > UNREAD_BYTES_MAX && subscribed > 0) this.#disconnect('subscriber')
    return pieces.length > 0
  }

  /** The time begins again with each new reply. */
  #watchReader(hasNews: boolean): void {
    if (!this.#socket.writableNeedDrain) return
    const ms = this.#isFull ? Math.min(DEADLOCK_MS, this.#stallMs) : this.#stallMs
    if (hasNews || ms !== this.#timeoutMs) this.#setTimeout(ms)
  }

  #setTimeout(ms: number): void {
    this.#timeoutMs = ms
    this.#socket.setTimeout(ms)
  }

  #timedOut(): void {
    if (this.#isFull) return this.#disconnect('pipeline')
    if (this.#timeoutMs === this.#stallMs) return this.#disconnect('stalled')
    // Other clients have made room meanwhile.
    this.#timeoutMs = 0
    this.#work()
  }

  #disconnect(reason: keyof typeof REASONS): void {
    const { id, address, name } = this.#execution.client
    const fields = {
      client: { id, address, name },
      replyBytes: this.#socket.writableLength + this.#replies.bytes,
      commandBytes: this.#commands.bytes,
    }
    const message = `a Redis client was disconnected: ${REASONS[reason]}`
    this.#serverState.disconnects.warn(reason, fields, message)
    this.#socket.destroy()
  }
}
