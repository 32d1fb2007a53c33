/** What a simulated fleet is like: its settings, its faults, and who watches it. */
import type { RepairSizes } from '../../src/core/contract/repair-sizes.ts'
import type { CoreEffect, CoreEvent } from '../../src/core/contract/events.ts'
import type { Delta } from '../../src/core/map/delta.ts'
import type { CoreSettings, EngineOptions } from '../../src/core/contract/settings.ts'
import type { GossipFaults } from './sim-gossip.ts'
import type { LinkFaults, Span } from './sim-network.ts'
import type { SimNode } from './sim-node.ts'

/** The defaults of a daemon, with less memory. */
export const SETTINGS: CoreSettings = {
  repair: {
    interval: 5_000,
    jitter: 0.25,
    pullDelay: 1_000,
    gapDelay: 300,
    sessionTimeout: 30_000,
    windowBytes: 1024 * 1024,
    sessionsMax: 4,
    bytesPerSecond: 64 * 1024 * 1024,
    removalsMax: 1000,
    removalHold: 6 * 3_600_000,
  },
  gossip: { inlineBytes: 16 * 1024 },
  limits: {
    valueBytes: 16 * 1024 * 1024,
    siblings: 64,
    writeQueueBytes: 64 * 1024 * 1024,
    inboxBytes: 64 * 1024 * 1024,
  },
  expiry: { skew: 60_000, grace: 600_000, purgeInterval: 30_000 },
}

export interface Faults extends LinkFaults, GossipFaults {
  commitTime: Span
  /** Probability, per commit. */
  commitFailure: number
}

export const CALM: Faults = {
  linkDelay: [1, 5],
  linkReset: 0,
  bandwidth: Infinity,
  gossipDelay: [1, 20],
  gossipLoss: 0,
  gossipDuplicate: 0,
  commitTime: [0, 5],
  commitFailure: 0,
}

export interface Observer {
  started?(node: SimNode, batch: number): void
  stopped?(node: SimNode): void
  before?(node: SimNode, event: CoreEvent): void
  /** The event has made a write of these deltas. Called before `after`. */
  wrote?(node: SimNode, deltas: readonly Delta[]): void
  after?(node: SimNode, event: CoreEvent, effects: readonly CoreEffect[]): void
  /** The batch is on disk, but the engine has not been told yet. */
  committed?(node: SimNode, sync: boolean): void
  /** Its store was found to be damaged. A new one with the intact records replaces it. */
  damaged?(node: SimNode): void
  /** It refuses to start with its store, and gets an empty one. */
  replaced?(node: SimNode): void
}

export interface FleetOptions {
  seed: number
  /** Members and writing leaves. */
  nodes: number
  /** If present, the map is a named one, and this many of `nodes`, the last ones, are writing leaves. */
  writers?: number
  /** Read-only leaves, numbered after all other nodes. */
  readers?: number
  /** The nodes run as an embedded engine does: without a member list. */
  isLegacy?: boolean
  /** The setting `members.forgetAfter`; its default if absent. */
  forgetAfterMs?: number
  settings?: CoreSettings
  /** Those of a daemon when absent. */
  sizes?: RepairSizes
  faults?: Partial<Faults>
  /** As configured: `first` makes node 0 begin complete. */
  first?: boolean
  /** The configuration of a node, if it differs from that of the others. */
  engine?: (node: SimNode) => Partial<EngineOptions>
  /** Which nodes know each other's addresses; all do when absent. */
  topology?: (a: SimNode, b: SimNode) => boolean
  /** The chance that an event is followed by a move of values to the disk. It changes nothing else in a run. */
  spillChance?: number
  /** Keeps a line for each event; on unless told otherwise. */
  trace?: boolean
}
