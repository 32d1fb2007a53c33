/** The commands for counters. */
import type { Operation } from '../../api/daemon.ts'
import { defineWriteCommand } from '../key-command.ts'
import type { CommandInput } from '../key-command.ts'
import { checkFinite, parseBigInt } from '../options/numbers.ts'
import { printLine } from '../../terminal/output.ts'

type Flags = { float?: boolean }

export const COUNTER_COMMANDS = [
  defineWriteCommand<Flags>({
    name: 'incr',
    description: 'increment a counter, and print its value',
    arguments: [['[n]', 'an integer', '1']],
    options: [['--float', 'N and the value may have a fraction']],
    notes: `A missing key starts at 0. The counter is a CRDT: increments on both sides of a
partition all count. The value is what this daemon knows: two machines can print
the same number, so do not use it as a unique id.`,
    examples: [
      'hearsay incr visits',
      'hearsay incr bytes/sent 1500',
      'hearsay incr energy/kwh 0.25 --float',
      'hearsay incr visits --wait 1    # done when another daemon has it on disk, too',
    ],
    operations: (input) => buildIncrement(input, 1n),
    printValue: ({ value = '' }) => printLine(value),
  }),
  defineWriteCommand<Flags>({
    name: 'decr',
    description: 'decrement a counter, and print its value',
    arguments: [['[n]', 'an integer', '1']],
    options: [['--float', 'N and the value may have a fraction']],
    examples: ['hearsay decr jobs/open', 'hearsay decr credits/anna 20'],
    operations: (input) => buildIncrement(input, -1n),
    printValue: ({ value = '' }) => printLine(value),
  }),
]

function buildIncrement(
  { key, args: [n], options }: CommandInput<Flags>,
  sign: 1n | -1n,
): Operation {
  if (options.float !== true) return { op: 'incr', key, by: sign * parseBigInt(n!, 'N') }
  const by = checkFinite(n!, 'N')
  return { op: 'incrfloat', key, by: sign > 0 ? by : negateDecimalText(by) }
}

/** Works on the text, so that every digit stays. */
function negateDecimalText(decimal: string): string {
  return decimal.startsWith('-') ? decimal.slice(1) : decimal.replace(/^\+?/, '-')
}
