/** What the commands for counters and collections share. */
import { Command } from 'commander'

import type { Operation, Written } from '../api/daemon.ts'
import { HearsayError } from '../errors.ts'
import { withFormOptions } from './options/bytes.ts'
import type { FormOptions } from './options/bytes.ts'
import { withClient } from './command.ts'
import type { GlobalOptions } from './command.ts'
import { warnIfIncomplete } from './output/output.ts'
import { printParts } from './output/printed-parts.ts'
import { scoreOfText } from '../api/data-types.ts'
import type { Collection } from '../api/data-types.ts'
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

/** Atomically, in one commit. */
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

export function parseFiniteNumber(text: string): string {
  if (Number.isFinite(scoreOfText(text))) return text
  throw new HearsayError('BAD_ARGUMENT', `N: expected a finite number, found ${text}`)
}

export function parseIndex(text: string, name: string): number {
  if (/^[+-]?\d{1,15}$/.test(text)) return Number(text)
  throw new HearsayError('BAD_ARGUMENT', `${name}: expected an integer, found ${text}`)
}

/** Prints a collection by rank. */
export function rangeCommand(name: string, kind: Collection, description: string): Command {
  const command = new Command(name)
    .description(description)
    .argument('<key>')
    .argument('[start]', 'the first index, from 0; negative from the end', '0')
    .argument('[stop]', 'the last one', '-1')
    .option('--reverse', 'count and print from the other end')
    .action(async (key: string, start: string, stop: string, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<OperationOptions & { reverse?: boolean }>()
      const range = { start: parseIndex(start, 'START'), stop: parseIndex(stop, 'STOP') }
      return printParts(key, kind, options, { ...range, reverse: options.reverse === true })
    })
  return withFormOptions(command)
}
