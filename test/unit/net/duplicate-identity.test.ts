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
  describe(`duplicate peer id detection (${role === 'leader' ? 'initiating' : 'accepting'} side)`, () => {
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

    it('tells the newer of two processes to exit, and waits five seconds before disconnecting that process', async () => {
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

    it('never links to a duplicate process that was told to exit, even if the original process disconnects', async () => {
      const { ours } = await net.link(EARLIER)
      const copy = net.connect(LATER)
      await net.peerOpens(copy)
      ours.far.abort(new Error('test'))
      await time.pass(TUNING.reopenMs)
      assert.equal(copy.opened(LINK_PROTOCOL).length, 1, 'only the stream of the refusal')
    })

    it('disconnects a newer duplicate process that connects but opens no link', async () => {
      await net.link(EARLIER)
      net.connect(LATER)
      await time.pass(TUNING.linkSetupMs)
      assert.deepEqual(net.fates(), ['linked', COPY])
    })

    it('switches to the older of two processes even if that one connects last, and tells the newer to exit', async () => {
      const { line } = await net.link(LATER)
      const original = net.connect(EARLIER)
      await net.peerOpens(original)
      assert.deepEqual([refusalsOn(line), refusalsOn(original)], [['DUPLICATE_IDENTITY'], []])
      assert.deepEqual(net.events, [`down: ${COPY}`, 'up'])
      await time.pass(5_000)
      assert.deepEqual(net.fates(), [COPY, 'linked'])
    })

    it('assumes a restart and switches to the new process if the old process answers no ping for two seconds', async () => {
      await restart()
      await time.pass(ANSWER_MS - 1)
      assert.deepEqual(net.fates(), ['linked', 'open'])
      await time.pass(1)
      assert.deepEqual([net.fates(), net.log], [[RESTARTED, 'linked'], []])
    })

    it("keeps the connection to a restarted peer's new process when the old process is disconnected", async () => {
      await restart()
      net.links.disconnect('b', 'no gossip')
      await turns()
      assert.deepEqual(net.fates(), ['no gossip', 'linked'])
    })

    it('leaks no timer if the new process disconnects while a ping to the old process is pending', async () => {
      await (await restart()).close()
      await time.pass(ANSWER_MS)
      assert.equal(await stateOf(net.links.whenUp('b')), 'the connection closed')
      time.assertNoTimers()
    })

    it("leaks no timer if the local daemon stops while a ping to the peer's old process is pending", async () => {
      await restart()
      net.links.close()
      await time.pass(ANSWER_MS)
      time.assertNoTimers()
    })

    it('reports no duplicate for extra connections from the same process, or from an unidentified process', async () => {
      await net.link()
      for (const nonce of [EARLIER, EARLIER, undefined]) net.connect(nonce)
      await turns()
      assert.deepEqual([net.fates(), net.log], [['linked', 'open', 'open', 'open'], []])
    })

    for (const [others, warnings] of [
      [1_023, 1],
      [1_024, 0],
    ] as const) {
      it(`remembers only the last 1024 pending handshakes, so ${warnings ? 'detects' : 'misses'} a duplicate whose handshake is followed by ${others} others`, async () => {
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

describe("a handshake with this daemon's own peer id", () => {
  const address = '/ip4/10.0.0.1/tcp/4001'
  const cases = [
    ['marks the address as its own if the daemon has dialled itself', '02', 'outbound', true, []],
    ['is ignored on the inbound end of a self-dial', '02', 'inbound', false, []],
    [
      'is reported as a duplicate identity if the other process is older',
      '01',
      'outbound',
      false,
      [{ address, startedLater: true }],
    ],
    [
      'is reported as a duplicate identity if the other process is newer',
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
