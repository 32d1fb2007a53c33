/**
 * Removals that are held back: how operators see them and decide about them (R13 removal-guard).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { fromBinaryString } from '../../core/dots/bytes.ts'
import type { CoreStatus } from '../../core/engine/status.ts'
import type { EngineView } from '../../core/engine/view.ts'
import { userKeyOf } from '../../core/data-types/index.ts'
import type { Doubts, HeldRemovals } from '../../api/daemon.ts'

/** Keys that one answer lists. */
const KEYS_NAMED_MAX = 1000

export function toUnconfirmedReportStatus({ removals, actors }: CoreStatus['doubts']): Doubts {
  return { removalsHeld: removals, actorsDoubted: actors }
}

/** `mono` and `wall` are the same moment, milliseconds. */
export function listQuarantinedRemovals(
  view: EngineView,
  now: { mono: number; wall: number },
): HeldRemovals {
  const keys = new Map<string, HeldRemovals['keys'][number]>()
  for (const { key: name, peer, since, items } of view.removalsHeld(KEYS_NAMED_MAX)) {
    const key = userKeyOf(name)
    const known = keys.get(key)
    if (known !== undefined) known.siblings += items.length
    else {
      const wall = Math.round(now.wall - (now.mono - since))
      keys.set(key, { key: fromBinaryString(key), peer, since: wall, siblings: items.length })
    }
  }
  return { held: view.doubts().removals, keys: [...keys.values()] }
}
