/** What the commands for counters, hashes and sets share. */
import type { Command } from 'commander'

import type { Operation, Written } from '../api/daemon.ts'
import { HearsayError } from '../errors.ts'
import { withFormOptions } from './options/bytes.ts'
import type { FormOptions } from './options/bytes.ts'
import { withClient } from './command.ts'
import type { GlobalOptions } from './command.ts'
import { warnIfIncomplete } from './output/output.ts'
import { awaitedBy, confirmOptions } from './options/waiting.ts'

export interface OperationOptions extends GlobalOptions, FormOptions {
  wait?: string
  timeout?: string
}

export function withOperationOptions(command: Command): Command {
  return withFormOptions(command)
    .option('--wait <peers>', 'wait until this many other daemons have it on disk')
    .option('--timeout <duration>', 'how long to wait for them (10s); exit code 5 after that')
}

/** All of them in one commit, or none. */
export function write(options: OperationOptions, operations: Operation[]): Promise<Written[]> {
  return withClient(
    options,
    (client) => client.batch(operations, confirmOptions(options)),
    awaitedBy(options),
  )
}

export async function writeOne(options: OperationOptions, operation: Operation): Promise<Written> {
  const [written] = await write(options, [operation])
  return written!
}

/** Exit code 3 where nothing of it was there. What arrives later was not seen by this write, and stays. */
export async function needFound(
  options: OperationOptions,
  all: readonly Written[],
  what: string,
): Promise<void> {
  if (all.some(({ dot }) => dot !== undefined)) return
  await withClient(options, async (client) => warnIfIncomplete((await client.ready()).completeness))
  throw new HearsayError('NOT_FOUND', what)
}

/** Of a change by a number. */
export function parseNumber(text: string): bigint {
  if (/^[+-]?\d{1,19}$/.test(text)) return BigInt(text.replace('+', ''))
  throw new HearsayError('BAD_ARGUMENT', `N: expected an integer, found ${text}`)
}
