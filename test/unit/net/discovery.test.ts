/** The search of the local network: what is sent on which network, and which answers are used. */
import assert from 'node:assert/strict'
import { createMdnsDiscovery } from '../../../src/net/discovery/mdns.ts'
import type { Discovery } from '../../../src/net/discovery/mdns.ts'
import { Multicast } from '../../../src/net/discovery/multicast.ts'
import type { Node } from '../../../src/net/node.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'
import type { LogLine } from '../../integration/contract/libp2p-world.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { turns, stateOf } from '../../harness/turns.ts'
import { QUIET } from './memory-connection.ts'
import { useMemoryLan } from './memory-lan.ts'
import { peerId } from './peer-ids.ts'

describe('the mDNS multicast sender', () => {
  const lan = useMemoryLan()
  let multicast: Multicast
  const send = (): Promise<string> => stateOf(multicast.send({ type: 'query' }))

  beforeEach(() => {
    multicast = new Multicast()
  })

  const cases: [where: string, networks: string[][], from: string[]][] = [
    [
      'once on each IPv4 network',
      [['fe80::1', '10.0.0.1', '10.0.0.2'], ['10.1.0.1']],
      ['10.0.0.1', '10.1.0.1'],
    ],
    ['on loopback if there is no other IPv4 network', [['fe80::1']], ['127.0.0.1']],
  ]
  for (const [where, networks, from] of cases) {
    it(`sends a packet ${where}`, async () => {
      lan.networks = networks
      assert.equal(await send(), 'done')
      assert.deepEqual(
        lan.sent.map(({ way }) => way),
        from.map((address) => `${address} to 224.0.0.251:5353, TTL 255`),
      )
      assert.ok(
        lan.sockets.every(({ holdsProcess }) => !holdsProcess),
        'a socket keeps the process alive',
      )
    })
  }

  it('keeps one socket per network as networks appear and disappear', async () => {
    for (const addresses of [['10.0.0.1', '10.1.0.1'], ['10.0.0.1'], ['10.0.0.1', '10.1.0.1']]) {
      lan.networks = addresses.map((address) => [address])
      await send()
      assert.deepEqual(lan.open(), addresses)
    }
    assert.equal(lan.sockets.length, 3, 'sockets that were made')
    multicast.close()
    assert.deepEqual(lan.open(), [])
  })

  it('opens only one socket for two concurrent sends', async () => {
    await Promise.all([send(), send()])
    assert.deepEqual(lan.open(), ['10.0.0.1'])
  })

  for (const [step, open] of [
    ['bind', []],
    ['send', ['10.0.0.1']],
  ] as const) {
    it(`fails with the reason if no socket can ${step}`, async () => {
      lan.fails = step
      await assert.rejects(multicast.send({}), { errors: [new Error(`cannot ${step}`)] })
      assert.deepEqual(lan.open(), open)
    })
  }
})

describe('mDNS discovery', () => {
  const INTERVAL_MS = 1_000
  const time = useTimeAndChance()
  const lan = useMemoryLan()
  let search: Discovery
  let found: [peer: string, addresses: string[]][]
  let log: LogLine[]
  const logged = (): string[] => log.splice(0).map(({ level, message }) => `${level}: ${message}`)

  beforeEach(() => {
    found = []
    log = []
    const node = {
      getMultiaddrs: () => [],
      logger: { forComponent: () => QUIET },
    } as unknown as Node
    search = createMdnsDiscovery(
      node,
      'fleet',
      INTERVAL_MS,
      (...one) => found.push(one),
      notingLog(log),
    )
  })

  it('queries for its fleet at once and in each interval, until it stops', async () => {
    await search.start()
    await time.pass(2 * INTERVAL_MS)
    const question = { name: '_fleet._udp.local', type: 'PTR', class: 'IN' }
    assert.deepEqual(
      lan.sent.flatMap(({ packet }) => packet.questions),
      Array.from({ length: 3 }, () => question),
    )
    await search.stop()
    assert.deepEqual([lan.open(), log], [[], []])
    time.assertNoTimers()
  })

  const [NEAR, FAR, UDP] = ['/ip4/127.0.0.1/tcp/1', '/ip4/10.0.0.2/tcp/1', '/ip4/10.0.0.2/udp/1']
  const answers: [title: string, service: string, announced: string[], used?: string[]][] = [
    [
      'uses the TCP addresses that another machine announces, except loopback',
      'fleet',
      [NEAR, UDP, FAR],
      [FAR],
    ],
    ['uses loopback if a peer announces no other address', 'fleet', [NEAR], [NEAR]],
    ['ignores a peer that it cannot dial', 'fleet', [UDP]],
    ['ignores another fleet', 'other', [FAR]],
  ]
  for (const [title, service, announced, used] of answers) {
    it(title, async () => {
      await search.start()
      lan.announce(service, peerId(1), announced)
      await turns()
      assert.deepEqual(found, used === undefined ? [] : [[peerId(1), used]])
    })
  }

  it('warns once each time that sending multicast starts to fail', async () => {
    const warning =
      'warn: daemons on the local network are not found: this machine cannot send multicast; retrying'
    await search.start()
    for (const fails of ['send', undefined, 'send'] as const) {
      lan.fails = fails
      await time.pass(2 * INTERVAL_MS)
      assert.deepEqual(logged(), fails === undefined ? [] : [warning])
    }
  })

  it('warns and lets the daemon start if it cannot open a socket', async () => {
    lan.fails = 'create'
    await search.start()
    assert.deepEqual(log[0]?.fields, { err: new Error('no sockets') })
    assert.deepEqual(logged(), ['warn: daemons on the local network are not searched for'])
  })
})
