/** The contract over real connections, where messages of the largest size take seconds. */
import { libp2pWorld } from './libp2p-world.ts'
import { transportContract } from './transport.ts'
import { namedMapWorld } from './named-map-world.ts'

transportContract('libp2p', libp2pWorld)
transportContract('per-map channel multiplexed over a shared connection', namedMapWorld, {
  hasChannels: true,
})
