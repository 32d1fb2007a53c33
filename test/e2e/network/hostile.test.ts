/**
 * A member of the fleet that sends anything at all. It has the admission secret and speaks libp2p, but everything above
 * that is wrong. The daemon survives, counts the errors, and continues with the other peers.
 */
import assert from 'node:assert/strict'
import { generateKeyPair } from '@libp2p/crypto/keys'
import type { Stream } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import type { Uint8ArrayList } from 'uint8arraylist'
import { toHex, toBinaryString } from '../../../src/core/dots/bytes.ts'
import { makeRegister } from '../../harness/registers.ts'
import { encodeGossip } from '../../../src/core/gossip/codec.ts'
import { encodeLinkMessage } from '../../../src/core/wire/link.ts'
import { deriveClusterIdentity } from '../../../src/daemon/engine/cluster.ts'
import { admissionEncrypters } from '../../../src/net/admission/admission.ts'
import { encodeFrame, PIECE_BYTES } from '../../../src/net/link/frames.ts'
import { createNode } from '../../../src/net/node.ts'
import { MESSAGE_BYTES_MAX } from '../../../src/net/transport.ts'
import { TUNING_DEFAULTS } from '../../../src/net/tuning.ts'
import { RawPeer } from '../../unit/net/libp2p-support.ts'
import { bytes, converged, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { SCALE } from '../../harness/scale.ts'
import { SEED } from '../../harness/seed.ts'
import { Seeded } from '../../harness/seeded.ts'
import { USER_SECRET } from '../../harness/user-secret.ts'

/** Connections by the peer that sends well-formed frames with random contents. */
const GARBAGE_LINKS = 25 * SCALE
const MESSAGES_PER_LINK = 20
const TYPES_MAX = 18
const RSS_GROWTH_BYTES_MAX = 256 * 1024 * 1024

const random = new Seeded(SEED)

describe('a peer of the fleet that sends garbage', () => {
  const fleet = useFleet()
  const { map, hash } = deriveClusterIdentity(undefined)
  const encrypters = () => admissionEncrypters([USER_SECRET], random.bytes(16), () => undefined)

  async function rawPeer(): Promise<RawPeer> {
    const raw = await RawPeer.start(await generateKeyPair('Ed25519'), encrypters())
    fleet().onClose(() => raw.stop())
    return raw
  }

  /** The daemon may still be closing the last connection while the next one is opened. Then try again. */
  function link(raw: RawPeer, daemon: TestDaemon): Promise<Stream> {
    return until('a link', async () => {
      try {
        for (const old of raw.node.getConnections()) await old.close()
        const { out } = await raw.link(await raw.dial(daemon.address))
        return out
      } catch {
        return undefined
      }
    })
  }

  function write(stream: Stream, data: Uint8Array | Uint8ArrayList): void {
    try {
      stream.send(data)
    } catch {
      // The daemon has closed the connection in the meantime.
    }
  }

  const message = (body: Uint8Array) => encodeFrame('control', true, body)
  const hello = () =>
    message(
      encodeLinkMessage('hello', {
        versionMin: 1,
        versionMax: 1,
        map: map as Uint8Array<ArrayBuffer>,
        nonce: Buffer.from(random.bytes(8)),
        name: 'garbage',
      }),
    )

  async function violations(daemon: TestDaemon): Promise<number> {
    const { counters, transport } = await daemon.client.status()
    return (counters['protocolViolations'] ?? 0) + transport.protocolViolations
  }

  /** Two honest daemons still agree on what they write, and nothing was lost. */
  async function othersAreWell(daemons: readonly TestDaemon[]): Promise<void> {
    for (const one of daemons) await one.client.put(bytes(`from-${one.name}`), bytes('fine'))
    await converged(daemons)
    for (const reader of daemons) {
      for (const key of ['before', ...daemons.map(({ name }) => `from-${name}`)]) {
        assert.ok((await reader.client.get(bytes(key))).found, `${key} on ${reader.name}`)
      }
    }
  }

  async function honest(): Promise<[TestDaemon, TestDaemon]> {
    const [a, b] = await fleet().startMany(2)
    assert.ok(a !== undefined && b !== undefined)
    await a.client.put(bytes('before'), bytes('fine'))
    await converged([a, b])
    return [a, b]
  }

  it('cannot disrupt the daemon with invalid or oversized frames, and is counted as violating the protocol', async () => {
    const [a, b] = await honest()
    const raw = await rawPeer()
    const rssBefore = (await a.client.status()).memory.rssBytes
    const piece = encodeFrame('bulk', false, new Uint8Array(PIECE_BYTES))
    const kinds: [what: string, send: (stream: Stream) => Promise<void> | void][] = [
      ['no frames', (stream) => write(stream, random.bytes(100_000).fill(0xff, 0, 8))],
      ['a length above the largest', (stream) => write(stream, Buffer.from('ffffff7f00', 'hex'))],
      ['an empty frame', (stream) => write(stream, Uint8Array.of(0))],
      ['an unknown header', (stream) => write(stream, Uint8Array.of(2, 0xf0, 1))],
      [
        'a frame that ends in the middle',
        async (stream) => {
          write(stream, Uint8Array.of(200, 1, 2, 3))
          await stream.close().catch(() => undefined)
        },
      ],
      [
        'a message without end',
        async (stream) => {
          for (let sent = 0; sent <= MESSAGE_BYTES_MAX && stream.status === 'open';) {
            write(stream, piece.slice())
            sent += PIECE_BYTES
            await new Promise((resolve) => setImmediate(resolve))
          }
        },
      ],
    ]
    for (const [what, send] of kinds) {
      const before = await violations(a)
      const counted = async (): Promise<boolean> => (await violations(a)) > before
      // What is sent while the daemon is still closing the last connection is lost with it. Then it is sent again.
      await until(`a count of ${what}`, async () => {
        await send(await link(raw, a))
        return until('it', counted, { waitMs: 5_000 }).catch(() => false)
      })
    }
    await othersAreWell([a, b])
    const { memory } = await a.client.status()
    assert.ok(memory.rssBytes - rssBefore < RSS_GROWTH_BYTES_MAX, `${memory.rssBytes} bytes`)
  })

  it('is disconnected for bad data in well-formed frames, before or after a valid hello', async () => {
    const [a, b] = await honest()
    const raw = await rawPeer()
    for (let i = 0; i < GARBAGE_LINKS; i++) {
      const stream = await link(raw, a)
      if (i % 4 !== 0) write(stream, hello())
      for (let sent = 0; sent < MESSAGES_PER_LINK && stream.status === 'open'; sent++) {
        write(stream, message(garbage()))
        await new Promise((resolve) => setImmediate(resolve))
      }
      if (i % 10 === 9) assert.ok((await a.client.get(bytes('before'))).found)
    }
    const last = await link(raw, a)
    await until('the end of the link', () => {
      write(last, message(garbage()))
      return last.status !== 'open'
    })
    await until('a count of it', async () => (await violations(a)) > 0)
    await othersAreWell([a, b])
  })

  async function gossiper(a: TestDaemon): Promise<(bytes: Uint8Array) => Promise<unknown>> {
    const topic = `/hearsay/1/${toHex(toBinaryString(map))}`
    const node = await createNode({
      privateKey: await generateKeyPair('Ed25519'),
      listen: [],
      announce: [],
      topic,
      encrypters: encrypters(),
      tuning: TUNING_DEFAULTS,
    })
    await node.start()
    fleet().onClose(() => node.stop())
    const { pubsub } = node.services
    pubsub.subscribe(topic)
    await node.dial(multiaddr(a.address))
    await until('the topic to be shared', () => pubsub.getSubscribers(topic).length > 0)
    return (data) => pubsub.publish(topic, data)
  }

  it('has its invalid gossip rejected and not forwarded', async () => {
    const [a, b] = await honest()
    const publish = await gossiper(a)
    await until('garbage to be refused', async () => {
      for (const size of [0, 1, 100, 10_000]) await publish(random.bytes(size))
      await publish(garbage().subarray(1))
      return (await a.client.status()).transport.gossipRejected >= 20
    })
    const { transport } = await b.client.status()
    assert.equal(transport.gossipRejected, 0, 'it travelled on')
    await othersAreWell([a, b])
  })

  it('cannot change a key by sending well-formed gossip without a handshake', async () => {
    const [a, b] = await honest()
    const publish = await gossiper(a)
    let sent = 0
    await until('gossip to be refused', async () => {
      await publish(gossipOf(`key ${sent++}`))
      await publish(random.bytes(100))
      return (await a.client.status()).transport.gossipRejected >= 3
    })
    // By then, everything that came before is in the map, or never will be.
    await othersAreWell([a, b])
    assert.equal((await a.client.status()).keys, 3)
  })

  function gossipOf(key: string): Uint8Array {
    const dot = { actor: toBinaryString(random.bytes(16)), counter: 1 }
    const at = { ...dot, ms: Date.now(), tick: 0, expiry: 0 }
    const item = makeRegister({ ...at, key, value: bytes('value') }, hash)
    return encodeGossip([{ dot, item, supersedes: [], announcedBytes: 0 }], 1_000, 60_000)[0]!
  }
})

/** A type byte, and fields that are valid protobuf but have random numbers and bytes. */
function garbage(): Buffer {
  return Buffer.concat([Buffer.of(random.int(1, TYPES_MAX - 1)), fields(2)])
}

function fields(depth: number): Buffer {
  const parts: Uint8Array[] = []
  for (let left = random.int(0, 7); left > 0; left--) {
    const number = random.int(1, 10)
    if (random.chance(1 / 2)) {
      // Small ones among them: session numbers.
      const value = random.chance(1 / 2) ? random.int(0, 3) : random.int(0, 2 ** 47)
      parts.push(Buffer.of(number << 3), varint(value))
    } else {
      const body =
        depth > 0 && random.chance(1 / 3)
          ? fields(depth - 1)
          : random.bytes(random.pick([0, 8, 16, 33]))
      parts.push(Buffer.of((number << 3) | 2), varint(body.length), body)
    }
  }
  return Buffer.concat(parts)
}

function varint(value: number): Buffer {
  const out: number[] = []
  let rest = value
  for (; rest > 127; rest = Math.floor(rest / 128)) out.push((rest % 128) | 128)
  return Buffer.from([...out, rest])
}
