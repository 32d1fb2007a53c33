/** `hearsay fleet grant`. */
import { Command, Option } from 'commander'

import type { GrantRequest } from '../../api/requests.ts'
import type { Granted } from '../../api/roster.ts'
import { HearsayError } from '../../errors.ts'
import { formatCount, formatNumber } from '../../text/quantities.ts'
import { describeGrant } from '../../text/roster.ts'
import { withClient, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine, printToStderr } from '../../terminal/output.ts'
import { formatTruncatedList } from '../../text/some-of.ts'

interface Options extends GlobalOptions {
  read?: string
  write?: string
  undo?: boolean
}

export function grantCommand(): Command {
  return new Command('grant')
    .description('let leaves read or write a map, also those that join later')
    .argument('<pattern>', "the name of a leaf, or a prefix such as 'shop-*'")
    .addOption(new Option('--read <map>', 'they hold a copy of this map').conflicts('write'))
    .option('--write <map>', 'they may also change it; not for the map "default"')
    .option('--undo', 'take back exactly this grant')
    .action(withOptions(runGrant))
}

async function runGrant(pattern: string, options: Options): Promise<void> {
  const { read, write, undo = false } = options
  const map = read ?? write
  if (map === undefined) throw new HearsayError('BAD_ARGUMENT', 'give --read MAP or --write MAP')
  const request: GrantRequest = {
    pattern,
    map,
    access: read === undefined ? 'write' : 'read',
    undo,
  }
  const result = await withClient(options, (client) => client.grant(request))
  if (options.json === true) return printJson(result)
  const text = describeGrant(request)
  if (undo) {
    await printLine(`${result.changed ? 'undone' : 'there is no such grant'}: ${text}`)
    if (result.changed && request.access === 'write')
      printToStderr('writes that these leaves have not handed over yet will stay on their disks')
    return warnOfRemainingAccess(request, result)
  }
  const leaves = formatCount(result.leaves, 'leaf matches', 'leaves match')
  await printLine(`${result.changed ? 'granted' : 'granted already'}: ${text}; ${leaves} now`)
}

function warnOfRemainingAccess(
  { map, access }: GrantRequest,
  { withAccess, grants }: Granted,
): void {
  if (grants.length > 0)
    printToStderr(`still granted: ${formatTruncatedList(grants.map(describeGrant))}`)
  if (withAccess === 0) return
  const why = grants.length === 0 ? ', as its own map' : ''
  printToStderr(`${formatNumber(withAccess)} of these leaves may still ${access} ${map}${why}`)
}
