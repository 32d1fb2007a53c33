/** A watcher of every key on each node. It reads a key when it is told of a change, and so must always know what reads show. */
import type { CoreEffect } from '../../../src/core/contract/events.ts'
import { userKeyOf } from '../../../src/core/data-types/keys/subkeys.ts'
import { check } from '../../harness/checks/check-failure.ts'
import type { SimNode } from '../../harness/fleet.ts'
import type { RedisFleet } from '../../harness/redis-fleet.ts'
import { elementsText } from '../../harness/redis-model.ts'

export class Watchers {
  readonly #fleet: RedisFleet
  readonly #values = new Map<SimNode, Map<string, string>>()
  /** No client writes, so only garbage collection changes the map. */
  isQuiet = false

  constructor(fleet: RedisFleet) {
    this.#fleet = fleet
  }

  /** The watcher of a node that has crashed begins again. */
  crashed(node: SimNode): void {
    this.#values.delete(node)
  }

  /** After an event of the node. */
  check(
    node: SimNode,
    keys: readonly string[],
    effects: readonly CoreEffect[],
    isCommit: boolean,
  ): void {
    const names = effects.flatMap((effect) => (effect.type === 'changed' ? [...effect.keys] : []))
    const notified = new Set(names.map(userKeyOf))
    const values = this.#values.get(node) ?? new Map<string, string>()
    this.#values.set(node, values)
    for (const key of keys) {
      const [before, now] = [values.get(key), elementsText(this.#fleet.view(node, key))]
      values.set(key, now)
      if (before === undefined) continue
      check(now === before || notified.has(key), 'no event', () => {
        return `${key} on ${node.id} went from ${before} to ${now}`
      })
      check(
        !this.isQuiet || !isCommit || before !== 'nil' || !notified.has(key),
        'event after expiry',
        () => {
          return `${node.id} reports a change of ${key}, which had expired`
        },
      )
    }
  }
}
