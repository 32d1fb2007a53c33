/**
 * Whether all agree except on one key, whose items only their writers can read. A poisoned item must not block anything
 * after it (R16).
 */
import type { FleetChecks } from '../fleet-checks.ts'
import type { SimNode } from '../fleet.ts'
import { short } from '../fleet-text.ts'

/** What one replica has and another one lacks, besides the key; undefined if there is nothing. */
export function differenceBeside(key: string, checks: FleetChecks): string | undefined {
  const { members } = checks.agreement
  const busy = members.find((node) => !node.awake || !node.live.idle)
  if (busy !== undefined) return `${busy.id} does not run, or has work left`
  for (const one of members) {
    for (const other of members) {
      const lacks = one === other ? undefined : lackOf(one, other, key)
      if (lacks !== undefined) return `${one.id} lacks ${lacks}, which ${other.id} has`
    }
  }
  return undefined
}

/** An item that cannot be read may have replaced any dead dot, so only the items must agree (R3). */
function lackOf(one: SimNode, other: SimNode, key: string): string | undefined {
  const { replica } = one.live
  for (const item of other.live.replica.fromDot('', 0)) {
    const { actor, counter } = item
    const mayBePurged = item.expiry > 0 && replica.context.covers(actor, counter)
    if (item.key !== key && replica.held(actor, counter) === undefined && !mayBePurged)
      return `the item ${short(item)} of another key`
  }
  return undefined
}
