/** What the settings say about the network, as the transport takes it. */
import { LEAVES_MAX, PING_AFTER_MS } from '../../config/config.ts'
import type { DaemonConfig } from '../../config/config.ts'
import { daemonCaps } from '../../core/memory/memory-shares.ts'
import type { Libp2pTransportTuning } from '../../net/tuning.ts'
import { memoryLimit } from '../../memory/memory-monitor.ts'

/**
 * If there are more than this many times the wanted connections, some are closed. The limit is high enough that connections
 * do not open and close all the time.
 */
export const LINKS_MAX_FACTOR = 5 / 3

/** Connections beyond the limit are accepted for a moment, so that the greeting can say why they are refused. */
const REFUSED_AT_ONCE_MAX = 16

const MiB = 1024 * 1024

type Settable =
  | 'heartbeatIntervalMs'
  | 'payloadCacheBytes'
  | 'connectionsMax'
  | 'linksWanted'
  | 'linksMax'
  | 'dialBackoffMaxMs'
  | 'isMetered'
  | 'pingAfterMs'
  | 'compression'
  | 'leavesMax'
  | 'leafBacklogBytes'

export function networkTuning({
  gossip,
  limits,
  repair,
  connections: {
    max,
    wanted,
    leaves = LEAVES_MAX,
    dialBackoffMax,
    pingAfter = PING_AFTER_MS,
    compression = true,
    metered = false,
  },
}: Pick<DaemonConfig, 'gossip' | 'limits' | 'connections' | 'repair'>): Pick<
  Libp2pTransportTuning,
  Settable
> {
  const linksWanted = Math.min(wanted, max)
  return {
    heartbeatIntervalMs: gossip.heartbeat,
    payloadCacheBytes: daemonCaps(memoryLimit(limits.memory)).gossipCache,
    connectionsMax: max + REFUSED_AT_ONCE_MAX,
    leavesMax: leaves,
    leafBacklogBytes: MiB + repair.windowBytes,
    linksWanted,
    // Leaves room for new peers, below the limit at which connections are refused.
    linksMax: Math.min(max, Math.ceil(linksWanted * LINKS_MAX_FACTOR)),
    dialBackoffMaxMs: dialBackoffMax,
    isMetered: metered,
    pingAfterMs: pingAfter,
    compression,
  }
}
