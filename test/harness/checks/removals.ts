/**
 * - no loss: an item is removed, or its dot covered without it, only when a mutation that had observed it is durable or
 *   part of this commit, or when it is purged after its expiry and the clock that says so has company (R12)
 * - survivors: the dot of an item that puts replaced is not dead before one of them, or what replaced it in turn, has come (R5)
 * - trust: unproven removals stay within their limit (R13)
 */
import type { LocalMutation } from '../../../src/core/data-types/write/put-delete.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import { compareStamps, dotToLookupKey } from '../../../src/core/items/item.ts'
import type { Dot, Item } from '../../../src/core/items/item.ts'
import { short } from '../fleet-text.ts'
import { START_WALL_MS } from '../fleet.ts'
import type { SimNode } from '../fleet.ts'
import type { BatchAccount } from './batch-account.ts'
import { check, CheckFailure } from './check-failure.ts'
import type { Fact } from './facts.ts'
import type { Account, Knowledge } from './knowledge.ts'
import { covers, withSuccessors } from './mutations.ts'
import type { Mutation } from './mutations.ts'

const HOUR_MS = 3_600_000

export class Removals {
  readonly #known: Knowledge

  constructor(known: Knowledge) {
    this.#known = known
  }

  /** An item that was held is gone, or a dot is covered whose item never came. */
  check(
    node: SimNode,
    account: Account,
    fact: Fact,
    { writes, read, held }: { writes: PendingWrites; read: BatchAccount; held: boolean },
  ): void {
    // Of two contents of a dot, the one that is held here.
    const item = node.live.replica.held(fact.actor, fact.counter) ?? fact.item
    const observed = writes.observe(fact, item?.key)
    if (fact.dead) return
    if (observed) {
      read.kills.push(fact)
      return
    }
    // Also where memory is broken: others hear of a purge that is right.
    if (fact.item !== undefined && this.#mayPurge(node, fact.item)) {
      fact.dead = true
      return
    }
    if (this.#known.excuses(node, fact.actor)) return
    const isForgotten = this.#mayForget(node, fact, held ? read : undefined)
    if (this.#known.fleet.audit.excusesFor('commits', { 'bad-memory': isForgotten })) return
    throw new CheckFailure(
      'no loss',
      `${node.id} has ${short(fact)} removed, and no mutation that is executed removes it`,
    )
  }

  /**
   * What a replica lost goes elsewhere too beside a later value of its key: as if that had been written in its sight.
   * @param read the commit that removes what was held; absent where it never was
   */
  #mayForget(node: SimNode, fact: Fact, read: BatchAccount | undefined): boolean {
    const forgotten = this.#known.forgotten.get(dotToLookupKey(fact))
    if (forgotten === undefined || fact.item === undefined) return false
    const { key } = fact.item
    const { forgottenKeys } = this.#known.account(node)
    const comes = read?.seen.some(({ item }) => item?.key === key) === true
    const siblings = node.live.replica.siblings(key)
    const isReplaced = comes || siblings.some((one) => compareStamps(one, fact.item!) > 0)
    if (
      read !== undefined &&
      !isReplaced &&
      forgottenKeys.add(key).size > read.overdue + read.unproven
    ) {
      return false
    }
    forgotten.gone = true
    return true
  }

  /** Its own clock says so and is not ahead, or another says so too (R12). */
  #mayPurge(node: SimNode, { expiry, isFixed }: Item): boolean {
    const { skew, grace: configured } = this.#known.fleet.settings.expiry
    const grace = isFixed ? Math.min(configured, 60_000) : configured
    if (expiry === 0 || this.#known.fleet.now(node).wall <= expiry + skew + grace) return false
    const trueWall = START_WALL_MS + this.#known.fleet.time
    if (this.#known.fleet.now(node).wall <= trueWall + skew) return true
    const others = this.#known.fleet.nodes.filter((other) => other !== node && other.run > 0)
    if (others.length === 0) return true
    const due = expiry + grace - skew
    const hasCompany = others.some(
      (other) =>
        Math.max(this.#known.account(other).wallMax, this.#known.fleet.now(other).wall) > due,
    )
    return (
      hasCompany &&
      (expiry <= trueWall || this.#known.fleet.audit.excusesFor('commits', { 'wrong-clock': true }))
    )
  }

  /** What nothing proves goes within the limit of each hour, and beyond that as often as a mutation was missed (R13). */
  checkUnproven(node: SimNode, account: Account): void {
    const hours = 1 + Math.ceil(this.#known.fleet.time / HOUR_MS)
    const part = Math.ceil((node.live.replica.keys + account.unproven) / 100)
    const most =
      hours * Math.max(this.#known.fleet.settings.repair.removalsMax, part) + account.untold
    const isWithin = account.unproven <= most || account.unproven <= most + this.#countUntaken(node)
    check(isWithin || this.#known.excuses(node), 'trust', () => {
      return `${node.id} let ${account.unproven} keys lose items without proof, of ${most} that it may (R13)`
    })
  }

  /** The missed mutations that a pull or a peer's watermarks can tell a node of before it may take their dots (R3). */
  #countUntaken({ live: { replica } }: SimNode): number {
    return [...this.#known.facts.all()].filter(
      ({ actor, counter, item, dead }) =>
        (dead || item === undefined) && !replica.context.covers(actor, counter),
    ).length
  }

  /** The node has just come to take `dot` for dead. A value with an expiry needs no successor, and `check` judges one that has none. */
  checkSurvivors(node: SimNode, dot: Dot): void {
    const { audit, mutations } = this.#known.fleet
    const mutation = mutations.get(dot)
    if (mutation?.item === undefined) return
    const chain = withSuccessors(mutation)
    const explains = (one: Mutation): boolean =>
      one.item === undefined || one.item.expiry > 0 || (one !== mutation && covers(node, one))
    if (chain.length === 1 || chain.some(explains)) return
    if (chain.some(({ actor }) => this.#known.excuses(node, actor))) return
    // A replica that has lost it or its successor from its memory reports that as deleted (R13).
    const isLost = (one: Dot): boolean => this.#known.forgotten.has(dotToLookupKey(one))
    const excuses = {
      'bad-memory': chain.some(isLost),
    }
    check(audit.excusesFor('commits', excuses), 'survivors', () => {
      return `${node.id} has ${short(dot)} of ${mutation.item!.key} removed, and nothing of what replaced it has come (R5)`
    })
  }
}

/** What a commit may supersede: by the pending puts and deletes, and by the deltas of all other writes. */
export class PendingWrites {
  readonly #keys = new Set<string>()
  readonly #dots = new Set<string>()

  readonly #superseded = new Map<string, Delta>()

  constructor(writes: Iterable<readonly LocalMutation[]>, deltas: readonly Delta[]) {
    for (const delta of deltas)
      for (const dot of delta.supersedes) this.#superseded.set(dotToLookupKey(dot), delta)
    for (const mutations of writes) {
      for (const { key, observed } of mutations) {
        if (observed === undefined) this.#keys.add(key)
        for (const dot of observed ?? []) this.#dots.add(dotToLookupKey(dot))
      }
    }
  }

  observe(dot: Fact, key: string | undefined): boolean {
    // The other content of a dot that was used twice may be that of a command.
    const isPlain = dot.isPlain === true && (key === undefined || key === dot.item?.key)
    if (!isPlain && this.#superseded.has(dotToLookupKey(dot))) return true
    return (key !== undefined && this.#keys.has(key)) || this.#dots.has(dotToLookupKey(dot))
  }
}
