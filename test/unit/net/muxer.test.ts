/** The packets that the muxer sends, and those that it saves. */
import assert from 'node:assert/strict'
import { createMuxer } from '../../../src/net/libp2p/patches/muxer.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { MINUTE_MS } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'
import { MemoryConnection } from './memory-connection.ts'

describe('the muxer', () => {
  const time = useTimeAndChance()
  const connect = (): MemoryConnection => new MemoryConnection('b', createMuxer()())

  it('sends one window update for each 128 KiB received, and never blocks the sender', async () => {
    const line = connect()
    const { near, far } = await line.peerOpens()
    // A window grows only within some round trips after its last update.
    const receive = async (bytes: number): Promise<number> => {
      await time.pass(1_000)
      const before = line.wire.packets
      assert.ok(far.send(new Uint8Array(bytes)), 'the sender must wait')
      await turns()
      return line.wire.packets - before
    }
    assert.equal(await receive(1), 1, 'the first answer accepts the stream')
    for (let round = 0; round < 10; round++) {
      assert.deepEqual([await receive(128 * 1024 - 1), await receive(1)], [0, 1])
    }
    assert.equal(near.readBufferLength, 1 + 1280 * 1024)
  })

  it('measures the round trip again after ten minutes', async () => {
    const { wire } = connect()
    await time.pass(MINUTE_MS)
    const before = wire.packets
    await time.pass(8 * MINUTE_MS)
    assert.equal(wire.packets, before)
    await time.pass(2 * MINUTE_MS)
    assert.ok(wire.packets > before, 'no ping was sent')
  })

  it('drops outgoing data without throwing if the socket has just closed', async () => {
    const line = connect()
    const { near, arrived } = await line.peerOpens()
    line.wire.status = 'closed'
    near.send(Uint8Array.of(1))
    await turns()
    assert.deepEqual(arrived, [])
  })
})
