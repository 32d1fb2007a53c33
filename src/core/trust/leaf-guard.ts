/**
 * Protects a member's memory from a leaf with write access: an untrusted daemon that replicates
 * only some maps (N4 map-isolation).
 *
 * A malicious leaf could ignore flow control, so the size of its messages is limited. It could also
 * invent dots, which would stay in the causal context forever. So before a message is fully
 * decoded, the guard estimates the most that it could add to the context. If the context has no
 * room for that much, the message is refused.
 *
 * Rules: docs/internals/maps.md#writers
 */
import { countChunkKeys } from '../anti-entropy/pull/single-value-keys.ts'
import type { EngineContext } from '../context/engine-context.ts'
import { MESSAGE_KEYS_MAX } from '../contract/repair-sizes.ts'
import { toBinaryString } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { INTERVAL_BYTES, ACTOR_ENTRY_BYTES } from '../dots/context.ts'
import type { Delta } from '../map/delta.ts'
import { ENCODED_ITEM_BYTES_MAX } from '../items/item.ts'
import type { Peer } from '../peers/peer.ts'
import { isForInitiator } from '../wire/link.ts'
import type { LinkMessage, LinkType } from '../wire/link.ts'

/**
 * The size limit for messages other than anti-entropy. The largest valid one lists 4,096 members.
 */
const CONTROL_BYTES_MAX = 256 * 1024
const ANTI_ENTROPY_TYPES: ReadonlySet<LinkType> = new Set<LinkType>([
  'pullRequest',
  'pullOpen',
  'chunk',
  'rangesAsk',
  'rangesAnswer',
  'resolve',
  'resolved',
])
/** The memory overhead of a message in addition to its encoded size. */
const MESSAGE_OVERHEAD_BYTES = 256
/**
 * How far a leaf's data may exceed a size limit, to allow for data in flight. Twice the default
 * flow-control window, `repair.windowBytes`.
 */
const IN_FLIGHT_SLACK_BYTES = 2 * 1024 * 1024
/** An encoded range is three numbers of at least one byte each. */
const RANGE_BYTES_MIN = 3

export class LeafMessageGuard {
  readonly #engine: EngineContext
  /**
   * By leaf id, the bytes of received messages that are still waiting in the commit queue. The
   * count survives a reconnect.
   */
  readonly #uncommittedBytes = new Map<string, number>()
  /**
   * Totals per anti-entropy session. `bytes`: the size of the leaf's messages. `growth`: the most
   * bytes that those messages can add to the causal context.
   */
  readonly #sessionCosts = new WeakMap<object, { bytes: number; growth: number }>()

  constructor(engine: EngineContext) {
    this.#engine = engine
  }

  /** Checks the size limits before decoding. Returns the reason to close the link, if any. */
  findSizeViolation(leaf: Peer, messageBytes: number): string | undefined {
    const largest = Math.min(this.#engine.replica.memory.plan.hardLimit, ENCODED_ITEM_BYTES_MAX)
    if (messageBytes > largest + IN_FLIGHT_SLACK_BYTES)
      return 'a message that is larger than its map'
    const uncommittedBytes = this.#uncommittedBytes.get(leaf.id) ?? 0
    return uncommittedBytes > largest + IN_FLIGHT_SLACK_BYTES
      ? 'more messages than the disk can store'
      : undefined
  }

  /**
   * Calls `handle` unless the message exceeds a limit. Returns false if the excess is a protocol
   * violation, for which the link must be closed.
   */
  handleIfWithinLimits(
    leaf: Peer,
    message: LinkMessage,
    bytes: number,
    handle: () => void,
  ): boolean {
    if (bytes > CONTROL_BYTES_MAX && !ANTI_ENTROPY_TYPES.has(message.type)) return false
    if (countMapKeysInMessage(message) > MESSAGE_KEYS_MAX) return false
    const cost = {
      bytes: bytes + MESSAGE_OVERHEAD_BYTES,
      growth: this.#maxContextGrowthBytes(message),
    }
    if (!this.#tryChargeSessionBytes(leaf, message, cost)) return true
    handle()
    if (!this.#engine.commits.isIdle)
      this.#reserveBytesUntilCommit(leaf.id, cost.bytes + cost.growth)
    return true
  }

  /**
   * The worst-case growth of the causal context from a gossip payload, in bytes. Undefined if the
   * context has no room for it.
   */
  estimateContextGrowth(author: string, deltas: readonly Delta[]): number | undefined {
    const { context } = this.#engine.replica
    const dots = deltas.flatMap(({ dot, supersedes }) => [dot, ...supersedes])
    const unseen = dots.filter(({ actor, counter }) => !context.covers(actor, counter))
    const growth =
      INTERVAL_BYTES * unseen.length + this.#bytesOfNewActors(unseen.map((dot) => dot.actor))
    if (this.#hasRoomInContext(author, growth)) return growth
    this.#engine.count('gossipDropped', deltas.length)
    return undefined
  }

  /**
   * Limits the memory that a leaf can occupy through one anti-entropy session, which buffers the
   * leaf's messages. An honest leaf sends no more than fits in the map. Adds `cost` to the
   * session's total. If the total is too large, aborts the session and returns false.
   */
  #tryChargeSessionBytes(
    leaf: Peer,
    message: LinkMessage,
    cost: { bytes: number; growth: number },
  ): boolean {
    const { session } = leaf
    if (session === undefined || !isForInitiator(message) || message.body.session !== session.id)
      return true
    const { bytes = 0, growth = 0 } = this.#sessionCosts.get(session) ?? {}
    const sum = { bytes: bytes + cost.bytes, growth: growth + cost.growth }
    this.#sessionCosts.set(session, sum)
    const isWithin = sum.bytes <= this.#engine.replica.memory.plan.hardLimit + IN_FLIGHT_SLACK_BYTES
    if (isWithin && (cost.growth === 0 || this.#hasRoomInContext(leaf.id, sum.growth))) return true
    session.fail('it brings more than the map can hold', this.#engine.now())
    return false
  }

  #hasRoomInContext(leafId: string, growthBytes: number): boolean {
    const { context, memory } = this.#engine.replica
    if (context.bytes + growthBytes <= memory.plan.hardLimit) return true
    const message =
      'changes of a leaf were refused, because the list of all changes that this map has seen would outgrow the size of the map. Give the map a larger size, or remove the leaf'
    const fields = { code: 'MEMORY_FULL', peer: leafId, actors: context.actors }
    this.#engine.emit({ type: 'log', level: 'warn', message, fields })
    return false
  }

  /** The worst-case growth of the causal context from a message. Each item may add a new actor. */
  #maxContextGrowthBytes({ type, body }: LinkMessage): number {
    if (type !== 'chunk' && type !== 'resolved') return 0
    let items = type === 'chunk' ? countChunkKeys(body) - body.keys.length : 0
    for (const key of body.keys) items += key.items.length
    const ranges = type === 'chunk' ? body.ranges.length / RANGE_BYTES_MIN : 0
    // `held` lists the dots that the leaf stores for a key, in at least 2 bytes each. A dot whose
    // item is not sent must stay out of the causal context, or it would count as removed. That can
    // split an interval: 1-9 without 5 is 1-4 and 6-9.
    const splits = body.keys.reduce((sum, { held }) => sum + (held?.length ?? 0) / 2, 0)
    // The dots of logged deletes enter the context at once, also if no range has them.
    const logged = body.keys.reduce(
      (sum, { mutations, proved }) => sum + ((mutations?.length ?? 0) + (proved?.length ?? 0)) / 2,
      0,
    )
    const intervals = items + ranges + splits + logged
    const actors =
      ACTOR_ENTRY_BYTES * items + this.#bytesOfNewActors(body.actors.map(toBinaryString))
    return Math.ceil(INTERVAL_BYTES * intervals + actors)
  }

  #bytesOfNewActors(actors: readonly ActorId[]): number {
    const { context } = this.#engine.replica
    const unknown = [...new Set(actors)].filter((actor) => context.get(actor).length === 0)
    return ACTOR_ENTRY_BYTES * unknown.length
  }

  #reserveBytesUntilCommit(leafId: string, bytes: number): void {
    const add = (by: number): void => {
      const total = (this.#uncommittedBytes.get(leafId) ?? 0) + by
      if (total > 0) this.#uncommittedBytes.set(leafId, total)
      else this.#uncommittedBytes.delete(leafId)
    }
    add(bytes)
    this.#engine.submit({
      bytes: 0,
      needsSync: false,
      run: () => undefined,
      done: () => add(-bytes),
    })
  }
}

function countMapKeysInMessage({ type, body }: LinkMessage): number {
  if (type === 'chunk') return countChunkKeys(body)
  return type === 'resolved' ? body.keys.length : 0
}
