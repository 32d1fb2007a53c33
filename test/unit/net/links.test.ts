/** Which connection carries the link to a peer, and what happens when a link is lost. */
import assert from 'node:assert/strict'
import { encodeFrame } from '../../../src/net/link/frames.ts'
import { PING_PROTOCOL } from '../../../src/net/failure-detection/keep-alive.ts'
import { LINK_PROTOCOL } from '../../../src/net/link/link.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { HOUR_MS } from '../../harness/stopped-time.ts'
import { follow, turns, stateOf } from '../../harness/turns.ts'
import { MemoryConnection, messagesOn } from './memory-connection.ts'
import { MemoryLinks, ROLES, TUNING } from './memory-links.ts'

const WHY = Buffer.from('why')
/** The setup time, and twice the last pause of the leader. */
const FOLLOWER_WAITS_MS = TUNING.linkSetupMs + 3_200
const linkStreams = (line: MemoryConnection): number => line.opened(LINK_PROTOCOL).length

describe('the link manager', () => {
  const time = useTimeAndChance()
  let net: MemoryLinks

  /** The peer resets the latest link of the connection. */
  async function reset(line: MemoryConnection): Promise<void> {
    line.opened(LINK_PROTOCOL).at(-1)!.far.abort(new Error('test'))
    await turns()
  }

  for (const role of ROLES) {
    describe(`(${role === 'leader' ? 'initiating' : 'accepting'} side)`, () => {
      beforeEach(() => {
        net = new MemoryLinks(role)
      })

      it('reports a link as up, and delivers messages, once a stream is open in each direction', async () => {
        const { links } = net
        const view = (): unknown[] => [
          Array.from(links.entries(), ([peer]) => peer),
          links.isUp('b'),
          links.send('b', 'control', WHY),
          ...net.fates(),
        ]
        const line = net.connect()
        const up = follow(links.whenUp('b'))
        assert.deepEqual([await up(), ...view()], ['waiting', [], false, false, 'open'])
        assert.equal(linkStreams(line), role === 'leader' ? 1 : 0, 'only the leader begins')
        const { far } = await net.peerOpens(line)
        assert.deepEqual([await up(), ...view()], ['done', ['b'], true, true, 'linked'])
        far.send(encodeFrame('control', true, WHY))
        assert.equal(await stateOf(links.whenUp('b')), 'done')
        assert.deepEqual(net.events, ['up', 'b says why'])
        time.assertNoTimers()
      })

      it('times out a link whose setup takes too long', async () => {
        net.connect()
        const up = follow(net.links.whenUp('b'))
        await time.pass(TUNING.linkSetupMs)
        assert.equal(await up(), 'no link within 4 seconds')
      })

      it('leaks no state of a closed connection, even if the peer had begun to open a stream', async () => {
        const line = net.connect()
        const up = follow(net.links.whenUp('b'))
        const { near } = await new MemoryConnection().peerOpens()
        await line.close()
        net.links.onStreamOpened(near, line.connection)
        assert.deepEqual([await up(), near.status], ['the connection closed', 'aborted'])
        assert.equal(await stateOf(net.links.whenUp('b')), 'the connection closed')
        assert.deepEqual(net.events, [])
        time.assertNoTimers()
      })

      it('ends a link when its connection closes, even before the streams report the close', async () => {
        const { line } = await net.link()
        line.status = 'closed'
        net.links.onConnectionClosed(line.connection)
        assert.deepEqual(net.events, ['down: the connection closed'])
      })

      it('closes the link and its connection after a bad frame, which is counted and logged', async () => {
        const { line, theirs } = await net.link()
        theirs.far.send(Uint8Array.of(0))
        await turns()
        const reason = 'the peer sent an empty frame'
        const fields = { peer: 'b', address: line.remoteAddr, reason }
        assert.deepEqual(net.log, [{ level: 'warn', message: 'bad frame', fields }])
        assert.deepEqual([net.fates(), net.counters.protocolViolations], [[reason], 1])
        time.assertNoTimers()
      })

      it('ends a link with the given reason when this daemon disconnects, even if the connection closes slowly', async () => {
        const { line } = await net.link()
        line.abort = () => undefined
        net.links.disconnect('b', 'enough')
        assert.deepEqual(net.events, ['down: enough'])
      })

      it('ends its links without events when the transport closes, and opens no new link', async () => {
        const { ours } = await net.link()
        net.connect()
        net.links.close()
        const late = net.connect()
        const { far } = await net.peerOpens(late)
        assert.deepEqual([ours.far.status, far.status, linkStreams(late)], ['reset', 'reset', 0])
        assert.deepEqual(net.events, [])
        time.assertNoTimers()
      })
    })
  }

  describe('on the initiating side', () => {
    beforeEach(() => {
      net = new MemoryLinks('leader')
    })

    it('tries six times to open a link stream, with exponential backoff, and starts afresh on a new connection', async () => {
      const begun = performance.now()
      const tried: number[] = []
      const line = new MemoryConnection()
      line.negotiate = () => {
        tried.push(performance.now() - begun)
        return Promise.reject(new Error('refused'))
      }
      time.random = 0.7
      net.connect(undefined, line)
      await time.pass(3_720)
      assert.deepEqual(tried, [0, 120, 360, 840, 1_800, 3_720])
      assert.deepEqual([net.fates(), net.events], [['refused'], []])
      const logged = {
        level: 'debug',
        message: 'link not opened',
        fields: { peer: 'b', reason: 'refused' },
      }
      assert.deepEqual(
        net.log,
        Array.from({ length: 6 }, () => logged),
      )
      time.assertNoTimers()
      const second = await net.link()
      await time.pass(HOUR_MS)
      assert.equal(linkStreams(second.line), 1)
    })

    it('resets its reopen backoff after a link that lasted ten seconds', async () => {
      const { line } = await net.link()
      for (const [lastsMs, pauseMs, event] of [
        [0, 100, 'down'],
        [9_999, 200, 'down'],
        [10_000, 100, 'down, was stable'],
      ] as const) {
        const before = linkStreams(line)
        await time.pass(lastsMs)
        await reset(line)
        await time.pass(pauseMs - 1)
        assert.equal(linkStreams(line), before, `opened before ${pauseMs} ms`)
        await time.pass(1)
        await net.peerOpens(line)
        assert.deepEqual(net.events.splice(0), [`${event}: the peer reset the link`, 'up'])
      }
    })

    it('resets a second stream from the peer, and any stream on a duplicate connection', async () => {
      const [first, second] = [net.connect(), net.connect()]
      const states: string[] = []
      for (const line of [second, first, first]) states.push((await net.peerOpens(line)).far.status)
      assert.deepEqual(states, ['reset', 'open', 'reset'])
      assert.deepEqual(net.fates(), ['linked', 'open'])
    })

    it('keeps using the first connection to a peer, and closes duplicates that open within five seconds of the first', async () => {
      await net.link()
      for (const pauseMs of [0, 4_000]) {
        await time.pass(pauseMs)
        const line = net.connect()
        await time.pass(TUNING.settleMs - 1)
        assert.equal(line.fate, 'open')
        await time.pass(1)
        const fields = { peer: 'b', address: line.remoteAddr }
        assert.deepEqual(net.log.splice(0), [
          { level: 'debug', message: 'surplus connection closed', fields },
        ])
      }
      assert.deepEqual(net.fates(), ['linked', 'closed', 'closed'])
      assert.deepEqual(net.events, ['connections changed', 'connections changed'])
    })

    it('treats a second connection as a reconnect after five seconds, even if the clock was set back', async () => {
      await net.link()
      await time.pass(5_001)
      time.setWallClock(Date.now() - HOUR_MS)
      const second = net.connect()
      await time.pass(TUNING.settleMs + TUNING.reopenMs)
      await net.peerOpens(second)
      assert.deepEqual(net.fates(), ['closed', 'linked'])
      assert.deepEqual(net.events, ['down: the peer reconnected', 'connections changed', 'up'])
    })

    it('aborts a duplicate connection that fails to close', async () => {
      await net.link()
      net.connect().close = () => Promise.reject(new Error('stuck'))
      await time.pass(TUNING.settleMs)
      assert.deepEqual(net.fates(), ['linked', 'stuck'])
    })
  })

  describe('on the accepting side', () => {
    beforeEach(() => {
      net = new MemoryLinks('follower')
    })

    it('follows the peer to a second connection, and leaves the first connection open', async () => {
      await net.link()
      const second = net.connect()
      time.assertNoTimers()
      await net.peerOpens(second)
      await time.pass(HOUR_MS)
      assert.deepEqual(net.fates(), ['open', 'linked'])
      assert.deepEqual(net.events, ['down: the peer connected again', 'up'])
    })

    it('closes a much older connection when the peer moves the link, so that gossip leaves it too', async () => {
      await net.link()
      await time.pass(5_001)
      await net.peerOpens(net.connect())
      assert.deepEqual(net.fates(), ['the peer connected again', 'linked'])
    })

    it('closes a young connection too, if the peer has dialled both', async () => {
      const inbound = (): MemoryConnection =>
        Object.assign(new MemoryConnection(), { direction: 'inbound' })
      await net.peerOpens(net.connect(undefined, inbound()))
      await time.pass(TUNING.settleMs + 1)
      await net.peerOpens(net.connect(undefined, inbound()))
      assert.deepEqual(net.fates(), ['the peer connected again', 'linked'])
    })

    it('times out if the initiating peer opens no stream, and restarts that timeout at each new connection', async () => {
      net.connect()
      await time.pass(1_000)
      net.connect()
      await time.pass(FOLLOWER_WAITS_MS - 1)
      assert.deepEqual(net.fates(), ['open', 'open'])
      await time.pass(1)
      assert.deepEqual(net.fates(), Array(2).fill('the peer opened no link'))
    })

    it('times out if the initiating peer does not reopen a lost link', async () => {
      const { line } = await net.link()
      await reset(line)
      await time.pass(FOLLOWER_WAITS_MS)
      assert.deepEqual([line.fate, linkStreams(line)], ['the peer opened no link', 1])
    })

    it('lists as silent only the connections that no link watches', async () => {
      const { line, theirs } = await net.link()
      const other = net.connect()
      theirs.far.send(encodeFrame('control', true, WHY))
      await time.pass(500)
      const silent = (forMs: number): unknown[] =>
        net.links
          .silentConnections([line.connection, other.connection], forMs)
          .map((one) => one.remoteAddr)
      assert.deepEqual(silent(500), [other.remoteAddr])
      assert.deepEqual(silent(0), [other.remoteAddr])
    })
  })

  describe('on disconnect', () => {
    beforeEach(() => {
      net = new MemoryLinks('follower')
    })

    function farewell(): Promise<void> {
      net.links.send('b', 'control', WHY)
      net.links.disconnect('b', 'enough')
      return turns()
    }

    it('closes all connections at once if no goodbye message is queued', async () => {
      await net.link()
      net.connect()
      net.links.disconnect('b', 'enough')
      assert.deepEqual([net.fates(), net.events[0]], [['enough', 'enough'], 'down: enough'])
    })

    it('keeps one connection for five seconds to deliver the goodbye message, and opens no new link on it', async () => {
      const { line, ours } = await net.link()
      net.connect()
      await farewell()
      assert.deepEqual(messagesOn(ours), [WHY])
      await net.peerOpens(line)
      await time.pass(4_999)
      assert.deepEqual([net.fates(), net.events], [['open', 'enough'], ['down: enough']])
      await time.pass(1)
      assert.equal(line.fate, 'enough')
    })

    it('keeps the connection open for the goodbye message, even if the reconnect attempts are used up', async () => {
      const { line } = await net.link()
      for (let count = 0; count < 5; count++) await net.peerOpens(line)
      await farewell()
      assert.equal(line.fate, 'open')
    })

    it('closes the gossip streams at once, but not the ping stream', async () => {
      const { line } = await net.link()
      for (const protocol of ['/meshsub/1.2.0', '/meshsub/1.2.0', PING_PROTOCOL, ''])
        await line.peerOpens(protocol)
      await farewell()
      assert.deepEqual(
        line.streams.map(({ protocol }) => protocol),
        [LINK_PROTOCOL, LINK_PROTOCOL, PING_PROTOCOL, ''],
      )
    })
  })
})
