/** What the watchdog repairs when gossipsub has lost a stream or a peer. */
import assert from 'node:assert/strict'
import type { PeerId, Stream } from '@libp2p/interface'
import { GossipStreams } from '../../../src/net/libp2p/patches/gossip-streams.ts'
import type {
  GossipSubStreams,
  StreamRepairResult,
} from '../../../src/net/libp2p/patches/gossip-streams.ts'
import { LINK_PROTOCOL } from '../../../src/net/link/link.ts'
import { MemoryConnection } from './memory-connection.ts'

const GOSSIP = '/meshsub/1.2.0'

describe('the watchdog of the gossip streams', () => {
  let line: MemoryConnection
  let gossipsub: GossipSubStreams
  let streams: GossipStreams
  let outbound: Stream
  let opened: number
  const watch = (): StreamRepairResult =>
    streams.repairClosedStreams(new Map([['b', [line.connection]]]))

  beforeEach(async () => {
    line = new MemoryConnection()
    opened = 0
    await line.peerOpens(LINK_PROTOCOL)
    outbound = await line.newStream(GOSSIP)
    gossipsub = {
      peers: new Map([['b', {} as PeerId]]),
      streamsOutbound: new Map([['b', { rawStream: outbound }]]),
      streamsInbound: new Map([['b', { rawStream: (await line.peerOpens(GOSSIP)).near }]]),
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
