/** No node raises an alarm of loss or damage without a cause. `workloads/commands.ts` judges EXTENSION_LOST. */
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import { toHex } from '../../../src/core/dots/bytes.ts'
import { peerHashOfActor } from '../../../src/core/dots/dot.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import { check } from '../../harness/checks/check-failure.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { Causes } from '../causes.ts'

export class AlarmChecker implements Observer {
  readonly #fleet: SimCluster
  readonly #causes: Causes
  /** A node has evicted by a wrong clock. What no peer had of that is lost (E19). */
  #hasRevoked = false
  /** Nodes that have received items in their first sync without knowing their watermarks. */
  readonly #syncedUnverified = new Set<SimNode>()

  constructor(fleet: SimCluster, causes: Causes) {
    this.#fleet = fleet
    this.#causes = causes
  }

  after(node: SimNode, _event: CoreEvent, effects: readonly CoreEffect[]): void {
    const { meta, replica } = node.live
    if (meta.completeAsOf === 0 && replica.size > 0 && !replica.watermarks.state.isVerified)
      this.#syncedUnverified.add(node)
    for (const effect of effects) {
      if (effect.type !== 'log') continue
      const { fields, level, message } = effect
      if (fields['code'] === 'EXPIRY_REVOKED') this.#causes.wasUnverified = this.#hasRevoked = true
      if (fields['whose'] === 'all') this.#causes.hasLostResets = true
      const hasCause = this.#hasCause(node, fields) ?? level !== 'error'
      check(hasCause, `false ${String(fields['code'])}`, () => `${node.id} logs: ${message}`)
    }
    if (node.live.replica.context.gapCount > 0 && !this.#mayBeLost) this.#checkDotsLost(node)
  }

  /** The count is of changes that no linked peer has, so it never includes those of a linked writer. */
  #checkDotsLost({ id, live }: SimNode): void {
    const linked = this.#fleet.peers
      .filter((peer) => live.isGreeted(peer.id))
      .map((peer) => this.#fleet.peerHashOf(peer))
    let most = 0
    for (const [actor, seen] of live.replica.context) {
      if (!linked.includes(peerHashOfActor(actor))) most += intervals.count(intervals.gaps(seen))
    }
    check(
      live.links.dotsLost() <= most,
      'false dotsLost',
      () => `${id} counts dots that a peer has`,
    )
  }

  get #mayBeUnverified(): boolean {
    const { hasAmnesia, wasUnverified } = this.#causes
    return hasAmnesia || wasUnverified || this.#fleet.sizes.actorsPerPull < SIZES.actorsPerPull
  }

  get #mayBeLost(): boolean {
    const { lostDisks, forgetting } = this.#causes
    return lostDisks.size + forgetting.size > 0 || this.#hasRevoked
  }

  /** Members that are cut off together are complete, so a reader that has moved to them takes their lag for a loss (L8). */
  #isAheadOfPartitionedUpstream({ live, member }: SimNode): boolean {
    if (member === undefined || (live.divergence?.changesAhead ?? 0) === 0) return false
    const list = this.#fleet.roster.lists.of(member)
    if (list === undefined) return false
    // A founder can be cut off before it has listed anybody.
    const hasUnlisted = this.#fleet.peers.some(({ id, isOn }) => isOn && list.get(id) === undefined)
    return hasUnlisted || list.expected().some(({ isReachable }) => !isReachable)
  }

  /** Undefined for a code that is no alarm. */
  #hasCause(node: SimNode, { code, actor }: Record<string, unknown>): boolean | undefined {
    const { lostDisks, forgetting, hasAmnesia, hasFalseClaims } = this.#causes
    switch (code) {
      case 'ORDER_BROKEN': {
        const isWriter = (one: SimNode): boolean =>
          String(actor).endsWith(toHex(this.#fleet.peerHashOf(one)))
        // Nobody waits for a writer that it has never heard of, or that is overdue (O9).
        const list = this.#fleet.roster.lists.of(node)
        const isUnexpected = (one: SimNode): boolean =>
          one !== node && (list.get(one.id)?.isOverdue ?? true)
        const excused = [...lostDisks, ...this.#fleet.peers.filter(isUnexpected)]
        return hasFalseClaims || this.#hasRevoked || forgetting.size > 0 || excused.some(isWriter)
      }
      case 'ORDER_PRESUMED':
        return this.#mayBeUnverified
      case 'REMOVALS_HELD':
      case 'REMOVALS_APPLIED':
        // Without watermarks, neither a restart nor a first sync knows how many mutations it has missed.
        if ((node.run > 1 || this.#syncedUnverified.has(node)) && this.#mayBeUnverified) return true
        // A full peer reports an overwrite whose value it has skipped as a removal.
        return hasAmnesia || this.#causes.shortOfMemory.size > 0
      case 'RANGE_DOUBTED':
      case 'RANGE_BELIEVED':
      case 'DOT_CONFLICT':
        return hasFalseClaims
      case 'STORE_ROLLED_BACK':
        return hasFalseClaims || lostDisks.has(node) || this.#causes.cloned.has(node)
      case 'DIVERGED':
        return this.#mayBeLost || this.#isAheadOfPartitionedUpstream(node)
      case 'EXPIRY_REVOKED':
        return this.#causes.hadWrongClock
      case 'EXTENSION_LOST':
        return true
      default:
        return undefined
    }
  }
}
