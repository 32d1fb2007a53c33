/**
 * Compares each node's completeness with the contexts that the others really had.
 *
 * - A first sync has ended only if the node has all that a complete peer had since that sync began.
 * - `complete` means that it has all that two members had a moment ago, or the only member. A
 *   member counts as one of them itself; a leaf never does.
 * - `complete-as-of` means the same of the time that it names.
 */
import { CausalContext } from '../../../src/core/dots/context.ts'
import type { CausalContextSnapshot } from '../../../src/core/dots/context.ts'
import type { CoreEvent } from '../../../src/core/contract/events.ts'
import { check } from '../../harness/checks/check-failure.ts'
import type { Observer } from '../../harness/fleet-options.ts'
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
  readonly #versions = new Map<SimNode, Version[]>()
  readonly #checkAt = new Map<SimNode, number>()
  readonly #syncingSince = new Map<SimNode, number>()

  /** Until then the founder knew of no other member, and was the whole fleet. */
  #aloneUntil = 0

  constructor(fleet: SimCluster, causes: Causes, world: World) {
    this.#fleet = fleet
    this.#causes = causes
    this.#momentMs = MOMENT_INTERVALS * intervalOf(world)
    this.#latencyMs = 5_000 + 2 * (world.faults.linkDelay[1] + world.faults.commitTime[1])
  }

  started(node: SimNode): void {
    this.#record(node)
    this.#syncingSince.delete(node)
  }

  after(node: SimNode, event: CoreEvent): void {
    const { time } = this.#fleet
    if (event.type === 'committed') this.#record(node)
    const isSynced = node.live.meta.completeAsOf > 0
    if (isSynced) this.#versions.get(node)!.at(-1)!.isSynced = true
    else this.hasSeenSyncing = true
    if (node.index === 0 && this.#isFounderAlone(node)) this.#aloneUntil = time
    // A founder can return to `syncing`. A later check would take that sync to begin too late.
    const isDue =
      !isSynced || this.#syncingSince.has(node) || time >= (this.#checkAt.get(node) ?? 0)
    if (!isDue || this.#causes.hasFalseClaims) return
    this.#checkAt.set(node, time + CHECK_EVERY_MS)
    this.check(node)
  }

  check(node: SimNode): void {
    const { time } = this.#fleet
    const verdict = node.live.completeness(this.#fleet.now(node))
    const since = this.#syncingSince.get(node)
    if (verdict.state === 'syncing') return void this.#syncingSince.set(node, since ?? time)
    this.#syncingSince.delete(node)
    // A founder returns to `syncing` when a pull opens, on a slow link long after its snapshot.
    const asOf = node.index === 0 && 'asOf' in verdict ? verdict.asOf - START_WALL_MS : Infinity
    if (since !== undefined) this.#checkFirstSync(node, Math.min(since, asOf))
    // A founder with an empty disk takes itself for the whole fleet until it meets a peer.
    if (this.#causes.lostDisks.has(this.#fleet.nodes[0]!) || this.#causes.forgetting.size > 0)
      return
    if (verdict.state === 'complete') {
      check(
        !node.live.replica.memory.isSkippingItems,
        'false complete',
        () => `${node.id} skips items`,
      )
      const hops = node.role === 'member' ? 1 : 2
      this.#checkAsOf(node, time - hops * this.#momentMs, verdict.state)
    } else if (!this.#causes.hadWrongClock && !this.#causes.hasAmnesia) {
      this.#checkAsOf(node, verdict.asOf - START_WALL_MS, verdict.state)
    }
  }

  #isFounderAlone(founder: SimNode): boolean {
    const { roster } = this.#fleet
    if (roster.isNamed) return false
    // A removal lists a member also where it was unknown.
    const known = this.#fleet.peers.filter(({ id }) => roster.lists.of(founder).get(id))
    return known.every((one) => one === founder || roster.removed.has(one))
  }

  #checkFirstSync(node: SimNode, since: number): void {
    const linked = this.#fleet.network.peersOf(node).filter(({ id }) => node.live.isGreeted(id))
    // The first node may found the map when it has all that its peers have, complete or not.
    const isFounder = node === this.#fleet.running[0]
    const isSynced =
      linked.length === 0 ||
      // The only member has no room for the writes of its leaves. It says `complete-as-of`.
      (isFounder && node.live.replica.memory.isSkippingItems && linked.every(isLeaf)) ||
      this.#fleet.peers.some((peer) => peer !== node && this.#covers(node, peer, since, !isFounder))
    check(
      isSynced,
      'false end of first sync',
      () => `${node.id} lacks what its peers had at ${since}`,
    )
  }

  #checkAsOf(node: SimNode, time: number, state: string): void {
    const members = this.#fleet.peers.filter(({ role }) => role === 'member')
    const remaining = members.filter((one) => !this.#fleet.roster.removed.has(one))
    if (time <= this.#aloneUntil || this.#isFounderAlone(members[0]!)) return
    const covered = members.filter((member) => this.#covers(node, member, time))
    check(covered.length >= Math.min(2, remaining.length), `false ${state}`, () => {
      return `at ${this.#fleet.time} ${node.id} has only what [${covered.map(({ id }) => id).join()}] had at ${time}`
    })
  }

  /** Whether `node` has all that `other` had at `time`, or at some later moment. */
  #covers(node: SimNode, other: SimNode, time: number, mustBeSynced = false): boolean {
    const versions = this.#versions.get(other)
    if (versions === undefined || node === other) return !mustBeSynced
    const { context } = node.live.replica
    return versions.some(
      (one) =>
        one.until >= time - this.#latencyMs &&
        (!mustBeSynced || one.isSynced === true) &&
        context.includes(one.context),
    )
  }

  #record(node: SimNode): void {
    const { context } = node.live.replica
    const versions = this.#versions.get(node) ?? [
      { until: 0, context: new CausalContext(quickHash).snapshot() },
    ]
    this.#versions.set(node, versions)
    versions.at(-1)!.until = this.#fleet.time
    versions.push({ until: Infinity, context: context.snapshot() })
  }
}
