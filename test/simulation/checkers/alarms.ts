/** No node raises an alarm of loss or damage without a cause. `workloads/commands.ts` judges EXTENSION_LOST. */
import { toHex } from '../../../src/core/dots/bytes.ts'
import { peerHashOfActor } from '../../../src/core/dots/dot.ts'
import type { Dot } from '../../../src/core/dots/dot.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import { firstOf } from '../../harness/checks/audit.ts'
import type { Excuses } from '../../harness/checks/audit.ts'
import { check } from '../../harness/checks/check-failure.ts'
import { replicaOf } from '../../harness/checks/holdings.ts'
import { covers } from '../../harness/checks/mutations.ts'
import type { Mutation } from '../../harness/checks/mutations.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { Causes } from '../causes.ts'
import type { TimeoutChecker } from './timeouts.ts'

export class AlarmChecker implements Observer {
  readonly #fleet: SimCluster
  readonly #causes: Causes
  readonly #timeouts: TimeoutChecker

  constructor(fleet: SimCluster, causes: Causes, timeouts: TimeoutChecker) {
    this.#fleet = fleet
    this.#causes = causes
    this.#timeouts = timeouts
  }

  after(node: SimNode, _event: CoreEvent, effects: readonly CoreEffect[]): void {
    const { audit } = this.#fleet
    for (const effect of effects) {
      if (effect.type !== 'log') continue
      const { fields, level, message } = effect
      if (fields['code'] === 'EXPIRY_REVOKED') this.#causes.strike()
      const causes = this.#causesOf(node, fields)
      if (fields['code'] === 'EXTENSION_LOST' || (causes === undefined && level !== 'error'))
        continue
      const hasCause = audit.excusesFor('alarms', causes ?? {})
      check(hasCause, `false ${String(fields['code'])}`, () => `${node.id} logs: ${message}`)
    }
    if (node.live.replica.context.gapCount > 0)
      audit.judge('alarms', () => this.#checkDotsLost(node))
  }

  /** The count is of changes that no linked peer has, so it never includes those of a linked writer. */
  #checkDotsLost({ id, live }: SimNode): void {
    const { audit, mutations, peers } = this.#fleet
    const linked = peers.filter((peer) => live.isGreeted(peer.id))
    const gapped = [...live.replica.context].flatMap(([actor, seen]) => {
      const gaps = intervals.gaps(seen)
      const isWriter = (one: SimNode): boolean =>
        this.#fleet.peerHashOf(one) === peerHashOfActor(actor)
      return gaps.length === 0 ? [] : [{ actor, gaps, writer: linked.find(isWriter) }]
    })
    let excess = live.links.dotsLost()
    for (const { gaps, writer } of gapped) if (writer === undefined) excess -= intervals.count(gaps)
    for (const { actor, gaps, writer } of gapped) {
      if (excess <= 0 || writer === undefined) continue
      const lacked = mutations.of(actor).filter(({ counter }) => intervals.covers(gaps, counter))
      const isExcused = audit.excuses({
        'lost-disk': this.#causes.lostDisks.has(writer),
        ...mutations.excusesOfActor(actor),
        ...mutations.excusesOf(...lacked),
      })
      if (isExcused) excess -= intervals.count(gaps)
    }
    check(excess <= 0, 'false dotsLost', () => `${id} counts dots that a peer has`)
  }

  get #mayBeUnverified(): boolean {
    // Each fault of an incident can take the watermarks of a node, and a pull passes that on.
    return (
      this.#causes.incident !== undefined || this.#fleet.nodes.some((node) => node.pullsInParts)
    )
  }

  #actorOf(hex: unknown): string {
    return Buffer.from(String(hex), 'hex').toString('latin1')
  }

  /** The writes that it names must be of a writer that a fault has struck. */
  #causesOfBrokenOrder(node: SimNode, { actor: hex, from, to }: Record<string, unknown>): Excuses {
    const { mutations, peers } = this.#fleet
    const writer = peers.find((one) => String(hex).endsWith(toHex(this.#fleet.peerHashOf(one))))
    const actor = this.#actorOf(hex)
    const named = mutations.of(actor).slice(Number(from), Number(to) + 1)
    return {
      'lost-disk': writer !== undefined && this.#causes.lostDisks.has(writer),
      'silent-member':
        writer !== undefined && writer !== node && this.#timeouts.hasGivenUp(node, writer),
      ...mutations.excusesOfActor(actor),
      ...mutations.excusesOf(...named),
    }
  }

  /**
   * Whether the node has lost data, holds back the removal of an item of which it knows no true delete, or has spent the credit of
   * a true delete on an item that a peer has lost.
   */
  #lacksProof(node: SimNode): boolean {
    const { mutations } = this.#fleet
    const isUnproven = (item: Dot): boolean =>
      firstOf(mutations.excusesOfRemoval(item)) !== undefined ||
      mutations.get(item)?.supersededBy.some((by) => covers(node, by)) !== true
    const held = node.live.removalsHeld(Infinity).flatMap(({ items }) => items)
    const isLostAtPeer = (one: Mutation): boolean =>
      one.item !== undefined &&
      mutations.falseClaimOf(one) === 'bad-memory' &&
      covers(node, one) &&
      !one.supersededBy.some((by) => covers(node, by))
    return (
      this.#causes.incident?.amnesic.has(node) === true ||
      held.some(isUnproven) ||
      (node.live.counters()['removalsUnproven'] !== undefined && mutations.all.some(isLostAtPeer))
    )
  }

  /** Whether a reader has a write that its member lacks, and no path without a full daemon leads from that member to the writer. */
  #isAheadByAbsentWriter(reader: SimNode): boolean {
    const { mutations, network } = this.#fleet
    const reached = new Set([reader.member!])
    for (const one of reached) {
      if (one.isOn && one.live.replica.memory.isSkippingItems) continue
      for (const peer of network.peersOf(one)) if (peer.role !== 'reader') reached.add(peer)
    }
    return (
      reader.member!.isOn &&
      mutations.all.some(
        (one) => !reached.has(one.writer) && covers(reader, one) && !covers(reader.member!, one),
      )
    )
  }

  /** The node must lack a write of its own. */
  #causesOfRollback(node: SimNode): Excuses {
    const { mutations } = this.#fleet
    const { lostDisks, cloned } = this.#causes
    const actors = mutations.actorsOf(node)
    const lacks = actors.some((actor) => mutations.of(actor).some((one) => !covers(node, one)))
    return Object.assign(
      { 'lost-disk': lacks && lostDisks.has(node), 'reused-dots': lacks && cloned.has(node) },
      ...actors.map((actor) => mutations.excusesOfActor(actor)),
    )
  }

  /** A fault must have struck the reader, or a write in which it differs from its member. */
  #causesOfDivergence(reader: SimNode): Excuses {
    const { mutations } = this.#fleet
    const { lostDisks, incident } = this.#causes
    const [own, theirs] = [reader.live.replica, replicaOf(reader.member!)]
    const differs = ({ actor, counter }: Dot): boolean =>
      own.context.covers(actor, counter) &&
      (!theirs.context.covers(actor, counter) ||
        own.held(actor, counter)?.lane0 !== theirs.held(actor, counter)?.lane0)
    const writes = mutations.all.filter(differs).flatMap((one) => [one, ...one.supersededBy])
    const overclaimed = [...own.context].filter(([actor, dots]) => {
      return intervals.subtract(dots, theirs.context.get(actor)).length > 0
    })
    // The actors that had ended before the run have no mutations, and no writer but the member's disk.
    const hasLostOldActors =
      lostDisks.has(reader.member!) &&
      overclaimed.some(([actor]) => mutations.of(actor).length === 0)
    return {
      'holder-away': this.#isAheadByAbsentWriter(reader),
      'reader-diverged':
        incident?.amnesic.has(reader) === true
          ? writes.length + overclaimed.length > 0
          : hasLostOldActors || writes.some(({ writer }) => lostDisks.has(writer)),
      ...mutations.excusesOf(...writes),
      ...Object.assign({}, ...overclaimed.map(([actor]) => mutations.excusesOfActor(actor))),
    }
  }

  /** Undefined for a code that is no alarm. */
  #causesOf(node: SimNode, fields: Record<string, unknown>): Excuses | undefined {
    const { hasRecentAmnesia: hasAmnesia } = this.#causes
    const { mutations } = this.#fleet
    switch (fields['code']) {
      case 'ORDER_BROKEN':
        return this.#causesOfBrokenOrder(node, fields)
      case 'ORDER_PRESUMED':
        return { 'order-presumed': this.#mayBeUnverified }
      case 'REMOVALS_HELD':
      case 'REMOVALS_APPLIED':
        return {
          'unproven-deletes':
            hasAmnesia && (fields['code'] === 'REMOVALS_APPLIED' || this.#lacksProof(node)),
        }
      case 'RANGE_DOUBTED':
      case 'RANGE_BELIEVED':
        return mutations.excusesOfActor(this.#actorOf(fields['actor']))
      case 'DOT_CONFLICT':
        return mutations.excusesOfActor(this.#actorOf(String(fields['dot']).split(':')[0]))
      case 'STORE_ROLLED_BACK':
        return this.#causesOfRollback(node)
      case 'DIVERGED':
        return this.#causesOfDivergence(node)
      case 'EXPIRY_REVOKED':
        return { 'freed-early': mutations.mayEvictEarly(node) }
      default:
        return undefined
    }
  }
}
