/** One thing that `status` and `doctor` look at. */
import type { Status } from '../../api/daemon.ts'
import { detectInStatus } from '../../api/map-health.ts'
import type { Evidence } from '../../api/map-health.ts'
import type { MapProblemKind } from '../../api/problems.ts'

export interface Check {
  name: string
  problem(status: Status, now: number): string | undefined
  /** Good to know, but nothing has to be done yet. */
  note?(status: Status, now: number): string | undefined
  fine(status: Status): string
}

/** The `problem` or `note` of a check that has a rule in the health model: the rule decides, and `describe` words its evidence. */
export function byRule<Kind extends MapProblemKind>(
  kind: Kind,
  describe: (evidence: Evidence<Kind>, status: Status, now: number) => string | undefined,
): Check['problem'] {
  return (status, now) => {
    const evidence = detectInStatus(kind, status, now)
    return evidence === undefined ? undefined : describe(evidence, status, now)
  }
}
