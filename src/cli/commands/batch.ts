import { readFile } from 'node:fs/promises'
import { Command } from 'commander'

import { describeFileError } from '../../config/yaml-file.ts'
import { LINE_BYTES_MAX } from '../../control/format/limits.ts'
import { HearsayError } from '../../errors.ts'
import type { ErrorCode } from '../../errors.ts'
import { withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { writeBatch } from '../key-command.ts'
import { withWaitOptions } from '../options/waiting.ts'
import type { WaitOptions } from '../options/waiting.ts'
import {
  printJson,
  printToStderr,
  printIfTerminal,
  warnIfClockSuspect,
} from '../../terminal/output.ts'
import { formatCount } from '../../text/quantities.ts'
import { readAtMost } from '../../util/read-at-most.ts'
import { parseMutationLines } from '../../control/format/request-lines.ts'

type Options = GlobalOptions & WaitOptions

export function batchCommand(): Command {
  const command = new Command('batch')
    .description('apply several writes atomically')
    .argument('<file>', 'one write per line; "-" reads standard input')
    .action(withOptions(runBatch))
    .addHelpText(
      'after',
      `
Each line is a JSON object:
  {"op": "put", "key": K, "value": V}       also "ttlMs", or "expiresAt" in ms
                                            since 1970, and "fixed": true
  {"op": "delete", "key": K}
  {"op": "incr", "key": K, "by": 5}         "hincr" takes a "field", too
  {"op": "hset", "key": K, "field": F, "value": V}, and "hdel"
  {"op": "sadd", "key": K, "member": M}, and "srem"
  {"op": "incrfloat", "key": K, "by": 0.5}, and "hincrfloat"
  {"op": "zadd", "key": K, "member": M, "score": 7}, and "zincr", "zrem"
  {"op": "rpush", "key": K, "value": V}, and "lpush", "lrem", "lpop", "rpop"
  {"op": "ltrim", "key": K, "start": 0, "stop": 99}
  {"op": "expire", "key": K, "ttlMs": 60000}, or with "expiresAt", and "persist"
"keyBase64", "valueBase64" and so on are for bytes that are not text. A batch
can change 10,000 strings, fields, members and elements.

A batch is atomic. Another daemon shows it whole or not at all, while its status
says "order kept". It is no transaction across the fleet: concurrent writes
merge key by key.`,
    )
  return withExamples(withWaitOptions(command), [
    'hearsay batch changes.ndjson',
    `printf '%s\\n' '{"op":"srem","key":"open","member":"42"}' '{"op":"sadd","key":"done","member":"42"}' | hearsay batch -`,
  ])
}

async function runBatch(file: string, options: Options): Promise<void> {
  const name = file === '-' ? 'standard input' : file
  const all = await prefixErrorsWithFileName(name, async () =>
    writeBatch(
      options,
      parseMutationLines(file === '-' ? await readInput() : await readFile(file)),
    ),
  )
  warnIfClockSuspect(all.find(({ clockDoubt }) => clockDoubt !== undefined)?.clockDoubt)
  if (options.json === true) return printJson(all)
  printIfTerminal(`done: ${formatCount(all.length, 'write')}`)
}

/** The errors that the content of the file causes. */
const LINE_ERRORS = new Set<ErrorCode>([
  'BAD_REQUEST',
  'WRONG_KIND',
  'NOT_AN_INTEGER',
  'NOT_A_NUMBER',
  'FIXED_TTL',
])

async function prefixErrorsWithFileName<T>(name: string, task: () => Promise<T>): Promise<T> {
  try {
    return await task()
  } catch (error) {
    if (error instanceof HearsayError) {
      if (!LINE_ERRORS.has(error.code)) throw error
      throw new HearsayError(error.code, `${name}: ${error.message}`, { cause: error })
    }
    if ((error as NodeJS.ErrnoException).code === undefined) throw error
    throw new HearsayError('BAD_REQUEST', `${name}: ${describeFileError(error)}`, { cause: error })
  }
}

async function readInput(): Promise<Buffer> {
  if (process.stdin.isTTY) printToStderr('type the writes, one per line, and end with Ctrl-D')
  const input = await readAtMost(process.stdin, LINE_BYTES_MAX)
  if (input !== undefined) return input
  throw new HearsayError('WRITE_TOO_LARGE', `a batch has at most ${LINE_BYTES_MAX} bytes`)
}
