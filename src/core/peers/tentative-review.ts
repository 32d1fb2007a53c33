/**
 * Checks tentative removals against the clocks of peers (E19 tentative-removal). A removal is
 * tentative if its item was purged as expired before any peer had confirmed the local clock
 * (`map/tentative-log.ts`).
 *
 * If the items have also expired by a peer's clock, their removal is final. Otherwise it is
 * revoked: the dots leave the causal context, so this replica no longer reports them as removed,
 * and pulls the items again. Until that is decided, all removals are withheld from the peer.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { ContextPart } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { CoreEffect } from '../events.ts'
import type { Change } from '../map/change.ts'
import type { Replica } from '../map/replica.ts'
import { decodeTentativeDots } from '../map/tentative-log.ts'
import type { TentativeEntry } from '../map/tentative-log.ts'
import type { Now } from '../now.ts'
import type { Peer } from './peer.ts'
import type { EngineOptions } from '../settings.ts'
import type { Work } from '../work.ts'

interface ReviewHost {
  options: EngineOptions
  replica: Replica
  now(): Now
  submit(work: Work): void
  emit(effect: CoreEffect): void
  /** Called after revoked dots have left the causal context. */
  onRevoked(): void
}

/**
 * What to do about items that were purged as expired before a peer had confirmed the local clock.
 * - `keep`: decide later.
 * - `drop`: the purge was right, so delete its log entry.
 * - `revoke`: the purge was too early, so forget the items' dots, and pull the items again.
 * - `close`: stop waiting for revoked items. They have been pulled again, or no member has them and
 *   they count as removed after all.
 */
type Verdict = 'keep' | 'drop' | 'revoke' | 'close'

export class TentativeReview {
  readonly #host: ReviewHost
  /** Each peer's wall clock as an offset from the local monotonic clock, which does not jump. */
  readonly #clocks = new WeakMap<Peer, number>()
  /**
   * The peers whose causal context has equalled the local context since a purge was last undone.
   */
  readonly #peersInSync = new Set<string>()
  #isCommitting = false

  constructor(host: ReviewHost) {
    this.#host = host
  }

  get #entries(): TentativeEntry[] {
    return [...this.#host.replica.tentative.entries.values()]
  }

  /**
   * Whether to hide all removals from a peer for now, in both anti-entropy and gossip. True while
   * this replica has purged items that are not known to have expired by that peer's clock.
   */
  mustWithholdRemovals(peer: Peer): boolean {
    return this.#entries.some((entry) => this.#verdictByPeerClock(entry, peer) === 'revoke')
  }

  /**
   * Records the clock from a peer's digest. Purges of items that have expired by that clock too
   * become final, and the other unconfirmed purges are undone.
   */
  onPeerClock(peer: Peer, clock: number): void {
    this.#clocks.set(peer, clock - this.#host.now().mono)
    this.#commitVerdicts(peer, (entry) => this.#verdictByPeerClock(entry, peer))
  }

  /**
   * Called when a peer's causal context equals the local context, so that the peer has none of the
   * items that this replica purged too early and still lacks. Stops waiting for those items once
   * they are back, or once every member has shown an equal context.
   */
  onContextsEqual(peer: Peer): void {
    if (!this.#entries.some(({ isRevoked }) => isRevoked)) return
    const { options, replica } = this.#host
    this.#peersInSync.add(peer.id).add(options.peerId)
    const expected = options.members?.expected() ?? []
    const isLast = expected.every(({ record }) => this.#peersInSync.has(record.peer))
    this.#commitVerdicts(peer, (entry) => {
      if (!entry.isRevoked) return 'keep'
      return isLast || replica.context.includes(decodeTentativeDots(entry)) ? 'close' : 'keep'
    })
  }

  #verdictByPeerClock({ isRevoked, expiredBy }: TentativeEntry, peer: Peer): Verdict {
    if (isRevoked) return 'keep'
    const clock = this.#host.now().mono + (this.#clocks.get(peer) ?? -Infinity)
    return expiredBy <= clock + this.#host.options.settings.expiry.skew ? 'drop' : 'revoke'
  }

  /**
   * Commits the decisions on tentative removals, unless such a commit is already in progress. In
   * that case the peer's next digest triggers a retry.
   */
  #commitVerdicts(peer: Peer, verdictOn: (entry: TentativeEntry) => Verdict): void {
    if (this.#isCommitting || this.#entries.every((entry) => verdictOn(entry) === 'keep')) return
    this.#isCommitting = true
    let revoked = 0
    this.#host.submit({
      bytes: 0,
      needsSync: true,
      run: (change) => void (revoked = applyVerdicts(change, verdictOn)),
      done: (committed) => {
        this.#isCommitting = !committed
        if (committed && revoked > 0) this.#onRemovalsRevoked(peer, revoked)
      },
    })
  }

  #onRemovalsRevoked(peer: Peer, count: number): void {
    this.#peersInSync.clear()
    this.#host.emit({
      type: 'log',
      level: 'warn',
      message:
        'this daemon has freed values that have not expired by the clock of a peer: one of the two clocks is or was wrong. Peers send back what they have. Values that no peer had received are lost',
      fields: { code: 'EXPIRY_REVOKED', count, peer: peer.id },
    })
    this.#host.onRevoked()
  }
}

/**
 * Applies `decide` to each tentative removal. Returns the number of dots whose removal is undone.
 */
function applyVerdicts(change: Change, verdictOn: (entry: TentativeEntry) => Verdict): number {
  const { entries } = change.tentative
  let revoked = 0
  for (const [slot, entry] of entries) {
    const verdict = verdictOn(entry)
    if (verdict === 'close') markDotsSeen(change, decodeTentativeDots(entry))
    if (verdict === 'close' || verdict === 'drop') entries.delete(slot)
    if (verdict !== 'revoke') continue
    entries.set(slot, { ...entry, isRevoked: true })
    for (const [actor, set] of decodeTentativeDots(entry)) {
      change.forget(actor, set)
      revoked += intervals.count(set)
    }
  }
  change.forceCommit()
  return revoked
}

function markDotsSeen(change: Change, dots: ContextPart): void {
  for (const [actor, set] of dots)
    for (const { from, to } of intervals.rangesOf(set)) change.markSeen(actor, from, to)
  // These dots were missing for a while, so the watermarks (per-actor counters up to which writes
  // were applied in order) could not advance past them. Mark the watermarks as unknown, so that a
  // full comparison with a peer rebuilds them (O9 order-recovery).
  const { context, watermarks } = change.replica
  if (!watermarks.isKept || !context.includes(dots)) change.watermarks.markUnverified()
}
