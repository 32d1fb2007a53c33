/**
 * The checks on reports that come from a single peer: mass removals (R13 removal-guard), dots far
 * beyond their actor's highest known counter (R15 far-range), and two contents for one dot
 * (R14 dot-conflict). Every case is counted and logged.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { PeerReportChecks } from '../anti-entropy/repair-host.ts'
import type { EngineContext } from '../context/engine-context.ts'
import { toHex } from '../dots/bytes.ts'
import type { DotRange } from '../dots/codec.ts'
import type { Change } from '../map/change.ts'
import type { Dot, Item } from '../items/item.ts'
import { DotRangeGuard } from './dot-range-guard.ts'
import { RemovalGuard } from './removal-guard.ts'
import type { ReportedRemoval, QuarantinedKey } from './removal-guard.ts'

/** Rate-limits the log, so that a lasting problem is not reported at every comparison. */
const LOG_INTERVAL_MS = 10 * 60_000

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

  constructor(engine: EngineContext) {
    this.#engine = engine
    this.#removalGuard = new RemovalGuard(engine.replica, engine.settings.repair, engine.now().mono)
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

  onCommitBegun(change: Change): void {
    this.#removalGuard.expireCredit(change, this.#engine.now().mono)
  }

  onCommitted({ removed, watermarks }: Change): void {
    this.#removalGuard.onItemsRemoved(removed)
    this.#removalGuard.onCreditEarned(watermarks.earnedCredit, this.#engine.now().mono)
  }

  /** Called when a digest comparison shows that the peer and this replica have identical items. */
  onPeerInSync(peer: string): void {
    this.#removalGuard.discardRemovalsReportedBy(peer)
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

  #reportDotConflict(peer: string, kept: Item, lost: Item | undefined): void {
    this.#incrementCounter('dotConflicts', 1)
    const dot = `${toHex(kept.actor)}:${kept.counter}`
    if (lost !== undefined) this.#engine.emit({ type: 'twin', peer, kept, lost })
    this.#logRateLimited('error', 'DOT_CONFLICT', { peer, dot }, [
      'a change has two different contents: a running daemon was cloned, or restored from a memory snapshot. One content is',
      lost === undefined
        ? 'kept everywhere; the other one was removed before a restart, and is not saved'
        : 'kept everywhere; the other one is in conflicts.jsonl',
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
