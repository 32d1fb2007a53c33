/**
 * Recognises the format of a file by its beginning, and reads keys from it.
 *
 * A file with one JSON object per line is read line by line, whatever its size. Every other file is read completely before
 * the first key is returned: if a part of it cannot be read, nothing is imported.
 */
import { isUtf8 } from 'node:buffer'

import { parseJson } from '../../control/json.ts'
import { LINE_BYTES_MAX } from '../../control/limits.ts'
import { LineSplitter } from '../../control/lines.ts'
import type { Line } from '../../control/lines.ts'
import type { HearsayError } from '../../errors.ts'
import { consul } from './consul.ts'
import { isSeparatorLine, looksLikeCsv, readCsv } from './csv.ts'
import { looksLikeEnvFile, readEnvFile } from './env-file.ts'
import { etcd } from './etcd.ts'
import { BadLine, badFile, onLine } from './file-key.ts'
import type { FileKey, FileKeys, JsonForm, LeftOut, ReadOptions } from './file-key.ts'
import { hearsay } from './hearsay.ts'
import { jsonFormOf, readDocument, readWith } from './json-document.ts'
import { readLongLine } from './long-line.ts'
import { commandFormOf } from './redis/command-file.ts'
import { readPipedSnapshot } from './redis/files.ts'
import { loadCommands } from './redis/load.ts'
import { isRdb } from './redis/rdb.ts'
import { peek, utf8Of } from './text.ts'
import type { Chunks } from './text.ts'

/** The beginning of the file, by which its format is recognised. */
const HEAD_BYTES_MAX = 64 * 1024

/** Largest file that is read completely, in bytes. The longest string of the engine is twice as long. */
const DOCUMENT_BYTES_MAX = 256 * 1024 * 1024

/** Of a key with all its concurrent values, which are in memory then: the largest buffer of every engine. */
const LONG_LINE_BYTES_MAX = 4 * 1024 * 1024 * 1024 - 1

/** Blank lines and comments, then the first line with content, and whether that line is complete. */
const TELLING = /^(?:\s|#[^\r\n]*(?=[\r\n]))*([^\r\n]*)(\n|\r[^])?/

/** The names of the first two fields, in a line that is too long to be read completely. */
const FIELDS = /^\{\s*"(\w+)"\s*:\s*(?:"(?:[^"\\]|\\.)*"|\d+)\s*,\s*"(\w+)"/

/** Throws BAD_IMPORT_LINE. */
export async function readKeys(
  input: Chunks,
  leftOut: LeftOut,
  options: ReadOptions = {},
): Promise<FileKeys> {
  const { head, all } = await peek(
    utf8Of(input),
    (bytes) =>
      bytes.length >= HEAD_BYTES_MAX || TELLING.exec(bytes.toString('latin1'))?.[2] !== undefined,
  )
  if (isRdb(head)) return readPipedSnapshot(all, leftOut, options)
  const [, line = '', end] = TELLING.exec(head.toString('utf8')) ?? []
  if (line === '') return { form: 'an empty file', keys: [] }
  const whole = end !== undefined || head.length < HEAD_BYTES_MAX
  if (/^(?:\{|\[(?![\w .-]+\]\s*$))/.test(line)) {
    // Old programs of the Mac end lines with a single carriage return. JSON has none inside its strings.
    const text =
      head.includes(0x0a) || !/\r[^]/.test(head.toString('latin1')) ? all : withLineFeeds(all)
    const form = whole ? formOfLine(line) : formOfFields(line)
    if (form !== undefined) return { form: form.name, keys: keysOfLines(text, form, leftOut) }
    const { form: name, keys } = readDocument(await textOf(text), leftOut)
    return { form: name, keys: distinct(keys) }
  }
  const commands = commandFormOf(line)
  if (commands !== undefined) return loadCommands(all, commands, leftOut, options)
  if (/^file \S+ seq \d+ type \w/.test(line)) {
    throw badFile('it is only the list of the files that have the data: import their directory')
  }
  if (line.includes('\0')) throw unknownKind(line)
  if (looksLikeEnvFile(line) && !isSeparatorLine(line))
    return { form: 'a .env file', keys: distinct(readEnvFile(await textOf(all))) }
  if (looksLikeCsv(line)) return { form: 'CSV', keys: distinct(readCsv(await textOf(all))) }
  throw unknownKind(line)
}

function unknownKind(line: string): HearsayError {
  return badFile(
    `${nameOf(line)}, which import cannot read. It reads what "hearsay export" writes, JSON objects with "key" and "value", ` +
      'exports of Consul and etcd, snapshots and commands of Redis, .env files, and CSV with the columns key and value',
  )
}

/** If a key has two values, nobody can tell which one is right. */
function distinct(keys: FileKey[]): FileKey[] {
  const lines = new Map<string, number>()
  for (const { line, key } of keys) {
    const name = Buffer.from(key.key).toString('latin1')
    if (name === '') throw new BadLine(line, 'the key is empty')
    const before = lines.get(name)
    if (before !== undefined) {
      const shown = JSON.stringify(Buffer.from(key.key).toString('utf8'))
      throw new BadLine(line, `the key ${shown} is already on line ${before}; keep one of them`)
    }
    lines.set(name, line)
  }
  return keys
}

function nameOf(line: string): string {
  if (/\0ustar/.test(line)) return 'it is a tar archive'
  if (line.includes('\0') || line.includes('\uFFFD'))
    return 'it is binary, or text in an old code page'
  if (line.startsWith('<')) return 'it looks like XML'
  if (/^(?:\/[/*]|```)/.test(line)) return `its first line begins with ${line.slice(0, 2)}`
  if (line.startsWith('[')) return 'it looks like an INI or TOML file'
  if (/^(?:---|- |[\w."'-]+:(?:\s|$))/.test(line))
    return 'it looks like YAML ("yq -o json" makes JSON of it)'
  return 'it is text of another kind'
}

/** Undefined if the first line is not a key: then the file is one document. */
function formOfLine(line: string): JsonForm | undefined {
  try {
    return jsonFormOf(parseJson(line))
  } catch {
    return undefined
  }
}

function formOfFields(line: string): JsonForm | undefined {
  const [, first, second] = FIELDS.exec(line) ?? []
  if (first === 'key' && second === 'flags') return consul
  if (first === 'key' && second?.endsWith('_revision') === true) return etcd
  return /^\{\s*"(?:op|key|keyBase64|value|valueBase64)"/.test(line) ? hearsay : undefined
}

async function* keysOfLines(
  text: Chunks,
  form: JsonForm,
  leftOut: LeftOut,
): AsyncGenerator<FileKey> {
  const splitter = new LineSplitter(LINE_BYTES_MAX, LONG_LINE_BYTES_MAX)
  const read = (line: Line): FileKey[] => {
    const { number, fault, bytes } = line
    if (bytes !== undefined) {
      return [{ line: number, key: onLine(number, () => readLongLine(bytes, form, leftOut)) }]
    }
    if (fault === 'too-long') throw new BadLine(number, `longer than ${LONG_LINE_BYTES_MAX} bytes`)
    if (fault !== undefined) throw new BadLine(number, NOT_UTF8)
    // Also characters that JSON does not count as space: a byte-order mark between two joined files, a no-break space.
    const trimmed = line.text.trim()
    if (trimmed === '') return []
    const key = onLine(number, () => readWith(form, parseJson(trimmed), leftOut))
    return [{ line: number, key }]
  }
  for await (const chunk of text) for (const line of splitter.push(chunk)) yield* read(line)
  for (const line of splitter.end()) yield* read(line)
}

const NOT_UTF8 =
  'not UTF-8 text: save the file as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8 FILE'

async function textOf(chunks: Chunks): Promise<string> {
  const parts: Buffer[] = []
  let length = 0
  for await (const chunk of chunks) {
    parts.push(chunk)
    length += chunk.length
    if (length > DOCUMENT_BYTES_MAX) {
      throw badFile(
        `larger than ${DOCUMENT_BYTES_MAX} bytes, and not one JSON object per line. To convert a list: jq -c '.[]'`,
      )
    }
  }
  const bytes = Buffer.concat(parts)
  if (isUtf8(bytes)) return bytes.toString('utf8')
  let line = 1
  for (let from = 0; ; line++) {
    const end = bytes.indexOf(0x0a, from)
    if (end === -1 || !isUtf8(bytes.subarray(from, end))) throw new BadLine(line, NOT_UTF8)
    from = end + 1
  }
}

async function* withLineFeeds(chunks: Chunks): Chunks {
  for await (const chunk of chunks)
    yield chunk.map((byte) => (byte === 0x0d ? 0x0a : byte)) as Buffer
}
