/** A daemon that is well, as its status tells. */
import type { Style } from '../../src/terminal/output.ts'
import type { PeerStatus, Status } from '../../src/api/daemon.ts'
import { createTransportCounters } from '../../src/net/transport.ts'

export const NOW = Date.UTC(2026, 0, 2, 3, 0, 0)
export const HOUR_MS = 3_600_000

export const peer: PeerStatus = {
  peer: '12D3KooWAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAABBBBBBBB',
  name: 'edge-8',
  address: '/ip4/10.0.0.8/tcp/4001',
  direction: 'outbound',
  connectedAt: NOW - HOUR_MS,
  gossip: true,
  lastDigest: { at: NOW - 3000, agreed: true },
  dotsBehind: 0,
  clockOffsetMs: 4,
  complete: true,
  repairing: false,
}

export const status: Status = {
  version: '1.2.3',
  name: 'edge-7',
  peerId: '12D3KooWSelf',
  startedAt: NOW - 3 * HOUR_MS,
  upMs: 3 * HOUR_MS,
  dataDir: '/var/lib/hearsay',
  socket: '/run/hearsay/hearsay.sock',
  addresses: ['/ip4/10.0.0.7/tcp/4001/p2p/12D3KooWSelf', '/ip6/::1/tcp/4001/p2p/12D3KooWSelf'],
  bootstrap: [],
  cluster: { id: 'c'.repeat(32), local: false },
  completeness: { state: 'complete' },
  order: {
    state: 'kept',
    members: [],
    isPartial: false,
    forMs: 0,
    waitingWrites: 0,
    waitingBytes: 0,
  },
  keys: 2503,
  siblingsMax: 64,
  quietMs: 60_000,
  itemsExpired: 12,
  garbage: { items: 0, bytes: 0, waitsFor: [] },
  tombstones: { items: 0, bytes: 0 },
  digest: { context: 'a'.repeat(32), fingerprint: 'b'.repeat(32), dots: 2600, items: 2510 },
  context: { actors: 5, dots: 2600, gaps: 0, dotsLost: 0, catchingUp: false },
  clock: { doubt: false },
  store: { sizeBytes: 12_345_678, freeBytes: 50 * 1024 ** 3 },
  doubts: { removalsHeld: 0, actorsDoubted: 0 },
  memory: {
    rssBytes: 88 * 1024 * 1024,
    heapUsedBytes: 40 * 1024 * 1024,
    heapLimitBytes: 2 * 1024 ** 3,
    mapBytes: 1024 * 1024,
    mapBytesMax: 1024 ** 3,
    nearlyFull: false,
    boundBy: 'heap',
  },
  eventLoop: { stalls: 0, stalledMs: 0, recent: { stalls: 0, stalledMs: 0 } },
  peers: [peer],
  members: { known: 2, missing: 0, named: [] },
  counters: {},
  transport: createTransportCounters(),
}

const { lastDigest: _digest, dotsBehind: _dots, clockOffsetMs: _offset, ...notCompared } = peer
/** Before the first comparison. */
export const newPeer: PeerStatus = notCompared

export const differingPeer: PeerStatus = { ...peer, lastDigest: { at: NOW, agreed: false } }

/** Shows colours as text: `<green agrees>`. */
export const tagged: Style = (format, text) => `<${String(format)} ${text}>`
