/**
 * The checks on reports that come from a single peer: mass removals (R13 removal-guard), dots far
 * beyond their actor's highest known counter (R15 far-range), and two contents for one dot
 * (R14 dot-conflict). Every case is counted and logged.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { PeerReportChecks } from '../anti-entropy/session-host.ts'
import { evictOldest } from '../base/evict-oldest.ts'
import type { EngineContext } from '../context/engine-context.ts'
import { toHex } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import type { DotRange } from '../dots/codec.ts'
import type { DotsByActor } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Change } from '../map/change.ts'
import type { Dot, Item } from '../map/item.ts'
import { DotRangeGuard } from './dot-range-guard.ts'
import { RemovalGuard } from './removal-guard.ts'
import type { ReportedRemoval, QuarantinedKey } from './removal-guard.ts'

/** Rate-limits the log, so that a lasting problem is not reported at every comparison. */
const LOG_INTERVAL_MS = 10 * 60_000

/** The dead dots of further actors raise the mass-deletion limit again with each pull. */
const COUNTED_ACTORS_MAX = 16_384

export interface UnconfirmedReportCounts {
  /**
   * The number of keys whose removal is quarantined until a second peer or an operator confirms.
   */
  removals: number
  /** The number of actors with an implausibly high dot range that is not accepted yet. */
  actors: number
}

export class PeerReportGuard {
  readonly #engine: EngineContext
  readonly #removalGuard: RemovalGuard
  readonly #rangeGuard = new DotRangeGuard()
  readonly #loggedAtByCode = new Map<string, number>()
  /** Whether the limit is raised by an upper bound, which must not outlast the catch-up. */
  #isRaiseLoose: boolean
  /** The part of a loose raise that counts mutations which were really missed. */
  #exactRaise = 0
  /** By actor, the highest dead dot that has raised the mass-deletion limit, and is still unseen. */
  readonly #countedUpTo = new Map<ActorId, number>()

  constructor(engine: EngineContext) {
    this.#engine = engine
    this.#removalGuard = new RemovalGuard(engine.replica, engine.settings.repair, engine.now().mono)
    this.#isRaiseLoose = !engine.replica.watermarks.state.isVerified
  }

  countUnconfirmedReports(): UnconfirmedReportCounts {
    return {
      removals: this.#removalGuard.quarantinedKeyCount,
      actors: this.#rangeGuard.countSuspectActors(this.#engine.replica.context),
    }
  }

  /** Up to `limit` keys whose removal is quarantined, oldest first. */
  listQuarantinedKeys(limit: number): QuarantinedKey[] {
    return this.#removalGuard.listQuarantinedKeys(limit)
  }

  /** While the process stood still, no peer could be asked, and no operator could refuse. */
  postponeTimeouts(stalledMs: number): void {
    this.#removalGuard.postponeTimeouts(stalledMs)
    this.#rangeGuard.postponeTimeouts(stalledMs)
  }

  onCommitted({ removed }: Change): void {
    this.#removalGuard.onItemsRemoved(removed)
    if (this.#engine.replica.watermarks.isOrderGuaranteed) this.#endLooseRaise(0)
  }

  /** Called when a digest comparison shows that the peer and this replica have identical items. */
  onPeerInSync(peer: string): void {
    this.#removalGuard.discardRemovalsReportedBy(peer)
    // Without write ordering, the peer may have missed the same removals.
    if (this.#engine.replica.watermarks.isOrderingOff) this.#endLooseRaise(this.#exactRaise)
  }

  #endLooseRaise(kept: number): void {
    if (!this.#isRaiseLoose) return
    this.#isRaiseLoose = false
    this.#exactRaise = 0
    this.#removalGuard.resetRemovalLimit(Math.max(0, kept))
  }

  /**
   * Records that the actor has really reached this counter, so that dot ranges up to it are not
   * suspected of corruption. The dot must come from a gossiped mutation, or from the actor's
   * daemon.
   */
  raiseKnownMaxCounter({ actor, counter }: Dot): void {
    this.#rangeGuard.raiseKnownMaxCounter(actor, counter)
  }

  createReportChecksForPeer(peer: string): PeerReportChecks {
    return {
      judgeUnprovenRemovals: (report) => this.#decideWhetherToApplyRemoval({ peer, ...report }),
      filterImplausibleRange: (range, localMaxCounter) =>
        this.#filterImplausibleRange(peer, range, localMaxCounter),
      reportDotConflict: (kept, lost) => this.#reportDotConflict(peer, kept, lost),
      adjustMassDeletionLimit: (mutationCount) => this.adjustMassDeletionLimit(mutationCount),
      countPossibleDeletes: (dead, areTaken) => this.#countPossibleDeletes(dead, areTaken),
      takeKeysNeedingConfirmation: () => this.#removalGuard.takeKeysNeedingConfirmation(peer),
      quarantinedItemCount: () => this.#removalGuard.quarantinedItemCount,
    }
  }

  #decideWhetherToApplyRemoval(report: ReportedRemoval): 'hold' | 'heard' | 'confirmed' {
    const { peer } = report
    const verdict = this.#removalGuard.evaluateReportedRemoval(report, this.#engine.now().mono)
    if (verdict === 'confirmed') return 'confirmed'
    if (verdict === 'fits') {
      this.#incrementCounter('removalsUnproven', 1)
      return 'heard'
    }
    if (verdict === 'overdue') {
      this.#incrementCounter('removalsOverdue', 1)
      this.#logRateLimited('error', 'REMOVALS_APPLIED', { peer }, [
        'large deletions were held back for repair.removalHold, and are applied now:',
        'nobody refused them, and no second peer confirmed them independently',
      ])
      return 'heard'
    }
    this.#incrementCounter('removalsHeldBack', 1)
    this.#logRateLimited('error', 'REMOVALS_HELD', { peer }, [
      'a peer says that very many keys were deleted, but nothing proves it. They are kept until a second peer confirms it',
      'independently, or until you decide: "hearsay removals"',
    ])
    return 'hold'
  }

  /**
   * Raises the mass-deletion limit by `mutationCount` possible deletes (see `removal-guard.ts`).
   *
   * An initial sync counts the fleet's whole history as possible deletes, which would let any mass
   * deletion pass. So the limit is reset once the removals of that sync are applied.
   */
  adjustMassDeletionLimit(mutationCount: number): void {
    if (!this.#engine.completeness.hasFinishedInitialSync) this.#isRaiseLoose = true
    else if (this.#isRaiseLoose) this.#exactRaise += mutationCount
    this.#removalGuard.adjustMassDeletionLimit(mutationCount, this.#engine.now().mono)
  }

  #countPossibleDeletes(dead: DotsByActor, areTaken: boolean): number {
    let count = 0
    for (const [actor, dots] of dead) {
      const counted = this.#countedUpTo.get(actor) ?? 0
      count += intervals.countWithin(dots, counted + 1, Infinity)
      if (areTaken) this.#countedUpTo.delete(actor)
      else this.#countedUpTo.set(actor, Math.max(counted, intervals.maxCounter(dots)))
      evictOldest(this.#countedUpTo, COUNTED_ACTORS_MAX)
    }
    this.adjustMassDeletionLimit(count)
    return count
  }

  #filterImplausibleRange(
    peer: string,
    range: DotRange,
    localMaxCounter: number,
  ): DotRange | undefined {
    const verdict = this.#rangeGuard.evaluateRange(
      range,
      localMaxCounter,
      peer,
      this.#engine.now().mono,
    )
    const actor = toHex(range.actor)
    if (verdict.overdue) {
      this.#incrementCounter('rangesOverdue', 1)
      this.#logRateLimited('error', 'RANGE_BELIEVED', { peer, actor, to: range.to }, [
        'a peer reports far more changes of a writer than all others. No second peer confirmed it in time, and it is',
        'accepted now. If it is false, new changes of this writer are ignored here: then restart the daemon of the writer',
      ])
    } else if (verdict.range !== range) {
      this.#incrementCounter('rangesDoubted', 1)
      this.#logRateLimited('warn', 'RANGE_DOUBTED', { peer, actor, to: range.to }, [
        'a peer reports far more changes of a writer than all others. They are ignored until their values arrive, as in the',
        'first sync of a large map, or a second peer reports them too',
      ])
    }
    return verdict.range
  }

  #reportDotConflict(peer: string, kept: Item, lost: Item): void {
    this.#incrementCounter('dotConflicts', 1)
    const dot = `${toHex(kept.actor)}:${kept.counter}`
    this.#engine.emit({ type: 'twin', peer, kept, lost })
    this.#logRateLimited('error', 'DOT_CONFLICT', { peer, dot }, [
      'a change has two different contents: a running daemon was cloned, or restored from a memory snapshot. One content is',
      'kept everywhere; the other one is in conflicts.jsonl',
    ])
  }

  /** Handles an operator's approval of a quarantined mass removal. Returns the items to remove. */
  approveQuarantinedRemovals(): QuarantinedKey[] {
    return this.#removalGuard.approveQuarantinedRemovals(this.#engine.now().mono)
  }

  /**
   * Handles an operator's refusal of a quarantined mass removal. Returns the affected keys, each
   * with its items. The caller must rewrite the items under new dots, so that peers that have
   * already removed the items get them back.
   */
  refuseRemovalsAndGetKeysToRewrite(): QuarantinedKey[] {
    return this.#removalGuard.refuseQuarantinedRemovals()
  }

  #incrementCounter(name: string, by: number): void {
    this.#engine.count(name, by)
  }

  #logRateLimited(
    level: 'warn' | 'error',
    code: string,
    fields: Record<string, unknown>,
    messageParts: string[],
  ): void {
    const { mono } = this.#engine.now()
    const last = this.#loggedAtByCode.get(code)
    if (last !== undefined && mono - last < LOG_INTERVAL_MS) return
    this.#loggedAtByCode.set(code, mono)
    this.#engine.emit({
      type: 'log',
      level,
      message: messageParts.join(' '),
      fields: { code, ...fields },
    })
  }
}
