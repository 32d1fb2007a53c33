/** What the daemon answers about itself and its fleet, as JSON schemas of the types in `daemon-api.ts`. */
import type {
  AllowView,
  BackupManifest,
  Converged,
  ConvergedFleet,
  ConvergedPeer,
  ConvergedSide,
  DigestView,
  Doubts,
  Drained,
  EventLoop,
  FleetLaggard,
  HeldRemovals,
  HourSample,
  HungUp,
  Identity,
  KnownPeer,
  LastHour,
  MapRoom,
  Member,
  MemberSummary,
  NetworkKeyView,
  PeerStatus,
  Readiness,
  RepairReceipt,
  Status,
  StoreCheck,
  StoreLoss,
} from '../../api/daemon.ts'
import { ROSTER_SCHEMAS } from './roster-schemas.ts'
import {
  choice,
  count,
  duration,
  flag,
  hex32,
  listOf,
  ms,
  object,
  optional,
  ref,
  text,
  wallClock,
} from './schema-objects.ts'

const namedPeers = listOf(object({ peer: text, name: text }))

const texts = listOf(text)
const fraction = { type: 'number' }
const numbers = { type: 'object', additionalProperties: { type: 'number' } }

const Completeness = {
  oneOf: [
    object({ state: { const: 'complete' } }),
    object({ state: { const: 'complete-as-of' }, asOf: wallClock }),
    object({ state: { const: 'syncing' } }),
  ],
}

const Receipt = object<RepairReceipt>({
  peer: text,
  outcome: choice<RepairReceipt['outcome']>({
    equal: true,
    repaired: true,
    busy: true,
    failed: true,
  }),
  reason: optional(text),
  keysChanged: count,
  itemsReceived: count,
  itemsRemoved: count,
  messageBytes: count,
  rounds: count,
  durationMs: duration,
  keysByRangeStep: count,
})

const Peer = object<PeerStatus>({
  peer: text,
  address: text,
  direction: choice<PeerStatus['direction']>({ inbound: true, outbound: true }),
  connectedAt: wallClock,
  gossip: flag,
  name: optional(text),
  lastDigest: optional(object({ at: wallClock, agreed: flag })),
  dotsBehind: optional(count),
  clockOffsetMs: optional({ type: 'number' }),
  complete: optional(flag),
  repairing: flag,
  linkedMs: optional(ms),
  unansweredMs: optional(duration),
  behindMs: optional(ms),
  stuckMs: optional(ms),
  differsMs: optional(ms),
  lastReceipt: optional(ref('Receipt')),
})

const Member = object<Member>({
  peer: optional(text),
  name: optional(text),
  release: optional({ ...text, description: 'version of hearsay' }),
  state: choice<Member['state']>({
    self: true,
    linked: true,
    known: true,
    away: true,
    refused: true,
    unreached: true,
    replaced: true,
  }),
  addresses: texts,
  configuredAt: optional(texts),
  lastSeen: optional(wallClock),
  behind: optional({ ...count, description: 'changes that this daemon has and the peer does not' }),
  cause: optional(
    choice<NonNullable<Member['cause']>>({ 'network-key': true, refused: true, unreachable: true }),
  ),
  reason: optional(text),
  replacedBy: optional(text),
})

const Cluster = object<Status['cluster']>({ id: text, local: flag })

const StoreLoss = object<StoreLoss>({
  at: wallClock,
  madeUp: flag,
  items: optional(count),
  damage: optional(texts),
})

const StoreCheck = object<StoreCheck>({
  at: wallClock,
  durationMs: duration,
  records: count,
  bytes: count,
  damage: texts,
  rewritten: flag,
  failure: optional(text),
})

const BackupManifest = object<BackupManifest>({
  format: { enum: [1, 2] },
  at: wallClock,
  version: text,
  name: text,
  peerId: text,
  cluster: hex32,
  map: hex32,
  completeness: ref('Completeness'),
  records: count,
  items: count,
  dots: count,
  actors: count,
  context: hex32,
  fingerprint: hex32,
  checksum: { type: 'string', pattern: '^[0-9a-f]{64}$' },
})
const base64 = { ...text, contentEncoding: 'base64' } as const
const SnapshotLine = {
  oneOf: [
    object({ keyBase64: base64, valueBase64: base64 }),
    object({ manifest: ref('BackupManifest') }),
  ],
}

const Status = object<Status>({
  version: text,
  name: text,
  peerId: text,
  actor: optional(hex32),
  startedAt: wallClock,
  upMs: optional(ms),
  dataDir: text,
  socket: optional(text),
  addresses: texts,
  bootstrap: texts,
  cluster: ref('Cluster'),
  completeness: ref('Completeness'),
  keys: count,
  siblingsMax: count,
  quietMs: ms,
  itemsExpired: count,
  garbage: optional(
    object<NonNullable<Status['garbage']>>({ items: count, bytes: count, waitsFor: namedPeers }),
  ),
  format: optional(
    object<NonNullable<Status['format']>>({ active: count, offered: count, heldBy: namedPeers }),
  ),
  digest: object<DigestView>({ context: hex32, fingerprint: hex32, dots: count, items: count }),
  context: object<Status['context']>({
    actors: count,
    dots: count,
    gaps: count,
    dotsLost: count,
    catchingUp: flag,
  }),
  clock: object<Status['clock']>({ doubt: flag, reason: optional(text) }),
  store: object<Status['store']>({
    sizeBytes: count,
    freeBytes: count,
    failing: optional(text),
    commitMs: optional(ms),
    loss: optional(ref('StoreLoss')),
    rolledBack: optional(object({ at: wallClock, dots: count })),
    check: optional(ref('StoreCheck')),
  }),
  doubts: object<Doubts>({ removalsHeld: count, actorsDoubted: count }),
  memory: object<Status['memory']>({
    rssBytes: count,
    heapUsedBytes: count,
    heapLimitBytes: count,
    mapBytes: optional(count),
    mapBytesMax: optional(count),
    nearlyFull: optional(flag),
    boundBy: optional(
      choice<NonNullable<MapRoom['boundBy']>>({ heap: true, 'limits.memory': true, machine: true }),
    ),
  }),
  eventLoop: object<EventLoop>({
    stalls: count,
    stalledMs: ms,
    recent: optional(object({ stalls: count, stalledMs: ms })),
    last: optional(
      object({
        at: wallClock,
        ms,
        cause: choice<NonNullable<EventLoop['last']>['cause']>({
          busy: true,
          'not-scheduled': true,
        }),
      }),
    ),
  }),
  peers: listOf(ref('Peer')),
  members: optional(
    object<MemberSummary>({
      known: count,
      missing: count,
      named: listOf(ref('Member')),
      tooOld: optional(listOf(ref('Member'))),
    }),
  ),
  roster: optional(ref('RosterSummary')),
  formation: optional(
    object<NonNullable<Status['formation']>>({
      expected: count,
      met: count,
      unanswered: listOf(object({ address: text, reason: text })),
      existing: texts,
    }),
  ),
  redis: optional(
    object<NonNullable<Status['redis']>>({
      clients: count,
      connections: count,
      rejectedConnections: count,
      commands: listOf(object({ command: text, calls: count, errors: count, totalMs: fraction })),
      latency: listOf(
        object({
          kind: text,
          count,
          totalMs: fraction,
          buckets: listOf(object({ ms: fraction, count })),
        }),
      ),
      refused: listOf(object({ command: text, count, reason: text, at: wallClock })),
      nxConflicts: object({
        count,
        latest: listOf(object({ key: text, database: count, at: wallClock })),
      }),
    }),
  ),
  counters: numbers,
  transport: numbers,
})

const HourSample = object<HourSample>({
  at: { ...wallClock, description: 'the end of the interval' },
  changes: { ...count, description: 'changes that arrived here, whichever daemon made them' },
  repaired: { ...count, description: 'values that repair brought or removed' },
  lackedHere: { ...count, description: 'most changes of one peer that were missing here' },
  lackedElsewhere: { ...count, description: 'most changes here that one other daemon lacked' },
  missing: { ...count, description: 'missing daemons' },
})
const LastHour = object<LastHour>({
  intervalMs: ms,
  settled: { ...flag, description: 'nobody is missing, and no connected daemon is behind' },
  since: { ...wallClock, description: 'since when that has been so, or not so' },
  samples: listOf(HourSample),
})

const Identity = object<Identity>({
  peerId: text,
  name: text,
  version: text,
  addresses: texts,
  cluster: ref('Cluster'),
})

const hungUp = { ...texts, description: 'peers that were disconnected' }
const labels = {
  ...texts,
  description: 'public labels of secrets; the first is used, all are accepted',
}
const HeldRemovals = object<HeldRemovals>({
  held: count,
  keys: listOf(
    object({
      key: optional(text),
      keyBase64: optional(text),
      peer: text,
      since: wallClock,
      siblings: count,
    }),
  ),
})
const allowed = {
  inForce: flag,
  peers: listOf(
    object({
      peer: text,
      from: choice<AllowView['peers'][number]['from']>({ configuration: true, command: true }),
    }),
  ),
  removed: texts,
}
const acceptedBy = listOf(
  object<NetworkKeyView['peers'][number]>({ peer: text, labels: optional(labels) }),
)
const keyView = { labels, peers: acceptedBy, others: optional(acceptedBy) }

const Side = object<ConvergedSide>({
  standing: text,
  lacking: optional(count),
  missingMs: optional(ms),
})
const Converged = object<Converged>({
  converged: flag,
  asOf: wallClock,
  durationMs: ms,
  peers: listOf(
    object<ConvergedPeer>({ peer: text, name: optional(text), here: Side, there: Side }),
  ),
  unlinked: {
    ...texts,
    description: 'known but not connected: the answer does not include them',
  },
  reason: optional(
    choice<NonNullable<Converged['reason']>>({
      alone: true,
      'linked-meanwhile': true,
      loss: true,
      'store-failed': true,
      busy: true,
    }),
  ),
})

const ConvergedFleet = object<ConvergedFleet>({
  converged: flag,
  asOf: wallClock,
  durationMs: ms,
  count,
  members: { ...texts, description: 'the daemons that the answer includes; a long list is cut' },
  laggards: listOf(
    object<FleetLaggard>({
      peer: text,
      name: text,
      why: text,
      lacking: optional(count),
      missingMs: optional(ms),
    }),
  ),
  unreached: {
    ...texts,
    description: 'known but not reached: the answer does not include them',
  },
  reason: optional(choice<NonNullable<ConvergedFleet['reason']>>({ alone: true })),
})

export const DAEMON_SCHEMAS = {
  Completeness,
  Receipt,
  Peer,
  Member,
  ...ROSTER_SCHEMAS,
  Members: object({ members: listOf(ref('Member')), roster: optional(ref('RosterSummary')) }),
  Cluster,
  StoreLoss,
  StoreCheck,
  BackupManifest,
  SnapshotLine,
  Status,
  LastHour,
  Identity,
  Readiness: object<Readiness>({ ready: flag, completeness: ref('Completeness') }),
  AddressBook: object({
    peers: listOf(
      object<KnownPeer>({ peer: text, addresses: texts, lastSeen: wallClock, linked: flag }),
    ),
  }),
  Forgotten: object({ peer: text }),
  Drained: object<Drained>({
    outcome: choice<Drained['outcome']>({
      stored: true,
      exchanged: true,
      'no-peer': true,
      timeout: true,
    }),
    peers: texts,
    unconfirmed: count,
  }),
  Converged,
  ConvergedFleet,
  HeldRemovals,
  RemovalsDecided: object({ keys: count }),
  AllowList: object<AllowView>(allowed),
  AllowListChanged: object<AllowView & HungUp>({ ...allowed, hungUp }),
  NetworkKey: object<NetworkKeyView>(keyView),
  NetworkKeyReloaded: object<NetworkKeyView & HungUp>({ ...keyView, hungUp }),
}
