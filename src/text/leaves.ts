/** The state of a leaf as text: for `leaves`, `doctor` and the web UI. */
import type { LeafProblemKind } from '../api/problems.ts'
import type { Leaf, LeafProblem } from '../api/leaves.ts'
import { formatNumber, formatTimeSpan } from './quantities.ts'

/** A smaller clock offset is hard to tell from network delay. */
const OFFSET_SHOWN_MS = 2_000

const ASK = 'Run "hearsay doctor" on the leaf.'

const PROBLEMS: Partial<Record<LeafProblemKind, [what: string, advice: string]>> = {
  cloned: [
    'two processes have run on copies of its data directory',
    'The one that started later was stopped, and may be the original: see "hearsay help leaves".',
  ],
  'clock-skew': [
    'its clock is wrong',
    'Values that it writes with a TTL expire at the wrong time. Run NTP on the leaf.',
  ],
  unopened: ['a map cannot be opened', ASK],
  'store-failing': ['its store fails, so it refuses writes', 'Is its disk full, or broken?'],
  'store-damaged': ['its store was damaged', 'Check its disk.'],
  'dot-conflict': ['it has seen two changes with one dot', ASK],
  'rolled-back': ['its store was an old copy', 'Unless it was restored or cloned, check its disk.'],
  'removals-held': ['it holds back removals', 'Run "hearsay removals" on the leaf.'],
  'not-held': ['its settings name a map that it does not hold', 'Grant the map, or correct them.'],
  diverged: [
    'it has diverged from its member',
    'If the member is right: "hearsay map resync MAP".',
  ],
  full: [
    'a map is full, or nearly so',
    'If it is an outbox, check that "hearsay forward" delivers. Else delete keys, or raise its size: "hearsay map create MAP --size SIZE".',
  ],
  'disk-low': ['its disk is full, or nearly so', 'Free some space on it.'],
  silent: [
    'no member has seen it for long',
    'If it will not return: "hearsay remove --revoke NAME", with --keep-tickets if other devices need its ticket.',
  ],
}

/** A later release may report a kind that this one does not know. */
export function describeLeafNodeProblem(kind: string): { what: string; advice: string } {
  const [what, advice] = (Object.hasOwn(PROBLEMS, kind) && PROBLEMS[kind as LeafProblemKind]) || [
    kind,
    ASK,
  ]
  return { what, advice }
}

export function formatLeafProblem({ kind, detail }: LeafProblem): string {
  return describeLeafNodeProblem(kind).what + (detail === undefined ? '' : ` (${detail})`)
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
    clock: clockOffsetMs === undefined ? '-' : formatClockOffset(clockOffsetMs),
    backlog: backlog === undefined ? '-' : describeBacklog(backlog),
    map: ownMap === undefined ? '-' : `${Math.round((100 * ownMap.bytes) / ownMap.bytesMax)}%`,
  }
}

function describeBacklog({ up, down }: NonNullable<Leaf['backlog']>): string {
  const parts = [up > 0 && `${formatNumber(up)} up`, down > 0 && `${formatNumber(down)} down`]
  return parts.filter(Boolean).join(', ') || '0'
}
