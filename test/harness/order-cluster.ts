/** A small simulated fleet under the oracle of the order of writes. */
import assert from 'node:assert/strict'
import type { LocalMutation } from '../../src/core/data-types/write/put-delete.ts'
import type { CoreEffect } from '../../src/core/contract/events.ts'
import { OrderOracle } from './checks/order.ts'
import { SimCluster } from './fleet.ts'
import type { FleetOptions, SimNode } from './fleet.ts'

export const MINUTE_MS = 60_000
export const put = (key: string, bytes = 1): LocalMutation => ({
  op: 'put',
  key,
  value: new Uint8Array(bytes),
})
export const del = (key: string): LocalMutation => ({ op: 'delete', key })

export class OrderCluster extends SimCluster {
  readonly oracle = new OrderOracle(this)
  readonly effects: { node: SimNode; effect: CoreEffect }[] = []
  readonly a = this.nodes[0]!
  readonly b = this.nodes[1]!
  readonly c = this.nodes[2]!

  constructor(options: Partial<FleetOptions> = {}, prepare?: (world: OrderCluster) => void) {
    super({ seed: 1, nodes: 2, trace: false, ...options })
    this.observers.push({
      after: (node, _event, effects) =>
        this.effects.push(...effects.map((effect) => ({ node, effect }))),
    })
    prepare?.(this)
    this.startAll()
    this.pass(3_000)
  }

  do(node: SimNode, ...mutations: LocalMutation[]): void {
    this.write(node, mutations)
    this.pass(50)
  }

  /** A write whose gossip is lost. */
  lose(node: SimNode, ...mutations: LocalMutation[]): void {
    this.faults.gossipLoss = 1
    this.do(node, ...mutations)
    this.faults.gossipLoss = 0
  }

  /** Hands `to` the latest gossip of `author`, as a relay would that has missed the earlier. */
  gossipsLatest(author: SimNode, to: SimNode): void {
    const own = this.effects.flatMap(({ node, effect }) => (node === author ? effect : []))
    const { bytes } = own.findLast((effect) => effect.type === 'publish')!
    this.take(to, { id: -1, author, bytes, isPubsub: false }, author)
    this.pass(50)
  }

  keys({ live }: SimNode): string[] {
    return Array.from(live.replica.fromKey(''), ({ key }) => key)
  }

  order(node: SimNode) {
    return node.live.status(this.now(node)).order
  }

  shows(node: SimNode, keys: string[], withinMs = MINUTE_MS): void {
    this.until(() => this.keys(node).join() === keys.join(), withinMs)
    assert.deepEqual(this.keys(node), keys)
  }

  returnsToOrder(node: SimNode, withinMs = MINUTE_MS): void {
    assert.ok(
      this.until(() => this.order(node).state === 'kept', withinMs),
      this.order(node).state,
    )
  }

  logged(node: SimNode): unknown[] {
    return this.effects.flatMap((one) =>
      one.node === node && one.effect.type === 'log' ? (one.effect.fields['code'] ?? []) : [],
    )
  }

  /** `missing` of the answer to a question; undefined while there is none. */
  awaited(id: number): number | undefined {
    const answers = this.effects.map(({ effect }) => effect).filter((one) => one.type === 'awaited')
    return answers.find((one) => one.id === id)?.missing
  }
}
