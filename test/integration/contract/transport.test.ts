import { simulatedWorld } from './simulated-world.ts'
import { libp2pWorld } from './libp2p-world.ts'
import { transportContract } from './transport.ts'
import { namedMapWorld } from './named-map-world.ts'

transportContract('simulated', simulatedWorld)
transportContract('libp2p', libp2pWorld)
transportContract('channel of a named map', namedMapWorld, { hasChannels: true })
