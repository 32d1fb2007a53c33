/** Checks of what the machine gives to the daemon: clock, CPU, memory and settings. */
import { byRule } from './check.ts'
import type { Check } from './check.ts'
import type { EventLoop, Status } from '../../api/daemon.ts'
import { detectInStatus, isClockSkewed } from '../../api/map-health.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import { suggestForwarding } from '../../text/maps.ts'
import { appendSystemdHints, formatEnvOverrideWarnings } from '../output/systemd-advice.ts'
import { formatByteSize, formatCount, formatTimeSpan } from '../../text/quantities.ts'

const MiB = 1024 * 1024

export const clock: Check = {
  name: 'clock',
  problem: byRule('clock-in-doubt', (_, { clock: { reason } }) => {
    return (
      `The clock is in doubt: ${reason ?? 'no reason given'}. Expired values are hidden, but may not be deleted until the clock ` +
      'is trusted again. Compare the clocks ("hearsay peers", CLOCK), and set the wrong one. Is NTP running?'
    )
  }),
  fine: ({ clock: { doubt }, peers }) => {
    if (doubt) return 'not trusted yet: it must be compared for longer'
    if (peers.length === 0) return 'no jump was seen'
    const skewed = peers.filter((peer) => isClockSkewed(peer.clockOffsetMs)).length
    if (skewed === 0) return 'agrees with the clocks of peers'
    return `trusted, but differs from ${skewed} of ${peers.length} peers ("hearsay peers", CLOCK)`
  },
}

/**
 * A single pause that is over needs nobody: a process or virtual machine that was paused just continues. Repeated pauses
 * are reported if users and peers feel them: when they take this much of ten minutes.
 */
const STALLS_RECENT_MIN = 3
const STALLED_RECENT_MS_MIN = 30_000

const CAUSES: Record<NonNullable<EventLoop['last']>['cause'], string> = {
  busy: 'It was busy. Are there very large values or batches, or is the heap nearly full?',
  'not-scheduled':
    'It got no CPU time. Was the machine paused, swapping (vmstat 1), or overloaded (top)?',
}

export const loop: Check = {
  name: 'event loop',
  problem({ eventLoop: { recent, last } }) {
    if (last === undefined) return undefined
    const { stalls, stalledMs } = recent
    if (stalls < STALLS_RECENT_MIN || stalledMs < STALLED_RECENT_MS_MIN) return undefined
    return (
      `The event loop often stalls: ${formatCount(stalls, 'time')} in the last ten minutes, for ${formatTimeSpan(stalledMs)} in ` +
      `total, and for ${formatTimeSpan(last.ms)} the last time. ${CAUSES[last.cause]}`
    )
  },
  fine: ({ eventLoop: { stalls, stalledMs } }) =>
    stalls === 0
      ? 'has not stalled'
      : `stalled ${formatCount(stalls, 'time')} since the start, ${formatTimeSpan(stalledMs)} in total`,
}

/** When a larger share of the heap is in use, garbage collection takes more and more time, until the daemon fails. */
const HEAP_SHARE_MAX = 0.85

export const heap: Check = {
  name: 'memory',
  problem(status, now) {
    const { memory } = status
    const { heapUsedBytes, heapLimitBytes, mapBytes, mapBytesMax } = memory
    const refused = 'Writes that make the map larger are refused, or will be soon.'
    // The check of the disk space reports a map that the disk bounds.
    if (detectInStatus('full', status, now) && memory.boundBy !== 'disk') {
      const skipped =
        (status.counters['itemsLeftOut'] ?? 0) > 0
          ? ' Values of peers were skipped. If they are large, each needs eight times its size while it is written.'
          : ''
      const shared =
        memory.boundBy !== 'size' && (status.maps?.held ?? 0) > 1
          ? ' All maps share the memory: see "hearsay map list".'
          : ''
      return (
        `The ${memory.boundBy === 'size' ? 'map' : 'memory'} is nearly full: the map has ${formatByteSize(mapBytes)} of at most ${formatByteSize(mapBytesMax)}. ` +
        `${refused}${skipped}${shared}${explainValuesInMemory(memory)} ${suggestLowMemoryFix(status, memory.boundBy)}`
      )
    }
    if (heapUsedBytes < HEAP_SHARE_MAX * heapLimitBytes) return undefined
    return (
      `The heap is nearly full: ${formatByteSize(heapUsedBytes)} of ${formatByteSize(heapLimitBytes)}. ` +
      `${refused} ${suggestLowMemoryFix(status, 'heap')}`
    )
  },
  note(status) {
    const { memory, counters } = status
    const refused = counters['writesRefusedForMemory'] ?? 0
    const leftOut = counters['itemsLeftOut'] ?? 0
    if (refused + leftOut === 0 || memory.boundBy === 'disk') return undefined
    // `boundBy` names the disk only while it is full.
    const { mapBytes, mapBytesMax } = memory
    const isDiskTighter = mapBytesMax - mapBytes >= 0.9 * (status.store.roomBytes ?? Infinity)
    return (
      `Since its start the daemon has refused ${formatCount(refused, 'write')} and left out ${formatCount(leftOut, 'value')} of peers, ` +
      `because its memory${status.store.roomBytes === undefined ? '' : ' or its disk'} was nearly full. If that recurs: ${suggestLowMemoryFix(status, isDiskTighter ? 'disk' : memory.boundBy)}`
    )
  },
  fine({ memory }) {
    const { rssBytes, heapUsedBytes, heapLimitBytes, mapBytes, mapBytesMax } = memory
    const { bytes = 0 } = memory.valuesOnDisk ?? {}
    const room = formatByteSize(Math.max(0, mapBytesMax - mapBytes))
    const onDisk =
      bytes === 0
        ? ''
        : `; ${formatByteSize(bytes)} of values are on disk, and about ${room} more fit`
    return `${formatByteSize(rssBytes)}, heap ${formatByteSize(heapUsedBytes)} of ${formatByteSize(heapLimitBytes)}${onDisk}`
  },
}

function explainValuesInMemory({ valuesOnDisk, boundBy }: Status['memory']): string {
  if (boundBy === 'size' || boundBy === 'heap') return ''
  if (valuesOnDisk === undefined) return ' No value moves to the disk: store.valuesOnDisk is false.'
  if (valuesOnDisk.roomBytes === 0)
    return ' No more values can move to the disk: make room on that of the data directory. It needs more than 256 MiB free, and must not be a tmpfs.'
  if (valuesOnDisk.bytes === 0) return ''
  return ` ${formatByteSize(valuesOnDisk.bytes)} of values are on disk, but keys and small values must fit into memory.`
}

/** An override is only a note: the environment wins by design, and the daemon works. */
const settings: Check = {
  name: 'settings',
  problem: () => undefined,
  note: ({ launch }) => (launch && formatEnvOverrideWarnings(launch).join(' ')) || undefined,
  fine: () => 'the environment overrides nothing in the settings file',
}

/** Rewords the advice of all checks if systemd runs the daemon, and adds the `settings` check. */
export function adaptChecksToSystemd(
  checks: readonly Check[],
  { launch }: Status,
): readonly Check[] {
  if (launch === undefined) return checks
  const fitted = (advice: string | undefined) => advice && appendSystemdHints(advice, launch)
  const fit = (check: Check): Check => ({
    ...check,
    problem: (...args) => fitted(check.problem(...args)),
    note: (...args) => fitted(check.note?.(...args)),
  })
  return [...checks.map(fit), settings]
}

/** Shares of the map: from which tombstones are named, and from which deleting keys is no advice. */
const TOMBSTONES_NAMED_SHARE = 0.1
const TOMBSTONES_DOMINANT_SHARE = 0.5

function suggestLowMemoryFix(
  { memory, tombstones, map }: Status,
  limitingFactor: Status['memory']['boundBy'] = 'heap',
): string {
  const { heapLimitBytes, mapBytes } = memory
  const ways = {
    heap: `Restart the daemon with more memory (NODE_OPTIONS=--max-old-space-size=${Math.ceil((2 * heapLimitBytes) / MiB)})`,
    'limits.memory': 'Raise limits.memory and restart the daemon',
    machine: 'Give the machine or container more memory',
    disk: 'Free some space on the disk',
    size: `Give the map a larger size with "hearsay map create ${map?.name} --size SIZE" on the member with the admin key`,
  }
  const { items, bytes } = tombstones
  if (items === 0 || bytes < TOMBSTONES_NAMED_SHARE * mapBytes) {
    if (map?.role === 'reader') return `${ways[limitingFactor]}, or delete keys on a member.`
    // A named map may be an outbox, whose keys are the only copy of what is not delivered yet.
    return map === undefined || map.name === DEFAULT_MAP
      ? `${ways[limitingFactor]}, or delete keys.`
      : `${suggestForwarding(map.name)} ${ways[limitingFactor]}.`
  }
  const orDelete =
    bytes < TOMBSTONES_DOMINANT_SHARE * mapBytes ? ', or delete keys other than counters' : ''
  return (
    `${formatCount(items, 'tombstone')} of deleted counters take ${formatByteSize(bytes)} of the map. Each stays until seven days after the daemon that counted has seen it, ` +
    `and deleting a counter makes more: give such counters a TTL instead. ${ways[limitingFactor]}${orDelete}.`
  )
}
