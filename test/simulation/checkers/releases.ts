/** In a mixed fleet, no node switches the format early (E13), and each says that order is off (O11). */
import { check } from '../../harness/checks/check-failure.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { TimeoutChecker } from './timeouts.ts'

/** The switch of a fleet, or that of a founder which knew no member, when its first peer follows. */
const DECISION = /all members can read it$|it has its first peer$/

export function releaseChecker(fleet: SimCluster, timeouts: TimeoutChecker): Observer {
  /** Members whose record had not arrived where the switch was decided. They count as later joiners. */
  const tooLate = new Set<SimNode>()
  return {
    after(node, _event, effects) {
      if (effects.some((one) => one.type === 'log' && DECISION.test(one.message))) {
        for (const other of fleet.peers)
          if (
            fleet.roster.lists.of(node).get(other.id) === undefined &&
            timeouts.hasGivenUp(node, other)
          )
            tooLate.add(other)
      }
      const { format, watermarks } = node.live.replica
      for (const other of fleet.peers) {
        if (other.isOlder && node.live.isGreeted(other.id)) {
          check(
            watermarks.isOrderingOff,
            'older member',
            () => `${node.id} does not say that order is off`,
          )
        }
        if (format === 1 || other.format === 2 || other.gone) continue
        const isListed = fleet.roster.lists.of(node).get(other.id)?.isOverdue === false
        const isSilent = !isListed && timeouts.hasGivenUp(node, other)
        check(
          fleet.audit.excusesFor('format switch', {
            'silent-member': isSilent || tooLate.has(other),
          }),
          'switch',
          () => `${node.id} has switched before ${other.id} can follow`,
        )
      }
    },
  }
}
