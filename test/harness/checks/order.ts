/**
 * The oracle of the order of writes. After each commit of a node that says `kept`, its items are exactly those of whole writes, and
 * of each daemon these are a prefix. While it names the writers that are out of order, the same holds for the writes of all others,
 * except that those writers may have removed some of their items, and each of those writers has made a write that the node has not had
 * in order.
 *
 * A confirmation, `after=`, and the delivery of a Pub/Sub message on a node that says `kept`, cover all earlier writes of their daemon.
 *
 * The truth is in `mutations.ts`. The oracle reads the context and the items of a replica, and of its watermarks only what its status
 * says. An alarm that gives up order never ends the checks: it covers only the writes that it is about, and `checkers/alarms.ts` of
 * the simulator demands a fault that explains it.
 */
import { toHex } from '../../../src/core/dots/bytes.ts'
import type { ActorId } from '../../../src/core/dots/bytes.ts'
import { peerHashOfActor } from '../../../src/core/dots/dot.ts'
import type { Dot } from '../../../src/core/dots/dot.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import { short } from '../fleet-text.ts'
import type { SimCluster, Observer, SimNode } from '../fleet.ts'
import { START_WALL_MS } from '../sim-node.ts'
import type { Excuses } from './audit.ts'
import { readBatch } from './batch-account.ts'
import { check } from './check-failure.ts'
import { mayBeRetained } from './holdings.ts'
import { covers, hasExpired, hasWrite, showsSuccessor } from './mutations.ts'
import type { Mutation } from './mutations.ts'

interface Run {
  /** The last dot of the same node before it. */
  previous: Dot | undefined
  /** The disk of the node does not know that dot as its own. */
  isAfterRestore: boolean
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

export class OrderOracle implements Observer {
  /** Commits that were checked, and those after which the node did not say `kept`. */
  readonly commits = { kept: 0, notKept: 0 }
  readonly #fleet: SimCluster
  readonly #runs = new Map<ActorId, Run>()
  readonly #pending = new Map<SimNode, Pending>()
  /** The runs of each node on its present disk, the latest last. */
  readonly #runsOf = new Map<SimNode, ActorId[]>()
  /** The latest run of each node that it no longer knows. */
  readonly #lostRun = new Map<SimNode, ActorId | undefined>()
  readonly #questions = new Map<number, CoreEvent & { type: 'confirm' | 'await' | 'follow' }>()
  /** The mutations that a node has named in `ORDER_BROKEN`, and those that it covered at `ORDER_PRESUMED`. */
  readonly #writtenOff = new Set<Mutation>()
  readonly #presumed = new Set<Mutation>()

  constructor(fleet: SimCluster) {
    this.#fleet = fleet
    fleet.observers.push(this)
  }

  damaged(node: SimNode): void {
    this.replaced(node)
  }

  /** The node no longer knows what it has written. */
  replaced(node: SimNode): void {
    this.#lostRun.set(node, this.#runsOf.get(node)?.at(-1))
    this.#runsOf.delete(node)
  }

  started(node: SimNode): void {
    const { context } = node.live.replica
    // Runs that were lost with a disk do not count again when peers send their writes back (O3).
    const runs = this.#runsOf.get(node) ?? []
    const isLost = (run: ActorId): boolean => context.get(run).length === 0
    if (runs.some(isLost)) this.#lostRun.set(node, runs.findLast(isLost))
    this.#runsOf.set(
      node,
      runs.filter((run) => !isLost(run)),
    )
    this.#checkAllAgain(node)
  }

  #checkAllAgain(node: SimNode): void {
    const grown = new Set(this.#runs.keys())
    this.#pending.set(node, { checked: new Map(), grown, absent: new Set(), commit: undefined })
  }

  before(_node: SimNode, event: CoreEvent): void {
    if (event.type === 'confirm' || event.type === 'await' || event.type === 'follow')
      this.#questions.set(event.id, event)
  }

  after(node: SimNode, event: CoreEvent, effects: readonly CoreEffect[]): void {
    if (!this.#pending.has(node)) return
    for (const effect of effects) if (effect.type === 'log') this.#noteAlarm(node, effect.fields)
    if (event.type === 'committed') this.#committed(node, this.#pending.get(node)!)
    for (const effect of effects) {
      if (effect.type === 'commit') this.#pending.get(node)!.commit = readBatch(effect.batch, 0)
      else if (effect.type === 'awaited' && effect.missing === 0)
        this.#checkCovered(node, effect.id)
      else if (effect.type === 'confirmed') {
        const peers = this.#fleet.nodes.filter(({ id }) => effect.peers.includes(id))
        for (const peer of peers) if (peer.isOn) this.#checkCovered(peer, effect.id)
      }
    }
  }

  #noteAlarm(node: SimNode, { code, actor, from, to }: Record<string, unknown>): void {
    const { mutations } = this.#fleet
    if (code === 'ORDER_BROKEN') {
      const run = [...this.#runs.keys()].find((one) => toHex(one) === actor)
      for (const one of mutations.of(run ?? '').slice(Number(from), Number(to) + 1))
        this.#writtenOff.add(one)
    } else if (code === 'ORDER_PRESUMED') {
      for (const one of mutations.all) if (covers(node, one)) this.#presumed.add(one)
    }
  }

  wrote(node: SimNode, deltas: readonly Delta[]): void {
    const { actor } = deltas[0]!.dot
    if (this.#runs.has(actor)) return
    const { context } = node.live.replica
    const earlier = this.#runsOf.get(node) ?? []
    // A run whose first commit failed has written nothing.
    const last = earlier.findLast((one) => context.get(one).length > 0)
    const previous =
      last === undefined
        ? this.#fleet.mutations.of(this.#lostRun.get(node) ?? '').at(-1)
        : { actor: last, counter: intervals.maxCounter(context.get(last)) }
    this.#runs.set(actor, { previous, isAfterRestore: last === undefined })
    this.#runsOf.set(node, [...earlier, actor])
  }

  #committed(node: SimNode, pending: Pending): void {
    const { audit, mutations } = this.#fleet
    for (const [actor] of pending.commit?.context ?? []) pending.grown.add(actor)
    for (const dot of pending.commit?.deletes ?? []) {
      const mutation = mutations.get(dot)
      if (mutation !== undefined) pending.absent.add(mutation)
    }
    pending.commit = undefined
    // A resync or a revocation makes it forget dots.
    if (!node.live.replica.watermarks.state.isVerified) this.#checkAllAgain(node)
    const { state, members, isPartial } = node.live.order(this.#fleet.now(node))
    this.commits[state === 'kept' ? 'kept' : 'notKept']++
    if (state !== 'kept' && !isPartial) return
    const named = this.#fleet.nodes
      .filter(({ id }) => members.some(({ peer }) => peer === id))
      .map((one) => this.#fleet.peerHashOf(one))
    const checkWriter = (actor: ActorId): void => {
      this.#checkPrefix(node, actor, pending)
      pending.grown.delete(actor)
    }
    if (state === 'kept') {
      return audit.judge('kept', () => {
        pending.grown.forEach(checkWriter)
        this.#checkAbsent(node, pending)
      })
    }
    audit.judge('catching-up', () => {
      for (const actor of pending.grown)
        if (!named.includes(peerHashOfActor(actor))) checkWriter(actor)
      for (const writer of named) this.#checkNamed(node, writer, pending)
    })
  }

  /** A writer can be out of order only by a write after those that the node had in order. */
  #checkNamed(node: SimNode, writer: string, { checked }: Pending): void {
    const { audit, mutations } = this.#fleet
    const actors = [...mutations.actors].filter((actor) => peerHashOfActor(actor) === writer)
    const hasMore = (actor: ActorId): boolean =>
      mutations.get({ actor, counter: (checked.get(actor) ?? 0) + 1 }) !== undefined
    check(
      actors.some(hasMore) || actors.some((one) => audit.excuses(mutations.excusesOfActor(one))),
      'false catching-up',
      () => `${node.id} names ${toHex(writer)}, all of whose writes it has had in order`,
    )
  }

  #checkPrefix(node: SimNode, actor: ActorId, { checked, absent }: Pending): void {
    const { audit, mutations } = this.#fleet
    const run = this.#runs.get(actor)
    const { replica } = node.live
    const seen = replica.context.get(actor)
    if (run === undefined || seen.length === 0) return
    if (audit.excuses(mutations.excusesOfActor(actor))) return
    const dot = { actor, counter: intervals.maxCounter(seen) }
    const fail = (property: string, excuses: Excuses, what: string): void =>
      check(audit.excuses(excuses), property, () => {
        return `${node.id} says that it keeps order, but ${what}`
      })
    const last = mutations.get(dot)
    if (last === undefined) return fail('order', {}, `covers ${short(dot)}, which nobody made`)
    if (!last.endsWrite) {
      const excuses = this.#excusesOf(last, mutations.of(actor)[last.counter + 1]!)
      fail('whole writes', excuses, `has only a part of the write of ${short(last)}`)
    }
    const missed = run.previous && this.#lastMissed(node, run.previous)
    if (missed !== undefined) {
      const excuses = {
        'order-across-restore': run.isAfterRestore,
        ...this.#excusesOf(mutations.of(actor)[1]!, missed),
      }
      fail('order', excuses, `has ${short(last)} without the run before`)
    }
    const unchecked = mutations.of(actor).slice((checked.get(actor) ?? 0) + 1, last.counter + 1)
    for (const mutation of unchecked) {
      if (!intervals.covers(seen, mutation.counter)) {
        fail('order', this.#excusesOf(mutation), `has a gap at ${short(mutation)}`)
        continue
      }
      for (const [left, excuses] of this.#leftBy(node, mutation))
        fail('order', excuses, `holds ${short(left)}, which ${short(mutation)} has superseded`)
      if (replica.held(actor, mutation.counter) === undefined) absent.add(mutation)
    }
    checked.set(actor, last.counter)
  }

  /** The last mutation of a run that the node lacks, unless it has the end. Damage drops the dots of removed items, but not their effect (R8). */
  #lastMissed(node: SimNode, end: Dot): Mutation | undefined {
    if (covers(node, end)) return undefined
    const hasEffect = (one: Mutation): boolean =>
      one.writer.lostDataAt > -Infinity &&
      hasWrite(node.live.replica, one) &&
      this.#leftBy(node, one).length === 0
    return this.#fleet.mutations
      .of(end.actor)
      .slice(1, end.counter + 1)
      .findLast((one) => !covers(node, one) && !hasEffect(one))
  }

  #checkAbsent(node: SimNode, { absent }: Pending): void {
    const { audit, mutations } = this.#fleet
    const { replica } = node.live
    const wall = Math.max(this.#fleet.now(node).wall, START_WALL_MS + this.#fleet.time)
    const lacks = (mutation: Mutation) => (): string =>
      `${node.id} says that it keeps order, but lacks ${short(mutation)} and what has superseded it`
    for (const mutation of absent) {
      const { actor, counter, item, supersededBy } = mutation
      if (item === undefined || hasExpired(item, wall) || !covers(node, mutation)) continue
      if (supersededBy.some((by) => covers(node, by))) continue
      if (replica.held(actor, counter) !== undefined) continue
      // If no daemon has the write that replaced it, a later value of its key can stand in for that.
      const isLost = !supersededBy.some((by) => this.#fleet.running.some((one) => covers(one, by)))
      if (isLost && showsSuccessor(node, mutation)) continue
      check(audit.excuses(this.#excusesOf(mutation, ...supersededBy)), 'order', lacks(mutation))
    }
    // No alarm about order excuses a value that nobody has deleted.
    for (const mutation of mutations.missingFrom(node, replica, [...absent]))
      check(audit.excuses(mutations.excusesOfMissing(mutation)), 'order', lacks(mutation))
    absent.clear()
  }

  #checkCovered(node: SimNode, id: number): void {
    const { audit, mutations } = this.#fleet
    const { replica } = node.live
    const question = this.#questions.get(id)
    if (question === undefined) return
    // A message passes when writes pass, so only `kept` promises its order.
    if (question.type === 'follow' && replica.watermarks.verdict !== 'kept') return
    const checkDot = (dot: Dot): void => {
      const fail = (mutation: Mutation, excuses: Excuses): void =>
        check(audit.excuses(excuses), 'confirmation', () => {
          return `${node.id} has answered for ${short(dot)} without the effect of ${short(mutation)}`
        })
      const writes = mutations.of(dot.actor).slice(1, dot.counter + 1)
      for (const mutation of writes) {
        if (!covers(node, mutation)) {
          fail(mutation, this.#excusesOf(mutation))
        }
        for (const [, excuses] of this.#leftBy(node, mutation)) fail(mutation, excuses)
      }
      for (const mutation of mutations.missingFrom(node, replica, writes))
        fail(mutation, mutations.excusesOfMissing(mutation))
    }
    const dots = question.type === 'follow' ? [question.dot] : question.target.dots
    audit.judge('confirmations', () => dots.forEach(checkDot))
  }

  /** The items that a mutation has superseded and that a client still sees, each with what may excuse that. */
  #leftBy(node: SimNode, mutation: Mutation): [Mutation, Excuses][] {
    const { wall } = this.#fleet.now(node)
    const slowestRightWall = START_WALL_MS + this.#fleet.time - this.#fleet.settings.expiry.skew
    return mutation.supersedes.flatMap((old): [Mutation, Excuses][] => {
      const item = node.live.replica.held(old.actor, old.counter)
      if (item === undefined || hasExpired(item, wall)) return []
      const excuses = {
        ...this.#fleet.mutations.excusesOfRemoval(old),
        'lost-disk': this.#fleet.mutations.isRemovalLost(old, this.#fleet.running),
        'reader-retains': mayBeRetained(node, item),
        'slow-clock': hasExpired(item, slowestRightWall),
        ...this.#excusesOfAlarms([mutation]),
      }
      return [[old, excuses]]
    })
  }

  #excusesOf(...some: Mutation[]): Excuses {
    return { ...this.#fleet.mutations.excusesOf(...some), ...this.#excusesOfAlarms(some) }
  }

  #excusesOfAlarms(some: readonly Mutation[]): Excuses {
    return {
      'written-off': some.some((one) => this.#writtenOff.has(one)),
      'order-presumed': some.some((one) => this.#presumed.has(one)),
    }
  }
}
