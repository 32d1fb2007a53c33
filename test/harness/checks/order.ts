/**
 * The oracle of the order of writes. After each commit of a node that says `kept`, its items are exactly those of whole writes, and
 * of each daemon these are a prefix. While it names the writers that are out of order, the same holds for the writes of all others,
 * except that those writers may have removed some of their items.
 *
 * A confirmation, and the delivery of a Pub/Sub message on a node that says `kept`, cover all earlier writes of their daemon.
 *
 * The truth is recorded where writes are made. The oracle reads the context and the items of a replica, and of its watermarks only what
 * its status says.
 */
import type { ActorId } from '../../../src/core/dots/bytes.ts'
import { peerHashOfActor } from '../../../src/core/dots/dot.ts'
import type { Dot } from '../../../src/core/dots/dot.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import { short } from '../fleet-text.ts'
import type { SimCluster, Observer, SimNode } from '../fleet.ts'
import { readBatch } from './batch-account.ts'
import { check } from './check-failure.ts'
import { isExpiryRecordSubkey } from '../../../src/core/data-types/keys/subkeys.ts'
import { isTombstone } from '../../../src/core/data-types/counter/item-state.ts'

interface Mutation extends Dot {
  /** The expiry of its item; 0 for none. */
  expiry: number
  /** Whether it adds an item that only another mutation can remove. One with an expiry of its own is purged. */
  isLasting: boolean
  endsWrite: boolean
  supersedes: readonly Mutation[]
  supersededBy: Mutation[]
}

interface Run {
  mutations: Mutation[]
  /** The last dot of the same node before it. */
  previous: Dot | undefined
}

/** What is still to be checked of a node. */
interface Pending {
  /** By actor, up to which counter its writes were checked. */
  checked: Map<ActorId, number>
  grown: Set<ActorId>
  /** Mutations whose item is not held although their dot is covered. */
  absent: Set<Mutation>
  commit: ReturnType<typeof readBatch> | undefined
}

const ENDS_THE_GUARANTEE: ReadonlySet<unknown> = new Set([
  'ORDER_BROKEN',
  'ORDER_PRESUMED',
  'EXPIRY_REVOKED',
])

export class OrderOracle implements Observer {
  /** Commits that were checked, and those after which the node did not say `kept`. */
  readonly commits = { kept: 0, notKept: 0 }
  /** A node has logged that the writes so far may be out of order. */
  isBroken = false
  readonly #fleet: SimCluster
  readonly #runs = new Map<ActorId, Run>()
  readonly #pending = new Map<SimNode, Pending>()
  /** The runs of each node on its present disk, the latest last. */
  readonly #runsOf = new Map<SimNode, ActorId[]>()
  readonly #questions = new Map<number, readonly Dot[]>()

  constructor(fleet: SimCluster) {
    this.#fleet = fleet
    fleet.observers.push(this)
  }

  /** The node no longer knows what it has written. */
  damaged(node: SimNode): void {
    this.#runsOf.delete(node)
  }

  replaced(node: SimNode): void {
    this.#runsOf.delete(node)
  }

  started(node: SimNode): void {
    const grown = new Set(Array.from(node.live.replica.context, ([actor]) => actor))
    // Runs that were lost with a disk do not count again when peers send their writes back (O3).
    this.#runsOf.set(node, this.#runsOf.get(node)?.filter((run) => grown.has(run)) ?? [])
    this.#pending.set(node, { checked: new Map(), grown, absent: new Set(), commit: undefined })
  }

  before(_node: SimNode, event: CoreEvent): void {
    if (event.type === 'confirm' || event.type === 'await') {
      this.#questions.set(event.id, event.target.dots)
    } else if (event.type === 'follow') this.#questions.set(event.id, [event.dot])
  }

  after(node: SimNode, event: CoreEvent, effects: readonly CoreEffect[]): void {
    const pending = this.#pending.get(node)
    if (pending === undefined || this.isBroken) return
    if (event.type === 'committed') this.#committed(node, pending)
    for (const effect of effects) {
      if (effect.type === 'commit') pending.commit = readBatch(effect.batch, 0)
      else if (effect.type === 'log')
        this.isBroken ||= ENDS_THE_GUARANTEE.has(effect.fields['code'])
      else if (effect.type === 'awaited' && effect.missing === 0) {
        if (node.live.replica.watermarks.verdict === 'kept') this.#checkCovered(node, effect.id)
      } else if (effect.type === 'confirmed') {
        const peers = this.#fleet.nodes.filter(({ id }) => effect.peers.includes(id))
        for (const peer of peers) if (peer.isOn) this.#checkCovered(peer, effect.id)
      }
    }
  }

  wrote(node: SimNode, deltas: readonly Delta[]): void {
    const { actor } = deltas[0]!.dot
    const { wall } = this.#fleet.now(node)
    const { mutations } = this.#runs.get(actor) ?? this.#begin(node, actor)
    for (const delta of deltas) {
      const mutation: Mutation = {
        actor,
        counter: delta.dot.counter,
        expiry: delta.item?.expiry ?? 0,
        isLasting: delta.item?.expiry === 0,
        endsWrite: delta === deltas.at(-1),
        // An eviction takes an item that has expired. A replica whose clock is slow purges it later (R12).
        supersedes: delta.supersedes
          .flatMap((dot) => this.#mutationOf(dot) ?? [])
          .filter(({ expiry }) => expiry === 0 || expiry > wall),
        supersededBy: [],
      }
      mutations[mutation.counter] = mutation
      for (const gone of mutation.supersedes) gone.supersededBy.push(mutation)
    }
  }

  #begin(node: SimNode, actor: ActorId): Run {
    const { context } = node.live.replica
    const earlier = this.#runsOf.get(node) ?? []
    // A run whose first commit failed has written nothing.
    const last = earlier.findLast((one) => context.get(one).length > 0)
    const previous = last && { actor: last, counter: intervals.maxCounter(context.get(last)) }
    const run = { mutations: [], previous: previous || undefined }
    this.#runs.set(actor, run)
    this.#runsOf.set(node, [...earlier, actor])
    return run
  }

  #mutationOf({ actor, counter }: Dot): Mutation | undefined {
    return this.#runs.get(actor)?.mutations[counter]
  }

  #committed(node: SimNode, pending: Pending): void {
    for (const [actor] of pending.commit?.context ?? []) pending.grown.add(actor)
    for (const dot of pending.commit?.deletes ?? []) {
      const mutation = this.#mutationOf(dot)
      if (mutation?.isLasting === true) pending.absent.add(mutation)
    }
    pending.commit = undefined
    // A resync has made it forget dots, so all that it has is checked again.
    if (node.role === 'reader' && !node.live.replica.watermarks.state.isVerified) this.started(node)
    const { state, members, isPartial } = node.live.order(this.#fleet.now(node))
    this.commits[state === 'kept' ? 'kept' : 'notKept']++
    if (state !== 'kept' && !isPartial) return
    const excused = this.#fleet.nodes
      .filter(({ id }) => members.some(({ peer }) => peer === id))
      .map((one) => this.#fleet.peerHashOf(one))
    for (const actor of pending.grown) {
      if (excused.includes(peerHashOfActor(actor))) continue
      this.#checkPrefix(node, actor, pending)
      pending.grown.delete(actor)
    }
    if (state === 'kept') this.#checkAbsent(node, pending)
  }

  #checkPrefix(node: SimNode, actor: ActorId, { checked, absent }: Pending): void {
    const run = this.#runs.get(actor)
    if (run === undefined) return
    const { replica } = node.live
    const seen = replica.context.get(actor)
    const last = { actor, counter: intervals.maxCounter(seen) }
    const shows = (what: string) => () => `${node.id} says that it keeps order, but ${what}`
    check(intervals.gaps(seen).length === 0, 'order', shows(`has a gap before ${short(last)}`))
    const isWhole = this.#mutationOf(last)?.endsWrite === true
    check(isWhole, 'whole writes', shows(`has only a part of the write of ${short(last)}`))
    const { previous } = run
    const hasPrevious =
      previous === undefined || replica.context.covers(previous.actor, previous.counter)
    check(hasPrevious, 'order', shows(`has ${short(last)} without the run before`))
    for (const mutation of run.mutations.slice((checked.get(actor) ?? 0) + 1, last.counter + 1)) {
      const kept = this.#leftOf(node, mutation.supersedes)
      check(kept === undefined, 'order', () => {
        return shows(`holds ${short(kept!)}, which ${short(mutation)} has superseded`)()
      })
      if (mutation.isLasting && this.#shownAmong(node, [mutation]) === undefined)
        absent.add(mutation)
    }
    checked.set(actor, last.counter)
  }

  #checkAbsent(node: SimNode, { absent }: Pending): void {
    const { context } = node.live.replica
    for (const mutation of absent) {
      const isSuperseded = mutation.supersededBy.some((by) => context.covers(by.actor, by.counter))
      check(isSuperseded, 'order', () => {
        return `${node.id} says that it keeps order, but lacks ${short(mutation)} and what has superseded it`
      })
    }
    absent.clear()
  }

  #checkCovered(node: SimNode, question: number): void {
    const { replica } = node.live
    // While order is off, a confirmation covers only its own write.
    if (replica.watermarks.isOrderingOff || this.#fleet.nodes.some(({ isOlder }) => isOlder)) return
    for (const { actor, counter } of this.#questions.get(question) ?? []) {
      for (const mutation of this.#runs.get(actor)?.mutations.slice(1, counter + 1) ?? []) {
        const isApplied =
          replica.context.covers(actor, mutation.counter) &&
          this.#leftOf(node, mutation.supersedes) === undefined
        check(isApplied, 'confirmation', () => {
          return `${node.id} has answered for ${short({ actor, counter })} without the effect of ${short(mutation)}`
        })
      }
    }
  }

  /** One of some superseded items that still shows. A reader may keep an expiry record or a tombstone (L7). */
  #leftOf(node: SimNode, superseded: readonly Dot[]): Dot | undefined {
    const mayStay = ({ actor, counter }: Dot): boolean => {
      const item = node.live.replica.held(actor, counter)
      if (item === undefined) return false
      if (node.role === 'reader' && (isExpiryRecordSubkey(item.key) || isTombstone(item)))
        return true
      // A peer leaves what has expired there to its purge, and so reports it as present (R12).
      const isExpiredAt = (peer: SimNode): boolean =>
        item.expiry <= this.#fleet.now(peer).wall &&
        peer.live.replica.held(actor, counter) !== undefined
      return item.expiry !== 0 && this.#fleet.running.some(isExpiredAt)
    }
    return this.#shownAmong(
      node,
      superseded.filter((dot) => !mayStay(dot)),
    )
  }

  /** An item that has expired by the node's own clock is left to its purge (R12). */
  #shownAmong(node: SimNode, dots: readonly Dot[]): Dot | undefined {
    const { wall } = this.#fleet.now(node)
    return dots.find(({ actor, counter }) => {
      const item = node.live.replica.held(actor, counter)
      return item !== undefined && (item.expiry === 0 || item.expiry > wall)
    })
  }
}
