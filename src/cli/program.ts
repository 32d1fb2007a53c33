/** All commands of `hearsay`, as the help lists them. They are in `commands/`. */
import type { Command } from 'commander'

import { allowCommand } from './commands/allow.ts'
import { appendCommand } from './commands/append.ts'
import { backupCommand } from './commands/backup.ts'
import { batchCommand } from './commands/batch.ts'
import { completionCommand } from './commands/completion.ts'
import { connectCommand } from './commands/connect.ts'
import { convergedCommand } from './commands/converged.ts'
import { COUNTER_COMMANDS } from './commands/counters.ts'
import { delCommand } from './commands/del.ts'
import { doctorCommand } from './commands/doctor.ts'
import { exportCommand } from './commands/export.ts'
import { fleetCommand } from './commands/fleet.ts'
import { forwardCommand } from './commands/forward.ts'
import { getCommand } from './commands/get.ts'
import { HASH_COMMANDS } from './commands/hashes.ts'
import { helpCommand, topicList } from './commands/help.ts'
import { idCommand } from './commands/id.ts'
import { importCommand } from './commands/import.ts'
import { KEY_COMMANDS } from './commands/keys.ts'
import { leaveCommand } from './commands/leave.ts'
import { leavesCommand } from './commands/leaves.ts'
import { listCommand } from './commands/list.ts'
import { LIST_COMMANDS } from './commands/lists.ts'
import { mapCommand } from './commands/map.ts'
import { membersCommand } from './commands/members.ts'
import { metricsCommand } from './commands/metrics.ts'
import { mirrorCommand } from './commands/mirror.ts'
import { networkKeyCommand } from './commands/network-key.ts'
import { peersCommand } from './commands/peers.ts'
import { putCommand } from './commands/put.ts'
import { registerCommand } from './commands/register.ts'
import { readyCommand } from './commands/ready.ts'
import { removalsCommand } from './commands/removals.ts'
import { removeCommand } from './commands/remove.ts'
import { renderCommand } from './commands/render.ts'
import { repairCommand } from './commands/repair.ts'
import { restoreCommand } from './commands/restore.ts'
import { SET_COMMANDS } from './commands/sets.ts'
import { SORTED_SET_COMMANDS } from './commands/sorted-sets.ts'
import { statusCommand } from './commands/status.ts'
import { topCommand } from './commands/top.ts'
import { verifyCommand } from './commands/verify.ts'
import { watchCommand } from './commands/watch.ts'
import { webCommand } from './commands/web.ts'
import { execute } from './execute.ts'
import { addCommand, rootCommand } from './root-command.ts'
import { topicText } from './topics/index.ts'
import { installUsageErrorHandler } from './usage.ts'

const COMMANDS: Record<string, (() => Command)[]> = {
  'Commands:': [
    putCommand,
    getCommand,
    delCommand,
    listCommand,
    watchCommand,
    ...KEY_COMMANDS,
    appendCommand,
    batchCommand,
    importCommand,
    exportCommand,
    forwardCommand,
    mirrorCommand,
  ],
  'Service discovery and config files:': [registerCommand, renderCommand],
  'Counters, hashes and sets:': [...COUNTER_COMMANDS, ...HASH_COMMANDS, ...SET_COMMANDS],
  'Sorted sets and lists:': [...SORTED_SET_COMMANDS, ...LIST_COMMANDS],
  'The daemon and its fleet:': [
    statusCommand,
    membersCommand,
    leavesCommand,
    topCommand,
    webCommand,
    doctorCommand,
    readyCommand,
    convergedCommand,
    peersCommand,
    connectCommand,
    fleetCommand,
    mapCommand,
    leaveCommand,
    removeCommand,
    allowCommand,
    idCommand,
    metricsCommand,
  ],
  'Backups and repairs:': [
    backupCommand,
    restoreCommand,
    verifyCommand,
    repairCommand,
    removalsCommand,
  ],
  'Other:': [networkKeyCommand, completionCommand, helpCommand],
}

export function runProgram(args: readonly string[]): Promise<number> {
  return execute(program(), args)
}

export function program(): Command {
  const hearsay = rootCommand().addHelpText(
    'after',
    `
Keys and values are bytes, typed and shown as text unless --hex or --base64 says
otherwise. A key that is no plain text is shown in quotes, $'job\\n', and can be
typed like that.

Exit codes: 0 done, 1 refused or failed, 2 wrong usage, 3 key not found, 4 no
daemon, 5 other daemons did not confirm in time (your write is durable here).

${topicList()}

Examples:
  hearsay put greeting hello
  hearsay get greeting
  hearsay watch services/
  hearsay status
  hearsay --data /tmp/second status`,
  )
  for (const [heading, makes] of Object.entries(COMMANDS)) {
    hearsay.commandsGroup(heading)
    for (const make of makes) addCommand(hearsay, make())
  }
  installUsageErrorHandler(hearsay, (name) => topicText(name) !== undefined)
  return hearsay
}
