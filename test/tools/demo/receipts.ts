/** What repair has done for a daemon since its start, as it reports itself. */
import { formatByteSize, formatCount, formatTimeSpan } from '../../../src/text/quantities.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { until } from '../../harness/daemons.ts'
import { claim } from './claims.ts'
import * as screen from './screen.ts'

/** Shows the receipts, and claims that only repair brought what was missing. */
export async function claimRepaired(
  daemon: TestDaemon,
  what: 'repairItemsReceived' | 'repairItemsRemoved',
  atLeast: number,
): Promise<void> {
  const { name, client } = daemon
  // A session writes its receipt after its last commit, so the daemons may be equal a moment earlier.
  const { peers, counters } = await until(`the receipt of ${name}`, async () => {
    const status = await client.status()
    const done = status.peers.some(({ lastReceipt }) => lastReceipt?.outcome === 'repaired')
    return done && status.peers.every(({ repairing }) => !repairing) ? status : undefined
  })
  for (const { name: from, lastReceipt } of peers) {
    if (lastReceipt?.outcome !== 'repaired') continue
    const { keysChanged, messageBytes, rounds, durationMs } = lastReceipt
    const parts = [
      formatCount(keysChanged, 'key'),
      formatByteSize(messageBytes),
      formatCount(rounds, 'round'),
      formatTimeSpan(durationMs),
    ]
    screen.note(`the receipt of ${name}'s repair from ${from}: ${parts.join(', ')}`)
  }
  const done = counters[what] ?? 0
  claim(
    `it was repair that did it: ${formatCount(done, 'item')} ${what === 'repairItemsRemoved' ? 'removed' : 'received'}`,
    done >= atLeast ? undefined : `${what} is ${done}, and at least ${atLeast} were missed`,
  )
}
