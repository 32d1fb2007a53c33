/** A small YAML file, with the line of each of its parts, so that an error can name it. */
import { closeSync, openSync, readSync } from 'node:fs'
import { LineCounter, isMap, isNode, isScalar, parseDocument } from 'yaml'
import type { Document, ParsedNode, ScalarTag } from 'yaml'

import { HearsayError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'
import { decodeText } from '../util/decode-text.ts'

/** People type files of settings. A larger file is a mistake in the path (a device, a data file). */
const FILE_BYTES_MAX = 1024 * 1024

export type YamlPath = readonly PropertyKey[]

export interface YamlFile {
  /** An empty section is `null`, and so is an empty file. */
  content: unknown
  /** `FILE:LINE` of the value at `path`, or of its nearest ancestor. */
  where(path: YamlPath): string
  /** `FILE:LINE` of `key` itself inside the section at `path`. */
  whereKey(path: YamlPath, key: string): string
}

/** Permission bits are octal, but YAML 1.2 reads 0600 as the number 600. So such a value is kept as the text that was typed. */
const octalAsText: ScalarTag = {
  tag: 'tag:yaml.org,2002:str',
  default: true,
  test: /^0o?[0-7]{3,4}$/,
  resolve: (text) => text,
}

export interface YamlFileOptions {
  /** The name of the file in messages, as the user gave it. */
  shown: string
  /**
   * The file has secrets. So every value is the text that was typed (1e10 is not a number), and no message shows any of it.
   * An error of the parser may quote the text around a mistake.
   */
  secret?: boolean
  /** Changes the text before it is parsed. */
  repair?: ((text: string) => string) | undefined
}

/**
 * Characters that look like a space, but are none for YAML. Text from a web page or a chat may have them, and nobody sees
 * them.
 */
const LOOKALIKE_SPACE = /[\u00a0\u2000-\u200b\u202f\u205f\u3000\ufeff]/

/** Places where YAML has a space. Inside a word such a character may be intended, for example in a path. */
const LOOKALIKE_SEPARATOR = new RegExp(
  `(?<=^|[\\s:,[{-])${LOOKALIKE_SPACE.source}|${LOOKALIKE_SPACE.source}(?=$|[\\s#,\\]}])`,
)

/** Throws `code`, with file, line and column, if the file cannot be read or is not YAML. */
export function readYamlFile(path: string, code: ErrorCode, options: YamlFileOptions): YamlFile {
  const file = options.shown
  const lines = new LineCounter()
  const read = readTextWithSizeLimit(path, file, code)
  const text = options.repair?.(read) ?? read
  rejectLookalikeSpaces(text, options, code)
  const doc = parseDocument(text, {
    lineCounter: lines,
    prettyErrors: false,
    // A warning would be printed on standard error, with the text around it.
    logLevel: 'error',
    ...(options.secret
      ? { schema: 'failsafe' as const }
      : { customTags: (tags) => [octalAsText, ...tags] }),
  })
  const problem = doc.errors[0] ?? doc.warnings[0]
  if (problem !== undefined) {
    const { line, col } = lines.linePos(problem.pos[0])
    const what = options.secret ? 'this is not YAML, or not closed' : problem.message
    throw new HearsayError(code, `${file}:${line}:${col}: ${what}`)
  }
  const line = (offset: number | undefined) => `${file}:${lines.linePos(offset ?? 0).line}`
  return {
    content: toPlainValue(doc, options, code),
    where: (path) => line(nearestNodeOffset(doc, path)),
    whereKey(path, key) {
      const section = path.length === 0 ? doc.contents : doc.getIn(path, true)
      const pairs = isMap(section) ? section.items : []
      const pair = pairs.find((pair) => (isScalar(pair.key) ? pair.key.value : pair.key) === key)
      return line(isNode(pair?.key) ? pair.key.range?.[0] : nearestNodeOffset(doc, path))
    },
  }
}

function readTextWithSizeLimit(path: string, file: string, code: ErrorCode): string {
  try {
    const bytes = readFirstBytes(path, FILE_BYTES_MAX + 1)
    if (bytes.length > FILE_BYTES_MAX) {
      throw new HearsayError(
        code,
        `${file}: larger than ${FILE_BYTES_MAX} bytes: this is not a file of settings`,
      )
    }
    return decodeYamlBytes(bytes)
  } catch (error) {
    if (error instanceof HearsayError) throw error
    throw new HearsayError(code, `${file}: ${describeFileError(error)}`, { cause: error })
  }
}

/** A device may have no end, and a pipe gives its bytes in several parts. */
function readFirstBytes(path: string, bytesMax: number): Buffer {
  const bytes = Buffer.alloc(bytesMax)
  const descriptor = openSync(path, 'r')
  try {
    let length = 0
    let read
    do {
      read = readSync(descriptor, bytes, { offset: length })
      length += read
    } while (read > 0 && length < bytesMax)
    return bytes.subarray(0, length)
  } finally {
    closeSync(descriptor)
  }
}

/** Throws as `decodeText` does. */
export function decodeYamlBytes(bytes: Uint8Array): string {
  // Old programs of the Mac end lines with a single carriage return.
  return decodeText(bytes).replaceAll(/\r(?!\n)/g, '\n')
}

function rejectLookalikeSpaces(text: string, options: YamlFileOptions, code: ErrorCode): void {
  const wrong = options.secret === true ? LOOKALIKE_SPACE : LOOKALIKE_SEPARATOR
  for (const [index, line] of text.split('\n').entries()) {
    const at = line.replace(/(^|\s)#.*$/, '').search(wrong)
    if (at === -1) continue
    const number = line.charCodeAt(at).toString(16).toUpperCase().padStart(4, '0')
    throw new HearsayError(
      code,
      `${options.shown}:${index + 1}:${at + 1}: an unusual space (U+${number}), as web pages have; type an ordinary one`,
    )
  }
}

/** The text between `ENOENT: ` and the call that failed: "no such file or directory". */
export function describeFileError(error: unknown): string {
  const message = error instanceof Error ? error.message : String(error)
  return message.replace(/^E[A-Z0-9]+: /, '').replace(/, [a-z]+( '.*')?$/, '')
}

function toPlainValue(doc: Document, { shown, secret }: YamlFileOptions, code: ErrorCode): unknown {
  try {
    return doc.toJS()
  } catch (error) {
    // Aliases that would expand to very much text.
    const what = secret === true ? 'an alias in it leads nowhere' : describeFileError(error)
    throw new HearsayError(code, `${shown}: ${what}`, { cause: error })
  }
}

function nearestNodeOffset(doc: Document<ParsedNode>, path: YamlPath): number | undefined {
  for (let depth = path.length; depth > 0; depth--) {
    const node = doc.getIn(path.slice(0, depth), true)
    if (isNode(node)) return node.range?.[0]
  }
  return doc.contents?.range[0]
}
