/**
 * Recognises the format of a file by its beginning, and reads keys from it.
 *
 * A file with one JSON object per line is read line by line, whatever its size. Every other file is read completely before
 * the first key is returned: if a part of it cannot be read, nothing is imported.
 */
import { isUtf8 } from 'node:buffer'

import type { ImportedKey } from '../control/format/import-json.ts'
import { parseExactJson } from '../control/format/json-path.ts'
import { LINE_BYTES_MAX } from '../control/format/limits.ts'
import { LineSplitter } from '../control/format/lines.ts'
import type { Line } from '../control/format/lines.ts'
import type { HearsayError } from '../errors.ts'
import { consul, namedConsul } from './consul.ts'
import { hasCsvHeader, isSeparatorLine, looksLikeCsv, readCsv } from './csv.ts'
import { DYNAMODB, DYNAMODB_HINT, DynamoDbReader, looksLikeDynamoDb } from './dynamodb.ts'
import { looksLikeEnvFile, readEnvFile } from './env-file.ts'
import { etcd, throwIfAllValuesEmpty } from './etcd.ts'
import { BadLine, badFileError, SkipReport, addLineNumberToErrors } from './file-key.ts'
import type { FileKey, FileKeys, Format, JsonForm, ReadOptions } from './file-key.ts'
import { hearsay } from './hearsay.ts'
import { detectJsonFormat, readDocument, readKeyInFormat } from './json-document.ts'
import { createObjectReader } from './json-objects.ts'
import { readJsonRows } from './json-rows.ts'
import { JSON_SETTINGS, readJsonSettings } from './json-settings.ts'
import { splitJsonValues } from './json-values.ts'
import { parseOversizedExportLine } from './long-line.ts'
import { namedValues } from './named-values.ts'
import { hasJavaEscapes, readProperties } from './properties.ts'
import { detectCommandFormat, TYPED } from './redis/command-file.ts'
import { readPipedSnapshot } from './redis/files.ts'
import { loadCommands } from './redis/load.ts'
import { isRdb } from './redis/rdb.ts'
import { peek, decodeToUtf8 } from './text.ts'
import type { Chunks } from './text.ts'
import { looksLikeYaml, readYamlSettings } from './yaml-settings.ts'
import { parseJson } from '../control/format/json-fault.ts'

/** The beginning of the file, by which its format is recognised. */
const HEAD_BYTES_MAX = 64 * 1024

/** Largest file that is read completely, in bytes. The longest string of the engine is twice as long. */
const DOCUMENT_BYTES_MAX = 256 * 1024 * 1024

/** The longest line: a key with all its concurrent values. */
const LONG_LINE_BYTES_MAX = 4 * 1024 * 1024 * 1024 - 1

/** Blank lines and comments, then the first line with content, and whether that line is complete. */
const FIRST_CONTENT = /^(?:\s|#[^\r\n]*(?=[\r\n]))*([^\r\n]*)(\n|\r[^])?/

/** The names of the first two fields, in a line that is too long to be read completely. */
const FIELDS = /^\{\s*"(\w+)"\s*:\s*(?:"(?:[^"\\]|\\.)*"|\d+)\s*,\s*"(\w+)"/

/** Detects the format of a stream, and returns its keys. Throws BAD_IMPORT_LINE. */
export async function readKeys(
  input: Chunks,
  skipReport: SkipReport,
  options: ReadOptions = {},
): Promise<FileKeys> {
  const { head, all } = await peek(
    decodeToUtf8(input, options.encoding),
    (bytes) =>
      bytes.length >= HEAD_BYTES_MAX ||
      FIRST_CONTENT.exec(bytes.toString('latin1'))?.[2] !== undefined,
  )
  if (isRdb(head)) return readPipedSnapshot(all, skipReport, options)
  const [, line = '', end] = FIRST_CONTENT.exec(head.toString('utf8')) ?? []
  if (line.includes('\0')) throw unknownFormatError(line)
  const asText = async (format: TextFormat) =>
    readText(await readAllText(all), format, skipReport, options)
  const chosen = formatFromOptions(options, head)
  const isBlank = line === '' || (line.startsWith('#') && end === undefined)
  if (isBlank && head.length < HEAD_BYTES_MAX) return { form: 'an empty file', keys: [] }
  const whole = end !== undefined || head.length < HEAD_BYTES_MAX
  // Old programs of the Mac end lines with a single carriage return. JSON has none inside its strings.
  const jsonText = (): Chunks =>
    head.includes(0x0a) || !/\r[^]/.test(head.toString('latin1')) ? all : replaceCrWithLf(all)
  const isLines = (): boolean =>
    line.startsWith('{') && (!whole || parseExactJson(line.trim()) !== undefined)
  if (chosen === 'dynamodb') {
    if (line.startsWith('$ion_'))
      throw badFileError('it is Amazon Ion: export the table as DynamoDB JSON')
    const reader = new DynamoDbReader(skipReport, options)
    if (!isLines() || /"Items"\s*:\s*\[/.test(line))
      return reader.readDocument(await readAllText(jsonText(), "jq -c '.Items[]'"))
    return {
      form: DYNAMODB,
      keys: readKeysByLine(jsonText(), (one) => reader.readLine(one), rejectLongLine),
    }
  }
  // Only a hint: such a file is also valid as other JSON.
  if (options.format === undefined && looksLikeDynamoDb(head.toString('latin1')))
    options.onWarning?.(DYNAMODB_HINT)
  if (chosen === undefined && /^\[?\s*\{\s*"_id"\s*:/.test(line))
    options.onWarning?.(
      'this looks like mongoexport: --key _id --as-json makes a key of each document',
    )
  if ((options.asJson || options.asRecord) && options.key !== undefined)
    return readObjects(
      jsonText(),
      createObjectReader(options.key, options.asRecord === true),
      isLines(),
    )
  const asJson = async (named?: JsonForm): Promise<FileKeys> => {
    const ofLines = whole ? detectLineFormat(line) : detectFormatByFields(line)
    const read = await readJson(jsonText(), skipReport, { ofLines, named })
    if (read.form !== etcd.name || options.emptyValues === true) return read
    return { ...read, keys: throwIfAllValuesEmpty(read.keys) }
  }
  if (chosen === 'redis')
    return loadCommands(all, detectCommandFormat(line) ?? TYPED, skipReport, options)
  if (chosen !== undefined)
    return isJsonFormat(chosen) ? asJson(JSON_FORMATS[chosen]) : asText(chosen)
  if (isBlank) {
    throw badFileError(`its first ${HEAD_BYTES_MAX} bytes are blank or comments: give --format`)
  }
  if (/^(?:\{|\[(?![\w .-]+\]\s*$))/.test(line)) return asJson()
  const commands = detectCommandFormat(line)
  if (commands !== undefined) return loadCommands(all, commands, skipReport, options)
  if (/^file \S+ seq \d+ type \w/.test(line)) {
    throw badFileError(
      'it is only the list of the files that have the data: import their directory',
    )
  }
  if (looksLikeEnvFile(line) && !isSeparatorLine(line)) return asText('env')
  if (looksLikeYaml(line)) return asText('yaml')
  if (looksLikeCsv(line)) return asText('csv')
  const more = await peek(all, (bytes) => bytes.length >= HEAD_BYTES_MAX)
  if (!hasCsvHeader(more.head.toString('utf8'))) throw unknownFormatError(line)
  return readText(await readAllText(more.all), 'csv', skipReport, options)
}

const JSON_FORMATS = { hearsay, consul: namedConsul, etcd, pairs: namedValues }
type JsonFormat = keyof typeof JSON_FORMATS
type TextFormat = Exclude<Format, JsonFormat | 'redis' | 'dynamodb'>

function isJsonFormat(format: Format): format is JsonFormat {
  return format in JSON_FORMATS
}

/** The format that the options name or imply. */
function formatFromOptions(
  { format, key, document, literal, isPropertiesFile }: ReadOptions,
  head: Buffer,
): Format | undefined {
  if (format !== undefined) return format
  if (document !== undefined) return 'yaml'
  if (key === undefined) return isPropertiesFile && literal === undefined ? 'properties' : undefined
  return /^\s*(?:\{\s*"|\[\s*(?:[{["\]]|$))|^\s*\{\s*$/.test(head.toString('latin1'))
    ? 'json'
    : 'csv'
}

/** `ofLines`: the form of the first line. Without it, the file is one document. */
async function readJson(
  text: Chunks,
  skipReport: SkipReport,
  { ofLines, named }: Record<'ofLines' | 'named', JsonForm | undefined>,
): Promise<FileKeys> {
  if (ofLines !== undefined) {
    const form = named ?? ofLines
    const keys = readKeysByLine(
      text,
      (line) => readKeyInFormat(form, parseJson(line), skipReport),
      (bytes) => parseOversizedExportLine(bytes, form, skipReport),
    )
    return { form: form.name, keys }
  }
  const read = readDocument(await readAllText(text), skipReport, named)
  return { ...read, keys: rejectDuplicateKeys(read.keys) }
}

/** `isLines`: the file has one object on each line. Otherwise it is a list, or its objects span lines. */
async function readObjects(
  text: Chunks,
  read: ReturnType<typeof createObjectReader>,
  isLines: boolean,
): Promise<FileKeys> {
  if (isLines) {
    const keys = readKeysByLine(text, (one, line) => read(one, { line, column: 1 }), rejectLongLine)
    return { form: 'JSON lines', keys }
  }
  const keys = Array.from(splitJsonValues(await readAllText(text)), ({ text: one, ...start }) => ({
    line: start.line,
    key: addLineNumberToErrors(start.line, () => read(one, start)),
  }))
  return { form: 'JSON objects', keys }
}

function rejectLongLine(bytes: Buffer): never {
  throw badFileError(`the line has ${bytes.length} bytes: no value can be that long`)
}

function readText(
  text: string,
  format: TextFormat,
  skipReport: SkipReport,
  options: ReadOptions,
): FileKeys {
  const { key, document, literal = false } = options
  const ofRows =
    key === undefined ? undefined : `${KEEP_ONE}, or make the key of several columns: --key A,B`
  if (options.unescape === true && format !== 'csv')
    throw badFileError('--unescape is only for CSV')
  if (format === 'json' && key !== undefined) {
    return {
      form: 'JSON objects',
      keys: rejectDuplicateKeys(readJsonRows(text, skipReport, key), ofRows),
    }
  }
  if (format === 'json')
    return { form: JSON_SETTINGS, keys: rejectDuplicateKeys(readJsonSettings(text, skipReport)) }
  if (format === 'yaml')
    return { form: 'YAML', keys: rejectDuplicateKeys(readYamlSettings(text, skipReport, document)) }
  if (format === 'csv') {
    const table = readCsv(text, skipReport, key, options.unescape)
    return { ...table, form: 'CSV', keys: rejectDuplicateKeys(table.keys, ofRows) }
  }
  if (format === 'properties') {
    const keys = rejectDuplicateKeys(readProperties(text, skipReport))
    const hasQuotes = options.format === undefined && /^[^#!\n]*[=:] *(["']).*\1\s*$/m.test(text)
    const warning = 'quotation marks stay in values, as in Java; --format env removes them'
    return { form: 'Java properties', keys, ...(hasQuotes && { warning }) }
  }
  const read = { form: 'a .env file', keys: readEnvFile(text, skipReport, literal) }
  if (options.format !== undefined || !hasJavaEscapes(text)) return read
  const warning =
    'it has escapes of Java properties, which are taken as they are. ' +
    '--format properties expands them; --format env ends this warning'
  return { ...read, warning }
}

function unknownFormatError(line: string): HearsayError {
  return badFileError(
    `${describeUnknownFormat(line)}, which import cannot read. It reads what "hearsay export" writes, JSON, YAML, .env files, Java properties, CSV, ` +
      'exports of Consul, etcd and DynamoDB, and snapshots and commands of Redis. --format names the format',
  )
}

/** How many more lines with an empty or a repeated key one message names. */
const SHOWN_LINES_MAX = 10
const KEEP_ONE = 'keep one of them'

/** Refuses an empty key, and one that occurs twice: nobody can tell which of its values is right. */
function rejectDuplicateKeys(keys: FileKey[], remedy = KEEP_ONE): FileKey[] {
  const lines = new Map<string, number>()
  const faults: { line: number; name: string }[] = []
  for (const { line, key } of keys) {
    const name = Buffer.from(key.key).toString('latin1')
    if (name === '' || lines.has(name)) faults.push({ line, name })
    else lines.set(name, line)
  }
  const [first, ...others] = faults
  if (first === undefined) return keys
  const shown = JSON.stringify(Buffer.from(first.name, 'latin1').toString('utf8'))
  const reason =
    first.name === ''
      ? 'the key is empty'
      : `the key ${shown} is already on line ${lines.get(first.name)}; ${remedy}`
  const more = others
    .slice(0, SHOWN_LINES_MAX)
    .map(
      ({ line, name }) =>
        `line ${line} ${name === '' ? 'is empty' : `repeats line ${lines.get(name)}`}`,
    )
  if (others.length > SHOWN_LINES_MAX) more.push(`and ${others.length - SHOWN_LINES_MAX} more`)
  throw new BadLine(
    first.line,
    more.length === 0 ? reason : `${reason}. Other keys: ${more.join(', ')}`,
  )
}

function describeUnknownFormat(line: string): string {
  if (/\0ustar/.test(line)) return 'it is a tar archive'
  if (line.includes('\0'))
    return 'it is binary, or UTF-16 with neither a byte-order mark nor --encoding utf-16le'
  if (line.includes('\uFFFD')) return 'it is binary, or text in an old code page'
  if (line.startsWith('<')) return 'it looks like XML'
  if (/^(?:\/[/*]|```)/.test(line)) return `its first line begins with ${line.slice(0, 2)}`
  if (line.startsWith('[')) return 'it looks like an INI or TOML file'
  return 'it is text in another format'
}

/** Undefined if the first line is not a key: then the file is one document. */
function detectLineFormat(line: string): JsonForm | undefined {
  try {
    return detectJsonFormat(parseJson(line))
  } catch {
    return undefined
  }
}

function detectFormatByFields(line: string): JsonForm | undefined {
  const [, first, second] = FIELDS.exec(line) ?? []
  if (first === 'key' && second === 'flags') return consul
  if (first === 'key' && second?.endsWith('_revision') === true) return etcd
  return /^\{\s*"(?:op|key|keyBase64|value|valueBase64)"/.test(line) ? hearsay : undefined
}

async function* readKeysByLine(
  text: Chunks,
  readLine: (text: string, line: number) => ImportedKey | ImportedKey[],
  readLongLine: (bytes: Buffer) => ImportedKey,
): AsyncGenerator<FileKey> {
  const splitter = new LineSplitter(LINE_BYTES_MAX, LONG_LINE_BYTES_MAX)
  const read = (line: Line): FileKey[] => {
    const { number, fault, bytes } = line
    if (bytes !== undefined) {
      return [{ line: number, key: addLineNumberToErrors(number, () => readLongLine(bytes)) }]
    }
    if (fault === 'too-long') throw new BadLine(number, `longer than ${LONG_LINE_BYTES_MAX} bytes`)
    if (fault !== undefined) throw new BadLine(number, NOT_UTF8)
    // Also characters that JSON does not count as space: a byte-order mark between two joined files, a no-break space.
    const trimmed = line.text.trim()
    if (trimmed === '') return []
    const keys = addLineNumberToErrors(number, () => readLine(trimmed, number))
    return (Array.isArray(keys) ? keys : [keys]).map((key) => ({ line: number, key }))
  }
  for await (const chunk of text) for (const line of splitter.push(chunk)) yield* read(line)
  for (const line of splitter.end()) yield* read(line)
}

const NOT_UTF8 =
  'not UTF-8 text: save the file as UTF-8, convert it with iconv, or name its encoding: --encoding windows-1252'

async function readAllText(chunks: Chunks, converter = "jq -c '.[]'"): Promise<string> {
  const parts: Buffer[] = []
  let length = 0
  for await (const chunk of chunks) {
    parts.push(chunk)
    length += chunk.length
    if (length > DOCUMENT_BYTES_MAX) {
      throw badFileError(
        `larger than ${DOCUMENT_BYTES_MAX} bytes, and not one JSON object per line. To convert a list: ${converter}`,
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

async function* replaceCrWithLf(chunks: Chunks): Chunks {
  for await (const chunk of chunks)
    yield chunk.map((byte) => (byte === 0x0d ? 0x0a : byte)) as Buffer
}
