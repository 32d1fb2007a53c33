import { simulatedWorld } from './simulated-world.ts'
import { transportContract } from './transport.ts'

transportContract('simulated', simulatedWorld)
