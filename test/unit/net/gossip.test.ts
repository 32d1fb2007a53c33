/** How much a neighbour is sent that asks for payloads which it has missed, and when only a new connection helps. */
import assert from 'node:assert/strict'
import { Gossip } from '../../../src/net/gossip/gossip.ts'
import type { GossipService } from '../../../src/net/gossip/gossip.ts'
import { createTransportCounters } from '../../../src/net/transport.ts'

const MIB = 1024 * 1024

/** The parts of gossipsub that `Gossip` uses, with one neighbour for which so many bytes wait. */
function gossipsub(waiting: number) {
  const sent: { data: Uint8Array }[][] = []
  const controls: unknown[] = []
  const service = {
    opts: { seenTTL: 1, idontwantMinDataSize: 1 },
    fastMsgIdCache: {},
    seenCache: {},
    publishedMessageIds: {},
    directPayloads: { authors: new Set(['b']) },
    backoff: new Map(),
    peers: new Map(),
    streamsInbound: new Map(),
    streamsOutbound: new Map([['b', { rawStream: { writeBufferLength: waiting } }]]),
    connect: () => Promise.resolve(),
    createOutboundStream: () => Promise.resolve(),
    sendRpcInBatch: () => undefined,
    forwardMessage: () => undefined,
    mcache: { remove: () => undefined },
    sendRpc: (_peer: string, rpc: { messages: { data: Uint8Array }[]; control?: string }) => {
      sent.push(rpc.messages)
      controls.push(rpc.control)
      return true
    },
  }
  const gossip = new Gossip(service as unknown as GossipService, 'topic', createTransportCounters())
  return { gossip, service, sent, controls }
}

describe('gossip', () => {
  it("answers a neighbour's IWANT only up to the send buffer limit, in RPCs of at most 1 MiB", () => {
    const messages = Array.from({ length: 200 }, () => ({ data: new Uint8Array(60 * 1024) }))
    for (const [waiting, most] of [
      [0, 8 * MIB],
      [6 * MIB, 2 * MIB],
      [16 * MIB, 0],
    ] as const) {
      const { service, sent } = gossipsub(waiting)
      service.sendRpc('b', { messages })
      const sizes = sent.map((part) => part.reduce((sum, { data }) => sum + data.length, 0))
      const total = sizes.reduce((sum, size) => sum + size, 0)
      assert.ok(total <= most && total >= most - MIB, `${total} bytes behind ${waiting}`)
      assert.ok(Math.max(...sizes) <= MIB, `a part of ${Math.max(...sizes)} bytes`)
    }
  })

  const answers: [what: string, payloads: number, waitingMib: number, parts: number[]][] = [
    ['all payloads of an RPC if the send buffer is empty', 40, 0, [16, 16, 8]],
    ['only the payloads that fit if the send buffer is nearly full', 40, 6, [16, 16]],
    ['no payload of a batch if the send buffer is full', 2, 8, [0]],
    // A single payload is a new one, for which the rest of the buffer is kept.
    ['a single payload even if the send buffer is too full for batches', 1, 8, [1]],
  ]
  for (const [what, length, waitingMib, parts] of answers) {
    it(`sends ${what}, and sends control data once`, () => {
      const { service, sent, controls } = gossipsub(waitingMib * MIB)
      const data = new Uint8Array(64 * 1024)
      service.sendRpc('b', { messages: Array.from({ length }, () => ({ data })), control: 'graft' })
      assert.deepEqual(
        [sent.map((part) => part.length), controls.filter(Boolean)],
        [parts, ['graft']],
      )
    })
  }

  it('requests a new connection if streams cannot be reopened, and forgets departed peers', () => {
    const { gossip, service } = gossipsub(0)
    const linked = new Map([['b', []]])
    const looks = Array.from({ length: 5 }, () => gossip.repairClosedStreams(linked))
    assert.deepEqual(
      looks.map(({ reopened, peersToReconnect }) => [reopened, ...peersToReconnect]),
      [[1], [1], [1], [0, 'b'], [1]],
    )
    gossip.repairClosedStreams(new Map())
    assert.deepEqual([...service.directPayloads.authors], [])
    assert.deepEqual(gossip.repairClosedStreams(linked), { reopened: 1, peersToReconnect: [] })
    assert.equal(
      gossip.repairClosedStreams(linked).peersToReconnect.length +
        gossip.repairClosedStreams(linked).peersToReconnect.length,
      0,
    )
  })
})
