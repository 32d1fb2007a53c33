/**
 * A write transaction: mutations that see each other, and change nothing until `apply`.
 *
 * A command reads the map through the transaction (`transaction-view.ts`), computes the new state
 * of a key, and calls `replaceItems`. The command sees all earlier writes, including those not yet
 * on disk. The transaction assigns each mutation its dot and timestamp. `transaction-memory.ts` limits
 * the transaction's memory, and `commit-work-limit.ts` its time.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { copyDot, peerHashOfActor } from '../../dots/dot.ts'
import { cacheLastIncrementDot } from '../../dots/writer.ts'
import type { WriterState } from '../../dots/writer.ts'
import type { Change } from '../../map/change.ts'
import { SUPERSEDES_MAX } from '../../map/delta.ts'
import type { Delta } from '../../map/delta.ts'
import { KEY_BYTES_MAX, KIND_REGISTER, makeItem, nextStamp } from '../../items/item.ts'
import type { Dot, Hash, Item, KeyLifetime, Stamp } from '../../items/item.ts'
import { READ_ONLY } from '../../memory/write-rejection.ts'
import type { WriteLimits } from '../../memory/write-rejection.ts'
import { isExpiryRecordSubkey } from '../keys/subkeys.ts'
import { encodeCounterState } from '../counter/shard-codec.ts'
import type { CounterState } from '../counter/shards.ts'
import type { Collection } from '../../../api/data-types.ts'
import { WriteMemoryBudget } from './transaction-memory.ts'
import { TransactionView } from './transaction-view.ts'
import type { Mutation } from './transaction-view.ts'
import { checkKeyLengthLimit, checkValueSize, RefusedWrite } from './refusals.ts'
import { CommitWorkLimit } from './commit-work-limit.ts'

/**
 * A write command. A command that yields (`commit-work-limit.ts`) is called again in the next
 * commit, with a new transaction. So it is a closure, with its progress in the variables around it.
 */
export type Command<T> = (txn: WriteTransaction) => T

/**
 * A command that decides once what to do. `begin` returns either the result, or the command that
 * does the rest, from this step on. If `begin` itself yields, it is called again.
 */
export function decideOnce<T>(begin: Command<T | Command<T>>): Command<T> {
  let rest: Command<T> | undefined
  return (txn) => {
    if (rest === undefined) {
      const decision = begin(txn)
      if (typeof decision !== 'function') return decision
      rest = decision as Command<T>
    }
    return rest(txn)
  }
}

/** A client's command, with the metadata that the queue of local writes needs. */
export interface WriteRequest<T = unknown> {
  run: Command<T>
  /** The memory that the command's keys and values take while it is queued. */
  bytes: number
  /** Whether the write is atomic: it runs in one commit, or is rejected as too large. */
  isWhole: boolean
  /**
   * Identifies an ordered sequence of requests. Requests with the same `stream` run in order, even
   * if one takes several commits.
   */
  stream?: object | undefined
  /** The keys that the command reads or writes. `core/writes/write-locks.ts` uses them for locking. */
  keys?: (() => Iterable<string>) | undefined
}

export interface TransactionHost {
  change: Change
  writer: WriterState
  /** Wall clock, milliseconds. */
  wall: number
  /** Where a relative TTL begins, or undefined if no known clock is set. By default `wall`. */
  ttlStart?: () => number | undefined
  /** Whether the wall clock may be wrong. */
  clockInDoubt: boolean
  /** The greatest known wall-clock time. It differs from `wall` if the clock was set back. */
  latestWall: number
  hash: Hash
  limits: WriteLimits
  /**
   * The setting `expiry.fixedPrefixes`, as binary strings. A put under one of these key prefixes
   * gets a fixed TTL, which no later command can change.
   */
  fixedPrefixes?: readonly string[]
  /** Whether the write must fit in one commit. */
  isWhole: boolean
  /**
   * Set on a read-only replica, where transactions and scripts may only read (L6 no-reader-dots).
   */
  isReadOnly?: boolean
  /** The most shards that an increment writes in one item (K23 bounded-increment). */
  shardsPerItemMax?: number | undefined
}

/** The contents of the item that a mutation adds. */
export interface NewItem {
  kind?: number
  value?: Uint8Array
  expiry?: number
  /** Whether `expiry` is a fixed TTL, which no later command can change. */
  isFixed?: boolean
  /** The item's key incarnation, and when that incarnation expires. */
  lifetime?: KeyLifetime
  counts?: CounterState
  /**
   * Whether this write adds an increment to `counts`. If so, its dot is cached, so that the next
   * increment can check that the counter shard still includes this one (K7 shard-continuity).
   */
  isIncrement?: boolean
  /**
   * If set, the new item's timestamp is `stampAfter` plus one tick, not the current time. A rewrite
   * of an old value uses this, so that the copy does not win over newer writes.
   */
  stampAfter?: Stamp
}

/** The dots of some mutations, and the dots of the items that they superseded. */
export interface MutationDots {
  dots: Dot[]
  removed: Dot[]
}

/**
 * The most shards in the item that an increment writes. More would make each increment larger, and
 * fewer would take more memory, since an item costs as much as eight shards.
 */
const SHARDS_PER_ITEM = 8

const NO_BYTES = new Uint8Array(0)

export class WriteTransaction extends TransactionView {
  readonly actor: ActorId
  readonly wall: number
  readonly ttlStart: () => number | undefined
  readonly clockInDoubt: boolean
  readonly latestWall: number
  readonly limits: WriteLimits
  readonly shardsPerItemMax: number
  readonly fixedPrefixes: readonly string[] | undefined
  readonly budget: WriteMemoryBudget
  readonly step: CommitWorkLimit
  /** Whether this transaction's deletes are garbage collection (E17 lost-extension-alarm). */
  isCollecting = false
  /**
   * Set if this transaction evicts expired items while no peer has confirmed the local clock: the
   * wall-clock time by which they all expire. If a peer's clock later shows that this time is still
   * in the future, the eviction is undone (E19 tentative-removal).
   */
  tentativeExpiry: number | undefined
  /**
   * What `putElement` looked up for its last write: the key's data type, incarnation and deadline.
   * `next` is the transaction's `nextCounter` after that write. Any further mutation advances
   * `nextCounter`, and so invalidates this cache.
   */
  lastElementWrite:
    { key: string; kind: Collection; lifetime: KeyLifetime; next: number } | undefined
  readonly #host: TransactionHost
  /** The counter of the latest dot that this actor has used. */
  #maxCounter: number
  #maxCounterAtSavepoint: number
  /** For each internal key, the dot counter of its latest increment in this transaction. */
  #incrementDotCounters: Map<string, number> | undefined

  constructor(host: TransactionHost) {
    super(host.change)
    this.#host = host
    this.actor = host.writer.actor
    this.wall = host.wall
    this.ttlStart = host.ttlStart ?? (() => this.wall)
    this.clockInDoubt = host.clockInDoubt
    this.latestWall = host.latestWall
    this.limits = host.limits
    this.shardsPerItemMax = host.shardsPerItemMax ?? SHARDS_PER_ITEM
    this.fixedPrefixes = host.fixedPrefixes
    const { mutations } = this
    this.budget = new WriteMemoryBudget(host.change, mutations)
    this.step = new CommitWorkLimit(host.change, mutations, this.budget, host)
    this.#maxCounter = this.#maxCounterAtSavepoint = host.writer.head
  }

  /** The hash of this daemon's peer id. Every actor id of this daemon ends with this hash. */
  get localPeerHash(): string {
    return peerHashOfActor(this.actor)
  }

  /** Rejects a write command on a read-only replica, even one that would change nothing. */
  checkWritable(): void {
    if (this.#host.isReadOnly === true) throw new RefusedWrite(READ_ONLY.code, READ_ONLY.message)
  }

  /** The counter of the next dot. */
  get nextCounter(): number {
    return this.#maxCounter + 1
  }

  /** The dot counter of this process's latest increment of an internal key, if still cached. */
  dotCounterOfLastIncrement(internalKey: string): number | undefined {
    return (
      this.#incrementDotCounters?.get(internalKey) ?? this.#host.writer.counted?.get(internalKey)
    )
  }

  /**
   * Replaces the items `superseded` under an internal key with a new item, and returns that item.
   * Without `contents`, only removes them.
   */
  replaceItems(
    internalKey: string,
    superseded: readonly Item[],
    contents?: NewItem,
  ): Item | undefined {
    if (internalKey.length > KEY_BYTES_MAX && !isExpiryRecordSubkey(internalKey))
      checkKeyLengthLimit(internalKey)
    const item = contents && this.#makeItem(internalKey, superseded, contents)
    if (item !== undefined) {
      const isIncrement = contents?.isIncrement === true
      this.#addMutation({
        name: internalKey,
        dot: item,
        item,
        gone: superseded.slice(0, SUPERSEDES_MAX),
        isIncrement,
      })
    }
    // One delta supersedes at most `SUPERSEDES_MAX` items. Extra deletes remove the rest.
    for (
      let at = item === undefined ? 0 : SUPERSEDES_MAX;
      at < superseded.length;
      at += SUPERSEDES_MAX
    ) {
      const dot = { actor: this.actor, counter: ++this.#maxCounter }
      const some = superseded.slice(at, at + SUPERSEDES_MAX)
      this.#addMutation({ name: internalKey, dot, item: undefined, gone: some, isIncrement: false })
    }
    return item
  }

  /**
   * Sets the point to which `rollBack` returns. Mutations before this point can no longer be
   * undone, so first checks that they fit in the map's memory. Throws `RefusedWrite` if not.
   */
  savepoint(): void {
    this.budget.savepoint()
    this.#maxCounterAtSavepoint = this.#maxCounter
  }

  /**
   * Undoes everything since the latest savepoint, or since the start. The undone dots were never
   * exposed, so they are reused.
   */
  rollBack(): void {
    const kept = this.#maxCounterAtSavepoint - this.#host.writer.head
    const undone = this.mutations.slice(kept)
    this.budget.rollBack(undone)
    this.truncateMutations(kept)
    this.#maxCounter = this.#maxCounterAtSavepoint
    this.lastElementWrite = undefined
    if (!undone.some(({ isIncrement }) => isIncrement)) return
    const increments = this.mutations.filter(({ isIncrement }) => isIncrement)
    this.#incrementDotCounters = new Map(increments.map(({ name, dot }) => [name, dot.counter]))
  }

  /**
   * Adds the mutations to the commit, and returns their deltas. The caller must not broadcast the
   * deltas until the commit is durable. Throws `RefusedWrite` if the map has no room.
   */
  apply(): { deltas: Delta[]; removed: Dot[] } {
    const { change, writer } = this.#host
    if (this.mutations.length > 0) this.checkWritable()
    this.savepoint()
    this.budget.reserveUntilCommitEnds()
    const deltas: Delta[] = []
    const removed: Dot[] = []
    for (const { dot: made, item, gone } of this.mutations) {
      const dot = copyDot(made)
      if (item === undefined) change.markSeen(dot.actor, dot.counter)
      else change.add(item)
      const supersedes = gone.map(copyDot)
      for (let at = 0; at < gone.length; at++) {
        const one = gone[at]!
        if (item === undefined) change.logRemoval(dot, one)
        change.remove(one)
        change.removalCauses.set(one, 'command')
        removed.push(supersedes[at]!)
      }
      const delta: Delta = { dot, item, supersedes, announcedBytes: 0, write: undefined }
      if (this.isCollecting) delta.isCollected = true
      deltas.push(delta)
    }
    if (this.tentativeExpiry !== undefined)
      change.tentative.logPurgedDots(removed, this.tentativeExpiry)
    writer.head = this.#maxCounter
    this.#incrementDotCounters?.forEach((counter, name) =>
      cacheLastIncrementDot(writer, name, counter),
    )
    return { deltas, removed }
  }

  #makeItem(internalKey: string, superseded: readonly Item[], contents: NewItem): Item {
    const { kind = KIND_REGISTER, value = NO_BYTES, expiry = 0 } = contents
    const { isFixed, lifetime, counts, stampAfter } = contents
    const { actor, wall } = this
    const { hash } = this.#host
    checkValueSize(value, this.limits)
    const counter = ++this.#maxCounter
    const { ms, tick } =
      stampAfter === undefined ? nextStamp(wall, superseded) : nextStamp(0, [stampAfter])
    const fields = { actor, counter, ms, tick, key: internalKey, value, expiry, lifetime, isFixed }
    if (counts === undefined || counts.plus.size + counts.minus.size === 0) {
      return makeItem(kind, fields, hash)
    }
    return makeItem(kind, { ...fields, tallies: encodeCounterState(counts, actor) }, hash)
  }

  #addMutation(mutation: Mutation): void {
    this.append(mutation)
    if (mutation.isIncrement)
      (this.#incrementDotCounters ??= new Map()).set(mutation.name, this.#maxCounter)
    this.step.recordMutation(mutation)
    this.budget.chargeMutation(mutation)
  }
}
