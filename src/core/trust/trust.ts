/**
 * The checks on reports that come from a single peer: mass removals (R13 removal-guard), dots far
 * beyond their actor's highest known counter (R15 far-range), and two contents for one dot
 * (R14 dot-conflict). Every case is counted and logged.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toHex } from '../dots/bytes.ts'
import type { CoreEffect } from '../events.ts'
import { ImplausibleRanges } from './far-ranges.ts'
import type { Change } from '../map/change.ts'
import type { Dot, Item } from '../map/item.ts'
import { RemovalGuard } from './removal-guard.ts'
import type { RemovalClaim, HeldBackKey } from './removal-guard.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../now.ts'
import type { CoreSettings } from '../settings.ts'
import type { DotRange } from '../dots/codec.ts'
import type { Part } from '../life-cycle.ts'

/** Rate-limits the log, so that a lasting problem is not reported at every comparison. */
const REPORT_AGAIN_MS = 10 * 60_000

export interface TrustHost {
  replica: Replica
  settings: CoreSettings
  now(): Now
  wasComplete(): boolean
  emit(effect: CoreEffect): void
  count(name: string, by: number): void
}

export interface Doubts {
  /**
   * The number of keys whose removal is quarantined until a second peer or an operator confirms.
   */
  removals: number
  /** The number of actors with an implausibly high dot range that is not accepted yet. */
  actors: number
}

/** The checks that an anti-entropy session applies to its peer's reports. */
export interface PeerReportChecks {
  judgeUnprovenRemovals(
    items: readonly Item[],
    vouched: (item: Item) => boolean,
  ): 'hold' | 'heard' | 'confirmed'
  /**
   * Checks a range of dots that the peer reports as removed. Returns the range, or undefined if it
   * ends implausibly far beyond `localMaxCounter` and must be ignored for now (R15 far-range).
   */
  believed(range: DotRange, seen: number): DotRange | undefined
  /** Reports a dot conflict: of two items with the same dot, `kept` stays and `lost` is dropped. */
  dotConflict(kept: Item, lost: Item): void
  /**
   * Raises the hourly limit on unconfirmed removals by `mutationCount`. Called for mutations whose
   * dots the peer sent without their contents, since each may have been a real delete.
   */
  countUnexplainedMutations(mutations: number): void
  /**
   * The keys to query this peer about, to confirm quarantined removals that other peers reported. A
   * peer is queried about each removal only once (R13 removal-guard).
   */
  keysToAsk(): Iterable<string>
  /** The number of items whose removal is quarantined, from all peers. */
  itemsHeldBack(): number
}

export class Trust implements Part {
  readonly #host: TrustHost
  readonly #guard: RemovalGuard
  readonly #farRanges = new ImplausibleRanges()
  readonly #reportedAt = new Map<string, number>()
  #countsFirstSync = false

  constructor(host: TrustHost) {
    this.#host = host
    this.#guard = new RemovalGuard(host.replica, host.settings.repair, host.now().mono)
  }

  suspectReportCounts(): Doubts {
    return {
      removals: this.#guard.keys,
      actors: this.#farRanges.countSuspectActors(this.#host.replica.context),
    }
  }

  /** Up to `limit` keys whose removal is quarantined, oldest first. */
  heldBackKeys(most: number): HeldBackKey[] {
    return this.#guard.heldBackKeys(most)
  }

  onCommitted({ removed }: Change): void {
    this.#guard.onItemsRemoved(removed)
    if (!this.#countsFirstSync || this.#host.replica.watermarks.outOfOrder.length > 0) return
    this.#countsFirstSync = false
    this.#guard.forgetUnexplainedMutations()
  }

  /** Called when a peer stores the same items as this replica. */
  onPeerInSync(peer: string): void {
    this.#guard.discardRemovalsReportedBy(peer)
  }

  /** Records a trustworthy dot: one that arrived with its contents, or from its own writer. */
  recordTrustedDot({ actor, counter }: Dot): void {
    this.#farRanges.recordTrustedCounter(actor, counter)
  }

  createPeerChecks(peer: string): PeerReportChecks {
    return {
      judgeUnprovenRemovals: (items, vouched) => this.#evaluateRemoval({ peer, items, vouched }),
      believed: (range, seen) => this.#evaluateRange(peer, range, seen),
      dotConflict: (kept, lost) => this.#reportDotConflict(peer, kept, lost),
      countUnexplainedMutations: (mutations) => this.countUnexplainedMutations(mutations),
      keysToAsk: () => this.#guard.takeKeysToQuery(peer),
      itemsHeldBack: () => this.#guard.size,
    }
  }

  #evaluateRemoval(claim: RemovalClaim): 'hold' | 'heard' | 'confirmed' {
    const { peer } = claim
    const verdict = this.#guard.evaluateReportedRemoval(claim, this.#host.now().mono)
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
   * Raises the hourly limit on unconfirmed removals, because this replica missed the contents of
   * `mutationCount` mutations that may have been deletes. An initial sync misses the fleet's whole
   * history, which would disable the guard. So `onCommitted` resets the limit after that sync.
   */
  countUnexplainedMutations(mutations: number): void {
    if (!this.#host.wasComplete()) {
      if (!this.#host.replica.watermarks.state.isVerified) return
      this.#countsFirstSync = true
    }
    this.#guard.countUnexplainedMutations(mutations, this.#host.now().mono)
  }

  #evaluateRange(peer: string, range: DotRange, seen: number): DotRange | undefined {
    const belief = this.#farRanges.evaluateRange(range, seen, peer, this.#host.now().mono)
    const actor = toHex(range.actor)
    if (belief.overdue) {
      this.#incrementCounter('rangesOverdue', 1)
      this.#logRateLimited('error', 'RANGE_BELIEVED', { peer, actor, to: range.to }, [
        'a peer reports far more changes of a writer than all others. No second peer confirmed it in time, and it is',
        'accepted now. If it is false, new changes of this writer are ignored here: then restart the daemon of the writer',
      ])
    } else if (belief.range !== range) {
      this.#incrementCounter('rangesDoubted', 1)
      this.#logRateLimited('warn', 'RANGE_DOUBTED', { peer, actor, to: range.to }, [
        'a peer reports far more changes of a writer than all others. They are ignored until a second peer reports them, too',
      ])
    }
    return belief.range
  }

  #reportDotConflict(peer: string, kept: Item, lost: Item): void {
    this.#incrementCounter('dotConflicts', 1)
    const dot = `${toHex(kept.actor)}:${kept.counter}`
    this.#host.emit({ type: 'twin', peer, kept, lost })
    this.#logRateLimited('error', 'DOT_CONFLICT', { peer, dot }, [
      'a change has two different contents: a running daemon was cloned, or restored from a memory snapshot. One content is',
      'kept everywhere; the other one is in conflicts.jsonl',
    ])
  }

  /** Handles an operator's approval of a quarantined mass removal. Returns the items to remove. */
  approveRemovals(): HeldBackKey[] {
    return this.#guard.approve(this.#host.now().mono)
  }

  /**
   * Handles an operator's refusal of a quarantined mass removal. Returns the items to rewrite under
   * new dots, which restores them on the peers that have removed the old dots.
   */
  refuseRemovals(): HeldBackKey[] {
    return this.#guard.refuse()
  }

  #incrementCounter(name: string, by: number): void {
    this.#host.count(name, by)
  }

  #logRateLimited(
    level: 'warn' | 'error',
    code: string,
    fields: Record<string, unknown>,
    words: string[],
  ): void {
    const { mono } = this.#host.now()
    const last = this.#reportedAt.get(code)
    if (last !== undefined && mono - last < REPORT_AGAIN_MS) return
    this.#reportedAt.set(code, mono)
    this.#host.emit({ type: 'log', level, message: words.join(' '), fields: { code, ...fields } })
  }
}
