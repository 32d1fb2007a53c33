/** A command as the target. It reads NDJSON, and exit code 0 is its only acknowledgement. */
import { runChildAndExitIfSignalled } from '../terminal/child.ts'
import { sanitizeForTerminal } from '../terminal/bytes.ts'
import { toNdjson, TargetError } from './target.ts'
import type { Target } from './target.ts'

/** The exit code after the time limit, also that of timeout(1). */
const TIMED_OUT = 124

export function createSubprocessTarget(argv: readonly string[], timeoutMs: number): Target {
  let hasStarted = false
  return {
    name: sanitizeForTerminal(argv[0]!),
    async send(values) {
      const { code, problem, started } = await runChildAndExitIfSignalled(argv, {
        input: [toNdjson(values)],
        limitMs: timeoutMs,
      })
      hasStarted ||= started
      if (problem === undefined) return
      if (started) throw new TargetError(code === TIMED_OUT ? 'overload' : 'unknown', problem)
      // A program that has run before may just be being replaced.
      throw new TargetError(hasStarted ? 'outage' : 'fatal', problem)
    },
  }
}
