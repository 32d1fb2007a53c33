/** The metrics of `hearsay forward` and `mirror`, as a file for the textfile collector of node_exporter. */
import { renameSync, writeFileSync } from 'node:fs'

import { HearsayError } from '../errors.ts'
import { printToStderr } from '../terminal/output.ts'
import type { Progress } from './forwarder.ts'

const INTERVAL_MS = 10_000
/** These mean a wrong path. Any other error, such as a full disk, may pass, and must not stop the delivery. */
const WRONG_PATH = /^--metrics-file: (?:ENOENT|ENOTDIR|EISDIR|EACCES)/

export const FORWARD_METRICS = [
  {
    name: 'hearsay_forward_backlog_seconds',
    type: 'gauge',
    help: 'Time since no value was waiting for delivery.',
    read: ({ backlogMs }: Progress) => Math.floor(backlogMs / 1000),
  },
  {
    name: 'hearsay_forward_rejected_values',
    type: 'gauge',
    help: 'Values that the target has rejected, and that stay in their maps.',
    read: ({ rejected }: Progress) => rejected,
  },
  {
    name: 'hearsay_forward_delivered_total',
    type: 'counter',
    help: 'Values that the target has acknowledged, with duplicates.',
    read: ({ delivered }: Progress) => delivered,
  },
]

/** Writes the file now, and then at intervals until the returned function is called. Throws BAD_ARGUMENT. */
export function startMetricsFileWriter(
  file: string,
  labels: Record<string, string>,
  progress: () => Progress,
): () => void {
  const pairs = Object.entries(labels).map(([name, text]) => `${name}=${JSON.stringify(text)}`)
  /** Returns the reason of a failure. The rename is atomic, and a power loss costs nothing. */
  const write = (): string | undefined => {
    const lines = FORWARD_METRICS.map(
      ({ name, type, help, read }) =>
        `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${name}{${pairs.join()}} ${read(progress())}\n`,
    )
    try {
      writeFileSync(`${file}.tmp`, lines.join(''))
      renameSync(`${file}.tmp`, file)
      return undefined
    } catch (error) {
      return `--metrics-file: ${(error as Error).message}`
    }
  }
  let failure = write()
  if (failure !== undefined && WRONG_PATH.test(failure))
    throw new HearsayError('BAD_ARGUMENT', failure)
  if (failure !== undefined) printToStderr(failure)
  const timer = setInterval(() => {
    const last = failure
    failure = write()
    if (failure !== undefined && failure !== last) printToStderr(failure)
  }, INTERVAL_MS)
  return () => clearInterval(timer)
}
