/**
 * The resolve step decides about candidate keys.
 *
 * The asker names its dots of each key. From its held items and its context at one moment, the answerer says for each key
 * which items to take, which of the asker's dots are removed (in its context, and held under no key), and how many it has
 * never seen and will fetch itself. Only the replica that has the context decides "removed" (R4).
 *
 * If both hold a dot with different contents, by their hashes, the dot was used twice: by a copy of a running process, or
 * by one that was set back to an earlier moment. The content with the greater hash stays everywhere (R14). If that is the
 * answerer's, it sends it, under whatever key it has it. Otherwise it fetches the asker's at its next comparison. The same
 * is done if it has removed another content than the asker's (`dropped.ts`): it takes that back when it sees the asker's.
 * Otherwise a third replica could have it removed here again before the asker returns, forever.
 *
 * A replica that is catching up may lack the very value that replaced a dead dot. So may one that has started recently and
 * may have been catching up before. If another replica removed the dot because of its answer, a key could be empty there
 * (R5). So during this time it does not call a dot removed that is dead here only because a peer said so, if it holds
 * nothing of the key. While it knows that it is catching up, it also says so. Then its answer empties no key of which it
 * shows another value.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toBinary, fromBinary } from '../../dots/bytes.ts'
import { intervalsIn } from '../../dots/context.ts'
import type { ContextPart } from '../../dots/context.ts'
import { covers } from '../../dots/intervals.ts'
import { winsDotConflict } from '../../map/dropped.ts'
import { dotText, HASH_PREFIX_BYTES, hashPrefix, NAME_BYTES_MAX } from '../../map/item.ts'
import type { ActorId } from '../../dots/bytes.ts'
import type { Dot, Item } from '../../map/item.ts'
import type { Replica } from '../../map/replica.ts'
import { ActorTable, decodeActors, decodeDots } from '../../dots/codec.ts'
import type { KeyState as WireKeyState, Resolve, Resolved } from '../../wire/messages.ts'
import { encodeKeyState, keyStateBytes } from '../key-state.ts'
import type { KeyStateParts, LoggedRemoval } from '../key-state.ts'

/** Keys and dots in one message. More are refused. */
const CANDIDATES_MAX = 1024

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
    return { key: fromBinary(key), dots: table.dots(own), hashes }
  })
  return { session, unknown: table.dots(unknown), keys: candidates, actors: table.actors, asOfPull }
}

export interface AnswerState {
  /** Whether an item was removed after the moment that the asker asks about (O7). */
  isRemovedLater(dot: Dot): boolean
  /** Dots for whose items the asker has no room (R19). */
  skipped: ContextPart
  /** Whether a peer has, or may have, something that is in flight to this replica. */
  catchingUp: boolean
  /** Whether a dot that is dead here by hearsay is not called removed if nothing of its key is held. */
  keepsHearsay: boolean
  /** Nobody pulls from a reader, so its content of a removed dot cannot be taken back (L5). */
  isReader?: boolean
  /** An answer stops after the key with which it exceeds this many bytes. */
  bytesMax: number
}

/** Answers a `resolve` request. Returns undefined if it is malformed. */
export function answerResolve(
  replica: Replica,
  wire: Resolve,
  state: AnswerState,
): Resolved | undefined {
  const actors = decodeActors(wire.actors)
  const unknown = actors && decodeDots(wire.unknown, actors)
  if (actors === undefined || unknown === undefined) return undefined
  if (wire.keys.length + unknown.length > CANDIDATES_MAX) return undefined
  const answer = new AnswerBuilder(replica, state)
  for (const { key, dots, hashes } of wire.keys) {
    const theirs = decodeTheirs(dots, hashes, actors)
    if (theirs === undefined) return undefined
    // Nothing can be said about an impossible key. The others in the message are answered (R16).
    if (answer.full) break
    if (key.length === 0 || key.length > NAME_BYTES_MAX) answer.skip()
    else answer.addKey(toBinary(key), theirs)
  }
  for (const dot of unknown) {
    if (!answer.full) answer.addDot(dot)
  }
  return answer.build(wire.session)
}

interface TheirDot extends Dot {
  hash: string
}

function decodeTheirs(
  wireDots: Uint8Array,
  hashes: Uint8Array,
  actors: readonly ActorId[],
): TheirDot[] | undefined {
  const dots = decodeDots(wireDots, actors)
  if (dots === undefined || hashes.length !== dots.length * HASH_PREFIX_BYTES) return undefined
  return dots.map((dot, index) => {
    const at = index * HASH_PREFIX_BYTES
    return { ...dot, hash: toBinary(hashes.subarray(at, at + HASH_PREFIX_BYTES)) }
  })
}

class AnswerBuilder {
  readonly #replica: Replica
  readonly #state: AnswerState
  readonly #table = new ActorTable()
  readonly #keys: WireKeyState[] = []
  #bytes = 0
  #answered = 0
  #wanted = 0

  constructor(replica: Replica, state: AnswerState) {
    this.#replica = replica
    this.#state = state
  }

  get full(): boolean {
    return this.#bytes >= this.#state.bytesMax
  }

  skip(): void {
    this.#answered++
  }

  addKey(key: string, theirs: readonly TheirDot[]): void {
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
          : this.#replica.dropped.withOtherContent(dot, dot.hash)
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
      if (isHearsay && held.length === 0 && this.#state.keepsHearsay) continue
      removed.push(dot)
    }
    const known = new Set(theirs.map(dotText))
    const items = this.#takeFitting(held.filter((item) => !known.has(dotText(item))))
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
    this.#push({ key: item.key, held, items: this.#takeFitting([item, ...others]) })
  }

  #push(parts: KeyStateParts): void {
    this.#bytes += keyStateBytes(parts)
    this.#keys.push(encodeKeyState(parts, this.#table))
  }

  /** The items that fit into an answer; the first always does. If not all remaining values of a key fit, the key is only partly resolved this time. */
  #takeFitting(items: readonly Item[]): Item[] {
    let bytes = 0
    const { skipped } = this.#state
    const wanted = items.filter(
      ({ actor, counter }) => !covers(intervalsIn(skipped, actor), counter),
    )
    return wanted.filter((item, index) => {
      if (index > 0 && bytes + item.envelopeBytes > this.#state.bytesMax) return false
      bytes += item.envelopeBytes
      return true
    })
  }
}
