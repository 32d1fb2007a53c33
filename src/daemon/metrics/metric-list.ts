/**
 * Every metric with its meaning. `GET /v1/metrics` and `hearsay help metrics` use this list. Names follow the conventions
 * of Prometheus: base units, and `_total` for counters.
 */
import type { PeerStatus, Status } from '../../api/daemon.ts'

export interface GaugeEntry {
  name: string
  help: string
  read: (status: Status) => number | undefined
}

export interface PeerGaugeEntry {
  name: string
  help: string
  read: (peer: PeerStatus) => number | undefined
}

export interface CounterEntry {
  name: string
  help: string
  /** One source, or one for each value of the label. */
  from: CounterSource | { label: string; values: Record<string, CounterSource> }
}

/** Where the status has the number: `counters.x` or `transport.x`. */
export type CounterSource = `counters.${string}` | `transport.${string}`

const SECOND_MS = 1000

function greatest(peers: readonly PeerStatus[], read: (peer: PeerStatus) => number | undefined) {
  return peers.reduce((most, peer) => Math.max(most, read(peer) ?? 0), 0)
}

export const GAUGES: readonly GaugeEntry[] = [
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
    read: (s) => s.garbage?.bytes ?? 0,
  },
  {
    name: 'hearsay_garbage_absent_members',
    help: 'Absent members for which expired data waits; the status names them.',
    read: (s) => s.garbage?.waitsFor.length ?? 0,
  },
  {
    name: 'hearsay_tombstones',
    help: 'Tombstones that deleted or overwritten counters have left.',
    read: (s) => s.tombstones?.items ?? 0,
  },
  {
    name: 'hearsay_tombstone_bytes',
    help: 'Memory of those tombstones.',
    read: (s) => s.tombstones?.bytes ?? 0,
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
    help: 'Memory that the map takes.',
    read: (s) => s.memory.mapBytes,
  },
  {
    name: 'hearsay_map_limit_bytes',
    help: 'Size up to which writes may enlarge the map; beyond it they are refused (MEMORY_FULL).',
    read: (s) => s.memory.mapBytesMax,
  },
  {
    name: 'hearsay_memory_nearly_full',
    help: '1 while writes that enlarge the map are refused, or will be soon, and for a minute after.',
    read: (s) => (s.memory.nearlyFull === undefined ? undefined : +s.memory.nearlyFull),
  },
  { name: 'hearsay_watchers', help: 'Watches that are open.', read: (s) => s.counters['watchers'] },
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
    read: (s) => greatest(s.peers, (peer) => peer.dotsBehind),
  },
  {
    name: 'hearsay_behind_seconds',
    help: 'Replication lag in time: the longest that changes of a connected peer have been missing here without a pause.',
    read: (s) => greatest(s.peers, (peer) => peer.behindMs) / SECOND_MS,
  },
  {
    name: 'hearsay_stuck_seconds',
    help: 'Longest time for which replication from a connected peer has made no progress.',
    read: (s) => greatest(s.peers, (peer) => peer.stuckMs) / SECOND_MS,
  },
  {
    name: 'hearsay_quiet_seconds',
    help: 'Time since the map last changed here.',
    read: (s) => s.quietMs / SECOND_MS,
  },
]

export const PEER_GAUGES: readonly PeerGaugeEntry[] = [
  {
    name: 'hearsay_peer_dots_behind',
    help: 'Replication lag: changes that this peer has and this daemon lacks, by the last digest.',
    read: (p) => p.dotsBehind,
  },
  {
    name: 'hearsay_peer_behind_seconds',
    help: 'For how long changes of this peer have been missing here.',
    read: (p) => (p.dotsBehind === undefined ? undefined : (p.behindMs ?? 0) / SECOND_MS),
  },
  {
    name: 'hearsay_peer_differs_seconds',
    help: 'For how long every comparison with this peer has differed.',
    read: (p) => (p.lastDigest === undefined ? undefined : (p.differsMs ?? 0) / SECOND_MS),
  },
  {
    name: 'hearsay_peer_unanswered_seconds',
    help: 'For how long this peer has not answered.',
    read: (p) => (p.unansweredMs ?? 0) / SECOND_MS,
  },
  {
    name: 'hearsay_peer_clock_offset_seconds',
    help: 'Clock skew: the clock of this peer minus the clock of this machine.',
    read: (p) => (p.clockOffsetMs === undefined ? undefined : p.clockOffsetMs / SECOND_MS),
  },
]

export const COUNTERS: readonly CounterEntry[] = [
  { name: 'hearsay_writes_total', help: 'Writes that were acknowledged.', from: 'counters.writes' },
  {
    name: 'hearsay_writes_refused_total',
    help: 'Writes refused because too many were waiting for the disk (OVERLOADED).',
    from: 'counters.writesRefused',
  },
  {
    name: 'hearsay_writes_refused_for_memory_total',
    help: 'Writes refused because they would enlarge the map and the memory is nearly full (MEMORY_FULL).',
    from: 'counters.writesRefusedForMemory',
  },
  {
    name: 'hearsay_collection_rounds_total',
    help: 'Rounds of garbage collection that this daemon has led.',
    from: 'counters.collectionRounds',
  },
  {
    name: 'hearsay_items_collected_total',
    help: 'Expired values and expiry records that this daemon has deleted for the fleet.',
    from: 'counters.itemsCollected',
  },
  {
    name: 'hearsay_extensions_lost_total',
    help: 'Keys whose TTL was extended, and that another daemon may have deleted as expired.',
    from: 'counters.extensionsLost',
  },
  {
    name: 'hearsay_expired_evicted_total',
    help: 'Expired keys that this daemon has deleted without absent members, because its memory was full.',
    from: 'counters.expiredEvicted',
  },
  {
    name: 'hearsay_items_left_out_total',
    help: 'Values of peers that were not taken because the memory is full; anti-entropy fetches them when there is room.',
    from: 'counters.itemsLeftOut',
  },
  {
    name: 'hearsay_commits_total',
    help: 'Batches committed to the store.',
    from: 'counters.commits',
  },
  {
    name: 'hearsay_store_checks_total',
    help: 'Complete checks of the store, by "hearsay verify" and in the background.',
    from: 'counters.storeChecks',
  },
  {
    name: 'hearsay_store_checks_damaged_total',
    help: 'Checks that found damage.',
    from: 'counters.storeChecksDamaged',
  },
  {
    name: 'hearsay_store_rewrites_total',
    help: 'Times that a damaged store was written again from memory.',
    from: 'counters.storeRewrites',
  },
  {
    name: 'hearsay_store_rolled_back_total',
    help: 'Times that the store was an old copy, without all writes that this daemon had acknowledged.',
    from: 'counters.storeRolledBack',
  },
  {
    name: 'hearsay_actors_retired_total',
    help: 'Times that this daemon began to write as a new actor.',
    from: 'counters.actorsRetired',
  },
  {
    name: 'hearsay_gossip_deltas_received_total',
    help: 'Changes that arrived by gossip.',
    from: 'counters.deltasReceived',
  },
  {
    name: 'hearsay_gossip_deltas_dropped_total',
    help: 'Changes from gossip that were dropped because too many were waiting; anti-entropy fetches them.',
    from: 'counters.gossipDropped',
  },
  {
    name: 'hearsay_gossip_messages_published_total',
    help: 'Broadcasts of this daemon.',
    from: 'transport.gossipPublished',
  },
  {
    name: 'hearsay_gossip_messages_received_total',
    help: 'Broadcasts of other daemons, each counted once.',
    from: 'transport.gossipReceived',
  },
  {
    name: 'hearsay_gossip_duplicates_total',
    help: 'Duplicate broadcasts received.',
    from: 'transport.gossipDuplicates',
  },
  {
    name: 'hearsay_gossip_messages_rejected_total',
    help: 'Broadcasts that could not be read; they are not passed on.',
    from: 'transport.gossipRejected',
  },
  {
    name: 'hearsay_gossip_published_bytes_total',
    help: 'Payload of broadcasts of this daemon.',
    from: 'transport.gossipBytesPublished',
  },
  {
    name: 'hearsay_gossip_received_bytes_total',
    help: 'Payload of broadcasts of others.',
    from: 'transport.gossipBytesReceived',
  },
  {
    name: 'hearsay_gossip_streams_reopened_total',
    help: 'Gossip streams that the watchdog opened again.',
    from: 'transport.gossipStreamsReopened',
  },
  {
    name: 'hearsay_repair_sessions_total',
    help: 'Anti-entropy sessions (repairs) that this daemon started, by outcome.',
    from: {
      label: 'outcome',
      values: {
        equal: 'counters.sessions.equal',
        repaired: 'counters.sessions.repaired',
        busy: 'counters.sessions.busy',
        postponed: 'counters.sessions.postponed',
        failed: 'counters.sessions.failed',
      },
    },
  },
  {
    name: 'hearsay_repair_items_received_total',
    help: 'Values received through anti-entropy.',
    from: 'counters.repairItemsReceived',
  },
  {
    name: 'hearsay_repair_items_removed_total',
    help: 'Values removed by anti-entropy.',
    from: 'counters.repairItemsRemoved',
  },
  {
    name: 'hearsay_repair_bytes_total',
    help: 'Messages of the anti-entropy sessions that this daemon started, in both directions.',
    from: 'counters.repairMessageBytes',
  },
  {
    name: 'hearsay_repair_range_step_keys_total',
    help: 'Keys that differed although both sides had the same changes.',
    from: 'counters.repairKeysByRangeStep',
  },
  {
    name: 'hearsay_items_refused_total',
    help: 'Values from peers that were skipped: too large, or impossible to read.',
    from: 'counters.itemsRefused',
  },
  {
    name: 'hearsay_dot_conflicts_total',
    help: 'Changes that arrived with two different contents: a data directory was copied, or restored by hand.',
    from: 'counters.dotConflicts',
  },
  {
    name: 'hearsay_removals_held_back_total',
    help: 'Times that a large deletion was held back because nothing proved it.',
    from: 'counters.removalsHeldBack',
  },
  {
    name: 'hearsay_removals_unproven_total',
    help: 'Keys of which a value was removed because a peer reported it as deleted without proof, within repair.removalsMax.',
    from: 'counters.removalsUnproven',
  },
  {
    name: 'hearsay_removals_overdue_total',
    help: 'Times that deletions were applied after repair.removalHold, without a confirmation.',
    from: 'counters.removalsOverdue',
  },
  {
    name: 'hearsay_ranges_doubted_total',
    help: 'Times that a peer reported far more changes of a writer than all others; they were ignored at first.',
    from: 'counters.rangesDoubted',
  },
  {
    name: 'hearsay_ranges_overdue_total',
    help: 'Times that such a report was accepted after some time, without a confirmation.',
    from: 'counters.rangesOverdue',
  },
  {
    name: 'hearsay_peers_refused_total',
    help: 'Peers refused: another fleet, another map, no common version, or a copied data directory.',
    from: 'counters.peersRefused',
  },
  {
    name: 'hearsay_messages_unknown_total',
    help: 'Messages of a type that this version does not know; they are ignored.',
    from: 'counters.messagesUnknown',
  },
  {
    name: 'hearsay_protocol_violations_total',
    help: 'Connections closed because the peer broke the protocol, by layer.',
    from: {
      label: 'layer',
      values: { message: 'counters.protocolViolations', frame: 'transport.protocolViolations' },
    },
  },
  {
    name: 'hearsay_link_messages_sent_total',
    help: 'Messages sent to peers.',
    from: 'transport.messagesSent',
  },
  {
    name: 'hearsay_link_messages_received_total',
    help: 'Messages received from peers.',
    from: 'transport.messagesReceived',
  },
  {
    name: 'hearsay_link_messages_dropped_total',
    help: 'Messages dropped because a connection closed or its queue was full; anti-entropy fetches what was lost.',
    from: 'transport.messagesDropped',
  },
  {
    name: 'hearsay_link_sent_bytes_total',
    help: 'Payload sent to peers.',
    from: 'transport.bytesSent',
  },
  {
    name: 'hearsay_link_received_bytes_total',
    help: 'Payload received from peers.',
    from: 'transport.bytesReceived',
  },
  {
    name: 'hearsay_links_given_up_total',
    help: 'Connections closed because there were more than necessary.',
    from: 'transport.linksGivenUp',
  },
  {
    name: 'hearsay_dials_failed_total',
    help: 'Failed dials.',
    from: 'transport.dialsFailed',
  },
  {
    name: 'hearsay_inbound_connections_total',
    help: 'Incoming connections, also unauthenticated ones.',
    from: 'transport.connectionsInbound',
  },
  {
    name: 'hearsay_inbound_handshakes_total',
    help: 'Incoming connections that authenticated with a secret of the fleet.',
    from: 'transport.handshakesInbound',
  },
  {
    name: 'hearsay_peers_turned_away_total',
    help: 'Connections refused because the peer is not on the allow list.',
    from: 'transport.peersTurnedAway',
  },
  {
    name: 'hearsay_gossip_turned_away_total',
    help: 'Broadcasts ignored because their writer is not on the allow list.',
    from: 'transport.gossipTurnedAway',
  },
  {
    name: 'hearsay_event_loop_stalls_total',
    help: 'Times that the event loop stalled for a second or more.',
    from: 'counters.eventLoopStalls',
  },
  {
    name: 'hearsay_event_loop_stalled_seconds_total',
    help: 'Time for which the event loop stalled, in stalls of a second or more.',
    from: 'counters.eventLoopStalledSeconds',
  },
]

/** The sources of all counters in the list. */
export function describedSources(): Set<string> {
  return new Set(
    COUNTERS.flatMap(({ from }) =>
      typeof from === 'string' ? [from] : Object.values(from.values),
    ),
  )
}
