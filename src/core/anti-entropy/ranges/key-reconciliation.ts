/**
 * Key reconciliation: the request and the response by which the initiator repairs keys that may
 * differ. On the wire they are `resolve` and `resolved`.
 *
 * The initiator lists its dots for each key. The responder returns the items that the initiator
 * lacks, and says which of the listed dots are removed. It reports a dot as removed only if its
 * context has the dot and it stores no such item, both read at the same moment
 * (R4 seen-before-removed).
 *
 * A clone of a running process, or one restored from a snapshot, can issue a dot twice. Of two
 * different items with the same dot, the one with the greater hash wins everywhere
 * (R14 dot-conflict):
 * - If the responder's item wins, the responder sends it, even if it has a different key.
 * - If the initiator's item wins, the responder fetches it in its own next session.
 * - If the responder has recently removed its item, it compares a cached copy instead
 *   (`recently-removed-cache.ts`). Otherwise the conflict might never be resolved: a third
 *   replica's report can make the responder remove its item before the two items are compared.
 *
 * A responder that skips items for lack of memory may know that a dot was removed, yet lack the
 * superseding value. Reporting that removal could leave the initiator with no
 * value for the key (R5 atomic-replacement). Two rules prevent this:
 * - If such a responder stores no value for the key, it withholds second-hand removals: those that
 *   it only inferred from another peer's context.
 * - If it stores a value and reports `catchingUp`, the initiator keeps at least one value.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toBinaryString, fromBinaryString } from '../../dots/bytes.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { DotsByActor } from '../../dots/context.ts'
import { covers } from '../../dots/intervals.ts'
import { removedItemWinsDotConflict } from '../../map/recently-removed-cache.ts'
import {
  dotToLookupKey,
  HASH_PREFIX_BYTES,
  hashPrefix,
  INTERNAL_KEY_BYTES_MAX,
} from '../../items/item.ts'
import type { ActorId } from '../../dots/bytes.ts'
import type { Dot, Hash, Item } from '../../items/item.ts'
import { isSameItem } from '../../items/item-identity.ts'
import type { Replica } from '../../map/replica.ts'
import {
  ActorTable,
  decodeActors,
  decodeDots,
  dotToRange,
  groupRangesByActor,
} from '../../dots/codec.ts'
import type { KeyState as WireKeyState, Resolve, Resolved } from '../../wire/messages.ts'
import {
  decodeKeyState,
  encodeKeyState,
  estimateKeyStateBytes,
  travelsWhole,
} from '../key-state.ts'
import type { KeyState, KeyStateFields, LoggedRemoval } from '../key-state.ts'
import { decodeKeyContexts, encodeKeyContexts } from '../pull/key-contexts.ts'
import type { KeyContext } from '../pull/key-contexts.ts'

/** The maximum number of keys and dots in a request. A larger request is rejected. */
const CANDIDATES_MAX = 1024

/**
 * Builds a request for the peer's state of `keys`, and of the keys that `unknownDots` belong to.
 *
 * `asOfPull` tells the peer to leave out removals that happened after this session's pull. This
 * replica lacks the writes that caused them, so applying them would break write order.
 */
export function encodeKeyStateRequest(
  replica: Replica,
  session: number,
  keys: readonly string[],
  unknownDots: readonly Dot[],
  asOfPull: boolean,
): Resolve {
  const table = new ActorTable()
  const candidates = keys.map((key) => {
    const own = replica.siblings(key)
    const hashes = fromBinaryString(own.map(hashPrefix).join(''))
    return { key: fromBinaryString(key), dots: table.encodeDots(own), hashes }
  })
  return {
    session,
    unknown: table.encodeDots(unknownDots),
    keys: candidates,
    actors: table.actors,
    asOfPull,
  }
}

export interface KeyStateResponseOptions {
  /**
   * Whether the responder removed an item after this session's pull. The response hides such a
   * removal, because the initiator has not pulled the write that caused it (O7 search-as-of-pull).
   * Always false unless the request sets `asOfPull`.
   */
  wasRemovedAfterPull(dot: Dot): boolean
  /** Whether the initiator has every dot of the pull. It has then removed each item that it does not list, and ignores later ones. */
  hasPulledAll?: boolean
  /** Dots whose items the initiator has skipped for lack of memory (R19 skip-when-full). */
  skippedDots: DotsByActor
  /**
   * Whether to withhold the second-hand removal of a key's last value: its replacement may still be
   * to come, or the initiator cannot know of the delete.
   */
  withholdsLastValues: boolean
  /**
   * Whether the initiator is a read-only leaf. If so, its dots are not checked for conflicts with
   * items that the responder removed. Resolving such a conflict requires fetching the initiator's
   * item, and nobody fetches from a read-only leaf (L5 reader-is-no-peer).
   */
  isReader?: boolean
  /** Soft size limit of the response: it ends with the key that exceeds the limit. */
  bytesMax: number
  /** If present, the response has the contexts of its keys (`key-contexts.ts`). */
  actorsChangedSincePull?: ReadonlySet<ActorId> | undefined
}

/**
 * Builds the response with this replica's version of each requested key. Returns undefined if the
 * request is malformed.
 */
export function buildKeyStateResponse(
  replica: Replica,
  wire: Resolve,
  options: KeyStateResponseOptions,
): Resolved | undefined {
  const actors = decodeActors(wire.actors)
  const unknownDots = actors && decodeDots(wire.unknown, actors)
  if (actors === undefined || unknownDots === undefined) return undefined
  if (wire.keys.length + unknownDots.length > CANDIDATES_MAX) return undefined
  const response = new KeyStateResponseBuilder(replica, options)
  for (const { key, dots, hashes } of wire.keys) {
    const theirs = decodeDotsWithHashes(dots, hashes, actors)
    if (theirs === undefined) return undefined
    if (response.isFull) break
    // Skip an invalid key, but still answer the other keys (R16 fault-containment).
    if (key.length === 0 || key.length > INTERNAL_KEY_BYTES_MAX) response.skipInvalidKey()
    else response.addKey(toBinaryString(key), theirs)
  }
  for (const dot of unknownDots) {
    if (!response.isFull) response.addKeyByDot(dot)
  }
  return response.build(wire.session)
}

/** Returns undefined if the response is malformed. */
export function decodeKeyStateResponse(
  wire: Resolved,
  hash: Hash,
): { states: KeyState[]; contexts: KeyContext[] } | undefined {
  const actors = decodeActors(wire.actors)
  const contexts = decodeKeyContexts(wire.keyContexts)
  if (actors === undefined || contexts === undefined || wire.answered === 0) return undefined
  const states = wire.keys.map((key) => decodeKeyState(key, actors, hash))
  return states.every((state) => state !== undefined) ? { states, contexts } : undefined
}

interface HashedDot extends Dot {
  hash: string
}

function decodeDotsWithHashes(
  wireDots: Uint8Array,
  hashes: Uint8Array,
  actors: readonly ActorId[],
): HashedDot[] | undefined {
  const dots = decodeDots(wireDots, actors)
  if (dots === undefined || hashes.length !== dots.length * HASH_PREFIX_BYTES) return undefined
  return dots.map((dot, index) => {
    const at = index * HASH_PREFIX_BYTES
    return { ...dot, hash: toBinaryString(hashes.subarray(at, at + HASH_PREFIX_BYTES)) }
  })
}

class KeyStateResponseBuilder {
  readonly #replica: Replica
  readonly #options: KeyStateResponseOptions
  readonly #table = new ActorTable()
  readonly #keys: WireKeyState[] = []
  readonly #sentItems: Item[] = []
  #bytes = 0
  #answeredCount = 0
  #unseenDotCount = 0

  constructor(replica: Replica, options: KeyStateResponseOptions) {
    this.#replica = replica
    this.#options = options
  }

  get isFull(): boolean {
    return this.#bytes >= this.#options.bytesMax
  }

  skipInvalidKey(): void {
    this.#answeredCount++
  }

  addKey(key: string, theirs: readonly HashedDot[]): void {
    this.#answeredCount++
    const held = this.#replica.siblings(key)
    const removed: Dot[] = []
    const logged: LoggedRemoval[] = []
    const hearsay: Dot[] = []
    for (const dot of theirs) {
      const own = this.#replica.held(dot.actor, dot.counter)
      if (own !== undefined) {
        if (hashPrefix(own) > dot.hash) this.#addItem(own)
        continue
      }
      if (this.#options.wasRemovedAfterPull(dot)) continue
      const { dropped } = this.#replica
      const hasConflict = this.#options.isReader !== true && dropped.hasConflict(dot, dot.hash)
      const other = hasConflict ? dropped.findConflictingItem(dot, dot.hash) : undefined
      if (other !== undefined && removedItemWinsDotConflict(other, dot.hash)) {
        this.#addItem(other)
        continue
      }
      if (hasConflict || !this.#replica.context.covers(dot.actor, dot.counter)) {
        this.#unseenDotCount++
        // Its dot is taken when this replica pulls the item. Until then the two are not in sync.
        if (this.#replica.unfinishedPulls.hasRemovedReplacementOf(key, dot)) hearsay.push(dot)
        continue
      }
      const mutation = this.#replica.removals.findDeleteOfItem(dot)
      if (mutation !== undefined) {
        removed.push(dot)
        logged.push({ mutation, removed: dot })
        continue
      }
      const isSecondHand = this.#replica.hearsay.has(dot.actor, dot.counter)
      if (isSecondHand) hearsay.push(dot)
      if (isSecondHand && held.length === 0 && this.#options.withholdsLastValues) continue
      removed.push(dot)
    }
    const known = new Set(theirs.map(dotToLookupKey))
    const unknown = held.filter((item) => !known.has(dotToLookupKey(item)))
    const items = this.#options.hasPulledAll === true ? [] : this.#takeItemsThatFit(unknown)
    this.#appendKeyState({ key, held, items, removed, logged, hearsay })
  }

  addKeyByDot(dot: Dot): void {
    this.#answeredCount++
    const item = this.#replica.held(dot.actor, dot.counter)
    if (item !== undefined) this.#addItem(item)
  }

  build(session: number): Resolved {
    return {
      session,
      keys: this.#keys,
      actors: this.#table.actors,
      wanted: this.#unseenDotCount,
      answered: this.#answeredCount,
      catchingUp: this.#options.withholdsLastValues,
      keyContexts: this.#encodeKeyContexts(),
    }
  }

  #encodeKeyContexts(): Resolved['keyContexts'] {
    const { actorsChangedSincePull: actors } = this.#options
    if (actors === undefined) return []
    const sent = groupRangesByActor(this.#sentItems.map(dotToRange))
    return encodeKeyContexts(this.#replica, sent, actors)
  }

  #addItem(item: Item): void {
    const held = this.#replica.siblings(item.key)
    const others = held.filter((one) => !isSameItem(one, item))
    this.#appendKeyState({ key: item.key, held, items: this.#takeItemsThatFit([item, ...others]) })
  }

  #appendKeyState(fields: KeyStateFields): void {
    this.#bytes += estimateKeyStateBytes(fields)
    this.#keys.push(encodeKeyState(fields, this.#table))
    for (const item of fields.items) this.#sentItems.push(item)
  }

  /**
   * The items that fit into a response; the first always does. A key whose items do not all fit is
   * only partly resolved in this session.
   */
  #takeItemsThatFit(items: readonly Item[]): Item[] {
    let bytes = 0
    const { skippedDots } = this.#options
    const wanted = items.filter(
      ({ actor, counter }) => !covers(intervalsOfActor(skippedDots, actor), counter),
    )
    if (travelsWhole(wanted)) return wanted
    return wanted.filter((item, index) => {
      if (index > 0 && bytes + item.envelopeBytes > this.#options.bytesMax) return false
      bytes += item.envelopeBytes
      return true
    })
  }
}
