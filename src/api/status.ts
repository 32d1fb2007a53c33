/** The status of a daemon. `daemon.ts` has the methods, and says how times are given. */
import * as z from 'zod'
import { Appender } from './appenders.ts'
import { Launch } from './launch.ts'
import {
  count,
  duration,
  flag,
  hex32,
  ms,
  text,
  texts,
  withNarrowedType,
  wallClock,
} from './fields.ts'
import { Formation, MemberSummary } from './membership.ts'
import { NamedPeer, RosterSummary } from './roster.ts'
import { LeafStatus, LeavesStatus, MapProblem, MapStatus, Role } from './map-status.ts'

/**
 * While `syncing`, an absent key may still arrive. With `complete-as-of`, everything that the fleet knew at `asOf` is here,
 * but later changes may be missing.
 */
export const Completeness = z.discriminatedUnion('state', [
  z.strictObject({ state: z.literal('complete') }),
  z.strictObject({ state: z.literal('complete-as-of'), asOf: wallClock }),
  z.strictObject({ state: z.literal('syncing') }),
])
export type Completeness = z.infer<typeof Completeness>

/** What can be said of several maps together. Of none, nothing is missing. */
export function worstCompleteness(maps: readonly { completeness(): Completeness }[]): Completeness {
  const asOf = (one: Completeness): number =>
    one.state === 'complete' ? Infinity : one.state === 'syncing' ? -Infinity : one.asOf
  return maps
    .map((map) => map.completeness())
    .reduce((worst, one) => (asOf(one) < asOf(worst) ? one : worst), { state: 'complete' })
}

/** The result of one anti-entropy session. */
export const RepairReceipt = z.strictObject({
  peer: text,
  outcome: z
    .enum(['equal', 'repaired', 'busy', 'failed'])
    .describe('`busy`: the peer serves too many others.'),
  reason: text.describe('Present when `failed`.').exactOptional(),
  keysChanged: count,
  itemsReceived: count,
  itemsRemoved: count,
  messageBytes: count.describe('Size of the messages in both directions.'),
  rounds: count,
  durationMs: duration,
  keysByRangeStep: count.describe(
    'Keys that were found by comparing fingerprints: both sides had seen the same changes, but had different values.',
  ),
})
export type RepairReceipt = z.infer<typeof RepairReceipt>

export const DigestView = z.strictObject({
  context: hex32,
  fingerprint: hex32,
  dots: count,
  items: count,
})
export type DigestView = z.infer<typeof DigestView>

export const PeerStatus = z.strictObject({
  peer: text,
  address: text.describe('Multiaddr of the other end of the connection.'),
  direction: z.enum(['inbound', 'outbound']),
  connectedAt: wallClock,
  gossip: flag.describe('Whether gossip streams are open both ways.'),
  name: text.exactOptional(),
  role: Role.describe('Only in a named map, for a leaf that writes it.').exactOptional(),
  lastDigest: z
    .strictObject({ at: wallClock, agreed: flag })
    .describe('Absent before the first comparison on this connection.')
    .exactOptional(),
  dotsBehind: count
    .describe(
      'Replication lag: changes that the peer has and this daemon lacks, by the last comparison; absent while unknown.',
    )
    .exactOptional(),
  dotsSeen: count.describe('Changes that the peer had at the last comparison.').exactOptional(),
  dotsAhead: count
    .describe('Changes that this daemon had then, and the peer lacked; absent while unknown.')
    .exactOptional(),
  clockOffsetMs: z
    .number()
    .describe(
      "Clock skew: the peer's clock minus this machine's clock, milliseconds, by the last comparison.",
    )
    .exactOptional(),
  complete: flag.exactOptional(),
  repairing: flag,
  linkedMs: ms
    .describe('Age of this connection, by the monotonic clock. Milliseconds.')
    .exactOptional(),
  unansweredMs: duration
    .describe('For how long the peer has not answered, milliseconds; absent if no answer is due.')
    .exactOptional(),
  behindMs: ms
    .describe(
      'For how long changes of that peer have been missing here; absent if none are. Milliseconds.',
    )
    .exactOptional(),
  stuckMs: ms.describe('For how many milliseconds they have not become fewer.').exactOptional(),
  aheadMs: ms
    .describe(
      'How far the peer was behind at the last comparison: for how long, at least, the oldest change that it lacked had been here. Absent if it lacked none. Milliseconds.',
    )
    .exactOptional(),
  aheadStuckMs: ms
    .describe('For how many milliseconds it had got no change by then.')
    .exactOptional(),
  stalledLinks: count
    .describe(
      'Connections in a row with that peer on which changes waited, and nothing moved for 20 seconds; absent once data moves.',
    )
    .exactOptional(),
  differsMs: ms
    .describe(
      'For how long every comparison with that peer has differed; absent if the last one agreed. Milliseconds.',
    )
    .exactOptional(),
  lastReceipt: RepairReceipt.describe(
    'The latest anti-entropy session on this connection that changed something here, or failed.',
  ).exactOptional(),
})
export type PeerStatus = z.infer<typeof PeerStatus>

/** The store was damaged, and records were lost. */
export const StoreLoss = z.strictObject({
  at: wallClock.describe('When the damage was found, wall-clock milliseconds.'),
  madeUp: flag.describe(
    'Whether every connected peer has sent what it had since then. What none of them had stays lost.',
  ),
  items: count
    .describe(
      'Values that are known to be lost. Absent if that cannot be known, or if an earlier run found the damage.',
    )
    .exactOptional(),
  damage: texts.describe('What was found, as text.').exactOptional(),
})
export type StoreLoss = z.infer<typeof StoreLoss>

/** One check of the whole store: its checksums, hashes, sums and count. */
export const StoreCheck = z.strictObject({
  at: wallClock.describe('When it ended, wall-clock milliseconds.'),
  durationMs: duration,
  records: count,
  bytes: count.describe('Of keys and values.'),
  damage: texts.describe('What was damaged, as text; empty if the store is intact.'),
  rewritten: flag.describe(
    'Whether the store was then written again from memory, so that nothing is lost.',
  ),
  failure: text
    .describe('Why it could not be written again. The daemon continues to use the damaged store.')
    .exactOptional(),
})
export type StoreCheck = z.infer<typeof StoreCheck>

/** How often the daemon has stalled for a second or more since its start. */
export const EventLoop = z.strictObject({
  stalls: count,
  stalledMs: ms,
  recent: z
    .strictObject({ stalls: count, stalledMs: ms })
    .describe('The same for the last ten minutes.'),
  last: z
    .strictObject({ at: wallClock, ms, cause: z.enum(['busy', 'not-scheduled']) })
    .describe(
      '`busy`: because of its own work. `not-scheduled`: it was paused, swapped out, or got no CPU time.',
    )
    .exactOptional(),
})
export type EventLoop = z.infer<typeof EventLoop>

/** Claims of peers that this daemon does not believe, or not yet. */
export const Doubts = z.strictObject({
  removalsHeld: count.describe('Keys whose removal is held back: see `removals`.'),
  actorsDoubted: count.describe(
    'Writers of which a peer claims far more changes than any other peer has reported.',
  ),
})
export type Doubts = z.infer<typeof Doubts>

/** How much memory is left for the map. */
export const MapRoom = z.strictObject({
  mapBytes: count.describe('Size of the map, with its values on disk.'),
  mapBytesMax: count.describe(
    'Writes may make the map larger up to this size. If values can move to the disk, it is a forecast for data like the present.',
  ),
  nearlyFull: flag.describe('Writes that make the map larger are refused, or will be soon.'),
  boundBy: z
    .enum(['heap', 'limits.memory', 'machine', 'size', 'disk'])
    .describe(
      'What limits the map: the heap, the setting, the memory of the machine or container, the size of a named map, or a disk that is nearly full.',
    ),
  valuesOnDisk: z
    .strictObject({
      bytes: count.describe('The values of this map that have left memory.'),
      fileBytes: count.describe('The size of the file for the values of all maps.'),
      roomBytes: count.describe('By how much that file may still grow.'),
    })
    .describe('Absent if store.valuesOnDisk is false.')
    .exactOptional(),
})
export type MapRoom = z.infer<typeof MapRoom>

/** The Redis clients of one map, since the start of the daemon. */
export const RedisStatus = z.strictObject({
  clients: count.describe('Connected now.'),
  connections: count,
  rejectedConnections: count,
  commands: z.array(
    z.strictObject({ command: text, calls: count, errors: count, totalMs: z.number() }),
  ),
  latency: z
    .array(
      z.strictObject({
        kind: text,
        count,
        totalMs: z.number(),
        buckets: z.array(z.strictObject({ ms: z.number(), count })),
      }),
    )
    .describe('A bucket counts the commands that took at most so long.'),
  refused: z
    .array(z.strictObject({ command: text, count, reason: text, at: wallClock }))
    .describe(
      'Unknown commands, and those refused for a limit, a setting or the password, with the latest reason and its wall clock.',
    ),
  nxConflicts: z
    .strictObject({
      count,
      latest: z.array(z.strictObject({ key: text, database: count, at: wallClock })),
    })
    .describe('Successful SET NX that met a different concurrent value.'),
})
export type RedisStatus = z.infer<typeof RedisStatus>

/** Of a map that has had no Redis client. */
export function idleRedisStatus(): RedisStatus {
  const counts = { clients: 0, connections: 0, rejectedConnections: 0 }
  return {
    ...counts,
    commands: [],
    latency: [],
    refused: [],
    nxConflicts: { count: 0, latest: [] },
  }
}

/** The TCP port of the HTTP API. Its counts are since the start of the daemon. */
export const HttpStatus = z.strictObject({
  url: text.describe('The address on which it listens, with https:// if it has TLS.'),
  tokens: count.describe('How many tokens it accepts.'),
  tokenFileErrors: z.array(text).describe('For each token file that cannot be used, the reason.'),
  certificateExpiresAt: wallClock.describe('Absent without TLS.').exactOptional(),
  clients: count.describe('Connected now.'),
  connections: count,
  rejectedConnections: count.describe('Closed because of a limit.'),
  timeouts: count.describe('Connections that were closed for being slow.'),
  requests: count,
  unauthorized: count.describe('Requests without a valid token.'),
})
export type HttpStatus = z.infer<typeof HttpStatus>

export const OrderState = z
  .enum(['kept', 'catching-up'])
  .describe(
    '`kept`: the writes of each other daemon show whole and in their order. `catching-up`: some may not, until this daemon has caught up.',
  )
export type OrderState = z.infer<typeof OrderState>

export const Order = z.strictObject({
  state: OrderState,
  members: z
    .array(NamedPeer)
    .describe('`catching-up`: the known writers that are out of order. `off`: those to upgrade.'),
  isPartial: flag.describe('Whether the writes of all other daemons are in order.'),
  forMs: ms.describe('For how long the state has not been `kept`. Milliseconds.'),
  waitingWrites: count.describe('Writes of other daemons that wait for earlier ones.'),
  waitingBytes: count.describe('The memory of all that has arrived and waits for its turn.'),
})
export type Order = z.infer<typeof Order>

/** Counters of the network since the start. Every dropped message is counted here. */
export interface TransportCounters {
  messagesSent: number
  messagesReceived: number
  bytesSent: number
  bytesReceived: number
  messagesDropped: number
  gossipPublished: number
  gossipReceived: number
  /** Further copies of payloads that had arrived before. */
  gossipDuplicates: number
  gossipRejected: number
  /** Payloads that were not sent to a neighbour because its link was behind. */
  gossipSkipped: number
  gossipBytesPublished: number
  gossipBytesReceived: number
  gossipStreamsReopened: number
  dialsFailed: number
  /** Incoming connections, also unauthenticated ones, and those that authenticated with a secret of the fleet. */
  connectionsInbound: number
  handshakesInbound: number
  /** Refused connections, and ignored gossip, of peers that are not on the allow list. */
  peersTurnedAway: number
  gossipTurnedAway: number
  /** Links that were pruned because there were more than necessary. */
  linksGivenUp: number
  /** Links that were ended because the peer broke the framing. */
  protocolViolations: number
}

const format = withNarrowedType<1 | 2>(count)
const counters = z.record(text, z.number())

/** All maps of a daemon. With a thousand of them it can be five seconds old. */
export const MapsStatus = z.strictObject({
  held: count.describe('With `default`.'),
  problems: z.array(MapProblem),
  each: z
    .array(z.strictObject({ name: text, role: Role, completeness: Completeness, diverged: flag }))
    .describe('On a leaf: its first hundred maps.')
    .exactOptional(),
  openFiles: z
    .strictObject({ needed: count, limit: count })
    .describe('On a member under Linux: an estimate for its maps and leaves, and the limit.')
    .exactOptional(),
})
export type MapsStatus = z.infer<typeof MapsStatus>

export const Cluster = z.strictObject({ id: text, local: flag })

const AwaitedPeer = NamedPeer.extend({ isLeaf: flag.exactOptional() })

export const Status = z.strictObject({
  version: text,
  name: text,
  peerId: text,
  actor: hex32.describe('Absent until the first write of this run.').exactOptional(),
  startedAt: wallClock,
  upMs: ms.describe('Time since the start, milliseconds, by the monotonic clock.'),
  dataDir: text,
  socket: text.exactOptional(),
  addresses: texts,
  bootstrap: texts.describe('Configured addresses that the daemon tries for as long as it runs.'),
  cluster: Cluster,
  completeness: Completeness,
  unconfirmedWrites: count
    .describe(
      'Changes of this daemon that no other member is known to have, by the last comparison. Absent up to 0.9.0.',
    )
    .exactOptional(),
  order: Order,
  keys: count,
  siblingsMax: count.describe('The largest number of siblings that a local write may make.'),
  quietMs: ms.describe('Time since the map last changed here, milliseconds.'),
  itemsExpired: count,
  expiredOnArrival: z
    .array(
      z.strictObject({
        writer: text.describe('Its peer id, or a hash of that until the daemon has met it.'),
        name: text.exactOptional(),
        isLeaf: flag,
        count,
        at: wallClock.describe('The latest arrival.'),
      }),
    )
    .describe('Values that had expired when they arrived, since the start; the latest 64 writers.')
    .exactOptional(),
  appenders: z
    .array(Appender)
    .describe(
      'The positions of `append --journal` in this map: up to 64, those with a problem first.',
    )
    .exactOptional(),
  garbage: z
    .strictObject({ items: count, bytes: count, waitsFor: z.array(AwaitedPeer) })
    .describe(
      'Expired data and unconfirmed tombstones that are not freed yet, and the absent members that they wait for.',
    ),
  tombstones: z
    .strictObject({ items: count, bytes: count })
    .describe(
      'What deleted or overwritten counters leave for at least seven days, and its memory.',
    ),
  largeCounters: z
    .array(
      z.strictObject({
        database: count,
        key: text.describe('In base64.'),
        part: z
          .strictObject({ kind: z.enum(['field', 'score']), name: text.describe('In base64.') })
          .describe('The field of a hash, or the member of a sorted set, that is the counter.')
          .exactOptional(),
        items: count,
      }),
    )
    .describe('The five largest counters of at least 1,000 items. Absent if there is none.')
    .exactOptional(),
  format: z
    .strictObject({ active: format, offered: format, heldBy: z.array(NamedPeer) })
    .describe(
      'The format that this daemon writes, the latest one that it offers, and the members that do not. Absent up to 0.2.0.',
    )
    .exactOptional(),
  digest: DigestView,
  context: z.strictObject({
    actors: count,
    dots: count,
    gaps: count,
    dotsLost: count.describe('Dots in gaps that no peer has.'),
    catchingUp: flag.describe(
      'Peers reported changes which are not here yet. After two minutes a change that no peer has is no longer counted.',
    ),
  }),
  clock: z.strictObject({
    doubt: flag,
    reason: text.exactOptional(),
    behindMs: count
      .describe("How far the fleet's time, from which a relative TTL counts, is ahead.")
      .exactOptional(),
  }),
  store: z.strictObject({
    sizeBytes: count,
    freeBytes: count.describe(
      'What the daemon may still write to the file system with the data directory.',
    ),
    freeInodes: count
      .describe('Of that file system. Present only if they would run out before its bytes do.')
      .exactOptional(),
    roomBytes: count
      .describe(
        'By how much the stores of all maps may still grow. The rest of the free space is for deletes and compaction.',
      )
      .exactOptional(),
    failing: text.exactOptional(),
    commitMs: ms
      .describe('How long the disk has been writing the current commit. Milliseconds.')
      .exactOptional(),
    loss: StoreLoss.exactOptional(),
    rolledBack: z
      .strictObject({ at: wallClock, dots: count })
      .describe(
        'The store was older than what this daemon had acknowledged; so many of its own changes were missing.',
      )
      .exactOptional(),
    check: StoreCheck.describe(
      'The latest complete check during this run; absent before the first. The store is also checked completely at each start.',
    ).exactOptional(),
  }),
  doubts: Doubts,
  memory: z.strictObject({
    rssBytes: count,
    heapUsedBytes: count,
    heapLimitBytes: count,
    ...MapRoom.shape,
    indexes: z
      .strictObject({ count, bytes: count })
      .describe('The indexes that filters have built for this map. They are no part of mapBytes.')
      .exactOptional(),
  }),
  eventLoop: EventLoop,
  peers: z.array(PeerStatus),
  members: MemberSummary.describe('Who is in the fleet, and who is missing.'),
  formation: Formation.describe(
    'Only with `bootstrapExpect`, while the daemon is syncing.',
  ).exactOptional(),
  roster: RosterSummary.describe('Absent without a roster.').exactOptional(),
  peerWithRoster: NamedPeer.describe(
    'Present if this daemon has not joined the roster that a connected peer has.',
  ).exactOptional(),
  map: MapStatus.describe('Absent in a fleet without leaves and named maps.').exactOptional(),
  maps: MapsStatus.describe(
    'Absent then too, and if the path, the socket or the token of the request names one map.',
  ).exactOptional(),
  leaf: LeafStatus.describe('Only on a leaf.').exactOptional(),
  leaves: LeavesStatus.describe('On a member of a fleet with leaves or maps.').exactOptional(),
  certificates: z
    .array(
      z.strictObject({ listener: z.enum(['http', 'redis', 'websocket']), expiresAt: wallClock }),
    )
    .describe('The TLS certificates that the daemon serves. Absent without any.')
    .exactOptional(),
  launch: Launch.describe(
    'Only under systemd, or if the environment overrides the settings file.',
  ).exactOptional(),
  http: HttpStatus.describe('Absent without `http.listen`.').exactOptional(),
  redis: RedisStatus.describe('Absent until the daemon has started its servers.').exactOptional(),
  counters,
  transport: withNarrowedType<TransportCounters>(counters),
})
export type Status = z.infer<typeof Status>

export const Readiness = z.strictObject({
  ready: flag.describe('False only while syncing, or if the daemon was removed.'),
  completeness: Completeness,
  wasRemoved: z
    .literal(true)
    .describe('The daemon was removed from its fleet, so its writes reach nobody.')
    .exactOptional(),
})
export type Readiness = z.infer<typeof Readiness>

export const Identity = Status.pick({
  peerId: true,
  name: true,
  version: true,
  addresses: true,
  cluster: true,
})
export type Identity = z.infer<typeof Identity>

/** What happened in one interval. */
export const HourSample = z.strictObject({
  at: wallClock.describe('the end of the interval'),
  changes: count.describe('changes that arrived here, whichever daemon made them'),
  repaired: count.describe('values that anti-entropy fetched or removed'),
  lackedHere: count.describe('most changes of one peer that were missing here'),
  lackedElsewhere: count.describe('most changes here that one other daemon lacked'),
  missing: count.describe('missing daemons'),
})
export type HourSample = z.infer<typeof HourSample>

export const LastHour = z.strictObject({
  intervalMs: ms,
  settled: flag.describe('nobody is missing, and no connected daemon is behind'),
  since: wallClock.describe('since when that has been so, or not so'),
  samples: z.array(HourSample).describe('The oldest first; fewer than an hour after the start.'),
})
export type LastHour = z.infer<typeof LastHour>
