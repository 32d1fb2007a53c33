/** The fields of a running daemon's status. */
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { emptyRepairResult } from '../../../src/core/contract/repair-result.ts'
import type { RepairResult } from '../../../src/core/contract/repair-result.ts'
import type { CoreStatus, PeerState } from '../../../src/core/engine/status.ts'
import { deriveClusterIdentity } from '../../../src/daemon/engine/cluster.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { buildStatus } from '../../../src/daemon/health/status.ts'
import type { StatusSources } from '../../../src/daemon/health/status.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { Daemon, PeerStatus } from '../../../src/index.ts'
import { VERSION } from '../../../src/version.ts'
import { utf8 } from '../../harness/control.ts'
import { peer as linkedPeer, status as daemonThatIsWell } from '../../harness/status-fixture.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { deadAddress } from '../../harness/free-port.ts'
import { until } from '../../harness/waits.ts'

describe('the status of a daemon', () => {
  const daemons = new EmbeddedCluster()
  const startedAfter = Date.now()
  const from = performance.now()
  let a: Daemon
  let b: Daemon
  let bootstrap: string[]

  before(async () => {
    const { limits, gossip, ...others } = defaultConfig('')
    const repair = { ...others.repair, interval: 100 }
    a = await daemons.start('a', { repair })
    await a.put(utf8('of a'), utf8('v'))
    bootstrap = (await a.status()).addresses
    // Repair brings everything, so there is a receipt.
    const settings = { limits: { ...limits, siblings: 7 }, gossip: { ...gossip, enabled: false } }
    b = await daemons.start('b', { bootstrap, repair, ...settings })
    await until('b has the map of a', () => b.get(utf8('of a')) !== undefined)
    await b.put(utf8('k'), utf8('v'))
    await b.put(utf8('gone'), utf8('v'))
    await b.delete(utf8('gone'))
    await until('a has all', () => a.get(utf8('k')) !== undefined)
    await until('b knows that', () => b.peers()[0]?.lastDigest?.agreed === true)
  })
  after(() => daemons.end())

  it('reports its identity, configuration and contents', async () => {
    const status = await b.status()
    const { name, peerId, version, dataDir, socket, cluster, completeness } = status
    assert.deepEqual([name, peerId, version], ['b', b.peerId, VERSION])
    assert.deepEqual([dataDir, socket], [daemons.path('b'), daemons.path('b', 'hearsay.sock')])
    assert.deepEqual([cluster.local, completeness], [true, { state: 'complete' }])
    assert.deepEqual([status.bootstrap, status.siblingsMax], [bootstrap, 7])
    assert.deepEqual([status.keys, status.digest.items, status.digest.dots], [2, 2, 4])
    assert.ok(status.startedAt >= startedAfter && status.startedAt <= Date.now())
    const { dot } = await b.put(utf8('k'), utf8('w'))
    assert.equal((await b.status()).actor, dot?.actor)
  })

  it('reports disk usage, memory usage and counters', async () => {
    const { store, memory, counters, transport, upMs } = await b.status()
    assert.ok(store.sizeBytes > 0 && store.freeBytes > 0, JSON.stringify(store))
    assert.deepEqual(
      [store.failing, store.loss, store.rolledBack],
      [undefined, undefined, undefined],
    )
    assert.ok(memory.rssBytes > memory.heapUsedBytes, JSON.stringify(memory))
    assert.ok(memory.heapLimitBytes > memory.heapUsedBytes, JSON.stringify(memory))
    assert.ok(memory.mapBytes > 0 && memory.mapBytesMax > memory.mapBytes, JSON.stringify(memory))
    assert.ok(upMs > 0 && upMs <= Math.ceil(performance.now() - from), `${upMs} ms`)
    assert.ok(counters['writes']! >= 3 && transport.messagesSent > 0)
    assert.ok('eventLoopStalls' in counters && 'eventLoopStalledSeconds' in counters)

    const check = await b.verify()
    const end = new AbortController()
    b.watch(utf8(''), end.signal)
    const later = await b.status()
    assert.deepEqual(later.store.check, check)
    assert.deepEqual([later.counters['watchers'], later.counters['storeChecks']], [1, 1])
    end.abort()
    assert.equal((await b.status()).counters['watchers'], 0)
  })

  it('reports the details of a connected peer', async () => {
    // Every periodic comparison counts as a repair while it runs.
    let { peers } = await b.status()
    await until('b agrees with a', async () => {
      peers = (await b.status()).peers
      return peers[0]?.lastDigest?.agreed === true && !peers[0].repairing
    })
    const [peer, ...others] = peers
    assert.ok(peer !== undefined && others.length === 0)
    assert.deepEqual([peer.peer, peer.name, peer.direction], [a.peerId, 'a', 'outbound'])
    assert.deepEqual([peer.complete, peer.repairing, peer.dotsBehind], [true, false, 0])
    const {
      peer: repairedWith,
      outcome,
      itemsReceived,
    } = peer.lastReceipt ?? assert.fail('no receipt')
    assert.deepEqual([repairedWith, outcome, itemsReceived], [a.peerId, 'repaired', 1])
    assert.ok(Math.abs(peer.clockOffsetMs ?? Infinity) < 60_000, `${peer.clockOffsetMs} ms`)
    assert.ok(peer.linkedMs! >= 0 && bootstrap[0]?.startsWith(peer.address), peer.address)
  })

  it('has the free space of the start if the disk cannot be read for the first status', async () => {
    const daemon = await daemons.start('hidden')
    renameSync(daemons.path('hidden'), daemons.path('renamed'))
    const { freeBytes } = (await daemon.status()).store
    renameSync(daemons.path('renamed'), daemons.path('hidden'))
    assert.ok(freeBytes > 0)
  })

  it('is still served while the disk has failed, and reports the failure', async () => {
    const daemon = await daemons.start('away')
    await daemon.put(utf8('k'), utf8('v'))
    const before = await daemon.status()
    const [disk, elsewhere] = [daemons.path('away'), daemons.path('elsewhere')]
    renameSync(disk, elsewhere)
    await assert.rejects(daemon.put(utf8('k'), utf8('w')), { code: 'STORE_FAILED' })
    const { failing, ...sizes } = (await daemon.status()).store
    assert.match(failing ?? '', /no such file or directory/)
    assert.deepEqual(sizes, before.store)
    assert.match(daemon.ailment() ?? '', /the store has failed/)
    assert.match(await daemon.metrics(), /^hearsay_store_failing 1$/m)
    renameSync(elsewhere, disk)
    await until('the store works again', () => daemon.ailment() === undefined)
    await daemon.put(utf8('k'), utf8('w'))
    assert.equal((await daemon.status()).store.failing, undefined)
  })

  it('marks the cluster as settled when the peers are in sync, but not while a bootstrap peer is unreachable', async () => {
    await until('b is settled', () => b.lastHour().settled)
    const { since, intervalMs } = b.lastHour()
    assert.ok(since >= startedAfter && since <= Date.now(), `since ${since}`)
    assert.equal(intervalMs, 10_000)
    const lonely = await daemons.start('lonely', { bootstrap: [await deadAddress()] })
    assert.equal(lonely.lastHour().settled, false)
  })
})

describe('the status of an unhealthy daemon', () => {
  const { peerId, transport: counters } = daemonThatIsWell
  const config = { ...defaultConfig('/data'), name: 'sick' }
  const cluster = deriveClusterIdentity(undefined)
  const receipt: RepairResult = { ...emptyRepairResult(), outcome: 'postponed', rounds: 3 }
  const state: PeerState = {
    hello: undefined,
    complete: false,
    repairing: true,
    lastDigest: undefined,
    dots: undefined,
    dotsBehind: undefined,
    clockOffsetMs: undefined,
    unansweredMs: 9,
    lastReceipt: receipt,
  }
  const check = { at: 1, durationMs: 2, records: 3, bytes: 4, damage: ['it'], rewritten: false }
  const core: CoreStatus = {
    actor: '\x0a',
    completeness: { state: 'syncing' },
    clock: { doubt: true, reason: 'it was set' },
    keys: 1,
    itemsExpired: 2,
    tombstones: { items: 3, bytes: 900 },
    largeCounters: [],
    garbage: { items: 1, bytes: 600, waitsFor: [{ peer: 'p', name: 'away' }] },
    digest: {
      contextHash: '\x0c',
      fingerprint: '\x0f',
      dots: 3,
      items: 4,
      settled: '',
      writer: undefined,
      clock: 0,
      complete: false,
    },
    context: { actors: 5, dots: 6, gaps: 7, dotsLost: 8, catchingUp: true },
    order: {
      state: 'kept',
      members: [],
      isPartial: false,
      forMs: 0,
      waitingWrites: 0,
      waitingBytes: 0,
    },
    lossAt: 10,
    rolledBack: { at: 11, dots: 12 },
    doubts: { removals: 13, actors: 14 },
    counters: { writes: 15 },
  }

  /** From parts that say this about themselves. */
  function statusFrom(
    parts: Partial<Pick<CoreDriver, 'lastDataLoss' | 'commitStalledMs'>>,
    lossAt: number,
  ) {
    const driver = {
      ...parts,
      status: () => ({ ...core, lossAt }),
      view: { storeFailed: 'no space', unconfirmedWrites: 27 },
      peers: () => new Map([['known', state]]),
      memoryUsage: { mapBytes: 16, mapBytesMax: 17, nearlyFull: true, boundBy: 'heap' },
    }
    const { address, direction, connectedAt, gossip } = linkedPeer
    const link = { address, direction, connectedAt, gossip }
    const transport = {
      self: peerId,
      addresses: () => ['here'],
      neighbours: () => ['known', 'new'].map((peer) => ({ peer, ...link })),
      counters: () => counters,
    }
    const health = {
      runtimeStats: () => ({
        upMs: 18,
        quietMs: 19,
        memory: { rssBytes: 20 },
        eventLoop: { stalls: 21 },
      }),
      counters: () => ({ eventLoopStalls: 21 }),
      diskSizes: () => Promise.resolve({ sizeBytes: 23, freeBytes: 28 }),
      samplePeerStatuses: (peers: PeerStatus[]) => peers.map((peer) => ({ ...peer, linkedMs: 22 })),
    }
    const sources = {
      config,
      cluster,
      data: { path: '/data' },
      transport,
      driver,
      health,
      checker: { latest: check, counters: () => ({ storeChecks: 0 }) },
      startedAt: 24,
      watchers: 25,
    }
    return { link, status: buildStatus(sources as unknown as StatusSources) }
  }

  it('passes on every problem and statistic that the subsystems report', async () => {
    const loss = { at: 10, items: 26, damage: ['a record'] }
    const { link, status } = statusFrom({ lastDataLoss: loss, commitStalledMs: 27 }, 10)
    const { store, ...rest } = await status
    assert.deepEqual(store, {
      sizeBytes: 23,
      freeBytes: 28,
      failing: 'no space',
      commitMs: 27,
      loss: { at: 10, madeUp: false, items: 26, damage: ['a record'] },
      rolledBack: core.rolledBack,
      check,
    })
    assert.deepEqual(rest, {
      version: VERSION,
      name: 'sick',
      peerId,
      actor: '0a',
      startedAt: 24,
      upMs: 18,
      dataDir: '/data',
      socket: config.socket.path,
      addresses: ['here'],
      bootstrap: [],
      cluster: { id: '0'.repeat(32), local: true },
      completeness: core.completeness,
      unconfirmedWrites: 27,
      order: core.order,
      keys: 1,
      siblingsMax: 64,
      quietMs: 19,
      itemsExpired: 2,
      tombstones: { items: 3, bytes: 900 },
      garbage: { items: 1, bytes: 600, waitsFor: [{ peer: 'p', name: 'away' }] },
      digest: { context: '0c', fingerprint: '0f', dots: 3, items: 4 },
      context: core.context,
      clock: core.clock,
      format: { active: 2, offered: 2, heldBy: [] },
      doubts: { removalsHeld: 13, actorsDoubted: 14 },
      memory: { rssBytes: 20, mapBytes: 16, mapBytesMax: 17, nearlyFull: true, boundBy: 'heap' },
      eventLoop: { stalls: 21 },
      peers: [
        {
          peer: 'known',
          ...link,
          complete: false,
          repairing: true,
          unansweredMs: 9,
          lastReceipt: { ...receipt, peer: 'known', outcome: 'busy' },
          linkedMs: 22,
        },
        { peer: 'new', ...link, repairing: false, linkedMs: 22 },
      ],
      counters: { writes: 15, eventLoopStalls: 21, storeChecks: 0, watchers: 25 },
      transport: counters,
    })
  })

  it('reports whether lost data has been recovered, even if the loss occurred before the last restart', async () => {
    const lossOf = async (loss: CoreDriver['lastDataLoss'], lossAt: number) =>
      (await statusFrom({ lastDataLoss: loss }, lossAt).status).store.loss
    const found = { at: 10, items: undefined, damage: ['a record'] }
    assert.deepEqual(await lossOf(found, 0), { at: 10, madeUp: true, damage: ['a record'] })
    assert.deepEqual(await lossOf(undefined, 10), { at: 10, madeUp: false })
    assert.equal(await lossOf(undefined, 0), undefined)
  })
})
