/**
 * A node stops waiting for a member only if it has never listed it, if an operator has said so, or after a silence of
 * `members.forgetAfter`. That then excuses what the manual says.
 */
import type { CoreEvent } from '../../../src/core/contract/events.ts'
import { check } from '../../harness/checks/check-failure.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { Causes } from '../causes.ts'

interface Contacts {
  /** The members that the node has ever listed. */
  listed: Set<string>
  /** When the latest message of each peer has arrived. */
  heardAt: Map<string, number>
  /** The members for which it did not wait after its latest event. */
  overdue: ReadonlySet<string>
}

export class TimeoutChecker implements Observer {
  readonly #fleet: SimCluster
  readonly #causes: Causes
  readonly #contacts: ReadonlyMap<SimNode, Contacts>

  constructor(fleet: SimCluster, causes: Causes) {
    this.#fleet = fleet
    this.#causes = causes
    this.#contacts = new Map(
      fleet.peers.map((node) => [
        node,
        { listed: new Set(), heardAt: new Map(), overdue: new Set() },
      ]),
    )
  }

  after(node: SimNode, event: CoreEvent): void {
    const { options, peers, roster, time } = this.#fleet
    const contacts = this.#contacts.get(node)
    if (contacts === undefined || options.isLegacy === true) return
    const list = roster.lists.of(node)
    if (event.type === 'message' && node.live.isGreeted(event.peer))
      contacts.heardAt.set(event.peer, time)
    if (contacts.listed.size < peers.length)
      for (const { record } of list.entries()) contacts.listed.add(record.peer)
    if (options.forgetAfterMs === undefined) return
    const overdue = [...list.entries()].filter(({ isOverdue }) => isOverdue)
    const before = contacts.overdue
    contacts.overdue = new Set([...overdue, ...list.silent()].map(({ record }) => record.peer))
    // A member that returns is heard before the list changes, so only the moment of giving up is judged.
    for (const member of peers.filter(({ id }) => contacts.overdue.has(id) && !before.has(id))) {
      check(
        this.hasGivenUp(node, member),
        'timed out early',
        () => `${node.id} no longer expects ${member.id}`,
      )
    }
    if (contacts.overdue.size > 0) this.#causes.forgetting.add(node)
  }

  /** A member list is saved with the members that it reaches, so a crash loses a contact that had not got so far. */
  stopped(node: SimNode): void {
    const { heardAt } = this.#contacts.get(node) ?? {}
    for (const [peer] of this.#fleet.options.isLegacy === true ? [] : (heardAt ?? [])) {
      const isLinking = node.engine?.isGreeted(peer) === true
      if (isLinking && this.#fleet.roster.lists.of(node).get(peer)?.isReachable !== true)
        heardAt!.delete(peer)
      // The list of a named map is not stored, so a restarted node takes the silence from any peer.
      else if (this.#fleet.roster.lists.of(node).hasHolders) {
        const others = [...this.#contacts].filter(([{ id }]) => id !== peer)
        heardAt!.set(peer, Math.min(...others.map(([, one]) => one.heardAt.get(peer) ?? 0)))
      }
    }
  }

  /** Whether the node does not wait for that member, and has a cause that the simulator knows of. */
  hasGivenUp(node: SimNode, member: SimNode): boolean {
    const { options, roster, time } = this.#fleet
    const entry = roster.lists.of(node).get(member.id)
    if (entry !== undefined && !entry.isOverdue && !entry.isForgotten) return false
    const { listed, heardAt } = this.#contacts.get(node)!
    const { forgetting, forgotten, clockErrorMs } = this.#causes
    const silentMs = time - (heardAt.get(member.id) ?? 0)
    return (
      !listed.has(member.id) ||
      roster.removed.has(member) ||
      (forgetting.has(node) && forgotten.has(member)) ||
      silentMs + 2 * clockErrorMs >= (options.forgetAfterMs ?? Infinity)
    )
  }
}
