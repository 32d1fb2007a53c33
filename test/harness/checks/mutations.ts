/**
 * Every mutation of a fleet, recorded where it is made, and which items faults have touched. Verdicts are judged against it, so
 * that they are about keys and values: a context alone cannot tell a deleted value from a lost one.
 */
import type { ActorId } from '../../../src/core/dots/bytes.ts'
import type { Now } from '../../../src/core/base/now.ts'
import type { CoreSettings } from '../../../src/core/contract/settings.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import type { Dot, Item } from '../../../src/core/items/item.ts'
import type { Replica } from '../../../src/core/map/replica.ts'
import type { Observer } from '../fleet-options.ts'
import { START_WALL_MS } from '../sim-node.ts'
import type { SimNode } from '../sim-node.ts'
import type { Excuses } from './audit.ts'
import { isUpkeep } from './recorder.ts'

export interface Mutation extends Dot {
  writer: SimNode
  /** Absent for a delete. */
  item: Item | undefined
  endsWrite: boolean
  /** A delete by garbage collection or eviction, for which no client has asked. */
  isFreeing: boolean
  /** The time of the simulation, and the clock of its writer. */
  at: number
  wall: number
  supersedes: readonly Mutation[]
  supersededBy: Mutation[]
}

interface Host {
  readonly time: number
  readonly settings: CoreSettings
  now(node: SimNode): Now
}

export class Mutations implements Observer {
  /** The oldest first, so each comes before its successors. */
  readonly all: Mutation[] = []
  readonly #fleet: Host
  readonly #byActor = new Map<ActorId, Mutation[]>()
  readonly #lostInMemory = new Set<Mutation>()
  /** The nodes whose damaged store is being loaded. */
  readonly #damaged = new Set<SimNode>()
  /** The values whose dots a damaged store has lost, although it has kept a successor (R8). */
  readonly #forgottenByDamage = new Set<Mutation>()
  readonly #falseActors = new Map<ActorId, 'bad-memory' | 'reused-dots'>()
  /** By how much the clock of each node has been ahead at most, and any clock behind. */
  readonly #aheadMs = new Map<SimNode, number>()
  #behindMs = 0
  /** The latest time that a fast clock has shown. */
  #fastWall = 0

  constructor(fleet: Host) {
    this.#fleet = fleet
  }

  get actors(): Iterable<ActorId> {
    return this.#byActor.keys()
  }

  /** Indexed by counter, from 1. */
  of(actor: ActorId): readonly Mutation[] {
    return this.#byActor.get(actor) ?? []
  }

  /** The runs of a node that have written, the latest last. */
  actorsOf(node: SimNode): ActorId[] {
    return [...this.actors].filter((actor) => this.of(actor)[1]?.writer === node)
  }

  get({ actor, counter }: Dot): Mutation | undefined {
    return this.#byActor.get(actor)?.[counter]
  }

  aheadMs(node: SimNode): number {
    return this.#aheadMs.get(node) ?? 0
  }

  get behindMs(): number {
    return this.#behindMs
  }

  before(node: SimNode): void {
    const { wall } = this.#fleet.now(node)
    const error = wall - START_WALL_MS - this.#fleet.time
    if (error < 0) this.#behindMs = Math.max(this.#behindMs, -error)
    if (error <= 0) return
    this.#aheadMs.set(node, Math.max(this.aheadMs(node), error))
    this.#fastWall = Math.max(this.#fastWall, wall)
  }

  wrote(writer: SimNode, deltas: readonly Delta[]): void {
    const { wall } = this.#fleet.now(writer)
    for (const delta of deltas) {
      const { actor, counter } = delta.dot
      const mutation: Mutation = {
        actor,
        counter,
        writer,
        item: delta.item,
        endsWrite: delta === deltas.at(-1),
        isFreeing: delta.item === undefined && isUpkeep(deltas),
        at: this.#fleet.time,
        wall,
        supersedes: delta.supersedes.flatMap((dot) => this.get(dot) ?? []),
        supersededBy: [],
      }
      if (!this.#byActor.has(actor)) this.#byActor.set(actor, [])
      this.#byActor.get(actor)![counter] = mutation
      this.all.push(mutation)
      for (const gone of mutation.supersedes) gone.supersededBy.push(mutation)
    }
  }

  damaged(node: SimNode): void {
    this.#damaged.add(node)
  }

  started(node: SimNode): void {
    if (!this.#damaged.delete(node)) return
    for (const one of this.all) {
      if (!covers(node, one) && withSuccessors(one).some((later) => covers(node, later)))
        this.#forgottenByDamage.add(one)
    }
  }

  /** Why a replica may have a value again beside or after its successor. */
  excusesOfReturn(old: Mutation): Excuses {
    return { ...this.excusesOfMissing(old), 'lost-disk': this.#forgottenByDamage.has(old) }
  }

  /** Whether a damaged store has forgotten that it removed a value, and none of `nodes` knows of the removal (R8). */
  isRemovalLost(old: Mutation, nodes: readonly SimNode[]): boolean {
    const hasRemoved = (node: SimNode): boolean =>
      covers(node, old) && node.live.replica.held(old.actor, old.counter) === undefined
    return this.#forgottenByDamage.has(old) && !nodes.some(hasRemoved)
  }

  /** A replica has lost these items from its memory, and kept their dots. */
  lostInMemory(dots: readonly Dot[]): void {
    for (const mutation of dots.flatMap((dot) => this.get(dot) ?? []))
      this.#lostInMemory.add(mutation)
  }

  get dotsLostInMemory(): Dot[] {
    return [...this.#lostInMemory]
  }

  /** Some replica claims dots that the actor has not made, or has other contents under them. */
  falsify(actor: ActorId, cause: 'bad-memory' | 'reused-dots'): void {
    this.#falseActors.set(actor, cause)
  }

  excusesOfActor(actor: ActorId): Excuses {
    const cause = this.#falseActors.get(actor)
    return cause === undefined ? {} : { [cause]: true }
  }

  /** The fault that has made some replica's claim about a mutation false. */
  falseClaimOf(mutation: Mutation): 'bad-memory' | 'reused-dots' | undefined {
    const cause = this.#falseActors.get(mutation.actor)
    return cause ?? (this.#lostInMemory.has(mutation) ? 'bad-memory' : undefined)
  }

  /** Why a replica may lack the item or the effect of one of some mutations, whatever it says. */
  excusesOf(...some: Mutation[]): Excuses {
    for (const mutation of some) {
      const { item, supersededBy } = mutation
      const cause = this.falseClaimOf(mutation)
      if (cause !== undefined) return { [cause]: true }
      const isFreedEarly =
        (item !== undefined && hasExpired(item, this.#fastWall)) ||
        [mutation, ...supersededBy].some((one) => this.#mayBeRevoked(one))
      if (isFreedEarly) return { 'freed-early': true }
    }
    return {}
  }

  /** The same for an item that is missing: the cause may also have struck what replaced it. */
  excusesOfMissing(mutation: Mutation): Excuses {
    return this.excusesOf(...withSuccessors(mutation))
  }

  /** Why a replica may hold an item that another one has removed. */
  excusesOfRemoval(dot: Dot): Excuses {
    const mutation = this.get(dot)
    const removers = mutation?.supersededBy ?? []
    return {
      'bad-memory': mutation !== undefined && this.#lostInMemory.has(mutation),
      'freed-early': removers.some((one) => this.#mayBeRevoked(one)),
      ...Object.assign({}, ...[dot, ...removers].map(({ actor }) => this.excusesOfActor(actor))),
    }
  }

  /** An eviction is revoked only if two clocks differ by more than `expiry.skew` (E19). */
  mayEvictEarly(node: SimNode): boolean {
    return this.aheadMs(node) + this.#behindMs > this.#fleet.settings.expiry.skew
  }

  #mayBeRevoked({ isFreeing, writer }: Mutation): boolean {
    return isFreeing && this.mayEvictEarly(writer)
  }

  /**
   * The values among `candidates` that a client misses without a reason. The replica covers the dot, and shows neither the value nor
   * a transitive successor, and none of these is a delete or has expired.
   */
  missingFrom(
    node: SimNode,
    replica: Replica,
    candidates: readonly Mutation[] = this.all,
  ): Mutation[] {
    const wall = Math.max(this.#fleet.now(node).wall, START_WALL_MS + this.#fleet.time)
    const explained = new Map<Mutation, boolean>()
    const isExplained = (mutation: Mutation): boolean => {
      const { item, supersededBy } = mutation
      if (item === undefined || hasExpired(item, wall)) return true
      const is = explained.get(mutation) ?? (shows(replica, item) || supersededBy.some(isExplained))
      explained.set(mutation, is)
      return is
    }
    // The latest first, so that the recursion stays shallow.
    return candidates
      .toReversed()
      .filter((one) => replica.context.covers(one.actor, one.counter) && !isExplained(one))
  }
}

export function covers({ live }: SimNode, { actor, counter }: Dot): boolean {
  return live.replica.context.covers(actor, counter)
}

export function withSuccessors(mutation: Mutation): Mutation[] {
  const chain = new Set([mutation])
  for (const one of chain) for (const next of one.supersededBy) chain.add(next)
  return [...chain]
}

/** Whether a read of its key shows the value or a successor, or one of these is a delete. */
export function hasWrite(replica: Replica, mutation: Mutation): boolean {
  return withSuccessors(mutation).some(({ item }) => item === undefined || shows(replica, item))
}

/** Whether a read of its key shows a value that has replaced it, directly or not. */
export function showsSuccessor({ live }: SimNode, mutation: Mutation): boolean {
  const successors = withSuccessors(mutation).slice(1)
  return successors.some(({ item }) => item !== undefined && shows(live.replica, item))
}

/** By an expiry of its own. The TTL of an incarnation ends with a delete. */
export function hasExpired({ expiry }: Item, wall: number): boolean {
  return expiry > 0 && expiry <= wall
}

/** Reads by key, as a client does, and compares the hash of the content. */
function shows(replica: Replica, { key, actor, counter, lane0 }: Item): boolean {
  return replica
    .siblings(key)
    .some((one) => one.counter === counter && one.actor === actor && one.lane0 === lane0)
}
