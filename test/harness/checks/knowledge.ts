/** What the checks know of a fleet, from its commits alone: of every mutation, and of every node. */
import type { LocalMutation } from '../../../src/core/data-types/write/put-delete.ts'
import type { Intervals } from '../../../src/core/dots/intervals.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import { dotToLookupKey } from '../../../src/core/items/item.ts'
import type { Dot, Item } from '../../../src/core/items/item.ts'
import { short } from '../fleet-text.ts'
import type { SimCluster, SimNode } from '../fleet.ts'
import type { BatchAccount } from './batch-account.ts'
import { check } from './check-failure.ts'
import type { Checker } from './excuses.ts'
import { Facts } from './facts.ts'
import type { Fact } from './facts.ts'
import { Twins } from './twins.ts'

export interface Account {
  context: Map<string, Intervals>
  pending: Map<number, readonly LocalMutation[]>
  /** The node's own mutations in the commit that begins. */
  deltas: Delta[]
  underWay: BatchAccount | undefined
  committed: BatchAccount | undefined
  /** Batches that a crash may still take away, the oldest first. */
  undurable: BatchAccount[]
  /** Its store was found to be damaged at the start under way. */
  damaged: boolean
  /** Summary of the state after each of them, and after the last durable one, by number. */
  summaries: Map<number, string>
  /** The furthest that its wall clock ever was. */
  wallMax: number
  /** Its alarms of removals whose time was up, and its removals without proof, as counted at the latest commit. */
  overdue: number
  unproven: number
  /** Keys that those of the commit under way may be for. */
  forgottenKeys: Set<string>
  /** Dots of others that it came to cover without an item. */
  untold: number
}

/**
 * What a replica forgot and others do not know to be removed may go (R13)
 * - where it was never held, and
 * - where its time was up, with an alarm, or a new value of its key came in the place of it.
 */
interface Forgotten {
  dot: Dot
  /** It was said to be removed, and somebody believed it. */
  gone: boolean
}

export class Knowledge {
  readonly fleet: SimCluster
  readonly facts = new Facts()
  readonly twins: Twins
  /** Nodes whose disks lost what was durable, or never return: what only they had is lost. */
  readonly lostDisks = new Set<SimNode>()
  /** Items that a replica forgot, by dot. */
  readonly forgotten = new Map<string, Forgotten>()
  readonly #accounts = new Map<SimNode, Account>()
  readonly #origins = new Map<string, SimNode | undefined>()

  constructor(fleet: SimCluster) {
    this.fleet = fleet
    this.twins = new Twins(fleet, (actor) => this.originOf(actor))
  }

  /** A replica lost these from its memory and keeps reporting that it has seen them. */
  forgot(items: readonly Item[]): void {
    for (const item of items) this.forgotten.set(dotToLookupKey(item), { dot: item, gone: false })
  }

  fact(node: SimNode, dot: Dot): Fact {
    const fact = this.facts.get(dot)
    check(fact !== undefined, 'invented', () => `${node.id} stores ${short(dot)} out of nowhere`)
    return fact
  }

  /** For a violation by a node with bad memory, or at a dot of an actor whose dots were used twice. */
  excuses(node: SimNode | undefined, actor?: string, checker: Checker = 'commits'): boolean {
    return this.fleet.audit.excusesFor(checker, {
      'bad-memory': node?.broken === true,
      'reused-dots': actor !== undefined && this.twins.has(actor),
    })
  }

  isOfLostDisk(dot: Dot): boolean {
    const origin = this.originOf(dot.actor)
    return origin !== undefined && this.lostDisks.has(origin)
  }

  account(node: SimNode): Account {
    let account = this.#accounts.get(node)
    if (account === undefined) {
      account = {
        context: new Map(),
        pending: new Map(),
        deltas: [],
        underWay: undefined,
        committed: undefined,
        undurable: [],
        damaged: false,
        summaries: new Map(),
        wallMax: 0,
        overdue: 0,
        unproven: 0,
        forgottenKeys: new Set(),
        untold: 0,
      }
      this.#accounts.set(node, account)
    }
    return account
  }

  originOf(actor: string): SimNode | undefined {
    if (!this.#origins.has(actor)) {
      const origin = this.fleet.nodes.find((node) => actor.endsWith(this.fleet.peerHashOf(node)))
      this.#origins.set(actor, origin)
    }
    return this.#origins.get(actor)
  }
}
