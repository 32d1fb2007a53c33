/** What the argument of `import` names: standard input, a file, a directory of Redis, or a server. */
import { createReadStream } from 'node:fs'
import type { Stats } from 'node:fs'
import { stat } from 'node:fs/promises'
import path from 'node:path'

import { describeFileError } from '../config/yaml-file.ts'
import { databaseOf, databasePrefix } from '../core/data-types/keys/databases.ts'
import { HearsayError } from '../errors.ts'
import { latin1Of } from '../util/latin1.ts'
import { errorCodeOf } from '../store/durable-files.ts'
import { DYNAMODB_DATA_FILES } from './dynamodb.ts'
import { badFileError, BadLine, SkipReport } from './file-key.ts'
import type { FileKey, FileKeys, ReadOptions } from './file-key.ts'
import { consul } from './consul.ts'
import { hearsay } from './hearsay.ts'
import { readKeys } from './read-file.ts'
import { isMultiPartAofFile, findAofManifest } from './redis/files.ts'
import { readAppendOnlyDirectory, readSnapshot } from './redis/files.ts'
import { isServerUrl, parseServerAddress } from './redis/server-address.ts'
import type { ServerFlags } from './redis/server-address.ts'
import { checkSizes } from './sizes.ts'
import type { Chunks } from './text.ts'

export interface SourceOptions extends ReadOptions, ServerFlags {
  fromLine: number
  /** The TTL of the keys that have none in the source, from the moment when each is read. */
  ttlMs?: number
  /** Whether live data that cannot be imported is left out. Otherwise it is an error. */
  allowIncomplete?: boolean
}

/** A line of these forms can stand for data that it does not have. */
const FORMS_WITH_GAPS = new Set([hearsay.name, consul.name])

/** The keys of one source. It can be read only once. */
export class ImportSource {
  /** The name of the source in messages. */
  readonly name: string
  readonly skipReport = new SkipReport()
  /** The line of the latest key. */
  lines = 0
  expired = 0
  /** How far the fleet's time is ahead of this clock. */
  clockBehindMs = 0
  readonly #argument: string
  readonly #options: SourceOptions
  #read: FileKeys = { form: '', keys: [] }
  /** Undefined for a pipe. */
  #bytes: number | undefined
  #bytesRead = 0

  constructor(argument: string, options: SourceOptions) {
    this.#argument = argument
    this.#options = options
    this.name = argument === '-' ? 'standard input' : argument
  }

  /** Recognises the format. Most formats are also checked as a whole. */
  async open(onValidationProgress: (keys: number) => void): Promise<void> {
    const read = await this.#createReader({
      ...this.#options,
      onChecked: onValidationProgress,
    })
    try {
      this.#read = await read()
      this.#checkSizes()
      if (this.#options.allowIncomplete !== true)
        await this.#checkCompleteness(onValidationProgress)
    } catch (error) {
      throw this.addLocationToError(error, 'nothing was imported')
    }
    if (this.#read.warning !== undefined)
      this.#options.onWarning?.(`${this.name}: ${this.#read.warning}`)
    if (this.isLineOriented || this.#options.fromLine === 1) return
    throw new HearsayError(
      'BAD_ARGUMENT',
      `--from-line: ${this.formatName} has no lines; import all of it again`,
    )
  }

  /** Checks a file that is in memory as a whole. Keys of Redis that are too large are left out instead. */
  #checkSizes(): void {
    const { keys } = this.#read
    if (!Array.isArray(keys)) return
    const { fromLine, prefix } = this.#options
    for (const { line, key } of keys as FileKey[]) {
      if (line < fromLine) continue
      checkSizes({ line, key: prefix === undefined ? key : withPrefix(key, prefix) })
    }
  }

  /** Data of Redis and a file of lines are read once more for this. A pipe is checked while it is written. */
  async #checkCompleteness(onProgress: (keys: number) => void): Promise<void> {
    let checked = 0
    for await (const _ of this.#read.isRepeatable === true ? this.#read.keys : [])
      if (++checked % 1000 === 0) onProgress(checked)
    this.throwIfIncomplete()
    if (!FORMS_WITH_GAPS.has(this.formatName) || this.#bytes === undefined) return
    if (Array.isArray(this.#read.keys)) return
    const trial = new ImportSource(this.#argument, { ...this.#options, onWarning: () => undefined })
    trial.#read = await (await trial.#createReader(trial.#options))()
    try {
      for await (const _ of trial.keys()) if (++checked % 1000 === 0) onProgress(checked)
    } catch (error) {
      // A bad line is reported when the import gets there, so that --from-line can go on after it.
      if (trial.skipReport.liveKinds.size > 0) throw error
    }
  }

  /** Throws if live data has been left out so far. `line`: where that has just happened. */
  throwIfIncomplete(line?: number): void {
    const { liveKinds } = this.skipReport
    if (liveKinds.size === 0) return
    const reason = `cannot import ${this.skipReport.format(liveKinds)} (--allow-incomplete leaves that out)`
    throw line === undefined ? badFileError(reason) : new BadLine(line, reason)
  }

  close(): void {
    this.#read.close?.()
  }

  get formatName(): string {
    return this.#read.form
  }

  get isLineOriented(): boolean {
    return this.#read.positions === undefined
  }

  /** How much has been read, in bytes or in keys. */
  get progress(): { done: number; total: number | undefined } {
    if (this.isLineOriented) return { done: this.#bytesRead, total: this.#bytes }
    return { done: this.lines, total: this.#read.positions }
  }

  /** Skips expired values. Written, they would only delete the value that exists now. */
  async *keys(): AsyncGenerator<FileKey> {
    const { fromLine, prefix, ttlMs, allowIncomplete = false } = this.#options
    let readAt: number | undefined
    for await (const { line, key } of this.#read.keys) {
      this.lines = line
      if (!allowIncomplete) this.throwIfIncomplete(this.isLineOriented ? line : undefined)
      if (line < fromLine) continue
      // All lines of a large collection share one moment, so that it is kept or left out as a whole.
      if (key.continued !== true || readAt === undefined) readAt = Date.now() + this.clockBehindMs
      const now = readAt
      const siblings = key.siblings
        .map((one) => (ttlMs === undefined ? one : { expiresAt: now + ttlMs, ...one }))
        .filter(({ expiresAt }) => expiresAt === undefined || expiresAt > now)
      if (key.continued !== true) this.expired += key.siblings.length - siblings.length
      if (siblings.length === 0) continue
      const living = { ...key, siblings }
      yield { line, key: prefix === undefined ? living : withPrefix(living, prefix) }
    }
    if (!allowIncomplete) this.throwIfIncomplete()
  }

  /** Adds the place to an error, and `rest` after it. */
  addLocationToError(error: unknown, messageSuffix: string): unknown {
    if (!(error instanceof HearsayError)) {
      if (errorCodeOf(error) === undefined) return error
      return new HearsayError(
        'BAD_REQUEST',
        `${this.name}: ${describeFileError(error)}; ${messageSuffix}`,
        {
          cause: error,
        },
      )
    }
    const place = error instanceof BadLine ? `:${error.line}` : ''
    const message = `${this.name}${place}: ${error.message}; ${messageSuffix}`
    return new HearsayError(error.code, message, { cause: error })
  }

  /** Throws if there is nothing to read, before anything is read. */
  async #createReader(options: SourceOptions): Promise<() => Promise<FileKeys>> {
    const [argument, skipReport] = [this.#argument, this.skipReport]
    const isPropertiesFile = /\.properties(?:\.gz)?$/i.test(argument)
    const text = () => readKeys(this.#readChunks(), skipReport, { ...options, isPropertiesFile })
    if (argument === '-') return text
    const found = isServerUrl(argument) ? undefined : await this.#stat()
    // Standard input can be a socket, too, but no server listens there.
    if (found === undefined || (found.isSocket() && !/^\/dev\/(?:stdin|fd\/)/.test(argument))) {
      const address = parseServerAddress(argument, options)
      // Loaded only here, because the client library would slow down the start of every command.
      return async () =>
        (await import('./redis/server.ts')).readServer(address, skipReport, options)
    }
    if (found.isDirectory() || argument.endsWith('.aof.manifest')) {
      const manifest = found.isDirectory() ? this.#findManifest() : argument
      return () => readAppendOnlyDirectory(manifest, skipReport, options)
    }
    if (!found.isFile()) return text
    this.#bytes = found.size
    const whole = ` of an append-only file, of which this is only one: import the directory ${path.dirname(argument)}`
    if (isMultiPartAofFile(argument)) skipReport.addLive('other part', whole)
    return async () => (await readSnapshot(argument, skipReport, options)) ?? text()
  }

  async #stat(): Promise<Stats> {
    try {
      return await stat(this.#argument)
    } catch (error) {
      throw new HearsayError('BAD_REQUEST', `${this.name}: ${describeFileError(error)}`, {
        cause: error,
      })
    }
  }

  #findManifest(): string {
    let manifest: string | undefined
    try {
      manifest = findAofManifest(this.#argument)
    } catch (error) {
      throw this.addLocationToError(error, 'nothing was imported')
    }
    if (manifest !== undefined) return manifest
    const hint = this.#options.format === 'dynamodb' ? `; ${DYNAMODB_DATA_FILES}` : ''
    throw new HearsayError('BAD_REQUEST', `${this.name}: is a directory${hint}`)
  }

  async *#readChunks(): Chunks {
    const input = this.#argument === '-' ? process.stdin : createReadStream(this.#argument)
    for await (const chunk of input) {
      this.#bytesRead += (chunk as Buffer).length
      yield chunk as Buffer
    }
  }
}

/** The key stays in its database. An empty key stays empty, so that it is still refused. */
function withPrefix(imported: FileKey['key'], prefix: Uint8Array): FileKey['key'] {
  const { key: old } = imported
  if (old.length === 0) return imported
  const at = databasePrefix(databaseOf(latin1Of(old))).length
  const key = Buffer.concat([old.subarray(0, at), prefix, old.subarray(at)])
  return { ...imported, key }
}
