/**
 * The checks of a daemon, the most important first. Each is a pure function of a status. It returns a problem that needs a
 * person, with what to do, or nothing. It also has a text for when all is fine.
 *
 * `hearsay status` shows the problems, `hearsay doctor` every check.
 */
import type { Check } from './check.ts'
import type { EventLoop, PeerStatus, Status } from '../../daemon-api.ts'
import { memberChecks, otherKey } from './member-checks.ts'
import { namesIn } from '../names.ts'
import { clockIsOff, isSilent } from '../peer-lines.ts'
import { bytesInWords, count, instant, span } from '../words.ts'

const MINUTE_MS = 60_000
const MiB = 1024 * 1024
const NOBODY = 'no peer is connected'

const store: Check = {
  name: 'store',
  problem({ store: { failing, commitMs = 0 }, dataDir }) {
    if (failing !== undefined) {
      return (
        `The store has failed: ${failing}. Writes are refused; reads go on. Check the disk of ${dataDir} ` +
        '(full? read-only? broken?). No restart is needed: the daemon tries again at least every half a minute.'
      )
    }
    if (commitMs < COMMIT_SLOW_MS) return undefined
    return (
      `The disk of ${dataDir} has been writing for ${span(commitMs)}, and all writes wait for it. Check the disk ` +
      '(dmesg, iostat -x 1): is it overloaded or broken?'
    )
  },
  fine: ({ store: { sizeBytes }, dataDir }) => `works, ${bytesInWords(sizeBytes)} in ${dataDir}`,
}

/** A disk answers within milliseconds. After this time the check reports it. */
const COMMIT_SLOW_MS = 5_000

/** Reported until the loss is repaired, and after that for a while, because the damage had a cause. */
const damage: Check = {
  name: 'damage',
  problem({ store: { loss }, dataDir }, now) {
    if (loss === undefined) return undefined
    const items = loss.items ?? 0
    const lost = items === 0 ? 'Records' : count(items, 'value')
    const state = loss.madeUp
      ? 'All connected peers have sent what they have.'
      : 'Peers are sending back what they have; until then, missing keys are not deleted.'
    return (
      `${lost} of the store were damaged when it was read, ${instant(loss.at, now)}. ${state} Changes made here that no ` +
      `peer had received are lost. Check the disk. The damaged store is kept in ${dataDir}/store.damaged.`
    )
  },
  fine: () => 'the store was intact when the daemon read it',
}

/** Damage that was found while the whole map was in memory. Even if it was repaired, the disk may cause more. */
const storeCheck: Check = {
  name: 'store check',
  problem({ store: { check }, dataDir }, now) {
    if (check === undefined || check.damage.length === 0) return undefined
    const found = `The store was damaged, ${instant(check.at, now)}`
    if (check.rewritten) {
      return (
        `${found}. The daemon has written it again from memory, and nothing is lost. The damaged store is kept in ${dataDir}/store.damaged. ` +
        'Check the disk.'
      )
    }
    return (
      `${found}, and could not be written again: ${check.failure ?? 'no reason given'}. Everything is still in memory. Correct the ` +
      'cause, and run "hearsay verify" before you restart hearsayd.'
    )
  },
  fine: ({ store: { check }, startedAt }) =>
    `intact when last checked, ${new Date(check?.at ?? startedAt).toISOString()}`,
}

const rollback: Check = {
  name: 'rollback',
  problem({ store: { rolledBack } }, now) {
    if (rolledBack === undefined) return undefined
    return (
      `The store was an old copy: ${count(rolledBack.dots, 'change')} that this daemon had made came back from ` +
      `peers, ${instant(rolledBack.at, now)}. If you restored a backup, nothing has to be done. If not, check the disk: ` +
      'changes that no peer had received are lost.'
    )
  },
  fine: () => 'no sign that this is an old copy of the data',
}

/** Smallest free space that the store needs, whatever its size: for its journal and one batch of the largest values. */
const FREE_BYTES_MIN = 64 * MiB

const space: Check = {
  name: 'disk space',
  problem({ store: { freeBytes, sizeBytes }, dataDir }) {
    // The store rewrites its files: for a while, the old and the new file both exist.
    const wanted = Math.max(FREE_BYTES_MIN, sizeBytes / 2)
    if (freeBytes >= wanted) return undefined
    return (
      `Only ${bytesInWords(freeBytes)} are free for ${dataDir}, but the store needs ${bytesInWords(wanted)} to rewrite its files. ` +
      'Make room before it fails: delete old logs or other data (df -h), or use a larger disk.'
    )
  },
  fine: ({ store: { freeBytes } }) => `${bytesInWords(freeBytes)} free`,
}

const removals: Check = {
  name: 'removals',
  problem({ doubts: { removalsHeld } }) {
    if (removalsHeld === 0) return undefined
    return (
      `Peers say that ${count(removalsHeld, 'key was', 'keys were')} deleted, but nothing proves it, so they are kept for now. Did you delete so ` +
      'many? "hearsay removals" shows them, and approves or refuses the deletion.'
    )
  },
  fine: () => 'none is held back',
}

const doubts: Check = {
  name: 'doubts',
  problem({ doubts: { actorsDoubted } }) {
    if (actorsDoubted === 0) return undefined
    return (
      `A peer reports far more changes of ${count(actorsDoubted, 'writer')} than all others. They are ignored until a second ` +
      'peer reports them, too. The log names them (RANGE_DOUBTED).'
    )
  },
  fine: () => 'no suspicious changes from peers',
}

const completeness: Check = {
  name: 'completeness',
  problem: (status, now) => completenessProblem(status, now),
  fine: () => 'complete: a missing key was deleted, or never written',
}

function completenessProblem(status: Status, now: number): string | undefined {
  const { completeness: state, peers } = status
  if (state.state === 'complete') return undefined
  if (state.state === 'complete-as-of') {
    const then =
      peers.length === 0
        ? nobodyConnected(status)
        : 'This ends when a complete peer confirms the data again.'
    return (
      `Complete as of ${instant(state.asOf, now)}, when a complete peer last confirmed it. Later writes from other ` +
      `machines may be missing here. ${then}`
    )
  }
  return `Syncing: data is still being copied, so missing keys may arrive soon. ${peers.length === 0 ? nobodyConnected(status) : copying(status)}`
}

function nobodyConnected(status: Status): string {
  const nobody = 'No peer is connected'
  // A person who starts a separate fleet now would have two.
  if (otherKey(status).length > 0) return `${nobody}, because of the network key.`
  const hint = `${nobody}: look at the network and the log, or connect to a daemon with "hearsay connect ADDRESS".`
  if (status.completeness.state !== 'syncing') return hint
  return `${hint} Only if no other daemon of this fleet exists yet, start this one with --first.`
}

function copying(status: Status): string {
  const source = status.peers.find((peer) => peer.complete === true)
  if (source === undefined) {
    return (
      'None of the connected peers is complete. In a new fleet start exactly one daemon with --first; in an existing one, ' +
      'connect to a daemon that is complete.'
    )
  }
  return `${namesIn(status)(source)} is complete, and this daemon is copying from it${toGo(source.dotsBehind)}.`
}

function toGo(dots: number | undefined): string {
  return dots === undefined || dots === 0 ? '' : `, ${count(dots, 'change')} left`
}

const silence: Check = {
  name: 'answers',
  problem(status) {
    const silent = status.peers.filter(isSilent)
    if (silent.length === 0) return undefined
    return (
      `No answer from ${namesOf(silent, status)}. Check that it is running, reachable and not overloaded. ` +
      'It catches up when it answers again.'
    )
  },
  fine: ({ peers }) => (peers.length === 0 ? NOBODY : 'every connected peer answers'),
}

/** How long a pull of many changes may take without bringing one. Longer than every timeout and retry in it. */
const STUCK_MS = 3 * MINUTE_MS

const lag: Check = {
  name: 'lag',
  problem(status) {
    const nameOf = namesIn(status)
    const stuck = status.peers.filter(({ stuckMs = 0 }) => stuckMs >= STUCK_MS)
    if (stuck.length === 0) return undefined
    const each = stuck.map((peer) => {
      const { dotsBehind = 0, behindMs = 0, stuckMs = 0, lastReceipt } = peer
      const why = lastReceipt?.outcome === 'failed' ? ` (${lastReceipt.reason ?? 'failed'})` : ''
      return `${count(dotsBehind, 'change')} of ${nameOf(peer)} missing for ${span(behindMs)}, none came for ${span(stuckMs)}${why}`
    })
    return (
      `Repair is stuck: ${each.join('; ')}. Run "hearsay repair" and read its output. Read the logs of both ` +
      'daemons. On a slow connection, raise repair.sessionTimeout.'
    )
  },
  fine: ({ peers }) => {
    const dots = peers.reduce((most, peer) => Math.max(most, peer.dotsBehind ?? 0), 0)
    if (dots > 0) return `${count(dots, 'change')} behind; they are being copied`
    return peers.length === 0 ? NOBODY : 'up to date with all peers'
  },
}

/** After the last change, everything has arrived within this time, and was compared twice. */
const QUIET_MS = 30_000
const DIFFERS_QUIET_MS = 2 * MINUTE_MS
/** During writes a comparison often differs, because changes are still arriving. But not every comparison for this long. */
const DIFFERS_BUSY_MS = 60 * MINUTE_MS

const difference: Check = {
  name: 'agreement',
  problem(status) {
    const { peers, quietMs } = status
    const nameOf = namesIn(status)
    const patienceMs = quietMs >= QUIET_MS ? DIFFERS_QUIET_MS : DIFFERS_BUSY_MS
    const differing = peers.filter(
      (peer) => (peer.differsMs ?? 0) >= patienceMs && (peer.dotsBehind ?? 0) === 0,
    )
    if (differing.length === 0) return undefined
    const each = differing.map((peer) => `${nameOf(peer)} for ${span(peer.differsMs ?? 0)}`)
    return (
      `The data differs, although no change is known to be missing here: ${each.join(', ')}. The other daemon may be behind: run ` +
      '"hearsay status" there. Then run "hearsay repair" on both. If the data still differs, keep the logs of both for a bug report.'
    )
  },
  fine: ({ peers }) => (peers.length === 0 ? NOBODY : 'no peer has had different data for long'),
}

/**
 * Every daemon doubts its clock after its start. Without peers this lasts ten minutes, and is not reported earlier,
 * milliseconds.
 */
const CLOCK_TRUSTED_AFTER_MS = 15 * MINUTE_MS

const clock: Check = {
  name: 'clock',
  problem({ clock: { doubt, reason }, peers, startedAt, upMs }, now) {
    const apart = peers.some((peer) => clockIsOff(peer.clockOffsetMs))
    if (!doubt || (!apart && (upMs ?? now - startedAt) < CLOCK_TRUSTED_AFTER_MS)) return undefined
    return (
      `The clock is in doubt: ${reason ?? 'no reason given'}. Expired values are hidden, but not deleted until the clock ` +
      'is trusted again. Compare the clocks ("hearsay peers", CLOCK), and set the wrong one. Is NTP running?'
    )
  },
  fine: ({ clock: { doubt }, peers }) => {
    if (doubt) return 'not trusted yet: it must be compared for longer'
    return peers.length === 0 ? 'no jump was seen' : 'agrees with the clocks of peers'
  },
}

const lost: Check = {
  name: 'lost changes',
  problem({ context: { dotsLost } }) {
    if (dotsLost === 0) return undefined
    return (
      `No connected peer has ${count(dotsLost, 'change')} that are missing here. If a daemon is away, start it again: it may ` +
      'have them. If its disk is lost, they are lost, too.'
    )
  },
  fine: () => 'no change is known to be lost',
}

/** A new connection has no gossip for a moment. It is reported only if this lasts longer, milliseconds. */
const GOSSIP_EXPECTED_AFTER_MS = 15_000

const gossip: Check = {
  name: 'gossip',
  problem(status, now) {
    const silent = status.peers.filter(
      ({ gossip: hasGossip, connectedAt, linkedMs = now - connectedAt }) =>
        !hasGossip && linkedMs > GOSSIP_EXPECTED_AFTER_MS,
    )
    if (silent.length === 0) return undefined
    return (
      `No gossip with ${namesOf(silent, status)}: changes arrive only by repair, some seconds later. Is gossip.enabled the ` +
      'same on all daemons?'
    )
  },
  fine: ({ peers }) => (peers.length === 0 ? NOBODY : 'works with every peer'),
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
    'It did not get the processor. Was the machine paused, swapping (vmstat 1), or overloaded (top)?',
}

const loop: Check = {
  name: 'event loop',
  problem({ eventLoop: { recent, last } }) {
    if (recent === undefined || last === undefined) return undefined
    const { stalls, stalledMs } = recent
    if (stalls < STALLS_RECENT_MIN || stalledMs < STALLED_RECENT_MS_MIN) return undefined
    return (
      `The daemon often stands still: ${count(stalls, 'time')} in the last ten minutes, for ${span(stalledMs)} in ` +
      `total, and for ${span(last.ms)} the last time. ${CAUSES[last.cause]}`
    )
  },
  fine: ({ eventLoop: { stalls, stalledMs } }) =>
    stalls === 0
      ? 'has not stood still'
      : `stood still ${count(stalls, 'time')} since the start, ${span(stalledMs)} in total`,
}

/** When a larger share of the heap is in use, garbage collection takes more and more time, until the daemon fails. */
const HEAP_SHARE_MAX = 0.85

const heap: Check = {
  name: 'memory',
  problem({ memory }) {
    const { heapUsedBytes, heapLimitBytes, nearlyFull, mapBytes = 0, mapBytesMax = 0 } = memory
    const refused = 'Writes that make the map larger are refused, or will be soon.'
    if (nearlyFull === true) {
      return (
        `The memory is nearly full: the map has ${bytesInWords(mapBytes)}, and there is room for ${bytesInWords(mapBytesMax)}. ` +
        `${refused} ${moreMemory(memory)}`
      )
    }
    if (heapUsedBytes < HEAP_SHARE_MAX * heapLimitBytes) return undefined
    return (
      `The heap is nearly full: ${bytesInWords(heapUsedBytes)} of ${bytesInWords(heapLimitBytes)}. ` +
      `${refused} ${moreMemory({ heapLimitBytes })}`
    )
  },
  note({ memory, counters }) {
    const refused = counters['writesRefusedForMemory'] ?? 0
    const leftOut = counters['itemsLeftOut'] ?? 0
    if (refused + leftOut === 0) return undefined
    return (
      `Since its start the daemon has refused ${count(refused, 'write')} and left out ${count(leftOut, 'value')} of peers, ` +
      `because its memory was nearly full. ${moreMemory(memory)}`
    )
  },
  fine: ({ memory: { rssBytes, heapUsedBytes, heapLimitBytes } }) =>
    `${bytesInWords(rssBytes)}, heap ${bytesInWords(heapUsedBytes)} of ${bytesInWords(heapLimitBytes)}`,
}

function moreMemory({
  heapLimitBytes,
  boundBy = 'heap',
}: Pick<Status['memory'], 'heapLimitBytes' | 'boundBy'>): string {
  const ways = {
    heap: `Restart the daemon with more memory (NODE_OPTIONS=--max-old-space-size=${Math.ceil((2 * heapLimitBytes) / MiB)})`,
    'limits.memory': 'Raise limits.memory and restart the daemon',
    machine: 'Give the machine or container more memory',
  }
  return `${ways[boundBy]}, or delete keys.`
}

function namesOf(peers: readonly PeerStatus[], status: Status): string {
  return peers.map(namesIn(status)).join(', ')
}

/** The most important first. */
export const CHECKS: readonly Check[] = [
  store,
  damage,
  storeCheck,
  rollback,
  space,
  removals,
  doubts,
  ...memberChecks,
  completeness,
  silence,
  lag,
  difference,
  clock,
  lost,
  gossip,
  loop,
  heap,
]

/** Problems and notes as whole sentences, the most important first. */
export function lookAt(status: Status, now: number): { problems: string[]; notes: string[] } {
  const problems: string[] = []
  const notes: string[] = []
  for (const check of CHECKS) {
    const problem = check.problem(status, now)
    const note = problem === undefined ? check.note?.(status, now) : undefined
    if (problem !== undefined) problems.push(problem)
    if (note !== undefined) notes.push(note)
  }
  return { problems, notes }
}
