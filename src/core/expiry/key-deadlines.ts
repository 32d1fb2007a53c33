/** When keys expire, so that watchers are notified at that moment: the deadlines of generations, and the TTLs of format 1. */
import type { Change } from '../map/change.ts'
import { RangeIndex } from '../map/range-index.ts'
import type { Cursor } from '../map/range-index.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../now.ts'
import { isCell, parseCell } from '../data-types/cells/cells.ts'
import { keyTtlOf } from '../data-types/format1/expiry.ts'
import { viewOf } from '../data-types/cells/map-view.ts'

/** How many keys are reported in one step. */
const KEYS_PER_STEP = 10_000

const NONE: ReadonlySet<string> = new Set()

interface End {
  key: string
  /** Wall-clock milliseconds. */
  deadline: number
}

export class KeyDeadlines {
  readonly #replica: Replica
  /** Every key that has a `t` cell with a TTL, also an expired one, until its cells are deleted. */
  readonly #ends = new Map<string, End>()
  readonly #inOrder = new RangeIndex<End>({
    compare: (a, b) => a.deadline - b.deadline || (a.key === b.key ? 0 : a.key < b.key ? -1 : 1),
  })
  /** Watchers have been notified of all keys that expire up to this moment, and of no later ones. Wall-clock milliseconds. */
  #notifiedUntil: number

  constructor(replica: Replica, { wall }: Now) {
    this.#replica = replica
    this.#notifiedUntil = Math.floor(wall)
    for (const key of replica.cellCounts.names()) this.#refresh(key)
  }

  get notifiedUntil(): number {
    return this.#notifiedUntil
  }

  /** Monotonic time when the next key expires. */
  deadline({ wall, mono }: Now): number {
    if (Math.floor(wall) < this.#notifiedUntil) return mono
    const old = this.#ends.size === 0 ? undefined : this.#after(this.#notifiedUntil).take()
    const { generations } = this.#replica
    const next = generations.expires
      ? generations.endingAfter(this.#notifiedUntil).take()
      : undefined
    const first = Math.min(old?.deadline ?? Infinity, next?.deadline ?? Infinity)
    return mono + Math.max(first - wall, 0)
  }

  committed(change: Change): void {
    if (!change.cells.hasKinds && this.#ends.size === 0) return
    for (const items of [change.added, change.removed]) {
      for (const { key: name } of items) {
        const cell = isCell(name) ? parseCell(name) : undefined
        if (cell?.tag === 't') this.#refresh(cell.key)
      }
    }
  }

  /** Keys to notify watchers of since the last call, a limited number at a time. */
  takeExpired({ wall }: Now): ReadonlySet<string> {
    const now = Math.floor(wall)
    // This runs with every event, and many happen in one millisecond.
    if (this.#ends.size === 0 && !this.#replica.generations.expires) this.#notifiedUntil = now
    if (now === this.#notifiedUntil) return NONE
    const { keys, until } = this.between(this.#notifiedUntil, now)
    this.#notifiedUntil = until
    return keys
  }

  /**
   * Keys that expired after `notified` and up to `until`. If the clock was set back from `notified` to `until`: keys that are visible
   * again. `until` of the answer says how far it goes. Keys that expire in the same millisecond stay together.
   */
  between(notified: number, until: number): { keys: Set<string>; until: number } {
    const keys = new Set<string>()
    const from = Math.min(notified, until)
    const reached = gather(this.#after(from), keys, notified, until)
    return {
      keys,
      until: gather(this.#replica.generations.endingAfter(from), keys, notified, reached),
    }
  }

  #after(moment: number): Cursor<End> {
    return this.#inOrder.from(({ deadline }) => deadline - moment, { inclusive: false })
  }

  #refresh(key: string): void {
    const before = this.#ends.get(key)
    if (before !== undefined) {
      this.#ends.delete(key)
      this.#inOrder.delete(before)
    }
    const until = keyTtlOf(viewOf(this.#replica), key)?.until ?? 0
    if (until === 0) return
    const end = { key, deadline: until }
    this.#ends.set(key, end)
    this.#inOrder.insert(end)
  }
}

/** Adds the keys with a deadline between two moments. Returns up to which moment these are all. */
function gather(ends: Iterable<End>, keys: Set<string>, notified: number, until: number): number {
  let last = notified
  let count = 0
  for (const { key, deadline } of ends) {
    if (deadline > Math.max(notified, until)) break
    if (notified < until && count >= KEYS_PER_STEP && deadline > last) return last
    keys.add(key)
    count++
    last = deadline
  }
  return until
}
