/** Addresses, connecting and the address book over libp2p: which peers are found, and found again. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { generateKeyPair } from '@libp2p/crypto/keys'
import type { StreamHandler } from '@libp2p/interface'
import { encode as encodePrefixed } from 'it-length-prefixed'
import { addressWithoutPeerId } from '../../../src/net/address/addresses.ts'
import type { FleetTransport } from '../../../src/net/fleet-transport.ts'
import { createLibp2pTransport } from '../../../src/net/libp2p-transport.ts'
import { PEERS_PROTOCOL } from '../../../src/net/discovery/peer-exchange.ts'
import { encode, linked, refused, useLibp2p } from './libp2p-fixture.ts'
import type { FleetPeer } from './libp2p-fixture.ts'
import { notingLog, SECRET } from '../../integration/contract/libp2p-world.ts'
import type { LogLine } from '../../integration/contract/libp2p-world.ts'
import { isUp } from '../../integration/contract/transport.ts'
import { deadAddress, freePort } from '../../harness/free-port.ts'
import { until } from '../../harness/waits.ts'

const isDuplicate = (fields: object): boolean =>
  'code' in fields && fields.code === 'DUPLICATE_IDENTITY'

describe('libp2p transport', () => {
  const net = useLibp2p()

  describe('(addresses)', () => {
    it('names the address whose port is in use', async () => {
      const server = createServer()
      await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
      net.onEnd(() => new Promise((resolve) => server.close(resolve)))
      const taken = server.address()
      assert.ok(taken !== null && typeof taken === 'object')
      const address = `/ip4/127.0.0.1/tcp/${taken.port}`
      await assert.rejects(
        net.world.peer('a', { listen: ['/ip4/127.0.0.1/tcp/0', address] }),
        (error) => {
          assert.ok(error instanceof Error && 'code' in error)
          assert.equal(error.code, 'LISTEN_FAILED')
          assert.ok(error.message.includes(`cannot listen on ${address}: the port is in use`))
          return true
        },
      )
    })

    it('rejects an invalid address before it starts', async () => {
      const bad = [
        { listen: ['127.0.0.1:7400'] },
        { bootstrap: ['/dns4/host.example'] },
        { bootstrap: ['/ip4/127.0.0.1/tcp/1/p2p/nonsense'] },
        { announce: ['/ip4/127.0.0.1/udp/1/quic-v1'] },
      ]
      for (const options of bad) {
        await assert.rejects(net.world.peer('a', options), { code: 'BAD_ADDRESS' })
      }
    })

    it('tells others the configured announce addresses', async () => {
      const announce = ['/dns4/host.example/tcp/7400']
      const a = await net.world.peer('a', { announce })
      assert.deepEqual(a.transport.addresses(), [`${announce[0]}/p2p/${a.self}`])
    })

    it('advertises first the address in the subnet that the peer connected from', async () => {
      const nowhere = Array.from({ length: 12 }, (_, i) => `/ip4/127.0.1.${i + 1}/tcp/9`)
      const listen = [`/ip4/127.0.0.1/tcp/${await freePort()}`]
      const a = await net.fleetPeer('a')
      const b = await net.fleetPeer('b', { listen, announce: [...nowhere, ...listen] })
      await b.transport.connect(a.address)
      const known = (): string[] =>
        a.transport.addressBookEntries().flatMap(({ addresses }) => addresses)
      await until('its addresses', () => known().length > 0)
      assert.deepEqual(known(), [...listen, ...nowhere])
    })

    it('retries the identify request until the peer responds', async () => {
      const a = await net.fleetPeer('a')
      const raw = await net.rawPeer(await generateKeyPair('Ed25519'))
      const protocol = '/ipfs/id/1.0.0'
      const { identify } = raw.node.services
      const answer = Object(identify) as { handleProtocol: StreamHandler }
      let asked = 0
      await raw.node.unhandle(protocol)
      await raw.node.handle(protocol, (stream, connection) => {
        asked++
        // It is busy at first.
        if (asked < 3) stream.abort(new Error('no time'))
        else return answer.handleProtocol(stream, connection)
      })
      await raw.link(await raw.dial(a.address))
      const listens = addressWithoutPeerId(raw.address)
      await until('the answer', () =>
        a.transport.addressBookEntries().some(({ addresses }) => addresses.includes(listens)),
      )
      assert.equal(asked, 3)
    })

    it('rejects a connection if the peer id differs from the one in the address', async () => {
      const [a, b, c] = [
        await net.world.peer('a'),
        await net.world.peer('b'),
        await net.world.peer('c'),
      ]
      const wrong = b.address.replace(b.self, c.self)
      await assert.rejects(a.transport.connect(wrong), {
        code: 'CONNECT_FAILED',
        message: /another peer answers there/,
      })
    })
  })

  describe('(connection management)', () => {
    it('retries a bootstrap address without a peer id until a peer listens there, and accepts a different peer later', async () => {
      const port = await freePort()
      const listen = [`/ip4/127.0.0.1/tcp/${port}`]
      const a = await net.world.peer('a', { bootstrap: listen })
      await until('failed dials', () => a.transport.counters().dialsFailed >= 3)
      const warnings = a.log.filter(({ level }) => level === 'warn')
      assert.equal(warnings.length, 1, 'one line for a bootstrap peer that is down')
      const b = await net.world.peer('b', { listen })
      await linked(a, b)
      await b.transport.close()
      await until('a to notice', () => !isUp(a, b.self))
      // Another machine behind the same address.
      const c = await net.world.peer('c', { listen })
      await linked(a, c)
    })

    it('times out on an unresponsive address, but waits for a slow peer', async () => {
      const b = await net.world.peer('b')
      const slow = await net.proxyTo(b.address)
      slow.hold()
      const a = await net.world.peer('a', { tuning: { connectTimeoutMs: 1_000 } })
      const slowly = a.transport.connect(slow.address)
      slowly.catch(() => undefined)
      await until('the connection', () => slow.open === 1)
      await assert.rejects(a.transport.connect(await net.deafAddress()), refused(/no answer/))
      slow.release()
      assert.equal(await slowly, b.self)
    })

    it('persists its address book across a restart, and moves a corrupt file aside', async () => {
      const addressBookFile = join(await net.directory(), 'peers.json')
      const a = await net.world.peer('a', { addressBookFile })
      const b = await net.world.peer('b')
      await a.transport.connect(b.address)
      await linked(a, b)
      await a.transport.close()
      await until('b to notice', () => !isUp(b, a.self))
      assert.equal((await stat(addressBookFile)).mode & 0o777, 0o600)
      // From another port, so that only the address book can lead back to it.
      const listen = [`/ip4/127.0.0.1/tcp/${await freePort()}`]
      const again = await net.world.peer('a', { addressBookFile, listen })
      await linked(again, b)
      assert.equal(again.transport.neighbours()[0]?.direction, 'outbound')
      await again.transport.close()

      await writeFile(addressBookFile, '{"version":1,"peers":[{"peer":')
      const damaged = await net.world.peer('a', { addressBookFile, listen })
      assert.ok(
        damaged.log.some(({ level, message }) => level === 'warn' && /damaged/.test(message)),
      )
      assert.equal(
        await readFile(`${addressBookFile}.damaged`, 'utf8'),
        '{"version":1,"peers":[{"peer":',
      )
      await damaged.transport.connect(b.address)
      await damaged.transport.close()
      assert.ok((await readFile(addressBookFile, 'utf8')).includes(b.self))
      assert.deepEqual((await readdir(join(addressBookFile, '..'))).sort(), [
        'peers.json',
        'peers.json.damaged',
      ])
    })

    it('listens on its previous port again if configured with port 0, unless that port is taken', async () => {
      const addressBookFile = join(await net.directory(), 'peers.json')
      const start = async (): Promise<string> => {
        const listen = ['/ip4/127.0.0.1/tcp/0']
        const { address, transport } = await net.world.peer('a', { addressBookFile, listen })
        await transport.close()
        return address
      }
      const first = await start()
      assert.equal(await start(), first)
      const other = createServer().listen(Number(first.split('/')[4]), '127.0.0.1')
      await once(other, 'listening')
      const second = await start()
      assert.notEqual(second, first)
      other.close()
      assert.equal(await start(), second)
    })

    it('quietly ignores its own address among the bootstrap addresses', async () => {
      const address = `/ip4/127.0.0.1/tcp/${await freePort()}`
      const b = await net.world.peer('b')
      const a = await net.world.peer('a', { listen: [address], bootstrap: [address, b.address] })
      await linked(a, b)
      await until('the dial to itself', () => a.transport.counters().dialsFailed > 0)
      assert.equal(a.transport.counters().dialsFailed, 1)
      assert.deepEqual(
        a.log.filter(({ level }) => level === 'warn' || level === 'error'),
        [],
      )
    })

    it('detects a duplicate peer id at both ends when two processes with the same key connect', async () => {
      const original = await net.world.peer('a')
      const duplicates: { address: string; startedLater: boolean }[][] = [[], []]
      const log: LogLine[] = []
      const options = {
        privateKey: await net.world.key('a'),
        listen: ['/ip4/127.0.0.1/tcp/0'],
        topic: 'test',
        admission: [SECRET],
        log: notingLog(log),
      }
      await original.transport.close()
      const transports = []
      for (const seen of duplicates) {
        const bootstrap = transports.flatMap((transport) => transport.addresses())
        const transport = createLibp2pTransport({ ...options, bootstrap })
        await transport.start({
          linkUp: () => assert.fail('a link to itself'),
          linkDown: () => {},
          message: () => {},
          gossip: () => 'forward',
          duplicateIdentity: (address, startedLater) => seen.push({ address, startedLater }),
        })
        net.onEnd(() => transport.close())
        transports.push(transport)
      }
      await until('both to notice', () => duplicates.every((seen) => seen.length > 0))
      const [, byDialler] = duplicates
      assert.ok(transports[0]?.addresses()[0]?.startsWith(byDialler?.[0]?.address ?? 'none'))
      const later = duplicates.map((seen) => seen.some(({ startedLater }) => startedLater))
      assert.deepEqual(later, [false, true], 'only the second one was started later')
      const errors = log.filter(({ level }) => level === 'error')
      // `hearsay help` and alerts know the code.
      assert.ok(errors.length > 0 && errors.every(({ fields }) => isDuplicate(fields)))
    })

    it('keeps one connection when both dial at the same time, and gossip works', async () => {
      for (let round = 0; round < 5; round++) {
        const [a, b] = [await net.world.peer(`a${round}`), await net.world.peer(`b${round}`)]
        const [toA, toB] = [await net.proxyTo(a.address), await net.proxyTo(b.address)]
        await Promise.all([a.transport.connect(toB.address), b.transport.connect(toA.address)])
        await linked(a, b)
        await until('one connection', () => toA.open + toB.open === 1)
        await net.gossipFlows(a, b)
        await net.gossipFlows(b, a)
        assert.ok(isUp(a, b.self) && isUp(b, a.self))
        assert.deepEqual([...a.reasons, ...b.reasons], [], 'the link did not survive')
      }
    })

    it('keeps the existing link when it dials a second address of a connected peer', async () => {
      const [a, b] = [await net.world.peer('a'), await net.world.peer('b')]
      const proxy = await net.proxyTo(b.address)
      await a.transport.connect(b.address)
      await linked(a, b)
      assert.equal(await a.transport.connect(proxy.address), b.self)
      await until('the surplus connection closed', () => proxy.open === 0)
      await net.gossipFlows(a, b)
      await net.gossipFlows(b, a)
      assert.deepEqual([...a.events, ...b.events], [`up ${b.self}`, `up ${a.self}`])
    })

    it('reconnects after a connection reset', async () => {
      const [a, b] = [await net.world.peer('a'), await net.world.peer('b')]
      const proxy = await net.proxyTo(b.address)
      await a.transport.connect(proxy.address)
      await linked(a, b)
      proxy.reset()
      await until('the loss', () => !isUp(a, b.self) || a.events.length > 1)
      await linked(a, b)
      await net.gossipFlows(a, b)
      await net.gossipFlows(b, a)
    })

    it('does not dial a peer during its backoff, but dials others', async () => {
      const dead = await deadAddress()
      const b = await net.world.peer('b')
      const a = await net.world.peer('a', { bootstrap: [b.address, dead] })
      await linked(a, b)
      const hour = 3_600_000
      a.transport.disconnect(b.self, 'enough', hour)
      b.transport.disconnect(a.self, 'enough', hour)
      await until('both down', () => !isUp(a, b.self) && !isUp(b, a.self))
      const before = a.transport.counters().dialsFailed
      // Each with the longest delay. A peer that is not blocked would have been tried again in that time.
      await until('dials of another', () => a.transport.counters().dialsFailed >= before + 4)
      assert.deepEqual(a.events, [`up ${b.self}`, `down ${b.self}`])
      await a.transport.connect(b.address)
      await linked(a, b)
    })

    it('survives the loss of its bootstrap peer, through peer exchange', async () => {
      const tuning = { exchangePeers: true }
      const hub = await net.world.peer('hub', { tuning })
      const options = { tuning, bootstrap: [hub.address] }
      const b = await net.world.peer('b', options)
      await linked(hub, b)
      const c = await net.world.peer('c', options)
      await linked(b, c)
      await hub.transport.close()
      await until('the loss', () => !isUp(b, hub.self) && !isUp(c, hub.self))
      await net.gossipFlows(b, c)
      await net.gossipFlows(c, b)
    })

    it('prunes the surplus links of a hub, and the mesh stays connected', async () => {
      const tuning = {
        exchangePeers: true,
        linksWanted: 4,
        linksMax: 7,
        linkGraceMs: 300,
        surplusIntervalMs: 100,
        pruneDrainMs: 50,
        exploreIntervalMs: 1e9,
      }
      const hub = await net.fleetPeer('hub', { tuning })
      const options = { tuning, bootstrap: [hub.address] }
      const others: FleetPeer[] = []
      for (let i = 0; i < 9; i++) others.push(await net.fleetPeer(`p${i}`, options))
      const all = [hub, ...others]
      const links = (peer: FleetPeer): number => peer.transport.neighbours().length
      await until('links for all', () => all.every((peer) => links(peer) > 1))
      await until('links enough for each and too many for nobody', () =>
        all.every((peer) => links(peer) >= 4 && links(peer) <= 7),
      )
      const givenUp = all.map(({ transport }) => transport.counters().linksGivenUp)
      assert.ok(givenUp.some((count) => count > 0))
      for (const to of all) if (to !== others[0]) await net.gossipFlows(others[0]!, to)
    })

    it('ignores invalid peer exchange messages', async () => {
      const telling = (...peers: object[]): string =>
        JSON.stringify({ links: 1, accepts: [], peers })
      const a = await net.world.peer('a', { tuning: { exchangePeers: true } })
      const raw = await net.rawPeer(await generateKeyPair('Ed25519'))
      const connection = await raw.dial(a.address)
      await raw.link(connection)
      const lists = [
        'not JSON',
        '{}',
        JSON.stringify([{ peer: 'x', addresses: ['y'] }]),
        telling({ peer: 'x', addresses: ['y'] }),
        telling({ peer: raw.self, addresses: Array(100).fill(await deadAddress()) }),
        telling({ peer: a.self, addresses: [a.address] }),
        telling({ peer: 'x'.repeat(10_000), addresses: [] }),
        JSON.stringify({ links: -1, accepts: [], peers: [] }),
        JSON.stringify({ links: 1, accepts: Array(100).fill('label'), peers: [] }),
      ]
      for (const list of lists) {
        const stream = await connection.newStream(PEERS_PROTOCOL)
        stream.send(encodePrefixed.single(encode(list)))
        await stream.close().catch(() => {})
        await until('the end of the stream', () => stream.status !== 'open')
      }
      await until('the link', () => isUp(a, raw.self))
      assert.deepEqual(a.events, [`up ${raw.self}`])
      assert.equal(a.transport.counters().dialsFailed, 0)
      assert.deepEqual(
        (a.transport as FleetTransport).addressBookEntries().map(({ peer }) => peer),
        [raw.self],
      )
    })

    it('records which peer answered at a bootstrap address, but not at other addresses', async () => {
      const [b, c] = [await net.world.peer('b'), await net.world.peer('c')]
      const a = await net.fleetPeer('a', { bootstrap: [b.address] })
      await linked(a, b)
      await a.transport.connect(c.address)
      await until('its answer', () => a.transport.bootstrapEndpoints()[0]?.peer === b.self)
      assert.equal(a.transport.bootstrapEndpoints().length, 1)
    })

    it("disconnects a forgotten peer, and deletes that peer's addresses", async () => {
      const [a, b] = [await net.fleetPeer('a'), await net.fleetPeer('b')]
      await a.transport.connect(b.address)
      await linked(a, b)
      await until('its address', () =>
        a.transport.addressBookEntries().some(({ addresses }) => addresses[0]),
      )
      // Otherwise it would connect again by itself.
      b.transport.disconnect(a.self, 'enough', 3_600_000)
      assert.equal(a.transport.forget(b.self), true)
      assert.deepEqual([a.transport.addressBookEntries(), a.transport.neighbours()], [[], []])
      assert.equal(a.transport.forget(b.self), false, 'it was forgotten already')
      await until('the end of the link', () => !isUp(a, b.self) && !isUp(b, a.self))
      assert.deepEqual(a.transport.dialFailures(), [])
    })

    it('closes the dead connection of a restarted peer', async () => {
      const b = await net.world.peer('b')
      const proxy = await net.proxyTo(b.address)
      const a = await net.world.peer('a')
      await a.transport.connect(proxy.address)
      await linked(a, b)
      proxy.stop()
      await a.transport.close()
      assert.ok(isUp(b, a.self), 'the proxy let the close through')
      const again = await net.world.peer('a')
      await again.transport.connect(b.address)
      await until('the new link', () => b.events.length === 3)
      assert.deepEqual(b.events, [`up ${a.self}`, `down ${a.self}`, `up ${a.self}`])
      // Whichever check notices first that the old connection is dead.
      assert.match(b.reasons[0]!, /the peer was restarted|its gossip stream stayed closed/)
      await linked(again, b)
      await net.gossipFlows(b, again)
    })
  })
})
