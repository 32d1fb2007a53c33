/**
 * Compares each node's completeness with what the others really had. To have a write means to show its value or a
 * successor, unless that was deleted or has expired.
 *
 * - A first sync has ended only if the node has all that a complete peer had since that sync began.
 * - `complete` means that it has all that two members had a moment ago, or the only member. A
 *   member counts as one of them itself; a leaf never does.
 * - `complete-as-of` means the same of the time that it names.
 */
import { CausalContext } from '../../../src/core/dots/context.ts'
import type { CausalContextSnapshot } from '../../../src/core/dots/context.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import { firstOf } from '../../harness/checks/audit.ts'
import type { Excuses } from '../../harness/checks/audit.ts'
import { check } from '../../harness/checks/check-failure.ts'
import type { Mutation } from '../../harness/checks/mutations.ts'
import { DIGEST_ASK, PULL_OPEN, PULL_REQUEST } from '../../harness/faulty-peer.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import { short } from '../../harness/fleet-text.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import { quickHash } from '../../harness/quick-hash.ts'
import { START_WALL_MS } from '../../harness/sim-node.ts'
import { isLeaf } from '../../harness/sim-network.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { Causes } from '../causes.ts'
import { intervalOf } from '../scenario.ts'
import type { World } from '../scenario.ts'

const CHECK_EVERY_MS = 1_000
/** The moment of the manual, in comparisons of the map. */
const MOMENT_INTERVALS = 3

interface Version {
  /** When the next version replaced it. */
  until: number
  context: CausalContextSnapshot
  /** Whether its node had finished its first sync. */
  isSynced?: boolean
}

export class CompletenessChecker implements Observer {
  /** Whether a node has been `syncing` since this was last cleared. */
  hasSeenSyncing = false
  readonly #fleet: SimCluster
  readonly #causes: Causes
  readonly #momentMs: number
  /** For how long a digest can be in flight. Nobody can know its age. */
  readonly #latencyMs: number
  /** For each node, a digest that was under way for longer, and until when it can confirm. */
  readonly #slowDigests = new Map<SimNode, { ms: number; until: number }>()
  readonly #versions = new Map<SimNode, Version[]>()
  readonly #checkAt = new Map<SimNode, number>()
  readonly #syncingSince = new Map<SimNode, number>()
  readonly #startedAt = new Map<SimNode, number>()
  /** When the founder last asked each peer for a pull. */
  readonly #pullAskedAt = new Map<string, number>()
  /** The values that each node misses without a reason, until its next commit. */
  readonly #missing = new Map<SimNode, Mutation[]>()
  /** Until when each member knew of no other one, or had been told to forget them. */
  readonly #aloneUntil = new Map<SimNode, number>()
  /** The members that have not been `complete` since their start. */
  readonly #unconfirmed = new Set<SimNode>()
  /** The leaves that have heard from such a member since they were last `complete`. */
  readonly #withStoredAge = new Set<SimNode>()
  /** For each node, the sleeps that none of its clocks has shown. */
  readonly #unseenSleeps = new Map<SimNode, { from: number; until: number }[]>()

  constructor(fleet: SimCluster, causes: Causes, world: World) {
    this.#fleet = fleet
    this.#causes = causes
    this.#momentMs = MOMENT_INTERVALS * intervalOf(world)
    this.#latencyMs = 5_000 + 2 * (world.faults.linkDelay[1] + world.faults.commitTime[1])
  }

  started(node: SimNode): void {
    this.#record(node)
    this.#syncingSince.delete(node)
    this.#startedAt.set(node, this.#fleet.time)
    this.#unseenSleeps.delete(node)
    if (!isLeaf(node)) this.#unconfirmed.add(node)
  }

  sleptUnseen(node: SimNode, from: number): void {
    this.#unseenSleeps.getOrInsert(node, []).unshift({ from, until: this.#fleet.time })
  }

  after(node: SimNode, event: CoreEvent, effects: readonly CoreEffect[]): void {
    const { time } = this.#fleet
    if (event.type === 'committed') this.#record(node)
    if (event.type === 'message' && event.bytes[0] === DIGEST_ASK) this.#noteTransit(node)
    const version = this.#versions.get(node)!.at(-1)!
    const isSynced = node.live.meta.completeAsOf > 0
    if (isSynced) version.isSynced = true
    else this.hasSeenSyncing = true
    if (isLeaf(node) && event.type === 'message' && this.#unconfirmed.has(node.member!))
      this.#withStoredAge.add(node)
    if (node.index === 0) this.#followFounder(node, event, effects, isSynced)
    const isDue =
      !isSynced || this.#syncingSince.has(node) || time >= (this.#checkAt.get(node) ?? 0)
    if (!isDue) return this.#noteIfAlone(node)
    this.#checkAt.set(node, time + CHECK_EVERY_MS)
    this.check(node)
  }

  #noteTransit(node: SimNode): void {
    const { network, time } = this.#fleet
    if (network.transitMs > this.#latencyAt(node))
      this.#slowDigests.set(node, { ms: network.transitMs, until: time + this.#momentMs })
  }

  #latencyAt(node: SimNode): number {
    const { ms = 0, until = -Infinity } = this.#slowDigests.get(node) ?? {}
    return this.#fleet.time <= until ? ms : this.#latencyMs
  }

  /** A founder returns to `syncing` when a pull opens. That sync began with its request, on a slow link long before. */
  #followFounder(
    founder: SimNode,
    event: CoreEvent,
    effects: readonly CoreEffect[],
    isSynced: boolean,
  ): void {
    const isOpened = event.type === 'message' && event.bytes[0] === PULL_OPEN
    if (isOpened && !isSynced && !this.#syncingSince.has(founder))
      this.#syncingSince.set(founder, this.#pullAskedAt.get(event.peer) ?? this.#fleet.time)
    for (const effect of effects) {
      if (effect.type === 'send' && effect.bytes[0] === PULL_REQUEST)
        this.#pullAskedAt.set(effect.peer, this.#fleet.time)
    }
  }

  check(node: SimNode): void {
    const { time, audit } = this.#fleet
    this.#noteIfAlone(node)
    const verdict = node.live.completeness(this.#fleet.now(node))
    const since = this.#syncingSince.get(node)
    if (verdict.state === 'syncing') return void this.#syncingSince.set(node, since ?? time)
    this.#syncingSince.delete(node)
    if (since !== undefined) audit.judge('first sync', () => this.#checkFirstSync(node, since))
    if (verdict.state === 'complete') {
      this.#unconfirmed.delete(node)
      this.#withStoredAge.delete(node)
      audit.judge('complete', () => this.#checkComplete(node))
    } else {
      const asOf = verdict.asOf - START_WALL_MS
      const errorMs = this.#clockErrorMs(node)
      const checkAsOf = (): void =>
        this.#checkAsOf(node, verdict.state, asOf, { 'as-of-clock': errorMs > 0 }, errorMs)
      audit.judge('complete-as-of', checkAsOf)
    }
  }

  /** A cloned disk has the time of its original. A member that has only a stored time tells its leaf an age by its own clock. */
  #clockErrorMs(node: SimNode): number {
    const { peers, mutations } = this.#fleet
    const hasStoredAge = this.#withStoredAge.has(node)
    const clocks = [node, ...(hasStoredAge ? peers : this.#causes.cloned)]
    const aheadMs = Math.max(...clocks.map((one) => mutations.aheadMs(one)))
    return hasStoredAge ? aheadMs + mutations.behindMs : aheadMs
  }

  #noteIfAlone(node: SimNode): void {
    if (this.#isAlone(node)) this.#aloneUntil.set(node, this.#fleet.time)
  }

  #isAlone(node: SimNode): boolean {
    const { roster, peers } = this.#fleet
    const { forgotten } = this.#causes
    const mayBeAlone = node.index === 0 || forgotten.size + roster.removed.size > 0
    if (roster.isNamed || isLeaf(node) || !mayBeAlone) return false
    const list = roster.lists.of(node)
    // A removal lists a member also where it was unknown.
    const isExpected = (one: SimNode): boolean => {
      if (one === node || roster.removed.has(one)) return false
      const entry = list.get(one.id)
      if (entry !== undefined) return !forgotten.has(one) || !entry.isForgotten
      return list.silent().some(({ record }) => record.peer === one.id) && !forgotten.has(one)
    }
    return !peers.some(isExpected)
  }

  #checkComplete(node: SimNode): void {
    const { isSkippingItems } = node.live.replica.memory
    check(!isSkippingItems, 'false complete', () => `${node.id} skips items`)
    // A restart ends a confirmation.
    const time = Math.max(this.#fleet.time - this.#momentMs, this.#startedAt.get(node)!)
    const lagMs = time - (this.#fleet.time - 2 * this.#momentMs)
    // The node measures that time by its own clocks.
    const earliest = isLeaf(node) ? time - lagMs : time
    let sleptMs = 0
    for (const { from, until } of this.#unseenSleeps.get(node) ?? [])
      if (until > earliest - sleptMs) sleptMs += until - from
    const excuses = { 'unseen-sleep': sleptMs > 0, 'leaf-lag': isLeaf(node) }
    this.#checkAsOf(node, 'complete', time, excuses, time - earliest + sleptMs)
  }

  #checkFirstSync(node: SimNode, since: number): void {
    const { audit, network, peers, running } = this.#fleet
    const hasOne = (time: number, mustBeSynced: boolean): boolean =>
      peers.some((peer) => peer !== node && this.#has(node, peer, time, mustBeSynced))
    this.#excuseMissing(node)
    if (hasOne(since, true)) return
    const linked = network.peersOf(node).filter(({ id }) => node.live.isGreeted(id))
    const isFounder = node === running[0]
    const earlier = since - this.#latencyMs
    const isExcused = audit.excuses({
      founder: isFounder && (linked.length === 0 || hasOne(earlier, false)),
      'in-transit': hasOne(earlier, true),
      // It has no room for what its leaves have written, and says so by `complete-as-of`.
      'lone-member':
        this.#causes.shortOfMemory.has(node) &&
        node.live.replica.memory.isSkippingItems &&
        isFounder &&
        peers.every((one) => one === node || isLeaf(one)),
    })
    check(isExcused, 'false end of first sync', () => {
      return `${node.id} lacks what its peers had at ${since}${this.#missingText(node)}`
    })
  }

  /** If one of `excuses` applies, the verdict may be true only of a time that is `slackMs` earlier. */
  #checkAsOf(node: SimNode, state: string, time: number, excuses: Excuses, slackMs: number): void {
    const { audit, peers, roster } = this.#fleet
    const members = peers.filter(({ role }) => role === 'member')
    const needed = Math.min(2, members.filter((one) => !roster.removed.has(one)).length)
    const isCoveredAt = (at: number): boolean => {
      let count = 0
      return needed === 0 || members.some((one) => this.#has(node, one, at) && ++count === needed)
    }
    const earliest = time - (firstOf(excuses) === undefined ? 0 : slackMs)
    const wasAlone = (one: SimNode): boolean =>
      (one === node || isLeaf(node)) && earliest <= (this.#aloneUntil.get(one) ?? -Infinity)
    audit.weaken({
      'as-of-clock': excuses['as-of-clock'] === true && slackMs > this.#momentMs,
      'lone-member': needed > 1 && members.some(wasAlone),
    })
    this.#excuseMissing(node)
    if (isCoveredAt(time)) return
    if (isCoveredAt(earliest)) return void audit.excuses(excuses)
    const covered = members.filter((one) => this.#has(node, one, earliest - this.#latencyAt(node)))
    const isExcused = audit.excuses({
      'in-transit': covered.length >= needed,
      'lone-member': covered.some(wasAlone),
    })
    check(isExcused, `false ${state}`, () => {
      const ids = covered.map(({ id }) => id).join()
      return `at ${this.#fleet.time} ${node.id} has only what [${ids}] had at ${time}${this.#missingText(node)}`
    })
  }

  /** Notes the values that the node misses, without those that an excuse covers. */
  #excuseMissing(node: SimNode): void {
    const { audit, mutations } = this.#fleet
    if (this.#missing.get(node)?.length === 0) return
    const missing = mutations.missingFrom(node, node.live.replica)
    const isExcused = (one: Mutation): boolean => audit.excuses(mutations.excusesOfMissing(one))
    this.#missing.set(
      node,
      missing.filter((one) => !isExcused(one)),
    )
  }

  #missingText(node: SimNode): string {
    const missing = this.#missing.get(node)!.slice(0, 3)
    return missing.map((one) => `; it misses ${short(one)} of ${one.item!.key}`).join('')
  }

  /** Whether `node` has all that `other` had at `time`, or at some later moment. */
  #has(node: SimNode, other: SimNode, time: number, mustBeSynced = false): boolean {
    const versions = this.#versions.get(other)
    if (versions === undefined) return !mustBeSynced
    const missing = this.#missing.get(node)!
    const lacksValue = ({ context }: Version): boolean =>
      missing.some(({ actor, counter }) => intervals.covers(context.get(actor), counter))
    return versions.some(
      (one) =>
        one.until >= time &&
        (!mustBeSynced || one.isSynced === true) &&
        (node === other || node.live.replica.context.includes(one.context)) &&
        !lacksValue(one),
    )
  }

  #record(node: SimNode): void {
    this.#missing.delete(node)
    const { context } = node.live.replica
    const versions = this.#versions.get(node) ?? [
      { until: 0, context: new CausalContext(quickHash).snapshot() },
    ]
    this.#versions.set(node, versions)
    versions.at(-1)!.until = this.#fleet.time
    versions.push({ until: Infinity, context: context.snapshot() })
  }
}
