/** A small named map with two members, in which a test speaks for the writing leaf. */
import type { CoreEffect } from '../../src/core/contract/events.ts'
import type { Delta } from '../../src/core/map/delta.ts'
import { encodeLinkMessage } from '../../src/core/wire/link.ts'
import type { LinkBodies, LinkType } from '../../src/core/wire/link.ts'
import { RedisFleet } from './redis-fleet.ts'
import type { SimNode } from './fleet.ts'

export const MAP_BYTES = 1024 * 1024

export class WritingLeafFixture {
  readonly fleet: RedisFleet
  readonly member: SimNode
  readonly other: SimNode
  readonly leaf: SimNode
  /** Of the two members. */
  readonly effects: CoreEffect[] = []

  constructor(seed = 1) {
    this.fleet = new RedisFleet({ seed, nodes: 3, writers: 1 })
    ;[this.member, this.other, this.leaf] = this.fleet.nodes as [SimNode, SimNode, SimNode]
    // The checks of the simulator hold only among honest peers.
    this.fleet.observers.length = 0
    this.fleet.observers.push({
      started: ({ live }) => live.replica.memory.set({ writes: MAP_BYTES, peers: MAP_BYTES }),
      after: (node, _event, effects) => {
        if (node !== this.leaf) this.effects.push(...effects)
      },
    })
    this.fleet.form()
  }

  say<T extends LinkType>(type: T, body: LinkBodies[T]): void {
    this.sayBytes(encodeLinkMessage(type, body))
  }

  sayBytes(bytes: Uint8Array): void {
    this.fleet.dispatch(this.member, { type: 'message', peer: this.leaf.id, bytes })
  }

  gossip(deltas: Delta[]): void {
    const bytes = deltas.reduce((sum, { item }) => sum + (item?.envelopeBytes ?? 20), 0)
    this.fleet.dispatch(this.member, { type: 'gossip', author: this.leaf.id, deltas, bytes })
  }

  /** Whose links the members have ended. */
  disconnected(): string[] {
    return this.effects.flatMap((one) => (one.type === 'disconnect' ? [one.peer] : []))
  }
}
