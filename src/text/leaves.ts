/** The state of a leaf as text: for `leaves`, `doctor` and the web UI. */
import { UPGRADE_STEP } from '../api/releases.ts'
import { DEFAULT_MAP } from '../api/maps.ts'
import type { LeafProblemKind } from '../api/problems.ts'
import type { Leaf, LeafProblem } from '../api/leaves.ts'
import { ADVICE_ON_GAP, ADVICE_ON_STALL } from './appenders.ts'
import { adviseOnReaderAhead, suggestForwarding } from './maps.ts'
import { formatNumber, formatTimeSpan } from './quantities.ts'
import { describeRemoval } from './roster.ts'

/** A smaller clock offset is hard to tell from network delay. */
const OFFSET_SHOWN_MS = 2_000

const ASK = 'Run "hearsay doctor" on the leaf.'

/** `map` is undefined where only the kind of a problem is known. */
type Advice = string | ((leaf: string, map: string | undefined) => string)

const PROBLEMS: Partial<Record<LeafProblemKind, [what: string, advice: Advice]>> = {
  cloned: [
    'two processes have run on copies of its data directory',
    'The one that started later was stopped, and may be the original: see "hearsay help leaves".',
  ],
  outdated: ['its release is refused', `${UPGRADE_STEP}.`],
  'cannot-adopt': [
    'it obeys an old admin key, and cannot adopt the new one',
    (leaf) =>
      `After "fleet init --new-key", start it once with --join and a ticket of "hearsay fleet invite ${leaf} --leaf".`,
  ],
  'old-key': ['it still obeys an old admin key', 'It adopts the new one when it next connects.'],
  'clock-skew': [
    'its clock is wrong',
    'Values that it writes with a TTL expire at the wrong time. Run NTP on the leaf.',
  ],
  undelivered: [
    'its member cannot store what it writes',
    'The leaf keeps its writes, and moves to another member if one can store them. Run "hearsay doctor" on its member, which "hearsay leaves" names.',
  ],
  unopened: ['a map cannot be opened', ASK],
  'store-failing': ['its store fails, so it refuses writes', 'Is its disk full, or broken?'],
  'store-damaged': ['its store was damaged', 'Check its disk.'],
  'dot-conflict': ['it has seen two changes with one dot', ASK],
  'rolled-back': ['its store was an old copy', 'Unless it was restored or cloned, check its disk.'],
  'removals-held': ['it holds back removals', 'Run "hearsay removals" on the leaf.'],
  'not-held': ['its settings name a map that it does not hold', 'Grant the map, or correct them.'],
  diverged: ['it has diverged from its member', (_, map) => adviseOnReaderAhead(map)],
  ahead: ['it has changes that its member lacks', (_, map) => adviseOnReaderAhead(map)],
  full: [
    'a map is full, or nearly so',
    (_, map) =>
      (map === DEFAULT_MAP ? '' : `${suggestForwarding(map)} `) +
      (map === undefined || map === DEFAULT_MAP
        ? ''
        : `If its size is the limit, raise it where the admin key is: "hearsay map create ${map} --size SIZE". `) +
      '"hearsay doctor" on the leaf says whether its memory or its disk is the limit.',
  ],
  'journal-gap': [
    'entries of its journal are lost',
    (_, map) => `${ADVICE_ON_GAP} "hearsay --map ${map ?? 'NAME'} doctor" lists the gaps.`,
  ],
  'append-stalled': ['its "append --journal" has stopped, or stalls', ADVICE_ON_STALL],
  'disk-low': ['its disk is full, or nearly so', 'Free some space on it.'],
  silent: [
    'no member has seen it for long',
    (leaf) => `If ${leaf} will not return: ${describeRemoval(leaf, true)}.`,
  ],
}

/** A leaf words its detail, so only a name that is safe to type is taken from it. */
const FIRST_MAP = /^map ([\p{L}\p{N}._-]+)(?:[,:]|$)/u

/** A later release may report a kind that this one does not know. */
function lookUpProblem(kind: string): [what: string, advice: Advice] {
  return (Object.hasOwn(PROBLEMS, kind) && PROBLEMS[kind as LeafProblemKind]) || [kind, ASK]
}

export function adviseOnLeafProblem(leaf: string, { kind, detail = '' }: LeafProblem): string {
  const [, advice] = lookUpProblem(kind)
  return typeof advice === 'string' ? advice : advice(leaf, FIRST_MAP.exec(detail)?.[1])
}

export function formatLeafProblem({ kind, detail }: LeafProblem): string {
  return lookUpProblem(kind)[0] + (detail === undefined ? '' : ` (${detail})`)
}

export function formatClockOffset(offsetMs: number): string {
  if (Math.abs(offsetMs) < OFFSET_SHOWN_MS) return 'same'
  return `${formatTimeSpan(Math.abs(offsetMs))} ${offsetMs > 0 ? 'ahead' : 'behind'}`
}

/** The cells of a leaf's row. */
export function formatLeafRow(leaf: Leaf) {
  const { connected, lastSeen, silentMs, clockOffsetMs, backlog, ownMap } = leaf
  return {
    member: connected ? (leaf.member?.name ?? '-') : '-',
    seen: connected ? 'now' : lastSeen === undefined ? 'never' : `${formatTimeSpan(silentMs)} ago`,
    version: leaf.release ?? '-',
    clock:
      clockOffsetMs === undefined
        ? '-'
        : (connected ? '' : 'was ') + formatClockOffset(clockOffsetMs),
    backlog: connected ? (backlog === undefined ? '-' : describeBacklog(backlog)) : 'offline',
    map: ownMap === undefined ? '-' : `${Math.round((100 * ownMap.bytes) / ownMap.bytesMax)}%`,
  }
}

function describeBacklog({ up, down }: NonNullable<Leaf['backlog']>): string {
  const parts = [up > 0 && `${formatNumber(up)} up`, down > 0 && `${formatNumber(down)} down`]
  return parts.filter(Boolean).join(', ') || '0'
}
