/**
 * What must be true of a fleet, checked from outside while it runs. The checks read commits, broadcasts and answers, and keep
 * their own account of every mutation ever made (`checks/knowledge.ts`). Each file in `checks/` says what it checks.
 *
 * Of a reader only the commits are checked, until a resync shrinks its context or it loses data.
 *
 * At every start: the replica is the one that was in memory when the batch that is the last on disk had been applied.
 */
import type { CoreEffect, CoreEvent } from '../../src/core/contract/events.ts'
import type { Delta } from '../../src/core/map/delta.ts'
import type { Item } from '../../src/core/items/item.ts'
import { Agreement } from './checks/agreement.ts'
import { Answers } from './checks/answers.ts'
import type { Audit } from './checks/audit.ts'
import { check } from './checks/check-failure.ts'
import { Commits } from './checks/commits.ts'
import type { Facts } from './checks/facts.ts'
import { Knowledge } from './checks/knowledge.ts'
import { Messages } from './checks/messages.ts'
import { summaryOf } from './fleet-text.ts'
import type { SimCluster, Observer, SimNode } from './fleet.ts'

function isUnaccounted({ role, mayHaveResynced, lostDataAt }: SimNode): boolean {
  return role === 'reader' && (mayHaveResynced || lostDataAt > -Infinity)
}

export class FleetChecks implements Observer {
  /** What must be true when all has healed. */
  readonly agreement: Agreement
  readonly #audit: Audit
  readonly #known: Knowledge
  readonly #commits: Commits
  readonly #answers: Answers
  readonly #messages: Messages

  constructor(fleet: SimCluster) {
    const known = new Knowledge(fleet)
    this.#audit = fleet.audit
    this.#known = known
    this.#commits = new Commits(known)
    this.#answers = new Answers(known)
    this.#messages = new Messages(known)
    this.agreement = new Agreement(known)
    fleet.observers.push(this)
  }

  get facts(): Facts {
    return this.#known.facts
  }

  /** Whether dots were given out twice: which content of one somebody lacks, nobody can say then. */
  get hasTwins(): boolean {
    return this.#known.twins.any
  }

  get acknowledged(): number {
    let count = 0
    for (const fact of this.#known.facts.all())
      if (fact.acknowledged && fact.item !== undefined) count++
    return count
  }

  /** Of all items that may be held somewhere. */
  get itemBytes(): number {
    let bytes = 0
    for (const { item } of this.#known.facts.all()) bytes += item?.envelope.length ?? 0
    return bytes
  }

  /** The disk of a node that does not run is about to lose what was durable: what only it had need not be anywhere. */
  diskLost(node: SimNode): void {
    this.#known.lostDisks.add(node)
    this.#commits.settleUndurable(this.#known.account(node), node.disk.durable)
    this.#known.twins.diskLost(node)
  }

  /** Another disk is in its place. */
  diskReplaced(node: SimNode): void {
    this.diskLost(node)
    this.#known.account(node).summaries.clear()
  }

  /**
   * A process was put back to an earlier moment, and gives out the dots of its latest run again. Whatever is done under
   * them is lost or not as it happens; that it is noticed, and that all agree in the end, remains.
   */
  putBack(node: SimNode): void {
    this.diskReplaced(node)
    for (const fact of this.#known.facts.all()) {
      if (this.#known.originOf(fact.actor) === node) this.#known.twins.add(fact.actor)
    }
  }

  isCommitting(node: SimNode): boolean {
    return this.#known.account(node).underWay !== undefined
  }

  /** A replica lost these from its memory and keeps reporting that it has seen them. */
  forgot(items: readonly Item[]): void {
    this.#known.forgot(items)
  }

  /** A copy of the disk was made: what it holds exists from now on, whatever becomes of the disk. */
  copied(node: SimNode): void {
    for (const one of this.#known.account(node).undurable) this.#commits.onDurable(one)
  }

  // Observer.

  /** What is intact is all that a damaged store says: nothing of it is removed (R8). */
  damaged(node: SimNode): void {
    if (node.role === 'reader') return
    const lost = this.#known.lostDisks.has(node) || node.broken
    check(lost, 'start', () => `${node.id} finds damage in a store that has none`)
    this.#known.lostDisks.add(node)
    this.#known.account(node).summaries.clear()
    this.#known.account(node).damaged = true
  }

  replaced(node: SimNode): void {
    this.diskReplaced(node)
  }

  started(node: SimNode, batch: number): void {
    if (isUnaccounted(node)) return
    const account = this.#known.account(node)
    this.#commits.settleUndurable(account, batch)
    account.underWay = undefined
    account.committed = undefined
    account.overdue = 0
    account.unproven = 0
    const summary = summaryOf(node)
    const expected = account.summaries.get(batch)
    check(expected === undefined || expected === summary, 'start', () => {
      return `${node.id} is not as it was after batch ${batch}`
    })
    const { replica } = node.live
    if (account.damaged) {
      account.damaged = false
      check(replica.context.dots === replica.size, 'damage', () => {
        return `${node.id} has lost records and still speaks of removals`
      })
      check(node.live.lossAt > 0, 'damage', () => `${node.id} has lost records and is silent`)
    }
    // The store of an old fleet has no removal credit, and begins with one for each dead dot (R13).
    if (node.run === 1) account.untold += replica.context.dots - replica.size
    account.context = new Map(replica.context)
    account.summaries = new Map([[batch, summary]])
    this.#known.twins.started(node)
  }

  stopped(node: SimNode): void {
    const account = this.#known.account(node)
    account.pending.clear()
    this.#known.twins.stopped(node)
  }

  before(node: SimNode, event: CoreEvent): void {
    const account = this.#known.account(node)
    account.wallMax = Math.max(account.wallMax, this.#known.fleet.now(node).wall)
    if (event.type === 'write') account.pending.set(event.id, event.mutations)
  }

  wrote(node: SimNode, deltas: readonly Delta[]): void {
    this.#known.account(node).deltas.push(...deltas)
  }

  after(node: SimNode, event: CoreEvent, effects: readonly CoreEffect[]): void {
    if (isUnaccounted(node)) {
      if (event.type === 'committed') this.#audit.skips('commits', { 'after-resync': true })
      return
    }
    if (event.type === 'committed') this.#commits.told(node)
    for (const effect of effects) {
      if (node.role === 'reader' && effect.type !== 'commit') continue
      this.#known.twins.after(node, effect)
      if (effect.type === 'commit')
        this.#audit.judge('commits', () => this.#commits.begun(node, effect.batch))
      else if (effect.type === 'publish') this.#messages.checkPublished(effect.bytes)
      else if (effect.type === 'send') this.#messages.checkSent(node, effect.bytes)
      else if (effect.type === 'written') {
        if (effect.outcome.ok) this.#messages.checkSynced(node, 'acknowledges a write')
        const mutations = this.#known.account(node).pending.get(effect.id) ?? []
        this.#known.account(node).pending.delete(effect.id)
        if (effect.outcome.ok) this.#answers.check(node, mutations, effect.outcome.results)
      }
    }
  }

  committed(node: SimNode, sync: boolean): void {
    if (!sync) return
    const account = this.#known.account(node)
    for (const one of account.undurable) this.#commits.onDurable(one)
    account.undurable = []
  }
}
