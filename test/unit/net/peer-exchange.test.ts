/** What a peer tells another one about the rest of the fleet, and what it believes. */
import assert from 'node:assert/strict'
import { generateKeyPair } from '@libp2p/crypto/keys'
import type { Connection, Stream } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { decode, encode } from 'it-length-prefixed'
import type { Uint8ArrayList } from 'uint8arraylist'
import { AddressBook, ADVERTISED_ADDRESSES_MAX } from '../../../src/net/address/address-book.ts'
import { decodeExchangeMessage, PeerExchange } from '../../../src/net/discovery/peer-exchange.ts'
import type { ExchangeDeps } from '../../../src/net/discovery/peer-exchange.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { follow, stateOf, turns } from '../../harness/turns.ts'
import { MemoryConnection } from './memory-connection.ts'
import { peerId } from './peer-ids.ts'

const NEAR = '/ip4/127.0.0.1/tcp/4001'
const FAR = '/ip4/10.0.0.5/tcp/4001'

describe('an outgoing peer-exchange message', () => {
  let book: AddressBook
  let neighbours: string[]
  let excluded: string
  let reported: ReturnType<typeof decodeExchangeMessage>[]
  let exchange: PeerExchange

  /** A connection to a peer at this address. What is sent over it is noted. */
  function connectionTo(address: string): Connection {
    const stream = Object.assign(new EventTarget(), {
      writeStatus: 'writable',
      send: (bytes: Uint8ArrayList) => {
        for (const one of decode([bytes])) reported.push(decodeExchangeMessage(one.subarray()))
        return true
      },
      close: () => Promise.resolve(),
    }) as unknown as Stream
    return {
      remoteAddr: address,
      newStream: () => Promise.resolve(stream),
    } as unknown as Connection
  }

  beforeEach(async () => {
    book = await AddressBook.open(undefined, notingLog([]))
    neighbours = []
    excluded = ''
    reported = []
    exchange = new PeerExchange({
      self: 'self',
      neighbours: () => neighbours,
      connectionTo: (peer) => connectionTo(peer === 'local' ? NEAR : FAR),
      book,
      accepts: () => ['label'],
      allows: (peer) => peer !== excluded,
      learned: () => undefined,
      leaving: () => undefined,
    })
  })

  const peerIds = (count: number): Promise<string[]> =>
    Promise.all(
      Array.from({ length: count }, async () =>
        String(peerIdFromPrivateKey(await generateKeyPair('Ed25519'))),
      ),
    )

  it('has only addresses that the receiver can use, and no disallowed peer', async () => {
    const [a, b] = (await peerIds(2)) as [string, string]
    neighbours = ['local', 'remote', a, b]
    excluded = b
    for (const peer of neighbours) book.markSeen(peer, [NEAR, FAR])
    for (const to of ['local', 'remote']) await exchange.sendPeerListTo(to)
    const [near, far] = reported.map(({ peers }) => peers.find(({ peer }) => peer === a)!.addresses)
    assert.deepEqual(near!.sort(), [FAR, NEAR])
    assert.deepEqual(far, [FAR], 'loopback of this machine is of no use elsewhere')
    for (const { peers, links, accepts, leaving } of reported) {
      assert.equal(peers.length, 2, 'neither the receiver nor the one that may not connect')
      assert.ok(peers.every(({ peer }) => peer !== b))
      assert.deepEqual([links, accepts, leaving], [4, ['label'], undefined])
    }
  })

  it("stays within the receiver's size limit for any fleet", async () => {
    neighbours = await peerIds(100)
    const addresses = Array.from({ length: 30 }, (_, at) => `/ip4/10.0.0.${at}/tcp/4001`)
    for (const peer of neighbours) book.markSeen(peer, [], addresses)
    await exchange.sendPeerListTo('remote', true)
    const [telling] = reported
    assert.equal(telling!.peers.length, 32)
    assert.ok(telling!.peers.every((one) => one.addresses.length === ADVERTISED_ADDRESSES_MAX))
    assert.equal(telling!.leaving, true)
  })

  it('omits an address that would make the receiver reject the whole message', async () => {
    const [longest, tooLong] = [200, 201].map((length) => `/dns/${'a'.repeat(length - 11)}/tcp/1`)
    neighbours = ['p']
    book.markSeen('p', [tooLong!, longest!])
    await exchange.sendPeerListTo('remote')
    assert.deepEqual(reported[0]?.peers[0]?.addresses, [longest])
  })
})

describe('peer exchange in a fleet', () => {
  const SIZE = 24
  const ids = Array.from({ length: SIZE + 1 }, (_, index) => peerId(index))
  const newcomer = ids[SIZE]!
  let fleet: Map<string, { exchange: PeerExchange; book: AddressBook; links: Set<string> }>
  let streams: number
  let accepts: string[]

  function connectionBetween(from: string, to: string): Connection {
    const line = new MemoryConnection()
    const newStream = async (): Promise<Stream> => {
      streams++
      const { near, far } = await line.peerOpens()
      void fleet.get(to)!.exchange.receive(near, from)
      return far
    }
    return { remoteAddr: FAR, newStream } as unknown as Connection
  }

  async function link(a: string, b: string): Promise<void> {
    for (const [self, other] of [
      [a, b],
      [b, a],
    ] as const) {
      const { links, book, exchange } = fleet.get(self)!
      links.add(other)
      book.markSeen(other, [FAR])
      await exchange.sendPeerListTo(other)
    }
  }

  /** Each member sends one round of messages. */
  async function round(): Promise<void> {
    await turns()
    for (const { exchange } of fleet.values())
      for (const peer of exchange.selectRecipients()) await exchange.sendPeerListTo(peer)
    await turns()
  }

  beforeEach(async () => {
    fleet = new Map()
    accepts = []
    for (const self of ids) {
      const [book, links] = [await AddressBook.open(undefined, notingLog([])), new Set<string>()]
      const exchange = new PeerExchange({
        self,
        neighbours: () => [...links],
        connectionTo: (peer) => (links.has(peer) ? connectionBetween(self, peer) : undefined),
        book,
        accepts: () => accepts,
        allows: () => true,
        learned: () => undefined,
        leaving: () => undefined,
      })
      fleet.set(self, { exchange, book, links })
    }
    streams = 0
  })

  async function formMesh(): Promise<void> {
    for (const [index, a] of ids.slice(0, SIZE).entries())
      for (const b of ids.slice(0, index)) await link(a, b)
    await round()
    streams = 0
  }

  const knows = (a: string, b: string): boolean => fleet.get(a)!.book.get(b) !== undefined

  it('sends later messages on the stream of an earlier one', async () => {
    await formMesh()
    for (const label of ['first', 'second']) {
      streams = 0
      accepts = [label]
      await round()
      assert.deepEqual(fleet.get(ids[0]!)!.exchange.secretIdsAcceptedBy(ids[1]!), [label])
    }
    assert.equal(streams, 0)
  }).timeout(60_000)

  it('opens a few streams for each member when one joins', async () => {
    await formMesh()
    for (const peer of ids.slice(0, SIZE)) await link(newcomer, peer)
    await round()
    assert.ok(streams <= 6 * SIZE, `${streams} streams`)
  }).timeout(60_000)

  it('introduces each pair of members that start at once with one bootstrap peer', async () => {
    const [bootstrap, ...others] = ids
    // Their addresses are known only a moment after their links are up.
    for (const peer of others) fleet.get(bootstrap!)!.links.add(peer)
    for (const peer of others) await link(peer, bootstrap!)
    await round()
    for (const a of others) for (const b of others) assert.ok(a === b || knows(a, b))
  }).timeout(60_000)

  it('tells every member of a new one in the end, and then falls silent', async () => {
    await formMesh()
    await link(newcomer, ids[0]!)
    for (let count = 0; count < SIZE; count++) await round()
    assert.ok(ids.slice(0, SIZE).every((peer) => knows(peer, newcomer)))
    streams = 0
    await round()
    assert.equal(streams, 0)
  }).timeout(60_000)

  it('tells all neighbours at once of a change of the accepted secrets', async () => {
    await formMesh()
    accepts = ['new']
    assert.equal(fleet.get(ids[0]!)!.exchange.selectRecipients().length, SIZE - 1)
  }).timeout(60_000)
})

describe('the peer-exchange protocol', () => {
  const [SELF, A, B, X, Y, EXCLUDED] = [
    peerId(0),
    peerId(1),
    peerId(2),
    peerId(3),
    peerId(4),
    peerId(5),
  ]
  const time = useTimeAndChance()
  let book: AddressBook
  let line: MemoryConnection
  let exchange: PeerExchange
  let events: object[]
  let deps: ExchangeDeps

  beforeEach(async () => {
    book = await AddressBook.open(undefined, notingLog([]))
    line = new MemoryConnection()
    events = []
    deps = {
      self: SELF,
      neighbours: () => [A, B],
      connectionTo: (peer) => ([A, B].includes(peer) ? line.connection : undefined),
      book,
      accepts: () => [],
      allows: (peer) => peer !== EXCLUDED,
      learned: (learned) => events.push({ learned }),
      leaving: (leaving) => events.push({ leaving }),
    }
    exchange = new PeerExchange(deps)
  })

  const entry = (peer: string, more: object = {}): object => ({ peer, addresses: [FAR], ...more })

  async function hear(from: string, telling: object): Promise<void> {
    const { near, far } = await line.peerOpens()
    far.send(
      encode.single(
        Buffer.from(JSON.stringify({ links: 3, accepts: ['label'], peers: [], ...telling })),
      ),
    )
    void far.close()
    assert.equal(await stateOf(exchange.receive(near, from)), 'done')
    assert.equal(far.remoteWriteStatus, 'closed')
    time.assertNoTimers()
  }

  it('adds the dialable, allowed peers of a received message to the address book, and raises an event only for new peers', async () => {
    const peers = [
      entry(SELF),
      entry('no peer id'),
      entry(EXCLUDED),
      entry(Y, { addresses: ['nonsense'] }),
      entry(X, { addresses: ['nonsense', `${FAR}/p2p/${X}`] }),
    ]
    for (const from of [A, B]) await hear(from, { peers })
    assert.deepEqual(
      Array.from(book.entries(), ({ peer, addresses }) => ({ peer, addresses })),
      [entry(X)],
    )
    assert.deepEqual(events, [{ learned: [X] }])
  })

  it('keeps a received message only while its sender is connected', async () => {
    const known = (peer: string): unknown[] => [
      exchange.linkCountOf(peer),
      exchange.secretIdsAcceptedBy(peer),
    ]
    for (const from of [A, B]) await hear(from, {})
    exchange.linkDown(B)
    assert.deepEqual([A, B, X].map(known), [
      [3, ['label']],
      [undefined, undefined],
      [undefined, undefined],
    ])
  })

  it('processes the departure notice of a peer that has already disconnected', async () => {
    book.markSeen(X, [FAR])
    exchange.linkDown(X)
    await hear(X, { leaving: true })
    assert.deepEqual(events, [{ leaving: X }])
  })

  it('sends only changed peer entries', async () => {
    const reported: string[][] = []
    const stream = Object.assign(new EventTarget(), {
      writeStatus: 'writable',
      send: (bytes: Uint8ArrayList) => {
        for (const one of decode([bytes])) {
          reported.push(
            decodeExchangeMessage(one.subarray())
              .peers.map(({ peer }) => peer)
              .sort(),
          )
        }
        return true
      },
      close: () => Promise.resolve(),
    }) as unknown as Stream
    line.newStream = () => Promise.resolve(stream)
    exchange = new PeerExchange({ ...deps, neighbours: () => [A, B, X] })
    for (const peer of [A, B, X]) book.markSeen(peer, [FAR])
    await hear(A, { memberList: true })
    await hear(B, {})
    const sendTo = async (peer: string): Promise<string[][]> => {
      await exchange.sendPeerListTo(peer)
      return reported.splice(0)
    }
    assert.deepEqual(await sendTo(A), [[B, X].sort()])
    assert.deepEqual(await sendTo(A), [])
    book.markSeen(X, ['/ip4/10.0.0.6/tcp/4001'])
    assert.deepEqual(await sendTo(A), [[X]])
  })

  it('stops waiting for an incoming message after ten seconds', async () => {
    const hearing = follow(exchange.receive((await line.peerOpens()).near, A))
    await time.pass(10_000)
    assert.equal(await hearing(), 'peer exchange timed out')
  })

  const broken = {
    send: () => assert.fail('broken'),
    close: () => Promise.reject(new Error('broken')),
  }
  for (const [step, fail] of Object.entries(broken)) {
    it(`resets the stream of an outgoing message if ${step}() fails`, async () => {
      const { near, far } = await line.peerOpens()
      Object.assign(near, { [step]: fail })
      line.newStream = () => Promise.resolve(near)
      assert.deepEqual(
        [await stateOf(exchange.sendPeerListTo(A, true)), far.status],
        ['broken', 'reset'],
      )
    })
  }
})
