/** A held map as text: for `map list` and the web UI. */
import type { HeldMap } from '../api/held-maps.ts'
import { formatByteSize, formatNumber, formatTimeSpan } from './quantities.ts'

/** The first advice for a full map: deleting the keys of an outbox would lose them. */
export function suggestForwarding(map: string | undefined): string {
  const which = map === undefined ? 'its map' : `--map ${map}`
  return `If it is an outbox, check that a member runs forward for ${which}, and delivers ("hearsay help forward").`
}

/** A reader sends nothing, so after a restore of all members it may have the only copy of the latest values. */
export function adviseOnReaderAhead(map = 'MAP'): string {
  return (
    `If a member is away, bring it back. If the members were restored from a backup, run "hearsay map resync ${map}" on the leaf, or on a member for all: ` +
    `it moves the newer values into a file on the leaf, and "hearsay --map ${map} import FILE" on a member gives them to the fleet.`
  )
}

/** The cells of a map's row, after its name. */
export function formatMapRow({ role, keys, bytes, bytesMax, completeness }: HeldMap, now: number) {
  return {
    role,
    keys: formatNumber(keys),
    used: formatByteSize(bytes),
    size: formatByteSize(bytesMax),
    state:
      completeness.state === 'complete-as-of'
        ? `complete as of ${formatTimeSpan(now - completeness.asOf)} ago`
        : completeness.state,
  }
}
