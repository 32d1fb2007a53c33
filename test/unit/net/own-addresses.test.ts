/** The ports on which a daemon listens, and the order in which it names its addresses. */
import assert from 'node:assert/strict'
import type { Transport } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import type { Multiaddr } from '@multiformats/multiaddr'
import { withStableListenPorts } from '../../../src/net/libp2p/patches/last-ports.ts'
import { advertisedAddresses } from '../../../src/net/libp2p/raw-transport.ts'
import { turns } from '../../harness/turns.ts'
import { peerId } from './peer-ids.ts'

const at = (port: number): string => `/ip4/127.0.0.1/tcp/${port}`
const [TAKEN, FREE] = [13, 50_000]

describe('a daemon', () => {
  const cases: [title: string, asked: number, last: number | undefined, got: number][] = [
    [
      'picks a free port and remembers it for the next run if port 0 is configured',
      0,
      undefined,
      FREE,
    ],
    ['reuses the port of its previous run if it is configured with port 0', 0, 7_400, 7_400],
    ['listens on any free port if the port of its previous run is in use', 0, TAKEN, FREE],
    ['listens on a configured port, and does not remember it', 4_001, 7_400, 4_001],
  ]
  for (const [title, asked, last, got] of cases) {
    it(title, async () => {
      const bound: Multiaddr[] = []
      const listen = async (address: Multiaddr): Promise<void> => {
        await turns()
        if (String(address) === at(TAKEN)) throw new Error('EADDRINUSE')
        bound.push(String(address) === at(0) ? multiaddr(at(FREE)) : address)
      }
      const sockets = {
        createListener: () => ({ listen, getAddrs: () => bound }),
      } as unknown as Transport
      const noted: unknown[] = []
      const make = withStableListenPorts(() => sockets, {
        lastListenPort: () => last,
        rememberListenPort: (...port) => noted.push(...port),
      })
      await make({})
        .createListener({} as never)
        .listen(multiaddr(at(asked)))
      assert.deepEqual([bound.map(String), noted], [[at(got)], asked === 0 ? [at(0), got] : []])
    })
  }

  it('advertises public addresses first, then private ones, then loopback', () => {
    const ordered = ['/ip6/3fff::1/tcp/1', '/ip4/10.0.0.1/tcp/1', at(1)]
    const listening = (): Multiaddr[][] =>
      ordered.toReversed().map((address) => [multiaddr(address)])
    const node = { peerId: peerId(1), services: { rawTransport: { listening } } }
    const told = advertisedAddresses(node as unknown as Parameters<typeof advertisedAddresses>[0])
    assert.deepEqual(
      told.map(String),
      ordered.map((address) => `${address}/p2p/${peerId(1)}`),
    )
  })
})
