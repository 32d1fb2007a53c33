/**
 * Decides which expired keys a GC round may delete (E6 confirm-before-collect, E7 collection-fence,
 * E8 quorum-and-hold).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { toBinary } from '../../dots/bytes.ts'
import type { Replica } from '../../map/replica.ts'
import { EXPIRY_HOLD_MS } from '../../settings.ts'
import type { CoreSettings } from '../../settings.ts'
import type { Participant } from '../../wire/messages.ts'
import type { Generation } from '../generation-index.ts'
import { generationCreatorDot } from '../generation.ts'
import { rulesOutUnseenTtlExtension } from './confirmations.ts'
import type { Confirmation } from './confirmations.ts'

/**
 * A fraction of the map's capacity. If garbage grows by this much, a GC round starts early. If this
 * much garbage waits for absent members, the wait (`expiry.hold`) is cut short.
 */
export const GARBAGE_SHARE = 0.1
/** The fraction of its capacity that a full daemon tries to free. */
export const FREED_SHARE = 0.05

/**
 * How long the record written by EXPIRE or PERSIST is kept if its key has no values here, while
 * this replica is missing items. The values may still exist on peers.
 */
const ORPHAN_RETRY_MS = 10 * 60_000

export interface Candidate {
  generation: Generation
  /**
   * When the key generation (one lifetime of a key) became garbage, in wall-clock milliseconds.
   * That is its deadline or, if it has no values left, the time of its latest EXPIRE or PERSIST.
   */
  since: number
}

export interface Attendance {
  /** The participants of this GC round, without those whose clocks are far behind. */
  present: readonly Participant[]
  /**
   * Each member's latest confirmation of which keys have expired, from this or an earlier GC round.
   */
  confirmations: readonly Confirmation[]
  /**
   * The number of members in the fleet, present or not, including this daemon. Infinity if unknown
   * members may exist, as after a restore from a backup.
   */
  members: number
}

/**
 * Yields the key generations (lifetimes of keys) that are garbage: those that have expired, and
 * those of which only an expiry record (written by EXPIRE or PERSIST) is left.
 *
 * If the replica is missing items, the values for such a record may still exist on peers, which
 * would rewrite the record at once (E9 keep-last-record). In that case the record is kept for
 * `ORPHAN_RETRY_MS`, or until its deadline passes.
 */
export function* findGarbage(replica: Replica, wall: number): Generator<Candidate> {
  const lacksItems = replica.memory.isSkippingItems || replica.context.gapCount > 0
  for (const generation of replica.generations.allGarbage(wall)) {
    const { name, values, deadline } = generation
    const since = values > 0 ? deadline : replica.findSiblings(name)[0]!.ms
    const hasExpired = since <= deadline && deadline <= wall
    if (!lacksItems || hasExpired || since + ORPHAN_RETRY_MS <= wall) yield { generation, since }
  }
}

/**
 * Drops participants whose clocks are far behind the median, because they would delay collection by
 * as much.
 */
export function withoutSlowClocks(
  participants: readonly Participant[],
  skewMs: number,
): Participant[] {
  const distinct = [...new Map(participants.map((one) => [one.peer, one])).values()]
  const clocks = distinct.map(({ clock }) => clock).sort((a, b) => a - b)
  const median = clocks[(clocks.length - 1) >> 1] ?? 0
  return distinct.filter(({ clock }) => clock >= median - skewMs)
}

/**
 * Returns each participating actor's highest counter at the time when the participants became an
 * isolated group, with no link to any other daemon. No absent member can have seen a later dot
 * (E7 collection-fence). Undefined unless the participants are exactly one such group, still
 * isolated.
 */
export function computeFence(present: readonly Participant[]): Map<string, number> | undefined {
  const rounds = new Set(present.map(({ fence }) => toBinary(fence)))
  if (rounds.size !== 1 || present.some(({ fenceSize }) => fenceSize !== present.length))
    return undefined
  return new Map(present.map(({ actor, head }) => [toBinary(actor), head]))
}

/**
 * Selects the expired key generations to delete. `safe`: no member can have extended the TTL.
 * `forced`: only a quorum has confirmed the expiry, so an absent member may have extended the TTL.
 */
export function selectDeletable(
  candidates: readonly Candidate[],
  { present, confirmations, members }: Attendance,
  { skew, grace, hold = EXPIRY_HOLD_MS }: CoreSettings['expiry'],
): { safe: Generation[]; forced: Generation[] } {
  const earliest = Math.min(...present.map(({ clock }) => clock))
  const fence = computeFence(present)
  const safe: Generation[] = []
  const held: Candidate[] = []
  let heldBytes = 0
  for (const candidate of candidates) {
    const { generation, since } = candidate
    if (generation.values > 0 && since > earliest) continue
    let [votes, exact] = [0, 0]
    for (const confirmation of confirmations) {
      if (!rulesOutUnseenTtlExtension(confirmation, generation)) continue
      votes++
      if (confirmation.isExact) exact++
    }
    if (exact === members || isBehindFence(generation, fence)) safe.push(generation)
    else {
      heldBytes += generation.bytes
      if (votes > 1 && 2 * votes > members) held.push(candidate)
    }
  }
  const capacity = Math.min(...present.map((one) => one.capacity))
  const isFull = present.some((one) => one.isFull) && totalBytes(safe) < FREED_SHARE * capacity
  const isHeavy = heldBytes > GARBAGE_SHARE * capacity
  const waitMs = isFull ? 0 : isHeavy ? Math.min(hold, skew + grace) : hold
  const due = held.filter(({ since }) => since + waitMs <= earliest)
  return { safe, forced: due.map(({ generation }) => generation) }
}

function isBehindFence({ id }: Generation, fence: Map<string, number> | undefined): boolean {
  if (fence === undefined) return false
  const { actor, counter } = generationCreatorDot(id)
  return counter > (fence.get(actor) ?? Infinity)
}

function totalBytes(generations: readonly Generation[]): number {
  return generations.reduce((sum, { bytes }) => sum + bytes, 0)
}
