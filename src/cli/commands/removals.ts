import { Argument, Command } from 'commander'

import type { HeldRemovals, RemovalDecision } from '../../api/daemon.ts'
import { formatKey, encodingOf, withEncodingOptions } from '../../terminal/bytes.ts'
import type { EncodingOptions } from '../../terminal/bytes.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine } from '../../terminal/output.ts'
import { formatTable } from '../../terminal/table.ts'
import { fetchPeerNameLookup } from '../options/peer-argument.ts'
import { formatCount, formatTimeSpan } from '../../text/quantities.ts'

/** How many keys a person sees; --json has more. */
const KEYS_SHOWN = 20

interface Options extends GlobalOptions, EncodingOptions {}

export function removalsCommand(): Command {
  const command = new Command('removals')
    .description(
      'large deletions that are held back until they are confirmed; approve or refuse them',
    )
    .addArgument(new Argument('[decision]', 'what to do with them').choices(['approve', 'refuse']))
    .action(async (decision: RemovalDecision | undefined, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<Options>()
      await (decision === undefined ? showRemovals(options) : decideHeldRemovals(decision, options))
    })
    .addHelpText(
      'after',
      `
A daemon that lost data without noticing would tell its peers that the keys were
deleted. So large deletions that nothing proves are held back: more than
repair.removalsMax keys in an hour. (Changes that this daemon missed raise that
limit.) The keys stay here until two peers confirm the deletion independently,
until repair.removalHold has passed, or until you decide:

  approve   the keys were deleted: delete them here, too, and trust peers for
            the next hour
  refuse    the keys were not deleted: write them again from this daemon's copy,
            for the whole fleet. Then check the peer that said it: run "hearsay
            verify" there, and look at its disk and memory.

Your decision skips keys that were deleted or written in the meantime. It covers
up to 65,536 values, fewer with little memory. If there are more, they appear
after the next comparison: look again after a refusal.`,
    )
  return withExamples(withEncodingOptions(command), [
    'hearsay removals',
    'hearsay removals --json',
    'hearsay removals refuse',
  ])
}

async function showRemovals(options: Options): Promise<void> {
  await withClient(options, async (client) => {
    const removals = await client.removals()
    const nameOf = await fetchPeerNameLookup(client)
    if (options.json === true) return printJson(removalsJson(removals))
    if (removals.held === 0) return printLine('no deletions are held back')
    const form = encodingOf(options)
    const now = Date.now()
    const rows = removals.keys
      .slice(0, KEYS_SHOWN)
      .map(({ key, peer, since }) => [
        formatKey(key, form),
        formatTimeSpan(now - since),
        nameOf(peer),
      ])
    await printLine(`The deletion of ${formatCount(removals.held, 'key')} is held back:`)
    for (const line of formatTable([['KEY', 'FOR', 'SAID BY'], ...rows], '  '))
      await printLine(line)
    if (removals.held > rows.length) await printLine(`  and ${removals.held - rows.length} more`)
    await printLine(
      'If they were deleted: "hearsay removals approve". If not: "hearsay removals refuse".',
    )
  })
}

async function decideHeldRemovals(decision: RemovalDecision, options: Options): Promise<void> {
  const keys = await withClient(options, (client) => client.decideRemovals(decision))
  if (options.json === true) return printJson({ keys })
  const done = decision === 'approve' ? 'being deleted' : 'being written again'
  if (keys === 0) return printLine('no deletions were held back')
  await printLine(`${formatCount(keys, 'key')} ${done}`)
  if (decision === 'refuse')
    await printLine('look again in a minute: by then more may be held back')
}

function removalsJson({ held, keys }: HeldRemovals): unknown {
  return {
    held,
    keys: keys.map(({ key, ...rest }) => ({
      keyBase64: Buffer.from(key).toString('base64'),
      ...rest,
    })),
  }
}
