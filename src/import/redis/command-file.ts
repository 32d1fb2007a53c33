/**
 * Redis commands in a file: in the protocol (RESP), as in an append-only file or a file for `redis-cli --pipe`, or as people
 * type them.
 */
import { LINE_BYTES_MAX } from '../../control/format/limits.ts'
import { LineSplitter } from '../../control/format/lines.ts'
import { latin1Of } from '../../util/latin1.ts'
import { splitInline } from '../../redis/resp/inline.ts'
import { ByteQuota } from '../../core/memory/request-memory.ts'
import { ProtocolFault, RequestParser } from '../../redis/resp/parser.ts'
import { Failure } from '../../redis/resp/reply.ts'
import { BadLine } from '../file-key.ts'
import type { Chunks } from '../text.ts'
import { isRedisWrite, parseReplayStep } from './steps.ts'
import type { ReplayStep } from './steps.ts'

export const IN_PROTOCOL = 'Redis commands in the Redis protocol'
export const TYPED = 'typed Redis commands'
export type CommandForm = typeof IN_PROTOCOL | typeof TYPED

interface Command {
  line: number
  words: readonly Uint8Array[]
}

/** The command or transaction inside which a file ends. Redis drops it when it loads the file. */
export interface Unfinished {
  what: 'command' | 'transaction'
  line: number
}

const LF = 0x0a
const HASH = 0x23
const NO_LIMITS = { arguments: Infinity, argumentBytes: Infinity, bytes: Infinity }

/** The form of a file with this first line; undefined where it has no Redis commands. */
export function detectCommandFormat(line: string): CommandForm | undefined {
  if (/^\*\d+$/.test(line)) return IN_PROTOCOL
  const [, word = ''] = /^\s*"?(\w+)"?(?=\s|$)(?!\s*=)/.exec(line) ?? []
  return isRedisWrite(word) ? TYPED : undefined
}

/** Calls `run` for each command that takes effect: for those of a transaction at its EXEC. Throws a `BadLine`. */
export async function readCommands(
  chunks: Chunks,
  form: CommandForm,
  run: (step: ReplayStep, line: number) => void,
): Promise<Unfinished | undefined> {
  const now = Date.now()
  let transaction: { line: number; steps: { step: ReplayStep; line: number }[] } | undefined
  const take = ({ line, words }: Command): void => {
    const name = latin1Of(words[0]!.subarray(0, 8)).toLowerCase()
    if (name === 'multi') transaction ??= { line, steps: [] }
    else if (name === 'exec' || name === 'discard') {
      const steps = name === 'exec' ? (transaction?.steps ?? []) : []
      transaction = undefined
      for (const one of steps) withLineInFailure(one.line, () => run(one.step, one.line))
    } else {
      const step = withLineInFailure(line, () => parseReplayStep(words, now))
      if (step === undefined) throw new BadLine(line, unknownCommandMessage(words, form))
      if (transaction === undefined) withLineInFailure(line, () => run(step, line))
      else transaction.steps.push({ step, line })
    }
  }
  const cutOff = await (form === TYPED
    ? readInlineCommands(chunks, take)
    : readRespCommands(chunks, take))
  return transaction === undefined ? cutOff : { what: 'transaction', line: transaction.line }
}

function withLineInFailure<T>(line: number, task: () => T): T {
  try {
    return task()
  } catch (error) {
    if (!(error instanceof Failure)) throw error
    throw new BadLine(line, error.message.replace(/^ERR /, ''), error)
  }
}

/** A typed line may be the rest of a secret value, so its first word is not shown. */
function unknownCommandMessage(words: readonly Uint8Array[], form: CommandForm): string {
  if (form === TYPED) return 'import does not know this command'
  const [first = '', second = ''] = words.slice(0, 2).map((word) => latin1Of(word).toUpperCase())
  const name = first === 'CLUSTER' ? `${first} ${second}` : first
  const shown = /^[A-Z][A-Z_. -]{1,30}$/.test(name) ? `the command ${name}` : 'this command'
  return `import does not know ${shown}: start a server on this file, and import from that server`
}

async function readInlineCommands(
  chunks: Chunks,
  take: (command: Command) => void,
): Promise<undefined> {
  const splitter = new LineSplitter(LINE_BYTES_MAX)
  const read = (lines: ReturnType<LineSplitter['push']>): void => {
    for (const { number: line, text, fault } of lines) {
      if (fault !== undefined) throw new BadLine(line, FAULTS[fault])
      if (/^\s*(?:#|$)/.test(text)) continue
      // Escapes stand for bytes, so the text around them must be bytes, too.
      const words = splitInline(Buffer.from(text).toString('latin1'))
      if (words === undefined)
        throw new BadLine(line, 'a quotation mark is not closed, or text follows it')
      take({ line, words: words.map((word) => Buffer.from(word, 'latin1')) })
    }
  }
  for await (const chunk of chunks) read(splitter.push(chunk))
  read(splitter.end())
}

const FAULTS = {
  'too-long': `longer than ${LINE_BYTES_MAX} bytes`,
  'not-utf8': 'not UTF-8 text: write other bytes as \\x and two digits, in quotation marks',
  dropped: 'dropped',
  'no-memory': 'too long for the memory',
}

async function readRespCommands(
  chunks: Chunks,
  take: (command: Command) => void,
): Promise<Unfinished | undefined> {
  const parser = new RequestParser(() => NO_LIMITS, new ByteQuota())
  let line = 1
  try {
    for await (const chunk of chunks) {
      parser.feed(chunk)
      for (let request = parser.next(); request !== undefined; request = parser.next()) {
        const words = request.args
        // Redis can write the time between its commands.
        const isNote = words[0]?.[0] === HASH
        if (!isNote) take({ line, words })
        line += isNote ? 1 : countRespLines(words)
      }
    }
  } catch (error) {
    if (!(error instanceof ProtocolFault)) throw error
    throw new BadLine(line, `${error.message}: the file is damaged`)
  }
  return parser.isAtEnd ? undefined : { what: 'command', line }
}

/** The lines that a command takes in RESP: it has a length before itself and before each word. */
function countRespLines(words: readonly Uint8Array[]): number {
  let lines = 1 + 2 * words.length
  for (const word of words) {
    for (let at = word.indexOf(LF); at !== -1; at = word.indexOf(LF, at + 1)) lines++
  }
  return lines
}
