/** Builds commands from declarative specs. Each command reads or writes the one key that is its first argument. */
import { Command } from 'commander'

import type { Written } from '../api/daemon.ts'
import type { Collection } from '../api/data-types.ts'
import type { SentOperation } from '../control/format/mutation-json.ts'
import { HearsayError } from '../errors.ts'
import { withClient, withExamples } from './command.ts'
import type { GlobalOptions } from './command.ts'
import { afterFirstSync } from './first-sync.ts'
import { readStdinArgument } from './input-value.ts'
import { formatKey, encodingOf, parseKey, withEncodingOptions } from '../terminal/bytes.ts'
import type { Encoding, EncodingOptions } from '../terminal/bytes.ts'
import { parseIndex, parseScore } from './options/numbers.ts'
import { parseCursor } from './options/score-cursor.ts'
import {
  describeAwaitedCondition,
  parseConfirmOptions,
  withWaitOptions,
} from './options/waiting.ts'
import type { WaitOptions } from './options/waiting.ts'
import {
  printJson,
  printIfTerminal,
  warnIfNotFullySynced,
  warnIfClockSuspect,
} from '../terminal/output.ts'
import { printCollection } from './output/print-collection.ts'

/** An argument or an option, as commander takes it. */
type Parameter = [syntax: string, description?: string, byDefault?: string]

interface KeyCommandSpec {
  name: string
  description: string
  /** The arguments after the key. */
  arguments?: Parameter[]
  options?: Parameter[]
  /** It has `--stdin`, so its values must be read with `piped`. */
  takesStdin?: true
  /** The text of the help after the options. */
  notes?: string
  examples: string[]
}

/** The parsed command line. `Flags` are the options of the spec. */
export interface CommandInput<Flags = unknown> {
  key: Uint8Array
  /** The key, for messages. */
  shownKey: string
  /** The arguments after the key, with their defaults. */
  args: string[]
  form: Encoding
  /** Standard input, if this argument stands for it. */
  piped: (argument: string) => Uint8Array | undefined
  options: GlobalOptions & EncodingOptions & WaitOptions & Flags
}

export interface ReadCommandSpec<Flags> extends KeyCommandSpec {
  print(input: CommandInput<Flags>): Promise<void>
}

export interface WriteCommandSpec<Flags> extends KeyCommandSpec {
  /** They are written atomically. `--json` prints one result or a list, as this returns. */
  operations(input: CommandInput<Flags>): SentOperation | SentOperation[]
  /** If present, a write that finds nothing to change ends with this message and exit code 3. */
  notFound?(input: CommandInput<Flags>): string
  /** Prints the value that the write returns. */
  printValue?(written: Written, input: CommandInput<Flags>): Promise<void>
  /** Instead of a value: a sentence for a terminal. */
  summary?(all: Written[], input: CommandInput<Flags>): string
}

export function defineReadCommand<Flags>(spec: ReadCommandSpec<Flags>): () => Command {
  return () => withEncodingOptions(buildCommand<Flags>(spec, (input) => spec.print(input)))
}

export function defineWriteCommand<Flags>(spec: WriteCommandSpec<Flags>): () => Command {
  return () =>
    withWaitOptions(
      withEncodingOptions(buildCommand<Flags>(spec, (input) => runWriteCommand(spec, input))),
    )
}

/** A command that prints a sorted set or a list by rank. */
export function defineRankRangeCommand(
  collectionType: Collection,
  spec: KeyCommandSpec,
): () => Command {
  return defineReadCommand<{ reverse?: boolean; from?: string; before?: string; cursor?: string }>({
    ...spec,
    arguments: [
      ['[start]', 'the first index, from 0; negative from the end', '0'],
      ['[stop]', 'the last one', '-1'],
    ],
    options: [['--reverse', 'count and print from the other end'], ...(spec.options ?? [])],
    print: ({ key, args: [start, stop], form, options }) =>
      printCollection(key, collectionType, options, {
        start: parseIndex(start!, 'START'),
        stop: parseIndex(stop!, 'STOP'),
        reverse: options.reverse === true,
        ...(options.from !== undefined && { from: parseScore(options.from, '--from') }),
        ...(options.before !== undefined && { before: parseScore(options.before, '--before') }),
        ...parseCursor(options.cursor ?? '', form, '--cursor'),
      }),
  })
}

function buildCommand<Flags>(
  spec: KeyCommandSpec,
  run: (input: CommandInput<Flags>) => Promise<void>,
): Command {
  const command = new Command(spec.name).description(spec.description).argument('<key>')
  for (const [syntax, about, byDefault] of spec.arguments ?? [])
    command.argument(syntax, about, byDefault)
  for (const [syntax, about, byDefault] of spec.options ?? [])
    command.option(syntax, about, byDefault)
  if (spec.takesStdin)
    command.option('--stdin', '"-" stands for all of standard input, as in "put"')
  if (spec.notes !== undefined) command.addHelpText('after', `\n${spec.notes}`)
  return withExamples(command, spec.examples).action(async () => {
    const [keyText, ...args] = command.processedArgs.flat() as string[]
    const options = command.optsWithGlobals<CommandInput<Flags>['options'] & { stdin?: boolean }>()
    const form = encodingOf(options)
    const key = parseKey(keyText!, form, 'KEY')
    const input = spec.takesStdin && (await readStdinArgument(args, form, options.stdin === true))
    const piped = (argument: string) => (argument === '-' ? input : undefined)
    return run({ key, shownKey: formatKey(key, form), args, form, piped, options })
  })
}

async function runWriteCommand<Flags>(
  spec: WriteCommandSpec<Flags>,
  input: CommandInput<Flags>,
): Promise<void> {
  const { options } = input
  const operations = spec.operations(input)
  const all = await writeBatch(options, [operations].flat())
  const first = all[0]!
  warnIfClockSuspect(first.clockDoubt)
  const notFound = countChanged(all) === 0 ? spec.notFound?.(input) : undefined
  // A command that returns a value prints nothing if there is none, not even JSON.
  const isSilent = notFound !== undefined && spec.printValue !== undefined
  if (options.json === true && !isSilent) await printJson(Array.isArray(operations) ? all : first)
  if (notFound !== undefined) return failNotFound(options, notFound)
  if (options.json === true) return
  await spec.printValue?.(first, input)
  if (spec.summary !== undefined) printIfTerminal(spec.summary(all, input))
}

/** Writes the operations atomically, and waits for other daemons as `--wait` says. */
export function writeBatch(
  options: GlobalOptions & WaitOptions,
  operations: SentOperation[],
): Promise<Written[]> {
  return withClient(
    options,
    (client) => afterFirstSync(() => client.batch(operations, parseConfirmOptions(options))),
    describeAwaitedCondition(options),
  )
}

/** Warns if the daemon may lack recent writes: what arrives later was not seen by the write, and stays. */
async function failNotFound(options: GlobalOptions, message: string): Promise<never> {
  await withClient(options, async (client) =>
    warnIfNotFullySynced((await client.ready()).completeness),
  )
  throw new HearsayError('NOT_FOUND', message)
}

/** How many of the writes changed something. */
export function countChanged(all: readonly Written[]): number {
  return all.filter(({ dot }) => dot !== undefined).length
}

/** How many of the writes added a field or a member that was not there. */
export function countAdded(all: readonly Written[]): number {
  return all.filter(({ added }) => added === true).length
}

/** Arguments that come in pairs. Throws BAD_ARGUMENT with `ifOdd`. */
export function parsePairs(args: readonly string[], ifOdd: string): [string, string][] {
  if (args.length % 2 !== 0) throw new HearsayError('BAD_ARGUMENT', ifOdd)
  return Array.from({ length: args.length / 2 }, (_, at) => [args[2 * at]!, args[2 * at + 1]!])
}
