/** Two processes with one peer id: which of them is linked, and which is told to end. */
import assert from 'node:assert/strict'
import { decodeLinkMessage } from '../../../src/core/wire/link.ts'
import { LINK_PROTOCOL } from '../../../src/net/link/link.ts'
import { SelfConnectionDetector } from '../../../src/net/admission/self-connection-detector.ts'
import { createStartNonce } from '../../../src/net/admission/start-nonce.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'
import type { LogLine } from '../../integration/contract/libp2p-world.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { turns, stateOf } from '../../harness/turns.ts'
import { messagesOn } from './memory-connection.ts'
import type { MemoryConnection } from './memory-connection.ts'
import { MemoryLinks, ROLES, TUNING } from './memory-links.ts'

const [EARLIER, LATER] = ['01', '02']
const COPY = 'it is a copy of the peer'
const RESTARTED = 'the peer was restarted'
const ANSWER_MS = 2_000

function refusalsOn(line: MemoryConnection): unknown[] {
  return line
    .opened(LINK_PROTOCOL)
    .flatMap(messagesOn)
    .map((bytes) => {
      const message = decodeLinkMessage(bytes)
      return typeof message === 'object' && message.type === 'refused' ? message.body.code : message
    })
}

for (const role of ROLES) {
  describe(`two processes with one peer id (seen by the link ${role === 'leader' ? 'initiator' : 'acceptor'}):`, () => {
    const time = useTimeAndChance()
    let net: MemoryLinks

    beforeEach(() => {
      net = new MemoryLinks(role)
    })

    /** The linked process has ended without a word, and a new one connects. */
    async function restart(): Promise<MemoryConnection> {
      const { line } = await net.link(EARLIER)
      line.answersPings = false
      const second = net.connect(LATER)
      await net.peerOpens(second)
      return second
    }

    it('the newer process is told to exit, and is disconnected five seconds later', async () => {
      const { line } = await net.link(EARLIER)
      const copy = net.connect(LATER)
      await net.peerOpens(copy)
      assert.deepEqual([refusalsOn(line), refusalsOn(copy)], [[], ['DUPLICATE_IDENTITY']])
      const message = 'two processes run with the identity of this peer'
      assert.deepEqual(net.log, [
        { level: 'warn', message, fields: { peer: 'b', address: copy.remoteAddr } },
      ])
      await time.pass(4_999)
      assert.deepEqual([net.fates(), net.events], [['linked', 'open'], []])
      await time.pass(1)
      assert.deepEqual(net.fates(), ['linked', COPY])
    })

    it('a rejected duplicate gets no link, even after the original disconnects', async () => {
      const { ours } = await net.link(EARLIER)
      const copy = net.connect(LATER)
      await net.peerOpens(copy)
      ours.far.abort(new Error('test'))
      await time.pass(TUNING.reopenMs)
      assert.equal(copy.opened(LINK_PROTOCOL).length, 1, 'only the stream of the refusal')
    })

    it('the newer process is disconnected if it opens no link', async () => {
      await net.link(EARLIER)
      net.connect(LATER)
      await time.pass(TUNING.linkSetupMs)
      assert.deepEqual(net.fates(), ['linked', COPY])
    })

    it('the older process takes over the link even if it connects last', async () => {
      const { line } = await net.link(LATER)
      const original = net.connect(EARLIER)
      await net.peerOpens(original)
      assert.deepEqual([refusalsOn(line), refusalsOn(original)], [['DUPLICATE_IDENTITY'], []])
      assert.deepEqual(net.events, [`down: ${COPY}`, 'up'])
      await time.pass(5_000)
      assert.deepEqual(net.fates(), [COPY, 'linked'])
    })

    it('the newer process takes over if the older ignores a ping for two seconds', async () => {
      await restart()
      await time.pass(ANSWER_MS - 1)
      assert.deepEqual(net.fates(), ['linked', 'open'])
      await time.pass(1)
      assert.deepEqual([net.fates(), net.log], [[RESTARTED, 'linked'], []])
    })

    it('disconnecting the older process after a restart leaves the newer connected', async () => {
      await restart()
      net.links.disconnect('b', 'no gossip')
      await turns()
      assert.deepEqual(net.fates(), ['no gossip', 'linked'])
    })

    it('no timer leaks if the newer process disconnects during a ping to the older', async () => {
      await (await restart()).close()
      await time.pass(ANSWER_MS)
      assert.equal(await stateOf(net.links.whenUp('b')), 'the connection closed')
      time.assertNoTimers()
    })

    it('a shutdown during a ping to the older process leaks no timer', async () => {
      await restart()
      net.links.close()
      await time.pass(ANSWER_MS)
      time.assertNoTimers()
    })

    it('extra connections from the same or an unidentified process cause no warning', async () => {
      await net.link()
      for (const nonce of [EARLIER, EARLIER, undefined]) net.connect(nonce)
      await turns()
      assert.deepEqual([net.fates(), net.log], [['linked', 'open', 'open', 'open'], []])
    })

    for (const [others, warnings] of [
      [1_023, 1],
      [1_024, 0],
    ] as const) {
      it(`a duplicate's pending handshake is ${warnings ? 'still remembered' : 'forgotten'} after ${others} newer handshakes`, async () => {
        const address = '/ip4/10.0.0.2/tcp/2'
        // An earlier attempt from the same address, and a connection that has opened, take no room.
        for (const peer of ['b', 'old']) net.links.onHandshakeDone(peer, address, LATER)
        net.links.onHandshakeDone('b', address, LATER)
        await net.link(EARLIER)
        for (let count = 0; count < others; count++)
          net.links.onHandshakeDone(`p${count}`, address, LATER)
        net.connect()
        await turns()
        assert.equal(net.log.length, warnings, 'warnings of two processes')
      })
    }
  })
}

describe('a daemon that meets its own peer id in a handshake', () => {
  const address = '/ip4/10.0.0.1/tcp/4001'
  const cases = [
    ['marks the address as its own if it has dialled itself', '02', 'outbound', true, []],
    ['ignores the inbound end of a connection to itself', '02', 'inbound', false, []],
    [
      'reports a duplicate identity if an older process uses that id',
      '01',
      'outbound',
      false,
      [{ address, startedLater: true }],
    ],
    [
      'reports a duplicate identity if a newer process uses that id',
      '03',
      'inbound',
      false,
      [{ address, startedLater: false }],
    ],
  ] as const
  for (const [title, nonce, direction, isOwn, expected] of cases) {
    it(title, async () => {
      const log: LogLine[] = []
      const reported: object[] = []
      const own = new SelfConnectionDetector({
        nonce: '02',
        log: notingLog(log),
        duplicate: (address, startedLater) => reported.push({ address, startedLater }),
      })
      own.onHandshake({ peer: 'self', address, nonce, direction }, nonce)
      await turns()
      assert.deepEqual([own.isOwnAddress(address), reported], [isOwn, expected])
      assert.deepEqual(
        log.map(({ fields }) => fields),
        expected.map((one) => ({ code: 'DUPLICATE_IDENTITY', ...one })),
      )
    })
  }
})

describe('the nonce of a process', () => {
  useTimeAndChance()

  it('begins with the start time, and is unique within a millisecond', () => {
    const nonce = createStartNonce()
    assert.deepEqual([nonce.length, nonce.readUIntBE(0, 6)], [16, Date.now()])
    assert.notDeepEqual(createStartNonce(), nonce)
  })
})
