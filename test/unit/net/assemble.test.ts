/** What the parts of a transport do together. Its node does not listen, and its connections are in memory. */
import assert from 'node:assert/strict'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { decode, encode } from 'it-length-prefixed'
import { assembleTransport } from '../../../src/net/assemble.ts'
import { DialFailures } from '../../../src/net/dial/dial-failures.ts'
import { dialLink } from '../../../src/net/dial/dial-link.ts'
import type { Libp2pTransportOptions } from '../../../src/net/fleet-transport.ts'
import { encodeFrame } from '../../../src/net/link/frames.ts'
import { FleetGate } from '../../../src/net/admission/gate.ts'
import { LINK_PROTOCOL } from '../../../src/net/link/link.ts'
import { SelfConnectionDetector } from '../../../src/net/admission/self-connection-detector.ts'
import { decodeExchangeMessage, PEERS_PROTOCOL } from '../../../src/net/discovery/peer-exchange.ts'
import type { Running, TransportHost } from '../../../src/net/running.ts'
import { createTransportCounters } from '../../../src/net/transport.ts'
import { TUNING_DEFAULTS } from '../../../src/net/tuning.ts'
import { TransportMaintenance } from '../../../src/net/upkeep.ts'
import { notingLog, SECRET } from '../../integration/contract/libp2p-world.ts'
import type { LogLine } from '../../integration/contract/libp2p-world.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { HOUR_MS, MINUTE_MS } from '../../harness/stopped-time.ts'
import { follow, turns, stateOf } from '../../harness/turns.ts'
import { MEMORY_SECRET, MemoryConnection } from './memory-connection.ts'
import type { Ends } from './memory-connection.ts'
import { useMemoryLan } from './memory-lan.ts'
import { peerId } from './peer-ids.ts'
import { Channels } from '../../../src/net/channels/channels.ts'

const [SELF, B, C] = [peerId(0), peerId(1), peerId(2)]
const ADDRESS = '/ip4/10.0.0.2/tcp/4001'
/** Each test turns on the timers that it is about. */
const RARELY = {
  pingAfterMs: HOUR_MS,
  watchdogIntervalMs: HOUR_MS,
  surplusIntervalMs: HOUR_MS,
  exchangeIntervalMs: HOUR_MS,
  sweepIntervalMs: HOUR_MS,
}

function exchangesOn(line: MemoryConnection): ReturnType<typeof decodeExchangeMessage>[] {
  const frames = line.opened(PEERS_PROTOCOL).flatMap(({ arrived }) => [...decode(arrived)])
  return frames.map((frame) => decodeExchangeMessage(frame.subarray()))
}

describe('the peer-to-peer transport', () => {
  const time = useTimeAndChance()
  const lan = useMemoryLan()
  let host: TransportHost
  let running: Running
  let lines: MemoryConnection[]
  let logged: LogLine[]
  let events: string[]
  let dialled: string[]

  async function start(more: Partial<Libp2pTransportOptions> = {}): Promise<void> {
    lines = []
    logged = []
    events = []
    dialled = []
    const [log, counters] = [notingLog(logged), createTransportCounters()]
    const privateKey = await generateKeyPair('Ed25519')
    const options = {
      privateKey,
      listen: [],
      bootstrap: [],
      topic: 'test',
      admission: [MEMORY_SECRET],
      log,
      ...more,
    }
    const connections: Running['node']['getConnections'] = (peer) =>
      lines
        .filter(({ status, remotePeer }) => status === 'open' && (peer?.equals(remotePeer) ?? true))
        .map(({ connection }) => connection)
    host = {
      self: SELF,
      options,
      counters,
      log,
      tuning: { ...TUNING_DEFAULTS, ...RARELY, ...more.tuning },
      gate: new FleetGate(options, {
        detectHandshakeStall: (_peer, step) => step,
        self: SELF,
        nonce: Buffer.of(1),
        connections,
        handshake() {},
        counters,
        log,
      }),
      own: new SelfConnectionDetector({ nonce: '01', log, duplicate() {} }),
      dialFailures: new DialFailures([], () => true),
      channels: new Channels({
        self: SELF,
        isLeaf: false,
        grants: undefined,
        addresses: () => [],
        connect: () => assert.fail(),
        mayWrite: () => true,
        reopenMs: 0,
        log,
      }),
      leaves: undefined,
      running: () => running,
      dial: (addresses) => new Promise(() => dialled.push(...addresses)),
      guard: (_name, call) => call(),
    }
    running = await assembleTransport(host, {
      linkUp: (peer, address) => events.push(`up ${peer} ${address}`),
      linkDown: (peer, reason) => events.push(`down ${peer} ${reason}`),
      message: (peer, bytes) => events.push(`message ${peer} ${bytes.join()}`),
      suspect: (peer, isSuspect) => events.push(`suspect ${peer} ${isSuspect}`),
      gossip: () => 'ignore',
    })
    running.node.getConnections = connections
    // A test says itself where a peer listens, and libp2p must dial nobody.
    Object.assign(running.node.services.identify, { identify: () => Promise.resolve() })
    Object.assign(running.node.services.pubsub, { connect: () => Promise.resolve() })
    running.dialler.start()
  }

  function emit(name: string, detail: object): void {
    running.node.dispatchEvent(new CustomEvent(name, { detail }))
  }

  function connect(peer: string): MemoryConnection {
    const line = new MemoryConnection(peer)
    lines.push(line)
    line.addEventListener('close', () => emit('connection:close', line))
    emit('connection:open', line)
    return line
  }

  async function peerOpens(line: MemoryConnection): Promise<Ends> {
    const ends = await line.peerOpens(LINK_PROTOCOL)
    running.links.onStreamOpened(ends.near, line.connection)
    await turns()
    return ends
  }

  async function link(peer: string): Promise<MemoryConnection> {
    const line = connect(peer)
    await peerOpens(line)
    emit('peer:identify', { peerId: peer, protocols: [], listenAddrs: [ADDRESS], connection: line })
    return line
  }

  async function hear(line: MemoryConnection, telling: object): Promise<void> {
    const { near, far } = await line.peerOpens(PEERS_PROTOCOL)
    far.send(
      encode.single(Buffer.from(JSON.stringify({ links: 9, accepts: [], peers: [], ...telling }))),
    )
    void far.close()
    assert.equal(await stateOf(running.exchange.receive(near, line.remotePeer)), 'done')
  }

  const failures = (): string[] =>
    host.dialFailures.failures().map(({ peer, kind }) => `${kind} ${peer}`)

  it('reports a new link to the event handlers and the log, and adds the peer to the address book', async () => {
    await start()
    host.dialFailures.recordRefusal(B, 'earlier')
    const line = connect(B)
    const { far } = await peerOpens(line)
    far.send(encodeFrame('control', true, Uint8Array.of(7)))
    await turns()
    line.abort(new Error('no cable'))
    assert.deepEqual(events.splice(0), [`up ${B} ${ADDRESS}`, `message ${B} 7`])
    await turns()
    assert.deepEqual(events, [`down ${B} no cable`])
    assert.deepEqual(logged, [
      { level: 'info', message: 'peer connected', fields: { peer: B, address: ADDRESS } },
      { level: 'info', message: 'peer disconnected', fields: { peer: B, reason: 'no cable' } },
    ])
    assert.deepEqual([running.book.get(B)?.addresses, failures()], [[], []])
  })

  it('sends its peer list to a new peer at once, and to the other peers after a one-second delay', async () => {
    await start({
      members: {
        isReachable: () => false,
        isPermanentlyGone: () => false,
      },
    })
    const b = await link(B)
    await link(C)
    const reported = (): object[] => exchangesOn(b).map(({ peers }) => peers)
    await time.pass(999)
    assert.deepEqual(reported(), [[]])
    await time.pass(5_000)
    assert.deepEqual(reported(), [[], [{ peer: C, addresses: [ADDRESS] }]])
  })

  it('redials a disconnected peer', async () => {
    await start()
    const c = await link(C)
    await time.pass(1_000)
    await c.close()
    await time.pass(1_000)
    assert.deepEqual(dialled, [`${ADDRESS}/p2p/${C}`])
  })

  it('cancels a scheduled broadcast of its peer list after an immediate broadcast, and on shutdown', async () => {
    await start()
    const b = await link(B)
    await link(C)
    running.exchangeSchedule.broadcastPeerList()
    await time.pass(5_000)
    assert.equal(exchangesOn(b).length, 2, 'one for the link, and the early one')
    running.book.markSeen(C, ['/ip4/10.0.0.9/tcp/4001'])
    running.exchangeSchedule.broadcastPeerListSoon()
    running.exchangeSchedule.stop()
    await time.pass(5_000)
    assert.equal(exchangesOn(b).length, 2, 'a telling after the stop')
  })

  it('schedules no broadcast of its peer list when a peer connects after shutdown', async () => {
    await start()
    running.exchangeSchedule.stop()
    const b = await link(B)
    await time.pass(5_000)
    assert.equal(exchangesOn(b).length, 1, 'only the one for the link')
  })

  it('sends no peer list if peer exchange is off', async () => {
    await start({ tuning: { exchangePeers: false } })
    assert.deepEqual(exchangesOn(await link(B)), [])
  })

  it('logs a failure to send its peer list or to clean up the libp2p peer store, and keeps running', async () => {
    await start({ tuning: { sweepIntervalMs: 2_000 } })
    const err = new Error('busy')
    const b = await link(B)
    b.negotiate = running.node.peerStore.all = () => Promise.reject(err)
    // The next message has news, and needs a new stream.
    running.exchange.linkDown(B)
    const upkeep = new TransportMaintenance(host, running)
    await time.pass(2_000)
    upkeep.stop()
    await time.pass(2_000)
    assert.deepEqual(logged.slice(1), [
      { level: 'debug', message: 'peer exchange not sent', fields: { peer: B, err } },
      { level: 'debug', message: 'peer store not swept', fields: { err } },
    ])
  })

  it('does not dial a peer for ten minutes after that peer reports having enough links', async () => {
    await start()
    const b = await link(B)
    await hear(b, { leaving: true })
    await b.close()
    await time.pass(10 * MINUTE_MS - 1)
    assert.deepEqual([dialled, failures()], [[], [`pruned ${B}`]])
    await time.pass(1)
    assert.deepEqual(dialled, [`${ADDRESS}/p2p/${B}`])
  })

  it('closes a link above the connection limit after notifying the peer, and does not redial that peer', async () => {
    await start({
      tuning: { linksWanted: 5, linksMax: 4, linkGraceMs: 500, surplusIntervalMs: 500 },
    })
    for (let number = 1; number <= 5; number++) await hear(await link(peerId(number)), {})
    const upkeep = new TransportMaintenance(host, running)
    await time.pass(500)
    upkeep.stop()
    await time.pass(MINUTE_MS)
    const given = lines.filter(({ fate }) => fate !== 'open')
    assert.deepEqual(
      given.map((line) => [line.fate, exchangesOn(line).some(({ leaving }) => leaving)]),
      [['there are enough links', true]],
    )
    assert.deepEqual(
      [host.counters.linksGivenUp, dialled, failures()],
      [1, [], [`pruned ${given[0]?.remotePeer}`]],
    )
  })

  it('routes gossip around the links that it prunes before it closes them, and prunes no others meanwhile', async () => {
    await start({
      tuning: { linksWanted: 5, linksMax: 4, linkGraceMs: 500, surplusIntervalMs: 500 },
    })
    for (let number = 1; number <= 9; number++) await hear(await link(peerId(number)), {})
    events = []
    const upkeep = new TransportMaintenance(host, running)
    await time.pass(500 + TUNING_DEFAULTS.pruneDrainMs - 1)
    upkeep.stop()
    const told = lines.filter((line) => exchangesOn(line).some(({ leaving }) => leaving))
    const peers = told.map(({ remotePeer }) => remotePeer)
    assert.equal(peers.length, 2)
    assert.deepEqual(new Set(events), new Set(peers.map((peer) => `suspect ${peer} true`)))
    await time.pass(1)
    assert.deepEqual(
      lines.filter(({ fate }) => fate !== 'open'),
      told,
    )
  })

  it('routes gossip around a link that the peer prunes, and then closes it', async () => {
    await start()
    const b = await link(B)
    await hear(b, { leaving: true })
    assert.deepEqual([events.at(-1), b.fate], [`suspect ${B} true`, 'open'])
    await time.pass(TUNING_DEFAULTS.pruneDrainMs)
    assert.equal(b.fate, 'there are enough links')
  })

  it('drops a connection whose gossip stream stays closed after three attempts to reopen it', async () => {
    await start({ tuning: { watchdogIntervalMs: 1_000 } })
    const upkeep = new TransportMaintenance(host, running)
    const b = await link(B)
    await time.pass(1)
    const c = await link(C)
    await time.pass(3_999)
    upkeep.stop()
    assert.deepEqual([b.fate, c.fate], ['its gossip stream stayed closed', 'open'])
    assert.equal(host.counters.gossipStreamsReopened, 4 + 3)
  })

  it('reopens the gossip stream if it was on a duplicate connection that has closed', async () => {
    await start()
    await link(B)
    await connect(B).close()
    assert.equal(host.counters.gossipStreamsReopened, 1)
    running.gossip.reopen = () => false
    await connect(B).close()
    assert.equal(host.counters.gossipStreamsReopened, 1, 'a stream that was still open is counted')
  })

  it('dials discovered peers, except this daemon and disallowed ones', async () => {
    const outsiders = Array.from({ length: 64 }, (_, i) => peerId(100 + i))
    await start({ discovery: 'fleet', allows: (peer) => peer === B })
    await running.discovery?.start()
    for (const peer of [SELF, ...outsiders, B]) lan.announce('fleet', peer, [ADDRESS])
    await time.pass(1_000)
    assert.deepEqual(dialled, [`${ADDRESS}/p2p/${B}`])
  })

  describe('(access control)', () => {
    it('closes the connections of a peer that is no longer allowed, even during the handshake', async () => {
      const allowed = new Set([B, C])
      await start({ allows: (peer) => allowed.has(peer) })
      for (const peer of [B, C]) await link(peer)
      allowed.delete(C)
      assert.deepEqual(host.gate.disconnectDisallowedPeers(), [C])
      connect(C)
      assert.deepEqual(
        lines.map(({ fate }) => fate),
        ['open', 'it is not on the allow list', 'it is no longer admitted'],
      )
      assert.ok(host.gate.allows(SELF), 'a daemon must recognise itself and its copies')
    })

    it('closes the connections that use a revoked network key, even during the handshake', async () => {
      await start()
      await link(B)
      assert.deepEqual(host.gate.replaceSecrets([MEMORY_SECRET]), [])
      assert.deepEqual(host.gate.replaceSecrets([SECRET]), [B])
      connect(C)
      assert.deepEqual(
        lines.map(({ fate }) => fate),
        ['its admission secret is no longer accepted', 'it is no longer admitted'],
      )
      assert.match(host.gate.acceptedSecretIds().join(), /^[0-9a-f]{16}$/)
    })
  })

  describe('(dialling)', () => {
    function dial(address: string): ReturnType<typeof follow> {
      running.node.services.rawTransport.dial = () => Promise.resolve(connect(B).connection)
      const parts = {
        ...running,
        detectHandshakeStall: (_peer: string, step: Promise<void>) => step,
      }
      return follow(dialLink(parts, [address], 1_000, new AbortController().signal))
    }

    it('completes a dial only once the link is up, and remembers the address that worked', async () => {
      await start()
      const dialling = dial(`${ADDRESS}/p2p/${B}`)
      assert.equal(await dialling(), 'waiting')
      await peerOpens(lines[0]!)
      assert.deepEqual([await dialling(), lines[0]?.fate], ['done', 'open'])
      assert.deepEqual(running.book.get(B)?.addresses, [ADDRESS])
    })

    for (const [title, address, fates] of [
      [
        'opens no second connection if the dialled address contains the id of a connected peer',
        `${ADDRESS}/p2p/${B}`,
        ['open'],
      ],
      [
        'closes a new connection if its peer turns out to be connected already',
        ADDRESS,
        ['open', 'closed'],
      ],
    ] as const) {
      it(title, async () => {
        await start()
        await link(B)
        assert.equal(await dial(address)(), 'done')
        assert.deepEqual(
          lines.map(({ fate }) => fate),
          fates,
        )
      })
    }
  })
})
