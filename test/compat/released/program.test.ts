/**
 * Programs as people wrote them for the latest release: the settings of an embedded daemon, and the example of
 * docs/internals/architecture.md. They are compiled with the project. So everything that they use must stay, and new
 * members of settings and options must be optional.
 */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'

import { decodeGossip, Engine, Loader } from '../../../src/index.ts'
import type {
  CoreEvent,
  CoreSettings,
  DaemonConfig,
  EngineOptions,
  Now,
} from '../../../src/index.ts'

const SECOND = 1000
const MiB = 1024 * 1024

const settings: CoreSettings = {
  repair: {
    interval: 5 * SECOND,
    jitter: 0.25,
    pullDelay: SECOND,
    gapDelay: SECOND,
    sessionTimeout: 30 * SECOND,
    windowBytes: MiB,
    sessionsMax: 4,
    bytesPerSecond: 32 * MiB,
    removalsMax: 1000,
    removalHold: 600 * SECOND,
  },
  gossip: { inlineBytes: 16 * 1024 },
  limits: { valueBytes: 16 * MiB, siblings: 64, writeQueueBytes: 64 * MiB, inboxBytes: 64 * MiB },
  expiry: { skew: 60 * SECOND, grace: 60 * SECOND, purgeInterval: 10 * SECOND },
}

/** Every setting of a daemon. */
export const config: DaemonConfig = {
  ...settings,
  data: '/srv/example',
  socket: { path: '/srv/example/hearsay.sock', mode: 0o600 },
  listen: ['/ip4/127.0.0.1/tcp/0'],
  announce: [],
  bootstrap: [],
  discovery: { mdns: false },
  adopt: false,
  name: 'example',
  first: false,
  log: { level: 'info', pretty: 'auto' },
  gossip: { ...settings.gossip, enabled: true, heartbeat: SECOND },
  limits: { ...settings.limits, watchKeys: 10_000, watchersMax: 100 },
  connections: { wanted: 24, max: 40, dialBackoffMax: 60 * SECOND },
  store: { scrubInterval: 0 },
}

const shared = {
  settings,
  sizes: {
    chunkBytes: 32 * 1024,
    chunkRanges: 4096,
    actorsInline: 256,
    actorsPerPull: 4096,
    listed: 24,
    compared: 8192,
    fill: 4096,
    candidates: 512,
    resolvedBytes: 256 * 1024,
  },
  hash: (bytes) => createHash('sha256').update(bytes).digest().subarray(0, 16),
  random: { bytes: (count) => randomBytes(count), float: () => Math.random() },
  map: new Uint8Array(16),
  hasPeers: true,
} satisfies Partial<EngineOptions>

const now = (): Now => ({ wall: Date.now(), mono: performance.now() })

function createEngine(name: string, first: boolean): Engine {
  const { replica, meta } = new Loader(shared.hash).finish()
  const peerHash = shared.hash(Buffer.from(name)).subarray(0, 8)
  return new Engine({ ...shared, name, peerId: name, peerHash, first }, replica, meta, now())
}

describe('a program written for the latest release', () => {
  it('replicates a write between two engines, with its own I/O layer', () => {
    const engines = { a: createEngine('a', true), b: createEngine('b', false) }
    const put = { op: 'put', key: 'greeting', value: Buffer.from('hello') } as const
    const queue: ['a' | 'b', CoreEvent][] = [
      ['a', { type: 'linkUp', peer: 'b' }],
      ['b', { type: 'linkUp', peer: 'a' }],
      ['a', { type: 'write', id: 1, mutations: [put] }],
    ]
    for (const [name, event] of queue) {
      const other = name === 'a' ? 'b' : 'a'
      for (const effect of engines[name].handle(event, now())) {
        if (effect.type === 'commit') queue.push([name, { type: 'committed' }])
        if (effect.type === 'send')
          queue.push([other, { type: 'message', peer: name, bytes: effect.bytes }])
        if (effect.type === 'publish') {
          const deltas = decodeGossip(effect.bytes, shared.hash)!
          queue.push([other, { type: 'gossip', author: name, deltas, bytes: effect.bytes.length }])
        }
      }
    }
    const [sibling] = engines.b.replica.siblings('greeting')
    assert.equal(Buffer.from(sibling!.value()).toString(), 'hello')
  })
})
