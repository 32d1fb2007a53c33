/** Times and limits of the libp2p transport, with the values that a daemon uses. */
import type { LinksTuning } from './link/links.ts'
import type { NodeTuning } from './node.ts'
import type { PolicyTuning } from './policy/dial-policy.ts'
import type { LeafDialTuning } from './policy/leaf-targets.ts'
import type { MemberDialTuning } from './policy/member-targets.ts'

export interface Libp2pTransportTuning
  extends NodeTuning, LinksTuning, PolicyTuning, MemberDialTuning, LeafDialTuning {
  /** Whether peer exchange is on. */
  exchangePeers: boolean
  /** How often peer exchange repeats on each link. */
  exchangeIntervalMs: number
  /** With more links than this, surplus links are pruned. */
  linksMax: number
  /** A younger link is not pruned. */
  linkGraceMs: number
  /** How often surplus links are searched for. */
  surplusIntervalMs: number
  /** How long a pruned link stays open, until all neighbours relay gossip around it. */
  pruneDrainMs: number
  /** How often the local network is searched for other daemons. */
  discoveryIntervalMs: number
  /** How often the watchdog checks the gossip streams. */
  watchdogIntervalMs: number
  /** How often peers that are gone are removed from the store of libp2p, and old ones from the address book. */
  sweepIntervalMs: number
  /** Above this number of leaves, a member refuses new ones. */
  leavesMax: number
  /** How much may wait for a leaf in each lane. More than the window of a pull. */
  leafBacklogBytes: number
}

export const TUNING_DEFAULTS: Libp2pTransportTuning = {
  heartbeatIntervalMs: 1_000,
  payloadCacheBytes: 64 * 1024 * 1024,
  pingAfterMs: 15_000,
  compression: true,
  connectTimeoutMs: 5_000,
  dialTimeoutMs: 30_000,
  addressDialTimeoutMs: 20_000,
  connectionsMax: 300,
  linkSetupMs: 20_000,
  settleMs: 1_000,
  reopenMs: 200,
  dialBackoffMinMs: 500,
  dialBackoffMaxMs: 30_000,
  isMetered: false,
  linksWanted: 24,
  linksMax: 40,
  linkGraceMs: 30_000,
  surplusIntervalMs: 5_000,
  pruneDrainMs: 3_000,
  exploreIntervalMs: 5 * 60_000,
  exchangeIntervalMs: 60_000,
  exchangePeers: true,
  discoveryIntervalMs: 10_000,
  watchdogIntervalMs: 2_000,
  sweepIntervalMs: 60_000,
  leavesMax: 2_000,
  leafBacklogBytes: 2 * 1024 * 1024,
  moveAfterMs: 24 * 60 * 60_000,
}
