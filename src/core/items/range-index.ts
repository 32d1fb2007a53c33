/**
 * An ordered set of item references, with O(log n) counts and hash sums over any range.
 *
 * It is an augmented B+ tree. The slots of a leaf are items in ascending order. The slots of an
 * inner node are the least items of its children. Every node stores the number of items in its
 * subtree. With the option `lanesOf`, it also stores the sum of their 128-bit hashes, as four 32-bit
 * words that each wrap around. So the fingerprint of a range is the difference of two prefix sums.
 *
 * Bounds are functions: `bound(item)` is negative for items below the bound, 0 at it, and positive
 * above it. It must agree with the order of the tree. If the tree is ordered by several fields, a
 * bound may compare only a prefix of them.
 *
 * Invariants
 * - Items are strictly ascending, all leaves have the same depth, and all nodes except the root are
 *   at least a quarter full. So memory stays proportional to the number of items after deletes.
 * - The fields that order an item, and its hash, do not change while it is in the tree.
 * - A cursor is valid until the tree next changes.
 */
import { AbbreviatedKeys } from './abbreviated-keys.ts'
import type { SlotRange } from './abbreviated-keys.ts'
import { insertEntry, removeEntry } from './slot-arrays.ts'

export interface HashLanes {
  readonly lane0: number
  readonly lane1: number
  readonly lane2: number
  readonly lane3: number
}

/** A 128-bit hash, or a sum of such hashes, as four 32-bit words. */
export type HashWords = readonly [number, number, number, number]

/** The size of a set, and the sum of the hashes of its elements (`lanes`). */
export interface CountAndHashSum {
  readonly count: number
  readonly lanes: HashWords
}

export interface RangeIndexOptions<T> {
  compare: (a: T, b: T) => number
  /** Set if most inserts are appends: an insert then checks the end of each node first. */
  isMostlyAppended?: boolean
  /** Returns an item's hash. If set, the tree maintains sums of the hashes. */
  lanesOf?: (item: T) => HashLanes
  /** Set if items sort by a binary string first. Searches then read fewer items. */
  keyOf?: (item: T) => string
}

export type ItemBound<T> = (item: T) => number

/** Slots per node. In measurements, 64 slots were as fast but took 2 more bytes per item. */
const NODE_SLOTS = 128
const NODE_SLOTS_MIN = NODE_SLOTS / 4
/** A bulk load fills nodes only this far, to leave room for inserts. */
const NODE_SLOTS_BULK = (NODE_SLOTS * 7) / 8

const EMPTY_SUM: CountAndHashSum = { count: 0, lanes: [0, 0, 0, 0] }

class Aggregate implements HashLanes {
  count = 0
  lane0 = 0
  lane1 = 0
  lane2 = 0
  lane3 = 0
}

/** A tree node. The inherited totals cover all items in its subtree. */
class Node<T> extends Aggregate {
  /**
   * In a leaf: the items. In an inner node: the first item of each child. Slots from index `length`
   * on are unused.
   */
  slots: T[]
  /** The child nodes. Undefined at the bottom level of the tree. */
  children: Node<T>[] | undefined
  length: number
  /** The next leaf, for iteration. */
  next: Node<T> | undefined = undefined
  /** A cache of the keys of `slots`, with the option `keyOf`. A search fills it. */
  keys: AbbreviatedKeys | undefined = undefined

  constructor(slots: T[], children: Node<T>[] | undefined, length: number) {
    super()
    this.slots = slots
    this.children = children
    this.length = length
  }
}

/**
 * Iterates over the items of an index in ascending order. A generator would take two to four times
 * as long per item.
 */
export class Cursor<T> implements IterableIterator<T> {
  #leaf: Node<T> | undefined
  #at: number

  constructor(leaf: Node<T> | undefined, at: number) {
    this.#leaf = leaf
    this.#at = at
  }

  next(): IteratorResult<T, undefined> {
    const value = this.nextItem()
    return value === undefined ? { done: true, value: undefined } : { done: false, value }
  }

  /** Like `next`, but allocates no result object, for hot paths. Returns undefined at the end. */
  nextItem(): T | undefined {
    let leaf = this.#leaf
    if (leaf !== undefined && this.#at >= leaf.length) {
      leaf = this.#leaf = leaf.next
      this.#at = 0
    }
    return leaf?.slots[this.#at++]
  }

  [Symbol.iterator](): this {
    return this
  }
}

export class RangeIndex<T> implements Iterable<T> {
  readonly #compare: (a: T, b: T) => number
  readonly #lanesOf: ((item: T) => HashLanes) | undefined
  readonly #keyOf: ((item: T) => string) | undefined
  readonly #isMostlyAppended: boolean
  /** The root of the tree. It is not a `#` field, so that tests can walk the tree. */
  private root: Node<T> = new Node<T>([], undefined, 0)

  constructor(options: RangeIndexOptions<T>) {
    this.#compare = options.compare
    this.#isMostlyAppended = options.isMostlyAppended === true
    this.#lanesOf = options.lanesOf
    this.#keyOf = options.keyOf
  }

  /** Builds the tree in O(n) from items in strictly ascending order. */
  static fromSorted<T>(items: readonly T[], options: RangeIndexOptions<T>): RangeIndex<T> {
    for (let i = 1; i < items.length; i++) {
      if (options.compare(items[i - 1]!, items[i]!) >= 0) {
        throw new TypeError(`items are not in strictly ascending order at position ${i}`)
      }
    }
    const index = new RangeIndex(options)
    if (items.length === 0) return index
    let level = splitIntoNodeSizedRanges(items.length).map(
      ([start, end]) => new Node(items.slice(start, end), undefined, end - start),
    )
    level.forEach((leaf, i) => (leaf.next = level[i + 1]))
    for (const leaf of level) {
      index.#recomputeAggregate(leaf)
      // Now, so that reads do not grow the heap after the load has been found to fit.
      if (options.keyOf !== undefined) index.#keysOf(leaf)
    }
    while (level.length > 1) {
      const below = level
      level = splitIntoNodeSizedRanges(below.length).map(([start, end]) => {
        const children = below.slice(start, end)
        return new Node(children.map(leastItem), children, end - start)
      })
      for (const node of level) index.#recomputeAggregate(node)
    }
    index.root = level[0]!
    return index
  }

  get size(): number {
    return this.root.count
  }

  get min(): T | undefined {
    return this.root.slots[0]
  }

  get max(): T | undefined {
    return this.at(this.size - 1)
  }

  /**
   * Inserts an item. Returns false, and changes nothing, if an equal item exists. `onNeighbour` is
   * called with the new item's predecessor and successor, unless their abbreviations show that neither
   * has the item's `key`. Here and below, naming that key saves reading it.
   */
  insert(item: T, onNeighbour?: (neighbour: T) => void, key = this.#keyOf?.(item)): boolean {
    if (!this.#insert(this.root, item, key, onNeighbour)) return false
    if (this.root.length === NODE_SLOTS) {
      const root = new Node([leastItem(this.root)], [this.root], 1)
      this.#recomputeAggregate(root)
      this.root = root
      this.#split(root, 0)
    }
    return true
  }

  /** Removes the item that equals `probe`; false if there is none. */
  delete(probe: T, key = this.#keyOf?.(probe)): boolean {
    if (this.#delete(this.root, probe, key) === undefined) return false
    if (this.root.length === 1 && this.root.children !== undefined) {
      this.root = this.root.children[0]!
    }
    return true
  }

  /**
   * Puts `item` in the slot of `old`. No other item may sort between the two, and `keyOf` must be
   * the same for both. Returns false if `old` is absent.
   */
  replace(old: T, item: T, key = this.#keyOf?.(old)): boolean {
    return this.#replace(this.root, old, item, key)
  }

  /** The item that equals `probe`. */
  get(probe: T): T | undefined {
    let node = this.root
    for (;;) {
      const at = binarySearch(node, probe, this.#compare)
      if (node.children === undefined) return at < 0 ? undefined : node.slots[at]
      node = node.children[at < 0 ? Math.max(~at - 1, 0) : at]!
    }
  }

  has(probe: T): boolean {
    return this.get(probe) !== undefined
  }

  /**
   * Iterates in ascending order from the first item at or above the bound. If `inclusive` is false,
   * items at the bound are skipped. If the bound is at a `key` (see `keyOf`), naming it saves time.
   * With `wantsOnlyKey`, the cursor is empty if the abbreviations show that no item has that key.
   */
  from(
    bound?: ItemBound<T>,
    options?: { inclusive?: boolean; key?: string; wantsOnlyKey?: boolean },
  ): Cursor<T> {
    const skipEqual = options?.inclusive === false ? 1 : 0
    let node = this.root
    for (;;) {
      const ties = this.#slotsToSearch(node, options?.key)
      const below = bound === undefined ? 0 : countSlotsBelow(node, bound, skipEqual, ties)
      if (node.children !== undefined) node = node.children[Math.max(below - 1, 0)]!
      else
        return new Cursor(
          options?.wantsOnlyKey === true && lacksKey(node, ties) ? undefined : node,
          below,
        )
    }
  }

  [Symbol.iterator](): Cursor<T> {
    return this.from()
  }

  /** How many items are below the bound. */
  rank(bound: ItemBound<T>): number {
    return this.#prefixSum(bound).count
  }

  /** The item with `rank` items below it. */
  at(rank: number): T | undefined {
    if (!Number.isInteger(rank) || rank < 0 || rank >= this.size) return undefined
    let node = this.root
    let left = rank
    while (node.children !== undefined) {
      let i = 0
      while (left >= node.children[i]!.count) left -= node.children[i++]!.count
      node = node.children[i]!
    }
    return node.slots[left]
  }

  /** The count and hash sum of the items in the half-open range [`lower`, `upper`). */
  countAndHashRange(lower?: ItemBound<T>, upper?: ItemBound<T>): CountAndHashSum {
    const high = upper === undefined ? this.root : this.#prefixSum(upper)
    const low = lower === undefined ? new Aggregate() : this.#prefixSum(lower)
    // If the bounds cross, there is nothing between them.
    if (low.count >= high.count) return EMPTY_SUM
    return {
      count: high.count - low.count,
      lanes: [
        (high.lane0 - low.lane0) | 0,
        (high.lane1 - low.lane1) | 0,
        (high.lane2 - low.lane2) | 0,
        (high.lane3 - low.lane3) | 0,
      ],
    }
  }

  /** The prefix sum: count and hash sum of the items below the bound. */
  #prefixSum(bound: ItemBound<T>): Aggregate {
    const totals = new Aggregate()
    let node = this.root
    for (;;) {
      const below = countSlotsBelow(node, bound, 0, this.#slotsToSearch(node))
      const at = node.children === undefined ? below : Math.max(below - 1, 0)
      // Sum from the nearer end of the node.
      if (at <= node.length / 2) {
        for (let i = 0; i < at; i++) this.#addSlotToTotals(totals, node, i)
      } else {
        addAggregate(totals, node)
        for (let i = at; i < node.length; i++) this.#subtractSlotFromTotals(totals, node, i)
      }
      if (node.children === undefined) return totals
      node = node.children[at]!
    }
  }

  #addSlotToTotals(totals: Aggregate, node: Node<T>, i: number): void {
    if (node.children !== undefined) addAggregate(totals, node.children[i]!)
    else this.#addItem(totals, node.slots[i]!)
  }

  #subtractSlotFromTotals(totals: Aggregate, node: Node<T>, i: number): void {
    if (node.children !== undefined) subtractAggregate(totals, node.children[i]!)
    else this.#subtractItem(totals, node.slots[i]!)
  }

  #addItem(totals: Aggregate, item: T): void {
    totals.count++
    if (this.#lanesOf !== undefined) addHash(totals, this.#lanesOf(item))
  }

  #subtractItem(totals: Aggregate, item: T): void {
    totals.count--
    if (this.#lanesOf !== undefined) subtractHash(totals, this.#lanesOf(item))
  }

  /** Recomputes the aggregate of a node from its slots. */
  #recomputeAggregate(node: Node<T>): void {
    const totals = new Aggregate()
    for (let i = 0; i < node.length; i++) this.#addSlotToTotals(totals, node, i)
    node.count = totals.count
    node.lane0 = totals.lane0
    node.lane1 = totals.lane1
    node.lane2 = totals.lane2
    node.lane3 = totals.lane3
  }

  #insert(
    node: Node<T>,
    item: T,
    key: string | undefined,
    onNeighbour: ((neighbour: T) => void) | undefined,
  ): boolean {
    const { slots, length } = node
    const isLast =
      this.#isMostlyAppended && length > 0 && this.#compare(slots[length - 1]!, item) < 0
    const ties = this.#slotsToSearch(node, key)
    const found = isLast ? ~length : binarySearch(node, item, this.#compare, ties)
    if (node.children === undefined) {
      if (found >= 0) return false
      if (onNeighbour !== undefined && !lacksKey(node, ties))
        visitNeighbours(node, ~found, onNeighbour)
      this.#insertSlot(node, ~found, item, key)
    } else {
      const at = found < 0 ? Math.max(~found - 1, 0) : found
      const child = node.children[at]!
      if (!this.#insert(child, item, key, onNeighbour)) return false
      this.#updateSlotOfChild(node, at)
      if (child.length === NODE_SLOTS) this.#split(node, at)
    }
    this.#addItem(node, item)
    return true
  }

  #replace(node: Node<T>, old: T, item: T, key: string | undefined): boolean {
    if (node.children === undefined) {
      const found = this.#findSlot(node, old)
      if (found < 0) return false
      node.slots[found] = item
    } else {
      const at = this.#childFor(node, old, key)
      const child = node.children[at]!
      if (!this.#replace(child, old, item, key)) return false
      node.slots[at] = leastItem(child)
    }
    this.#subtractItem(node, old)
    this.#addItem(node, item)
    return true
  }

  #delete(node: Node<T>, probe: T, key: string | undefined): T | undefined {
    let removed: T | undefined
    if (node.children === undefined) {
      const found = this.#findSlot(node, probe)
      if (found < 0) return undefined
      removed = node.slots[found]
      node.slots = removeEntry(node.slots, node.length--, found)
      node.keys?.remove(found)
    } else {
      const at = this.#childFor(node, probe, key)
      const child = node.children[at]!
      removed = this.#delete(child, probe, key)
      if (removed === undefined) return undefined
      if (child.length < NODE_SLOTS_MIN) this.#rebalance(node, at)
      else this.#updateSlotOfChild(node, at)
    }
    this.#subtractItem(node, removed!)
    return removed
  }

  /**
   * Returns the index of the item in `leaf` that equals `probe`; negative if there is none. Looks
   * for the same value (`===`) first, because a binary search reads the items and causes cache
   * misses.
   */
  #findSlot(leaf: Node<T>, probe: T): number {
    const same = leaf.slots.indexOf(probe)
    return same < 0 ? binarySearch(leaf, probe, this.#compare) : same
  }

  /** The index of the child whose subtree covers `item`. */
  #childFor(node: Node<T>, item: T, key: string | undefined): number {
    const found = binarySearch(node, item, this.#compare, this.#slotsToSearch(node, key))
    return found < 0 ? Math.max(~found - 1, 0) : found
  }

  /** The slots that a search must read. Earlier ones are below `key`, and later ones above it. */
  #slotsToSearch(node: Node<T>, key?: string): SlotRange {
    if (key === undefined || node.length === 0) return { from: 0, to: node.length }
    return this.#keysOf(node).tiesOf(key)
  }

  #keysOf(node: Node<T>): AbbreviatedKeys {
    return (node.keys ??= AbbreviatedKeys.of(node.slots.slice(0, node.length).map(this.#keyOf!)))
  }

  #insertSlot(node: Node<T>, at: number, item: T, key = this.#keyOf?.(item)): void {
    node.slots = insertEntry(node.slots, node.length++, at, item)
    node.keys = node.keys?.withKey(at, key!)
  }

  #updateSlotOfChild(parent: Node<T>, at: number): void {
    const least = leastItem(parent.children![at]!)
    if (parent.slots[at] === least) return
    parent.slots[at] = least
    parent.keys?.remove(at)
    parent.keys = parent.keys?.withKey(at, this.#keyOf!(least))
  }

  #split(parent: Node<T>, at: number): void {
    const left = parent.children![at]!
    // Ascending inserts always go to the last child, so split it unevenly for a better fill factor.
    const splitAt = at === parent.length - 1 ? NODE_SLOTS - NODE_SLOTS_MIN : NODE_SLOTS / 2
    const right = new Node(
      left.slots.slice(splitAt, left.length),
      left.children?.slice(splitAt, left.length),
      left.length - splitAt,
    )
    left.slots = left.slots.slice(0, splitAt)
    left.children = left.children?.slice(0, splitAt)
    right.keys = left.keys?.slice(splitAt, left.length)
    left.keys = left.keys?.slice(0, splitAt)
    left.length = splitAt
    if (left.children === undefined) {
      right.next = left.next
      left.next = right
    }
    this.#recomputeAggregate(right)
    subtractAggregate(left, right)
    parent.children = insertEntry(parent.children!, parent.length, at + 1, right)
    this.#insertSlot(parent, at + 1, leastItem(right))
  }

  /**
   * Rebalances the underfull child at `at`: merges it with a neighbour, or redistributes their
   * slots.
   */
  #rebalance(parent: Node<T>, at: number): void {
    const children = parent.children!
    const first = at + 1 < parent.length ? at : at - 1
    const left = children[first]!
    const right = children[first + 1]!
    const slots = [...left.slots.slice(0, left.length), ...right.slots.slice(0, right.length)]
    const below =
      left.children === undefined
        ? undefined
        : [...left.children.slice(0, left.length), ...right.children!.slice(0, right.length)]
    const merge = slots.length <= NODE_SLOTS - NODE_SLOTS_MIN
    const splitAt = merge ? slots.length : slots.length >>> 1
    this.#setSlots(left, slots.slice(0, splitAt), below?.slice(0, splitAt))
    parent.slots[first] = leastItem(left)
    parent.keys = undefined
    if (merge) {
      if (below === undefined) left.next = right.next
      parent.slots = removeEntry(parent.slots, parent.length, first + 1)
      parent.children = removeEntry(children, parent.length, first + 1)
      parent.length--
    } else {
      this.#setSlots(right, slots.slice(splitAt), below?.slice(splitAt))
      parent.slots[first + 1] = leastItem(right)
    }
  }

  #setSlots(node: Node<T>, slots: T[], children: Node<T>[] | undefined): void {
    node.slots = slots
    node.children = children
    node.length = slots.length
    node.keys = undefined
    this.#recomputeAggregate(node)
  }
}

function leastItem<T>(node: Node<T>): T {
  return node.slots[0]!
}

/** The index of the slot that equals `item`, or the complement of its insertion point. */
function binarySearch<T>(
  { slots, length }: Node<T>,
  item: T,
  compare: (a: T, b: T) => number,
  { from: low, to: high }: SlotRange = { from: 0, to: length },
): number {
  while (low < high) {
    const middle = (low + high) >>> 1
    const order = compare(slots[middle]!, item)
    if (order === 0) return middle
    if (order < 0) low = middle + 1
    else high = middle
  }
  return ~low
}

/** Whether a key that ties with these slots of a leaf is in no item. Behind the last slot, the next leaf may have it. */
function lacksKey<T>(leaf: Node<T>, ties: SlotRange): boolean {
  return ties.from === ties.to && ties.to < leaf.length
}

/** Counts a node's slots below the bound. If `includeEqual` is 1, slots at the bound count too. */
function countSlotsBelow<T>(
  node: Node<T>,
  bound: ItemBound<T>,
  includeEqual: 0 | 1,
  { from, to }: SlotRange,
): number {
  const { slots } = node
  let low = from
  let high = to
  while (low < high) {
    const middle = (low + high) >>> 1
    const order = bound(slots[middle]!)
    if (order < 0 || (order === 0 && includeEqual === 1)) low = middle + 1
    else high = middle
  }
  return low
}

/**
 * Calls `onNeighbour` with the items just before and after an insertion point. The predecessor is
 * always in `leaf`: an item that sorts between two leaves is appended to the left one.
 */
function visitNeighbours<T>(leaf: Node<T>, at: number, onNeighbour: (neighbour: T) => void): void {
  const before = leaf.slots[at - 1]
  const after = at < leaf.length ? leaf.slots[at] : leaf.next?.slots[0]
  if (before !== undefined) onNeighbour(before)
  if (after !== undefined) onNeighbour(after)
}

/** Divides 0..length into runs of nearly equal size for the nodes of a new tree. */
function splitIntoNodeSizedRanges(length: number): [start: number, end: number][] {
  const runs = Math.ceil(length / NODE_SLOTS_BULK)
  return Array.from({ length: runs }, (_, i) => [
    Math.floor((i * length) / runs),
    Math.floor(((i + 1) * length) / runs),
  ])
}

function addHash(totals: Aggregate, by: HashLanes): void {
  totals.lane0 = (totals.lane0 + by.lane0) | 0
  totals.lane1 = (totals.lane1 + by.lane1) | 0
  totals.lane2 = (totals.lane2 + by.lane2) | 0
  totals.lane3 = (totals.lane3 + by.lane3) | 0
}

function subtractHash(totals: Aggregate, by: HashLanes): void {
  totals.lane0 = (totals.lane0 - by.lane0) | 0
  totals.lane1 = (totals.lane1 - by.lane1) | 0
  totals.lane2 = (totals.lane2 - by.lane2) | 0
  totals.lane3 = (totals.lane3 - by.lane3) | 0
}

function addAggregate(totals: Aggregate, by: Aggregate): void {
  totals.count += by.count
  addHash(totals, by)
}

function subtractAggregate(totals: Aggregate, by: Aggregate): void {
  totals.count -= by.count
  subtractHash(totals, by)
}
