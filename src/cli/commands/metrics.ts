import { Command } from 'commander'

import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { print } from '../../terminal/output.ts'

export function metricsCommand(): Command {
  const command = new Command('metrics')
    .description('print metrics in the Prometheus text format')
    .action(async (_options: unknown, self: Command) => {
      const options = self.optsWithGlobals<GlobalOptions>()
      await print(dropProcessMetrics(await withClient(options, (client) => client.metrics())))
    })
    .addHelpText(
      'after',
      `
"hearsay help metrics" explains each metric, and "hearsay help monitoring" says
how to collect them. GET /v1/metrics on the socket also has process_*; this
command leaves them out, because node_exporter has metrics with these names.`,
    )
  return withExamples(command, [
    'hearsay metrics | grep ^hearsay_behind_seconds',
    'hearsay metrics > hearsay.prom.tmp && mv hearsay.prom.tmp hearsay.prom || rm -f hearsay.prom',
  ])
}

/**
 * The metrics of a daemon for the textfile collector of node_exporter. `process_*` is left out: node_exporter has metrics
 * with the same names, and refuses a file that has them, too.
 */
const OF_THE_PROCESS = /^(?:# (?:HELP|TYPE) )?process_/

export function dropProcessMetrics(exposition: string): string {
  return exposition
    .split('\n')
    .filter((line) => !OF_THE_PROCESS.test(line))
    .join('\n')
    .replaceAll(/\n{3,}/g, '\n\n')
}
