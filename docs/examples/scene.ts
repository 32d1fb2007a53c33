import type { Client } from 'hearsay/client'

/**
 * Where an example plays: three machines, each with a daemon and a program that is connected with it. In your own program, take
 * `await connect({ waitForReady: true })` in place of one of them.
 */
export interface Scene {
  berlin: Client
  oslo: Client
  rome: Client
  /** Cuts the network between Rome and the two others. */
  cut: () => Promise<void>
  /** Mends it, and waits until all three have the same map. */
  heal: () => Promise<void>
}
