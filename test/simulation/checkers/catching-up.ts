/** A node that keeps order gives that up only for a cause that docs/concepts/order.md lists, and that holds for it at that moment. */
import type { CoreEvent } from '../../../src/core/contract/events.ts'
import { holdBackTimeoutMs } from '../../../src/core/contract/settings.ts'
import type { CausalContextSnapshot } from '../../../src/core/dots/context.ts'
import { check } from '../../harness/checks/check-failure.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { Causes } from '../causes.ts'
import type { World } from '../scenario.ts'

export class CatchingUpChecker implements Observer {
  readonly #fleet: SimCluster
  readonly #causes: Causes
  /** The context of each node that has kept order up to the commit that ends now. */
  readonly #keptWith = new Map<SimNode, CausalContextSnapshot>()
  /** The latest time at which each node did not say `kept`, or sent corrupt data. */
  readonly #unreliableAt = new Map<SimNode, number>()
  /** The latest time at which each node was in its first sync. */
  readonly #syncingAt = new Map<SimNode, number>()
  readonly #hasShortLogs: boolean

  constructor(fleet: SimCluster, causes: Causes, world: World) {
    this.#hasShortLogs = world.logBytes !== undefined
    this.#fleet = fleet
    this.#causes = causes
  }

  before(node: SimNode, event: CoreEvent): void {
    const { context, watermarks } = node.live.replica
    const { time } = this.#fleet
    if (!watermarks.isOrderGuaranteed || node.corrupts !== undefined)
      this.#unreliableAt.set(node, time)
    if (node.live.meta.completeAsOf === 0) this.#syncingAt.set(node, time)
    if (watermarks.isOrderGuaranteed && event.type === 'committed')
      this.#keptWith.set(node, context.snapshot())
  }

  after(node: SimNode): void {
    const context = this.#keptWith.get(node)
    this.#keptWith.delete(node)
    if (context === undefined || node.live.replica.watermarks.verdict !== 'catching-up') return
    check(
      this.#fleet.audit.excusesFor('recovery', { 'may-catch-up': this.#hasCause(node, context) }),
      'order given up',
      () => `${node.id} has no cause`,
    )
  }

  #hasCause(node: SimNode, context: CausalContextSnapshot): boolean {
    const { mutations, poisonedKey, settings, sizes, time } = this.#fleet
    const { incident, shortOfMemory, clockErrorMs } = this.#causes
    const lacked = mutations.all.find(({ actor, counter }) => !context.covers(actor, counter))
    const lacksSince = lacked?.at ?? time
    return (
      // A session that began during a first sync is not atomic, and its peer may answer late.
      (this.#syncingAt.get(node) ?? -Infinity) >= lacksSince - settings.repair.sessionTimeout ||
      incident !== undefined ||
      poisonedKey !== undefined ||
      // The node is full, or the log of its peer does not reach back.
      shortOfMemory.size > 0 ||
      this.#hasShortLogs ||
      // So few changes are too many for one commit.
      sizes.atomic !== undefined ||
      node.pullsInParts ||
      time - lacksSince + clockErrorMs >= holdBackTimeoutMs(settings) ||
      // A pull passes on what the responder shows out of order, and leaves a corrupt item out.
      [...this.#unreliableAt].some(([other, at]) => other !== node && at >= lacksSince)
    )
  }
}
