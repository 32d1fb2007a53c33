/** One streaming write request. `routes/write.ts` says what it promises. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { BlockOperation, DaemonMap, Operation, Written } from '../../api/daemon.ts'
import type { ByteQuota, MemoryReservation } from '../../core/memory/request-memory.ts'
import { HearsayError } from '../../errors.ts'
import { admitWrites } from './first-sync.ts'
import { WriteResponseBacklog } from './write-response-backlog.ts'
import { awaitConfirmations } from './confirm.ts'
import type { WaitQuery } from '../schemas/parameters.ts'
import { outOfMemoryError, overloadedError } from './context.ts'
import { encodeGroupedWriteResults, encodeLineError } from '../format/block-answers.ts'
import { formatStreamError } from '../format/http-errors.ts'
import {
  BODY_STALL_MS,
  CHUNK_BYTES,
  LINE_BYTES_MAX,
  TRANSACTION_BYTES_MAX,
  TRANSACTION_LINES_MAX,
  WRITE_BYTES_IN_FLIGHT_MAX,
  WRITE_DEADLOCK_MS,
  WRITE_LINES_IN_FLIGHT_MAX,
} from '../format/limits.ts'
import { LineSplitter, estimateParsedJsonBytes, type Line } from '../format/lines.ts'
import { startTtl } from '../format/mutation-json.ts'
import { parseMutationJson, parseRestoreJson } from '../format/request-lines.ts'

/** A line or a bulk write, between its write and its answer. They form a list in the order of the lines. */
interface PendingResponse {
  /** The numbers of its lines. */
  lines: number[]
  bytes: number
  answer: string | undefined
  next: PendingResponse | undefined
}

/** A bulk write (`writeBlock`) that still takes lines. */
interface OpenBulkWrite {
  pending: PendingResponse
  mutations: BlockOperation[]
}

interface Parts {
  map: DaemonMap
  input: ByteQuota
  /** The memory of the unfinished line. */
  memory: MemoryReservation
  backlogMemory: MemoryReservation
  /** Whether the request has a Content-Length. */
  isBounded: boolean
  signal: AbortSignal
  /** For all lines: `limits.siblings` does not apply. */
  anySiblings: boolean
  /** Whether lines share transactions and answers. */
  inBlocks?: boolean
  /** Whether each line is a whole key. Such lines are written in blocks. */
  wholeKeys?: boolean
  /** Whether writes that depend on absence are taken during the first sync. */
  force?: boolean
  /** How many peers must confirm each line. */
  waiting: WaitQuery
  request: IncomingMessage
  response: ServerResponse
  /** Called when all lines are answered, while trailers can still be added. Returns the end of the body. */
  beforeEnd?: () => string
}

export class StreamingWrite {
  readonly #parts: Parts
  readonly #splitter = new LineSplitter(LINE_BYTES_MAX)
  /** Lines that were read and wait until fewer are in progress. */
  #waiting: Line[] = []
  #waitingFrom = 0
  #oldest: PendingResponse | undefined
  #newest: PendingResponse | undefined
  /** Only within `#processWaitingLines`: a line never waits for later ones. */
  #bulkWrite: OpenBulkWrite | undefined
  #linesInFlight = 0
  #bytesInFlight = 0
  /** The part of the input budget that the unfinished line uses. */
  #reserved = 0
  /** Heap for each byte of the unfinished line, when it is parsed. */
  #heapFactor = 1
  #answers = ''
  #flushScheduled = false
  readonly #backlog: WriteResponseBacklog
  #hasOverflowed = false
  /** Runs while the body of a bounded request arrives. */
  #stallTimer: NodeJS.Timeout | undefined
  #stalledMs = 0
  /** The last line, if the write ends before its request. */
  #failure: unknown
  #inputEnded = false
  #finished = false

  constructor(parts: Parts) {
    this.#parts = parts
    const { response, input, backlogMemory: memory, isBounded: isCorked, beforeEnd } = parts
    const onDrain = (): void => this.#processWaitingLines()
    this.#backlog = new WriteResponseBacklog({
      response,
      input,
      memory,
      isCorked,
      onDrain,
      beforeEnd,
    })
  }

  start(): void {
    const { request, signal, isBounded } = this.#parts
    if (isBounded) this.#stallTimer = setInterval(() => this.#handleStalledClient(), BODY_STALL_MS)
    request.on('data', (chunk: Buffer) => this.#read(chunk))
    request.once('end', () => {
      if (this.#inputEnded) return
      this.#endInput()
      this.#waiting.push(...this.#splitter.end())
      this.#processWaitingLines()
    })
    // An aborted request has no `end` event. But its response closes too, and we notice it there.
    request.on('error', () => {})
    const abort = (): void => {
      this.#backlog.abandon()
      this.#stopReading(signal.reason)
    }
    signal.addEventListener('abort', abort)
    if (signal.aborted) abort()
  }

  #endInput(): void {
    this.#inputEnded = true
    clearInterval(this.#stallTimer)
    this.#backlog.uncork()
  }

  /** A client may be waiting for answers before it sends more, or be deadlocked with this write. */
  #handleStalledClient(): void {
    if (this.#oldest !== undefined) return
    // The first check after some progress may come at once, so it does not count.
    const stalledMs = this.#stalledMs
    this.#stalledMs += BODY_STALL_MS
    if (stalledMs > 0) this.#backlog.uncork()
    if (this.#hasOverflowed && stalledMs >= WRITE_DEADLOCK_MS)
      this.#stopReading(tooManyUnreadResponsesError())
  }

  #read(chunk: Buffer): void {
    const lines = this.#splitter.push(chunk)
    // Pushed one by one: a spread of very many lines would overflow the stack.
    for (const line of lines) this.#waiting.push(line)
    this.#reserveLineBufferMemory()
    this.#reserveParseMemory(chunk, lines.length > 0)
    this.#processWaitingLines()
  }

  /** A small unfinished line is part of the cost of a connection. A large one must reserve memory. */
  #reserveLineBufferMemory(): void {
    const carried = this.#splitter.bufferedBytes
    const want = carried > CHUNK_BYTES ? carried : 0
    if (want === this.#reserved) return
    if (this.#parts.input.tryTake(want - this.#reserved)) {
      this.#reserved = want
      return
    }
    this.#splitter.dropPartialLine()
    this.#releaseInputBudget()
  }

  /** Reserves the memory for parsing the unfinished line. It cannot wait for the end of the line, which is parsed at once. */
  #reserveParseMemory(chunk: Buffer, isNewLine: boolean): void {
    const { memory } = this.#parts
    const carried = this.#splitter.bufferedBytes
    if (isNewLine) this.#heapFactor = 1
    memory.release()
    if (carried === 0) return
    const part = chunk.subarray(-carried)
    this.#heapFactor = Math.max(this.#heapFactor, estimateParsedJsonBytes(part) / part.length)
    if (memory.grow({ heap: this.#heapFactor * carried, external: carried })) return
    this.#splitter.dropPartialLine('no-memory')
    this.#releaseInputBudget()
  }

  #releaseInputBudget(): void {
    this.#parts.input.tryTake(-this.#reserved)
    this.#reserved = 0
  }

  /** Starts as many lines as allowed, and reads on only if no line waits. */
  #processWaitingLines(): void {
    this.#stalledMs = 0
    while (this.#waitingFrom < this.#waiting.length && this.#hasRoom()) {
      const line = this.#waiting[this.#waitingFrom++]
      if (line !== undefined) this.#processLine(line)
    }
    this.#submitBulkWrite()
    if (this.#waitingFrom < this.#waiting.length) {
      this.#parts.request.pause()
      return
    }
    this.#waiting = []
    this.#waitingFrom = 0
    this.#parts.request.resume()
    if (this.#inputEnded && this.#oldest === undefined) this.#finish()
  }

  #hasRoom(): boolean {
    if (this.#bulkWrite !== undefined) return true
    return (
      !this.#backlog.isFull &&
      this.#linesInFlight < WRITE_LINES_IN_FLIGHT_MAX &&
      this.#bytesInFlight < WRITE_BYTES_IN_FLIGHT_MAX
    )
  }

  #processLine(line: Line): void {
    if (line.fault === undefined && (line.text === '' || line.text === '\r')) return
    let mutation: BlockOperation
    try {
      if (line.fault !== undefined) throw lineFaultError(line.fault)
      mutation =
        this.#parts.wholeKeys === true
          ? parseRestoreJson(line.text)
          : startTtl(parseMutationJson(line.text), this.#parts.map)
      if (this.#parts.force !== true) admitWrites(this.#parts.map, [mutation])
    } catch (error) {
      this.#submitBulkWrite()
      return this.#fail(this.#addLineToResponse(this.#enqueuePendingResponse(), line), error)
    }
    if (this.#parts.anySiblings) Object.assign(mutation, { anySiblings: true })
    if (this.#parts.inBlocks === true || mutation.op === 'restore')
      this.#addToBulkWrite(line, mutation)
    else this.#submitLine(line, mutation)
  }

  #submitLine(line: Line, mutation: Operation): void {
    const { map, waiting } = this.#parts
    const { number } = line
    const pending = this.#addLineToResponse(this.#enqueuePendingResponse(), line)
    const writing = map.write([mutation], this)
    const done = waiting.wait === undefined ? writing : this.#awaitPeerAcks(mutation.key, writing)
    done.then(
      ([written]) => this.#completeResponse(pending, JSON.stringify({ line: number, written })),
      (error: unknown) => this.#fail(pending, error),
    )
  }

  #addToBulkWrite(line: Line, mutation: BlockOperation): void {
    const bytes = (this.#bulkWrite?.pending.bytes ?? 0) + line.text.length
    if (bytes > TRANSACTION_BYTES_MAX) this.#submitBulkWrite()
    const { pending, mutations } = (this.#bulkWrite ??= {
      pending: this.#enqueuePendingResponse(),
      mutations: [],
    })
    this.#addLineToResponse(pending, line)
    mutations.push(mutation)
    if (mutations.length === TRANSACTION_LINES_MAX || pending.bytes >= TRANSACTION_BYTES_MAX)
      this.#submitBulkWrite()
  }

  #submitBulkWrite(): void {
    if (this.#bulkWrite === undefined) return
    const { pending, mutations } = this.#bulkWrite
    this.#bulkWrite = undefined
    this.#parts.map.writeBlock(mutations, this).then(
      (written) =>
        this.#completeResponse(pending, encodeGroupedWriteResults(pending.lines, written)),
      (error: unknown) => this.#fail(pending, error),
    )
  }

  async #awaitPeerAcks(key: Uint8Array, writing: Promise<Written[]>): Promise<Written[]> {
    const [written] = await writing
    const durableOn = await awaitConfirmations(this.#parts.map, key, written!, this.#parts.waiting)
    return [{ ...written!, ...(durableOn === undefined ? {} : { durableOn }) }]
  }

  #enqueuePendingResponse(): PendingResponse {
    const pending = { lines: [], bytes: 0, answer: undefined, next: undefined }
    if (this.#newest === undefined) this.#oldest = pending
    else this.#newest.next = pending
    this.#newest = pending
    return pending
  }

  #addLineToResponse(pending: PendingResponse, { number, text }: Line): PendingResponse {
    pending.lines.push(number)
    pending.bytes += text.length
    this.#linesInFlight += 1
    this.#bytesInFlight += text.length
    return pending
  }

  #fail(pending: PendingResponse, error: unknown): void {
    this.#completeResponse(
      pending,
      pending.lines.map((line) => encodeLineError(line, error)).join('\n'),
    )
  }

  #completeResponse(pending: PendingResponse, answer: string): void {
    pending.answer = answer
    while (this.#oldest?.answer !== undefined) {
      this.#answers += `${this.#oldest.answer}\n`
      this.#linesInFlight -= this.#oldest.lines.length
      this.#bytesInFlight -= this.#oldest.bytes
      this.#oldest = this.#oldest.next
    }
    if (this.#oldest === undefined) this.#newest = undefined
    // One commit settles many lines. Their answers are sent together: when all of them are known, and before anything else.
    if (this.#flushScheduled) return
    this.#flushScheduled = true
    process.nextTick(() => this.#flush())
  }

  #flush(): void {
    this.#flushScheduled = false
    const answers = this.#answers
    this.#answers = ''
    if (this.#finished) return
    this.#backlog.add(answers)
    this.#hasOverflowed ||= this.#backlog.isFull
    this.#processWaitingLines()
  }

  /** No new line is started. Lines in progress are answered, and then `failure` is sent. */
  #stopReading(failure: unknown): void {
    const { request, response } = this.#parts
    this.#failure ??= failure
    request.removeAllListeners('data')
    // Read the rest and ignore it. Otherwise a client that is still sending would never see the end of the answer.
    request.resume()
    this.#waiting = []
    this.#waitingFrom = 0
    this.#endInput()
    this.#releaseInputBudget()
    if (response.destroyed) this.#finished = true
    else if (this.#oldest === undefined) this.#finish()
  }

  #finish(): void {
    if (this.#finished) return
    this.#finished = true
    this.#releaseInputBudget()
    const last = this.#failure === undefined ? '' : formatStreamError(this.#failure)
    this.#backlog.endResponse(this.#answers + last)
  }
}

function tooManyUnreadResponsesError(): HearsayError {
  return new HearsayError(
    'BAD_REQUEST',
    'too many answers of this request are unread, so lines without an answer were not written: send fewer lines in one request, or read the answers while sending',
  )
}

function lineFaultError(fault: NonNullable<Line['fault']>): HearsayError {
  if (fault === 'dropped') return overloadedError('too many large values are arriving at once')
  if (fault === 'no-memory')
    return outOfMemoryError('a line of this size', 'send the value with PUT')
  if (fault === 'too-long') {
    return new HearsayError('VALUE_TOO_LARGE', `the line is longer than ${LINE_BYTES_MAX} bytes`)
  }
  return new HearsayError(
    'BAD_REQUEST',
    'the line is not UTF-8; for bytes that are not text, use keyBase64 and valueBase64',
  )
}
