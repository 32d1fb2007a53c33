/** Compression on a link: negotiation, backoff and limits. Time is simulated. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import zlib, { deflateRawSync, inflateRawSync } from 'node:zlib'
import { CODECS, Compressor } from '../../../src/net/link/compression.ts'
import type { Codec } from '../../../src/net/link/compression.ts'
import { encodeAck, encodeFrame, PIECE_BYTES, splitFrames } from '../../../src/net/link/frames.ts'
import { Link, MEMBER_LIMITS } from '../../../src/net/link/link.ts'
import type { LinkLimits } from '../../../src/net/link/link.ts'
import { createTransportCounters } from '../../../src/net/transport.ts'
import { turns, turnsUntil } from '../../harness/turns.ts'
import { MemoryConnection } from './memory-connection.ts'
import { useTimeAndChance } from './time-and-chance.ts'

const KiB = 1024
const MiB = 1024 * KiB
const TUNING = { linkSetupMs: 20_000, pingAfterMs: 15_000 }

/** JSON documents that deflate to less than a quarter. */
function documents(bytes: number): Buffer {
  const lines = Array.from({ length: Math.ceil(bytes / 60) }, (_, id) => {
    const ean = createHash('md5').update(String(id)).digest('hex').slice(0, 10)
    return JSON.stringify({ id, ean, currency: 'EUR', category: 'garden', stock: id % 7 })
  })
  return Buffer.from(lines.join('\n')).subarray(0, bytes)
}

type Stream = Parameters<Link['openOnDuplexStream']>[0]

function linkOn(stream: Stream, compression: boolean, limits?: Partial<LinkLimits>) {
  const [messages, ends, counters] = [[] as Buffer[], [] as string[], createTransportCounters()]
  const events = {
    up: () => undefined,
    message: (bytes: Uint8Array) => messages.push(Buffer.from(bytes)),
    down: (reason: string, isViolation: boolean) =>
      ends.push(`${isViolation ? 'violation' : 'down'}: ${reason}`),
  }
  const link = new Link(stream, { ...TUNING, compression }, counters, events, {
    ...MEMBER_LIMITS,
    ...limits,
  })
  link.openOnDuplexStream(stream)
  return { link, messages, ends, counters }
}

describe('compression on a link', () => {
  const time = useTimeAndChance()

  async function linked({ sends = true, receives = true, limits = {} } = {}) {
    const line = new MemoryConnection()
    const { near, far, arrived } = await line.peerOpens()
    const [sender, receiver] = [linkOn(near, sends), linkOn(far, receives, limits)]
    await turns()
    /** Sends a message, and returns its bytes on the wire. */
    const carry = async (message: Buffer, flow = 0): Promise<number> => {
      arrived.length = 0
      assert.ok(sender.link.send('bulk', message, flow))
      await turnsUntil('the message arrived', () => receiver.messages.length > 0)
      assert.ok(receiver.messages.pop()!.equals(message))
      return Buffer.concat(arrived).length
    }
    return { line, near, arrived, sender, receiver, carry }
  }

  it('shrinks messages of any size, while traffic metrics report the uncompressed size', async () => {
    const { sender, receiver, carry } = await linked()
    const sizes = [KiB, 4 * KiB + 1, 32 * KiB, PIECE_BYTES, PIECE_BYTES + 1, MiB]
    for (const size of sizes) assert.ok((await carry(documents(size))) < size / 2, `${size} bytes`)
    const total = sizes.reduce((sum, size) => sum + size)
    assert.deepEqual([sender.counters.bytesSent, receiver.counters.bytesReceived], [total, total])
  })

  for (const end of ['sends', 'receives']) {
    it(`is off if the side that ${end} the data has not offered it`, async () => {
      const { carry } = await linked({ [end]: false })
      assert.ok((await carry(documents(100 * KiB))) > 100 * KiB)
    })
  }

  it('costs only one byte to negotiate', async () => {
    const idleBytes = async (isOn: boolean): Promise<number> => {
      const { sender, arrived } = await linked({ sends: isOn, receives: isOn })
      for (let i = 0; i < 5; i++) assert.ok(await sender.link.ping(1_000))
      return Buffer.concat(arrived).length
    }
    assert.equal(await idleBytes(true), (await idleBytes(false)) + 1)
  })

  it('shares no dictionary between messages', async () => {
    const { carry, arrived } = await linked()
    const message = documents(2 * KiB)
    const sizes = [await carry(message, 1), await carry(message, 2), await carry(message, 1)]
    assert.equal(new Set(sizes).size, 1)
    const [frame] = splitFrames(arrived)
    assert.deepEqual(inflateRawSync(frame!.subarray(1)), message)
  })

  /** The headers of the pieces of a large message, without the bits of lane and end. */
  async function codecBitsFor(codecs: readonly Codec[]): Promise<number[]> {
    const { near, far, arrived } = await new MemoryConnection().peerOpens()
    const { link } = linkOn(near, true)
    far.send(encodeAck({ position: 0, pingAfterMs: 0, codecs }).bytes)
    await turns()
    arrived.length = 0
    link.send('bulk', Buffer.alloc(100 * KiB))
    await turns()
    return [...new Set(Array.from(splitFrames(arrived), (frame) => frame.get(0) & ~3))]
  }

  it('uses zstd for large pieces where Node has it', async () => {
    const bits = await codecBitsFor(['deflate', 'zstd'])
    assert.equal(bits.includes(16), 'zstdCompressSync' in zlib)
  })

  it('only deflates for a peer that offers no zstd, as 0.9.0 does on Node 20', async () => {
    assert.deepEqual(await codecBitsFor(['deflate']), [8])
  })

  it('shrinks a mix of text and random bytes, and barely enlarges purely random data', async () => {
    const { carry } = await linked()
    const parts = [documents(100_000), randomBytes(100_000), Buffer.alloc(2 * MiB), randomBytes(9)]
    assert.ok((await carry(Buffer.concat(parts))) < MiB / 2)
    assert.ok((await carry(randomBytes(MiB))) < 1.002 * MiB)
  })

  it('backs off only for the flow that sends incompressible data, and resumes once its data is compressible', () => {
    const compressor = new Compressor(PIECE_BYTES, CODECS)
    const [text, random] = [documents(32 * KiB), randomBytes(32 * KiB)]
    const isCompressed = (flow: number, message: Buffer): boolean =>
      compressor.compressPiece(flow, message, 0, PIECE_BYTES).codec !== undefined
    for (let i = 0; i < 200; i++) assert.ok(!isCompressed(1, random))
    assert.ok(compressor.processedBytes <= 20 * random.length)
    assert.ok(isCompressed(2, text))
    const later = Array.from({ length: 20 }, () => isCompressed(1, text))
    assert.deepEqual(later.slice(-3), [true, true, true])
  })

  it('speeds up a bulk transfer at low bandwidth, and still lets a small control message overtake that transfer', async () => {
    const { line, sender, receiver } = await linked()
    line.throttle(8_000, 20)
    // 150 seconds without compression.
    sender.link.send('bulk', documents(1_200_000))
    for (let second = 0; second < 40; second++) {
      if (second === 8) sender.link.send('control', Buffer.from('small'))
      if (second === 12)
        assert.deepEqual(
          receiver.messages.map(({ length }) => length),
          [5],
        )
      await time.pass(1_000)
    }
    assert.ok(receiver.messages[1]?.equals(documents(1_200_000)))
  })

  it('yields to the event loop while it deflates a large message', async () => {
    const { sender, receiver } = await linked()
    sender.link.send('bulk', Buffer.alloc(16 * MiB))
    for (let before = 0; receiver.messages.length === 0; before = sender.counters.bytesSent) {
      await setImmediate()
      assert.ok(sender.counters.bytesSent - before < MiB)
    }
  })

  describe('(hand-crafted frames)', () => {
    const zeros = (bytes: number, last: boolean): Uint8Array =>
      encodeFrame('bulk', last, deflateRawSync(Buffer.alloc(bytes)), 'deflate').subarray()
    const times = (count: number, frame: Uint8Array): Buffer =>
      Buffer.concat(Array<Uint8Array>(count).fill(frame))

    async function receiving(bytes: Uint8Array, limits = {}, compression = true) {
      const { near, far } = await new MemoryConnection().peerOpens()
      const receiver = linkOn(near, compression, limits)
      far.send(encodeAck({ position: 0, pingAfterMs: 0, codecs: ['deflate'] }).bytes)
      far.send(bytes)
      return receiver
    }

    const violations: [title: string, what: string, frames: () => Uint8Array][] = [
      [
        'a decompression bomb',
        'a piece that inflates to more than 65535 bytes',
        () => zeros(32 * MiB, true),
      ],
      [
        'a message that inflates beyond the size limit',
        'a message of more than 100000 bytes',
        () => times(2, zeros(PIECE_BYTES, false)),
      ],
      [
        'truncated deflate data',
        'a piece that cannot be inflated',
        () =>
          encodeFrame(
            'bulk',
            true,
            deflateRawSync(documents(KiB)).subarray(0, 99),
            'deflate',
          ).subarray(),
      ],
      [
        'an undersized fragment in the middle of a message',
        "a piece of 10 bytes that is not its message's last",
        () => zeros(10, false),
      ],
    ]
    for (const [title, what, frames] of violations) {
      it(`rejects ${title}`, async () => {
        const { ends, messages } = await receiving(frames(), { messageBytesMax: 100_000 })
        await turns()
        assert.deepEqual([ends, messages], [[`violation: the peer sent ${what}`], []])
      })
    }

    /** By RFC 8878: a frame with a window of 2^`windowLog` bytes, and blocks that each repeat one byte. */
    function zstdRuns(windowLog: number, blocks: number): Uint8Array {
      const block = (isLast: boolean): number[] => {
        const header = ((32 * KiB) << 3) | 0b010 | Number(isLast)
        return [header & 0xff, (header >> 8) & 0xff, header >> 16, 0]
      }
      const body = Array.from({ length: blocks }, (_, n) => block(n === blocks - 1)).flat()
      const frame = Uint8Array.of(0x28, 0xb5, 0x2f, 0xfd, 0, (windowLog - 10) << 3, ...body)
      return encodeFrame('bulk', true, frame, 'zstd').subarray()
    }

    for (const [title, what, frame] of [
      ['bomb', 'a piece that inflates to more than 65535 bytes', zstdRuns(16, 10_000)],
      ['frame with a large window', 'a piece that cannot be inflated', zstdRuns(26, 1)],
    ] as const) {
      it(`rejects a zstd ${title}`, async () => {
        const { ends } = await receiving(frame)
        await turns()
        assert.deepEqual(ends, [`violation: the peer sent ${what}`])
      })
    }

    it('rejects a deflated fragment if compression is off', async () => {
      const { ends } = await receiving(zeros(KiB, true), {}, false)
      await turns()
      assert.deepEqual(ends, ['violation: the peer sent unknown frame header 11'])
    })

    it('counts decompressed bytes against the receive rate limit', async () => {
      const frames = times(200, zeros(PIECE_BYTES, true))
      const { counters } = await receiving(frames, { readBytesPerSecond: MiB })
      for (let step = 0; step < 20; step++) await time.pass(100)
      const { bytesReceived } = counters
      assert.ok(bytesReceived > MiB && bytesReceived < 2.5 * MiB, `${bytesReceived} bytes`)
    })

    it('yields to the event loop while it inflates', async () => {
      const { counters } = await receiving(times(200, zeros(PIECE_BYTES, true)))
      for (let before = 0; counters.messagesReceived < 200; before = counters.bytesReceived) {
        await setImmediate()
        assert.ok(counters.bytesReceived - before < MiB)
      }
    })
  })
})
