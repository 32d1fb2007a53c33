/** Reads the lines of JSON in a request. Every function throws BAD_REQUEST. */
import type { KeyRestore } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { findStringEnd } from './json-ends.ts'
import { parseJson } from './json-fault.ts'
import { badRequest, requireObject } from './json.ts'
import type { JsonObject } from './json.ts'
import { LINE_BYTES_MAX } from './limits.ts'
import { LineSplitter } from './lines.ts'
import { parseMutationObject } from './mutation-json.ts'
import type { SentOperation } from './mutation-json.ts'
import { parseRestoreObject, RESTORE_TOKENS_MAX } from './restore-json.ts'

export function parseMutationJson(text: string): SentOperation {
  return parseMutationObject(parseRequestObject(text, JSON_TOKENS_MAX))
}

export function parseRestoreJson(text: string): KeyRestore {
  return parseRestoreObject(parseRequestObject(text, RESTORE_TOKENS_MAX))
}

export function parseRequestObject(text: string, tokensMax: number): JsonObject {
  requireFewJsonTokens(text, tokensMax)
  return requireObject(parseJson(text), 'the line')
}

/** Far more JSON tokens than a write has. Each takes about twenty times its length when it is parsed. */
const JSON_TOKENS_MAX = 10_000

function requireFewJsonTokens(json: string, max: number): void {
  if (json.length <= max) return
  const sign = /["[{,]/g
  let tokenCount = 0
  for (let found = sign.exec(json); found !== null; found = sign.exec(json)) {
    if (++tokenCount > max)
      throw badRequest('the line has too many fields or elements for one write')
    if (found[0] === '"') sign.lastIndex = findStringEnd(json, found.index) ?? json.length
  }
}

/** One write on each line. An error names its line. */
export function parseMutationLines(text: Uint8Array): SentOperation[] {
  const found = parseRequestLines(text, parseMutationJson)
  if (found.length === 0) throw badRequest('there is no write in it')
  return found
}

/** Blank lines are skipped. An error names its line. */
export function parseRequestLines<T>(text: Uint8Array, parse: (line: string) => T): T[] {
  const splitter = new LineSplitter(LINE_BYTES_MAX)
  const bytes = Buffer.from(text.buffer, text.byteOffset, text.byteLength)
  const found: T[] = []
  for (const { number, text: line, fault } of [...splitter.push(bytes), ...splitter.end()]) {
    try {
      if (fault === 'too-long') throw badRequest(`longer than ${LINE_BYTES_MAX} bytes`)
      if (fault !== undefined)
        throw badRequest('not UTF-8; for bytes that are not text, use keyBase64')
      if (line.trim() !== '') found.push(parse(line))
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error
      throw new HearsayError(error.code, `line ${number}: ${error.message}`, { cause: error })
    }
  }
  return found
}
