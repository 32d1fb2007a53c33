/** The metrics for `counters` and `transport` of the status. */
import type { Status } from '../../api/daemon.ts'
import type { Metric } from './metric.ts'

/** Where the status has the number: `counters.x` or `transport.x`. */
type Source = `counters.${string}` | `transport.${string}`

interface Row {
  name: string
  help: string
  /** One source, or one for each value of the label. */
  from: Source | { label: string; values: Record<string, Source> }
}

const ROWS: readonly Row[] = [
  { name: 'hearsay_writes_total', help: 'Writes that were acknowledged.', from: 'counters.writes' },
  {
    name: 'hearsay_writes_refused_total',
    help: 'Writes refused because too many were waiting for the disk (OVERLOADED).',
    from: 'counters.writesRefused',
  },
  {
    name: 'hearsay_writes_refused_for_memory_total',
    help: 'Writes refused because they would enlarge the map and the memory is nearly full (MEMORY_FULL), or the disk (STORE_FAILED).',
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
    name: 'hearsay_items_arrived_expired_total',
    help: 'Values of other daemons that had expired when they arrived; the status names their writers.',
    from: 'counters.itemsArrivedExpired',
  },
  {
    name: 'hearsay_expired_evicted_total',
    help: 'Values with a fixed TTL that this daemon has freed by a clock in doubt, because its memory was full.',
    from: 'counters.expiredEvicted',
  },
  {
    name: 'hearsay_resets_forgotten_total',
    help: 'Tombstones of counters that this daemon has deleted early, because its memory was short.',
    from: 'counters.resetsForgotten',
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
    name: 'hearsay_order_catch_ups_total',
    help: 'Times that this daemon began to show writes out of order, to catch up.',
    from: 'counters.orderLost',
  },
  {
    name: 'hearsay_order_broken_total',
    help: 'Times that this daemon stopped waiting for writes that were lost with their disk (ORDER_BROKEN).',
    from: 'counters.orderWrittenOff',
  },
  {
    name: 'hearsay_writes_incomplete_total',
    help: 'Writes of a silent daemon that were dropped, because earlier ones never arrived (WRITES_INCOMPLETE).',
    from: 'counters.writesAbandoned',
  },
  {
    name: 'hearsay_gossip_messages_skipped_total',
    help: 'Broadcasts that were not sent to a neighbour because its link was behind; anti-entropy sends the current state.',
    from: 'transport.gossipSkipped',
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

export const COUNTERS = ROWS.map(toMetric)

/** The sources of all counters in the list, and that of the gauge `hearsay_watchers`. */
export const DOCUMENTED_SOURCES: ReadonlySet<string> = new Set([
  ...ROWS.flatMap(({ from }) => (typeof from === 'string' ? from : Object.values(from.values))),
  'counters.watchers',
])

/** The counters of the status that the list lacks, each under a name that is derived from its own. */
export function undocumentedCounters(status: Status): Metric[] {
  return (['counters', 'transport'] as const)
    .flatMap((group) => Object.keys(status[group]).map((name): Source => `${group}.${name}`))
    .filter((from) => !DOCUMENTED_SOURCES.has(from))
    .map((from) => {
      const name = from.replace(/^counters\./, '')
      return toMetric({
        name: `hearsay_${snakeCase(name)}_total`,
        help: `${name} since start.`,
        from,
      })
    })
}

function toMetric({ name, help, from }: Row): Metric {
  const metric = { name, help, type: 'counter' } as const
  if (typeof from === 'string') return { ...metric, read: (status) => readCounter(status, from) }
  const { label, values } = from
  return {
    ...metric,
    labels: { [label]: Object.keys(values).join('|') },
    read: (status) =>
      Object.entries(values).map(([value, source]) => ({
        labels: { [label]: value },
        value: readCounter(status, source),
      })),
  }
}

function readCounter(status: Status, source: Source): number {
  const [group, ...name] = source.split('.')
  const counts = { ...(group === 'counters' ? status.counters : status.transport) }
  return (counts as Record<string, number>)[name.join('.')] ?? 0
}

/** `sessions.equal` becomes `sessions_equal`. */
function snakeCase(name: string): string {
  return name
    .replaceAll(/([a-z0-9])([A-Z])/g, '$1_$2')
    .replaceAll(/[^a-zA-Z0-9]+/g, '_')
    .toLowerCase()
}
