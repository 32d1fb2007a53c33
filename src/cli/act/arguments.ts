/** What the command lines of `watch --exec`, `render` and `register` share. */
import { Option } from 'commander'
import type { Command } from 'commander'

import { HearsayError } from '../../errors.ts'
import { parseDurationFlag, parseTimeout } from '../../terminal/durations.ts'
import type { Timing } from './react.ts'

/**
 * The arguments before `--`, and the user's command after it. Without `--`, options of that command would be taken for
 * ours. Throws BAD_ARGUMENT.
 */
export function splitAtDashes(
  self: Command,
  expected: { usage: string; least: number; most: number; needsCommand: boolean },
): { own: string[]; command: string[] } {
  // Commander drops the dashes, but keeps the whole line at the root.
  const { rawArgs } = (self.parent ?? self) as Command & { rawArgs: string[] }
  const dashes = rawArgs.indexOf('--')
  const command = dashes === -1 ? [] : rawArgs.slice(dashes + 1)
  const own = self.args.slice(0, self.args.length - command.length)
  const refuse = (problem: string): HearsayError =>
    new HearsayError('BAD_ARGUMENT', `${problem}: hearsay ${self.name()} ${expected.usage}`)
  if (own.length > expected.most) throw refuse('too many arguments; the command goes after --')
  if (own.length < expected.least) throw refuse('an argument is missing before --')
  if ((expected.needsCommand || dashes !== -1) && (command[0] ?? '') === '') {
    throw refuse('the command is missing')
  }
  return { own, command }
}

export function debounceOption(): Option {
  return new Option('--debounce <duration>', 'act when changes have paused for this long').default(
    '200ms',
  )
}

export function commandTimeoutOption(): Option {
  return new Option('--command-timeout <duration>', 'end a command that runs for longer')
}

/** Parses the flags that take times. Without `timeout`, the command waits forever. Throws BAD_ARGUMENT. */
export function parseTimingFlags(
  { debounce, commandTimeout }: { debounce: string; commandTimeout?: string },
  timeout: string | undefined,
): Timing {
  const limits = { like: '30s or 5m', least: 1, most: 86_400_000 }
  return {
    ...(commandTimeout === undefined
      ? {}
      : { commandTimeoutMs: parseDurationFlag('--command-timeout', commandTimeout, limits) }),
    debounceMs: parseDurationFlag('--debounce', debounce, { like: '200ms or 5s', most: 3_600_000 }),
    timeoutMs: parseTimeout(timeout) ?? Infinity,
  }
}
