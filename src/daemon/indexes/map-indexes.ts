/**
 * The indexes of one map, which filtered listings build as they scan. An index is a cache: it only leaves out keys that cannot meet
 * the filter, and may be dropped between any two steps of a listing. docs/internals/daemon.md#indexes has the overview.
 */
import type { Candidates, EntryView, ScanOptions, SelectOptions } from '../../api/daemon.ts'
import { intersect } from '../../api/indexes.ts'
import type { IndexDefinition, IndexQuery, Interval } from '../../api/indexes.ts'
import {
  DATABASES_PREFIX,
  keysWithConcurrentItems,
  parseSubkey,
  storedKeysIn,
} from '../../core/data-types/index.ts'
import type { UserKeyRange } from '../../core/data-types/index.ts'
import type { Replica } from '../../core/map/replica.ts'
import type { CacheBudget } from '../../memory/cache-budget.ts'
import { sum } from '../../util/sum.ts'
import { ALL, beyond, boundAfter, END, isEmpty, startOf } from './intervals.ts'
import { ANY, TermIndex } from './term-index.ts'
import type { TermSource } from './term-index.ts'
import { siblingSource, valueSource } from './term-sources.ts'

/** Each write visits all indexes of its map. */
const INDEXES_MAX = 32
/** A prefix with fewer keys is scanned as fast as it is looked up. */
const PREFIX_KEYS_MIN = 32
/** The keys that one step reads or seeks, so that other work can run. */
const STEP_KEYS = 1024

/** What one listing remembers between its steps. */
interface Progress {
  /** The keys before these, in the order of the listing, were no candidates. */
  rest: Interval
  /** The keys that this listing has added to indexes. It judges all of them, for `judgesAll`. */
  scanned?: Interval
  backlog: number
}

/** A condition, with the name of its index. That of siblings has no definition. */
interface Wanted {
  name: string
  definition?: IndexDefinition
  terms: Interval[]
}

/** How to find the candidates of the first `part` of a range: those keys that all `seeks` return. */
interface Plan {
  part: Interval
  seeks: ((keys: Interval) => string | undefined)[]
  isScan?: true
  ruledOut?: number
}

export interface IndexHost {
  replica(): Replica
  entryOf(replica: Replica, key: string): EntryView | undefined
  rangeOf(options: ScanOptions): UserKeyRange
  budget: CacheBudget
}

export class MapIndexes {
  readonly #host: IndexHost
  /** The least recently used comes first. */
  readonly #byName = new Map<string, TermIndex>()
  readonly #progress = new WeakMap<IndexQuery, Progress>()
  /** The internal key that was marked last, if no listing has run since. */
  #lastMarked: string | undefined

  constructor(host: IndexHost) {
    this.#host = host
  }

  status(): { count: number; bytes: number } {
    const all = Array.from(this.#byName.values(), ({ footprint }) => footprint)
    return { count: all.length, bytes: sum(all.map(({ heap, external }) => heap + external)) }
  }

  dropAll(): void {
    for (const index of this.#byName.values()) index.drop()
  }

  select(options: SelectOptions, query: IndexQuery): Candidates {
    const { reverse = false } = options
    const replica = this.#host.replica()
    this.#lastMarked = undefined
    const progress = this.#progress.get(query) ?? { rest: ALL, backlog: Infinity }
    this.#progress.set(query, progress)
    const { prefix, ...asked } = this.#host.rangeOf(options)
    const range = intersect(intersect(asked, { from: prefix, before: prefix + END }), progress.rest)
    const entries: EntryView[] = []
    if (isEmpty(range)) return { entries, isLast: true }
    const plan = this.#plan(replica, { prefix, ...range }, options, query, progress)
    if (plan === undefined) return { entries, isLast: false }
    const { part, seeks, isScan, ruledOut = 0 } = plan
    const limit = isScan ? options.limit : Math.min(options.limit, options.wanted)
    // A leapfrog join: each seek begins at the key that the previous one has found.
    let bound = startOf(part, reverse)
    let found = { key: '', by: 0 }
    for (let turn = 0; turn < STEP_KEYS && entries.length < limit; turn++) {
      const key = seeks[turn % seeks.length]!(beyond(part, bound, reverse))
      if (key === undefined) {
        bound = startOf(part, !reverse)
        break
      }
      found = { key, by: key === found.key ? found.by + 1 : 1 }
      const isCandidate = found.by === seeks.length
      bound = boundAfter(key, isCandidate ? reverse : !reverse)
      const entry = isCandidate ? this.#host.entryOf(replica, key) : undefined
      if (entry !== undefined) entries.push(entry)
    }
    const rest = beyond(range, bound, reverse)
    // Otherwise the listing says where to go on, because it may not use all entries.
    if (entries.length === 0) progress.rest = rest
    return { entries, isLast: isEmpty(rest), ruledOut }
  }

  /** Undefined if the step was spent on marked keys. */
  #plan(
    replica: Replica,
    range: UserKeyRange,
    { reverse: isReverse = false, judgesAll }: SelectOptions,
    query: IndexQuery,
    progress: Progress,
  ): Plan | undefined {
    const scan = (part: Interval): Plan => {
      const keys = storedKeysIn(replica, { ...range, ...part }, isReverse)
      return { part, seeks: [() => keys.next().value], isScan: true }
    }
    const scanned = progress.scanned && intersect(range, progress.scanned)
    if (scanned !== undefined && !isEmpty(scanned)) return scan(scanned)
    const space = spaceOf(range.prefix)
    const wanted: Wanted[] = query.lookups.map(({ index: definition, terms }) => {
      return { name: space + definition.name, definition, terms }
    })
    if (query.siblings) {
      wanted.push({ name: space, terms: [] })
      if (!this.#byName.has(space) && this.#makeRoom(wanted))
        this.#createForSiblings(replica, space)
    }
    const backlog = this.#catchUp(wanted)
    const isGaining = backlog < progress.backlog
    progress.backlog = backlog || Infinity
    // The listing must get on, also if writes mark keys faster than it reads them.
    if (backlog > 0) return isGaining ? undefined : scan(range)
    let part: Interval = range
    const seeks: Plan['seeks'] = []
    const lacking = wanted.filter(({ name, terms }) => {
      const index = this.#byName.get(name)
      const first = index?.covered.firstPart(part, isReverse)
      part = first ?? part
      if (first?.isInside !== true) return true
      seeks.push((keys) => index!.seek(terms, keys, isReverse))
      return false
    })
    part = intersect(part, range)
    const missing = lacking.filter(({ definition }) => definition !== undefined)
    if (missing.length > 0 && hasManyKeys(replica, range.prefix) && this.#makeRoom(wanted)) {
      const plan = this.#extend(replica, missing, { ...range, ...part }, isReverse)
      return judgesAll ? scan((progress.scanned = plan.part)) : plan
    }
    return seeks.length > 0 ? { part, seeks } : scan(part)
  }

  #indexesOf(wanted: Wanted[]): TermIndex[] {
    return [...new Set(wanted.flatMap(({ name }) => this.#byName.get(name) ?? []))]
  }

  #makeRoom(wanted: Wanted[]): boolean {
    return this.#host.budget.makeRoom(this.#indexesOf(wanted))
  }

  /** Returns how many marked keys are left. */
  #catchUp(wanted: Wanted[]): number {
    const effort = { left: STEP_KEYS }
    for (const { name } of wanted) {
      const index = this.#byName.get(name)
      if (index === undefined) continue
      index.catchUp(effort)
      this.#byName.delete(name)
      this.#byName.set(name, index)
      this.#host.budget.use(index)
    }
    return sum(this.#indexesOf(wanted).map(({ backlog }) => backlog))
  }

  /** Adds the first keys of a range to indexes. Their terms tell the candidates, so the others are parsed only once. */
  #extend(replica: Replica, wanted: Wanted[], range: UserKeyRange, isReverse: boolean): Plan {
    for (const { name, definition } of wanted)
      if (!this.#byName.has(name))
        this.#create(replica, name, valueSource(replica, definition!), [])
    const indexes = this.#indexesOf(wanted)
    const slots = wanted.map(({ name }) => indexes.indexOf(this.#byName.get(name)!))
    const effort = { left: STEP_KEYS }
    const candidates: string[] = []
    let part: Interval = { from: range.from, before: range.before }
    let count = 0
    for (const key of storedKeysIn(replica, range, isReverse)) {
      const found = indexes.map((index) => index.read(key, effort))
      if (wanted.every(({ terms }, at) => mayMeet(found[slots[at]!]!, terms))) candidates.push(key)
      count++
      if (effort.left > 0) continue
      part = beyond(part, boundAfter(key, isReverse), !isReverse)
      break
    }
    for (const index of indexes) {
      index.covered.add(part)
      this.#host.budget.use(index)
    }
    const ruledOut = count - candidates.length
    return { part, seeks: [() => candidates.shift()], isScan: true, ruledOut }
  }

  /** The replica knows where siblings can be, so this index needs no scan. */
  #createForSiblings(replica: Replica, space: string): void {
    const seeds = keysWithConcurrentItems(replica).filter((key) => spaceOf(key) === space)
    this.#create(replica, space, siblingSource(replica), seeds).covered.add(ALL)
  }

  #create(replica: Replica, name: string, source: TermSource, seeds: string[]): TermIndex {
    const all = this.#byName
    if (all.size >= INDEXES_MAX) all.values().next().value!.drop()
    const index = new TermIndex(source, seeds, () => {
      all.delete(name)
      this.#host.budget.release(index)
      if (all.size === 0) replica.onItemChange = undefined
    })
    all.set(name, index)
    replica.onItemChange = this.#mark
    return index
  }

  readonly #mark = (internalKey: string): void => {
    // An overwrite removes one item of a key, and adds the next.
    if (internalKey === this.#lastMarked) return
    this.#lastMarked = internalKey
    const subkey = parseSubkey(internalKey)
    const key = subkey?.key ?? internalKey
    const space = spaceOf(key)
    this.#byName.forEach((index, name) => name[0] === space && index.mark(key, subkey))
  }
}

/**
 * The first character of the name of an index. The keys of the other Redis databases sort among those of database 0, whose scans
 * skip them. So they have indexes of their own.
 */
function spaceOf(keyOrPrefix: string): string {
  return keyOrPrefix.startsWith(DATABASES_PREFIX) ? 'd' : '0'
}

function mayMeet(found: readonly string[], terms: Interval[]): boolean {
  return found.some((one) => one === ANY || terms.some((it) => it.from <= one && one < it.before))
}

function hasManyKeys(replica: Replica, prefix: string): boolean {
  let count = 0
  for (const _ of storedKeysIn(replica, { prefix, ...ALL }, false))
    if (++count >= PREFIX_KEYS_MIN) return true
  return false
}
