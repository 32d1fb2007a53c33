/** A reader makes no dot (L6), and nothing that it sends makes its member do more than respond, or ask its peers for a session (L5). */
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import { readBatch } from '../../harness/checks/batch-account.ts'
import { check } from '../../harness/checks/check-failure.ts'
import { isUpkeep } from '../../harness/checks/recorder.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import { eventText } from '../../harness/fleet-text.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import type { SimNode } from '../../harness/sim-node.ts'

export class ReaderChecker implements Observer {
  readonly #fleet: SimCluster
  readonly #readers: ReadonlySet<string>
  /** Nodes that have had no event since their start. */
  readonly #unwoken = new Set<SimNode>()
  /** Whether the event under way has deleted items for which no client has asked. */
  #hasEvicted = false

  constructor(fleet: SimCluster) {
    this.#fleet = fleet
    this.#readers = new Set(fleet.readers.map(({ id }) => id))
  }

  started(node: SimNode): void {
    this.#unwoken.add(node)
  }

  before(): void {
    this.#hasEvicted = false
  }

  wrote(_node: SimNode, deltas: readonly Delta[]): void {
    this.#hasEvicted ||= isUpkeep(deltas) && deltas.every(({ item }) => item === undefined)
  }

  after(node: SimNode, event: CoreEvent, effects: readonly CoreEffect[]): void {
    if (node.role === 'reader')
      return check(node.live.actor === undefined, 'dots', () => `${node.id} writes`)
    // Any event runs the timers that are due, and the first one the upkeep of what was loaded.
    const isDue =
      this.#unwoken.delete(node) || node.tickAt <= this.#fleet.time || node.tickAt === Infinity
    if (!('peer' in event) || !this.#readers.has(event.peer)) return
    const { audit } = this.#fleet
    const isOfSession = event.type === 'message' && eventText(event).startsWith('sessionAsk')
    const checkEffect = (effect: CoreEffect): void => {
      if (this.#isHarmless(effect) || (isOfSession && effect.type === 'send')) return
      const isExcused = audit.excuses({
        // A full member looks for something to evict after any event.
        evicts:
          effect.type === 'commit' && this.#hasEvicted && node.live.replica.memory.isSkippingItems,
        'bulk-message': effect.type === 'send' && effect.lane === 'bulk',
      })
      check(isExcused, 'influence', () => `${event.peer} makes ${node.id} ${effect.type}`)
    }
    audit.judge('influence', () => effects.forEach(checkEffect), { 'timer-due': isDue })
  }

  #isHarmless(effect: CoreEffect): boolean {
    if (effect.type !== 'commit')
      return effect.type !== 'publish' && (!('peer' in effect) || this.#readers.has(effect.peer))
    const { items, deletes, context } = readBatch(effect.batch, 0)
    return items.length + deletes.length + context.length === 0
  }
}
