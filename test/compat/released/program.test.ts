/**
 * Programs as people wrote them for version 0.1.0. They are compiled with the project. So everything that they use must
 * stay, and new members of settings and options must be optional.
 */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'

import { Engine, Loader, encodeBirth } from '../../../src/index.ts'
import type {
  CoreEffect,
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

const options: EngineOptions = {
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
  peerHash: new Uint8Array(8),
  peerId: 'example',
  name: 'example',
  hasPeers: false,
  first: false,
}

describe('a program written against the 0.1.0 API', () => {
  it('can drive the engine with its own I/O layer, and read back what it stored', () => {
    const loader = new Loader(options.hash)
    const { replica, meta } = loader.finish()
    const now: Now = { wall: Date.now(), mono: performance.now() }
    const engine = new Engine(options, replica, meta, now)
    const key = Buffer.from('greeting').toString('latin1')
    const value = Buffer.from('hello')
    const records = [encodeBirth(options.map, options.hash)]
    const written: CoreEffect[] = []
    const mutations = [{ op: 'put' as const, key, value }]
    let effects = engine.handle({ type: 'write', id: 1, mutations }, now)
    while (effects.length > 0) {
      const commit = effects.find((effect) => effect.type === 'commit')
      written.push(...effects.filter((effect) => effect.type === 'written'))
      if (commit !== undefined) records.push(commit.batch)
      effects = commit === undefined ? [] : engine.handle({ type: 'committed' }, now)
    }
    assert.equal(written.length, 1)

    const again = new Loader(options.hash)
    again.add(records.flatMap(({ puts }) => puts).sort((a, b) => Buffer.compare(a.key, b.key)))
    const loaded = again.finish()
    assert.deepEqual(loaded.damage, [])
    assert.equal(loaded.replica.size, 1)
  })
})
