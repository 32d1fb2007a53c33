/** The check of the order of writes. */
import type { Status } from '../../api/daemon.ts'
import { formatCount, formatTimeSpan } from '../../text/quantities.ts'
import { formatTruncatedNames } from '../output/names.ts'
import type { Check } from './check.ts'

/** A shorter catch-up is usual, for example after a start. */
const NOTED_AFTER_MS = 5_000

const TORN = 'can show in part, or before earlier ones'

export function describeWriteOrder({ order }: Status): string {
  if (order === undefined) return 'not kept by this release'
  const { state, members, isPartial, forMs, waitingWrites } = order
  if (state === 'off') return `off, while ${formatTruncatedNames(members)} must be upgraded`
  if (state === 'catching-up') {
    return `catching up${isPartial ? ` with ${formatTruncatedNames(members)}` : ''}, for ${formatTimeSpan(forMs)}`
  }
  if (waitingWrites === 0) return 'kept'
  return `kept; ${formatCount(waitingWrites, 'write waits', 'writes wait')} for earlier ones`
}

/** Nothing here is a problem: the daemon works as promised, and scripts rely on the exit code of `doctor`. */
export const order: Check = {
  name: 'order',
  problem: () => undefined,
  note({ order: now, counters: { orderWrittenOff = 0 } }) {
    if (now?.state === 'off') {
      return `Writes of other daemons ${TORN}, until ${formatTruncatedNames(now.members)} ${now.members.length === 1 ? 'is' : 'are'} upgraded.`
    }
    if (now?.state === 'catching-up' && now.forMs >= NOTED_AFTER_MS) {
      const whose = now.isPartial ? formatTruncatedNames(now.members) : 'other daemons'
      return `For ${formatTimeSpan(now.forMs)}, writes of ${whose} ${TORN}. This ends when this daemon has caught up with them.`
    }
    if (orderWrittenOff === 0) return undefined
    return 'Some writes were lost with their only disk, and later ones are shown without them. The log names them under ORDER_BROKEN.'
  },
  fine: (status) => `of writes: ${describeWriteOrder(status)}`,
}
