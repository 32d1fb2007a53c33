import { Command, Option } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import { CONVERGED_FLEET_TIMEOUT_MS, CONVERGED_TIMEOUT_MS } from '../../api/limits.ts'
import { HearsayError } from '../../errors.ts'
import { pollUntilConverged } from '../../api/ask-until.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import {
  formatFleetConvergenceReport,
  formatLeafConvergenceReport,
  formatConvergenceReport,
} from '../output/converged-text.ts'
import { describeUnjoinedMembers } from '../health/peer-checks.ts'
import { parseTimeout } from '../../terminal/durations.ts'
import { printJson, printLine, printIfTerminal } from '../../terminal/output.ts'
import { notifyIfSlow } from '../output/slow-notice.ts'
import { fetchPeerNameLookup } from '../options/peer-argument.ts'
import type { PeerNameLookup } from '../options/peer-argument.ts'
import { formatTimeSpan } from '../../text/quantities.ts'

interface Options extends GlobalOptions {
  timeout?: string
  fleet?: true
  leaves?: true
  connectedLeaves?: true
}

export function convergedCommand(): Command {
  const command = new Command('converged')
    .description('is everything written so far on every connected daemon? exit code 1 if not')
    .option('--timeout <duration>', 'ask again until the answer is yes, at most this long: 30s, 5m')
    .option('--fleet', 'ask every daemon that can be reached, also through others')
    .addOption(
      new Option('--leaves', 'also ask the leaves; an absent one means no').conflicts('fleet'),
    )
    .addOption(
      new Option('--connected-leaves', 'the same, but absent leaves are only named').conflicts([
        'fleet',
        'leaves',
      ]),
    )
    .action(withOptions(runConverged))
    .addHelpText(
      'after',
      `
The answer is about the moment at which you ask. Yes means: every write and
delete that was acknowledged before, on this daemon or a connected peer, has
reached all of them. So the answer can be yes while writes go on. The daemons
prove it: this one collects everything that its peers have, and then each peer
shows that it has all of that.

The answer covers this daemon and its connected peers; with --fleet, every
daemon that can be reached. It lists known daemons that it does not cover. If
the answer is no, it lists which daemons are behind, by how much, and for how
long.

With --leaves, yes also means that every leaf that holds the map has it all,
whichever member it is connected to. If leaves may be offline, use
--connected-leaves.`,
    )
  return withExamples(command, [
    'hearsay converged',
    'hearsay converged --timeout 30s && echo "all daemons have it"',
    'hearsay converged --fleet',
    'hearsay converged --json | jq .asOf',
  ])
}

async function runConverged(options: Options): Promise<void> {
  const waitMs = parseTimeout(options.timeout) ?? 0
  const askAndExplain = async (client: ControlClient): Promise<boolean> => {
    const isYes = await askAndPrint(client, options, waitMs)
    if (options.json === true) return isYes
    const status = await client.status().catch(() => undefined)
    const unjoined = status && describeUnjoinedMembers(status)
    if (unjoined !== undefined) await printLine(unjoined)
    return isYes
  }
  const answer = withClient(options, askAndExplain, null)
  const isYes = await notifyIfSlow(answer, () => {
    if (options.json !== true) printIfTerminal('waiting for the other daemons')
  })
  if (isYes) return
  const waited = waitMs === 0 ? 'not converged' : `not converged within ${formatTimeSpan(waitMs)}`
  throw new HearsayError('NOT_CONVERGED', waited)
}

/** Asks about the daemons that the options name. Returns whether the last answer is yes. */
function askAndPrint(client: ControlClient, options: Options, withinMs: number): Promise<boolean> {
  async function poll<Answer extends { converged: boolean }>(
    firstMs: number,
    ask: (wait: { timeoutMs: number }) => Promise<Answer>,
    format: (answer: Answer, nameOf: PeerNameLookup) => string[],
  ): Promise<boolean> {
    const answer = await pollUntilConverged({ withinMs, firstMs }, (timeoutMs) =>
      ask({ timeoutMs }),
    )
    if (options.json === true) await printJson(answer)
    else for (const line of format(answer, await fetchPeerNameLookup(client))) await printLine(line)
    return answer.converged
  }
  const { fleet, leaves, connectedLeaves: connected = false } = options
  if (leaves || connected) {
    const ask = (wait: { timeoutMs: number }) => client.convergedLeaves({ ...wait, connected })
    return poll(CONVERGED_FLEET_TIMEOUT_MS, ask, formatLeafConvergenceReport)
  }
  return fleet
    ? poll(
        CONVERGED_FLEET_TIMEOUT_MS,
        (wait) => client.convergedFleet(wait),
        formatFleetConvergenceReport,
      )
    : poll(CONVERGED_TIMEOUT_MS, (wait) => client.converged(wait), formatConvergenceReport)
}
