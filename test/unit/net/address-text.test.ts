/** Addresses as people write them. */
import assert from 'node:assert/strict'
import { parseToMultiaddr } from '../../../src/net/address/address-text.ts'
import { isPrivate } from '../../../src/net/address/addresses.ts'

const PEER = '12D3KooWHWTKgEDFfMNbMmjg9aGt7cq99qUtnniT8Ru5e5VbjM3j'

describe('the address parser', () => {
  const right: Record<string, string> = {
    '10.0.0.5:4001': '/ip4/10.0.0.5/tcp/4001',
    '10.0.0.5': '/ip4/10.0.0.5/tcp/4001',
    '[3fff::5]:7400': '/ip6/3fff::5/tcp/7400',
    '[3fff::5]': '/ip6/3fff::5/tcp/4001',
    'db1.example:7400': '/dns/db1.example/tcp/7400',
    'db-1:65535': '/dns/db-1/tcp/65535',
    'db-1': '/dns/db-1/tcp/4001',
    'localhost:0': '/ip4/127.0.0.1/tcp/0',
    [`10.0.0.5:4001/p2p/${PEER}`]: `/ip4/10.0.0.5/tcp/4001/p2p/${PEER}`,
    ' /ip4/10.0.0.5/tcp/4001 ': '/ip4/10.0.0.5/tcp/4001',
    '/dns4/db1.example/tcp/1': '/dns4/db1.example/tcp/1',
    'ws://0.0.0.0:4002': '/ip4/0.0.0.0/tcp/4002/ws',
    'ws://[::1]/': '/ip6/::1/tcp/80/ws',
    'wss://hub.example/a/b': '/dns/hub.example/tcp/443/tls/ws/http-path/a%2Fb',
    [`wss://hub.example/p2p/${PEER}`]: `/dns/hub.example/tcp/443/tls/ws/p2p/${PEER}`,
    [`wss://hub:8443/a/p2p/${PEER}`]: `/dns/hub/tcp/8443/tls/ws/http-path/a/p2p/${PEER}`,
    '/dns4/hub.example/tcp/443/wss': '/dns4/hub.example/tcp/443/wss',
  }
  for (const [text, address] of Object.entries(right)) {
    it(`returns the multiaddr ${address} for "${text}"`, () =>
      assert.equal(parseToMultiaddr(text), address))
  }

  const meant: Record<string, string> = {
    '3fff::5': '[3fff::5]:4001',
    '3fff::5:7400': '[3fff::5]:7400',
    'http://10.0.0.5:7400/': '10.0.0.5:7400',
    '/ip4/10.0.0.5:7400': '10.0.0.5:7400',
    '/ip4/10.0.0.5/7400': '10.0.0.5:7400',
    '/dns4/db1.example': 'db1.example:4001',
    'https://hub.example/hearsay': 'wss://hub.example/hearsay',
    '10.0.0.5 7400': '10.0.0.5:7400',
  }
  for (const [text, proposal] of Object.entries(meant)) {
    it(`rejects "${text}", and suggests "${proposal}"`, () => {
      assert.throws(
        () => parseToMultiaddr(text),
        (error: Error) => error.message.endsWith(` Write ${proposal}.`),
      )
    })
  }

  for (const text of [
    '',
    ':4001',
    '4001',
    '10.0.0.5:70000',
    '300.0.0.1:1',
    'a b c',
    '[db1]:1',
    '-db1',
    '/ip4/1.2.3.4/udp/1',
    '10.0.0.5:1/p2p/x',
  ]) {
    it(`rejects the malformed address ${JSON.stringify(text)}`, () => {
      assert.throws(() => parseToMultiaddr(text), {
        code: 'BAD_ADDRESS',
        message: /Write 10\.0\.0\.5:4001 or/,
      })
    })
  }

  const reasons: Record<string, string> = {
    '10.0.0.5:65536': 'it is not a host with a port',
    '[10.0.0.5]:1': 'it is not a host with a port',
    '[fe80::5%eth0]:4001': 'zones are not supported',
    '/nonsense/x': 'it is not a multiaddr',
    '/ip4/10.0.0.5/udp/1': 'it does not name a TCP port',
    '/dnsaddr/db1.example/tcp/1': 'it does not name a TCP port',
    '/ip4/10.0.0.5/tcp/1/http': 'only /ws or /tls/ws, and a peer id, may follow the TCP port',
    '/dns/user@hub/tcp/1/ws': 'its host is wrong',
    [`/ip4/10.0.0.5/tcp/1/p2p/${PEER}/p2p-circuit`]:
      'only /ws or /tls/ws, and a peer id, may follow the TCP port',
  }
  for (const [text, reason] of Object.entries(reasons)) {
    it(`rejects "${text}" because ${reason}`, () => {
      assert.throws(() => parseToMultiaddr(text), { message: new RegExp(`": ${reason}\\. Write`) })
    })
  }

  it('classifies RFC 1918, CGNAT, link-local and unique local addresses as private', () => {
    const inside = [
      '10.1.2.3',
      '100.64.0.1',
      '169.254.0.1',
      '172.31.0.1',
      '192.168.0.1',
      '[fd00::1]',
      '[fe80::1]',
    ]
    const all = [...inside, '[3fff::1]', 'db1.example', '127.0.0.1']
    assert.deepEqual(
      all.filter((text) => isPrivate(parseToMultiaddr(text))),
      inside,
    )
  })
})
