/** Two ends of a link with acknowledgements, on a line with a fixed rate and an endless queue. Time is simulated. */
import assert from 'node:assert/strict'
import type { Connection } from '@libp2p/interface'
import { Uint8ArrayList } from 'uint8arraylist'
import { encodeAck } from '../../../src/net/link/frames.ts'
import { LINK_PROTOCOL, Link } from '../../../src/net/link/link.ts'
import { createMuxer } from '../../../src/net/libp2p/patches/muxer.ts'
import { LinkWatch } from '../../../src/net/policy/link-watch.ts'
import { createTransportCounters } from '../../../src/net/transport.ts'
import { turns } from '../../harness/turns.ts'
import { MemoryConnection } from './memory-connection.ts'
import { useTimeAndChance } from './time-and-chance.ts'

const PING_AFTER_MS = 15_000
const KBIT = 1000 / 8

describe('a peer link on a simulated network', () => {
  const time = useTimeAndChance()

  async function linked(
    bytesPerSecond: number,
    { delayMs = 20, farPingAfterMs = PING_AFTER_MS } = {},
  ) {
    const line = new MemoryConnection('b', createMuxer()())
    line.isReleased = false
    const begun = performance.now()
    /** With the time since the start. */
    const events = { near: [] as [string, number][], far: [] as [string, number][] }
    const end = (side: 'near' | 'far', connection: Connection, pingAfterMs: number): Link => {
      const note = (what: string): void => void events[side].push([what, performance.now() - begun])
      const tuning = { linkSetupMs: 20_000, pingAfterMs }
      const link = new Link(connection, tuning, createTransportCounters(), {
        up: () => undefined,
        message: ({ length }) => note(`${length} bytes`),
        progress: () => note('progress'),
        suspect: (isSuspect) => note(isSuspect ? 'suspect' : 'trusted'),
        down: (reason) => note(`down: ${reason}`),
      })
      setInterval(() => link.checkLiveness(pingAfterMs / 3), pingAfterMs / 3)
      return link
    }
    const near = end('near', line.connection, PING_AFTER_MS)
    near.open()
    await turns()
    const back = await line.peerOpens(LINK_PROTOCOL)
    const other = { newStream: () => Promise.resolve(back.far), abort: () => undefined }
    const far = end('far', other as unknown as Connection, farPingAfterMs)
    far.accept(line.opened(LINK_PROTOCOL)[0]!.far)
    line.throttle(bytesPerSecond, delayMs)
    far.open()
    near.accept(back.near)
    await time.pass(1_000)
    const when = (side: 'near' | 'far', what: string): number[] =>
      events[side].filter(([one]) => one.startsWith(what)).map(([, ms]) => ms)
    return { line, near, far, back, when }
  }

  it('drops per-map gossip at 64 kbit/s instead of queueing it for minutes', async () => {
    const line = new MemoryConnection()
    const ends = await line.peerOpens()
    line.throttle(64 * KBIT, 20)
    let [arrived, skipped] = [0, 0]
    const tuning = { linkSetupMs: 20_000, pingAfterMs: PING_AFTER_MS }
    const [near] = [ends.near, ends.far].map((stream) => {
      const link = new Link(stream, tuning, createTransportCounters(), {
        up: () => undefined,
        message: () => arrived++,
        gossipSkipped: () => skipped++,
        down: (reason) => assert.fail(reason),
      })
      link.openOnDuplexStream(stream)
      return link
    })
    const bytes = new Uint8Array(20_000)
    const send = (): void => void near!.send('control', bytes)
    for (let i = 0; i < 60; i++) {
      if (near!.maySendGossipNowElseQueue({ bytes: bytes.length, isMessage: false, send })) send()
      await time.pass(500)
    }
    await time.pass(15_000)
    const before = arrived
    await time.pass(10_000)
    assert.deepEqual([arrived > 0, arrived, skipped > 0], [true, before, true])
  })

  for (const [kbit, bytes] of [
    [16, 200_000],
    [64, 400_000],
    [1_000, 8_000_000],
  ] as const) {
    it(`carries ${bytes} bytes at ${kbit} kbit/s at nearly that rate, and lets small messages overtake`, async () => {
      const { near, when } = await linked(kbit * KBIT)
      const idealMs = (bytes / (kbit * KBIT)) * 1000
      near.send('bulk', new Uint8Array(bytes))
      await time.pass(20_000)
      near.send('control', new Uint8Array(10))
      await time.pass(idealMs * 1.1 - 20_000)
      assert.deepEqual([when('near', 'down'), when('far', 'down')], [[], []])
      assert.equal(when('far', `${bytes} bytes`).length, 1)
      const [smallAt = Infinity] = when('far', '10 bytes')
      assert.ok(smallAt - 21_000 < 6_000, `the small one took ${smallAt - 21_000} ms`)
      for (const side of ['near', 'far'] as const) {
        const reports = when(side, 'progress')
        const pauses = reports.slice(1).map((ms, i) => ms - reports[i]!)
        assert.ok(reports.length > 10 && Math.max(...pauses) < 5_000, `${side} sees progress`)
      }
    })
  }

  function watchOf(link: Link): () => LinkWatch {
    const sample = () => ({
      ...link.sampleProgress(),
      peer: 'b',
      address: 'there',
      localAddress: undefined,
      receivedBytes: 0,
    })
    const watch = new LinkWatch(sample())
    return () => {
      watch.update(sample(), [], performance.now())
      return watch
    }
  }

  for (const delayMs of [20, 1_500]) {
    it(`never counts as stalled while it sends a large value at 64 kbit/s with a delay of ${delayMs} ms`, async () => {
      const { near } = await linked(64 * KBIT, { delayMs })
      const look = watchOf(near)
      near.send('bulk', new Uint8Array(1_000_000))
      for (let ms = 0; ms < 60_000; ms += 250) {
        assert.equal(look().stall, undefined, `after ${ms} ms`)
        if (look().mayPing) near.sendPing()
        await time.pass(250)
      }
    })
  }

  it('counts as stalled within a second of an unanswered ping, but later in a long transfer', async () => {
    const waitsMs: number[] = []
    for (const transferMs of [0, 10_000]) {
      const { line, near } = await linked(64 * KBIT)
      const look = watchOf(near)
      if (transferMs > 0) near.send('bulk', new Uint8Array(1_000_000))
      await time.pass(transferMs)
      line.throttle(0, 0)
      near.sendPing()
      waitsMs.push(look().stalledAt - performance.now())
    }
    assert.ok(waitsMs[0]! < 1_000 && waitsMs[1]! > 10_000, waitsMs.join())
  })

  it('transfers 20 MB within 4 seconds at high bandwidth and high latency', async () => {
    const { near, when } = await linked(80_000 * KBIT, { delayMs: 100 })
    // The line was slowed after yamux had measured its round trip, so the next measurement must pass.
    await time.pass(11 * 60_000)
    for (let count = 0; count < 5; count++) near.send('bulk', new Uint8Array(4_000_000))
    await time.pass(4_000)
    assert.equal(when('far', '4000000 bytes').length, 5)
  })

  it('stays up while idle, and ends 30 seconds after the network fails', async () => {
    const { line, near, when } = await linked(64 * KBIT)
    await time.pass(120_000)
    assert.equal(near.state, 'up')
    line.throttle(0, 0)
    await time.pass(2 * PING_AFTER_MS + PING_AFTER_MS / 3)
    assert.equal(when('near', 'down').length, 1)
    assert.ok(near.silentMs >= 2 * PING_AFTER_MS)
  })

  it("does not take a peer's ping for progress, if that acknowledges a few old bytes", async () => {
    const { line, near, far } = await linked(64 * KBIT)
    near.send('control', new Uint8Array(300))
    await time.pass(1_000)
    line.throttle(64 * KBIT, 4_000)
    far.sendPing()
    await time.pass(1_000)
    near.sendPing()
    const { unansweredSince, roundTripMs } = near.sampleProgress()
    await time.pass(3_500)
    const after = near.sampleProgress()
    assert.ok(after.receivedAt > unansweredSince!, 'the ping has arrived')
    assert.deepEqual([after.unansweredSince, after.roundTripMs], [unansweredSince, roundTripMs])
  })

  it('sees the progress of a transfer, although the pings of the peer carry all acknowledgements', async () => {
    const { near, far } = await linked(16 * KBIT)
    for (let count = 0; count < 50; count++) {
      near.send('control', new Uint8Array(300))
      await turns()
    }
    near.sendPing()
    const seen = new Set<number | undefined>()
    for (let count = 0; count < 30; count++) {
      far.sendPing()
      await time.pass(200)
      seen.add(near.sampleProgress().unansweredSince)
    }
    assert.ok(seen.size > 3, `progress was seen ${seen.size} times`)
  })

  it("pings at the longer of the two ends' intervals", async () => {
    const { line } = await linked(64 * KBIT, { farPingAfterMs: 120_000 })
    const before = line.wire.packets
    await time.pass(600_000)
    const packets = line.wire.packets - before
    assert.ok(packets >= 3 && packets <= 10, `${packets} packets`)
  })

  it('is marked as suspect a few seconds after an unanswered ping, until the response arrives', async () => {
    const { line, near, when } = await linked(64 * KBIT)
    near.pingAfterPublish()
    await time.pass(4_000)
    assert.deepEqual(when('near', 'suspect'), [])
    line.throttle(64 * KBIT, 4_000)
    near.pingAfterPublish()
    await time.pass(4_000)
    assert.deepEqual([when('near', 'suspect').length, when('near', 'trusted').length], [1, 0])
    await time.pass(5_000)
    assert.deepEqual([when('near', 'trusted').length, near.state], [1, 'up'])
  })

  for (const [what, frame] of [
    [
      'an acknowledgement of more than was sent',
      encodeAck({ position: 1e9, pingAfterMs: 0 }).bytes,
    ],
    ['a malformed acknowledgement', new Uint8ArrayList(Uint8Array.of(2, 4, 0x80))],
    ['a piece of 1 bytes', new Uint8ArrayList(Uint8Array.of(2, 1, 0))],
  ] as const) {
    it(`closes on an invalid frame, with the reason "the peer sent ${what}"`, async () => {
      const { back, when } = await linked(64 * KBIT)
      back.far.send(frame)
      await time.pass(1_000)
      assert.equal(when('near', `down: the peer sent ${what}`).length, 1)
    })
  }
})
