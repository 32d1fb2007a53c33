/** Which addresses of a peer are kept of those that it names, and how the question for them ends. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import type { IdentifyResult } from '@libp2p/interface'
import { dialableAddressesOf, identifyPeers } from '../../../src/net/libp2p/identify.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { HOUR_MS } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'
import { MemoryConnection } from './memory-connection.ts'

const LOOPBACK = '/ip4/127.0.0.1/tcp/4001'
const LAN = '/ip4/10.0.0.5/tcp/4001'
const OTHER = '/ip4/192.0.2.5/tcp/4001'

function named(from: string, ...listenAddrs: string[]): ReturnType<typeof dialableAddressesOf> {
  return dialableAddressesOf({
    listenAddrs,
    connection: { remoteAddr: from },
  } as unknown as IdentifyResult)
}

describe('the addresses that a peer advertises', () => {
  it("are kept if dialable, and marked if their IP address matches the connection's", () => {
    const all = [LOOPBACK, OTHER, LAN, '/ip4/10.0.0.5/udp/4001/quic-v1']
    const fromElsewhere = named('/ip4/10.0.0.5/tcp/33333', ...all)
    assert.deepEqual(fromElsewhere, { met: [LAN], reported: [OTHER, LAN] })
    const fromHere = named('/ip4/127.0.0.1/tcp/33333', ...all)
    assert.deepEqual(fromHere, { met: [LOOPBACK], reported: [LOOPBACK, OTHER, LAN] })
  })
})

describe('the identify request', () => {
  const time = useTimeAndChance()

  /** A peer connects that answers the ninth question. */
  function connect(): { line: MemoryConnection; askedAt: number[] } {
    const [line, begun] = [new MemoryConnection(), performance.now()]
    const askedAt: number[] = []
    const identify = (): Promise<void> =>
      askedAt.push(performance.now() - begun) < 9
        ? Promise.reject(new Error('busy'))
        : Promise.resolve()
    const node = Object.assign(new EventTarget(), { services: { identify: { identify } } })
    identifyPeers(node as unknown as Parameters<typeof identifyPeers>[0])
    node.dispatchEvent(new CustomEvent('connection:open', { detail: line }))
    return { line, askedAt }
  }

  it('is retried with exponential backoff up to 30 seconds, until the peer responds', async () => {
    const { line, askedAt } = connect()
    await time.pass(HOUR_MS)
    assert.deepEqual(askedAt, [0, 500, 1_500, 3_500, 7_500, 15_500, 31_500, 61_500, 91_500])
    assert.deepEqual(getEventListeners(line, 'close'), [])
  })

  for (const moment of ['the request', 'the retry backoff']) {
    it(`ends when its connection closes during ${moment}, and leaves no timer`, async () => {
      const { line, askedAt } = connect()
      if (moment === 'the retry backoff') await turns()
      await line.close()
      await turns()
      assert.deepEqual(askedAt, [0])
      time.assertNoTimers()
    })
  }
})
