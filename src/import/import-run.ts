/**
 * Writes the keys of an import or a backup, each as a `KeyRestore`: the daemon decides about it in the transaction that
 * writes it. Many are sent before the first is answered, so that they share commits.
 *
 * Reading ends at the first line that cannot be read, and at the first key that the daemon refuses. Keys sent before
 * a bad line are always answered and counted. After a refused key some more may have been sent already: they are written,
 * so they are counted too.
 */
import type { ControlClient } from '../control/client/client.ts'
import type { GroupedWriteResult } from '../control/client/streaming-writes.ts'
import { RESTORE_BYTES } from '../control/format/limits.ts'
import type { ExistingKeyPolicy, KeyRestore, SkipCause } from '../api/key-restore.ts'
import { HearsayError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'
import { BadLine } from './file-key.ts'
import type { FileKey } from './file-key.ts'
import { RestoreBuilder } from './restores.ts'
import type { FileRestore } from './restores.ts'
import { quoteBytes } from '../text/escapes.ts'
import { formatCount } from '../text/quantities.ts'
import { formatTruncatedList } from '../text/some-of.ts'

/** A write that was sent: the first line of its key, and whether it is the first and the last of that key. */
interface SentWrite {
  line: number
  key: Uint8Array
  isFirst: boolean
  isLast: boolean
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
  MEMORY_FULL: 'make room in the memory of the daemon',
  OVERLOADED: 'wait until the daemon is less busy',
  STOPPING: 'start the daemon',
  STORE_FAILED: 'check the disk of the daemon',
}

function resumeAdvice(code: ErrorCode, line: number): string {
  const remedy = LINE_ERRORS.has(code) ? 'correct the line' : REMEDIES[code]
  return `To resume, ${remedy === undefined ? '' : `${remedy} and `}import again with --from-line ${line}`
}

function quoteKey(key: Uint8Array): string {
  return quoteBytes(Buffer.from(key))
}

type Outcome = SkipCause | 'written' | 'refused'

/** Whether the answer to a later write of a key decides about the key. A merge has written it if any write added something. */
function overrides(later: Outcome, earlier: Outcome): boolean {
  return earlier === 'written' ? later !== 'exists' : earlier === 'exists' && later === 'written'
}

type Keys = AsyncIterable<FileKey> | Iterable<FileKey>

interface ImportOptions {
  /** Whether the source has lines at which an import can resume. */
  lines: boolean
  existing: Exclude<ExistingKeyPolicy, 'extend'>
  /** Whether keys that only seem absent during the first sync are written. */
  force?: boolean | undefined
  /** Called for each key that is skipped because it exists. */
  onExists?: (key: Uint8Array) => void
  onWarning?: (text: string) => void
  /** Called at most once, at the end, if values with a TTL were written while the daemon doubted its clock. */
  onClockDoubt?: (reason: string) => void
}

export class ImportRun {
  /** How many keys the daemon has not written, by its reason. */
  readonly skipped: Record<SkipCause, number> = {
    exists: 0,
    expired: 0,
    superseded: 0,
    unfinished: 0,
  }
  readonly #client: ControlClient
  readonly #source: string
  readonly #options: ImportOptions
  readonly #builder: RestoreBuilder
  /** Sent and not yet answered, by number. The daemon bounds how many there are, but there may be very many. */
  readonly #inFlight = new Map<number, SentWrite>()
  #sent = 0
  /** What the answers so far say of the key that was answered last. */
  #outcome: Outcome = 'written'
  /** The key that is answered up to one of its writes, but not the last. */
  #openKey: SentWrite | undefined
  /** Large keys that may lack parts because this run has failed. */
  readonly #cutShort = new Set<string>()
  /** Large keys that another run has left unfinished. */
  readonly #unfinished: string[] = []
  #failure: Failure | undefined
  /** Why the source ended early, if no line is to blame. */
  #readError: HearsayError | undefined
  /** The warning for the first value that expires. */
  #clockDoubt: string | undefined
  #keys = 0
  /** Keys that were written although their line comes after the failed one. */
  #keysAfterFailure = 0

  /** `source` is the name of the file in messages. */
  constructor(client: ControlClient, source: string, options: ImportOptions) {
    this.#client = client
    this.#source = source
    this.#options = options
    const bytesMax = RESTORE_BYTES[client.isRemote ? 'url' : 'socket']
    this.#builder = new RestoreBuilder(options.existing, bytesMax)
  }

  /** How far the import has come, for the message after an error or an interrupt. */
  get progressMessage(): string {
    const [oldest] = this.#inFlight.values()
    const line = oldest?.line ?? this.#builder.openLine
    const advice =
      line === undefined || !this.#options.lines
        ? ''
        : `; to resume, import again with --from-line ${line}`
    return `imported until then: ${formatCount(this.#keys, 'key')}${this.#incompleteKeys}${advice}`
  }

  get #incompleteKeys(): string {
    const open = this.#openKey === undefined ? [] : [this.#openKey]
    const large = [...open, ...this.#inFlight.values()].filter((one) => !one.isFirst || !one.isLast)
    const names = new Set([...this.#cutShort, ...large.map(({ key }) => quoteKey(key))])
    if (names.size === 0) return ''
    return `; too large for one commit, and maybe incomplete until the next run: ${formatTruncatedList([...names])}`
  }

  /** How many keys were written. Throws BAD_IMPORT_LINE, or the code of the daemon's refusal, naming the line. */
  async run(keys: Keys, progressed: (keys: number) => void): Promise<number> {
    try {
      for await (const answer of this.#client.restoreKeys(
        this.#generateRestores(keys),
        this.#options.force,
      )) {
        this.#onResponse(answer)
        progressed(this.#keys)
      }
    } catch (error) {
      throw this.#addProgressToError(error)
    }
    if (this.#clockDoubt !== undefined) this.#options.onClockDoubt?.(this.#clockDoubt)
    if (this.#failure !== undefined) throw this.#rejectionError(this.#failure)
    if (this.#readError !== undefined) {
      const { code, message } = this.#readError
      throw new HearsayError(code, `${this.#source}: ${message}; ${this.progressMessage}`, {
        cause: this.#readError,
      })
    }
    if (this.#unfinished.length === 0) return this.#keys
    const message = `left incomplete by an interrupted run with another source: ${formatTruncatedList(this.#unfinished)}. Repeat that run, or add --overwrite`
    throw new HearsayError('BAD_REQUEST', `${message}; ${this.progressMessage}`)
  }

  #onResponse(answer: GroupedWriteResult): void {
    const isError = 'error' in answer
    if (!isError) this.#clockDoubt ??= answer.clockDoubt
    for (
      let number = answer.line - (isError ? 0 : answer.writes - 1);
      number <= answer.line;
      number++
    ) {
      const sent = this.#takeSentWrite(number)
      if (isError) this.#fail({ ...sent, error: answer.error })
      const outcome = isError ? 'refused' : (answer.skipped ?? 'written')
      if (sent.isFirst || overrides(outcome, this.#outcome)) {
        this.#outcome = outcome
        if (isError && !(sent.isFirst && sent.isLast)) this.#cutShort.add(quoteKey(sent.key))
      }
      this.#openKey = !sent.isLast && this.#outcome === 'written' ? sent : undefined
      if (sent.isLast) this.#count(sent)
    }
  }

  #takeSentWrite(sequenceNumber: number): SentWrite {
    const sent = this.#inFlight.get(sequenceNumber)
    if (sent === undefined)
      throw new HearsayError('DAEMON_FAILED', 'the daemon answered a write that was not sent')
    this.#inFlight.delete(sequenceNumber)
    return sent
  }

  #count({ line, key }: SentWrite): void {
    const outcome = this.#outcome
    if (outcome === 'refused') return
    if (outcome === 'written') return this.#countImportedKey(line)
    this.skipped[outcome]++
    if (outcome === 'exists') this.#options.onExists?.(key)
    if (outcome === 'unfinished') this.#unfinished.push(quoteKey(key))
    if (outcome !== 'superseded') return
    this.#options.onWarning?.(
      `${quoteKey(key)} is left out: another client deleted or replaced it while it was written`,
    )
  }

  #countImportedKey(line: number): void {
    const failed = this.#failure?.line ?? Number.POSITIVE_INFINITY
    if (line < failed) this.#keys++
    else this.#keysAfterFailure++
  }

  #fail(failure: Failure): void {
    if (this.#failure === undefined || failure.line < this.#failure.line) this.#failure = failure
  }

  async *#generateRestores(keys: Keys): AsyncGenerator<KeyRestore> {
    const builder = this.#builder
    try {
      for await (const key of keys) {
        if (this.#failure !== undefined) return
        for (const one of builder.add(key)) yield this.#noteSent(one)
      }
    } catch (error) {
      // The request ends in order, so that every write that was sent is counted.
      if (error instanceof BadLine) this.#fail({ line: error.line, error })
      else if (error instanceof HearsayError) this.#readError = error
      else throw error
      if (builder.isOpenKeyIncomplete) return
    }
    for (const one of builder.flush()) yield this.#noteSent(one)
  }

  #noteSent({ line, restore }: FileRestore): KeyRestore {
    const { key, offset = 0, more = false } = restore
    this.#inFlight.set(++this.#sent, { line, key, isFirst: offset === 0, isLast: !more })
    return restore
  }

  #rejectionError({ line, key, error }: Failure): HearsayError {
    const after =
      this.#keysAfterFailure === 0
        ? ''
        : `, and ${formatCount(this.#keysAfterFailure, 'key')} after it, which had been sent already`
    const before = `imported before this ${this.#options.lines ? 'line' : 'key'}: ${formatCount(this.#keys, 'key')}${after}${this.#incompleteKeys}`
    const advice = this.#options.lines
      ? `. ${resumeAdvice(error.code, Math.min(line, this.#builder.openLine ?? line))}`
      : ''
    const place = this.#options.lines || key === undefined ? line : ` key ${quoteKey(key)}`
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
