/** Has the fleet converged? What one daemon knows of it, in a sentence. */
import { formatCount, formatTimeSpan } from '../../text/quantities.ts'
import type { ConvergedFleet, LastHour, Member, Status } from '../../api/daemon.ts'
import { isMissing } from '../../api/missing-member.ts'

export interface ConvergenceVerdict {
  /** `busy`: in progress, nobody has to do anything. */
  level: 'good' | 'busy' | 'bad'
  title: string
  detail: string
}

/** `fleet` is absent until the daemons have answered for the first time. */
export function convergenceVerdictOf(
  status: Status,
  members: readonly Member[],
  fleet: ConvergedFleet | undefined,
  nameOf: (member: Pick<Member, 'peer' | 'name' | 'addresses'>) => string,
): ConvergenceVerdict {
  if (status.leaf !== undefined) return leafNodeSyncVerdict(status)
  const present = members.filter(({ state }) => state !== 'replaced')
  const missing = present.filter(isMissing)
  const all = formatCount(present.length, 'daemon')
  if (status.completeness.state === 'syncing') {
    const detail = `${status.name} is still copying the map. Missing keys may arrive soon.`
    return { level: 'busy', title: 'Syncing', detail }
  }
  if (missing.length > 0) {
    const names = formatNameList(missing.map(nameOf))
    const title = `Not converged: ${names} ${missing.length === 1 ? 'is' : 'are'} missing`
    const others = present.length - missing.length
    const rest =
      others === 1
        ? 'No other daemon can be reached.'
        : fleet?.converged === true
          ? `The other ${others} have the same data.`
          : `The other ${others} are exchanging changes.`
    return {
      level: 'bad',
      title,
      detail: `${rest} A daemon that returns catches up automatically.`,
    }
  }
  if (present.length === 1) {
    const what = status.leaves === undefined ? 'daemon' : 'member'
    return { level: 'good', title: `Single ${what}`, detail: `No other ${what} is known.` }
  }
  if (fleet === undefined) return { level: 'busy', title: 'Checking', detail: `Comparing ${all}.` }
  if (fleet.converged) {
    return { level: 'good', title: 'Converged', detail: `All ${all} have the same data.` }
  }
  const late = fleet.laggards.map(({ lacking = 0, missingMs, ...who }) => {
    const lag = lacking === 0 ? '' : ` lacks ${formatCount(lacking, 'change')}`
    const age = missingMs === undefined || lag === '' ? '' : `, for ${formatTimeSpan(missingMs)}`
    return `${nameOf({ ...who, addresses: [] })}${lag}${age}`
  })
  const detail =
    late.length === 0
      ? 'Changes are replicating.'
      : `Still exchanging changes: ${formatNameList(late)}.`
  return { level: 'busy', title: 'Converging', detail }
}

/** A leaf sees only its member. */
function leafNodeSyncVerdict({ leaf, map, completeness, roster }: Status): ConvergenceVerdict {
  const name = leaf?.member?.name
  if (name === undefined) {
    const title = roster?.wasRemoved === true ? 'Removed from the fleet' : 'Offline'
    return { level: 'bad', title, detail: 'This leaf has no member, and serves what it has.' }
  }
  const detail = `This daemon is a leaf of ${name}.`
  if (map?.divergence !== undefined) return { level: 'bad', title: 'Diverged', detail }
  if (completeness.state === 'complete') return { level: 'good', title: 'Complete', detail }
  return { level: 'busy', title: 'Catching up', detail }
}

/**
 * Since when the verdict has held. A daemon calls a fleet settled while changes arrive within moments, but "the same data"
 * cannot be older than the latest lag in the chart.
 */
export function convergenceChangedAt({ settled, since, samples }: LastHour): number {
  if (!settled) return since
  const lag = samples.findLast((one) => one.lackedHere + one.lackedElsewhere + one.missing > 0)
  return Math.max(since, lag?.at ?? 0)
}

const NAMED_MAX = 4

function formatNameList(names: readonly string[]): string {
  const shown = names.slice(0, NAMED_MAX)
  const more = names.length - shown.length
  const all = more > 0 ? [...shown, `${more} more`] : shown
  return all.length < 2 ? all.join('') : `${all.slice(0, -1).join(', ')} and ${all.at(-1)}`
}
