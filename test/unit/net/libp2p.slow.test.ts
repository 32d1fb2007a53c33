/** Gossip streams over libp2p, peers that break the protocol, and what a transport leaves behind. */
import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import { generateKeyPair } from '@libp2p/crypto/keys'
import type { Stream } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { Uint8ArrayList } from 'uint8arraylist'
import { encodeFrame, FRAME_BYTES_MAX, PIECE_BYTES } from '../../../src/net/link/frames.ts'
import { createLibp2pTransport } from '../../../src/net/libp2p-transport.ts'
import { GOSSIP_BYTES_MAX, SEND_QUEUE_BYTES_MAX } from '../../../src/net/transport.ts'
import { decode, encode, linked, useLibp2p } from './libp2p-fixture.ts'
import type { FleetPeer } from './libp2p-fixture.ts'
import { keyThat } from './libp2p-support.ts'
import { notingLog, SECRET } from '../../integration/contract/libp2p-world.ts'
import { isUp, pattern, startNoting } from '../../integration/contract/transport.ts'
import { liveBytes } from '../../harness/live-memory.ts'
import { until } from '../../harness/waits.ts'

function isGossip({ protocol }: Stream): boolean {
  return protocol.startsWith('/meshsub/')
}

/** Sockets, servers and timers of this process. */
function resources(): number {
  return process.getActiveResourcesInfo().filter((name) => /TCP|Timeout/.test(name)).length
}

describe('libp2p transport:', () => {
  const net = useLibp2p()

  describe('gossip', () => {
    const breakages: { what: string; break: (streams: Stream[]) => void }[] = [
      {
        what: 'both streams were reset',
        break: (streams) => {
          for (const stream of streams) stream.abort(new Error('test'))
        },
      },
      {
        what: 'an oversized message made gossipsub drop the peer',
        break: (streams) => {
          // The length prefix of 8 MiB.
          const outbound = streams.find(({ direction }) => direction === 'outbound')
          outbound?.send(Uint8Array.of(0x80, 0x80, 0x80, 0x04, 0))
        },
      },
    ]
    for (const breakage of breakages) {
      for (const leads of [true, false]) {
        it(`recovers when ${breakage.what} (${leads ? 'initiating' : 'accepting'} side)`, async () => {
          const a = await net.world.peer('a')
          const raw = await net.rawPeer(await keyThat(!leads, a.self))
          const heard: string[] = []
          raw.node.services.pubsub.addEventListener('message', ({ detail }) => {
            heard.push(decode(detail.data))
          })
          // It sets up a link on every connection, so that the transport may start again.
          raw.node.addEventListener('connection:open', ({ detail }) => {
            raw.link(detail).catch(() => {})
          })
          await a.transport.connect(raw.address)
          const flows = async (label: string): Promise<void> => {
            await until(`gossip to the other ${label}`, () => {
              a.transport.publish(encode(label))
              return heard.includes(label)
            })
            await until(`gossip from the other ${label}`, () => {
              raw.node.services.pubsub.publish('test', encode(label)).catch(() => {})
              return a.gossip.some(({ bytes }) => decode(bytes) === label)
            })
          }
          await flows('before')
          const before = a.transport.counters().gossipStreamsReopened
          const connections = raw.node.getConnections()
          breakage.break(connections.flatMap(({ streams }) => streams.filter(isGossip)))
          await until('the watchdog', () => {
            return a.transport.counters().gossipStreamsReopened > before
          })
          await flows('after')
        })
      }
    }

    it('carries Pub/Sub messages apart from map gossip, also through a relaying peer', async () => {
      const allowed = (peer: string): boolean => peer !== excluded
      const excluded = String(peerIdFromPrivateKey(await net.world.key('c')))
      const hub = await net.fleetPeer('hub')
      const a = await net.fleetPeer('a', { bootstrap: [hub.address], allows: allowed })
      const b = await net.fleetPeer('b', { bootstrap: [hub.address] })
      const c = await net.fleetPeer('c', { bootstrap: [hub.address] })
      for (const peer of [a, b, c]) await linked(hub, peer)
      const hears = (peer: FleetPeer, from: FleetPeer): boolean =>
        peer.pubsubPayloads.some(
          ({ author, bytes }) => author === from.self && decode(bytes) === 'hello',
        )
      await until('posts of b and c', () => {
        for (const { transport } of [b, c]) transport.publishPubsub(encode('hello'))
        return hears(a, b) && hears(b, c) && a.transport.counters().gossipTurnedAway > 0
      })
      assert.ok(!hears(a, c), 'it takes a post of a peer that is not allowed')
      assert.ok(!hears(b, b), 'an author hears its own post')
      assert.deepEqual([a.gossip, b.gossip], [[], []], 'a post is taken for a part of the map')
      const { messagesDropped: before } = b.transport.counters()
      b.transport.publishPubsub(new Uint8Array(GOSSIP_BYTES_MAX + 1))
      assert.equal(b.transport.counters().messagesDropped, before + 1)
    })

    it('reaches many peers that share one IP address', async () => {
      const hub = await net.world.peer('hub')
      const leaves = await Promise.all(
        Array.from({ length: 14 }, (_, i) =>
          net.world.peer(`leaf${i}`, { bootstrap: [hub.address] }),
        ),
      )
      await until('all links', () => leaves.every((leaf) => isUp(leaf, hub.self)))
      for (const leaf of leaves) await net.gossipFlows(hub, leaf)
      const [first, ...others] = leaves
      assert.ok(first !== undefined)
      for (const leaf of others) await net.gossipFlows(first, leaf)
    })
  })

  describe('peers that misbehave', () => {
    const piece = new Uint8Array(PIECE_BYTES)
    const misdeeds: { what: string; bytes: Uint8ArrayList; reason: RegExp; close?: boolean }[] = [
      {
        what: 'garbage',
        bytes: new Uint8ArrayList(new Uint8Array(100).fill(0xff)),
        reason: /frame/,
      },
      {
        what: 'an unknown header',
        bytes: new Uint8ArrayList(Uint8Array.of(3, 0x80, 1, 2)),
        reason: /unknown frame header 128/,
      },
      {
        what: 'a frame length above the limit',
        bytes: new Uint8ArrayList(Uint8Array.of(0xff, 0xff, 0x7f), new Uint8Array(10)),
        reason: new RegExp(`more than ${FRAME_BYTES_MAX} bytes`),
      },
      {
        what: 'an empty frame',
        bytes: new Uint8ArrayList(Uint8Array.of(0)),
        reason: /an empty frame/,
      },
      {
        what: 'an undersized fragment in the middle of a message',
        bytes: encodeFrame('bulk', false, new Uint8Array(10)),
        reason: /not its message's last/,
      },
      {
        what: 'a message that never ends',
        bytes: new Uint8ArrayList(
          ...Array.from({ length: 273 }, () => encodeFrame('bulk', false, piece)),
        ),
        reason: /a message of more than/,
      },
      {
        what: 'a truncated frame',
        bytes: encodeFrame('control', true, encode('truncated')).sublist(0, 5),
        reason: /middle of a frame/,
        close: true,
      },
    ]
    for (const { what, bytes, reason, close } of misdeeds) {
      it(`are disconnected for sending ${what}`, async () => {
        const a = await net.world.peer('a')
        const good = await net.world.peer('good')
        await a.transport.connect(good.address)
        const raw = await net.rawPeer(await generateKeyPair('Ed25519'))
        const { out } = await raw.link(await raw.dial(a.address))
        await until('the link', () => isUp(a, raw.self))
        out.send(encodeFrame('control', true, encode('fair')))
        await until('a fair message', () => a.messages.length === 1)
        out.send(bytes)
        if (close === true) await out.close()
        await until('the end of the link', () => !isUp(a, raw.self))
        assert.match(a.reasons[0] ?? '', reason)
        assert.equal(a.transport.counters().protocolViolations, 1)
        const warning = a.log.find(({ message }) => message === 'bad frame')
        assert.match(JSON.stringify(warning?.fields), new RegExp(`"peer":"${raw.self}".*"reason"`))
        assert.equal(a.messages.length, 1)
        assert.ok(isUp(a, good.self))
        assert.ok(good.transport.send(a.self, 'control', encode('still here')))
        await until('a message of another', () => a.messages.length === 2)
      })
    }

    it('cannot make the sender buffer more than the queue limit by not reading', async () => {
      const a = await net.world.peer('a', { tuning: { pingAfterMs: 1_000 } })
      const raw = await net.rawPeer(await generateKeyPair('Ed25519'))
      const { back } = await raw.link(await raw.dial(a.address))
      back.pause()
      await until('the link', () => isUp(a, raw.self))
      const message = pattern(1024 * 1024)
      const offered = (8 * SEND_QUEUE_BYTES_MAX) / message.byteLength
      const before = liveBytes()
      let taken = 0
      for (let i = 0; i < offered; i++) {
        // Each payload is a separate copy. Only then would the test notice that they are kept.
        if (a.transport.send(raw.self, 'bulk', message.slice())) taken++
        await setImmediate()
      }
      const refused = offered - taken
      // The window of the stream and the buffers of the kernel hold some more.
      assert.ok(taken * message.byteLength <= SEND_QUEUE_BYTES_MAX + 16 * 1024 * 1024, `${taken}`)
      const grown = liveBytes() - before
      assert.ok(grown < 3 * SEND_QUEUE_BYTES_MAX, `memory grew by ${grown} bytes`)
      await until('the end of the link', () => !isUp(a, raw.self))
      // Every message is counted once: as refused, as lost with the connection, or as sent.
      const { messagesDropped, messagesSent } = a.transport.counters()
      assert.ok(messagesDropped >= refused)
      assert.ok(messagesDropped + messagesSent <= taken + refused)
    })

    it('by resetting the link stream lose only the link, which reopens on the same connection', async () => {
      const a = await net.world.peer('a')
      const raw = await net.rawPeer(await keyThat(false, a.self))
      const connection = await raw.dial(a.address)
      let link = await raw.link(connection)
      for (let round = 1; round <= 3; round++) {
        await until('the link', () => isUp(a, raw.self))
        const next = raw.link(connection)
        link.out.abort(new Error('test'))
        link = await next
        await until('its end, and the next one', () => a.events.length === 2 * round + 1)
      }
      assert.equal(connection.status, 'open')
      assert.equal(raw.node.getConnections().length, 1)
    })

    it('are disconnected even if they do not read the reason', async () => {
      const a = await net.world.peer('a')
      const raw = await net.rawPeer(await generateKeyPair('Ed25519'))
      const { back } = await raw.link(await raw.dial(a.address))
      back.pause()
      await until('the link', () => isUp(a, raw.self))
      // More than the windows and buffers between the two take.
      a.transport.send(raw.self, 'control', pattern(16 * 1024 * 1024))
      a.transport.disconnect(raw.self, 'enough', 3_600_000)
      await until('the end of the connection', () => raw.node.getConnections().length === 0)
    })

    it('are disconnected if they complete the handshake but open no link', async () => {
      const tuning = { linkSetupMs: 300 }
      for (const leads of [true, false]) {
        const a = await net.world.peer(`a${leads}`, { tuning })
        const raw = await net.rawPeer(await keyThat(!leads, a.self))
        await assert.rejects(a.transport.connect(raw.address), { code: 'CONNECT_FAILED' })
        await until('the end of the connection', () => raw.node.getConnections().length === 0)
        assert.deepEqual(a.events, [])
      }
    })
  })

  it('an exception in a message handler is logged, and the link stays up', async () => {
    const [a, b] = [await net.world.peer('a'), await net.world.peer('b')]
    await a.transport.connect(b.address)
    await linked(a, b)
    const defect = new RangeError('nobody thought of this')
    b.onMessage = () => {
      throw defect
    }
    for (const text of ['one', 'two']) a.transport.send(b.self, 'control', encode(text))
    await until('both messages', () => b.messages.length === 2)
    const [first, second] = b.log.filter(({ level }) => level === 'error')
    assert.deepEqual(first?.fields, { err: defect, handler: 'message' })
    assert.deepEqual(second?.fields, first.fields)
    assert.ok(isUp(b, a.self))
  })

  describe('an instance', () => {
    it('accepts no more connections than connectionsMax', async () => {
      const a = await net.world.peer('a', { tuning: { connectionsMax: 2 } })
      const [b, c, d] = [
        await net.world.peer('b'),
        await net.world.peer('c'),
        await net.world.peer('d'),
      ]
      await b.transport.connect(a.address)
      await c.transport.connect(a.address)
      await assert.rejects(d.transport.connect(a.address), { code: 'CONNECT_FAILED' })
      assert.equal(a.transport.neighbours().length, 2)
      await b.transport.close()
      await until('the end of b', () => !isUp(a, b.self))
      assert.equal(await d.transport.connect(a.address), a.self)
    })

    it('leaves no timer or socket open after close()', async () => {
      const before = resources()
      const [a, b] = [await net.world.peer('a'), await net.world.peer('b', {})]
      await a.transport.connect(b.address)
      await linked(a, b)
      await net.gossipFlows(a, b)
      assert.ok(resources() > before)
      await a.transport.close()
      await b.transport.close()
      await until('everything gone', () => resources() <= before)
    })

    it('leaks no listeners over many reconnects', async () => {
      const warnings: Error[] = []
      const onWarning = (warning: Error): void => {
        warnings.push(warning)
      }
      process.on('warning', onWarning)
      net.onEnd(() => Promise.resolve(process.off('warning', onWarning)))
      const [a, b] = [await net.world.peer('a'), await net.world.peer('b')]
      for (let round = 1; round <= 20; round++) {
        await a.transport.connect(b.address)
        await linked(a, b)
        a.transport.disconnect(b.self, 'round', 0)
        await until('the end', () => a.events.length >= 2 * round && b.events.length >= 2 * round)
      }
      assert.deepEqual(
        warnings.filter(({ name }) => name === 'MaxListenersExceededWarning'),
        [],
      )
    })

    it('can be closed after a failed start', async () => {
      const a = await net.world.peer('a')
      const transport = createLibp2pTransport({
        privateKey: await generateKeyPair('Ed25519'),
        listen: [a.address.replace(/\/p2p\/.*/, '')],
        bootstrap: [],
        topic: 'test',
        admission: [SECRET],
        log: notingLog([]),
      })
      await assert.rejects(startNoting(transport), { code: 'LISTEN_FAILED' })
      await transport.close()
    })
  })
})
