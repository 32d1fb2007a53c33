/** When reading and writing a stream waits, pauses the peer, and ends. */
import assert from 'node:assert/strict'
import { Uint8ArrayList } from 'uint8arraylist'
import { read, send } from '../../../src/net/libp2p/streams.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { follow, turns, stateOf } from '../../harness/turns.ts'
import { MemoryConnection } from './memory-connection.ts'
import type { Ends } from './memory-connection.ts'

const KIB = 1024
const STALL_MS = 3_000
const bytes = (count: number): Uint8ArrayList => new Uint8ArrayList(new Uint8Array(count))

describe('libp2p streams:', () => {
  const time = useTimeAndChance()
  let line: MemoryConnection
  let ends: Ends

  beforeEach(async () => {
    line = new MemoryConnection()
    ends = await line.peerOpens()
  })

  const listeners = (): object[] =>
    ['message', 'end', 'close', 'drain'].map((name) => ({ [name]: ends.near.listenerCount(name) }))

  describe('send()', () => {
    /** Several windows of the stream, to a peer that does not read. */
    function sendTooMuch(): ReturnType<typeof follow> {
      ends.far.pause()
      return follow(send(ends.near, bytes(1000 * KIB), STALL_MS))
    }

    it('accepts a small chunk at once', async () => {
      assert.equal(await stateOf(send(ends.near, bytes(3), STALL_MS)), 'done')
      assert.deepEqual(Buffer.concat(ends.arrived), Buffer.alloc(3))
    })

    it('blocks the sender until the whole chunk is flushed, and leaks no listener or timer', async () => {
      const before = listeners()
      const sending = sendTooMuch()
      assert.equal(await sending(), 'waiting')
      ends.far.resume()
      ends.far.pause()
      assert.equal(await sending(), 'waiting')
      ends.far.resume()
      assert.equal(await sending(), 'done')
      assert.equal(Buffer.concat(ends.arrived).length, 1000 * KIB)
      assert.deepEqual(listeners(), before)
      time.assertNoTimers()
    })

    it('fails when the peer has read nothing for the given time', async () => {
      const sending = sendTooMuch()
      await time.pass(STALL_MS - 1)
      assert.equal(await sending(), 'waiting')
      await time.pass(1)
      assert.equal(await sending(), 'the peer took nothing for 3 seconds')
    })

    it('fails with the abort reason if the stream is aborted', async () => {
      const sending = sendTooMuch()
      ends.near.abort(new Error('enough'))
      assert.equal(await sending(), 'enough')
    })

    it('fails when the connection closes', async () => {
      const sending = sendTooMuch()
      await line.close()
      assert.equal(await sending(), 'the stream closed')
    })

    it('fails if the stream is aborted just as it drains', async () => {
      const sending = sendTooMuch()
      ends.near.addEventListener('drain', () => ends.near.abort(new Error('enough')))
      await turns()
      ends.far.resume()
      assert.equal(await sending(), 'the stream is closed for writing')
    })
  })

  describe('read()', () => {
    function readAll(source = read(ends.near)): () => Promise<[bytes: number, state: string]> {
      let count = 0
      const all = async (): Promise<void> => {
        for await (const chunk of source) count += chunk.byteLength
      }
      const state = follow(all())
      return () => state().then((now) => [count, now])
    }

    it('yields bytes as they arrive, ends when the peer closes, and leaks no listener', async () => {
      const before = listeners()
      const reading = readAll()
      ends.far.send(bytes(3))
      assert.deepEqual(await reading(), [3, 'waiting'])
      await ends.far.close()
      assert.deepEqual(await reading(), [3, 'done'])
      assert.deepEqual(listeners(), before)
      assert.deepEqual(await readAll()(), [0, 'done'])
    })

    it('fails with the abort reason if the stream is aborted', async () => {
      const reading = readAll()
      ends.near.abort(new Error('enough'))
      assert.deepEqual(await reading(), [0, 'enough'])
    })

    it('pauses the stream when 256 KiB are buffered, and resumes at 64 KiB', async () => {
      const source = read(ends.near)
      const states: string[] = []
      for (let chunk = 0; chunk < 4; chunk++) {
        ends.far.send(bytes(64 * KIB))
        await turns()
        states.push(ends.near.readStatus)
      }
      assert.deepEqual(states.splice(0), ['readable', 'readable', 'readable', 'paused'])
      for (let chunk = 0; chunk < 4; chunk++) {
        await stateOf(source.next())
        states.push(ends.near.readStatus)
      }
      assert.deepEqual(states, ['paused', 'paused', 'readable', 'readable'])
    })

    it('yields all buffered data if the connection closes during a pause', async () => {
      const source = read(ends.near)
      for (const size of [200, 56, 10]) {
        ends.far.send(bytes(size * KIB))
        await turns()
      }
      await line.close()
      assert.deepEqual(await readAll(source)(), [266 * KIB, 'done'])
    })
  })
})
