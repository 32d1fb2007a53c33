/** Checks of `append --journal`, for a map that has a position of it. */
import { formatGap } from '../../api/appender-reasons.ts'
import type { Status } from '../../api/daemon.ts'
import { ADVICE_ON_GAP, ADVICE_ON_STALL } from '../../text/appenders.ts'
import { formatCount } from '../../text/quantities.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { byRule } from './check.ts'
import type { Check } from './check.ts'

const GAPS_SHOWN_MAX = 32

function listGaps({ appenders = [] }: Status): string | undefined {
  const gaps = appenders.flatMap((one) => one.gaps).sort((a, b) => b.from - a.from)
  if (gaps.length === 0) return undefined
  const more = gaps.length > GAPS_SHOWN_MAX ? '; "hearsay status --json" has the others' : ''
  return `${gaps.slice(0, GAPS_SHOWN_MAX).map(formatGap).join('; ')}${more}`
}

/** Gaps that are old, or of another machine, are listed but need no attention here. */
const gaps: Check = {
  name: 'journal',
  problem: byRule(
    'journal-gap',
    (_, status) => `Entries of the journal are lost: ${listGaps(status)}. ${ADVICE_ON_GAP}`,
  ),
  note(status) {
    const list = listGaps(status)
    return list && `Entries of a journal were lost: ${list}.`
  },
  fine: () => 'no entry is known to be lost',
}

const progress: Check = {
  name: 'append',
  problem: byRule(
    'append-stalled',
    (which) =>
      `An "append --journal" has stopped, or stalls (${sanitizeForTerminal(which)}). ${ADVICE_ON_STALL}`,
  ),
  fine: ({ appenders = [] }) =>
    `${formatCount(appenders.filter(({ quietMs }) => quietMs !== undefined).length, 'appender writes', 'appenders write')} to this daemon`,
}

export const appenderChecks: readonly Check[] = [gaps, progress]
