/** The map for commands that read: the committed state, or the state inside a write. */
import {
  CommittedView,
  visibleElements,
  storedKeysFrom,
  mergeSortedKeys,
  getRankIndex,
  countVisibleElements,
  keyIncarnationsWithElements,
} from '../../core/data-types/index.ts'
import type { MapView, WriteTransaction } from '../../core/data-types/index.ts'
import { isOrderedPartTag } from '../../api/data-types.ts'
import type { PartTag } from '../../api/data-types.ts'
import type { Replica } from '../../core/map/replica.ts'
import { outOfMemoryMessage } from '../../core/memory/request-memory.ts'
import type { MemoryFootprint, RequestMemoryBudget } from '../../core/memory/request-memory.ts'
import { Refusal } from '../monitoring/refusals.ts'
import { belongsToDatabase, databasePrefix } from './databases.ts'
import { elementCountDelta, UncommittedKeys } from './uncommitted.ts'

/** The map at one moment: what is committed, or an uncommitted write. */
export interface ReadView extends MapView {
  readonly wall: number
  /** Is charged for what a command collects, if its arguments do not bound that. Throws if request memory has no room for it. */
  readonly budget: { reserve(heap: number, external?: number): void }
}

/** A view that can also list and count its keys. */
export interface IndexedView extends ReadView {
  /** The keys of one database, in the order of their bytes; some may have nothing to show. `from` is a key of the core. */
  keysFrom(database: number, from?: string): Iterable<string>
  /** The keys of one database that the current transaction has created. None in a committed view. */
  uncommittedNewKeys(database: number): Iterable<string>
  /** How many keys of one database are visible. */
  keyCount(database: number): number
}

export function committedView(replica: Replica, wall: number): CommittedReadView {
  return new CommittedReadView(replica, wall)
}

export class CommittedReadView extends CommittedView implements IndexedView {
  readonly wall: number
  readonly budget: ReadMemoryBudget

  constructor(replica: Replica, wall: number) {
    super(replica)
    this.wall = wall
    this.budget = new ReadMemoryBudget(replica.memory.requests)
  }

  keysFrom(database: number, from?: string): Iterable<string> {
    return keysInDatabase(this.committed, database, from)
  }

  uncommittedNewKeys(): Iterable<string> {
    return []
  }

  keyCount(database: number): number {
    return this.committed.keyCounts.visible(database, this.wall)
  }

  resetMemoryBudget(): this {
    this.budget.heap = 0
    this.budget.external = 0
    return this
  }
}

/** The footprint of one command that reads the committed map. */
class ReadMemoryBudget implements MemoryFootprint {
  heap = 0
  external = 0
  readonly #memory: RequestMemoryBudget

  constructor(memory: RequestMemoryBudget) {
    this.#memory = memory
  }

  reserve(heap: number, external = 0): void {
    this.heap += heap
    this.external += external
    if (this.#memory.fits(this)) return
    throw new Refusal(`OOM ${outOfMemoryMessage('what this command reads', 'read less at once')}`)
  }
}

const VIEWS = new WeakMap<WriteTransaction, IndexedView>()

/** The view of a write. There is one for each transaction, because it remembers what it has counted. */
export function transactionView(txn: WriteTransaction): IndexedView {
  let view = VIEWS.get(txn)
  if (view === undefined) VIEWS.set(txn, (view = new TransactionReadView(txn)))
  return view
}

class TransactionReadView implements IndexedView {
  readonly wall: number
  readonly committed: Replica
  readonly budget: ReadView['budget']
  readonly #txn: WriteTransaction
  readonly #databases: UncommittedKeys[] = []

  constructor(txn: WriteTransaction) {
    this.wall = txn.wall
    this.committed = txn.committed
    this.budget = txn.budget
    this.#txn = txn
  }

  get hasKinds(): boolean {
    return this.#txn.hasKinds
  }

  siblings(name: string): ReturnType<MapView['siblings']> {
    return this.#txn.siblings(name)
  }

  condensedSiblings(name: string): ReturnType<MapView['siblings']> {
    return this.#txn.condensedSiblings(name)
  }

  subkeys(...range: Parameters<MapView['subkeys']>): Iterable<string> {
    return this.#txn.subkeys(...range)
  }

  changed(...collection: Parameters<MapView['changed']>): ReturnType<MapView['changed']> {
    return this.#txn.changed(...collection)
  }

  logs(...collection: Parameters<MapView['logs']>): ReturnType<MapView['logs']> {
    return this.#txn.logs(...collection)
  }

  countChanges(key: string): ReturnType<MapView['countChanges']> {
    return this.#txn.countChanges(key)
  }

  keysFrom(database: number, from = ''): Iterable<string> {
    return mergeSortedKeys(
      keysInDatabase(this.committed, database, from),
      this.#uncommitted(database).addedKeysFrom(from),
    )
  }

  uncommittedNewKeys(database: number): Iterable<string> {
    return this.#uncommitted(database).addedKeysFrom('')
  }

  keyCount(database: number): number {
    const committedCount = this.committed.keyCounts.visible(database, this.wall)
    return committedCount + this.#uncommitted(database).keyCountDelta
  }

  #uncommitted(database: number): UncommittedKeys {
    return (this.#databases[database] ??= new UncommittedKeys(this.#txn, database))
  }
}

/** How many elements a collection has. Inside a write, it reads only the subkeys that differ from the committed ones. */
export function countElements(view: ReadView, key: string, tag: PartTag): number {
  const { committed, wall } = view
  if (isOrderedPartTag(tag)) return getRankIndex(view, key, tag, wall).size
  if (!hasUncommittedTtlChange(view, key)) {
    return countVisibleElements(committed, key, tag, wall) + elementCountDelta(view, key, tag, wall)
  }
  let size = 0
  for (const _ of visibleElements(view, key, tag, wall)) size++
  return size
}

/** Whether an uncommitted TTL may show or hide subkeys that have not changed themselves. */
function hasUncommittedTtlChange(view: ReadView, key: string): boolean {
  if (view.changed(key, 't').some(({ size }) => size > 0)) return true
  const deadlines = new Map(
    keyIncarnationsWithElements(view, key).map(({ id, deadline }) => [id, deadline]),
  )
  return view.committed.incarnations
    .listWithElements(key)
    .some(
      ({ id, deadline }) => deadline > view.wall !== (deadlines.get(id) ?? deadline) > view.wall,
    )
}

function* keysInDatabase(
  replica: Replica,
  database: number,
  from = '',
): Generator<string, undefined> {
  const prefix = databasePrefix(database)
  for (const key of storedKeysFrom(replica, from > prefix ? from : prefix)) {
    if (!key.startsWith(prefix)) break
    if (belongsToDatabase(database, key)) yield key
  }
  return undefined
}
