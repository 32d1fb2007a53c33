/**
 * CSV as spreadsheets save it (RFC 4180): the two columns key and value, or any columns of which the user names some as the key.
 *
 * The header is the first line that names these columns. It also shows the separator, and whether spaces follow it. The text
 * of a cell is taken unchanged, with its spaces and line breaks. A quotation mark is text, unless it encloses the whole cell.
 */
import { CsvError, parse } from 'csv-parse/sync'

import { formatCount } from '../text/quantities.ts'
import { BadLine, badFileError, addLineNumberToErrors, keyFromTextPair } from './file-key.ts'
import type { FileKey, SkipReport } from './file-key.ts'
import { rowToHashKey, findColumnIndex, keyColumns, formatColumnNames } from './rows.ts'

const SEPARATORS = [',', ';', '\t', '|']

/** Excel writes it before the header. */
const SEPARATOR_LINE = /^\s*sep=[,;\t|]\s*$/i

/** The header is among so many first lines with content. Those above it are a title. */
const HEADER_LINES_MAX = 10

/** Most spaces after a separator that count as layout. */
const PADDING_MAX = 200

interface Header {
  line: number
  /** Where it begins in the text. */
  at: number
  /** Lines with content above it. */
  titles: number
  separator: string
  isPadded: boolean
  names: string[]
}

interface Row {
  line: number
  cells: string[]
  /** A quoted cell has several lines, and each of them could as well be a row. */
  mayBeSeveralRows: boolean
}

export function looksLikeCsv(line: string): boolean {
  return /[,;\t]/.test(line)
}

export function isSeparatorLine(line: string): boolean {
  return SEPARATOR_LINE.test(line)
}

/** Whether one of the first lines is a header with key and value columns. */
export function hasCsvHeader(text: string): boolean {
  return candidateHeaders(text).some(({ names }) => findKeyValueColumns(names) !== undefined)
}

/** With `keyColumn` each row becomes a hash. */
export function readCsv(
  text: string,
  skipReport: SkipReport,
  keyColumn?: string,
  unescapes = false,
): { keys: FileKey[]; warning?: string } {
  const candidates = candidateHeaders(text)
  const header =
    keyColumn === undefined
      ? candidates.find(({ names }) => findKeyValueColumns(names) !== undefined)
      : findHeaderWithColumn(keyColumn, candidates, text)
  if (header === undefined) throw noHeaderError(text, candidates, keyColumn)
  if (header.titles > 0) skipReport.add('line', ' above the header', header.titles)
  const rows = parseDataRows(text, header)
  if (unescapes) for (const row of rows) row.cells = row.cells.map(expandEscapes)
  const keys =
    keyColumn === undefined ? rowsToKeyValues(rows, header) : rowsToHashes(rows, header, keyColumn)
  const doubtful = rows.find(({ mayBeSeveralRows: mayBeSeveral }) => mayBeSeveral)
  if (doubtful === undefined) {
    const escaped = unescapes ? undefined : findEscapedRow(rows)
    if (escaped === undefined) return { keys }
    const warning = `line ${escaped.line} has backslash escapes, which are stored as they are. If cqlsh has written the file, give --unescape`
    return { keys, warning }
  }
  const warning = `the quotation marks that begin on line ${doubtful.line} make one cell of lines that look like rows. If the marks are text, put each such cell in quotation marks, and double the ones inside`
  return { keys, warning }
}

/** cqlsh doubles a backslash, and writes a control character as Python does. */
const ESCAPE = /\\(?:[\\nrt]|x[\da-f]{2})/g
const ESCAPED: Record<string, string> = { '\\': '\\', n: '\n', r: '\r', t: '\t' }

function expandEscapes(cell: string): string {
  return cell.replace(
    ESCAPE,
    (one) => ESCAPED[one[1]!] ?? String.fromCharCode(parseInt(one.slice(2), 16)),
  )
}

/** The first row with an escape. None if any backslash is no escape, as in a path of Windows. */
function findEscapedRow(rows: readonly Row[]): Row | undefined {
  const marked = rows.filter(({ cells }) => cells.some((cell) => cell.includes('\\')))
  const hasBare = marked.some(({ cells }) =>
    cells.some((cell) => cell.replace(ESCAPE, '').includes('\\')),
  )
  return hasBare ? undefined : marked[0]
}

/** The possible headers: each of the first lines with each separator. Within a line, those with more columns come first. */
function candidateHeaders(text: string): Header[] {
  const headers: Header[] = []
  let line = 0
  let titles = 0
  for (const { 1: content = '', index: at } of text.matchAll(/([^\r\n]*)(?:\r\n?|\n|$)/g)) {
    line++
    if (/^[\s,;|"]*$/.test(content) || isSeparatorLine(content)) continue
    // With the wrong separator, the marks around a name would pass for text.
    const hasBareMarks = SEPARATORS.every(
      (one) => parseHeaderRow(text, at, one, false).length === 0,
    )
    const ofLine = SEPARATORS.map((separator) => {
      const first = content.indexOf(separator)
      const isPadded = first !== -1 && content[first + 1] === ' '
      return {
        line,
        at,
        titles,
        separator,
        isPadded,
        names: parseHeaderRow(text, at, separator, hasBareMarks),
      }
    })
    const wider = ofLine.filter((one) =>
      headers.every(
        (above) => above.separator !== one.separator || mayBeTitleAboveHeader(above, one),
      ),
    )
    headers.push(...wider.sort((a, b) => b.names.length - a.names.length))
    if (++titles === HEADER_LINES_MAX) break
  }
  return headers
}

/** A title is narrower than the header. Otherwise a row could pass for the header. */
function mayBeTitleAboveHeader(earlierLine: Header, header: Header): boolean {
  // pandas and R number the rows in a first column without a name.
  const hasIndex = earlierLine.names.lastIndexOf('') === 0 && /^\d+$/.test(header.names[0] ?? '')
  return countNamedColumns(earlierLine) + (hasIndex ? 1 : 0) < countNamedColumns(header)
}

function countNamedColumns({ names }: Header): number {
  return names.filter((name) => name !== '').length
}

function findHeaderWithColumn(
  column: string,
  candidates: Header[],
  text: string,
): Header | undefined {
  const naming = candidates.filter(({ names }) => keyColumns(names, column) !== undefined)
  if (naming.length > 0)
    return naming.find((one) => nextRowFitsHeaderColumns(one, text)) ?? naming[0]
  const likely = guessHeader(candidates, text)
  return keyColumns(fillInBlankColumnNames(likely?.names ?? []), column) === undefined
    ? undefined
    : likely
}

/** The most likely header, if no line has the names that are looked for. */
function guessHeader(candidates: readonly Header[], text: string): Header | undefined {
  const tables = candidates.filter(
    (one) => countNamedColumns(one) > 1 || (one.names.length === 2 && one.names[0] === ''),
  )
  return tables.find((one) => nextRowFitsHeaderColumns(one, text)) ?? tables[0] ?? candidates[0]
}

/** Whether the next row has the columns of this header. If not, the line is a title, or that row has a mistake. */
function nextRowFitsHeaderColumns({ at, separator, names }: Header, text: string): boolean {
  const [, cells] = parseFirstRows(text, at, { delimiter: separator, to: 2, relax_quotes: true })
  return cells !== undefined && rowFitsHeader(cells, names)
}

function rowFitsHeader(cells: readonly string[], names: readonly string[]): boolean {
  return (
    cells.length >= minCellsPerRow(names) && cells.slice(names.length).every((one) => one === '')
  )
}

function minCellsPerRow(headerNames: readonly string[]): number {
  return headerNames.findLastIndex((name) => name !== '') + 1
}

/** A column without a name is called by its number. */
function fillInBlankColumnNames(names: readonly string[]): string[] {
  return names.map((name, at) => (name === '' ? `column${at + 1}` : name))
}

const LINE_ENDS = ['\r\n', '\n', '\r']
const HEADER_CHARACTERS_MAX = 64 * 1024

/** The cells of the row that begins at `at`; none if it is no CSV with this separator. */
function parseHeaderRow(
  text: string,
  at: number,
  delimiter: string,
  hasBareMarks: boolean,
): string[] {
  const [names = []] = parseFirstRows(text, at, { delimiter, to: 1, relax_quotes: hasBareMarks })
  return names.map((name) => name.trim())
}

function parseFirstRows(
  text: string,
  at: number,
  options: { delimiter: string; to: number; relax_quotes: boolean },
): string[][] {
  try {
    return parse(text.slice(at, at + HEADER_CHARACTERS_MAX), {
      ...options,
      record_delimiter: LINE_ENDS,
      relax_column_count: true,
      skip_empty_lines: true,
      trim: true,
    })
  } catch (error) {
    if (error instanceof CsvError) return []
    throw error
  }
}

function findKeyValueColumns(names: readonly string[]): { key: number; value: number } | undefined {
  const key =
    findColumnIndex(names, 'key') === -1
      ? findColumnIndex(names, 'name')
      : findColumnIndex(names, 'key')
  const value = findColumnIndex(names, 'value')
  return key === -1 || value === -1 ? undefined : { key, value }
}

const AS_HASHES = 'name the key column with --key COLUMN, and each row becomes a hash'

function formatHeaderColumns(names: readonly string[]): string {
  return formatColumnNames(fillInBlankColumnNames(names.slice(0, minCellsPerRow(names))))
}

function noHeaderError(text: string, candidates: readonly Header[], keyColumn?: string): Error {
  const likely = guessHeader(candidates, text)
  const names = likely?.names ?? []
  if (keyColumn !== undefined) {
    if (/^- +[^\s:]+:(?:\s|$)/.test(names[0] ?? '') || names[0] === '---') {
      return badFileError(
        '--key is for CSV and JSON, and this file looks like YAML: convert it to JSON',
      )
    }
    if (names.length === 0 || /^(?:\/[/*]|```)/.test(names[0]!)) {
      return badFileError(
        '--key is for CSV with a header and for JSON objects, and this file is neither',
      )
    }
    return badFileError(
      `it has no column ${JSON.stringify(keyColumn)}; its columns are ${formatHeaderColumns(names)}`,
    )
  }
  if (minCellsPerRow(names) > 2) {
    return badFileError(`it is CSV with the columns ${formatHeaderColumns(names)}: ${AS_HASHES}`)
  }
  // Not shown: two cells may as well be a key and its secret value.
  return badFileError(
    `it looks like CSV, but its first line does not name the columns key and value: write "key,value" there, with the separator of the file, or ${AS_HASHES}`,
  )
}

/** The rows below the header that are not blank. */
function parseDataRows(
  text: string,
  { at, line: first, separator, isPadded, names }: Header,
): Row[] {
  const bytes = Buffer.from(text.slice(at))
  // Not the option `ltrim`, which would also trim the first cell.
  const delimiter = [separator]
  const paddingMax = isPadded ? PADDING_MAX : 0
  while (delimiter.length <= paddingMax && bytes.includes(`${delimiter[0]} `)) {
    delimiter.unshift(`${delimiter[0]} `)
  }
  const rows: Row[] = []
  let line = first
  let from = 0
  const take = (cells: string[], { bytes: to }: { bytes: number }): undefined => {
    const written = bytes.toString('utf8', from, to)
    if (written.includes('"') && !hasUnambiguousQuoting(written, cells, delimiter))
      throw badQuotesError(line)
    const isBlank = cells.length === 1 ? cells[0]!.trim() === '' : cells.every((one) => one === '')
    const lines = written.split(/\r\n?|\n/)
    // Many programs write TSV without any quoting. With another separator, they quote.
    const mayBeSeveral = separator === '\t' && areTsvRows(lines, names)
    if (from > 0 && !isBlank) rows.push({ line, cells, mayBeSeveralRows: mayBeSeveral })
    // The library counts a CRLF inside a cell as two lines.
    line += lines.length - 1
    from = to
  }
  try {
    const options = { delimiter, record_delimiter: LINE_ENDS, relax_column_count: true }
    parse(bytes, { ...options, relax_quotes: true, on_record: take })
  } catch (error) {
    if (!(error instanceof CsvError)) throw error
    throw badQuotesError(line)
  }
  return rows
}

function areTsvRows(lines: readonly string[], names: readonly string[]): boolean {
  const filled = lines.filter((line) => line !== '')
  return (
    filled.length > 1 &&
    filled.every((line) => line.includes('\t') && rowFitsHeader(line.split('\t'), names))
  )
}

/**
 * Whether each cell is either quoted as a whole or written as it is. Otherwise a mark that is not closed could take the rows up
 * to the next mark for one cell.
 */
function hasUnambiguousQuoting(
  written: string,
  cells: readonly string[],
  delimiters: readonly string[],
): boolean {
  const separator = delimiters.at(-1)!
  let at = 0
  return cells.every((cell) => {
    const quoted = `"${cell.replaceAll('"', '""')}"`
    const mayBeBare = !cell.includes(separator) && !/[\r\n]|^\s+"/.test(cell)
    if (written.startsWith(quoted, at)) at += quoted.length
    else if (mayBeBare && written.startsWith(cell, at)) at += cell.length
    else return false
    at += delimiters.find((one) => written.startsWith(one, at))?.length ?? 0
    return true
  })
}

function badQuotesError(line: number): BadLine {
  return new BadLine(
    line,
    'a quotation mark is not closed, or encloses only a part of a cell; put the whole cell in quotation marks, and double the ones inside',
  )
}

function rowsToKeyValues(rows: readonly Row[], { names }: Header): FileKey[] {
  const { key: keyAt, value: valueAt } = findKeyValueColumns(names)!
  const other = names.find((name, at) => name !== '' && at !== keyAt && at !== valueAt)
  if (other !== undefined) {
    throw badFileError(
      `the CSV column ${JSON.stringify(other)} is neither key nor value. The columns are ${formatHeaderColumns(names)}: remove the others, or ${AS_HASHES}`,
    )
  }
  return rows.map(({ line, cells }) => {
    if (cells.length < 2 || cells.some((cell, at) => cell !== '' && !(names[at] ?? ''))) {
      throw new BadLine(line, `${cells.length} columns, but there must be two, key and value`)
    }
    return {
      line,
      key: addLineNumberToErrors(line, () =>
        keyFromTextPair(cells[keyAt] ?? '', cells[valueAt] ?? ''),
      ),
    }
  })
}

/** A column without a name becomes a field only if it has any value. */
function rowsToHashes(rows: readonly Row[], header: Header, keyColumn: string): FileKey[] {
  const { names } = header
  const keyAt =
    keyColumns(names, keyColumn) ?? keyColumns(fillInBlankColumnNames(names), keyColumn)!
  const columns = fillInBlankColumnNames(names)
    .map((name, at) => ({ name, at }))
    .filter(({ at }) => names[at] !== '' || rows.some(({ cells }) => (cells[at] ?? '') !== ''))
  const twice = columns.find(({ name }, at) => columns.findIndex((one) => one.name === name) < at)
  if (twice !== undefined) {
    throw new BadLine(header.line, `two columns are called ${JSON.stringify(twice.name)}`)
  }
  const needed = minCellsPerRow(names)
  const fieldNames = columns.map(({ name }) => Buffer.from(name))
  return rows.map(({ line, cells }) => {
    if (!rowFitsHeader(cells, names)) {
      throw new BadLine(
        line,
        `${formatCount(cells.length, 'column')}, but the header has ${needed}`,
      )
    }
    const fields = () =>
      columns.map(({ at }, index) => ({
        field: fieldNames[index]!,
        value: Buffer.from(cells[at] ?? ''),
      }))
    return {
      line,
      key: rowToHashKey(
        keyAt.map((at) => cells[at] ?? ''),
        fields,
      ),
    }
  })
}
