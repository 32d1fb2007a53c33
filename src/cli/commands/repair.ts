import { Command } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import type { RepairReceipt } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine } from '../../terminal/output.ts'
import { fetchPeerNameLookup, resolvePeerArgument } from '../options/peer-argument.ts'
import { formatByteSize, formatCount, formatTimeSpan } from '../../text/quantities.ts'

export function repairCommand(): Command {
  const command = new Command('repair')
    .description('run anti-entropy now: compare with peers, and copy what is missing here')
    .argument('[peer]', 'its name or its peer id, as "hearsay peers" shows it')
    .action(async (peer: string | undefined, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<GlobalOptions>()
      return withClient(options, (client) => repair(client, peer, options), 'the peers')
    })
    .addHelpText(
      'after',
      `
This happens automatically every few seconds (repair.interval). A repair copies
only to this daemon: the peer gets what it lacks when it runs its own repair.
The exit code is 1 when a peer was busy or a repair failed.`,
    )
  return withExamples(command, ['hearsay repair', 'hearsay repair edge-7 --json'])
}

async function repair(
  client: ControlClient,
  text: string | undefined,
  options: GlobalOptions,
): Promise<void> {
  const peer = text === undefined ? undefined : await resolvePeerArgument(client, text)
  const receipts = await client.repair(peer)
  const nameOf = await fetchPeerNameLookup(client)
  if (options.json === true) await printJson(receipts)
  else
    for (const receipt of receipts)
      await printLine(`${nameOf(receipt.peer)}: ${describeOutcome(receipt)}`)
  if (receipts.length === 0) {
    throw new HearsayError('CONNECT_FAILED', 'no peer is connected, so there is nobody to ask')
  }
  const undone = receipts.filter(({ outcome }) => outcome === 'busy' || outcome === 'failed')
  if (undone.length > 0) {
    throw new HearsayError(
      undone.every(({ outcome }) => outcome === 'busy') ? 'BUSY' : 'CONNECT_FAILED',
      `${undone.length} of ${receipts.length} repairs were not done; they are retried automatically`,
    )
  }
}

function describeOutcome(receipt: RepairReceipt): string {
  if (receipt.outcome === 'busy') return 'busy with others'
  if (receipt.outcome === 'failed') {
    return `failed: ${receipt.reason ?? 'no reason given'} (${formatRepairStatistics(receipt)})`
  }
  if (receipt.outcome === 'repaired') return `repaired ${formatRepairStatistics(receipt)}`
  return `equal, nothing to do (${formatByteSize(receipt.messageBytes)}, ${formatTimeSpan(receipt.durationMs)})`
}

function formatRepairStatistics(receipt: RepairReceipt): string {
  const parts = [
    `${formatCount(receipt.keysChanged, 'key')} changed`,
    `${formatCount(receipt.itemsReceived, 'item')} received`,
    `${formatCount(receipt.itemsRemoved, 'item')} removed`,
    formatByteSize(receipt.messageBytes),
    formatCount(receipt.rounds, 'round'),
    formatTimeSpan(receipt.durationMs),
  ]
  if (receipt.keysByRangeStep > 0) {
    parts.push(`${formatCount(receipt.keysByRangeStep, 'key')} found by comparing fingerprints`)
  }
  return parts.join(', ')
}
