/**
 * What is not believed because a single peer says so: large removals (R13), dots far beyond those that are known of their
 * actor (R15), and which content a dot has if there are two (R14). Every doubt is counted and reported.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toHex } from '../dots/bytes.ts'
import type { CoreEffect } from '../events.ts'
import { FarRanges } from './far-ranges.ts'
import type { Dot, Item } from '../map/item.ts'
import { RemovalGuard } from './removal-guard.ts'
import type { Claim, HeldBackKey } from './removal-guard.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../now.ts'
import type { CoreSettings } from '../settings.ts'
import type { DotRange } from '../dots/codec.ts'

/** A doubt that lasts is reported again after this time, not at every comparison. */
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
  /** Keys whose removal is held back. */
  removals: number
  /** Actors of which a peer reports more than is believed. */
  actors: number
}

/** The questions of a session about what its peer says. */
export interface TrustInPeer {
  mayGo(items: readonly Item[], vouched: (item: Item) => boolean): 'hold' | 'heard' | 'confirmed'
  /** How much of a range to believe, given the greatest counter that is known here of its actor (R15). */
  believed(range: DotRange, seen: number): DotRange | undefined
  /** Of two contents of one dot, the first is kept from now on, and the second is dropped. */
  dotConflict(kept: Item, lost: Item): void
  /** This many mutations are dead there and were missing here, and the peer did not report their effect. */
  countUnexplainedMutations(mutations: number): void
  /** Keys whose removal is held back, reported by other peers, about which this one was not asked yet (R13). */
  keysToAsk(): Iterable<string>
  /** Items whose removal is held back, whoever reported it. */
  itemsHeldBack(): number
}

export class Trust {
  readonly #host: TrustHost
  readonly #guard: RemovalGuard
  readonly #farRanges = new FarRanges()
  readonly #reportedAt = new Map<string, number>()
  #countsFirstSync = false

  constructor(host: TrustHost) {
    this.#host = host
    this.#guard = new RemovalGuard(host.replica, host.settings.repair, host.now().mono)
  }

  doubts(): Doubts {
    return {
      removals: this.#guard.keys,
      actors: this.#farRanges.doubted(this.#host.replica.context),
    }
  }

  /** Keys whose removal is held back, the longest held first, at most this many. */
  heldBack(most: number): HeldBackKey[] {
    return this.#guard.heldBack(most)
  }

  /** A commit has removed these items. */
  removed(items: Iterable<Item>): void {
    this.#guard.removed(items)
    if (!this.#countsFirstSync || this.#host.replica.watermarks.outOfOrder.length > 0) return
    this.#countsFirstSync = false
    this.#guard.forgetUnexplainedMutations()
  }

  /** A peer holds the same items as this replica. */
  agreed(peer: string): void {
    this.#guard.withdraw(peer)
  }

  /** A dot that came with its contents, or that its writer itself has shown. */
  observeHead({ actor, counter }: Dot): void {
    this.#farRanges.observeHead(actor, counter)
  }

  inPeer(peer: string): TrustInPeer {
    return {
      mayGo: (items, vouched) => this.#mayGo({ peer, items, vouched }),
      believed: (range, seen) => this.#believed(peer, range, seen),
      dotConflict: (kept, lost) => this.#dotConflict(peer, kept, lost),
      countUnexplainedMutations: (mutations) => this.countUnexplainedMutations(mutations),
      keysToAsk: () => this.#guard.toAsk(peer),
      itemsHeldBack: () => this.#guard.size,
    }
  }

  #mayGo(claim: Claim): 'hold' | 'heard' | 'confirmed' {
    const { peer } = claim
    const verdict = this.#guard.judge(claim, this.#host.now().mono)
    if (verdict === 'confirmed') return 'confirmed'
    if (verdict === 'fits') {
      this.#count('removalsUnproven', 1)
      return 'heard'
    }
    if (verdict === 'overdue') {
      this.#count('removalsOverdue', 1)
      this.#report('error', 'REMOVALS_APPLIED', { peer }, [
        'large deletions were held back for repair.removalHold, and are applied now:',
        'nobody refused them, and no second peer confirmed them independently',
      ])
      return 'heard'
    }
    this.#count('removalsHeldBack', 1)
    this.#report('error', 'REMOVALS_HELD', { peer }, [
      'a peer says that very many keys were deleted, but nothing proves it. They are kept until a second peer confirms it',
      'independently, or until you decide: "hearsay removals"',
    ])
    return 'hold'
  }

  /** Raises the limit of removals. A first sync misses the whole past, so its share ends when it is in order. */
  countUnexplainedMutations(mutations: number): void {
    if (!this.#host.wasComplete()) {
      if (!this.#host.replica.watermarks.state.isVerified) return
      this.#countsFirstSync = true
    }
    this.#guard.countUnexplainedMutations(mutations, this.#host.now().mono)
  }

  #believed(peer: string, range: DotRange, seen: number): DotRange | undefined {
    const belief = this.#farRanges.judge(range, seen, peer, this.#host.now().mono)
    const actor = toHex(range.actor)
    if (belief.overdue) {
      this.#count('rangesOverdue', 1)
      this.#report('error', 'RANGE_BELIEVED', { peer, actor, to: range.to }, [
        'a peer reports far more changes of a writer than all others. No second peer confirmed it in time, and it is',
        'accepted now. If it is false, new changes of this writer are ignored here: then restart the daemon of the writer',
      ])
    } else if (belief.range !== range) {
      this.#count('rangesDoubted', 1)
      this.#report('warn', 'RANGE_DOUBTED', { peer, actor, to: range.to }, [
        'a peer reports far more changes of a writer than all others. They are ignored until a second peer reports them, too',
      ])
    }
    return belief.range
  }

  #dotConflict(peer: string, kept: Item, lost: Item): void {
    this.#count('dotConflicts', 1)
    const dot = `${toHex(kept.actor)}:${kept.counter}`
    this.#host.emit({ type: 'twin', peer, kept, lost })
    this.#report('error', 'DOT_CONFLICT', { peer, dot }, [
      'a change has two different contents: a data directory was copied, or replaced by an older copy. One content is',
      'kept everywhere; the other one is in conflicts.jsonl',
    ])
  }

  /** An operator approves what is held back. Returns the keys with the items that will be removed. */
  approve(): HeldBackKey[] {
    return this.#guard.approve(this.#host.now().mono)
  }

  /** An operator refuses. Returns the keys with the items that must be written again. */
  refuse(): HeldBackKey[] {
    return this.#guard.refuse()
  }

  #count(name: string, by: number): void {
    this.#host.count(name, by)
  }

  #report(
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
