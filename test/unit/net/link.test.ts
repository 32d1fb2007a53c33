/** One link: when it is up, what it counts, and the reason that it gives for each end. */
import assert from 'node:assert/strict'
import { Uint8ArrayList } from 'uint8arraylist'
import { encodeFrame } from '../../../src/net/link/frames.ts'
import { Link, LINK_PROTOCOL } from '../../../src/net/link/link.ts'
import { SEND_QUEUE_BYTES_MAX, createTransportCounters } from '../../../src/net/transport.ts'
import type { TransportCounters } from '../../../src/net/transport.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { turns } from '../../harness/turns.ts'
import { MemoryConnection, messagesOn } from './memory-connection.ts'
import type { Ends } from './memory-connection.ts'

const TUNING = { linkSetupMs: 2_000, pingAfterMs: 15_000 }
/** More than the window of a stream. */
const LARGE = Buffer.alloc(600_000)
const frame = (text: string): Uint8ArrayList => encodeFrame('control', true, Buffer.from(text))

describe('a link', () => {
  const time = useTimeAndChance()
  let line: MemoryConnection
  let link: Link
  let counters: TransportCounters
  let events: string[]

  beforeEach(() => {
    line = new MemoryConnection()
    counters = createTransportCounters()
    events = []
    link = new Link(line.connection, TUNING, counters, {
      up: () => events.push('up'),
      message: (bytes) => {
        const text = String(Buffer.from(bytes))
        events.push(text)
        if (text === 'stop') link.end('it was told to')
      },
      down: (reason, violation) => events.push(`${violation ? 'violation' : 'down'}: ${reason}`),
    })
  })

  describe('(during setup)', () => {
    it('accepts no message until both streams are open', async () => {
      link.open()
      await time.pass(100)
      assert.deepEqual(
        [events, link.hasInboundStream, link.send('control', LARGE)],
        [[], false, false],
      )
      link.accept((await line.peerOpens(LINK_PROTOCOL)).near)
      assert.deepEqual([events, link.hasInboundStream, link.state], [['up'], true, 'up'])
      assert.deepEqual([link.establishedAt, link.connectedAt], [performance.now(), Date.now()])
      time.assertNoTimers()
    })

    it('ends if the peer does not open its stream in time, and stays down', async () => {
      link.open()
      await time.pass(TUNING.linkSetupMs)
      link.accept((await line.peerOpens(LINK_PROTOCOL)).near)
      assert.deepEqual(events, ['down: the peer did not open its side of the link'])
    })

    it('ends if the peer does not know the protocol', async () => {
      line.negotiate = () =>
        Promise.reject(Object.assign(new Error(), { name: 'UnsupportedProtocolError' }))
      link.open()
      await turns()
      assert.deepEqual(events, ['down: the peer does not speak /hearsay/link/2'])
      time.assertNoTimers()
    })

    it('ends at once if the peer resets the inbound stream', async () => {
      const { near, far } = await line.peerOpens(LINK_PROTOCOL)
      link.accept(near)
      far.abort(new Error('test'))
      await turns()
      assert.deepEqual(events, ['down: the peer reset the link'])
    })

    it('resets its outbound stream if end() was called while the stream was opening', async () => {
      link.open()
      link.end('enough')
      await turns()
      assert.equal(line.opened(LINK_PROTOCOL)[0]?.far.status, 'reset')
    })
  })

  describe('(once established)', () => {
    let ours: Ends
    let theirs: Ends

    beforeEach(async () => {
      theirs = await line.peerOpens(LINK_PROTOCOL)
      link.accept(theirs.near)
      link.open()
      await turns()
      ours = line.opened(LINK_PROTOCOL)[0]!
      assert.deepEqual(events.splice(0), ['up'])
    })

    it('carries messages both ways, and counts them', async () => {
      for (const text of ['one', 'three']) {
        assert.ok(link.send('control', Buffer.from(text)))
        assert.ok(link.hasQueuedMessageThisTick)
        await time.pass(10)
        assert.ok(!link.hasQueuedMessageThisTick)
      }
      theirs.far.send(frame('back'))
      await turns()
      assert.deepEqual([messagesOn(ours).map(String), events], [['one', 'three'], ['back']])
      assert.equal(link.lastReceivedAt, performance.now())
      assert.deepEqual(counters, {
        ...createTransportCounters(),
        messagesSent: 2,
        bytesSent: 8,
        messagesReceived: 1,
        bytesReceived: 4,
      })
    })

    it('rejects a message if its queue is full', () => {
      assert.equal(link.send('bulk', Buffer.allocUnsafe(SEND_QUEUE_BYTES_MAX)), false)
    })

    it('resets both streams on end(), and delivers nothing more', async () => {
      theirs.far.send(new Uint8ArrayList(frame('stop'), frame('late')))
      await turns()
      link.end('again')
      assert.deepEqual(events, ['stop', 'down: it was told to'])
      assert.deepEqual([ours.far.status, theirs.far.status], ['reset', 'reset'])
    })

    it("delivers the peer's last message before reporting that the peer has closed", async () => {
      await theirs.near.close()
      theirs.far.send(frame('last'))
      await theirs.far.close()
      await turns()
      assert.deepEqual(events, ['last', 'down: the peer closed the link'])
    })

    const ends: [when: string, happen: () => unknown, event: string][] = [
      ['the peer closes its stream', () => theirs.far.close(), 'down: the peer closed the link'],
      [
        'the peer resets our stream',
        () => ours.far.abort(new Error()),
        'down: the peer reset the link',
      ],
      ['the connection closes', () => line.close(), 'down: the peer closed the link'],
      ['the connection fails', () => line.abort(new Error('no cable')), 'down: no cable'],
      [
        'a frame is empty',
        () => theirs.far.send(Uint8Array.of(0)),
        'violation: the peer sent an empty frame',
      ],
      [
        'a frame is too long',
        () => theirs.far.send(Uint8Array.of(0xff, 0xff, 0x7f)),
        'violation: the peer sent a frame of more than 65536 bytes',
      ],
      [
        'a frame is cut off',
        () => theirs.far.send(Uint8Array.of(5, 2)) && theirs.far.close(),
        'violation: the peer closed the link in the middle of a frame',
      ],
    ]
    for (const [when, happen, event] of ends) {
      it(`ends and reports the reason when ${when}`, async () => {
        await happen()
        await turns()
        assert.deepEqual(events, [event])
      })
    }

    it('is reported down at once on a graceful close, and closes fully once the peer has read all data', async () => {
      link.send('control', Buffer.from('why'))
      link.closeGracefully('enough', 1_000, () => events.push('left'))
      assert.ok(!link.hasQueuedMessageThisTick)
      theirs.far.send(frame('late'))
      await turns()
      assert.deepEqual(events, ['down: enough'])
      assert.deepEqual(
        [messagesOn(ours).map(String), ours.far.remoteWriteStatus],
        [['why'], 'closed'],
      )
      await theirs.far.close()
      await turns()
      assert.deepEqual(events, ['down: enough', 'left'])
      time.assertNoTimers()
    })

    it('completes a graceful close after the timeout if the peer does not read', async () => {
      ours.far.pause()
      link.send('control', LARGE)
      link.closeGracefully('enough', 1_000, () => events.push('left'))
      await time.pass(1_000)
      assert.deepEqual(events, ['down: enough', 'left'])
    })
  })
})
