/** Checks of expired data that waits for absent members. */
import type { Status } from '../../api/daemon.ts'
import { detectInStatus } from '../../api/map-health.ts'
import { formatByteSize, formatCount } from '../../text/quantities.ts'
import { formatPeerArgument } from '../../text/roster.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { byRule } from './check.ts'
import type { Check } from './check.ts'
import { formatTruncatedNames, peersInStatus } from '../output/names.ts'

export function describeGarbage({ garbage }: Status): string | undefined {
  if (garbage.waitsFor.length === 0) return undefined
  return `${formatByteSize(garbage.bytes)} wait for ${formatTruncatedNames(garbage.waitsFor)}`
}

export function describeTombstones({ tombstones }: Status): string | undefined {
  if (tombstones.items === 0) return undefined
  return `${formatCount(tombstones.items, 'tombstone')} of counters, ${formatByteSize(tombstones.bytes)}`
}

export const expired: Check = {
  name: 'expired data',
  problem(status, now) {
    const { garbage, leaf } = status
    if (detectInStatus('garbage-waits', status, now) === undefined) return undefined
    const absent = formatPeerArgument(garbage.waitsFor[0]!, peersInStatus(status))
    const gone = leaf
      ? ''
      : ` Remove each that is gone for good: "hearsay remove ${absent}", for a leaf with --revoke.`
    return (
      `${formatByteSize(garbage.bytes)} of expired or deleted keys cannot be freed without ${formatTruncatedNames(garbage.waitsFor)}, ` +
      `which may have changed them. Bring them back.${gone}`
    )
  },
  note: byRule('extensions-lost', (extensionsLost) => {
    return `${formatCount(extensionsLost, 'key')} whose TTL was extended had been deleted elsewhere. The log names them under EXTENSION_LOST.`
  }),
  fine: (status) => describeGarbage(status) ?? 'waits for no absent member',
}

function describeValuesExpiredOnArrival(countsByWriter: Status['expiredOnArrival'] = []): string {
  return formatTruncatedList(
    countsByWriter.map(
      (one) =>
        `${formatCount(one.count, 'value')} of ${sanitizeForTerminal(one.name ?? one.writer)}`,
    ),
  )
}

/** Only if some value has arrived expired. */
export const arrivals: Check = {
  name: 'arrivals',
  problem: () => undefined,
  note: byRule('arrived-expired', (lossy) => {
    return (
      `Expired on arrival, and never shown here: ${describeValuesExpiredOnArrival(lossy)}. The writer's clock is ` +
      'slow ("hearsay leaves" shows it), or it was offline for longer than the TTL.'
    )
  }),
  fine: ({ expiredOnArrival }) =>
    `expired on arrival: ${describeValuesExpiredOnArrival(expiredOnArrival)}`,
}
