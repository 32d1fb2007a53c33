/** A node stops expecting a member only after an absence of `members.forgetAfter`. That then excuses what the manual says. */
import { check } from '../../harness/checks/check-failure.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import type { Causes } from '../causes.ts'

export function timeoutChecker(fleet: SimCluster, causes: Causes): Observer {
  return {
    after(node) {
      const { forgetAfterMs, isLegacy = false } = fleet.options
      if (node.role === 'reader' || isLegacy || forgetAfterMs === undefined) return
      const list = fleet.roster.lists.of(node)
      const overdue = [...list.entries()].filter(({ isOverdue }) => isOverdue)
      const timedOut = [...overdue, ...list.silent()].map(({ record }) => record.peer)
      if (timedOut.length === 0) return
      check(
        fleet.time + causes.clockErrorMs >= forgetAfterMs,
        'timed out early',
        () => `${node.id} no longer expects ${timedOut.join()}`,
      )
      causes.forgetting.add(node)
    },
  }
}
