import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { Command } from 'commander'

import { reasonOf } from '../../config/yaml-file.ts'
import type { ControlClient } from '../../control/client.ts'
import { HearsayError } from '../../errors.ts'
import { codeOf } from '../../store/durable-files.ts'
import { formatKey } from '../bytes.ts'
import { parseCount, withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { Import } from '../import/import-run.ts'
import { BadLine, LeftOut } from '../import/file-key.ts'
import type { FileKey } from '../import/file-key.ts'
import { readKeys } from '../import/read-file.ts'
import type { Chunks } from '../import/text.ts'
import { whenInterrupted } from '../interrupt.ts'
import { LineWriter, printJson, say } from '../output.ts'
import { Progress } from '../progress.ts'
import { count } from '../words.ts'

interface Options extends GlobalOptions {
  dryRun?: boolean
  fromLine?: string
}

export function importCommand(): Command {
  const command = new Command('import')
    .description(
      'write the keys of a file: an export, JSON, .env, CSV, or from Redis, Consul or etcd',
    )
    .argument('<file>', 'a file of "export", or another format below; "-" reads standard input')
    .option('--dry-run', 'print the keys of the file, but write nothing')
    .option('--from-line <n>', 'begin at this line, to continue an import')
    .action(async (file: string, _options: unknown, self: Command) =>
      runImport(file, self.optsWithGlobals<Options>()),
    )
    .addHelpText(
      'after',
      `
Reads what "export" writes, with all concurrent values, and:
  {"key": K, "value": V}    one a line or in a list; "keyBase64" and
                            "valueBase64" are for bytes that are not text,
                            "expiresAt" (milliseconds since 1970) is the time
                            when the value expires
  {"K": "V", ...}           one object with many keys; the values are strings
  [{"name": K, "value": V}] a list, as Kubernetes and AWS have it
  Consul                    consul kv export
  etcd                      etcdctl get --prefix "" --write-out=json
  Redis                     an append-only file, or commands as people type
                            them: SET greeting "hello" EX 60
  .env                      NAME=value
  CSV                       two columns; the first line is key,value or
                            name,value
The file may be compressed with gzip. The output names the format that was
recognised. --dry-run prints the keys and writes nothing.

Imported keys replace existing ones. Other keys stay, and expired values are
skipped. The import ends at the first bad line, with exit code 1: the lines
before it are imported. Correct the line, and continue there with --from-line.`,
    )
  return withExamples(command, [
    'hearsay import backup.ndjson.gz',
    'consul kv export | hearsay import - --dry-run',
    'hearsay import commands.txt     # SET greeting hello',
    `echo '{"key": "greeting", "value": "hello"}' | hearsay import -`,
    'hearsay --socket A export | hearsay --socket B import -',
  ])
}

/** The result of an import or a dry run. */
interface Result {
  keys: number
  /** The line of the last key. */
  lines: number
  form: string
  expired: number
}

async function runImport(file: string, options: Options): Promise<void> {
  const fromLine = options.fromLine === undefined ? 1 : parseCount(options.fromLine, '--from-line')
  const source = new Source(file, fromLine)
  const result =
    options.dryRun === true
      ? await source.show(options.json !== true)
      : await withClient(options, (client) => source.importTo(client))
  source.sayWhatIsLeftOut()
  if (options.json === true) return printJson(result)
  const done = options.dryRun === true ? 'would import' : 'imported'
  say(`${done} ${count(result.keys, 'key')}, read as ${result.form}`)
}

/** A file that is read once. */
class Source {
  readonly #file: string
  readonly #name: string
  readonly #fromLine: number
  readonly #leftOut = new LeftOut()
  #bytesRead = 0
  #lines = 0
  #expired = 0

  constructor(file: string, fromLine: number) {
    this.#file = file
    this.#name = file === '-' ? 'standard input' : file
    this.#fromLine = fromLine
  }

  async importTo(client: ControlClient): Promise<Result> {
    // First of all: is there a daemon, and how large is the file?
    await client.ready()
    const size = await sizeOf(this.#file)
    const run = new Import(client, this.#name, { lines: true })
    const forget = whenInterrupted(() => say(`interrupted; ${run.soFar}`))
    const progress = new Progress('importing', size)
    try {
      const { form, keys } = await this.#open()
      const written = await run.run(this.#living(keys), (done) =>
        progress.at(this.#bytesRead, done),
      )
      return { keys: written, lines: this.#lines, form, expired: this.#expired }
    } finally {
      progress.stop()
      forget()
    }
  }

  /** Prints the keys if the user asked for it. */
  async show(print: boolean): Promise<Result> {
    await sizeOf(this.#file)
    const { form, keys } = await this.#open()
    const lines = new LineWriter()
    let found = 0
    try {
      for await (const { key } of this.#living(keys)) {
        if (key.continued === true) continue
        found++
        if (print) await lines.write(formatKey(key.key, 'text'))
      }
    } catch (error) {
      throw this.#explained(error, `before it: ${count(found, 'key')}`)
    } finally {
      await lines.flush()
    }
    return { keys: found, lines: this.#lines, form, expired: this.#expired }
  }

  sayWhatIsLeftOut(): void {
    if (this.#expired > 0) this.#leftOut.add('expired value', '', this.#expired)
    const all = Array.from(this.#leftOut.counts, ({ one, why, count: n }) => count(n, one) + why)
    if (all.length > 0) say(`left out: ${all.join('; ')}`)
  }

  async #open(): Promise<{ form: string; keys: AsyncIterable<FileKey> | Iterable<FileKey> }> {
    try {
      return await readKeys(this.#chunks(), this.#leftOut)
    } catch (error) {
      throw this.#explained(error, 'nothing was imported')
    }
  }

  #explained(error: unknown, rest: string): unknown {
    if (!(error instanceof HearsayError)) {
      if (codeOf(error) === undefined) return error
      return new HearsayError('BAD_REQUEST', `${this.#name}: ${reasonOf(error)}; ${rest}`, {
        cause: error,
      })
    }
    const place = error instanceof BadLine ? `:${error.line}` : ''
    const message = `${this.#name}${place}: ${error.message}; ${rest}`
    return new HearsayError(error.code, message, { cause: error })
  }

  async *#chunks(): Chunks {
    const input = this.#file === '-' ? process.stdin : createReadStream(this.#file)
    for await (const chunk of input) {
      this.#bytesRead += (chunk as Buffer).length
      yield chunk as Buffer
    }
  }

  /** Skips expired values. Written, they would only delete the value that exists now. */
  async *#living(keys: AsyncIterable<FileKey> | Iterable<FileKey>): AsyncGenerator<FileKey> {
    for await (const { line, key } of keys) {
      this.#lines = line
      if (line < this.#fromLine) continue
      const now = Date.now()
      const siblings = key.siblings.filter(
        ({ expiresAt }) => expiresAt === undefined || expiresAt > now,
      )
      if (key.continued !== true) this.#expired += key.siblings.length - siblings.length
      if (siblings.length > 0) yield { line, key: { ...key, siblings } }
    }
  }
}

/** `undefined` if the input has no size: standard input, a pipe. */
async function sizeOf(file: string): Promise<number | undefined> {
  if (file === '-') return undefined
  try {
    const found = await stat(file)
    if (found.isDirectory()) throw new HearsayError('BAD_REQUEST', `${file}: is a directory`)
    return found.isFile() ? found.size : undefined
  } catch (error) {
    if (error instanceof HearsayError) throw error
    throw new HearsayError('BAD_REQUEST', `${file}: ${reasonOf(error)}`, { cause: error })
  }
}
