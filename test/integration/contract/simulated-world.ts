/** The network of simulated fleets for the contract tests, with a virtual clock. */
import assert from 'node:assert/strict'
import { TransportNetwork } from '../../harness/sim-transport.ts'
import { VirtualClock } from '../../harness/virtual-clock.ts'
import { startNoting } from './transport.ts'
import type { TestPeer, TransportFixture } from './transport.ts'

/** Virtual time that no condition may exceed, in milliseconds. */
const TIMEOUT_MS = 300_000

export interface SimulatedWorld extends TransportFixture {
  network: TransportNetwork
  clock: VirtualClock
  advance: (ms: number) => Promise<void>
}

export function simulatedWorld(seed = 1): Promise<SimulatedWorld> {
  const clock = new VirtualClock()
  const network = new TransportNetwork({
    schedule: (delayMs, task) => clock.schedule(delayMs, task),
    now: () => clock.now,
    seed,
  })
  const peers: TestPeer[] = []
  const world: SimulatedWorld = {
    network,
    clock,
    peer: async (name, options = {}) => {
      const peer = await startNoting(network.transport(name, options))
      peers.push(peer)
      return peer
    },
    until: async (what, condition) => {
      const limit = clock.now + TIMEOUT_MS
      while (!condition()) {
        const ran = clock.step(limit)
        // If no task is left, only promises that are already settled can still change something.
        await (ran ? Promise.resolve() : new Promise(setImmediate))
        assert.ok(ran || condition(), `waited in vain for ${what}`)
      }
    },
    settled: async (promise) => {
      let done = false
      const watched = promise.finally(() => {
        done = true
      })
      watched.catch(() => {})
      await world.until('a promise', () => done)
      return watched
    },
    deadAddress: () => Promise.resolve('/memory/nobody'),
    advance: async (ms) => {
      const end = clock.now + ms
      while (clock.step(end)) await Promise.resolve()
      clock.now = end
    },
    end: async () => {
      for (const { transport } of peers) await transport.close()
    },
  }
  return Promise.resolve(world)
}
