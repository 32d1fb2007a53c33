/** The transport of a named map between real libp2p peers, for the contract suite. */
import type { FleetTransport } from '../../../src/net/fleet-transport.ts'
import type { Transport } from '../../../src/net/transport.ts'
import { libp2pWorld } from './libp2p-world.ts'
import { startNoting } from './transport.ts'
import type { TransportFixture } from './transport.ts'

export async function namedMapWorld(): Promise<TransportFixture> {
  const world = await libp2pWorld()
  return {
    ...world,
    peer: async (name, options) => {
      const fleet = (await world.peer(name, options)).transport as FleetTransport
      const map = fleet.transportOf('named')
      const peer = await startNoting(map)
      // Dials and connections belong to the daemon, not to a map.
      const transport: Transport = {
        self: map.self,
        addresses: () => map.addresses(),
        start: (handlers) => map.start(handlers),
        send: (to, lane, bytes) => map.send(to, lane, bytes),
        publish: (bytes) => map.publish(bytes),
        connect: (address) => map.connect(address),
        disconnect: (from, reason, ms) => map.disconnect(from, reason, ms),
        neighbours: () => map.neighbours(),
        counters: () => ({ ...map.counters(), dialsFailed: fleet.counters().dialsFailed }),
        close: () => fleet.close(),
      }
      return Object.assign(peer, { transport })
    },
  }
}
