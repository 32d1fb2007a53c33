/** Which bootstrap addresses `hearsay doctor` probes, and what it reports for each. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import net from 'node:net'

import { probeBootstrapAddresses } from '../../../../src/cli/health/doctor.ts'
import type { PeerStatus } from '../../../../src/api/daemon.ts'
import { freePort } from '../../../harness/free-port.ts'
import { useReplacements } from '../../../harness/replacements.ts'
import { peer, status } from '../../../harness/status-fixture.ts'

const reach = (address: string, ...peers: PeerStatus[]) =>
  probeBootstrapAddresses({ ...status, bootstrap: [address], peers })

describe('the bootstrap address check of "hearsay doctor"', () => {
  const replace = useReplacements()

  /** The next attempt to connect ends with this event, and sends nothing to the network. */
  function ending(event: string, error?: object): net.Socket {
    const socket = new net.Socket()
    replace(net, 'connect', () => {
      process.nextTick(() => socket.emit(event, error))
      return socket
    })
    return socket
  }

  it('explains why a link-local address cannot work', async () => {
    const [found] = await probeBootstrapAddresses({
      ...status,
      bootstrap: ['/ip6/fe80::6/tcp/4001'],
      peers: [],
    })
    assert.match(found?.failure ?? '', /link-local address needs a zone/)
  })

  it('detects whether the port is open', async () => {
    const port = await freePort()
    const server = net.createServer().listen(port, '127.0.0.1')
    await once(server, 'listening')
    const address = `/ip4/127.0.0.1/tcp/${port}/p2p/${peer.peer}`
    assert.deepEqual(await reach(address).finally(() => server.close()), [
      { address, failure: undefined },
    ])
    assert.deepEqual(await reach(address), [{ address, failure: 'nothing listens there' }])
  })

  const failures: [failure: string, event: string, error?: object][] = [
    ['no answer in 3s', 'timeout'],
    ['the DNS name does not resolve', 'error', { code: 'ENOTFOUND' }],
    ['too many open files', 'error', { code: 'EMFILE', message: 'too many open files' }],
  ]
  for (const [failure, event, error] of failures) {
    it(`reports the failure "${failure}", and closes its socket`, async () => {
      const socket = ending(event, error)
      const address = '/dns4/nowhere.invalid/tcp/1'
      assert.deepEqual(await reach(address), [{ address, failure }])
      assert.ok(socket.destroyed, 'the socket is still open')
    })
  }

  it('accepts an address that has no port to probe', async () => {
    ending('timeout')
    const address = '/dnsaddr/nowhere.invalid'
    assert.deepEqual(await reach(address), [{ address, failure: undefined }])
  })

  const here = '/ip4/127.0.0.1/tcp/9'
  const from = (host: string) => ({ direction: 'inbound', address: `${host}/tcp/50123` }) as const
  // A connected peer would count the attempt as unauthenticated.
  const cases: ['tries' | 'skips', what: string, address: string, Partial<PeerStatus>][] = [
    ['skips', "an address that contains a connected peer's id", `${here}/p2p/${peer.peer}`, {}],
    ['skips', 'the address of a connected peer', here, { address: here }],
    [
      'skips',
      'an address whose host already has a connection to this daemon',
      peer.address,
      from('/ip4/10.0.0.8'),
    ],
    [
      'tries',
      '127.0.0.1 even if another local daemon is already connected',
      here,
      from('/ip4/127.0.0.1'),
    ],
    [
      'tries',
      '::1 even if another local daemon is already connected',
      '/ip6/::1/tcp/9',
      from('/ip6/::1'),
    ],
    [
      'tries',
      'an address that shares only its port with a connected peer',
      '/ip4/10.0.0.9/tcp/4001',
      {},
    ],
    [
      'tries',
      'an address that shares only its host with a connected peer',
      '/ip4/10.0.0.8/tcp/4002',
      {},
    ],
  ]
  for (const [does, what, address, linked] of cases) {
    it(`${does} ${what}`, async () => {
      ending('connect')
      const tried = does === 'tries' ? [{ address, failure: undefined }] : []
      assert.deepEqual(await reach(address, { ...peer, ...linked }), tried)
    })
  }
})
