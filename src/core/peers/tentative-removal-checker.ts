/**
 * Checks purges of expired items against the clocks of peers (E19 tentative-removal). A purge is
 * tentative if no peer had agreed with the local clock at the time
 * (`map/tentative-removal-log.ts`).
 *
 * If the items have also expired by a peer's clock, the purge becomes final. Otherwise the purge is
 * revoked: this replica forgets the items' dots, and pulls the items again.
 *
 * While a peer's clock has not confirmed a tentative purge, this replica tells that peer of no
 * removals of any kind.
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
  /** Called after a premature purge was undone, so that its items can be pulled again. */
  onRevoked(): void
}

/**
 * What to do about items that were purged as expired before a peer had confirmed the local clock.
 * - `keep`: decide later.
 * - `drop`: the purge was right, so delete its log entry.
 * - `revoke`: the purge was too early, so forget the items' dots, and pull the items again.
 * - `close`: stop waiting for the items of an undone purge. Either they are back, or no member has
 *   them and they stay removed.
 */
type PurgeDecision = 'keep' | 'drop' | 'revoke' | 'close'

export class TentativeRemovalChecker {
  readonly #host: CheckerHost
  /** Each peer's wall clock as an offset from the local monotonic clock, which does not jump. */
  readonly #peerClockOffsets = new WeakMap<Peer, number>()
  /**
   * The peers that have reported the same causal context as this replica's, at least once. Cleared
   * when a purge is undone, because any peer may then have the purged items.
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
   * Whether to hide all removals from a peer for now, in anti-entropy and gossip. True until the
   * peer's clock confirms this replica's purges. If the local clock is fast, the peer would
   * otherwise delete items that have not expired.
   */
  mustWithholdRemovals(peer: Peer): boolean {
    return this.#entries.some((entry) => this.#decideByPeerClock(entry, peer) === 'revoke')
  }

  /**
   * Records the clock from a peer's digest, and checks each tentative purge against that clock. If
   * the items have expired by the peer's clock, the purge becomes final. Otherwise the purge is
   * undone.
   */
  checkAgainstPeerClock(peer: Peer, clock: number): void {
    this.#peerClockOffsets.set(peer, clock - this.#host.now().mono)
    this.#commitDecisions(peer, (entry) => this.#decideByPeerClock(entry, peer))
  }

  /**
   * After undoing a purge, this replica waits for peers to resend the items. This ends the wait if
   * the items are back, or if no member can resend them. Call it when a peer's causal context
   * equals the local context: such a peer has nothing to resend.
   */
  stopAwaitingPurgedItemsIfSynced(peer: Peer): void {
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
  // The watermarks could not advance while these dots were missing, so they may be out of date.
  // Mark them as unknown, so that a full comparison with a peer rebuilds them (O9 order-recovery).
  const { context, watermarks } = change.replica
  if (!watermarks.isOrderGuaranteed || !context.includes(dots))
    change.watermarks.markWriteOrderUnknown()
}
