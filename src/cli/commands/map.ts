/** `hearsay map`: the named maps of a fleet. */
import { Command } from 'commander'

import { formatSize } from '../../config/units.ts'
import { HearsayError } from '../../errors.ts'
import { formatMapRow } from '../../text/maps.ts'
import { formatCount, formatNumber } from '../../text/quantities.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { parseSizeFlag } from '../options/numbers.ts'
import {
  printJson,
  printLine,
  printToStderr,
  printIfTerminal,
  styleFor,
} from '../../terminal/output.ts'
import { formatTable } from '../../terminal/table.ts'

export function mapCommand(): Command {
  const command = new Command('map')
    .description('named maps: create, list, drop and resync them')
    .action(withOptions(list))
    .addCommand(
      new Command('list').description('the maps that this daemon holds').action(withOptions(list)),
    )
    .addCommand(
      singleMapCommand('create', create)
        .description('make an empty map on all members, or raise the size of maps')
        .option('--size <size>', 'how large it may grow in memory (64MiB)'),
    )
    .addCommand(
      singleMapCommand('drop', drop)
        .description('delete a map on every daemon; its name is never used again')
        .option('--force', 'confirm that its keys are lost'),
    )
    .addCommand(
      singleMapCommand('resync', runResync).description(
        'make the readers of a map drop what their member lacks',
      ),
    )
    .addHelpText(
      'after',
      `
Every fleet has the map "default". Members hold all maps. A leaf holds only its
own map, and those that "hearsay fleet grant" gives it.

With a pattern, which is a prefix with * at its end, create makes no map: it
raises all named maps that match now to --size.

create, drop and resync need a roster and the admin key ("hearsay help fleet").
Use resync when readers have diverged, as after a restore of all members. On a
leaf it needs no key, and cures only that leaf.`,
    )
  return withExamples(command, [
    'hearsay map create catalog --size 2GiB',
    "hearsay map create 'pump-*' --size 4MiB",
    'hearsay map list',
    'hearsay map drop pump-7 --force',
    'hearsay map resync default',
  ])
}

function singleMapCommand(
  name: string,
  run: (map: string, options: GlobalOptions) => Promise<void>,
): Command {
  return new Command(name).argument('<name>', 'the map').action(withOptions(run))
}

async function list(options: GlobalOptions): Promise<void> {
  const maps = await withClient(options, (client) => client.maps())
  if (options.json === true) return printJson(maps)
  if (maps.length === 0)
    return printToStderr('this leaf holds no map; "hearsay fleet grant" gives it one')
  const [head = '', ...rows] = formatTable([
    ['NAME', 'ROLE', 'KEYS', 'USED', 'SIZE', 'STATE'],
    ...maps.map((map) => {
      const { role, keys, used, size, state } = formatMapRow(map, Date.now())
      return [map.name, role, keys, used, size, state]
    }),
  ])
  for (const line of [styleFor(process.stdout)('dim', head), ...rows]) await printLine(line)
}

async function create(name: string, options: GlobalOptions & { size?: string }): Promise<void> {
  const size = options.size === undefined ? {} : { bytesMax: parseSizeFlag(options.size, '--size') }
  const made = await withClient(options, (client) => client.createMap({ name, ...size }))
  if (options.json === true) return printJson(made)
  const { changed, bytesMax = 0, matched, resized = 0 } = made
  if (matched !== undefined) {
    const rest =
      resized < matched ? `; ${formatNumber(matched - resized)} had at least that already` : ''
    await printLine(`raised ${formatCount(resized, 'map')} to ${formatSize(size.bytesMax!)}${rest}`)
    return printIfTerminal('a leaf that joins later gets the size of its ticket')
  }
  await printLine(
    `the map ${name} ${changed ? 'now has' : 'exists already, with'} a size of ${formatSize(bytesMax)}`,
  )
  if (bytesMax > (size.bytesMax ?? bytesMax)) printToStderr('the size of a map is never lowered')
}

async function drop(name: string, options: GlobalOptions & { force?: boolean }): Promise<void> {
  if (options.force !== true) {
    const message = `this deletes all keys of ${name} on every daemon, and the name can never be used again. To do that, add --force`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  const dropped = await withClient(options, (client) => client.dropMap(name))
  if (options.json === true) return printJson(dropped)
  await printLine(dropped.changed ? `dropped ${name}` : `${name} was dropped already`)
}

async function runResync(name: string, options: GlobalOptions): Promise<void> {
  const done = await withClient(
    options,
    async (client) =>
      (await client.roster()).isLeaf === true ? client.map(name).resync() : client.resyncMap(name),
    'a member',
  )
  if (options.json === true) return printJson(done)
  if (!('itemsDropped' in done))
    return printLine(`each reader of ${name} will resync once; an offline one when it returns`)
  if (!done.changed)
    return printLine(`${name} has not diverged from its member; nothing was changed`)
  const { itemsDropped, itemsReceived, isComplete, file } = done
  await printLine(
    `dropped ${formatCount(itemsDropped, 'value')}, and received ${formatNumber(itemsReceived)}`,
  )
  if (file !== undefined) printToStderr(`what was dropped is in ${file}`)
  if (!isComplete)
    printToStderr(`more is on its way: "hearsay --map ${name} ready --timeout 10m" waits for it`)
}
