/**
 * At every commit
 * - one content: a dot has one content, whoever stores it
 * - no return: what is stored again was not covered before; so nothing removed comes back
 * - durable first: a context never covers a mutation that is not durable at its origin (R6)
 * - growth: contexts only grow
 * - memory: what is in memory afterwards is what was stored
 * - no blindness: nobody covers dots far beyond what their actor made (R15)
 * - and what `removals.ts` checks
 */
import { dotToRange, groupRangesByActor } from '../../../src/core/dots/codec.ts'
import { intervalsOfActor } from '../../../src/core/dots/context.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { Intervals } from '../../../src/core/dots/intervals.ts'
import { dotToLookupKey } from '../../../src/core/items/item.ts'
import type { RawBatch } from '../../../src/core/map/records/raw-batch.ts'
import { assertReplicaInvariants } from './replica-invariants.ts'
import { decodePurgedDots } from '../../../src/core/map/tentative-removal-log.ts'
import { short, summaryOf } from '../fleet-text.ts'
import type { SimNode } from '../fleet.ts'
import { decoded, readBatch } from './batch-account.ts'
import type { BatchAccount, StoredItem } from './batch-account.ts'
import { check } from './check-failure.ts'
import type { Account, Knowledge } from './knowledge.ts'
import { PendingWrites, Removals } from './removals.ts'

/** What broken memory claims to have seen is more than any run has. */
const FLIPPED_DOTS_MIN = 2 ** 20

/** One commit in this many is followed by a scan of the whole replica. */
const SCANNED_EVERY = 32

export class Commits {
  readonly #known: Knowledge
  readonly #removals: Removals

  constructor(known: Knowledge) {
    this.#known = known
    this.#removals = new Removals(known)
  }

  /** The engine asks for it. */
  begun(node: SimNode, batch: RawBatch): void {
    const account = this.#known.account(node)
    const read = readBatch(batch, node.disk.batches + 1)
    if (this.#known.fleet.sizes.exactIntervals !== undefined)
      addDotsOfItems(this.#known, node, read)
    const { removalsOverdue = 0, removalsUnproven = 0 } = node.live.counters()
    read.overdue = removalsOverdue - account.overdue
    account.overdue = removalsOverdue
    read.unproven = removalsUnproven - account.unproven
    account.unproven = removalsUnproven
    const writes = new PendingWrites(account.pending.values(), account.deltas.splice(0))
    const stored = new Map<string, StoredItem>()
    for (const item of read.items) stored.set(dotToLookupKey(item), item)
    for (const [actor, set] of read.context) {
      this.#checkGrowth(node, account, { actor, set, stored, writes, read })
    }
    for (const item of read.items) this.#checkStored(node, account, item)
    // A dot that is deleted and put has another content now (R14).
    read.deletes = read.deletes.filter((dot) => !stored.has(dotToLookupKey(dot)))
    for (const dot of read.deletes) {
      const fact = this.#known.fact(node, dot)
      this.#removals.check(node, account, fact, { writes, read, held: true })
    }
    this.#removals.checkUnproven(node, account)
    account.forgottenKeys.clear()
    account.underWay = read
    account.undurable.push(read)
  }

  #checkStored(node: SimNode, account: Account, stored: StoredItem): void {
    const covered = intervals.covers(
      account.context.get(stored.actor) ?? intervals.EMPTY,
      stored.counter,
    )
    check(!covered || this.#known.excuses(undefined, stored.actor), 'no return', () => {
      return `${node.id} stores ${short(stored)}, which it covers`
    })
    const fact = this.#known.fact(node, stored)
    if (this.#known.twins.has(stored.actor) && node.role !== 'reader')
      this.#known.twins.stored(node, fact, stored)
    if (this.#known.excuses(undefined, stored.actor)) return
    if (fact.item === undefined) {
      check(this.#known.originOf(stored.actor) === node && !fact.executed, 'one content', () => {
        return `${node.id} stores ${short(stored)}, which is no put`
      })
      fact.item = decoded(stored)
      return
    }
    const same = Buffer.compare(fact.item.envelope, stored.envelope) === 0
    check(same, 'one content', () => `${short(stored)} has another content at ${node.id}`)
  }

  #checkGrowth(
    node: SimNode,
    account: Account,
    grown: {
      actor: string
      set: Intervals
      stored: Map<string, StoredItem>
      writes: PendingWrites
      read: BatchAccount
    },
  ): void {
    const { actor, set, stored, writes, read } = grown
    const before = account.context.get(actor) ?? intervals.EMPTY
    const shrunk = intervals.subtract(before, set)
    // Only the revoked removal of items with a TTL takes dots back (E19).
    const tentative = [...node.live.replica.tentative.entries.values()].map((entry) =>
      intervalsOfActor(decodePurgedDots(entry), actor),
    )
    const lost = tentative.reduce((rest, dots) => intervals.subtract(rest, dots), shrunk)
    const isRevoked = lost.length === 0
    const grows =
      shrunk.length === 0 ||
      this.#known.fleet.audit.excusesFor('commits', { 'freed-early': isRevoked })
    check(grows, 'growth', () => `the context of ${node.id} shrank`)
    const fresh = intervals.subtract(set, before)
    const isOwn = this.#known.originOf(actor) === node
    for (let i = 0; i < fresh.length; i += 2) {
      if (fresh[i + 1]! - fresh[i]! > FLIPPED_DOTS_MIN) {
        // In its first sync a reader has no second peer to ask, and believes its member (R15).
        const { audit, mutations } = this.#known.fleet
        const isTrusting = node.role === 'reader' && node.live.meta.completeAsOf === 0
        const isExcused =
          this.#known.excuses(node) ||
          (isTrusting && audit.excusesFor('commits', mutations.excusesOfActor(actor)))
        check(isExcused, 'no blindness', () => {
          return `${node.id} believes that ${short({ actor, counter: fresh[i + 1]! })} was made: it is blind to what the actor writes (R15)`
        })
        continue
      }
      for (let counter = fresh[i]!; counter <= fresh[i + 1]!; counter++) {
        const dot = { actor, counter }
        const known = this.#known.facts.get(dot)
        // A process that was put back, or has lost its disk, gets its own dots from its peers.
        const mayBePulled = !isOwn || known !== undefined || this.#known.twins.has(actor)
        if (mayBePulled && !stored.has(dotToLookupKey(dot))) account.untold++
        if (isOwn && (known === undefined || (this.#known.twins.has(actor) && !known.dead))) {
          read.own.push(known ?? this.#known.facts.add(dot))
          continue
        }
        if (known === undefined && this.#known.excuses(node)) continue
        check(known?.executed === true, 'durable first', () => {
          return `${node.id} covers ${short(dot)}, which is not durable at its origin (R6)`
        })
        if (known.item === undefined) continue
        read.seen.push(known)
        if (stored.has(dotToLookupKey(dot))) continue
        this.#removals.check(node, account, known, { writes, read, held: false })
      }
    }
  }

  /** The engine knows of it. */
  told(node: SimNode): void {
    const account = this.#known.account(node)
    const batch = account.underWay
    account.underWay = undefined
    account.committed = batch
    if (batch === undefined) return
    const { replica } = node.live
    for (const [actor, set] of batch.context) {
      const same = intervals.equals(replica.context.get(actor), set) || this.#known.excuses(node)
      check(same, 'memory', () => {
        return `${node.id}: the context in memory is not the one on disk`
      })
      account.context.set(actor, set)
    }
    for (const item of batch.items) {
      const held = replica.held(item.actor, item.counter) !== undefined
      check(held, 'memory', () => `${node.id} stored ${short(item)} and does not hold it`)
    }
    for (const dot of batch.deletes) {
      const held = replica.held(dot.actor, dot.counter) !== undefined
      check(!held, 'memory', () => `${node.id} holds ${short(dot)}, which it removed on disk`)
      this.#removals.checkSurvivors(node, dot)
    }
    for (const fact of batch.seen) {
      if (replica.held(fact.actor, fact.counter) === undefined)
        this.#removals.checkSurvivors(node, fact)
    }
    if (batch.number % SCANNED_EVERY === 0 && !this.#known.excuses(node))
      assertReplicaInvariants(replica)
    for (const number of account.summaries.keys()) {
      if (number < node.disk.durable) account.summaries.delete(number)
    }
    // What broken memory holds is not what the disk will give back.
    if (!node.broken) account.summaries.set(batch.number, summaryOf(node))
  }

  /** Those up to number `kept` are on disk, the others never were. */
  settleUndurable(account: Account, kept: number): void {
    for (const one of account.undurable) {
      if (one.number <= kept) this.onDurable(one)
      else for (const fact of one.own) if (!fact.executed) this.#known.facts.drop(fact)
    }
    account.undurable = []
  }

  onDurable(batch: BatchAccount): void {
    for (const fact of batch.own) this.#known.facts.executed(fact)
    for (const fact of batch.kills) fact.dead = true
  }
}

/** A record of the context may lag during a pull. A start then adds the dots of the stored items to it, and so does this. */
function addDotsOfItems(known: Knowledge, node: SimNode, read: BatchAccount): void {
  // The disk still has the items that broken memory has lost.
  const lost = node.broken || node.role === 'reader' ? known.fleet.mutations.dotsLostInMemory : []
  const onlyOnDisk = groupRangesByActor(lost.map(dotToRange))
  const added = groupRangesByActor(read.items.map(dotToRange))
  const deleted = groupRangesByActor(read.deletes.map(dotToRange))
  const records = new Map(read.context)
  for (const actor of new Set([...records.keys(), ...added.keys()])) {
    const before = intervalsOfActor(known.account(node).context, actor)
    const held = intervals.union(
      intervalsOfActor(node.live.replica.heldDotsOf(new Map([[actor, before]])), actor),
      intervals.intersect(before, intervalsOfActor(onlyOnDisk, actor)),
    )
    const kept = intervals.subtract(held, intervalsOfActor(deleted, actor))
    const stored = intervals.union(kept, intervalsOfActor(added, actor))
    records.set(actor, intervals.union(records.get(actor) ?? before, stored))
  }
  read.context = [...records]
}
