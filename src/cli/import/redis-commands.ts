/**
 * Redis commands in a file: in the protocol, as Redis itself and tools for `redis-cli --pipe` write them, or as people type
 * them.
 */
import { LINE_BYTES_MAX } from '../../control/limits.ts'
import { LineSplitter } from '../../control/lines.ts'
import { splitInline } from '../../redis/inline.ts'
import { ProtocolFault, RequestParser } from '../../redis/parser.ts'
import { Failure } from '../../redis/reply.ts'
import { BadLine, badFile } from './file-key.ts'
import type { FileKey, LeftOut } from './file-key.ts'
import { RedisData } from './redis-data.ts'
import { isRedisWrite, runCommand } from './redis-writes.ts'
import type { Chunks } from './text.ts'

interface Typed {
  line: number
  words: readonly Uint8Array[]
}

export const IN_PROTOCOL = 'Redis commands in the Redis protocol'
export const TYPED = 'typed Redis commands'

const LF = 0x0a
const HASH = 0x23
const NO_LIMITS = { arguments: Infinity, argumentBytes: Infinity, bytes: Infinity }

/** The form of a file with this first line; undefined where it has no Redis commands. Throws for other files of Redis. */
export function redisFormOf(line: string): string | undefined {
  if (/^REDIS\d{4}/.test(line)) throw badFile(SNAPSHOT)
  if (/^file \S+ seq \d+ type \w/.test(line)) throw badFile(MANIFEST)
  if (/^\*\d+$/.test(line)) return IN_PROTOCOL
  const [, word = ''] = /^\s*"?(\w+)"?(?=\s|$)(?!\s*=)/.exec(line) ?? []
  return isRedisWrite(word) ? TYPED : undefined
}

const SNAPSHOT =
  'it is a snapshot (RDB) of Redis, or begins with one. Let Redis write commands instead: "redis-cli config set aof-use-rdb-preamble no", then "redis-cli bgrewriteaof", and import the new file in the folder appendonlydir of its data'
const MANIFEST =
  'it is only the list of the files that have the data. Stop all writers, run "redis-cli config set aof-use-rdb-preamble no" and "redis-cli bgrewriteaof", wait until the rewrite has finished, and import the new file that ends with .base.aof'

/** Reads the whole file before it returns the first key. */
export async function readRedis(
  chunks: Chunks,
  form: string,
  leftOut: LeftOut,
): Promise<Iterable<FileKey>> {
  const data = new RedisData(leftOut)
  const commands = form === TYPED ? typed(chunks) : sent(chunks, leftOut)
  for await (const { line, words } of commands) {
    try {
      runCommand(data, words, line)
    } catch (error) {
      if (error instanceof Failure)
        throw new BadLine(line, error.message.replace(/^ERR /, ''), error)
      throw error
    }
  }
  return data.keys()
}

async function* typed(chunks: Chunks): AsyncGenerator<Typed> {
  const splitter = new LineSplitter(LINE_BYTES_MAX)
  function* read(lines: ReturnType<LineSplitter['push']>): Generator<Typed> {
    for (const { number: line, text, fault } of lines) {
      if (fault !== undefined) throw new BadLine(line, FAULTS[fault])
      if (/^\s*(?:#|$)/.test(text)) continue
      // Escapes stand for bytes, so the text around them must be bytes, too.
      const words = splitInline(Buffer.from(text).toString('latin1'))
      if (words === undefined)
        throw new BadLine(line, 'a quotation mark is not closed, or text follows it')
      yield { line, words: words.map((word) => Buffer.from(word, 'latin1')) }
    }
  }
  for await (const chunk of chunks) yield* read(splitter.push(chunk))
  yield* read(splitter.end())
}

const FAULTS = {
  'too-long': `longer than ${LINE_BYTES_MAX} bytes`,
  'not-utf8': 'not UTF-8 text: write other bytes as \\x and two digits, in quotation marks',
  dropped: 'dropped',
}

async function* sent(chunks: Chunks, leftOut: LeftOut): AsyncGenerator<Typed> {
  const parser = new RequestParser(() => NO_LIMITS, { taken: 0, max: Infinity })
  let line = 1
  const next = (): Typed | undefined => {
    try {
      const request = parser.next()
      return request && { line, words: request.args }
    } catch (error) {
      if (error instanceof ProtocolFault)
        throw new BadLine(line, `${error.message}: the file is damaged`)
      throw error
    }
  }
  for await (const chunk of chunks) {
    parser.feed(chunk)
    for (let one = next(); one !== undefined; one = next()) {
      // Redis can write the time between its commands.
      const isNote = one.words[0]?.[0] === HASH
      if (!isNote) yield one
      line += isNote ? 1 : linesOf(one.words)
    }
  }
  if (!parser.isAtEnd) leftOut.add('command', ' that is cut off at the end of the file')
}

/** With a length before the command and before each word. */
function linesOf(words: readonly Uint8Array[]): number {
  let lines = 1 + 2 * words.length
  for (const word of words) {
    for (let at = word.indexOf(LF); at !== -1; at = word.indexOf(LF, at + 1)) lines++
  }
  return lines
}
