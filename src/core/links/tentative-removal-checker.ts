/**
 * Keeps a fast local clock from deleting live items across the fleet (E19 tentative-removal).
 *
 * A purge deletes expired items by the local clock. If no peer has confirmed that clock, the purge
 * is tentative (`map/tentative-removal-log.ts`), and is checked against a peer's clock later:
 * - If the items have also expired by the peer's clock, the purge becomes final.
 * - Otherwise the purge is revoked: this replica forgets the items' dots, and pulls them again.
 *
 * To a peer, a purged item looks like any other removed item. So all removals are withheld from a
 * peer until its clock has been checked.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { EngineContext } from '../context/engine-context.ts'
import type { DotsByActor } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Change } from '../map/change.ts'
import { decodePurgedDots } from '../map/tentative-removal-log.ts'
import type { TentativeRemovalEntry } from '../map/tentative-removal-log.ts'
import type { Peer } from '../peers/peer.ts'

interface Dependencies {
  /** Called after a premature purge was undone, so that its items can be pulled again. */
  onRevoked(): void
}

/**
 * What to do with the log entry of a tentative purge: a deletion of expired items that relied on an
 * unconfirmed local clock.
 * - `keep`: leave the entry as it is, and decide later.
 * - `drop`: the items had really expired. Delete the entry.
 * - `revoke`: the purge was too early. Mark the entry as revoked, and pull the items again.
 * - `close`: delete a revoked entry, because its items are back, or no member has them.
 */
type PurgeDecision = 'keep' | 'drop' | 'revoke' | 'close'

export class TentativeRemovalChecker {
  readonly #engine: EngineContext
  readonly #deps: Dependencies
  /** Each peer's wall clock as an offset from the local monotonic clock, which does not jump. */
  readonly #peerClockOffsets = new WeakMap<Peer, number>()
  /**
   * The peers that have nothing to send to this replica, because their causal context has matched
   * the local context. Cleared when a purge (a deletion of expired items) is revoked: this replica
   * then forgets the items' dots, so earlier matches no longer hold.
   */
  readonly #peersInSync = new Set<string>()
  #isCommitting = false

  constructor(engine: EngineContext, deps: Dependencies) {
    this.#engine = engine
    this.#deps = deps
  }

  get #purgeLogEntries(): TentativeRemovalEntry[] {
    return [...this.#engine.replica.tentative.entries.values()]
  }

  /**
   * Whether to hide removals from a peer, in anti-entropy and gossip. True if this replica has
   * purged expired items, and the peer's clock is unknown or says that they have not expired. The
   * peer would otherwise delete live items. All removals are hidden, because a purged item looks
   * like any other removed item.
   */
  mustWithholdRemovals(peer: Peer): boolean {
    return this.#purgeLogEntries.some((entry) => this.#decideByPeerClock(entry, peer) === 'revoke')
  }

  /**
   * Records the clock from a peer's digest, and checks each tentative purge against that clock. If
   * the items have expired by the peer's clock, the purge becomes final. Otherwise the purge is
   * undone.
   */
  checkAgainstPeerClock(peer: Peer, clock: number): void {
    this.#peerClockOffsets.set(peer, clock - this.#engine.now().mono)
    this.#commitDecisions(peer, (entry) => this.#decideByPeerClock(entry, peer))
  }

  /**
   * Called when a peer's causal context equals the local context, so the peer has nothing to send.
   *
   * After revoking a purge, this replica waits for peers to resend the purged items. Ends that wait
   * if the items are back, or if every member has shown an equal context: then none has the items.
   */
  onCausalContextsEqual(peer: Peer): void {
    if (!this.#purgeLogEntries.some(({ isRevoked }) => isRevoked)) return
    const { options, replica } = this.#engine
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
    const clock = this.#engine.now().mono + (this.#peerClockOffsets.get(peer) ?? -Infinity)
    return expiredBy <= clock + this.#engine.options.settings.expiry.skew ? 'drop' : 'revoke'
  }

  /**
   * Commits what `decide` returns for each logged purge of expired items, for example to make the
   * purge final or to revoke it. Does nothing while an earlier such commit is running: the next
   * digest from `peer` triggers a retry.
   */
  #commitDecisions(peer: Peer, decide: (entry: TentativeRemovalEntry) => PurgeDecision): void {
    if (this.#isCommitting || this.#purgeLogEntries.every((entry) => decide(entry) === 'keep'))
      return
    this.#isCommitting = true
    let revokedCount = 0
    this.#engine.submit({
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
    this.#engine.emit({
      type: 'log',
      level: 'warn',
      message:
        'this daemon has freed values that have not expired by the clock of a peer: one of the two clocks is or was wrong. Peers send back what they have. Values that no peer had received are lost',
      fields: { code: 'EXPIRY_REVOKED', count, peer: peer.id },
    })
    this.#deps.onRevoked()
  }
}

/**
 * Updates the log of tentative purges (deletions of expired items by an unconfirmed clock).
 * `decide` says for each purge whether to finalize it, revoke it, or wait. Returns the number of
 * dots in the newly revoked purges.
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
  // Unless the dots are all back and write order is restored, the watermarks may be stuck at the
  // gaps that these dots left. Have a full comparison with a peer rebuild them (O9 order-recovery).
  const { context, watermarks } = change.replica
  if (!watermarks.isOrderGuaranteed || !context.includes(dots))
    change.watermarks.markWriteOrderUnknown()
}
