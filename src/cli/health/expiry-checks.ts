/** Checks of expired data that waits for absent members. */
import type { Status } from '../../api/daemon.ts'
import { formatByteSize, formatCount } from '../../text/quantities.ts'
import { describeRemoval, formatPeerArgument, peersInStatus } from '../../text/roster.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { byRule } from './check.ts'
import type { Check } from './check.ts'
import { displayNamesFromStatus, joinFirstFew } from '../output/names.ts'

const formatAwaited = (status: Status): string =>
  joinFirstFew(status.garbage.waitsFor.map(displayNamesFromStatus(status)))

export function describeGarbage(status: Status): string | undefined {
  if (status.garbage.waitsFor.length === 0) return undefined
  return `${formatByteSize(status.garbage.bytes)} wait for ${formatAwaited(status)}`
}

export function describeTombstones({ tombstones }: Status): string | undefined {
  if (tombstones.items === 0) return undefined
  return `${formatCount(tombstones.items, 'tombstone')} of counters, ${formatByteSize(tombstones.bytes)}`
}

export const expired: Check = {
  name: 'expired data',
  problem: byRule('garbage-waits', ([first], status) => {
    const who = formatPeerArgument(first!, peersInStatus(status))
    const gone = ` If ${who} will not return: ${describeRemoval(who, first!.isLeaf)}.`
    return (
      `${formatByteSize(status.garbage.bytes)} of expired or deleted keys cannot be freed without ${formatAwaited(status)}, ` +
      `which may have changed them. Bring each back.${status.leaf ? '' : gone}`
    )
  }),
  note: byRule('extensions-lost', (extensionsLost) => {
    return `${formatCount(extensionsLost, 'key')} whose TTL was extended had been deleted elsewhere. The log names them under EXTENSION_LOST.`
  }),
  fine: (status) => describeGarbage(status) ?? 'waits for no absent member',
}

function describeValuesExpiredOnArrival(countsByWriter: Status['expiredOnArrival'] = []): string {
  const each = countsByWriter.map(
    (one) => `${formatCount(one.count, 'value')} of ${sanitizeForTerminal(one.name ?? one.writer)}`,
  )
  return formatTruncatedList(each)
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
