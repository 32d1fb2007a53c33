/**
 * Checks tentative removals against the clocks of peers (E19 tentative-removal). A removal is
 * tentative if its item was purged as expired before any peer had confirmed the local clock
 * (`map/tentative-removal-log.ts`).
 *
 * If the items have also expired by a peer's clock, their removal is final. Otherwise it is
 * revoked: the dots leave the causal context, so this replica no longer reports them as removed,
 * and pulls the items again. Until that is decided, all removals are withheld from the peer.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { DotsByActor } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { CoreEffect } from '../events.ts'
import type { Change } from '../map/change.ts'
import type { Replica } from '../map/replica.ts'
import { decodePurgedDots } from '../map/tentative-removal-log.ts'
import type { TentativeRemovalEntry } from '../map/tentative-removal-log.ts'
import type { Now } from '../now.ts'
import type { Peer } from './peer.ts'
import type { EngineOptions } from '../settings.ts'
import type { CommitWork } from '../work.ts'

interface CheckerHost {
  options: EngineOptions
  replica: Replica
  now(): Now
  submit(work: CommitWork): void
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
type PurgeDecision = 'keep' | 'drop' | 'revoke' | 'close'

export class TentativeRemovalChecker {
  readonly #host: CheckerHost
  /** Each peer's wall clock as an offset from the local monotonic clock, which does not jump. */
  readonly #peerClockOffsets = new WeakMap<Peer, number>()
  /**
   * The peers whose causal context has equalled the local context since a purge was last undone.
   */
  readonly #peersInSync = new Set<string>()
  #isCommitting = false

  constructor(host: CheckerHost) {
    this.#host = host
  }

  get #entries(): TentativeRemovalEntry[] {
    return [...this.#host.replica.tentative.entries.values()]
  }

  /**
   * Whether to hide all removals from a peer for now, in both anti-entropy and gossip. True while
   * this replica has purged items that are not known to have expired by that peer's clock.
   */
  mustWithholdRemovals(peer: Peer): boolean {
    return this.#entries.some((entry) => this.#decideByPeerClock(entry, peer) === 'revoke')
  }

  /**
   * Records the clock from a peer's digest. Purges of items that have expired by that clock too
   * become final, and the other unconfirmed purges are undone.
   */
  checkAgainstPeerClock(peer: Peer, clock: number): void {
    this.#peerClockOffsets.set(peer, clock - this.#host.now().mono)
    this.#commitDecisions(peer, (entry) => this.#decideByPeerClock(entry, peer))
  }

  /**
   * Called when a peer's causal context equals the local context, so that the peer has none of the
   * items that this replica purged too early and still lacks. Stops waiting for those items once
   * they are back, or once every member has shown an equal context.
   */
  closeRevocationsIfSynced(peer: Peer): void {
    if (!this.#entries.some(({ isRevoked }) => isRevoked)) return
    const { options, replica } = this.#host
    this.#peersInSync.add(peer.id).add(options.peerId)
    const expected = options.members?.expected() ?? []
    const areAllInSync = expected.every(({ record }) => this.#peersInSync.has(record.peer))
    this.#commitDecisions(peer, (entry) => {
      if (!entry.isRevoked) return 'keep'
      return areAllInSync || replica.context.includes(decodePurgedDots(entry)) ? 'close' : 'keep'
    })
  }

  #decideByPeerClock({ isRevoked, expiredBy }: TentativeRemovalEntry, peer: Peer): PurgeDecision {
    if (isRevoked) return 'keep'
    const clock = this.#host.now().mono + (this.#peerClockOffsets.get(peer) ?? -Infinity)
    return expiredBy <= clock + this.#host.options.settings.expiry.skew ? 'drop' : 'revoke'
  }

  /**
   * Commits the decisions on tentative removals, unless such a commit is already in progress. In
   * that case the peer's next digest triggers a retry.
   */
  #commitDecisions(peer: Peer, decide: (entry: TentativeRemovalEntry) => PurgeDecision): void {
    if (this.#isCommitting || this.#entries.every((entry) => decide(entry) === 'keep')) return
    this.#isCommitting = true
    let revokedCount = 0
    this.#host.submit({
      bytes: 0,
      needsSync: true,
      run: (change) => void (revokedCount = applyPurgeDecisions(change, decide)),
      done: (committed) => {
        this.#isCommitting = !committed
        if (committed && revokedCount > 0) this.#reportUndoneRemovals(peer, revokedCount)
      },
    })
  }

  #reportUndoneRemovals(peer: Peer, count: number): void {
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
function applyPurgeDecisions(
  change: Change,
  decide: (entry: TentativeRemovalEntry) => PurgeDecision,
): number {
  const { entries } = change.tentative
  let revokedCount = 0
  for (const [slot, entry] of entries) {
    const decision = decide(entry)
    if (decision === 'close') markDotsSeen(change, decodePurgedDots(entry))
    if (decision === 'close' || decision === 'drop') entries.delete(slot)
    if (decision !== 'revoke') continue
    entries.set(slot, { ...entry, isRevoked: true })
    for (const [actor, set] of decodePurgedDots(entry)) {
      change.removeDotsFromContext(actor, set)
      revokedCount += intervals.count(set)
    }
  }
  change.forceCommit()
  return revokedCount
}

function markDotsSeen(change: Change, dots: DotsByActor): void {
  for (const [actor, set] of dots)
    for (const { from, to } of intervals.rangesOf(set)) change.markSeen(actor, from, to)
  // These dots were missing for a while, so the watermarks (per-actor counters up to which writes
  // were applied in order) could not advance past them. Mark the watermarks as unknown, so that a
  // full comparison with a peer rebuilds them (O9 order-recovery).
  const { context, watermarks } = change.replica
  if (!watermarks.isOrderGuaranteed || !context.includes(dots))
    change.watermarks.markWriteOrderUnknown()
}
