/** The map for readers: keys with their visible siblings. */
import {
  encodeSubkey,
  compareByScoreThenField,
  countKeysFromIndexes,
  mergedValueBytes,
  visibleElementsSorted,
  storedKeysIn,
  visibleKeyType,
  COLLECTION_MODULES,
  SnapshotView,
  normalizeRankRange,
  getRankIndex,
  readMergedValue,
  readVisibleValues,
  visibleValuesOfSiblings,
  createCommittedView,
  unexpiredSiblings,
} from '../../core/data-types/index.ts'
import type {
  MergedValue,
  UserKeyRange,
  MapView,
  RankedElement,
  VisibleValue,
} from '../../core/data-types/index.ts'
import { COLLECTIONS, isCollection, formatScore } from '../../api/data-types.ts'
import type { Collection } from '../../api/data-types.ts'
import { fromBinaryString, toBinaryString, toHex } from '../../core/dots/bytes.ts'
import type { Dot, Item } from '../../core/items/item.ts'
import type { Replica } from '../../core/map/replica.ts'
import type {
  CountOptions,
  DotView,
  EntryView,
  Kinds,
  PartsOptions,
  PartView,
  RangeOptions,
  ScanOptions,
  SiblingView,
} from '../../api/daemon.ts'
import { deferValue, isDeferred } from '../../util/deferred-value.ts'
import { peerHash } from '../engine/cluster.ts'
import { dotsOfValues, encodeToken, latestDotsOfKey } from './token.ts'
import { toBinaryArgument } from './operation-types.ts'

/** How many peer ids are remembered for readers: more than a fleet has. The oldest are forgotten first. */
const WRITERS_MAX = 4096
const PAGE_ELEMENTS = 1_000
const NOT_READ = new Uint8Array(0)

/** The current map, or an earlier one. */
type ReplicaOrSnapshot = Replica | SnapshotView

function toMapView(source: ReplicaOrSnapshot): MapView {
  return source instanceof SnapshotView ? source : createCommittedView(source)
}

export class EntryReader {
  /** Peer ids, by the part of an actor id that names the peer. */
  readonly #peerOfActor = new Map<string, string>()

  /** From now on readers see this peer's id instead of its hash. */
  registerPeerId(peerId: string): void {
    this.#peerOfActor.set(toBinaryString(peerHash(peerId)), peerId)
    for (const oldest of this.#peerOfActor.keys()) {
      if (this.#peerOfActor.size <= WRITERS_MAX) break
      this.#peerOfActor.delete(oldest)
    }
  }

  /** The peer id for the peer hash in an actor, or that hash in hexadecimal. */
  peerIdOfHash(hash: string): string {
    return this.#peerOfActor.get(hash) ?? toHex(hash)
  }

  getEntry(source: ReplicaOrSnapshot, key: string, wallMs: number): EntryView | undefined {
    const replica = source instanceof SnapshotView ? source.committed : source
    const past = source instanceof SnapshotView && source.hasChanged(key) ? source : undefined
    const shown = readVisibleValues(replica, key, wallMs, past)
    if (shown.length === 0) return undefined
    const values = dotsOfValues(source, key)
    // A token must not name changes that its reader has not seen.
    const hasParts = past === undefined && shown.some(({ kind }) => isCollection(kind))
    return {
      key: fromBinaryString(key),
      siblings: shown.map((one) => this.#toSiblingView(one)),
      token: encodeToken(key, hasParts ? values.concat(latestDotsOfKey(replica, key)) : values),
    }
  }

  /** Visible entries in the byte order of their keys. */
  *scan(source: ReplicaOrSnapshot, options: ScanOptions, wallMs: number): Generator<EntryView> {
    const { reverse = false } = options
    let left = options.limit
    const interval = toKeyInterval(options)
    const keys =
      source instanceof SnapshotView
        ? source.keysIn(interval, reverse)
        : storedKeysIn(source, interval, reverse)
    for (const key of keys) {
      if (left <= 0) return
      const entry = this.getEntry(source, key, wallMs)
      if (entry === undefined) continue
      left--
      yield entry
    }
  }

  countKeys(replica: Replica, options: CountOptions, wallMs: number): number | undefined {
    return countKeysFromIndexes(replica, toKeyInterval(options), wallMs)
  }

  /** The elements of a collection, in the byte order of their names. */
  listElements(
    source: ReplicaOrSnapshot,
    { key, kind, limit, after }: { key: string; kind: Collection } & PartsOptions,
    wallMs: number,
  ): PartView[] {
    const view = toMapView(source)
    const parts: PartView[] = []
    if (visibleKeyType(view, key, wallMs) === undefined) return parts
    const last = after === undefined ? undefined : toBinaryArgument('after', after)
    for (const { field, value } of visibleElementsSorted(
      view,
      key,
      COLLECTIONS[kind].tag,
      wallMs,
      last,
    )) {
      if (parts.length >= limit) break
      parts.push(this.#toElementView(source, { key, kind, field, value }, wallMs))
    }
    return parts
  }

  #toElementView(
    source: ReplicaOrSnapshot,
    {
      key,
      kind,
      field,
      value: subkey,
    }: { key: string; kind: Collection; field: string; value: MergedValue },
    wallMs: number,
  ): PartView {
    const name = fromBinaryString(field)
    const { hasSiblings, tag } = COLLECTIONS[kind]
    if (hasSiblings) {
      const { register } = subkey
      const isCurrent = !(source instanceof SnapshotView && source.hasChanged(key))
      // The usual field has one item, which need not be looked up again.
      const siblings =
        register && isCurrent && toMapView(source).committed.isAlone(register)
          ? this.#toSiblingViews([register], wallMs)
          : this.#siblingsOf(source, key, encodeSubkey(key, tag, field), wallMs)
      return { name, siblings }
    }
    if (kind === 'list') return toListElementView(name, subkey)
    const value = COLLECTION_MODULES[kind].merged?.(subkey)
    return { name, siblings: [], ...(value && { value }) }
  }

  getHashField(
    source: ReplicaOrSnapshot,
    key: string,
    field: string,
    wallMs: number,
  ): PartView | undefined {
    const siblings = this.#siblingsOf(source, key, encodeSubkey(key, 'f', field), wallMs)
    return siblings.length === 0 ? undefined : { name: fromBinaryString(field), siblings }
  }

  hasSetMember(source: ReplicaOrSnapshot, key: string, member: string, wallMs: number): boolean {
    return (
      readMergedValue(toMapView(source), key, encodeSubkey(key, 'm', member), wallMs) !== undefined
    )
  }

  #siblingsOf(
    source: ReplicaOrSnapshot,
    key: string,
    subkey: string,
    wallMs: number,
  ): SiblingView[] {
    return this.#toSiblingViews(unexpiredSiblings(toMapView(source), key, subkey, wallMs), wallMs)
  }

  #toSiblingViews(held: readonly Item[], wallMs: number): SiblingView[] {
    return visibleValuesOfSiblings(held, wallMs).map((one) => this.#toSiblingView(one))
  }

  #toSiblingView(visible: VisibleValue): SiblingView {
    const { item, kind, expiry, size } = visible
    const isOnDisk = item.bytesOnDisk > 0 && isDeferred(visible)
    const view: SiblingView = {
      dot: toDotView(item),
      kind,
      value: isOnDisk ? NOT_READ : visible.value,
      ...(size === undefined ? {} : { size }),
      time: { ms: item.ms, tick: item.tick },
      ...(expiry === 0 ? {} : { expiresAt: expiry }),
      ...(item.isFixed && kind === 'register' ? { fixed: true } : {}),
      writer: this.peerIdOfHash(item.actor.slice(8)),
    }
    return isOnDisk ? deferValue(view, item.bytesOnDisk, () => item.value()) : view
  }
}

function toListElementView(name: Uint8Array, element: MergedValue): PartView {
  const bytesOnDisk = element.register?.bytesOnDisk ?? 0
  const read = (): Uint8Array => mergedValueBytes(element)
  return bytesOnDisk > 0
    ? deferValue({ name, siblings: [] }, bytesOnDisk, read)
    : { name, siblings: [], value: read() }
}

export function toKeyInterval({
  prefix,
  from,
  before,
  after,
  reverse,
}: CountOptions): UserKeyRange {
  const interval = {
    prefix: prefix === undefined ? '' : toBinaryArgument('prefix', prefix),
    from: from === undefined ? '' : toBinaryArgument('from', from),
    // No byte has this value, so it sorts after every key.
    before: before === undefined ? '\u0100' : toBinaryArgument('before', before),
  }
  if (after === undefined) return interval
  const last = toBinaryArgument('after', after)
  if (reverse === true) return last < interval.before ? { ...interval, before: last } : interval
  // The smallest key above another one is that one with a zero byte added.
  return last < interval.from ? interval : { ...interval, from: `${last}\0` }
}

export function toDotView(dot: Dot): DotView {
  return { actor: toHex(dot.actor), counter: dot.counter }
}

/** Implements `Daemon.kinds`: it reads collections at the time `now`. */
export class CollectionReader implements Kinds {
  readonly #entryReader: EntryReader
  readonly #source: () => ReplicaOrSnapshot
  readonly #now: () => number

  constructor(
    entryReader: EntryReader,
    source: () => ReplicaOrSnapshot,
    now = (): number => Date.now(),
  ) {
    this.#now = now
    this.#entryReader = entryReader
    this.#source = source
  }

  parts(key: Uint8Array, kind: Collection, options: PartsOptions): PartView[] {
    return this.#entryReader.listElements(
      this.#source(),
      { ...options, key: toBinaryArgument('key', key), kind },
      this.#now(),
    )
  }

  range(
    key: Uint8Array,
    kind: Collection,
    { start = 0, stop = -1, reverse, from, before, cursor }: RangeOptions,
  ): Iterable<PartView[]> {
    const name = toBinaryArgument('key', key)
    const { tag, order } = COLLECTIONS[kind]
    if (order === undefined) throw new TypeError(`a ${kind} has no ranks`)
    const ranks = getRankIndex(toMapView(this.#source()), name, tag, this.#now())
    const below = (score: number): number => ranks.countWhile((part) => part.score < score)
    let low = from === undefined ? 0 : below(from)
    let high = before === undefined ? ranks.size : below(before)
    if (cursor !== undefined) {
      const last = { score: cursor.score, field: toBinaryString(cursor.member) }
      if (reverse === true)
        high = Math.min(
          high,
          ranks.countWhile((part) => compareByScoreThenField(part, last) < 0),
        )
      else
        low = Math.max(
          low,
          ranks.countWhile((part) => compareByScoreThenField(part, last) <= 0),
        )
    }
    high = Math.max(low, high)
    const [first, end] = normalizeRankRange(high - low, start, stop)
    const all =
      reverse === true
        ? ranks.slice(high - end, high - first).reverse()
        : ranks.slice(low + first, low + end)
    return readRankedElementsInPages(all, ({ field, score }) => {
      const member = fromBinaryString(field)
      if (order === 'score')
        return { name: member, siblings: [], value: fromBinaryString(formatScore(score)) }
      const subkey = encodeSubkey(name, tag, field)
      const element = readMergedValue(toMapView(this.#source()), name, subkey, this.#now())
      return element && toListElementView(member, element)
    })
  }

  score(key: Uint8Array, member: Uint8Array): { score: number; rank: number } | undefined {
    const ranks = getRankIndex(
      toMapView(this.#source()),
      toBinaryArgument('key', key),
      'score',
      this.#now(),
    )
    const part = ranks.get(toBinaryArgument('member', member))
    return part && { score: part.score, rank: ranks.rankOf(part.field)! }
  }

  fields(key: Uint8Array, options: PartsOptions): PartView[] {
    return this.parts(key, 'hash', options)
  }

  members(key: Uint8Array, options: PartsOptions): PartView[] {
    return this.parts(key, 'set', options)
  }

  field(key: Uint8Array, field: Uint8Array): PartView | undefined {
    return this.#entryReader.getHashField(
      this.#source(),
      toBinaryArgument('key', key),
      toBinaryArgument('field', field),
      this.#now(),
    )
  }

  has(key: Uint8Array, member: Uint8Array): boolean {
    return this.#entryReader.hasSetMember(
      this.#source(),
      toBinaryArgument('key', key),
      toBinaryArgument('member', member),
      this.#now(),
    )
  }
}

/** Reads the values of ranked elements page by page, and skips those that were removed meanwhile. */
function* readRankedElementsInPages(
  all: readonly RankedElement[],
  viewOf: (part: RankedElement) => PartView | undefined,
): Generator<PartView[]> {
  for (let at = 0; at < all.length; at += PAGE_ELEMENTS) {
    yield all.slice(at, at + PAGE_ELEMENTS).flatMap((part) => viewOf(part) ?? [])
  }
}
