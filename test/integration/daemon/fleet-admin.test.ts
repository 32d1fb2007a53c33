/** Who belongs to the fleet and who may join it, changed while the daemon runs. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { formatNetworkKey, newNetworkKey, readKeyFile } from '../../../src/config/key-file.ts'
import { rotateKeyFile } from '../../../src/config/key-rotation.ts'
import type { Daemon, DaemonConfig } from '../../../src/index.ts'
import { emptyMemberFields, makeRecord } from '../../../src/core/members/record.ts'
import type { PeerState } from '../../../src/core/engine/status.ts'
import { AllowList } from '../../../src/daemon/members/allow-list.ts'
import { Members } from '../../../src/daemon/members/members.ts'
import { FleetAdmin } from '../../../src/daemon/members/fleet-admin.ts'
import type { FleetTransport } from '../../../src/net/fleet-transport.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { listOptions } from '../../harness/member-lists.ts'
import { peer as linkedPeer } from '../../harness/status-fixture.ts'
import { until } from '../../harness/waits.ts'

describe('a running daemon', () => {
  const daemons = new EmbeddedCluster()
  let file: string
  let log: CollectedLog

  beforeEach(() => {
    file = daemons.path('fleet.key')
    writeFileSync(file, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    log = new CollectedLog()
  })
  afterEach(() => daemons.end())

  const start = (name: string, settings: Partial<DaemonConfig> = {}): Promise<Daemon> =>
    daemons.start(name, { networkKey: file, ...settings }, { log: log.logger })

  it('reloads its network key, and logs no secret', async () => {
    const { membership } = await start('a')
    const [old] = membership.networkKey().labels
    const secrets = [...readKeyFile(file).secrets]
    await rotateKeyFile(file)
    const { labels, hungUp } = membership.reloadNetworkKey()
    assert.equal(labels.length, 2)
    assert.equal(labels[0], old)
    const line = log.take('info', /network key reloaded/)
    assert.deepEqual([line['labels'], line['hungUp']], [labels, hungUp])
    const { clusterId: _public, fingerprintKey, secrets: later } = readKeyFile(file)
    for (const secret of [...secrets, ...later, fingerprintKey]) {
      const bytes = Buffer.from(secret)
      const forms = [bytes.toString('hex'), bytes.toString('base64'), [...bytes].join()]
      const numbered = JSON.stringify(new Uint8Array(bytes))
      for (const form of [...forms, numbered]) {
        assert.ok(!log.text().includes(form), 'a secret of the network key is in the log')
      }
    }
  })

  it('refuses to reload the network key if the key file belongs to another fleet, or if the daemon started without a key', async () => {
    const { membership } = await start('a')
    const { labels } = membership.networkKey()
    const own = readKeyFile(file)
    const { clusterId, fingerprintKey } = newNetworkKey()
    for (const other of [{ clusterId }, { fingerprintKey }]) {
      writeFileSync(file, formatNetworkKey({ ...newNetworkKey(), ...own, ...other }))
      const refusal = { code: 'BAD_KEY_FILE', message: /the key of another fleet/ }
      assert.throws(() => membership.reloadNetworkKey(), refusal)
      assert.deepEqual(membership.networkKey().labels, labels)
    }
    const local = await daemons.start('b')
    const refusal = { code: 'BAD_KEY_FILE', message: /without a network key/ }
    assert.throws(() => local.membership.reloadNetworkKey(), refusal)
  })

  it('logs each change of the allow list, with the peers that were disconnected', async () => {
    const a = await start('a')
    const b = await start('b', { bootstrap: (await a.status()).addresses })
    await until('the two are connected', () => a.peers().length === 1 && b.peers().length === 1)
    assert.deepEqual((await a.membership.changeAllowList({ addLinked: true })).hungUp, [])
    const begun = log.take('info', /allow list changed/)
    assert.deepEqual([begun['inForce'], begun['peers'], begun['hungUp']], [true, 1, []])
    assert.deepEqual(await a.membership.changeAllowList({ remove: [b.peerId] }), {
      inForce: true,
      peers: [],
      removed: [],
      hungUp: [b.peerId],
    })
    const removed = log.take('info', /allow list changed/)
    assert.deepEqual([removed['peers'], removed['hungUp']], [0, [b.peerId]])
  })
})

describe('a daemon with one connected peer', () => {
  const { address } = linkedPeer
  let directory: string
  let membership: FleetAdmin
  let members: Members
  let state: Partial<PeerState>

  beforeEach(async () => {
    directory = mkdtempSync(path.join(tmpdir(), 'hearsay-membership-'))
    const log = new CollectedLog().logger
    const transport: Partial<FleetTransport> = {
      self: 'me',
      addresses: () => [],
      neighbours: () => [{ ...linkedPeer, peer: 'b' }],
      addressBookEntries: () => ['b', 'c'].map((peer) => ({ peer, addresses: [], lastSeen: 7 })),
      forget: (peer) => peer === 'c',
      acceptedSecretIds: () => ['old', 'new'],
      secretIdsAcceptedBy: () => ['old'],
      dialFailures: () => [],
      bootstrapEndpoints: () => [],
    }
    members = await Members.open(path.join(directory, 'members.json'), listOptions('me'), log)
    membership = new FleetAdmin({
      transport: transport as FleetTransport,
      allow: await AllowList.open(path.join(directory, 'allow.json'), undefined),
      members,
      bootstrap: [],
      key: { file: '', key: newNetworkKey() },
      log,
    })
    state = { hello: { name: 'b', release: '0.2.0' } as PeerState['hello'] }
    membership.start(
      {
        handle: () => undefined,
        peers: () => new Map([['b', state as PeerState]]),
        dotCount: 10,
      },
      { peerStateDurations: () => ({ aheadMs: 9_000, behindMs: 4_000 }) },
    )
  })
  afterEach(async () => {
    await membership.stop()
    rmSync(directory, { recursive: true })
  })

  it('reports how many changes the peer lacks, once digests have been compared', () => {
    const b = { peer: 'b', name: 'b', release: '0.2.0', addresses: [address], state: 'linked' }
    assert.deepEqual(membership.members()[0], b)
    // It has 7 changes. 2 of them are not among the 10 here.
    state = { ...state, dots: { seen: 7, behind: 3 }, dotsBehind: 2 }
    assert.deepEqual(membership.members()[0], {
      ...b,
      behind: 5,
      behindMs: 9_000,
      ahead: 2,
      aheadMs: 4_000,
    })
    state = { ...state, dotsBehind: 0, lastDigest: { at: 0, agreed: true } }
    assert.deepEqual(membership.members()[0], { ...b, behind: 0 })
  })

  it('reports which known peers are connected, and which cluster secrets each connected peer accepts', () => {
    assert.deepEqual(membership.known(), [
      { peer: 'b', addresses: [], lastSeen: 7, linked: true },
      { peer: 'c', addresses: [], lastSeen: 7, linked: false },
    ])
    assert.deepEqual(membership.networkKey(), {
      labels: ['old', 'new'],
      peers: [{ peer: 'b', labels: ['old'] }],
      others: [{ peer: 'c' }],
    })
  })

  it('reports the last known secrets of a member that has only just become unreachable', () => {
    const fields = { ...emptyMemberFields('c'), version: 1, isProxy: false, secrets: ['old'] }
    const record = makeRecord(fields, listOptions('me').hash)
    // The member is not yet reported as away, however long the test takes.
    const now = { wall: Date.now(), mono: performance.now() + 3_600_000 }
    members.list.merge(record, { knownMs: 0, silentMs: 0 }, now)
    assert.deepEqual(membership.networkKey().others, [{ peer: 'c', labels: ['old'] }])
  })

  it('accepts the "forget" command for an offline peer, but not for an unknown peer or for itself', () => {
    membership.forget('c')
    assert.throws(() => membership.forget('d'), { code: 'UNKNOWN_PEER' })
    assert.throws(() => membership.forget('me', { fleet: true }), /hearsay leave/)
  })
})
