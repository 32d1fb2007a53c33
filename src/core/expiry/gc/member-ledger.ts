/**
 * What garbage collection knows of each member: its horizon (`horizons.ts`), and its latest
 * confirmation (`confirmations.ts`). Members are named by their short ids. `ledger-keeper.ts` keeps
 * this up to date, stores it, and exchanges it with peers.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { MEMBERS_MAX, SHORT_ID_BYTES } from '../../members/record.ts'
import type { GcLedger, MemberHorizon } from '../../wire/messages.ts'
import { restrictConfirmation, settledConfirmation } from './confirmations.ts'
import type { ExpiryConfirmation } from './confirmations.ts'
import { CreationTimes } from './creation-times.ts'
import {
  decodeHorizon,
  encodeHorizon,
  KNOWS_NOTHING,
  MAY_KNOW_ALL,
  mergeHorizons,
} from './horizons.ts'
import type { Horizon } from './horizons.ts'

/** In place of a member: the horizon that applies to all, because some daemon does not know whom it had met before. */
export const EVERYBODY = ''
/** In place of a member: any daemon with which this one has had a link. It is never sent. */
export const ANY_NEIGHBOUR = '*'

export interface LedgerEntry {
  horizon: Horizon
  isOpen: boolean
  /** The `revision` of the ledger when the horizon last changed. */
  revision: number
  confirmation?: ExpiryConfirmation
}

export class MemberLedger {
  readonly entries = new Map<string, LedgerEntry>()
  readonly creationTimes = new CreationTimes()
  revision = 0
  /** Whether the stored form has changed. */
  isDirty = false

  /** A member of which nothing is known may know everything. */
  horizonOf(member: string): Horizon {
    const entry = this.entries.get(member)
    if (entry === undefined || entry.isOpen) return MAY_KNOW_ALL
    return mergeHorizons(entry.horizon, this.entries.get(EVERYBODY)?.horizon ?? KNOWS_NOTHING)
  }

  /** Returns the member's entry, whose horizon then covers `horizon`. */
  raise(member: string, horizon: Horizon): LedgerEntry {
    const old = this.entries.get(member)
    const entry = old ?? { horizon, isOpen: false, revision: 0 }
    const merged = mergeHorizons(entry.horizon, horizon)
    if (old === undefined || merged !== entry.horizon) this.replace(entry, merged)
    this.entries.set(member, entry)
    return entry
  }

  replace(entry: LedgerEntry, horizon: Horizon): void {
    entry.horizon = horizon
    entry.revision = ++this.revision
    this.isDirty ||= !entry.isOpen
  }

  open(member: string): void {
    this.raise(member, KNOWS_NOTHING).isOpen = true
    this.isDirty = true
  }

  close(entry: LedgerEntry, horizon: Horizon): void {
    entry.isOpen = false
    this.replace(entry, mergeHorizons(entry.horizon, horizon))
  }

  /** A departing member may have left an extension with one that had confirmed already (E16 exact-confirmation). */
  restrictConfirmations(limit: ExpiryConfirmation): void {
    for (const { confirmation } of this.entries.values())
      if (confirmation !== undefined) restrictConfirmation(confirmation, limit)
    this.isDirty = true
  }

  /** Called for an expiry record that arrives late, and that members may lack (E8 lasting-confirmation). */
  unsettleFrom(ms: number): void {
    for (const { confirmation } of this.entries.values()) {
      if (confirmation === undefined || confirmation.settledAt < ms) continue
      confirmation.settledAt = ms - 1
      this.isDirty = true
    }
  }

  /** The horizons that have changed after `revision`, for a peer. */
  horizonsSince(revision: number, includesOpen: boolean): MemberHorizon[] {
    return [...this.entries]
      .filter(([id, one]) => id !== ANY_NEIGHBOUR && one.revision > revision)
      .filter(([, { isOpen }]) => includesOpen || !isOpen)
      .map(([id, { horizon }]) => ({
        member: fromBinaryString(id),
        horizon: encodeHorizon(horizon),
      }))
  }

  merge(horizons: readonly MemberHorizon[], isWanted: (member: string) => boolean): void {
    for (const { member, horizon } of horizons) {
      const id = toBinaryString(member)
      const isMember = id.length === SHORT_ID_BYTES && isWanted(id)
      const hasRoom = this.entries.has(id) || this.entries.size < 2 * MEMBERS_MAX
      if (id === EVERYBODY || (isMember && hasRoom)) this.raise(id, decodeHorizon(horizon))
    }
  }

  get marks(): GcLedger['marks'] {
    return this.creationTimes.marks.map((one) => ({ ...one, actor: fromBinaryString(one.actor) }))
  }

  /** Call `setHorizonTimes` first. */
  mergeMarks(marks: GcLedger['marks'], latestMs: number): void {
    for (const { actor, counter, ms } of marks) {
      if (actor.length === ACTOR_BYTES && ms <= latestMs)
        this.isDirty =
          this.creationTimes.observe({ actor: toBinaryString(actor), counter, ms }) || this.isDirty
    }
  }

  setHorizonTimes(latestMs: number): void {
    const closed = [...this.entries.values()].filter(({ isOpen }) => !isOpen)
    this.creationTimes.setHorizons(
      closed.map(({ horizon }) => horizon.ms),
      latestMs,
    )
  }

  get storedEntries(): MemberHorizon[] {
    return Array.from(this.entries, ([id, { horizon, isOpen, confirmation }]) => ({
      member: fromBinaryString(id),
      horizon: encodeHorizon(horizon),
      isOpen,
      settledAt: Math.max(0, confirmation?.settledAt ?? 0),
    }))
  }

  load(entries: readonly MemberHorizon[]): void {
    for (const { member, horizon, isOpen = false, settledAt = 0 } of entries) {
      const entry = this.raise(toBinaryString(member), decodeHorizon(horizon))
      entry.isOpen = isOpen
      if (settledAt > 0) entry.confirmation = settledConfirmation(settledAt)
    }
    this.isDirty = false
  }
}
