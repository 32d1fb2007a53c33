/** The encoding of frames: what it accepts and what it refuses. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { HearsayError } from '../../../src/errors.ts'
import { FrameAssembler, PIECE_BYTES, splitFrames } from '../../../src/net/link/frames.ts'
import type { Message } from '../../../src/net/link/frames.ts'
import { CONTROL_RESERVE_BYTES, SendQueue } from '../../../src/net/link/send-queue.ts'
import { MESSAGE_BYTES_MAX, SEND_QUEUE_BYTES_MAX } from '../../../src/net/transport.ts'
import { SCALE } from '../../harness/scale.ts'
import { pattern } from '../../integration/contract/transport.ts'

const lane = fc.constantFrom('control' as const, 'bulk' as const)
/** Sizes around the limits of pieces, and small ones. */
const size = fc.oneof(
  fc.integer({ min: 0, max: 300 }),
  fc.integer({ min: PIECE_BYTES - 2, max: PIECE_BYTES + 2 }),
  fc.integer({ min: 2 * PIECE_BYTES - 1, max: 2 * PIECE_BYTES + 1 }),
)
const messages = fc.array(fc.record({ lane, size, start: fc.integer({ min: 1, max: 1_000 }) }), {
  maxLength: 12,
})

function framed(queue: SendQueue): Uint8Array {
  const chunks: Uint8Array[] = []
  for (
    let chunk = queue.takeFramesToSend();
    chunk !== undefined;
    chunk = queue.takeFramesToSend()
  ) {
    chunks.push(chunk.bytes.slice())
  }
  return Buffer.concat(chunks)
}

function assembled(chunks: Iterable<Uint8Array>): Message[] {
  const assembler = new FrameAssembler()
  const out: Message[] = []
  for (const frame of splitFrames(chunks)) {
    const message = assembler.push(frame)
    if (message !== undefined) out.push(message)
  }
  return out
}

function* cutAt(bytes: Uint8Array, steps: readonly number[]): Generator<Uint8Array> {
  let offset = 0
  for (let i = 0; offset < bytes.byteLength; i++) {
    const step = steps[i % steps.length] ?? bytes.byteLength
    yield bytes.subarray(offset, offset + step)
    offset += step
  }
}

describe('the frame codec', () => {
  it('delivers the messages of each priority in order, however the bytes are chunked', async () => {
    await fc.assert(
      fc.property(
        messages,
        fc.array(fc.integer({ min: 1, max: 100_000 }), { minLength: 1, maxLength: 5 }),
        (sent, steps) => {
          const queue = new SendQueue()
          for (const { lane, size, start } of sent) {
            assert.ok(queue.push(lane, pattern(size, start)))
          }
          const got = assembled(cutAt(framed(queue), steps))
          assert.equal(queue.bytes, 0)
          for (const lane of ['control', 'bulk']) {
            assert.deepEqual(
              got.filter((message) => message.lane === lane).map(({ bytes }) => bytes),
              sent
                .filter((message) => message.lane === lane)
                .map(({ size, start }) => pattern(size, start)),
            )
          }
        },
      ),
      { numRuns: 20 * SCALE },
    )
  })

  it('throws only PROTOCOL_VIOLATION or a length-prefix error on corrupted bytes', async () => {
    const known =
      /^Invalid(?:Message|Data)LengthError$|^InvalidDataLengthLengthError$|^UnexpectedEOFError$/
    await fc.assert(
      fc.property(
        messages,
        fc.array(fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 })), { minLength: 1 }),
        (sent, damage) => {
          const queue = new SendQueue()
          for (const { lane, size } of sent) queue.push(lane, pattern(size))
          const bytes = Uint8Array.from(framed(queue))
          if (bytes.byteLength === 0) return
          for (const [at, value] of damage) bytes[at % bytes.byteLength] = value
          try {
            assembled([bytes])
          } catch (error) {
            assert.ok(error instanceof Error)
            if (error instanceof HearsayError) assert.equal(error.code, 'PROTOCOL_VIOLATION')
            else assert.match(error.name, known)
          }
        },
      ),
      { numRuns: 30 * SCALE },
    )
  })

  it('never throws a TypeError or RangeError on random bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        try {
          assembled([bytes])
        } catch (error) {
          assert.ok(error instanceof Error)
          assert.ok(!(error instanceof TypeError || error instanceof RangeError), String(error))
        }
      }),
      { numRuns: 1_000 },
    )
  })

  /** A frame of the control lane, without its length. */
  const piece = (bytes: number, last = false): Uint8Array =>
    new Uint8Array(1 + bytes).fill(last ? 2 : 0, 0, 1)
  const piecesOf = (bytes: number): Uint8Array[] => [
    ...Array<Uint8Array>(Math.floor(bytes / PIECE_BYTES)).fill(piece(PIECE_BYTES)),
    piece(bytes % PIECE_BYTES, true),
  ]
  function lastOf(frames: Uint8Array[]): Message | undefined {
    const assembler = new FrameAssembler()
    return frames.map((frame) => assembler.push(frame)).at(-1)
  }

  const violations: Record<string, Uint8Array[]> = {
    'an empty frame': [new Uint8Array(0)],
    'unknown frame header 6': [Uint8Array.of(6, 1)],
    "a piece of 10 bytes that is not its message's last": [piece(10)],
    'an empty last piece': [piece(PIECE_BYTES), piece(0, true)],
    [`a message of more than ${MESSAGE_BYTES_MAX} bytes`]: piecesOf(MESSAGE_BYTES_MAX + 1),
  }
  for (const [what, frames] of Object.entries(violations)) {
    it(`rejects invalid fragmentation with the error "the peer sent ${what}"`, () => {
      assert.throws(() => lastOf(frames), {
        code: 'PROTOCOL_VIOLATION',
        message: `the peer sent ${what}`,
      })
    })
  }

  it('handles an empty message, and a message of the maximum size', () => {
    for (const bytes of [0, MESSAGE_BYTES_MAX])
      assert.equal(lastOf(piecesOf(bytes))?.bytes.length, bytes)
  })

  it('copies a message out of the receive buffer', () => {
    const queue = new SendQueue()
    queue.push('control', pattern(100))
    const bytes = Uint8Array.from(framed(queue))
    const [message] = assembled([bytes])
    bytes.fill(0)
    assert.deepEqual(message?.bytes, pattern(100))
  })
})

describe('send queue', () => {
  it('never exceeds its limit, even with empty messages', () => {
    const queue = new SendQueue()
    const empty = new Uint8Array(0)
    let taken = 0
    while (queue.push('control', empty)) taken++
    assert.ok(taken < 1_000_000)
    assert.ok(queue.bytes <= SEND_QUEUE_BYTES_MAX)
    assert.equal(queue.messageCount, taken)
    assert.equal(assembled([framed(queue)]).length, taken)
    assert.equal(queue.bytes, 0)
    assert.equal(queue.messageCount, 0)
  })

  it('interleaves a control message with the fragments of a bulk message', () => {
    const queue = new SendQueue()
    queue.push('bulk', pattern(10 * PIECE_BYTES))
    const first = queue.takeFramesToSend()
    queue.push('control', pattern(10))
    const chunks = [first?.bytes.slice() ?? new Uint8Array(), framed(queue)]
    assert.deepEqual(
      assembled(chunks).map(({ lane }) => lane),
      ['control', 'bulk'],
    )
  })

  it('reserves capacity that only control messages may use', () => {
    const queue = new SendQueue()
    /** Each message costs 128 bytes more than it has. */
    const costing = (bytes: number): Uint8Array => Buffer.allocUnsafe(bytes - 128)
    assert.ok(queue.push('bulk', costing(SEND_QUEUE_BYTES_MAX - CONTROL_RESERVE_BYTES)))
    assert.ok(!queue.push('bulk', costing(128)))
    assert.ok(!queue.push('control', costing(CONTROL_RESERVE_BYTES + 1)))
    assert.ok(queue.push('control', costing(CONTROL_RESERVE_BYTES)))
  })

  it('lets one message exceed its backlog, and has no more room once that has left', () => {
    const queue = new SendQueue(10_000)
    const smallOnesTaken = (): number =>
      Array.from({ length: 100 }).filter(() => queue.push('bulk', pattern(1_000))).length
    const atFirst = smallOnesTaken()
    assert.ok(atFirst <= 10)
    framed(queue)
    assert.ok(queue.push('bulk', pattern(50_000)))
    framed(queue)
    assert.equal(smallOnesTaken(), atFirst)
  })

  it('sends small messages in chunks of 32 KiB, in order, while more are added', () => {
    const queue = new SendQueue()
    // With its length and its header, each is a frame of 1 KiB.
    const all = Array.from({ length: 320 }, (_, i) => pattern(1_021, i))
    for (const bytes of all.slice(0, 64)) queue.push('bulk', bytes)
    for (let at = 0; at < all.length; at += 32) {
      const { bytes, ...counts } = queue.takeFramesToSend()!
      assert.deepEqual(counts, { messages: 32, frameBytes: 32 * 1_022, payloadBytes: 32 * 1_021 })
      const got = Buffer.concat(assembled([bytes.slice()]).map((message) => message.bytes))
      assert.ok(
        got.equals(Buffer.concat(all.slice(at, at + 32))),
        `the chunk from message ${at} on`,
      )
      for (const next of all.slice(at + 64, at + 96)) queue.push('bulk', next)
    }
    assert.deepEqual([queue.bytes, queue.messageCount], [0, 0])
  })

  it('includes a fragmented message in the queue length until the last fragment is dequeued', () => {
    const queue = new SendQueue()
    for (const size of [2 * PIECE_BYTES, 10]) queue.push('bulk', pattern(size))
    const steps = Array.from({ length: 3 }, () => [
      queue.messageCount,
      queue.takeFramesToSend()?.payloadBytes,
    ])
    assert.deepEqual(steps, [
      [2, PIECE_BYTES],
      [2, PIECE_BYTES],
      [1, 10],
    ])
  })
})
