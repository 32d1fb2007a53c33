/** A large message on a line that keeps breaking. Time is simulated. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { RequestMemoryBudget } from '../../../src/core/memory/request-memory.ts'
import { encodeOffer, encodeResumedFrame } from '../../../src/net/link/frames.ts'
import { Link, MEMBER_LIMITS } from '../../../src/net/link/link.ts'
import { PartialMessages } from '../../../src/net/link/partial-messages.ts'
import { Resumption } from '../../../src/net/link/resumption.ts'
import { createTransportCounters } from '../../../src/net/transport.ts'
import type { Lane } from '../../../src/net/transport.ts'
import { MemoryConnection } from './memory-connection.ts'
import { useTimeAndChance } from './time-and-chance.ts'

const TUNING = { linkSetupMs: 20_000, pingAfterMs: 15_000, compression: true }
const BYTES_PER_SECOND = 100_000
/** It takes two and a half windows of the line. */
const PHOTO = randomBytes(500_000)
const WINDOW_MS = 2_000

describe('a message whose link ends', () => {
  const time = useTimeAndChance()
  let memory: RequestMemoryBudget
  let kept: PartialMessages
  let arrived: Buffer[]
  let ends: string[]

  beforeEach(() => {
    memory = new RequestMemoryBudget()
    kept = new PartialMessages(memory)
    arrived = []
    ends = []
  })
  afterEach(() => kept.close())

  async function connect({ isSenderOlder = false } = {}) {
    const line = new MemoryConnection()
    const { near, far } = await line.peerOpens()
    line.throttle(BYTES_PER_SECOND, 20)
    const events = {
      up: () => undefined,
      message: (bytes: Uint8Array) => arrived.push(Buffer.from(bytes)),
      down: (reason: string, isViolation: boolean) => ends.push(`${isViolation} ${reason}`),
    }
    const open = (stream: typeof near, resumption?: Resumption) => {
      const counters = createTransportCounters()
      const link = new Link(stream, TUNING, counters, events, MEMBER_LIMITS, resumption)
      link.openOnDuplexStream(stream)
      return link
    }
    const sender = open(
      near,
      isSenderOlder ? undefined : new Resumption(new PartialMessages(), 'b'),
    )
    const receiver = open(far, new Resumption(kept, 'a'))
    await time.pass(200)
    const cut = (): void => [receiver, sender].forEach((link) => link.end('cut'))
    return { sender, receiver, near, cut }
  }

  /** Sends on a new link, and cuts it after one window. */
  async function attempt(message: Buffer, lane: Lane = 'bulk', options = {}): Promise<void> {
    const { sender, cut } = await connect(options)
    sender.send(lane, message)
    await time.pass(WINDOW_MS)
    assert.deepEqual(ends, [])
    cut()
    ends = []
  }

  for (const [what, lane, value] of [
    ['a photo', 'bulk', PHOTO],
    ['a text that is compressed', 'bulk', Buffer.from(randomBytes(450_000).toString('hex'))],
    ['a value that repeats itself', 'control', Buffer.concat([Buffer.alloc(9_000), PHOTO])],
  ] as const) {
    it(`goes on where it broke off, although its head changes: ${what}`, async () => {
      let message = value
      for (let window = 0; arrived.length === 0; window++) {
        assert.ok(window < 5, 'it begins anew')
        message = Buffer.concat([randomBytes(40 + (window % 2)), value])
        await attempt(message, lane)
      }
      assert.ok(arrived[0]!.equals(message))
      assert.equal(memory.reservedBytes, 0)
    })
  }

  it('is not mixed up with a message that begins alike, and is resumed after that', async () => {
    await attempt(PHOTO)
    await attempt(PHOTO)
    const other = Buffer.from(PHOTO)
    other[100_000]! ^= 1
    const { sender, cut } = await connect()
    sender.send('bulk', other)
    await time.pass(8_000)
    cut()
    ends = []
    await attempt(PHOTO)
    assert.deepEqual([arrived[0]?.equals(other), arrived[1]?.equals(PHOTO)], [true, true])
  })

  it('is resumed by a link that began before the old one ended, which stalls without delay', async () => {
    const old = await connect()
    old.sender.send('bulk', PHOTO)
    await time.pass(2 * WINDOW_MS)
    assert.ok(old.receiver.sampleProgress().patienceMs < WINDOW_MS)
    const { sender } = await connect()
    old.cut()
    sender.sendPing()
    await time.pass(200)
    sender.send('bulk', PHOTO)
    await time.pass(WINDOW_MS)
    assert.ok(arrived[0]?.equals(PHOTO))
  })

  it('is not offered to a peer that cannot resume', async () => {
    for (let window = 0; window < 2; window++) await attempt(PHOTO, 'bulk', { isSenderOlder: true })
    assert.deepEqual(arrived, [])
  })

  it('is kept only within the memory for requests', async () => {
    memory.setFreeMemoryProbe(() => ({ heap: 1e9, all: 100_000 }))
    await attempt(PHOTO)
    assert.equal(memory.reservedBytes, 0)
    memory.setFreeMemoryProbe(() => ({ heap: 1e9, all: 1e6 }))
    await attempt(PHOTO)
    const one = memory.reservedBytes
    assert.ok(one > 100_000, `${one} bytes`)
    await attempt(randomBytes(500_000))
    assert.equal(memory.reservedBytes, one)
  })

  it('is freed when its peer has no use for it', async () => {
    await attempt(PHOTO)
    const { sender, receiver } = await connect()
    for (let ms = 0; ms < 330_000; ms += 5_000) {
      await time.pass(5_000)
      for (const link of [sender, receiver]) link.checkLiveness(5_000)
    }
    assert.deepEqual([memory.reservedBytes, ends], [0, []])
  })

  for (const [frame, end] of [
    [encodeOffer(Buffer.alloc(5)), 'true a malformed offer of a part'],
    [
      encodeResumedFrame('bulk', Buffer.alloc(900)),
      'false the peer resumes a message whose part is gone',
    ],
  ] as const) {
    it(`ends the link with the reason: ${end}`, async () => {
      const { near } = await connect()
      near.send(frame)
      await time.pass(200)
      assert.match(ends[0]!, new RegExp(end.replace(' ', ' .*')))
    })
  }
})
