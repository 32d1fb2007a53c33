/**
 * Key reconciliation: the request and the response by which the initiator repairs keys that may
 * differ. On the wire they are `resolve` and `resolved`.
 *
 * The initiator lists its dots for each key. The responder returns the items that the initiator
 * lacks, and says which of the listed dots are removed. It reports a dot as removed only if its
 * context has the dot and it stores no such item, both read at the same moment
 * (R4 seen-before-removed). It also counts the listed dots that it has yet to pull.
 *
 * A clone of a running process, or one restored from a snapshot, can issue a dot twice. Of two
 * different items with the same dot, the one with the greater hash wins everywhere
 * (R14 dot-conflict):
 * - If the responder's item wins, the responder sends it, even if it has a different key.
 * - If the initiator's item wins, the responder fetches it in its own next session.
 * - This holds even if the responder has recently removed its item (`dropped.ts`): it stores the
 *   winner when the initiator's item arrives. Otherwise a third replica could repeat the removal
 *   before each of the initiator's sessions, forever.
 *
 * A responder that is catching up, or has just restarted, may know that a dot was removed, yet lack
 * the superseding value. Reporting that removal could empty the key at the initiator
 * (R5 atomic-replacement). Two rules prevent this:
 * - If such a responder stores no value for the key, it withholds second-hand removals: those that
 *   it only inferred from another peer's context.
 * - If it stores a value and reports `catchingUp`, the initiator does not empty the key.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toBinary, fromBinary } from '../../dots/bytes.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { ContextPart } from '../../dots/context.ts'
import { covers } from '../../dots/intervals.ts'
import { winsDotConflict } from '../../map/dropped.ts'
import { dotToMapKey, HASH_PREFIX_BYTES, hashPrefix, NAME_BYTES_MAX } from '../../map/item.ts'
import type { ActorId } from '../../dots/bytes.ts'
import type { Dot, Item } from '../../map/item.ts'
import type { Replica } from '../../map/replica.ts'
import { ActorTable, decodeActors, decodeDots } from '../../dots/codec.ts'
import type { KeyState as WireKeyState, Resolve, Resolved } from '../../wire/messages.ts'
import { encodeKeyState, estimateKeyStateBytes } from '../key-state.ts'
import type { KeyStateParts, LoggedRemoval } from '../key-state.ts'

/** The maximum number of keys and dots in a request. A larger request is rejected. */
const CANDIDATES_MAX = 1024

/**
 * Builds a request for the peer's version of `keys`, and of the keys that `unknownDots` belong to.
 * With `asOfPull`, the peer must not report removals that it made after this session's pull.
 */
export function encodeResolve(
  replica: Replica,
  session: number,
  keys: readonly string[],
  unknown: readonly Dot[],
  asOfPull: boolean,
): Resolve {
  const table = new ActorTable()
  const candidates = keys.map((key) => {
    const own = replica.siblings(key)
    const hashes = fromBinary(own.map(hashPrefix).join(''))
    return { key: fromBinary(key), dots: table.encodeDots(own), hashes }
  })
  return {
    session,
    unknown: table.encodeDots(unknown),
    keys: candidates,
    actors: table.actors,
    asOfPull,
  }
}

export interface ResolveOptions {
  /**
   * Whether an item was removed after this session's pull, so that the response must not report the
   * removal (O7 search-as-of-pull). Always false unless the request sets `asOfPull`.
   */
  isRemovedLater(dot: Dot): boolean
  /** Dots whose items the initiator has skipped for lack of memory (R19 skip-when-full). */
  skipped: ContextPart
  /** Whether this replica is, or may be, still receiving changes from a peer. */
  catchingUp: boolean
  /**
   * Whether to omit second-hand removals (inferred from another peer's context) from the response,
   * for keys that have no value on this replica.
   */
  withholdsHearsayRemovals: boolean
  /**
   * Whether the initiator is a read-only leaf. Nobody pulls from such a leaf, so its items are not
   * checked for dot conflicts with items that were removed here (L5 reader-is-no-peer).
   */
  isReader?: boolean
  /** Soft size limit of the response: it ends with the key that exceeds the limit. */
  bytesMax: number
}

/**
 * Builds the response with this replica's version of each requested key. Returns undefined if the
 * request is malformed.
 */
export function respondToResolve(
  replica: Replica,
  wire: Resolve,
  state: ResolveOptions,
): Resolved | undefined {
  const actors = decodeActors(wire.actors)
  const unknown = actors && decodeDots(wire.unknown, actors)
  if (actors === undefined || unknown === undefined) return undefined
  if (wire.keys.length + unknown.length > CANDIDATES_MAX) return undefined
  const answer = new AnswerBuilder(replica, state)
  for (const { key, dots, hashes } of wire.keys) {
    const theirs = decodeDotsWithHashes(dots, hashes, actors)
    if (theirs === undefined) return undefined
    // An invalid key is skipped, and the other keys of the request are still answered
    // (R16 fault-containment).
    if (answer.full) break
    if (key.length === 0 || key.length > NAME_BYTES_MAX) answer.skip()
    else answer.addKey(toBinary(key), theirs)
  }
  for (const dot of unknown) {
    if (!answer.full) answer.addDot(dot)
  }
  return answer.build(wire.session)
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
    return { ...dot, hash: toBinary(hashes.subarray(at, at + HASH_PREFIX_BYTES)) }
  })
}

class AnswerBuilder {
  readonly #replica: Replica
  readonly #state: ResolveOptions
  readonly #table = new ActorTable()
  readonly #keys: WireKeyState[] = []
  #bytes = 0
  #answered = 0
  #wanted = 0

  constructor(replica: Replica, state: ResolveOptions) {
    this.#replica = replica
    this.#state = state
  }

  get full(): boolean {
    return this.#bytes >= this.#state.bytesMax
  }

  skip(): void {
    this.#answered++
  }

  addKey(key: string, theirs: readonly HashedDot[]): void {
    this.#answered++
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
      if (this.#state.isRemovedLater(dot)) continue
      const other =
        this.#state.isReader === true
          ? undefined
          : this.#replica.dropped.findConflictingItem(dot, dot.hash)
      if (other !== undefined && winsDotConflict(other, dot.hash)) {
        this.#addItem(other)
        continue
      }
      if (other !== undefined || !this.#replica.context.covers(dot.actor, dot.counter)) {
        this.#wanted++
        continue
      }
      const mutation = this.#replica.removals.of(dot)
      if (mutation !== undefined) {
        removed.push(dot)
        logged.push({ mutation, removed: dot })
        continue
      }
      const isHearsay = this.#replica.hearsay.has(dot.actor, dot.counter)
      if (isHearsay) hearsay.push(dot)
      if (isHearsay && held.length === 0 && this.#state.withholdsHearsayRemovals) continue
      removed.push(dot)
    }
    const known = new Set(theirs.map(dotToMapKey))
    const items = this.#takeItemsThatFit(held.filter((item) => !known.has(dotToMapKey(item))))
    this.#push({ key, held, items, removed, logged, hearsay })
  }

  addDot(dot: Dot): void {
    this.#answered++
    const item = this.#replica.held(dot.actor, dot.counter)
    if (item !== undefined) this.#addItem(item)
  }

  build(session: number): Resolved {
    return {
      session,
      keys: this.#keys,
      actors: this.#table.actors,
      wanted: this.#wanted,
      answered: this.#answered,
      catchingUp: this.#state.catchingUp,
    }
  }

  #addItem(item: Item): void {
    const held = this.#replica.siblings(item.key)
    const others = held.filter((one) => one !== item)
    this.#push({ key: item.key, held, items: this.#takeItemsThatFit([item, ...others]) })
  }

  #push(parts: KeyStateParts): void {
    this.#bytes += estimateKeyStateBytes(parts)
    this.#keys.push(encodeKeyState(parts, this.#table))
  }

  /**
   * The items that fit into a response; the first always does. A key whose items do not all fit is
   * only partly resolved in this session.
   */
  #takeItemsThatFit(items: readonly Item[]): Item[] {
    let bytes = 0
    const { skipped } = this.#state
    const wanted = items.filter(
      ({ actor, counter }) => !covers(intervalsOfActor(skipped, actor), counter),
    )
    return wanted.filter((item, index) => {
      if (index > 0 && bytes + item.envelopeBytes > this.#state.bytesMax) return false
      bytes += item.envelopeBytes
      return true
    })
  }
}
