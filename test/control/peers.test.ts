/** The daemon and its peers: identity, status, connections, repair, and removals that wait for a decision. */
import assert from 'node:assert/strict'
import { coded, collect, openControl, utf8, type Control } from '../support/control.ts'
import { MapDaemon } from '../support/map-daemon.ts'

describe('control: the daemon and its peers', () => {
  let control: Control
  beforeEach(async () => {
    control = await openControl()
  })
  afterEach(() => control.close())

  it('lists the removals that are held back, and accepts a decision', async () => {
    const { client, raw } = control
    const { held, keys } = await client.removals()
    assert.equal(held, 1)
    assert.deepEqual([...(keys[0]?.key ?? [])], [0xff, 0x61])
    assert.equal(keys[0]?.peer, 'far')
    assert.equal(await client.decideRemovals('refuse'), held)
    assert.equal(await client.decideRemovals('approve'), 0)
    assert.equal((await raw('POST', '/v1/removals', { body: '{"decision":"maybe"}' })).status, 400)
  })

  it('connects, lists peers and repairs', async () => {
    const neighbourhood = new Map<string, MapDaemon>()
    const near = await openControl({ map: { name: 'near', neighbourhood } })
    const far = new MapDaemon({ name: 'far', neighbourhood })
    try {
      await far.put(utf8('k'), utf8('v'))
      assert.deepEqual(await near.client.peers(), [])
      assert.deepEqual(await near.client.repair(), [])
      assert.equal(await near.client.connect('/memory/far'), far.peerId)
      const [receipt] = await near.client.repair(far.peerId)
      assert.equal(receipt?.outcome, 'repaired')
      assert.equal(receipt?.itemsReceived, 1)
      assert.equal((await near.client.get(utf8('k'))).found, true)
      assert.equal((await near.client.repair())[0]?.outcome, 'equal')
      assert.deepEqual(await near.client.peers(), near.daemon.peers())
      assert.equal((await near.raw('POST', '/v1/repair')).status, 200, 'without a body')
      await assert.rejects(near.client.connect('nonsense'), coded('BAD_ADDRESS'))
      await assert.rejects(near.client.connect('/memory/nobody'), coded('CONNECT_FAILED'))
      await assert.rejects(near.client.repair('stranger'), coded('UNKNOWN_PEER'))
    } finally {
      await near.close()
    }
  })

  it('shows and changes the members as the daemon itself does', async () => {
    const neighbourhood = new Map<string, MapDaemon>()
    const near = await openControl({ map: { name: 'near', neighbourhood } })
    const far = new MapDaemon({ name: 'far', neighbourhood })
    const { client, daemon } = near
    try {
      await client.connect('/memory/far')
      const { membership } = daemon
      assert.deepEqual(await client.knownPeers(), membership.known())
      assert.deepEqual(await client.members(), membership.members())
      assert.deepEqual(await client.networkKey(), membership.networkKey())
      await assert.rejects(client.reloadNetworkKey(), coded('BAD_KEY_FILE'))

      const begun = await client.changeAllowList({ add: ['other'], addLinked: true })
      assert.deepEqual(begun, { ...membership.allowList(), hungUp: [] })
      assert.deepEqual(
        begun.peers.map(({ peer }) => peer),
        ['other', far.peerId],
      )
      const { hungUp } = await client.changeAllowList({ remove: [far.peerId] })
      assert.deepEqual(hungUp, [far.peerId])
      assert.deepEqual(await client.allowList(), membership.allowList())
      assert.equal((await client.changeAllowList({ off: true })).inForce, false)

      await client.connect('/memory/far')
      await client.forget(far.peerId)
      assert.deepEqual(daemon.peers(), [])
      await assert.rejects(client.forget(far.peerId), coded('UNKNOWN_PEER'))
    } finally {
      await near.close()
    }
  })

  it('reports its last hour, and whether all daemons agree', async () => {
    const { client, daemon } = control
    const { samples, ...hour } = await client.lastHour()
    const { samples: expected, ...now } = daemon.lastHour()
    assert.deepEqual([hour, samples.length], [now, expected.length])
    assert.equal((await client.converged({ timeoutMs: 1 })).converged, true)
    const fleet = await client.convergedFleet({ timeoutMs: 1 })
    assert.deepEqual([fleet.converged, fleet.laggards.length], [false, 1])
    const parts = await collect(await client.snapshot())
    assert.deepEqual(
      parts.map((part) => Object.keys(part)),
      [['records'], ['manifest']],
    )
  })

  it('reports its identity and its status', async () => {
    const { client, daemon, raw } = control
    await client.put(utf8('k'), utf8('v'))
    const { memory: _now, ...status } = await client.status()
    const { memory: _then, ...expected } = await daemon.status()
    assert.deepEqual(status, expected)
    const { peerId, name, version, addresses, cluster } = status
    assert.deepEqual(await client.id(), { peerId, name, version, addresses, cluster })
    assert.match(await client.metrics(), /^hearsay_keys 1$/m)
    assert.match(
      String((await raw('GET', '/v1/metrics')).headers['content-type']),
      /^text\/plain; version=0\.0\.4/,
    )
    assert.deepEqual(await client.ready(), { ready: true, completeness: { state: 'complete' } })
    daemon.completenessNow = { state: 'complete-as-of', asOf: 5 }
    assert.equal((await raw('GET', '/v1/ready')).status, 200)
    daemon.completenessNow = { state: 'syncing' }
    assert.equal((await raw('GET', '/v1/ready')).status, 503)
    assert.deepEqual(await client.ready(), { ready: false, completeness: { state: 'syncing' } })
  })
})
