/**
 * No option takes a flag of its command as its value. Commander would: with an empty variable,
 * `del --from $SINCE --dry-run` would delete every key from "--dry-run" on.
 *
 * The check reads the raw arguments, because each level of Commander removes its own options
 * before the next one parses the rest.
 */
import type { Command, Option } from 'commander'

import { findClosestName } from '../../util/nearest.ts'

const DRY_RUN = '--dry-run'

/** Reports wrong usage through the command that `args` name. `--from=--dry-run` is allowed. */
export function rejectFlagsAsValues(root: Command, args: readonly string[]): void {
  let command = root
  const flags = new Map(flagsOf(root))
  const values: [option: string, value: string][] = []
  for (let at = 0; at < args.length && args[at] !== '--'; at++) {
    const word = args[at]!
    if (flags.get(word)?.required === true) values.push([word, args[++at] ?? ''])
    const subcommand = command.commands.find((one) => [one.name(), ...one.aliases()].includes(word))
    if (subcommand === undefined) continue
    command = subcommand
    for (const [flag, option] of flagsOf(command)) flags.set(flag, option)
  }
  // A global option may come before the command whose flag it would take.
  for (const [option, value] of values) {
    const flag = value.startsWith('--') ? value.split('=', 1)[0]! : value
    if (!flags.has(flag) && !(flags.has(DRY_RUN) && isMistypedDryRun(flag))) continue
    // The message omits what follows `=`, which may be a secret such as a ticket.
    command.error(
      `error: ${option} needs a value, but the flag ${flag} follows it. Is a variable empty? If that is the value, write ${option}=${flag}`,
    )
  }
}

/** Such as `--dry` or `--dryrun`: whoever types it expects that nothing is changed. */
function isMistypedDryRun(word: string): boolean {
  return (
    word.startsWith('--') && (word === '--dry' || findClosestName(word, [DRY_RUN]) !== undefined)
  )
}

function flagsOf(command: Command): [string, Option][] {
  // `options` lacks --help, and the visible ones lack the hidden ones.
  return [...command.options, ...command.createHelp().visibleOptions(command)].flatMap((option) =>
    [option.long, option.short].flatMap((flag): [string, Option][] =>
      flag === undefined ? [] : [[flag, option]],
    ),
  )
}
