/** How the parts of a daemon work together, start and stop, with an in-memory store and network. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { mock } from 'node:test'
import { defaultConfig } from '../../../src/config/config.ts'
import type { DaemonConfig } from '../../../src/config/config.ts'
import { AllowList } from '../../../src/daemon/members/allow-list.ts'
import { deriveClusterIdentity, peerHash } from '../../../src/daemon/engine/cluster.ts'
import { loadEngine } from '../../../src/daemon/engine/load-engine.ts'
import { Members } from '../../../src/daemon/members/members.ts'
import { FleetAdmin } from '../../../src/daemon/members/fleet-admin.ts'
import { RunningDaemon } from '../../../src/daemon/running-daemon.ts'
import { MemoryBudget } from '../../../src/memory/memory-budget.ts'
import { SERVERS } from '../../../src/servers.ts'
import type { HearsayError } from '../../../src/errors.ts'
import type { FleetTransport } from '../../../src/net/fleet-transport.ts'
import type { TransportHandlers } from '../../../src/net/transport.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { utf8 } from '../../harness/control.ts'
import { engineOptions as optionsOf } from '../../harness/driver.ts'
import { listOptions } from '../../harness/member-lists.ts'
import { MemoryData } from '../../harness/memory-data.ts'
import { WireClient } from '../../harness/redis.ts'
import { liveNetwork } from '../../harness/sim-transport.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { soon, turns } from '../../harness/turns.ts'
import { until } from '../../harness/waits.ts'
import { LeafStatusRecords } from '../../../src/daemon/leaf-monitoring/leaf-records.ts'
import { LeafNodeTracker } from '../../../src/daemon/leaf-monitoring/leaf-node-tracker.ts'
import { MemberFleet } from '../../../src/daemon/fleet/member-fleet.ts'

const [KEY, VALUE] = [utf8('k'), utf8('v')]

const ONLY_DEFAULT = {
  wantedMaps: () => new Map([['default', { role: 'member' as const }]]),
  mapOwnedByThisLeaf: () => undefined,
  explainMissingMap: () => 'there is no such map',
  open: () => assert.fail('there is no named map'),
  unlistedMaps: () => [],
  sweepUnlistedMaps: () => Promise.resolve(),
  followRoster: () => undefined,
  refreshMemberLists: () => undefined,
  findRestoredMapsNotInRoster: () => Promise.resolve([]),
}

describe('a running daemon', () => {
  const ends: (() => unknown)[] = []
  async function end(): Promise<void> {
    mock.reset()
    for (const one of ends.splice(0).reverse()) await one()
  }
  afterEach(end)

  /** A daemon that is not started yet. */
  async function assemble(settings: Partial<DaemonConfig> = {}) {
    const directory = mkdtempSync(path.join(tmpdir(), 'hearsay-running-'))
    ends.push(() => rmSync(directory, { recursive: true }))
    const config = { ...defaultConfig(directory), ...settings }
    const [log, data] = [new CollectedLog(), new MemoryData()]
    const pubsubPayloads: string[] = []
    const network: { handlers?: TransportHandlers; isClosed?: true } = {}
    let onListening: () => void
    const listening = new Promise<void>((resolve) => (onListening = resolve))
    const additions: Partial<FleetTransport> = {
      start: (handlers) => {
        network.handlers = handlers
        onListening()
        return listening
      },
      close: () => turns().then(() => void (network.isClosed = true)),
      publishPubsub: (bytes) => void pubsubPayloads.push(Buffer.from(bytes).toString()),
      addressBookEntries: () => [],
      dialFailures: () => [],
      bootstrapEndpoints: () => [],
      acceptedSecretIds: () => [],
      wasTried: () => false,
    }
    const transport = Object.assign(liveNetwork().transport('a'), additions) as FleetTransport
    const allow = await AllowList.open(path.join(directory, 'allow.json'), undefined)
    const members = await Members.open(
      path.join(directory, 'members.json'),
      listOptions('a'),
      log.logger,
    )
    const membership = new FleetAdmin({
      transport,
      bootstrap: config.bootstrap,
      allow,
      members,
      key: undefined,
      log: log.logger,
    })
    const tracker = new LeafNodeTracker({
      self: 'a',
      records: await LeafStatusRecords.loadFromFile(
        path.join(directory, 'leaves.json'),
        log.logger,
      ),
      listed: () => [],
      isLeaf: () => false,
      isReachable: () => false,
      log: log.logger,
    })
    const fatal: string[] = []
    const options = { log: log.logger, onFatal: ({ code }: HearsayError) => void fatal.push(code) }
    const engineOptions = { ...optionsOf('a'), peerHash: peerHash('a') }
    const loaded = await loadEngine(data, engineOptions, log.logger)
    const daemon = new RunningDaemon({
      memory: new MemoryBudget(config.limits.memory),
      servers: SERVERS,
      config,
      options,
      cluster: deriveClusterIdentity(undefined),
      fleet: new MemberFleet({ config, transport, membership, maps: ONLY_DEFAULT, tracker }),
    })
    const map = { name: 'default', data, options: engineOptions, loaded, log: log.logger }
    ends.push(() => daemon.stop())
    return {
      daemon,
      config,
      engine: loaded.engine,
      data,
      log,
      pubsubPayloads,
      fatal,
      start: () => daemon.start({ ...map, transport, membership }),
      listening,
      meetCopy: () => network.handlers?.duplicateIdentity?.('/memory/copy', true),
      /** What is still open. */
      open: () => [
        ...readdirSync(directory)
          .filter((name) => name.endsWith('.sock'))
          .sort(),
        ...(network.isClosed ? [] : ['network']),
        ...(data.isClosed ? [] : ['store']),
      ],
      files: () => readdirSync(directory),
      redis: () => {
        const client = new WireClient(path.join(directory, 'hearsay-redis.sock'))
        ends.push(() => client.end())
        return client
      },
    }
  }

  async function started(settings: Partial<DaemonConfig> = {}) {
    const parts = await assemble(settings)
    await parts.start()
    return parts
  }

  it('labels each value with its own name, and deletes only the values that a version token covers', async () => {
    const { daemon } = await started()
    const { token } = await daemon.put(KEY, VALUE)
    await daemon.put(KEY, VALUE)
    await daemon.delete(KEY, { token })
    assert.deepEqual(
      daemon.get(KEY)?.siblings.map(({ writer }) => writer),
      ['a'],
    )
  })

  it('notifies watchers and Redis clients of a change', async () => {
    const { daemon, redis } = await started()
    const client = redis()
    await client.say('CONFIG SET notify-keyspace-events KA')
    await client.say('SUBSCRIBE __keyspace@0__:k')
    const events = daemon.watch(KEY, new AbortController().signal)[Symbol.asyncIterator]()
    await daemon.put(KEY, VALUE)
    assert.notEqual(await soon(events.next()), 'waits')
    await client.next()
  })

  for (const enabled of [true, false]) {
    it(`${enabled ? 'forwards' : 'with gossip disabled does not forward'} Pub/Sub messages to other daemons`, async () => {
      const { redis, pubsubPayloads } = await started({
        gossip: { ...defaultConfig('').gossip, enabled },
      })
      await redis().say('PUBLISH channel hello')
      await (enabled ? until('it is sent', () => pubsubPayloads.length > 0) : turns())
      assert.equal(pubsubPayloads.join().includes('hello'), enabled)
    })
  }

  it('with no connected peers serves a zero-staleness read only if no bootstrap peer is configured', async () => {
    const options = { staleMs: 0, timeoutMs: 1 }
    assert.deepEqual(await (await started()).daemon.waits.freshen(options), { ageMs: 0 })
    const { daemon } = await started({ bootstrap: ['/memory/b'] })
    await assert.rejects(daemon.waits.freshen(options), { code: 'TOO_STALE' })
  })

  it("passes the operator's decision on pending deletions to the engine, and returns their count", async () => {
    const { daemon, engine } = await started()
    mock.method(engine, 'doubts', () => ({ removals: 3, actors: 0 }))
    const handled = mock.method(engine, 'handleAll')
    assert.equal(daemon.decideRemovals('refuse'), 3)
    assert.deepEqual(handled.mock.calls[0]?.arguments[0], [
      { type: 'removals', decision: 'refuse' },
    ])
  })

  it('fails to start if the group of its socket does not exist', async () => {
    const { start, config, open } = await assemble({ redis: { socket: 'off' } })
    config.socket = { ...config.socket, group: 'no-such-group' }
    await assert.rejects(start(), /no-such-group/)
    assert.deepEqual(open(), [])
  })

  it('closes its client sockets first on shutdown, and keeps the network and the store open until the last commit finishes', async () => {
    const { daemon, data, open } = await started()
    assert.deepEqual(open(), ['hearsay-redis.sock', 'hearsay.sock', 'network', 'store'])
    const release = data.hold()
    ends.push(release)
    const all = Promise.all([daemon.put(KEY, VALUE), daemon.stop()])
    await until('the sockets are closed', () => open().length === 2)
    assert.equal(await soon(all), 'waits')
    assert.deepEqual(open(), ['network', 'store'])
    release()
    await all
    assert.deepEqual(open(), [])
  })

  it('stops and calls onFatal when it detects an older process with the same identity', async () => {
    const { meetCopy, fatal, log, open } = await started()
    meetCopy()
    assert.equal(log.take('fatal', /another process/)['code'], 'DUPLICATE_IDENTITY')
    await until('the program is told', () => fatal.length > 0)
    assert.deepEqual([fatal, open()], [['DUPLICATE_IDENTITY'], []])
  })

  it('fails to start, and leaves nothing open, if it detects another process with the same identity during startup', async () => {
    const { start, listening, meetCopy, fatal, open, files } = await assemble()
    const starting = start()
    await listening
    meetCopy()
    await assert.rejects(starting, { code: 'DUPLICATE_IDENTITY' })
    assert.deepEqual([fatal, open(), files()], [[], [], []])
  })

  describe('(background tasks)', () => {
    afterEach(end)
    const time = useStoppedTime()

    it('samples the history of the last hour in the background', async () => {
      const { daemon, engine } = await started()
      await time.pass(1_000)
      await daemon.put(KEY, VALUE)
      mock.method(engine, 'counters', () => ({ repairItemsReceived: 5, repairItemsRemoved: 2 }))
      await time.pass(20_000)
      const samples = daemon
        .lastHour()
        .samples.map(({ changes, repaired }) => ({ changes, repaired }))
      assert.deepEqual(samples, [
        { changes: 1, repaired: 7 },
        { changes: 0, repaired: 0 },
      ])
    })

    it('closes its watches and timers, and saves the member list, on shutdown', async () => {
      const { daemon, files } = await started()
      const event = daemon.watch(KEY, new AbortController().signal)[Symbol.asyncIterator]().next()
      await daemon.stop()
      assert.deepEqual(
        { files: files(), timers: time.timers() },
        { files: ['members.json'], timers: 0 },
      )
      assert.deepEqual(await soon(event), { done: true, value: undefined })
    })
  })
})
