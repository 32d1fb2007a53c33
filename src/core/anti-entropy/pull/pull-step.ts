/**
 * The pull: the peer sends every item that is missing here, and names the dots that are dead there.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { decodeActors, decodeRanges, gather, rangeOf } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Change } from '../../map/change.ts'
import type { LinkMessage } from '../../wire/link.ts'
import type { Chunk, PullBuckets, PullOpen } from '../../wire/messages.ts'
import type { SessionChannel } from '../session-channel.ts'
import { decodeKeyState } from '../key-state.ts'
import type { KeyState } from '../key-state.ts'
import { decodeLoneItems } from './lone-items.ts'
import type { PeerView } from '../peer-view.ts'
import { PullAsk } from './pull-ask.ts'
import type { SessionProgress } from '../session-progress.ts'

export class PullStep {
  readonly #channel: SessionChannel
  readonly #view: PeerView
  readonly #taken: SessionProgress
  readonly #includeRecent: boolean
  readonly #done: () => void
  #pull: PullAsk | undefined
  /** Buckets that were pulled. The next session gets what they still lack; otherwise this one would never end. */
  readonly #bucketsDone = new Set<number>()
  /** For all pulls of this step. */
  readonly #missing = new Map<ActorId, Intervals>()

  /** @param includeRecent whether nothing is left to gossip */
  constructor(
    channel: SessionChannel,
    view: PeerView,
    taken: SessionProgress,
    includeRecent: boolean,
    done: () => void,
  ) {
    this.#channel = channel
    this.#view = view
    this.#taken = taken
    this.#includeRecent = includeRecent
    this.#done = done
  }

  get isUnderWay(): boolean {
    return this.#pull !== undefined
  }

  /** Whether something has not arrived that the peer named first in a pull. */
  get isBehind(): boolean {
    const { context } = this.#channel.host.replica
    return [...this.#missing].some(
      ([actor, missing]) => intervals.subtract(missing, context.get(actor)).length > 0,
    )
  }

  begin(): void {
    const { id, host } = this.#channel
    const { context } = host.replica
    this.#pull = new PullAsk(id, this.#includeRecent, context, host.sizes)
    this.#channel.ask('pullRequest', this.#pull.firstRequest(context))
  }

  handle(message: LinkMessage, bytes: number): void {
    const pull = this.#pull
    if (pull === undefined) return
    if (message.type === 'pullOpen') this.#onOpen(pull, message.body)
    else if (message.type === 'pullBuckets' && !pull.opened) this.#onBuckets(pull, message.body)
    else if (message.type === 'chunk' && pull.opened) this.#onChunk(pull, message.body, bytes)
    else if (message.type === 'pullEnd' && pull.opened) this.#onEnd(pull, message.body.complete)
  }

  #onBuckets(pull: PullAsk, wire: PullBuckets): void {
    const request = pull.narrow(wire, this.#bucketsDone)
    if (request === 'malformed') return this.#channel.violation('buckets')
    if (request !== 'none') return this.#channel.ask('pullRequest', request)
    this.#pull = undefined
    this.#done()
  }

  #onOpen(pull: PullAsk, wire: PullOpen): void {
    const { host } = this.#channel
    const open = pull.open(wire)
    if (open === 'malformed') return this.#channel.violation('opening')
    for (const [actor, theirs] of open) {
      this.#view.reports(actor, theirs)
      const lacking = intervals.subtract(theirs, host.replica.context.get(actor))
      if (lacking.length > 0) this.#missing.set(actor, lacking)
    }
    host.missing(new Map(this.#missing), !pull.moreBuckets)
  }

  #onChunk(pull: PullAsk, wire: Chunk, bytes: number): void {
    const { id, host } = this.#channel
    const actors = decodeActors(wire.actors)
    const ranges = actors && decodeRanges(wire.ranges, actors)
    if (actors === undefined || ranges === undefined) return this.#channel.violation('chunk')
    if (!ranges.every((range) => pull.admits(range))) return this.#channel.violation('chunk')
    const states = decodeLoneItems(wire, actors, host.hash)
    if (states === undefined) return this.#channel.violation('chunk')
    for (const key of wire.keys) {
      const state = decodeKeyState(key, actors, host.hash)
      if (state === undefined) return this.#channel.violation('chunk')
      states.push(state)
    }
    this.#channel.commit(
      bytes,
      (change) => this.#takeChunk(change, pull, states, ranges),
      () => this.#channel.send('credit', { session: id, bytes }),
    )
  }

  #takeChunk(
    change: Change,
    pull: PullAsk,
    states: readonly KeyState[],
    ranges: readonly DotRange[],
  ): void {
    this.#taken.brought = true
    const judge = this.#taken.doubting(change, {
      isDead: (dot) => pull.covers(dot),
      mayGo: () => 'ask',
      catchingUp: false,
      hasExpired: (item) => this.#view.hasExpired(item),
    })
    const left = states.flatMap((state) => this.#taken.take(change, state, judge))
    const missing = gather(left.map(rangeOf))
    const logged = states.flatMap((state) => state.logged)
    // What deletes that the peer remembers have removed.
    const removed = gather(logged.map(({ removed }) => rangeOf(removed)))
    let untold = 0
    for (const range of ranges) {
      const { actor } = range
      if (!this.#view.believes(change, actor)) continue
      const reported = intervals.subtract(
        [range.from, range.to],
        missing.get(actor) ?? intervals.EMPTY,
      )
      for (const { from, to } of intervals.rangesOf(reported)) {
        const dead = change.unseen(actor, from, to)
        const heard = intervals.subtract(dead, removed.get(actor) ?? intervals.EMPTY)
        // The delete of a write does not tell what that write had replaced.
        untold += intervals.count(dead)
        change.hear(actor, heard)
        change.see(actor, from, to)
      }
    }
    // A delete that is reported with what it removed is dead itself.
    untold -= logged.length
    if (untold > 0) this.#channel.host.untold(untold)
  }

  #onEnd(pull: PullAsk, complete: boolean): void {
    this.#channel.whenCommitted(() => {
      this.#pull = undefined
      this.#view.pulled(pull)
      if (pull.moreBuckets) return this.begin()
      this.#channel.host.pulled(complete)
      this.#done()
    })
  }
}
