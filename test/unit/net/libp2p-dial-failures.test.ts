/** What a transport reports about peers that are not connected: the reason, and whether others are connected to them. */
import assert from 'node:assert/strict'
import { linked, useLibp2p } from './libp2p-fixture.ts'
import type { FleetPeer } from './libp2p-fixture.ts'
import type { RosterPort } from '../../../src/net/roster-port.ts'
import { StreamChannel } from '../../../src/roster/protocol/channel.ts'
import { createJoinEncrypter } from '../../../src/roster/protocol/join-protocol.ts'
import { until } from '../../harness/waits.ts'

/** A roster that lists everybody, and sends a large message in each handshake. */
const LARGE_ROSTER: RosterPort = {
  hasRoster: true,
  admits: () => true,
  isRemoved: () => false,
  addressesFromJoinTickets: () => [],
  memberAddresses: () => [],
  exchangeInHandshake: async (stream, _peer, signal) => {
    const channel = new StreamChannel(stream, signal)
    channel.send({ records: 'x'.repeat(4_000) })
    await channel.receive()
    channel.detachFromStream()
  },
  createJoinEncrypter: (components) =>
    createJoinEncrypter({ secretOf: () => undefined, redeem: () => assert.fail() }, components),
  attach: () => Promise.resolve(),
}

describe('the libp2p transport', () => {
  const net = useLibp2p()

  it('reports the dial failure of a bootstrap address until a dial succeeds', async () => {
    const [wrong, late] = [
      await net.world.peer('wrong', { admission: [new Uint8Array(32).fill(99)] }),
      await net.world.peer('late'),
    ]
    await late.transport.close()
    const a = await net.fleetPeer('a', { bootstrap: [wrong.address, late.address] })
    const failureAt = (address: string) =>
      a.transport.dialFailures().find((failure) => failure.address === address)
    await until('both failures', () => a.transport.dialFailures().length === 2)
    assert.equal(failureAt(wrong.address)?.kind, 'network-key')
    assert.match(failureAt(wrong.address)?.reason ?? '', /another network key/)
    assert.equal(failureAt(late.address)?.kind, 'unreachable')
    const back = await net.world.peer('late')
    await linked(a, back)
    await until('the second to be forgotten', () => failureAt(late.address) === undefined)
    await back.transport.close()
    await until('a failure of the peer by name', () =>
      a.transport.dialFailures().some(({ peer }) => peer === back.self),
    )
  })

  for (const [who, dialTimeoutMs] of [
    ['the listening side', 60_000],
    ['the dialling side', 1_800],
  ] as const) {
    it(`warns both peers of a possible MTU problem when ${who} times out on a large handshake`, async () => {
      const tuning = { addressDialTimeoutMs: 2_000, dialTimeoutMs }
      const hub = await net.fleetPeer('hub', { roster: LARGE_ROSTER, tuning })
      const path = await net.proxyTo(hub.address)
      path.bytesMax = 2_000
      const bootstrap = [`${path.address}/p2p/${hub.self}`]
      const device = await net.fleetPeer('device', { roster: LARGE_ROSTER, tuning, bootstrap })
      const stallOf = ({ transport }: FleetPeer) =>
        transport.dialFailures().find(({ reason }) => /stalled.*MTU/.test(reason))
      await until('both to notice', () => [hub, device].every((one) => stallOf(one) !== undefined))
      assert.deepEqual(
        [hub, device].map((one) => [stallOf(one)?.peer, stallOf(one)?.kind]),
        [
          [device.self, 'unreachable'],
          [hub.self, 'unreachable'],
        ],
      )
      path.bytesMax = Infinity
      await linked(hub, device)
      assert.deepEqual([hub, device].map(stallOf), [undefined, undefined])
    })
  }

  it('reports which peers it rejected, and why', async () => {
    const a = await net.fleetPeer('a')
    const b = await net.fleetPeer('b', { bootstrap: [a.address] })
    await linked(a, b)
    a.transport.disconnect(b.self, 'WRONG_CLUSTER: another map', 60_000)
    const [failure] = a.transport.dialFailures()
    assert.deepEqual([failure?.peer, failure?.kind], [b.self, 'refused'])
    assert.equal(failure?.reason, 'WRONG_CLUSTER: another map')
  })
})
