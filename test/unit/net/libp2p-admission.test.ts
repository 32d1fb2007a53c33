/** Who may connect over libp2p: admission secrets and the allow list. */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { noise } from '@chainsafe/libp2p-noise'
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import { generateKeyPair } from '@libp2p/crypto/keys'
import type { ConnectionEncrypter } from '@libp2p/interface'
import { publicIdOfSecret } from '../../../src/net/admission/admission.ts'
import { encode, linked, refused, useLibp2p } from './libp2p-fixture.ts'
import { SECRET } from '../../integration/contract/libp2p-world.ts'
import { isUp } from '../../integration/contract/transport.ts'
import { until } from '../../harness/waits.ts'

const LABEL_PREFIX = '/noise/hearsay/'
const OLD = SECRET
const NEW = new Uint8Array(32).fill(8)

/** Answers and connects with the label of a secret, without having the secret. */
function pretender(
  label: string,
  prologueBytes: Uint8Array,
): (components: NoiseComponents) => ConnectionEncrypter {
  return (components) => {
    const encrypter = noise({ prologueBytes })(components)
    encrypter.protocol = label
    return encrypter
  }
}

/** The public label of SECRET, as anyone can see it on the network. */
function labelOfSecret(): string {
  return (
    LABEL_PREFIX +
    createHmac('sha256', SECRET).update('hearsay/1 admission label').digest('hex').slice(0, 16)
  )
}

describe('the libp2p transport (admission control)', () => {
  const net = useLibp2p()

  it('rejects a peer with a different network key, and reports the mismatch', async () => {
    const a = await net.world.peer('a')
    const b = await net.world.peer('b', { admission: [NEW] })
    await assert.rejects(a.transport.connect(b.address), refused(/uses another network key/))
    const { connectionsInbound, handshakesInbound } = b.transport.counters()
    assert.deepEqual([connectionsInbound, handshakesInbound], [1, 0], 'a stranger is not counted')
    assert.deepEqual([a.events, b.events], [[], []])
  })

  it('rejects outsiders with plain Noise, in both directions', async () => {
    const a = await net.world.peer('a')
    const outsider = await net.rawPeer(await generateKeyPair('Ed25519'), [noise()])
    await assert.rejects(
      a.transport.connect(outsider.address),
      refused(/another network key, or is not a hearsay daemon/),
    )
    await assert.rejects(outsider.dial(a.address))
    assert.equal(outsider.node.getConnections().length, 0)
    assert.deepEqual(a.events, [])
  })

  for (const [what, prologue] of [
    ['no Noise prologue', new Uint8Array(0)],
    ['the wrong Noise prologue', new Uint8Array(32)],
  ] as const) {
    it(`rejects inbound and outbound connections with an impostor that copies the cluster's public protocol id but uses ${what}`, async () => {
      const label = labelOfSecret()
      const a = await net.world.peer('a')
      const key = await generateKeyPair('Ed25519')
      const outsider = await net.rawPeer(key, [pretender(label, prologue)])
      await assert.rejects(
        a.transport.connect(outsider.address),
        refused(/pretends to have this network key/),
      )
      await assert.rejects(outsider.dial(a.address))
      assert.equal(outsider.node.getConnections().length, 0)
      assert.deepEqual(a.events, [])
    })
  }

  it('connects two peers that share at least one secret, whichever dials', async () => {
    const lists: [Uint8Array[], Uint8Array[]][] = [
      [
        [OLD, NEW],
        [NEW, OLD],
      ],
      [[OLD], [NEW, OLD]],
      [[NEW], [OLD, NEW]],
    ]
    for (const [index, [one, other]] of lists.entries()) {
      for (const flip of [false, true]) {
        const a = await net.world.peer(`a${index}${flip}`, { admission: flip ? other : one })
        const b = await net.world.peer(`b${index}${flip}`, { admission: flip ? one : other })
        assert.equal(await a.transport.connect(b.address), b.self)
        await linked(a, b)
      }
    }
  })

  it('reloads its secrets at run time, and closes connections that use a removed one', async () => {
    const other = new Uint8Array(32).fill(9)
    const tuning = { exchangePeers: true }
    const options = { tuning, admission: [SECRET, other] }
    const a = await net.fleetPeer('a', options)
    const b = await net.fleetPeer('b', { ...options, bootstrap: [a.address] })
    await linked(a, b)
    assert.deepEqual(a.transport.replaceSecrets([other, SECRET]), [])
    // Several times, because a message that is being sent at that moment must not fail either.
    for (const list of [[other], [SECRET, other], [SECRET], [other, SECRET], [other]]) {
      const links = [a, b].map(({ events }) => events.length)
      a.transport.replaceSecrets(list)
      b.transport.replaceSecrets(list)
      if (list.length === 1) {
        await until('a new link', () =>
          [a, b].every(({ events }, i) => events.length >= links[i]! + 2),
        )
      }
      await linked(a, b)
      assert.equal(a.transport.acceptedSecretIds()[0], publicIdOfSecret(list[0]!))
    }
    assert.deepEqual(a.transport.replaceSecrets([SECRET]), [b.self])
    await until('the loss', () => !isUp(b, a.self))
    await assert.rejects(b.transport.connect(a.address), { code: 'CONNECT_FAILED' })
  })

  it('rejects a disallowed peer in both directions, and ignores its forwarded gossip', async () => {
    const allowed = new Set<string>()
    const a = await net.fleetPeer('a', { allows: (peer) => allowed.has(peer) })
    const b = await net.fleetPeer('b')
    await assert.rejects(a.transport.connect(b.address), refused(/allow list of this daemon/))
    await assert.rejects(b.transport.connect(a.address), refused(/If it has an allow list/))
    await until('the end of all connections', () => a.transport.neighbours().length === 0)
    assert.deepEqual(a.events, [])
    assert.ok(a.transport.counters().peersTurnedAway > 0)
    allowed.add(b.self)
    await a.transport.connect(b.address)
    await linked(a, b)
    const c = await net.fleetPeer('c', { bootstrap: [b.address] })
    await linked(b, c)
    await until('gossip of the one that is not allowed', () => {
      c.transport.publish(encode('by the way'))
      return a.transport.counters().gossipTurnedAway > 0
    })
    assert.deepEqual(a.gossip, [])
    allowed.clear()
    assert.deepEqual(a.transport.disconnectDisallowedPeers(), [b.self])
    await until('the loss', () => !isUp(a, b.self) && !isUp(b, a.self))
    // Its address is remembered for the day when it is allowed again.
    allowed.add(b.self)
    assert.deepEqual(a.transport.disconnectDisallowedPeers(), [])
    await linked(a, b)
  })

  it('accepts only secrets of 32 bytes', async () => {
    await assert.rejects(net.world.peer('a', { admission: [new Uint8Array(31)] }), TypeError)
  })
})
