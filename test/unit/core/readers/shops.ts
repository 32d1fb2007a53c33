/** A simulated fleet of members with readers, and short ways to use it. */
import assert from 'node:assert/strict'
import type { CoreResponse, CoreRequest } from '../../../../src/core/contract/core-requests.ts'
import type { CoreEffect } from '../../../../src/core/contract/events.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'
import type { FleetShape } from '../../../harness/redis-fleet.ts'
import { elementsText } from '../../../harness/redis-model.ts'
import type { SimNode } from '../../../harness/fleet.ts'

export const MINUTE_MS = 60_000

export class Shops extends RedisFleet {
  /** All effects since the fleet has formed. */
  readonly effects: { node: SimNode; effect: CoreEffect }[] = []

  constructor(shape: Partial<FleetShape> = {}) {
    super({ seed: 1, nodes: 2, readers: 1, ...shape })
    this.form()
    this.pass(5_000)
    this.observers.push({
      after: (node, _event, effects) => {
        for (const effect of effects) this.effects.push({ node, effect })
      },
    })
  }

  get hub(): SimNode {
    return this.nodes[0]!
  }

  get shop(): SimNode {
    return this.readers[0]!
  }

  /** Runs Redis commands one by one, and lets gossip deliver them. */
  run(node: SimNode, ...lines: string[]): void {
    for (const line of lines) this.send(node, [line.split(' ')], () => undefined)
    this.pass(200)
  }

  /** Writes the keys `k0`, `k1` and so on. */
  fill(count: number, value = 'v'): void {
    this.run(this.hub, ...Array.from({ length: count }, (_, at) => `SET k${at} ${value}`))
  }

  read(node: SimNode, key: string): string {
    return elementsText(this.view(node, key))
  }

  completeness(node: SimNode): string {
    return node.live.completeness(this.now(node)).state
  }

  effectsOf<T extends CoreEffect['type']>(
    node: SimNode,
    type: T,
  ): Extract<CoreEffect, { type: T }>[] {
    const all = this.effects.flatMap((one) => (one.node === node ? [one.effect] : []))
    return all.filter((effect): effect is Extract<CoreEffect, { type: T }> => effect.type === type)
  }

  answer<Q extends CoreRequest>(node: SimNode, question: Q): CoreResponse<Q['type']> {
    const id = this.ask(node, (next) => ({ ...question, id: next }))
    const find = (): CoreEffect | undefined =>
      this.effects.findLast(({ effect }) => 'id' in effect && effect.id === id)?.effect
    assert.ok(
      this.until(() => find() !== undefined, 2 * MINUTE_MS),
      'there is an answer',
    )
    return find() as CoreResponse<Q['type']>
  }

  /** Returns a function that puts all members back to this moment, as a restore from backups does. */
  backUp(): () => void {
    const images = this.peers.map((node) => node.disk.image())
    return () => {
      for (const [at, node] of this.peers.entries()) {
        this.crash(node)
        this.replaceDisk(node, images[at])
      }
      for (const node of this.peers) this.restart(node)
    }
  }
}
