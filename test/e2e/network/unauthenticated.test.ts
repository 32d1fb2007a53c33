/**
 * An outsider connects to a daemon without a secret of the fleet. It gets the label that tells secrets apart. If it pretends
 * to have the same secret, it also gets one handshake message. It learns nothing about the map, not a name and not a
 * number. And it cannot keep members out.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import path from 'node:path'
import { noise } from '@chainsafe/libp2p-noise'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { multiaddr } from '@multiformats/multiaddr'
import { formatNetworkKey, newNetworkKey } from '../../../src/config/key-file.ts'
import type { NetworkKey } from '../../../src/config/key-file.ts'
import { deriveClusterIdentity } from '../../../src/daemon/engine/cluster.ts'
import { publicIdOfSecret } from '../../../src/net/admission/admission.ts'
import { createNode } from '../../../src/net/node.ts'
import { TUNING_DEFAULTS } from '../../../src/net/tuning.ts'
import { bytes, linked, until, useFleet, within } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'

/** Everything that an outsider is ever sent over one connection. The longest part is a handshake message. */
const RECEIVED_BYTES_MAX = 1024
/** Of these bytes, 60 are for the negotiation, and 32 + 48 + 16 and the payload for message 2 of Noise. */
const HANDSHAKE_BYTES_MAX = 400
/** More connections than may wait at a time. */
const IDLE_CONNECTIONS = 140
/** The time in which a connection must prove that it is a member's. */
const CLOSED_WITHIN_MS = 25_000

const prefixed = (text: string): Buffer =>
  Buffer.concat([Buffer.of(text.length + 1), Buffer.from(`${text}\n`)])
const MULTISTREAM = prefixed('/multistream/1.0.0')

describe('unauthenticated clients', () => {
  const fleet = useFleet()
  let key: NetworkKey
  let daemon: TestDaemon
  let member: TestDaemon
  /** What must never be sent to an outsider. */
  let secrets: [what: string, bytes: Buffer][]

  beforeEach(async () => {
    key = newNetworkKey()
    const file = path.join(fleet().dir, 'fleet.key')
    writeFileSync(file, formatNetworkKey(key), { mode: 0o600 })
    const settings = { networkKey: file }
    daemon = await fleet().start({ name: 'northern', settings })
    member = await fleet().start({
      name: 'southern',
      settings: { ...settings, bootstrap: [daemon.address] },
    })
    await linked([daemon, member])
    await daemon.client.put(bytes('a-key-of-the-map'), bytes('a-value-of-the-map'))
    const { map, id } = deriveClusterIdentity(key)
    const { digest } = await daemon.client.status()
    secrets = [
      ['the key', Buffer.from('a-key-of-the-map')],
      ['the value', Buffer.from('a-value-of-the-map')],
      ['the name', Buffer.from('northern')],
      ["another's name", Buffer.from('southern')],
      ["another's peer id", Buffer.from(member.peerId)],
      ["another's address", Buffer.from(member.address)],
      ['the map', Buffer.from(map)],
      ['the map', Buffer.from(Buffer.from(map).toString('hex'))],
      ['the cluster', Buffer.from(id)],
      ['the cluster', Buffer.from(Buffer.from(id).toString('hex'))],
      ['the fingerprint', Buffer.from(digest.fingerprint, 'hex')],
      ['the secret', Buffer.from(key.secrets[0])],
    ]
  })

  function assertNothing(what: string, received: Buffer): void {
    assert.ok(received.length <= RECEIVED_BYTES_MAX, `${received.length} bytes to ${what}`)
    for (const [name, secret] of secrets)
      assert.ok(!received.includes(secret), `${name} to ${what}`)
  }

  const port = (): number => Number(/\/tcp\/(\d+)/.exec(daemon.address)?.[1])

  /** Sends something, and returns the answer until the daemon closes the connection. */
  async function say(...parts: Buffer[]): Promise<Buffer> {
    const socket = connect({ port: port(), host: '127.0.0.1' })
    const received: Buffer[] = []
    socket.on('data', (chunk: Buffer) => received.push(chunk))
    socket.on('error', () => undefined)
    const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()))
    for (const part of parts) socket.write(part)
    await within('the daemon to hang up', closed, CLOSED_WITHIN_MS)
    return Buffer.concat(received)
  }

  /** A connection to the daemon that records the answers. */
  async function wiretap(): Promise<{ address: string; received: () => Buffer }> {
    const received: Buffer[] = []
    const sockets: Socket[] = []
    const server = createServer((near) => {
      const far = connect({ port: port(), host: '127.0.0.1' })
      sockets.push(near, far)
      for (const socket of [near, far]) socket.on('error', () => undefined)
      far.on('data', (chunk: Buffer) => received.push(chunk))
      near.pipe(far)
      far.pipe(near)
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    fleet().onClose(() => {
      for (const socket of sockets) socket.destroy()
      server.close()
    })
    const address = `/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}`
    return { address, received: () => Buffer.concat(received) }
  }

  it('learn at most the public identifier of the network key, and nothing about the data', async () => {
    const label = `/noise/hearsay/${publicIdOfSecret(key.secrets[0])}`
    const asked = [
      '/noise',
      '/tls/1.0.0',
      '/plaintext/2.0.0',
      '/hearsay/1',
      '/hearsay/link/2',
      '/hearsay/peers/1',
    ]
    asked.push('/ipfs/id/1.0.0', '/ipfs/ping/1.0.0', '/meshsub/1.2.0', '/yamux/1.0.0')
    const answers = await Promise.all([
      say(),
      say(Buffer.from('GET /v1/status HTTP/1.1\r\nhost: localhost\r\n\r\n')),
      say(Buffer.from('160301020001000001fc0303', 'hex'), randomBytes(500)),
      say(randomBytes(10_000)),
      say(MULTISTREAM, prefixed('ls')),
      say(MULTISTREAM, ...asked.map(prefixed)),
      say(MULTISTREAM, prefixed(label), randomBytes(2000)),
    ])
    for (const [i, answer] of answers.entries()) assertNothing(`stranger ${i}`, answer)
    assert.ok(answers[4].includes(label), 'the list of protocols')
    assert.ok(answers[5].includes('na\n'))
    const { transport } = await daemon.client.status()
    assert.equal(transport.handshakesInbound, 1, 'only the member')
    assert.ok(transport.connectionsInbound > answers.length)
  })

  it('cannot complete the handshake with only the public identifier of the network key', async () => {
    const { address, received } = await wiretap()
    const outsider = await createNode({
      privateKey: await generateKeyPair('Ed25519'),
      listen: [],
      announce: [],
      topic: 'test',
      encrypters: [
        (components) =>
          Object.assign(noise({ prologueBytes: randomBytes(32) })(components), {
            protocol: `/noise/hearsay/${publicIdOfSecret(key.secrets[0])}`,
          }),
      ],
      tuning: TUNING_DEFAULTS,
    })
    await outsider.start()
    fleet().onClose(() => outsider.stop())
    const opened: string[] = []
    outsider.addEventListener('connection:open', () => opened.push('a connection'))
    for (let i = 0; i < 3; i++) {
      const before = received().length
      await assert.rejects(outsider.dial(multiaddr(address)))
      const told = received().subarray(before)
      assertNothing('the stranger', told)
      // Two answers of the negotiation, and message 2 with the daemon's key, its signature and the nonce of its start.
      assert.ok(told.length > 200 && told.length < HANDSHAKE_BYTES_MAX, `${told.length} bytes`)
    }
    assert.deepEqual(opened, [])
    assert.equal((await daemon.client.status()).transport.handshakesInbound, 1)
  })

  it('that hold many idle connections do not lock out a member, and are disconnected', async () => {
    const sockets = Array.from({ length: IDLE_CONNECTIONS }, () =>
      connect({ port: port(), host: '127.0.0.1' }),
    )
    for (const socket of sockets) socket.on('error', () => undefined)
    fleet().onClose(() => sockets.forEach((socket) => socket.destroy()))
    await until('the strangers', async () => {
      const { transport } = await daemon.client.status()
      return transport.connectionsInbound > IDLE_CONNECTIONS / 2
    })
    await member.restart()
    await linked([daemon, member])
    await until('the strangers to be gone', () =>
      sockets.every(
        (socket) => socket.destroyed || socket.closed || !socket.writable || socket.readableEnded,
      ),
    )
  })
})
