/** The check of the order of writes. */
import type { Status } from '../../api/daemon.ts'
import { formatCount, formatTimeSpan } from '../../text/quantities.ts'
import { formatTruncatedNames } from '../output/names.ts'
import { byRule } from './check.ts'
import type { Check } from './check.ts'

const TORN = 'can show in part, or before earlier ones'

export function describeWriteOrder({ order }: Status): string {
  const { state, members, isPartial, forMs, waitingWrites } = order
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
  note: byRule('out-of-order', ({ isSuspended }, status) => {
    if (!isSuspended)
      return 'Some writes were lost with their only disk, and later ones are shown without them. The log names them under ORDER_BROKEN.'
    const { members, isPartial, forMs } = status.order
    const names = formatTruncatedNames(members)
    return `For ${formatTimeSpan(forMs)}, writes of ${isPartial ? names : 'other daemons'} ${TORN}. This ends when this daemon has caught up with them.`
  }),
  fine: (status) => `of writes: ${describeWriteOrder(status)}`,
}
