/** The gauges of the daemon and of its peers. */
import { AWAITED_MAX, detectInStatus } from '../../api/map-health.ts'
import type { PeerStatus } from '../../api/daemon.ts'
import { formatPeerArgument, peersInStatus } from '../../text/roster.ts'
import { SECOND_MS, gauges } from './metric.ts'
import type { Metric } from './metric.ts'

function maxOverPeers(
  peers: readonly PeerStatus[],
  read: (peer: PeerStatus) => number | undefined,
) {
  return peers.reduce((most, peer) => Math.max(most, read(peer) ?? 0), 0)
}

export const GAUGES = gauges([
  { name: 'hearsay_keys', help: 'Keys with at least one value in the store.', read: (s) => s.keys },
  {
    name: 'hearsay_items_held',
    help: 'Values in the store, with siblings and expired ones.',
    read: (s) => s.digest.items,
  },
  {
    name: 'hearsay_items_expired',
    help: 'Expired values that are still in the store.',
    read: (s) => s.itemsExpired,
  },
  {
    name: 'hearsay_garbage_bytes',
    help: 'Memory of expired data that is not freed yet.',
    read: (s) => s.garbage.bytes,
  },
  {
    name: 'hearsay_garbage_absent_members',
    help: 'Absent members for which expired data waits; the status names them.',
    read: (s) => s.garbage.waitsFor.length,
  },
  {
    name: 'hearsay_garbage_held_by',
    help: 'Exists for each absent member, up to ten, while garbage that waits takes a tenth of the room for any map.',
    labels: { member: 'laptop' },
    read(s) {
      const awaited = detectInStatus('garbage-waits', s, Date.now()) ?? []
      const members = s.maps?.problems.find(({ kind }) => kind === 'garbage-waits')?.members
      return (members ?? awaited.map((one) => formatPeerArgument(one, peersInStatus(s))))
        .slice(0, AWAITED_MAX)
        .map((member) => ({ labels: { member }, value: 1 }))
    },
  },
  {
    name: 'hearsay_tombstones',
    help: 'Tombstones that deleted or overwritten counters have left.',
    read: (s) => s.tombstones.items,
  },
  {
    name: 'hearsay_tombstone_bytes',
    help: 'Memory of those tombstones.',
    read: (s) => s.tombstones.bytes,
  },
  {
    name: 'hearsay_format',
    help: 'The format that this daemon writes.',
    read: (s) => s.format?.active ?? 1,
  },
  {
    name: 'hearsay_context_actors',
    help: 'Writers (actors) that this daemon knows; each run of a daemon counts as one.',
    read: (s) => s.context.actors,
  },
  {
    name: 'hearsay_context_dots',
    help: 'Changes (dots) that have arrived here.',
    read: (s) => s.context.dots,
  },
  {
    name: 'hearsay_context_gaps',
    help: 'Gaps: changes that are missing here although later ones of the same writer have arrived.',
    read: (s) => s.context.gaps,
  },
  {
    name: 'hearsay_dots_lost',
    help: 'Changes that are missing here and that no connected peer has.',
    read: (s) => s.context.dotsLost,
  },
  {
    name: 'hearsay_complete',
    help: '1 while this daemon has the whole map.',
    read: (s) => +(s.completeness.state === 'complete'),
  },
  {
    name: 'hearsay_syncing',
    help: '1 while this daemon copies the map for the first time.',
    read: (s) => +(s.completeness.state === 'syncing'),
  },
  {
    name: 'hearsay_order_kept',
    help: '1 while the writes of each other daemon show whole and in their order.',
    read: (s) => +(s.order.state === 'kept'),
  },
  {
    name: 'hearsay_order_waiting_writes',
    help: 'Writes of other daemons that wait for earlier ones.',
    read: (s) => s.order.waitingWrites,
  },
  {
    name: 'hearsay_order_waiting_bytes',
    help: 'Memory of the changes that have arrived and wait for their turn.',
    read: (s) => s.order.waitingBytes,
  },
  {
    name: 'hearsay_clock_in_doubt',
    help: '1 while expired values stay in the store because the clock may be wrong.',
    read: (s) => +s.clock.doubt,
  },
  {
    name: 'hearsay_store_size_bytes',
    help: 'Size of the store on disk.',
    read: (s) => s.store.sizeBytes,
  },
  {
    name: 'hearsay_store_free_bytes',
    help: 'Free space on the file system of the store.',
    read: (s) => s.store.freeBytes,
  },
  {
    name: 'hearsay_store_room_bytes',
    help: 'By how much the stores of all maps may still grow; at 0, writes that enlarge a map are refused (STORE_FAILED), in named maps first.',
    read: (s) => s.store.roomBytes ?? s.store.freeBytes,
  },
  {
    name: 'hearsay_store_failing',
    help: '1 while the store cannot be written.',
    read: (s) => +(s.store.failing !== undefined),
  },
  {
    name: 'hearsay_store_commit_under_way_seconds',
    help: 'Age of the commit that is being written to disk; 0 without one.',
    read: (s) => (s.store.commitMs ?? 0) / SECOND_MS,
  },
  {
    name: 'hearsay_store_loss_open',
    help: '1 while peers have not yet replaced what was damaged in the store.',
    read: (s) => +(s.store.loss?.madeUp === false),
  },
  {
    name: 'hearsay_removals_held',
    help: 'Keys that peers report as deleted without proof; they are kept until an operator or a second peer confirms it.',
    read: (s) => s.doubts.removalsHeld,
  },
  {
    name: 'hearsay_actors_doubted',
    help: 'Writers of which one peer reports changes that no other peer knows.',
    read: (s) => s.doubts.actorsDoubted,
  },
  {
    name: 'hearsay_store_checked_timestamp_seconds',
    help: 'When the whole store was last checked, the start of the daemon included; seconds since 1970.',
    read: (s) => (s.store.check?.at ?? s.startedAt) / SECOND_MS,
  },
  {
    name: 'hearsay_store_damaged',
    help: '1 while the store is damaged and could not be written again from memory.',
    read: (s) => +(s.store.check?.failure !== undefined),
  },
  {
    name: 'hearsay_heap_limit_bytes',
    help: 'Limit of the JavaScript heap; compare nodejs_heap_size_used_bytes.',
    read: (s) => s.memory.heapLimitBytes,
  },
  {
    name: 'hearsay_map_size_bytes',
    help: 'Size of the map, with the values that are on disk.',
    read: (s) => s.memory.mapBytes,
  },
  {
    name: 'hearsay_map_limit_bytes',
    help: 'Size up to which writes may enlarge the map, a forecast if values can move to the disk. Beyond it they are refused (MEMORY_FULL, or STORE_FAILED if the disk is the limit).',
    read: (s) => s.memory.mapBytesMax,
  },
  {
    name: 'hearsay_index_size_bytes',
    help: 'Memory of the indexes that filters have built for the map. They yield it to writes.',
    read: (s) => s.memory.indexes?.bytes ?? 0,
  },
  {
    name: 'hearsay_values_on_disk_bytes',
    help: 'The part of hearsay_map_size_bytes that has left memory.',
    read: (s) => s.memory.valuesOnDisk?.bytes ?? 0,
  },
  {
    name: 'hearsay_value_file_size_bytes',
    help: 'Size of the file for such values, for all maps.',
    read: (s) => s.memory.valuesOnDisk?.fileBytes ?? 0,
  },
  {
    name: 'hearsay_value_file_room_bytes',
    help: 'By how much that file may still grow; at 0, further values stay in memory.',
    read: (s) => s.memory.valuesOnDisk?.roomBytes ?? 0,
  },
  {
    name: 'hearsay_memory_nearly_full',
    help: '1 while writes that enlarge the map are refused for lack of memory or disk, or will be soon, and for up to a minute after.',
    read: (s) => +s.memory.nearlyFull,
  },
  {
    name: 'hearsay_watchers',
    help: 'Watches that are open.',
    read: (s) => s.counters['watchers'] ?? 0,
  },
  { name: 'hearsay_peers', help: 'Connected peers.', read: (s) => s.peers.length },
  {
    name: 'hearsay_peers_disagreeing',
    help: 'Connected peers that had different data when last compared.',
    read: (s) => s.peers.filter((peer) => peer.lastDigest?.agreed === false).length,
  },
  {
    name: 'hearsay_peers_without_gossip',
    help: 'Connected peers without gossip in both directions.',
    read: (s) => s.peers.filter((peer) => !peer.gossip).length,
  },
  {
    name: 'hearsay_dots_behind',
    help: 'Replication lag in changes: the most that one connected peer has and this daemon lacks.',
    read: (s) => maxOverPeers(s.peers, (peer) => peer.dotsBehind),
  },
  {
    name: 'hearsay_behind_seconds',
    help: 'Replication lag in time: the longest that changes of a connected peer have been missing here without a pause.',
    read: (s) => maxOverPeers(s.peers, (peer) => peer.behindMs) / SECOND_MS,
  },
  {
    name: 'hearsay_stuck_seconds',
    help: 'Longest time for which replication from a connected peer has made no progress.',
    read: (s) => maxOverPeers(s.peers, (peer) => peer.stuckMs) / SECOND_MS,
  },
  {
    name: 'hearsay_quiet_seconds',
    help: 'Time since the map last changed here.',
    read: (s) => s.quietMs / SECOND_MS,
  },
])

/** One sample for each peer that has a value. */
function ofEachPeer(
  read: (peer: PeerStatus) => number | undefined,
): Pick<Metric, 'labels' | 'read'> {
  return {
    labels: { peer: '12D3KooW...' },
    read: ({ peers }) =>
      peers.flatMap((peer) => {
        const value = read(peer)
        return value === undefined ? [] : { labels: { peer: peer.peer }, value }
      }),
  }
}

export const PEER_GAUGES = gauges([
  {
    name: 'hearsay_peer_dots_behind',
    help: 'Replication lag: changes that this peer has and this daemon lacks, by the last digest.',
    ...ofEachPeer((p) => p.dotsBehind),
  },
  {
    name: 'hearsay_peer_behind_seconds',
    help: 'For how long changes of this peer have been missing here.',
    ...ofEachPeer((p) => (p.dotsBehind === undefined ? undefined : (p.behindMs ?? 0) / SECOND_MS)),
  },
  {
    name: 'hearsay_peer_differs_seconds',
    help: 'For how long every comparison with this peer has differed.',
    ...ofEachPeer((p) => (p.lastDigest === undefined ? undefined : (p.differsMs ?? 0) / SECOND_MS)),
  },
  {
    name: 'hearsay_peer_unanswered_seconds',
    help: 'For how long this peer has not answered.',
    ...ofEachPeer((p) => (p.unansweredMs ?? 0) / SECOND_MS),
  },
  {
    name: 'hearsay_peer_clock_offset_seconds',
    help: 'Clock skew: the clock of this peer minus the clock of this machine.',
    ...ofEachPeer((p) => (p.clockOffsetMs === undefined ? undefined : p.clockOffsetMs / SECOND_MS)),
  },
])
