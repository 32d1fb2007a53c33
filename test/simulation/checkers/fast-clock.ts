/** What a single node collects because its clock is fast stays on its peers until it really expires (E19). */
import { isExpiryRecordSubkey, userKeyOf } from '../../../src/core/data-types/keys/subkeys.ts'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import { keyIncarnationIdOf } from '../../../src/core/data-types/incarnations/key-incarnation.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import { dotToLookupKey } from '../../../src/core/items/item.ts'
import type { Dot, Item } from '../../../src/core/items/item.ts'
import type { Replica } from '../../../src/core/map/replica.ts'
import { readBatch } from '../../harness/checks/batch-account.ts'
import { check } from '../../harness/checks/check-failure.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import { short } from '../../harness/fleet-text.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import { START_WALL_MS } from '../../harness/sim-node.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { Causes } from '../causes.ts'

export class FastClockChecker implements Observer {
  readonly #fleet: SimCluster
  readonly #causes: Causes
  /** The latest time that each clock has shown while it was ahead. */
  readonly #fastWalls = new Map<SimNode, number>()
  /** The deadlines of the items that were collected too early, by their dots. */
  readonly #early = new Map<string, number>()

  constructor(fleet: SimCluster, causes: Causes) {
    this.#fleet = fleet
    this.#causes = causes
  }

  /** Whether no clock within `expiry.skew` of the true time has reached a deadline. */
  #isFuture(deadline: number): boolean {
    return deadline > START_WALL_MS + this.#fleet.time + 2 * this.#fleet.settings.expiry.skew
  }

  before(node: SimNode): void {
    const { wall } = this.#fleet.now(node)
    if (wall > Math.max(START_WALL_MS + this.#fleet.time, this.#fastWalls.get(node) ?? 0))
      this.#fastWalls.set(node, wall)
  }

  wrote(node: SimNode, deltas: readonly Delta[]): void {
    const { replica } = node.live
    for (const { supersedes, isCollected } of deltas) {
      for (const dot of supersedes) {
        const item = isCollected === true ? replica.held(dot.actor, dot.counter) : undefined
        const isValue = item !== undefined && !isExpiryRecordSubkey(item.key)
        const deadline = isValue ? deadlineOfIncarnation(replica, item) : 0
        // An item that any other write has removed may go.
        this.#early.set(
          dotToLookupKey(dot),
          Math.min(deadline, this.#early.get(dotToLookupKey(dot)) ?? Infinity),
        )
      }
    }
  }

  after(node: SimNode, _event: CoreEvent, effects: readonly CoreEffect[]): void {
    if (this.#fastWalls.size === 0 || node.role === 'reader') return
    for (const effect of effects) {
      for (const dot of effect.type === 'commit' ? readBatch(effect.batch, 0).deletes : [])
        this.#checkRemoval(node, dot)
    }
  }

  #checkRemoval(node: SimNode, dot: Dot): void {
    const { audit, settings } = this.#fleet
    const deadline = this.#early.get(dotToLookupKey(dot)) ?? 0
    const isLive = this.#isFuture(deadline)
    const hasReached = (one: SimNode): boolean =>
      (this.#fastWalls.get(one) ?? 0) >= deadline - settings.expiry.skew
    if (isLive && hasReached(node)) return
    const mayRemove = (): boolean =>
      audit.excuses({
        'wrong-clock': [...this.#fastWalls.keys()].filter(hasReached).length > 1,
        'after-amnesia': this.#causes.hasRecentAmnesia,
      })
    const message = (): string => `${node.id} removes ${short(dot)}, which has not expired`
    audit.judge('fast clock', () => check(!isLive || mayRemove(), 'fast clock', message))
  }
}

function deadlineOfIncarnation({ incarnations }: Replica, item: Item): number {
  const [key, id] = [userKeyOf(item.key), keyIncarnationIdOf(item)]
  return incarnations.get(key, id)?.deadline ?? (incarnations.hasLoneItem(key, id) ? Infinity : 0)
}
