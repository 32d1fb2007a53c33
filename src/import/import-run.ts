/**
 * Import: each key of a file becomes mutations in one streaming write request. Many are sent before the first is answered,
 * so that they share transactions and commits. Memory holds the unanswered mutations and what the reader of the file holds.
 *
 * A key replaces the value that the map has. A key with several values must end up with them as siblings. So only the first
 * replaces what is there. The others are written with a version token that was taken before: then no value replaces another.
 * The winner is written last, so that it wins again. To learn that token, everything sent before must be answered first; keys
 * of this kind are few.
 *
 * Reading ends at the first line that cannot be read, and at the first line that the daemon refuses. Mutations sent before
 * a bad line are always answered and counted. After a refused line some more may have been sent already: they are written,
 * so they are counted too.
 */
import type { ControlClient } from '../control/client/client.ts'
import type { GroupedWriteResult } from '../control/client/streaming-writes.ts'
import type { ImportedKey } from '../control/format/import-json.ts'
import type { Operation } from '../api/daemon.ts'
import { HearsayError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'
import { BadLine } from './file-key.ts'
import type { FileKey } from './file-key.ts'
import { quoteBytes } from '../text/escapes.ts'
import { formatCount } from '../text/quantities.ts'

/** A mutation that was sent: its line, its key, and whether it is the last of that key. */
interface SentMutation {
  line: number
  key: Uint8Array
  lastOfKey: boolean
}

interface Failure {
  line: number
  /** Absent if the line could not be read. */
  key?: Uint8Array
  error: HearsayError
}

/** The errors that the content of a line causes. */
const LINE_ERRORS: ReadonlySet<ErrorCode> = new Set([
  'BAD_IMPORT_LINE',
  'BAD_REQUEST',
  'BAD_ARGUMENT',
  'EMPTY_KEY',
  'RESERVED_KEY',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
  'WRITE_TOO_LARGE',
  'WRONG_KIND',
  'NOT_AN_INTEGER',
  'NOT_A_NUMBER',
  'FIXED_TTL',
  'OUT_OF_RANGE',
])

const REMEDIES: Partial<Record<ErrorCode, string>> = {
  NEEDS_UPGRADE: 'let the fleet switch to format 2',
  MEMORY_FULL: 'make room in the memory of the daemon',
  OVERLOADED: 'wait until the daemon is less busy',
  STOPPING: 'start the daemon',
  STORE_FAILED: 'check the disk of the daemon',
}

function resumeAdvice(code: ErrorCode, line: number): string {
  const remedy = LINE_ERRORS.has(code) ? 'correct the line' : REMEDIES[code]
  return `To resume, ${remedy === undefined ? '' : `${remedy} and `}import again with --from-line ${line}`
}

interface ImportOptions {
  /** Whether the source has lines at which an import can resume. */
  lines: boolean
  /** Called at most once, at the end, if values with a TTL were written while the daemon doubted its clock. */
  onClockDoubt?: (reason: string) => void
}

export class ImportRun {
  readonly #client: ControlClient
  readonly #source: string
  readonly #hasLines: boolean
  readonly #onClockDoubt: ImportOptions['onClockDoubt']
  /** Sent and not yet answered, by number. The daemon bounds how many there are, but there may be very many. */
  readonly #inFlight = new Map<number, SentMutation>()
  #sent = 0
  #whenIdle: (() => void) | undefined
  #failure: Failure | undefined
  /** Why the source ended early, if no line is to blame. */
  #readError: HearsayError | undefined
  /** The warning for the first value that expires. */
  #clockDoubt: string | undefined
  #keys = 0
  /** Keys that were written although their line comes after the failed one. */
  #keysAfterFailure = 0

  /** `source` is the name of the file in messages. */
  constructor(client: ControlClient, source: string, { lines, onClockDoubt }: ImportOptions) {
    this.#client = client
    this.#source = source
    this.#hasLines = lines
    this.#onClockDoubt = onClockDoubt
  }

  /** How far the import has come, for the message after an error or an interrupt. */
  get progressMessage(): string {
    const [oldest] = this.#inFlight.values()
    const advice =
      oldest === undefined || !this.#hasLines
        ? ''
        : `; to resume, import again with --from-line ${oldest.line}`
    return `imported until then: ${formatCount(this.#keys, 'key')}${advice}`
  }

  /** How many keys were written. Throws BAD_IMPORT_LINE, or the code of the daemon's refusal, naming the line. */
  async run(
    keys: AsyncIterable<FileKey> | Iterable<FileKey>,
    progressed: (keys: number) => void,
  ): Promise<number> {
    try {
      const answers = this.#client.writeBlocks(this.#generateMutations(keys), { anySiblings: true })
      for await (const answer of answers) {
        this.#onResponse(answer)
        if (this.#inFlight.size === 0) this.#whenIdle?.()
        progressed(this.#keys)
      }
    } catch (error) {
      throw this.#addProgressToError(error)
    }
    if (this.#clockDoubt !== undefined) this.#onClockDoubt?.(this.#clockDoubt)
    if (this.#failure !== undefined) throw this.#rejectionError(this.#failure)
    if (this.#readError === undefined) return this.#keys
    const { code, message } = this.#readError
    throw new HearsayError(code, `${this.#source}: ${message}; ${this.progressMessage}`, {
      cause: this.#readError,
    })
  }

  #onResponse(answer: GroupedWriteResult): void {
    if ('error' in answer)
      return this.#fail({ ...this.#takeSentMutation(answer.line), error: answer.error })
    this.#clockDoubt ??= answer.clockDoubt
    for (let number = answer.line - answer.writes + 1; number <= answer.line; number++) {
      const { line, lastOfKey } = this.#takeSentMutation(number)
      if (lastOfKey) this.#countImportedKey(line)
    }
  }

  #takeSentMutation(sequenceNumber: number): SentMutation {
    const sent = this.#inFlight.get(sequenceNumber)
    if (sent === undefined)
      throw new HearsayError('DAEMON_FAILED', 'the daemon answered a write that was not sent')
    this.#inFlight.delete(sequenceNumber)
    return sent
  }

  #countImportedKey(line: number): void {
    const failed = this.#failure?.line ?? Number.POSITIVE_INFINITY
    if (line < failed) this.#keys++
    else if (line > failed) this.#keysAfterFailure++
  }

  #fail(failure: Failure): void {
    if (this.#failure === undefined || failure.line < this.#failure.line) this.#failure = failure
    this.#whenIdle?.()
  }

  async *#generateMutations(
    keys: AsyncIterable<FileKey> | Iterable<FileKey>,
  ): AsyncGenerator<Operation> {
    let firstLine = 0
    for await (const { line, key } of this.#readUntilError(keys)) {
      if (this.#failure !== undefined) return
      if (key.continued !== true || firstLine === 0) firstLine = line
      // A push that is repeated adds its element twice. So a list resumes at its first line, which empties it.
      const isPush = key.operations?.some(({ op }) => op === 'rpush') === true
      const hasSiblings = key.operations === undefined && key.siblings.length > 1
      const token = hasSiblings ? await this.#fetchVersionToken(key.key) : undefined
      // `yield*` would add promises for each mutation.
      for (const one of this.#keyMutations(isPush ? firstLine : line, key, token)) yield one
    }
  }

  async *#readUntilError(
    keys: AsyncIterable<FileKey> | Iterable<FileKey>,
  ): AsyncGenerator<FileKey> {
    try {
      yield* keys
    } catch (error) {
      // The request ends in order, so that every write that was sent is counted.
      if (error instanceof BadLine) this.#fail({ line: error.line, error })
      else if (error instanceof HearsayError) this.#readError = error
      else throw error
    }
  }

  *#keyMutations(
    line: number,
    { key, siblings, operations, continued }: ImportedKey,
    token: string | undefined,
  ): Generator<Operation> {
    if (operations !== undefined) {
      for (const [i, operation] of operations.entries()) {
        if (this.#failure !== undefined) return
        const lastOfKey = i === operations.length - 1 && continued !== true
        this.#inFlight.set(++this.#sent, { line, key, lastOfKey })
        yield operation
      }
      return
    }
    for (const [i, { value, expiresAt, fixed }] of siblings.toReversed().entries()) {
      if (this.#failure !== undefined) return
      this.#inFlight.set(++this.#sent, { line, key, lastOfKey: i === siblings.length - 1 })
      yield {
        op: 'put',
        key,
        value,
        ...(expiresAt === undefined ? {} : { expiresAt }),
        ...(fixed && { fixed }),
        // Without a token, because a token may not name all values that are there.
        ...(token === undefined || i === 0 ? {} : { token }),
      }
    }
  }

  /** A token for all values of the key. If the key is not there, a delete that removes nothing gives one. */
  async #fetchVersionToken(key: Uint8Array): Promise<string> {
    while (this.#inFlight.size > 0 && this.#failure === undefined) {
      await new Promise<void>((resolve) => (this.#whenIdle = resolve))
    }
    // From a listing: it does not bring the values, which may be very large.
    for await (const listed of await this.#client.list({ prefix: key, limit: 1 })) {
      if (Buffer.compare(listed.key, key) === 0) return listed.token
    }
    return (await this.#client.delete(key)).token
  }

  #rejectionError({ line, key, error }: Failure): HearsayError {
    const after =
      this.#keysAfterFailure === 0
        ? ''
        : `, and ${formatCount(this.#keysAfterFailure, 'key')} after it, which had been sent already`
    const before = `imported before this ${this.#hasLines ? 'line' : 'key'}: ${formatCount(this.#keys, 'key')}${after}`
    const advice = this.#hasLines ? `. ${resumeAdvice(error.code, line)}` : ''
    const place =
      this.#hasLines || key === undefined ? line : ` key ${quoteBytes(Buffer.from(key))}`
    const message = `${this.#source}:${place}: ${error.message}; ${before}${advice}`
    return new HearsayError(error.code, message, { cause: error })
  }

  /** The request or the file failed: add how far the import came. */
  #addProgressToError(error: unknown): unknown {
    if (error instanceof HearsayError) {
      if (error.code === 'NO_DAEMON' && this.#sent === 0) return error
      const message = `${error.message}; ${this.progressMessage}`
      return new HearsayError(error.code, message, { cause: error })
    }
    const { code, message } = error as NodeJS.ErrnoException
    if (code === undefined) return error
    return new HearsayError('BAD_REQUEST', `${this.#source}: ${message}; ${this.progressMessage}`, {
      cause: error,
    })
  }
}
