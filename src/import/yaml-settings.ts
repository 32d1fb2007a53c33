/** One YAML document of settings. Scalars stay as they were written: 1.10, 007 and `no`. Messages never show a value. */
import { isAlias, isMap, isScalar, LineCounter, parseAllDocuments } from 'yaml'
import type { Document, ParsedNode, Scalar, YAMLMap } from 'yaml'

import { formatCount } from '../text/quantities.ts'
import { BadLine, badFileError } from './file-key.ts'
import type { FileKey, SkipReport } from './file-key.ts'
import { DEPTH_MAX, flattenSettings, stringSetting, nestingTooDeepError } from './settings.ts'
import type { Members, Setting } from './settings.ts'

/** The parser needs about a hundred times as much memory. */
const CHARACTERS_MAX = 8 * 1024 * 1024

/** Members that `<<` copies, in the whole document. */
const MERGED_MAX = 1_000_000

const PLAIN_TAG = /^tag:yaml\.org,2002:(?:str|int|float|bool|null|map|seq)$/
const JSON_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/

/** A document marker, a directive, or `name:`. */
export function looksLikeYaml(line: string): boolean {
  return /^(?:---(?:\s|$)|%YAML |- |[^\s,;=<][^,;=\t]*:(?:\s|$))/.test(line)
}

/** `chosen` counts the documents that are not empty, from 1. Without it there must be only one. */
export function readYamlSettings(
  content: string,
  skipReport: SkipReport,
  chosen?: number,
): FileKey[] {
  if (content.length > CHARACTERS_MAX) {
    throw badFileError(`YAML of more than ${CHARACTERS_MAX} characters: convert it to JSON`)
  }
  const lineCounter = new LineCounter()
  // The library's own check for duplicate keys takes quadratic time.
  const options = { lineCounter, uniqueKeys: false, prettyErrors: false }
  const documents = parseAllDocuments(content.replaceAll(/\r\n?/g, '\n'), options).filter(
    ({ errors, contents }) =>
      errors.length > 0 || !(contents === null || (isScalar(contents) && contents.value === null)),
  )
  const lineOf = ({ range }: Document.Parsed): number => lineCounter.linePos(range[0]).line
  const all = formatCount(documents.length, 'YAML document')
  const document = documents[(chosen ?? 1) - 1]
  if (document === undefined) {
    if (chosen === undefined) return []
    throw badFileError(`--document ${chosen}: it has only ${all}`)
  }
  const [error] = document.errors
  if (error !== undefined) {
    const { line, col } = lineCounter.linePos(error.pos[0])
    const reason = error.code.toLowerCase().replaceAll('_', ' ')
    throw new BadLine(line, `not YAML: ${reason} at column ${col}`)
  }
  if (chosen === undefined && documents.length > 1) {
    const reason = `a second YAML document begins here: choose one with --document 1 to ${documents.length}`
    throw new BadLine(lineOf(documents[1]!), reason)
  }
  const root = new NodeReader(lineCounter).read(document.contents, 1)
  if (root.type !== 'object')
    throw new BadLine(lineOf(document), 'YAML settings must be "name: value"')
  if (documents.length > 1) skipReport.add('other YAML document', '', documents.length - 1)
  return flattenSettings(root.members, skipReport)
}

class NodeReader {
  readonly #lines: LineCounter
  /** The anchors of complete nodes only, so an alias cannot make a cycle. */
  readonly #anchors = new Map<string, Setting>()
  #merged = 0

  constructor(lines: LineCounter) {
    this.#lines = lines
  }

  read(node: ParsedNode | null, depth: number): Setting {
    if (node === null) return { type: 'null' }
    const line = this.#lineOf(node)
    if (depth > DEPTH_MAX + 1) throw nestingTooDeepError(line)
    if (isAlias(node)) {
      const found = this.#anchors.get(node.source)
      if (found !== undefined) return found
      throw new BadLine(line, 'an alias has no anchor before it; quote a value that begins with *')
    }
    if (node.tag !== undefined && !PLAIN_TAG.test(node.tag)) {
      throw new BadLine(line, 'a tag that import does not know; quote a value that begins with !')
    }
    const setting: Setting = isScalar(node)
      ? scalarSetting(node)
      : isMap(node)
        ? { type: 'object', members: this.#readMappingWithMergeKeys(node, depth) }
        : { type: 'array', items: node.items.map((item) => this.read(item, depth + 1)) }
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, setting)
    return setting
  }

  /** A mapping's own members win over merged ones, and earlier merged ones over later ones. */
  #readMappingWithMergeKeys(map: YAMLMap.Parsed, depth: number): Members {
    const members = new Map<string, { line: number; value: Setting }>()
    const merged: Setting[] = []
    for (const pair of map.items) {
      const line = this.#lineOf(pair.key)
      const key = this.read(pair.key, depth + 1)
      const value = this.read(pair.value, depth + 1)
      const name = isScalar(pair.key)
        ? pair.key.source
        : key.type === 'scalar'
          ? key.text
          : undefined
      if (name === undefined) throw new BadLine(line, 'a name must be text; quote a {{template}}')
      if (isScalar(pair.key) && pair.key.type === 'PLAIN' && name === '<<') {
        merged.push(...(value.type === 'array' ? value.items : [value]))
        continue
      }
      const before = members.get(name)?.line
      if (before !== undefined) {
        const shown = JSON.stringify(name)
        throw new BadLine(line, `the key ${shown} is already on line ${before}; keep one of them`)
      }
      members.set(name, { line, value })
    }
    const line = this.#lineOf(map)
    for (const other of merged) {
      if (other.type !== 'object') throw new BadLine(line, '"<<" merges only mappings')
      this.#merged += other.members.size
      if (this.#merged > MERGED_MAX) {
        throw new BadLine(line, `"<<" merges more than ${MERGED_MAX} settings`)
      }
      for (const [name, member] of other.members) if (!members.has(name)) members.set(name, member)
    }
    return members
  }

  #lineOf(node: ParsedNode): number {
    return this.#lines.linePos(node.range[0]).line
  }
}

/** Inside an array, a number that JSON cannot write, such as 0x1F or 007, becomes a string. */
function scalarSetting({ value, source }: Scalar.Parsed): Setting {
  if (value === null) return { type: 'null' }
  if (typeof value === 'boolean') return { type: 'scalar', text: source, json: String(value) }
  const isJsonNumber = typeof value === 'number' && JSON_NUMBER.test(source)
  return isJsonNumber ? { type: 'scalar', text: source, json: source } : stringSetting(source)
}
