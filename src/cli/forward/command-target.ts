/** A command as the target. It reads NDJSON, and exit code 0 is its only acknowledgement. */
import { runChildAndExitIfSignalled } from '../act/child.ts'
import { sanitizeForTerminal } from '../options/bytes.ts'
import { toNdjson, TargetError } from './target.ts'
import type { Target } from './target.ts'

export function createSubprocessTarget(argv: readonly string[], timeoutMs: number): Target {
  let hasStarted = false
  return {
    name: sanitizeForTerminal(argv[0]!),
    async send(values) {
      const { problem, started } = await runChildAndExitIfSignalled(argv, {
        input: [toNdjson(values)],
        limitMs: timeoutMs,
      })
      hasStarted ||= started
      if (problem === undefined) return
      // A program that has run before may just be being replaced.
      throw new TargetError(started ? 'unknown' : hasStarted ? 'outage' : 'fatal', problem)
    },
  }
}
