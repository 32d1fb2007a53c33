/**
 * Lets scans in key order seek past deleted counters. Scans note each long *run* of internal keys that
 * have only tombstones, and a value that is written into a run splits it. So a tombstone is visited
 * once, and not by every read. This is a cache: a scan may still yield a tombstone.
 */
import type { Item } from '../../items/item.ts'
import { isTombstone } from '../counter/item-state.ts'

/** A seek costs about as much as this many steps. */
const RUN_KEYS_MIN = 16
const RUNS_MAX = 65_536
/** After so many steps a scan yields a tombstone, so that its caller can stop or pause. */
const STEPS_MAX = 256

interface Keys {
  fromKey(internalKey: string): Iterable<Item>
  rankOfName(internalKey: string): number
  nameAtRank(rank: number): string | undefined
  hasOnlyTombstones(internalKey: string): boolean
}

/** The half-open range [`from`, `before`) of internal keys. */
interface Run {
  from: string
  before: string
}

export class TombstoneRuns {
  readonly #keys: Keys
  readonly #tombstones: { readonly items: number }
  /** Disjoint, and in ascending order. */
  #runs: Run[] = []

  constructor(keys: Keys, tombstones: { readonly items: number }) {
    this.#keys = keys
    this.#tombstones = tombstones
  }

  get #isWorthIt(): boolean {
    return this.#tombstones.items >= RUN_KEYS_MIN
  }

  onValueInserted(name: string): void {
    if (this.#runs.length === 0) return
    if (!this.#isWorthIt) return void (this.#runs = [])
    const at = this.#indexAfter(name)
    const run = this.#runs[at]
    if (run === undefined || run.from > name) return
    const parts = [
      { from: run.from, before: name },
      { from: `${name}\0`, before: run.before },
    ]
    const isLong = ({ from, before }: Run): boolean =>
      this.#keys.rankOfName(before) - this.#keys.rankOfName(from) >= RUN_KEYS_MIN
    this.#runs.splice(at, 1, ...parts.filter(isLong))
  }

  /** Like `Replica.fromKey`, but leaves out most keys that have only tombstones. */
  fromKey(start: string): Iterable<Item> {
    return this.#isWorthIt ? this.#skipRuns(start) : this.#keys.fromKey(start)
  }

  *#skipRuns(first: string): Generator<Item> {
    let from: string | undefined
    let steps = 0
    for (let start: string | undefined = first; start !== undefined;) {
      const items = this.#keys.fromKey(start)
      start = undefined
      for (const item of items) {
        const isDead = isTombstone(item) && this.#keys.hasOnlyTombstones(item.key)
        if (isDead) {
          from ??= item.key
          start = this.#runWith(item.key)?.before
          steps += start === undefined ? 1 : RUN_KEYS_MIN
          if (start !== undefined) break
          if (steps < STEPS_MAX) continue
        }
        if (steps >= RUN_KEYS_MIN) this.#add(from!, isDead ? `${item.key}\0` : item.key)
        from = undefined
        steps = 0
        yield item
      }
    }
    // Each character of a key is one byte, so this sorts after all of them.
    if (steps >= RUN_KEYS_MIN) this.#add(from!, '\u0100')
  }

  /** The stored internal key before `end`, leaving out most keys that have only tombstones. */
  keyBefore(end: string): string | undefined {
    const keys = this.#keys
    let [from, steps] = [end, 0]
    for (;;) {
      const name = keys.nameAtRank(keys.rankOfName(from) - 1)
      if (
        name === undefined ||
        !this.#isWorthIt ||
        steps >= STEPS_MAX ||
        !keys.hasOnlyTombstones(name)
      ) {
        if (steps >= RUN_KEYS_MIN) this.#add(from, end)
        return name
      }
      const run = this.#runWith(name)
      steps += run === undefined ? 1 : RUN_KEYS_MIN
      from = run?.from ?? name
    }
  }

  #runWith(name: string): Run | undefined {
    const run = this.#runs[this.#indexAfter(name)]
    return run !== undefined && run.from <= name ? run : undefined
  }

  /** The index of the first run that ends after `name`. */
  #indexAfter(name: string): number {
    let [low, high] = [0, this.#runs.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#runs[middle]!.before > name) high = middle
      else low = middle + 1
    }
    return low
  }

  #add(from: string, before: string): void {
    const runs = this.#runs
    let first = this.#indexAfter(from)
    if (runs[first - 1]?.before === from) first--
    let end = first
    while (end < runs.length && runs[end]!.from <= before) end++
    if (end === first && runs.length >= RUNS_MAX) return
    const run = { from, before }
    for (const other of runs.splice(first, end - first, run)) {
      if (other.from < run.from) run.from = other.from
      if (other.before > run.before) run.before = other.before
    }
  }
}
