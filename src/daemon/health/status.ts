/** The status of a daemon, collected from the engine, the network, the store and its health. */
import path from 'node:path'
import type { DaemonConfig } from '../../config/config.ts'
import { toBinaryString, toHex } from '../../core/dots/bytes.ts'
import type { RepairResult } from '../../core/contract/repair-result.ts'
import type { PeerState } from '../../core/engine/status.ts'
import type { PeerStatus, RepairReceipt, Status } from '../../api/daemon.ts'
import type { PeerId, Transport } from '../../net/transport.ts'
import type { StoreDirectory } from '../../store/store-directory.ts'
import { VERSION } from '../../version.ts'
import type { CoreDriver } from '../engine/core-driver.ts'
import type { HealthMonitor } from './health-monitor.ts'
import type { Cluster } from '../engine/cluster.ts'
import type { Loss } from '../engine/load-engine.ts'
import { toUnconfirmedReportStatus } from '../data/removals.ts'
import type { StoreChecker } from '../engine/store-check.ts'

export interface StatusSources {
  config: DaemonConfig
  cluster: Cluster
  data: StoreDirectory
  transport: Transport
  driver: CoreDriver
  health: HealthMonitor
  checker: StoreChecker
  /** Wall-clock milliseconds. */
  startedAt: number
  watchers: number
}

export async function buildStatus(sources: StatusSources): Promise<Omit<Status, 'members'>> {
  const { config, cluster, data, transport, driver, health, checker } = sources
  // First, so that all the rest is of one moment.
  const disk = await health.diskSizes(data)
  const core = driver.status()
  const { digest } = core
  const largeCounters = core.largeCounters.map(({ key, part, ...rest }) => ({
    ...rest,
    key: btoa(key),
    ...(part && { part: { ...part, name: btoa(part.name) } }),
  }))
  const roomBytes = driver.diskRoomBytes
  const observed = health.runtimeStats()
  return {
    version: VERSION,
    name: config.name,
    peerId: transport.self,
    ...(core.actor === undefined ? {} : { actor: toHex(core.actor) }),
    startedAt: sources.startedAt,
    dataDir: path.resolve(config.data),
    socket: config.socket.path,
    addresses: transport.addresses(),
    bootstrap: config.bootstrap,
    cluster: { id: toHex(toBinaryString(cluster.id)), local: cluster.local },
    completeness: core.completeness,
    unconfirmedWrites: driver.view.unconfirmedWrites,
    order: core.order,
    keys: core.keys,
    siblingsMax: config.limits.siblings,
    itemsExpired: core.itemsExpired,
    garbage: core.garbage,
    tombstones: core.tombstones,
    ...(largeCounters.length > 0 && { largeCounters }),
    format: { active: 2, offered: 2, heldBy: [] },
    digest: {
      context: toHex(digest.contextHash),
      fingerprint: toHex(digest.fingerprint),
      dots: digest.dots,
      items: digest.items,
    },
    context: core.context,
    clock: core.clock,
    store: {
      ...disk,
      ...(roomBytes === undefined ? {} : { roomBytes }),
      ...storeState(driver),
      ...dataLossStatus(driver.lastDataLoss, core.lossAt),
      ...(checker.latest === undefined ? {} : { check: checker.latest }),
      ...(core.rolledBack === undefined ? {} : { rolledBack: core.rolledBack }),
    },
    peers: health.samplePeerStatuses(peerStatuses(driver, transport)),
    counters: {
      ...core.counters,
      ...health.counters(),
      ...checker.counters(),
      watchers: sources.watchers,
    },
    doubts: toUnconfirmedReportStatus(core.doubts),
    ...observed,
    memory: { ...observed.memory, ...driver.memoryUsage },
    transport: transport.counters(),
  }
}

export function storeState({
  commitStalledMs: commitMs,
  view,
}: CoreDriver): Pick<Status['store'], 'failing' | 'commitMs'> {
  const { storeFailed } = view
  return {
    ...(storeFailed === undefined ? {} : { failing: storeFailed }),
    ...(commitMs === undefined ? {} : { commitMs }),
  }
}

/** The data loss that this run found, or that an earlier one found if it has not been repaired yet. */
export function dataLossStatus(
  loss: Loss | undefined,
  lossAt: number,
): Pick<Status['store'], 'loss'> {
  const at = loss?.at ?? lossAt
  if (at === 0) return {}
  const items = loss?.items === undefined ? {} : { items: loss.items }
  const found = loss === undefined ? {} : { ...items, damage: [...loss.damage] }
  return { loss: { at, madeUp: lossAt === 0, ...found } }
}

/**
 * The connected peers, without the durations that `HealthMonitor` adds. A reader is no peer
 * (L5 reader-is-no-peer).
 */
export function peerStatuses(driver: CoreDriver, transport: Transport): PeerStatus[] {
  const peers = driver.peers()
  const neighbours = transport.neighbours().filter(({ role }) => role !== 'reader')
  return neighbours.map((neighbour): PeerStatus => {
    const peer = peers.get(neighbour.peer)
    if (peer === undefined) return { ...neighbour, repairing: false }
    const { hello, lastDigest, dotsBehind, clockOffsetMs, unansweredMs, lastReceipt } = peer
    return {
      ...neighbour,
      repairing: peer.repairing,
      complete: peer.complete,
      ...(hello === undefined ? {} : { name: hello.name }),
      ...(lastDigest === undefined ? {} : { lastDigest }),
      ...(dotsBehind === undefined ? {} : { dotsBehind }),
      ...(peer.dots === undefined
        ? {}
        : { dotsSeen: peer.dots.seen, dotsAhead: countDotsPeerLacks(peer) }),
      ...(clockOffsetMs === undefined ? {} : { clockOffsetMs }),
      ...(unansweredMs === undefined ? {} : { unansweredMs }),
      ...(lastReceipt === undefined
        ? {}
        : { lastReceipt: toRepairReceipt(neighbour.peer, lastReceipt) }),
    }
  })
}

/** The changes that the peer lacks: the difference of the two totals, plus those that only the peer has. */
export function countDotsPeerLacks({ dots, dotsBehind = 0, lastDigest }: PeerState): number {
  if (dots === undefined || lastDigest?.agreed === true) return 0
  return Math.max(0, dots.behind + dotsBehind)
}

export function toRepairReceipt(peer: PeerId, result: RepairResult): RepairReceipt {
  const { outcome } = result
  return { peer, ...result, outcome: outcome === 'postponed' ? 'busy' : outcome }
}
