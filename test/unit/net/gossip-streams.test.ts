/** What the watchdog repairs when gossipsub has lost a stream or a peer. */
import assert from 'node:assert/strict'
import type { PeerId, Stream } from '@libp2p/interface'
import { GossipStreams } from '../../../src/net/libp2p/patches/gossip-streams.ts'
import type {
  GossipSubStreams,
  StreamRepairResult,
} from '../../../src/net/libp2p/patches/gossip-streams.ts'
import { LINK_PROTOCOL } from '../../../src/net/link/link.ts'
import { turns } from '../../harness/turns.ts'
import { MemoryConnection } from './memory-connection.ts'

const GOSSIP = '/meshsub/1.2.0'

describe('the watchdog of the gossip streams', () => {
  let line: MemoryConnection
  let gossipsub: GossipSubStreams
  let streams: GossipStreams
  let outbound: Stream
  let opened: number
  /** The attempts to open a stream that have begun. Each ends when its function is called. */
  let attempts: { peer: string; end: () => void }[]
  const watch = (): StreamRepairResult =>
    streams.repairClosedStreams(new Map([['b', [line.connection]]]))

  beforeEach(async () => {
    line = new MemoryConnection()
    opened = 0
    attempts = []
    await line.peerOpens(LINK_PROTOCOL)
    outbound = await line.newStream(GOSSIP)
    gossipsub = {
      peers: new Map([['b', {} as PeerId]]),
      streamsOutbound: new Map([['b', { rawStream: outbound }]]),
      streamsInbound: new Map([['b', { rawStream: (await line.peerOpens(GOSSIP)).near }]]),
      createOutboundStream: (peer) =>
        new Promise((end) => attempts.push({ peer: String(peer), end })),
      connect: async (peer) => {
        // gossipsub opens no stream while it remembers one, even a closed one.
        if (!gossipsub.streamsOutbound.has(peer)) opened++
      },
    }
    streams = new GossipStreams(gossipsub)
  })

  const cases: [title: string, harm: () => unknown, reopened: number, left: string[]][] = [
    [
      'reopens the outbound stream after a reset',
      () => outbound.abort(new Error()),
      1,
      ['inbound'],
    ],
    [
      'reconnects gossipsub to a peer that it has dropped',
      () => gossipsub.peers.clear(),
      1,
      ['outbound', 'inbound'],
    ],
    [
      'resets an inbound stream that gossipsub no longer reads',
      () => gossipsub.streamsInbound.clear(),
      0,
      ['outbound'],
    ],
  ]
  for (const [title, harm, reopened, left] of cases) {
    it(title, () => {
      harm()
      assert.ok(!streams.isOpen('b'))
      assert.deepEqual([watch(), opened], [{ reopened, peersToReconnect: [] }, reopened])
      const names = line.streams.map(({ protocol, direction }) =>
        protocol === GOSSIP ? direction : protocol,
      )
      assert.deepEqual(names, [LINK_PROTOCOL, ...left])
    })
  }

  const open = (peer: string): Promise<void> =>
    gossipsub.createOutboundStream(peer as unknown as PeerId, line.connection)
  const checksUntilReconnect = (): number =>
    Array.from({ length: 50 }, watch).findIndex(
      ({ peersToReconnect }) => peersToReconnect.length > 0,
    ) + 1

  it('opens streams to different peers concurrently, and to the same peer in turn', async () => {
    for (const peer of ['slow', 'b', 'slow']) await open(peer)
    await turns()
    assert.deepEqual(
      attempts.map(({ peer }) => peer),
      ['slow', 'b'],
    )
    attempts[0]!.end()
    await turns()
    assert.equal(attempts[2]?.peer, 'slow')
  })

  it('keeps a link while its own stream is being opened, and not after that has failed', async () => {
    gossipsub.streamsOutbound.clear()
    await open('b')
    await turns()
    assert.deepEqual([checksUntilReconnect(), opened], [0, 0])
    attempts[0]!.end()
    await turns()
    assert.equal(checksUntilReconnect(), 4)
  })

  it('repairs, but keeps the link, while this daemon is too busy to check on time', () => {
    gossipsub.streamsOutbound.clear()
    for (let check = 0; check < 20; check++) {
      const result = streams.repairClosedStreams(new Map([['b', [line.connection]]]), true)
      assert.deepEqual(result, { reopened: 1, peersToReconnect: [] })
    }
  })

  it("waits longer for the peer's stream, but not for ever", () => {
    gossipsub.streamsInbound.clear()
    assert.equal(checksUntilReconnect(), 16)
  })

  it('counts only consecutive failed checks', () => {
    const { streamsOutbound } = gossipsub
    for (let round = 0; round < 5; round++) {
      streamsOutbound.clear()
      assert.deepEqual(watch(), { reopened: 1, peersToReconnect: [] })
      streamsOutbound.set('b', { rawStream: outbound })
      assert.deepEqual(watch(), { reopened: 0, peersToReconnect: [] })
    }
  })
})
